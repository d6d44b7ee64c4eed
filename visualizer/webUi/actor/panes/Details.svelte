<script lang="ts">
/** Shows the definition of the selected state or transition. */
import { flattenStates, type Statechart } from '../../../chart/statechart.ts';
import { guardText, triggerText } from '../../../chart/wording.ts';
import { dateTimeText, durationText } from '../../text.ts';
import Description from '../Description.svelte';
import type { Selection } from '../diagram/selection.ts';
import type { RunningTimer } from '../timeline/timers.ts';

interface Props {
  readonly chart: Statechart;
  readonly selection: Selection | undefined;
  readonly timers: readonly RunningTimer[];
  readonly onselect: (selection: Selection) => void;
  /** Opens the send form with this event selected. */
  readonly onopenform: (event: string) => void;
}
const { chart, selection: chosen, timers, onselect, onopenform }: Props = $props();

/** Without a selection, the pane shows what the machine does in every state. */
const selection = $derived<Selection>(chosen ?? { kind: 'state', path: '' });

const states = $derived(flattenStates(chart.root));
const state = $derived(selection.kind === 'state' ? states.find(({ path }) => path === selection.path) : undefined);
const transitions = $derived(selection.kind === 'edge' ? selection.transitions : (state?.transitions ?? []));
const sourceStates = $derived(
  state === undefined
    ? []
    : [...new Set(states.filter(({ transitions }) => transitions.some(({ to }) => to.includes(state.path))))].filter(
        ({ path }) => path !== state.path,
      ),
);
const stateTimers = $derived(timers.filter(({ path }) => path === state?.path));
const timerText = ({ dueMs, remainingMs = 0, elapsedMs, isElapsedLowerBound }: RunningTimer): string => {
  if (dueMs !== undefined) return `due in ${durationText(remainingMs)}, at ${dateTimeText(dueMs)}`;
  return `${durationText(elapsedMs)}${isElapsedLowerBound ? ' or more' : ''} so far`;
};
const sections = $derived([
  { title: 'Entry', names: state?.entry ?? [] },
  { title: 'Invokes', names: state?.invokes ?? [] },
  { title: 'Exit', names: state?.exit ?? [] },
]);
</script>

{#snippet stateLink(
  path: string,
)}
  <button class="link" onclick={() => onselect({ kind: 'state', path })}>{path || chart.name}</button>
{/snippet}

{#if chosen === undefined}
  <p class="dim">Select a state or a transition in the statechart to see its actions.</p>
{/if}
<h3>
  {#if selection.kind === 'edge'}
    {@render stateLink(selection.from)}
    → {@render stateLink(selection.to)}
  {:else}
    {selection.path || `${chart.name}, in every state`}
  {/if}
  {#each state?.tags ?? [] as tag (tag)}
    <span class="tag">{tag}</span>
  {/each}
</h3>
{#if state?.description !== undefined && state.path !== ''}
  <p><Description text={state.description} /></p>
{/if}
{#each stateTimers as timer (timer.key)}
  <p class="warn">after {timer.name}: {timerText(timer)}</p>
{/each}
<dl>
  {#each sections.filter(({ names }) => names.length > 0) as { title, names } (title)}
    <dt>{title}</dt>
    <dd>{names.join(', ')}</dd>
  {/each}
  {#if sourceStates.length > 0}
    <dt>Entered from</dt>
    <dd>
      {#each sourceStates as { path } (path)}
        {@render stateLink(path)}
      {/each}
    </dd>
  {/if}
</dl>
<ul>
  {#each transitions as transition, i (i)}
    {@const { to, missing, actions, description, kind } = transition}
    <li>
      {#if selection.kind === 'edge' && transition.from !== selection.from}
        {@render stateLink(transition.from)}:
      {/if}
      <span class={kind}>{triggerText(transition)}</span>
      <span class="dim">{guardText(transition)}</span>
      {#each to as path (path)}
        → {@render stateLink(path)}
      {/each}
      {#if missing.length > 0}
        <span class="warn">→ {missing.join(', ')} (no such state)</span>
      {/if}
      {#if kind === 'event' && !transition.event.includes('*')}
        <button class="link try" onclick={() => onopenform(transition.event)}>Send…</button>
      {/if}
      {#if actions.length > 0}
        <div class="dim">/ {actions.join(', ')}</div>
      {/if}
      {#if description !== undefined}
        <div><Description text={description} /></div>
      {/if}
    </li>
  {/each}
</ul>

<style>
h3 {
  overflow-wrap: anywhere;
}

p {
  margin: 6px 0;
}

dl {
  display: grid;
  grid-template-columns: auto 1fr;
  gap: 2px 12px;
  margin: 8px 0;
}

dt {
  color: var(--dim);
}

dd {
  display: flex;
  flex-wrap: wrap;
  gap: 0 12px;
  margin: 0;
  overflow-wrap: anywhere;
}

ul {
  margin-top: 8px;
}

li {
  padding: 6px 0;
  border-top: 1px solid var(--line);
  overflow-wrap: anywhere;
}

.link {
  padding: 0;
  border: 0;
  background: none;
  color: var(--accent);
  font-weight: 500;
  text-align: left;
}

.link:hover {
  text-decoration: underline;
}

.try {
  float: right;
  font-weight: 400;
}

.event,
.done {
  color: var(--accent);
  font-weight: 500;
}

.after {
  color: var(--warn);
  font-weight: 500;
}

.error {
  color: var(--bad);
  font-weight: 500;
}

.tag {
  margin-left: 6px;
}
</style>
