<script lang="ts">
import { type Counted, collapseRepeats, identifyStep, type StepIdentity } from '../../../chart/repeats.ts';
/** The filterable list of the events that an actor has handled. */
import type { Statechart } from '../../../chart/statechart.ts';
import { enteredStatesText, eventText, shortEnteredText } from '../../../chart/wording.ts';
import { countText, eventFieldsText, preciseTimeText, valueText } from '../../text.ts';
import Rows from '../Rows.svelte';
import type { Step } from './history.ts';
import { createStepFilter, fieldAt, stepOutcomeOf } from './readSteps.ts';

interface Props {
  readonly chart: Statechart | undefined;
  readonly steps: readonly Step[];
  /** The selected step, or undefined while the view is live. */
  readonly selected: Step | undefined;
  readonly onselect: (step: Step) => void;
  /** Returns the payload that repeats of a step must share. */
  readonly payloadOf: (step: Step, keepsState: boolean) => unknown;
  /** The filter text. A word such as `.total` shows only the changes of that context field. */
  filterText: string;
  collapsesRepeats: boolean;
  /** Receives the rows that match the filter. */
  matchingRows: readonly { readonly step: Step }[];
}
let {
  chart,
  steps,
  selected,
  onselect,
  payloadOf,
  filterText = $bindable(),
  collapsesRepeats = $bindable(),
  matchingRows = $bindable(),
}: Props = $props();

interface Row {
  readonly step: Step;
  readonly previousStep: Step | undefined;
  /** The change of the followed context field, as text. */
  readonly change: string;
}

let isStateChangesOnly = $state(false);
let isScrolledUp = $state(false);
/** The steps are frozen while the user is scrolled up. */
let visibleSteps = $state.raw<readonly Step[]>([]);
$effect.pre(() => {
  if (!isScrolledUp || selected !== undefined) visibleSteps = steps;
});

const filteredRows = $derived.by((): readonly Row[] => {
  const field = /(?:^| )\.([^ ]+)/.exec(filterText)?.[1];
  const matches = createStepFilter(filterText.replace(/(^| )\.[^ ]*/g, ' '));
  return visibleSteps.flatMap((step, i) => {
    const previousStep = visibleSteps[i - 1];
    const isStateChange = previousStep?.snapshot.value !== step.snapshot.value;
    if ((isStateChangesOnly && !isStateChange) || !matches(step)) return [];
    if (field === undefined) return [{ step, previousStep, change: '' }];
    // Consecutive snapshots share their unchanged parts, so `===` is enough to compare the two values.
    const oldValue = fieldAt(previousStep?.snapshot.context, field);
    const newValue = fieldAt(step.snapshot.context, field);
    const change = `${field}: ${oldValue === undefined ? '' : `${valueText(oldValue)} → `}${valueText(newValue)}`;
    return oldValue === newValue ? [] : [{ step, previousStep, change }];
  });
});
$effect(() => {
  matchingRows = filteredRows;
});
const identifyRow = ({ previousStep, change, step }: Row): StepIdentity | undefined => {
  if (!collapsesRepeats || change !== '') return undefined;
  // Recorded steps have no sender and no transitions, so these only tell apart the steps that keep the state.
  const keepsState = previousStep?.snapshot.value === step.snapshot.value;
  const details = keepsState ? [step.source, step.taken, step.refusal] : [];
  return identifyStep(step, previousStep, [...details, payloadOf(step, keepsState)]);
};
const rows = $derived(collapseRepeats(filteredRows, identifyRow, ({ step }) => step === selected));
/** A line below this step separates the flight recorder's steps from the live ones. */
const lastRecordedStepNumber = $derived(rows.findLast(({ step }) => step.isRecorded)?.step.number);
const selectedRow = $derived(selected && rows.find(({ step }) => step === selected));

const hideEventType = (type: string): void => {
  filterText = `${filterText} -${type}`.trim();
};
</script>

