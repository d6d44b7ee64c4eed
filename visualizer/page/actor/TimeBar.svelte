<script lang="ts">
/** Steps back and forth through what happened. */
import type { ActorStanding } from '../source.ts';
import { clockText } from '../text.ts';
import type { Step } from './history.ts';
import type { Stop } from './readSteps.ts';
import type { StepRecorder } from './recorder.svelte.ts';

interface Props {
  readonly recorder: StepRecorder;
  /** The steps that fit the filter: others are passed over. */
  readonly found: readonly { readonly step: Step }[];
  /** An event, a state or a condition at which the page stops. */
  stop: string;
  /** What the page made of it. */
  readonly place: Stop;
  readonly standing: ActorStanding;
  /** Lets a played machine go on from the step that is shown. */
  readonly ongoon: (() => void) | undefined;
}
let { recorder, found, stop = $bindable(), place, standing, ongoon }: Props = $props();
/** The only word for how new this is. */
const nows = { live: 'Live', over: 'Not live', lost: 'Cut off' };
const last = $derived(Math.max(0, recorder.steps.length - 1));

const back = (): void => {
  const earlier = found.findLast(({ step }) => step.number < (recorder.step?.number ?? 0));
  if (earlier !== undefined) recorder.look(recorder.steps.indexOf(earlier.step));
};
const forward = (): void => {
  const later = found.find(({ step }) => step.number > (recorder.step?.number ?? 0));
  recorder.look(later === undefined ? recorder.steps.length : recorder.steps.indexOf(later.step));
};
</script>

<section class="bar" aria-label="Time">
  <button class="quiet" aria-label="One step back" title="One step back" disabled={recorder.index <= 0} onclick={back}>
    ◀
  </button>
  <button
    class="quiet"
    aria-label="One step forward"
    title="One step forward"
    disabled={recorder.isLive || (recorder.isTrace && recorder.index >= last)}
    onclick={forward}
  >
    ▶
  </button>
  <input
    type="range"
    aria-label="Step"
    aria-valuetext={recorder.isLive ? 'live' : `step ${recorder.index + 1} of ${last + 1}`}
    min="0"
    max={last}
    value={recorder.index}
    disabled={last === 0}
    oninput={({ currentTarget }) => recorder.look(Number(currentTarget.value))}
  >
  <span class="where">
    {#if recorder.isLive}
      {recorder.steps.length}
      {recorder.steps.length === 1 ? 'step' : 'steps'}
    {:else}
      {recorder.index + 1}
      of {last + 1}<span class="at">{' '}· {clockText(recorder.step?.atMs ?? Number.NaN)}</span>
      {#if recorder.newer > 0}
        <span class="dim newer">{' '}· {recorder.newer} newer</span>
      {/if}
    {/if}
  </span>
  {#if !recorder.isTrace && standing.kind === 'live'}
    <input
      type="text"
      class="stop"
      aria-invalid={place.trouble !== undefined}
      aria-describedby="stop-trouble"
      aria-label="Pause on"
      placeholder="Pause on …"
      title="An event, a state, or a condition such as total < 0 && items[0].price == 5"
      bind:value={stop}
    >
  {/if}
  {#if recorder.isLive}
    <button class="live" onclick={() => recorder.look(last)} title="Hold this moment">
      <i class:over={standing.kind === 'over'} class:lost={standing.kind === 'lost'} aria-hidden="true"></i>
      {nows[standing.kind]}<span class="unseen">: hold this moment</span>
    </button>
  {:else}
    {#if ongoon !== undefined}
      <button title="Forget what happened after this step, and play on" onclick={ongoon}>Go on from here</button>
    {/if}
    <button class="primary" onclick={recorder.live}>
      {recorder.isTrace ? 'Close trace' : standing.kind === 'live' ? 'Go live' : 'To the end'}
    </button>
  {/if}
  {#if (place.trouble ?? place.doubt) !== undefined}
    <p id="stop-trouble" class={place.trouble === undefined ? 'warn' : 'bad'} role="status">
      {place.trouble ?? place.doubt}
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
  width: 130px;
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
