<script lang="ts">
/** What the actor handles, as it comes. */
import type { Statechart } from '../../chart/statechart.ts';
import { clockText, eventFieldsText, eventText, valueText } from '../text.ts';
import type { Step } from './history.ts';
import Rows from './Rows.svelte';
import { enteredText, fieldAt, filterOf, stepOutcomeOf } from './readSteps.ts';

interface Props {
  readonly chart: Statechart | undefined;
  readonly steps: readonly Step[];
  /** The step that people look at; undefined when it is the newest. */
  readonly chosen: Step | undefined;
  readonly onchoose: (step: Step) => void;
  /** The filter. `.total` is a field of the context: only its changes are shown. */
  words: string;
  /** Gets the rows that fit it. */
  found: readonly { readonly step: Step }[];
}
let { chart, steps, chosen, onchoose, words = $bindable(), found = $bindable() }: Props = $props();

interface Row {
  readonly step: Step;
  readonly before: Step | undefined;
  /** Of the field that people follow. */
  readonly change: string;
}

let isBrief = $state(false);
let isReading = $state(false);
/** The steps stay as they are while people read further up. */
let shown = $state.raw<readonly Step[]>([]);
$effect.pre(() => {
  if (!isReading || chosen !== undefined) shown = steps;
});

const rows = $derived.by((): readonly Row[] => {
  const field = /(?:^| )\.([^ ]+)/.exec(words)?.[1];
  const fits = filterOf(words.replace(/(^| )\.[^ ]*/g, ' '));
  return shown.flatMap((step, i) => {
    const before = shown[i - 1];
    const isMove = before?.snapshot.value !== step.snapshot.value;
    if ((isBrief && !isMove) || !fits(step)) return [];
    if (field === undefined) return [{ step, before, change: '' }];
    // Equal parts of two steps are the same object, so `===` tells.
    const [was, is] = [fieldAt(before?.snapshot.context, field), fieldAt(step.snapshot.context, field)];
    const change = `${field}: ${was === undefined ? '' : `${valueText(was)} → `}${valueText(is)}`;
    return was === is ? [] : [{ step, before, change }];
  });
});
$effect(() => {
  found = rows;
});
const chosenRow = $derived(chosen && rows.find(({ step }) => step === chosen));

const hide = (type: string): void => {
  words = `${words} -${type}`.trim();
};
</script>

<div class="filter">
  <input type="search" aria-label="Filter events" placeholder="Filter, -hide, or .field" bind:value={words}>
  <label><input type="checkbox" bind:checked={isBrief}> New states only</label>
</div>
{#if rows.length === 0}
  <p class="dim">{steps.length === 0 ? 'Waits for the first event.' : 'No event fits the filter.'}</p>
{/if}
<Rows
  {rows}
  rowHeight={26}
  keyOf={({ step }) => step.number}
  chosen={chosenRow}
  label="Events"
  bind:isReading
  onchoose={({ step }) => onchoose(step)}
>
  {#snippet row({
    step,
    before,
    change,
  }: Row)}
    {@const state = enteredText(before?.snapshot.value, step.snapshot.value)}
    {@const { event, dropped, atMs } = step}
    {@const outcome = stepOutcomeOf(chart, before, step)}
    <div class={`row ${outcome.kind}`} class:chosen={step === chosen} data-step={step.number}>
      <button class="quiet" tabindex="-1" aria-current={step === chosen} onclick={() => onchoose(step)}>
        <time>{clockText(atMs)}</time>
        {#if dropped > 0}
          <span class="warn">{dropped} left out</span>
        {/if}
        <span class={event === undefined || event.type.startsWith('xstate.') ? 'inner' : 'event'}
          >{eventText(event)}</span
        >
        {#if outcome.text !== ''}
          <span class="outcome" title={outcome.text}>{outcome.text}</span>
        {/if}
        {#if change !== ''}
          <span class="state">{change}</span>
        {:else}
          {#if state !== ''}
            <span class="state">→ {state}</span>
          {/if}
          <span class="fields">{event === undefined ? '' : eventFieldsText(event)}</span>
        {/if}
      </button>
      {#if event !== undefined}
        <button
          class="hide"
          tabindex="-1"
          title="Hide {event.type}"
          aria-label="Hide {event.type}"
          onclick={() => hide(event.type)}
        >
          ×
        </button>
      {/if}
    </div>
  {/snippet}
</Rows>

<style>
.filter {
  display: flex;
  gap: 12px;
  align-items: center;
  padding: 8px 12px;
  border-bottom: 1px solid var(--line);
}

.filter input[type="search"] {
  flex: 1;
  min-width: 0;
}

label {
  display: flex;
  gap: 6px;
  align-items: center;
  color: var(--dim);
  white-space: nowrap;
}

.row {
  position: relative;
  display: flex;
  height: 100%;
}

.row:hover {
  background: var(--sunken);
}

.row.chosen {
  background: var(--accent-ground);
}

.quiet {
  display: flex;
  flex: 1;
  gap: 8px;
  align-items: baseline;
  overflow: hidden;
  min-width: 0;
  padding: 2px 12px;
  border: 0;
  border-radius: 0;
  text-align: left;
  white-space: nowrap;
}

.quiet:focus-visible {
  outline-offset: -2px;
}

/* Text that runs from right to left must not turn the rest of its line. */
span {
  unicode-bidi: isolate;
}

time,
.inner,
.fields {
  color: var(--dim);
}

time,
.fields {
  font-size: 12.5px;
}

.event {
  color: var(--accent);
  font-weight: 500;
}

.state {
  font-weight: 600;
}

.outcome {
  overflow: hidden;
  flex: 0 1 auto;
  min-width: 0;
  color: var(--dim);
  text-overflow: ellipsis;
}

.ignored .event,
.refused .event {
  color: var(--dim);
  text-decoration: line-through;
}

.ignored .outcome,
.refused .outcome {
  color: var(--warn);
}

.failed .event,
.failed .outcome {
  color: var(--bad);
}

.fields,
.state {
  overflow: hidden;
  min-width: 0;
  text-overflow: ellipsis;
}

.fields {
  flex: 1 1000 0;
}

/* It lies over the end of the row, and takes no room from the others. */
.hide {
  position: absolute;
  top: 0;
  right: 0;
  height: 100%;
  padding: 0 10px;
  border: 0;
  border-radius: 0;
  background: var(--sunken);
  color: var(--dim);
  opacity: 0;
}

.row:hover .hide,
.hide:focus-visible {
  opacity: 1;
}

p {
  margin: 12px;
}
</style>