<div class="filter">
  <input
    type="search"
    aria-label="Filter events"
    placeholder="Filter"
    title="Type a word to search, -word to exclude events, or .field to follow a context field"
    bind:value={filterText}
  >
  <label><input type="checkbox" bind:checked={isStateChangesOnly}> State changes</label>
  <label title="Show repeated events and routine cycles only once"
    ><input type="checkbox" bind:checked={collapsesRepeats}>
    Collapse</label
  >
</div>
{#if visibleSteps[0]?.dropped}
  <p class="dim">{countText(visibleSteps[0].dropped, 'earlier step')} not shown</p>
{/if}
{#if rows.length === 0}
  <p class="dim">{steps.length === 0 ? 'Waiting for the first event…' : 'No events match the filter.'}</p>
{/if}
<Rows
  {rows}
  rowHeight={26}
  keyOf={({ step }) => step.number}
  selected={selectedRow}
  label="Events"
  bind:isScrolledUp
  onselect={({ step }) => onselect(step)}
>
  {#snippet row({
    step,
    previousStep,
    change,
    count,
  }: Counted<Row>)}
    {@const state = enteredStatesText(previousStep?.snapshot.value, step.snapshot.value)}
    {@const { event, dropped, atMs } = step}
    {@const outcome = stepOutcomeOf(chart, previousStep, step)}
    <div
      class={`row ${outcome.kind}`}
      class:chosen={step === selected}
      class:last-recorded={step.number === lastRecordedStepNumber}
      data-step={step.number}
    >
      <button class="quiet" tabindex="-1" aria-current={step === selected} onclick={() => onselect(step)}>
        <time>{preciseTimeText(atMs)}</time>
        {#if dropped > 0 && previousStep !== undefined}
          <span class="warn" title="{dropped} earlier steps were skipped"
            >+{dropped} <span class:unseen={count > 1}>skipped</span></span
          >
        {/if}
        <span class={event === undefined || event.type.startsWith('xstate.') ? 'inner' : 'event'}
          >{event === undefined && step.isRecorded ? 'started' : eventText(event)}</span
        >
        {#if count > 1}
          <span class="tag" title="This step occurred {count} times">×{count}</span>
        {/if}
        {#if outcome.text !== ''}
          <span class="reason" title={outcome.text}>{outcome.text}</span>
        {/if}
        {#if change !== ''}
          <span class="state">{change}</span>
        {:else}
          {#if state !== ''}
            <span class="state entered" title={state}
              >→ {shortEnteredText(previousStep?.snapshot.value, step.snapshot.value)}</span
            >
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
          onclick={() => hideEventType(event.type)}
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
  gap: 8px;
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
  gap: 2px;
  align-items: center;
  color: var(--dim);
  white-space: nowrap;
}

.row {
  position: relative;
  display: flex;
  height: 100%;
}

.last-recorded {
  border-bottom: 1px dashed var(--strong-line);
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

/* Right-to-left text must not reorder the rest of the row. */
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

/* An event name keeps its first letters, and is the first part to get spare space. */
.event,
.inner {
  overflow: hidden;
  flex: 1000000 0 8ch;
  max-width: max-content;
  min-width: 0;
  text-overflow: ellipsis;
}
.event {
  color: var(--accent);
  font-weight: 500;
}

.state {
  font-weight: 600;
}

.reason {
  overflow: hidden;
  flex: 1000 1 0;
  max-width: max-content;
  min-width: 0;
  color: var(--dim);
  text-overflow: ellipsis;
}

/* A guard that does not fit wraps out of sight, because its first letters would say nothing. */
.handled .reason {
  display: flex;
  flex-wrap: wrap;
  height: 1lh;
}
.handled .reason::before {
  content: "\200b";
}

.ignored .event,
.refused .event {
  color: var(--dim);
  text-decoration: line-through;
}

.ignored .reason,
.refused .reason {
  color: var(--warn);
}

.failed .event,
.failed .reason {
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
/* The new state matters most, so the other parts are truncated first. */
.entered {
  max-width: 50%;
}

/* The button overlays the end of the row, so it takes no space. */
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
  margin: 6px 12px;
}
</style>
