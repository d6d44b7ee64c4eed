<script lang="ts">
/** Time-travel controls: stepping through the history, pausing, and the "Pause on" field. */
import type { ActorLiveness } from '../../source.ts';
import { preciseTimeText } from '../../text.ts';
import type { Breakpoint } from './breakpoint.ts';
import type { Step } from './history.ts';
import type { StepRecorder } from './recorder.svelte.ts';

interface Props {
  readonly recorder: StepRecorder;
  /** The steps that match the filter. The step buttons skip all others. */
  readonly matchingRows: readonly { readonly step: Step }[];
  /** The event, state or condition on which to pause. */
  breakpointText: string;
  readonly breakpoint: Breakpoint;
  readonly liveness: ActorLiveness;
  /** Continues a simulated machine from the selected step. */
  readonly oncontinue: (() => void) | undefined;
}
let { recorder, matchingRows, breakpointText = $bindable(), breakpoint, liveness, oncontinue }: Props = $props();

/** A half-typed condition may already be true, so the text applies only after Enter or a pause in typing. */
const debounceMs = 800;
let draft = $state('');
$effect(() => {
  const text = draft;
  const timer = setTimeout(() => (breakpointText = text), text === '' ? 0 : debounceMs);
  return () => clearTimeout(timer);
});
const canPause = $derived(!recorder.isTrace && liveness.kind === 'live');
const waitingText = $derived(
  recorder.isLive && breakpointText.trim() !== '' ? `Waiting for ${breakpointText}` : undefined,
);
const breakpointStatus = $derived(breakpoint.error ?? breakpoint.warning ?? waitingText);
const livenessLabels = { live: 'Live', down: 'Not live', lost: 'Offline' };
const lastIndex = $derived(Math.max(0, recorder.steps.length - 1));

const stepBack = (): void => {
  const previousRow = matchingRows.findLast(({ step }) => step.number < (recorder.step?.number ?? 0));
  if (previousRow !== undefined) recorder.selectStep(recorder.steps.indexOf(previousRow.step));
};
const stepForward = (): void => {
  const nextRow = matchingRows.find(({ step }) => step.number > (recorder.step?.number ?? 0));
  recorder.selectStep(nextRow === undefined ? recorder.steps.length : recorder.steps.indexOf(nextRow.step));
};

const resumeLabel = $derived(liveness.kind === 'live' ? 'Go live' : 'Go to end');
const breakpointTone = $derived.by(() => {
  if (breakpoint.error) return 'bad';
  return breakpoint.warning ? 'warn' : 'dim';
});
</script>

<section class="bar" aria-label="Timeline">
  <button
    class="quiet"
    aria-label="Previous step"
    title="Previous step"
    disabled={recorder.index <= 0}
    onclick={stepBack}
  >
    ◀
  </button>
  <button
    class="quiet"
    aria-label="Next step"
    title="Next step"
    disabled={recorder.isLive || (recorder.isTrace && recorder.index >= lastIndex)}
    onclick={stepForward}
  >
    ▶
  </button>
  <input
    type="range"
    aria-label="Step"
    aria-valuetext={recorder.isLive ? 'live' : `step ${recorder.index + 1} of ${lastIndex + 1}`}
    min="0"
    max={lastIndex}
    value={recorder.index}
    disabled={lastIndex === 0}
    oninput={({ currentTarget }) => recorder.selectStep(Number(currentTarget.value))}
  >
  <span class="where">
    {#if recorder.isLive}
      {recorder.steps.length}
      {recorder.steps.length === 1 ? 'step' : 'steps'}
    {:else}
      {recorder.index + 1}
      of {lastIndex + 1}<span class="at">{' '}· {preciseTimeText(recorder.step?.atMs ?? Number.NaN)}</span>
      {#if recorder.newerCount > 0}
        <span class="dim newer">{' '}· {recorder.newerCount} newer</span>
      {/if}
    {/if}
  </span>
  {#if canPause}
    <input
      type="text"
      class="stop"
      aria-invalid={breakpoint.error !== undefined}
      aria-describedby="breakpoint-status"
      aria-label="Pause on"
      placeholder="Pause on…"
      title="An event, a state, or a condition such as total < 0 && items[0].price == 5"
      bind:value={draft}
      onkeydown={({ key }) => {
        if (key === 'Enter') breakpointText = draft;
      }}
    >
  {/if}
  {#if recorder.isLive}
    <button class="live" onclick={() => recorder.selectStep(lastIndex)} title="Pause">
      <i class:over={liveness.kind === 'down'} class:lost={liveness.kind === 'lost'} aria-hidden="true"></i>
      {liveness.kind === 'live' && liveness.isPolled ? 'Polled' : livenessLabels[liveness.kind]}<span class="unseen"
        >: pause</span
      >
    </button>
  {:else}
    {#if oncontinue !== undefined}
      <button title="Discard the later steps and continue from this one" onclick={oncontinue}>
        Continue from here
      </button>
    {/if}
    <button class="primary" onclick={recorder.goLive}>
      {recorder.isTrace ? 'Close trace' : resumeLabel}
    </button>
  {/if}
  {#if canPause && breakpointStatus !== undefined}
    <p id="breakpoint-status" class={breakpointTone} role="status">
      {breakpointStatus}
    </p>
  {/if}
</section>

<style>
.bar {
  display: flex;
  flex-wrap: wrap;
  gap: 8px;
  align-items: center;
  padding: 6px 12px;
  border-top: 1px solid var(--line);
  background: var(--raised);
}
[type="range"] {
  flex: 1;
  min-width: 60px;
  padding: 0;
  accent-color: var(--active);
}
.stop {
  width: 200px;
}
.where {
  color: var(--dim);
  white-space: nowrap;
}
.live,
.primary {
  min-width: 88px;
}
.live i {
  display: inline-block;
  width: 8px;
  height: 8px;
  margin-right: 7px;
  border-radius: 50%;
  background: var(--good);
}
.live .over {
  background: var(--dim);
}
.live .lost {
  background: var(--warn);
}
[aria-invalid="true"] {
  border-color: var(--bad);
}
p {
  flex: 1 0 100%;
  order: 2;
  margin: 0;
  overflow-wrap: anywhere;
}
@container actor (max-width: 760px) {
  .at,
  .newer {
    display: none;
  }

  .stop {
    flex: 1 0 100%;
    order: 1;
  }
}
</style>
