<script lang="ts">
/** Lists the runs of an actor's program, and compares the actor's steps between two runs. */
import { onMount } from 'svelte';
import { errorText } from '../../../protocol/errors.ts';
import { enteredStatesText, eventText } from '../../chart/wording.ts';
import Rows from '../actor/Rows.svelte';
import { lostPaths } from '../actor/timeline/generateTest.ts';
import { type Step, StepHistory } from '../actor/timeline/history.ts';
import type { Router } from '../router.svelte.ts';
import type { ActorDataSource, ProgramRun } from '../source.ts';
import { countText, dateTimeText, eventFieldsText, preciseTimeText } from '../text.ts';
import { type AlignedPair, alignSteps } from './compare.ts';
import RunTable from './RunTable.svelte';

interface Props {
  readonly router: Router;
  readonly source: ActorDataSource;
  readonly runs: readonly ProgramRun[];
  readonly run: string;
  readonly steps: readonly Step[];
  readonly onselect: (step: Step) => void;
}
const { router, source, runs, run, steps, onselect }: Props = $props();

interface LabelledStep {
  readonly step: Step;
  readonly text: string;
}

let comparedRun = $state.raw<ProgramRun>();
let pairs = $state.raw<readonly AlignedPair<LabelledStep>[]>([]);
let errorMessage = $state('');
let isDifferencesOnly = $state(true);

const labelSteps = (runSteps: readonly Step[]): readonly LabelledStep[] =>
  runSteps.map((step, i) => {
    const state = enteredStatesText(runSteps[i - 1]?.snapshot.value, step.snapshot.value);
    const status = step.snapshot.status === 'active' ? '' : ` (${step.snapshot.status})`;
    return { step, text: `${eventText(step.event)}${state === '' ? '' : ` → ${state}`}${status}` };
  });

const compare = async (otherRun: ProgramRun): Promise<void> => {
  try {
    const { recentSteps = [] } = await source.fetchInfo(otherRun.actor ?? '');
    const history = new StepHistory();
    for (const envelope of recentSteps) history.add(envelope);
    pairs = alignSteps(labelSteps(steps), labelSteps(history.steps), ({ text }) => text);
    comparedRun = otherRun;
    errorMessage = '';
  } catch (error) {
    errorMessage = errorText(error);
  }
};

// The default comparison is with the previous run, or with the next one if this run is the oldest.
onMount(() => {
  const otherRuns = runs.filter(({ id, actor }) => id !== run && actor !== undefined);
  const runStartMs = runs.find(({ id }) => id === run)?.startedAtMs ?? 0;
  const defaultRun = otherRuns.find(({ startedAtMs }) => startedAtMs < runStartMs) ?? otherRuns.at(-1);
  if (defaultRun !== undefined) void compare(defaultRun);
});

const payloadOf = ({ step }: LabelledStep): string => JSON.stringify(step.event ?? step.start?.input);
const isDifferent = ({ left, right }: AlignedPair<LabelledStep>): boolean =>
  left === undefined || right === undefined || payloadOf(left) !== payloadOf(right);
const rows = $derived(
  pairs
    .map((pair, index) => ({ ...pair, index }))
    .filter(({ index }) => !isDifferencesOnly || pairs.slice(Math.max(0, index - 2), index + 3).some(isDifferent)),
);
const differenceCount = $derived(pairs.filter(isDifferent).length);
const payloadText = ({ step }: LabelledStep): string => eventFieldsText(step.event ?? step.start ?? { type: '' });
const sameText = $derived(
  pairs.some(({ left }) => left !== undefined && lostPaths(left.step, 'event').length > 0)
    ? 'No difference is visible, but some event data was redacted or not recorded.'
    : 'Both runs took the same steps.',
);
</script>

<div class="runs">
  <RunTable {router} {runs} openRunId={run} oncompare={compare} />
  {#if errorMessage !== ''}
    <p class="bad" role="alert">{errorMessage}</p>
  {/if}
  {#if comparedRun !== undefined}
    <p>
      <strong>{differenceCount > 0 ? `The runs differ in ${countText(differenceCount, 'step')}.` : sameText}</strong>
      <label><input type="checkbox" bind:checked={isDifferencesOnly}> Differences only</label>
    </p>
    <div class="heads dim">
      <span>This run</span><span>Run started at {dateTimeText(comparedRun.startedAtMs)}</span>
    </div>
    <Rows {rows} rowHeight={26} keyOf={({ index }) => index} selected={rows[0]} label="Run comparison">
      {#snippet row({
        left,
        right,
      }: AlignedPair<LabelledStep> & { index: number })}
        <div class="pair" class:same={!isDifferent({ left, right })}>
          {#if left === undefined}
            <span></span>
          {:else}
            <button class="quiet clip left" tabindex="-1" onclick={() => onselect(left.step)}>
              <time class="dim">{preciseTimeText(left.step.atMs)}</time>
              {left.text} <span class="dim">{payloadText(left)}</span>
            </button>
          {/if}
          {#if right !== undefined}
            <span class="clip right">
              <time class="dim">{preciseTimeText(right.step.atMs)}</time>
              {right.text} <span class="dim">{payloadText(right)}</span>
            </span>
          {/if}
        </div>
      {/snippet}
    </Rows>
  {/if}
</div>

<style>
.runs {
  display: flex;
  flex-direction: column;
  overflow: auto;
  height: 100%;
  background: var(--raised);
}

p {
  display: flex;
  gap: 16px;
  margin: 12px 16px;
}

.heads,
.pair {
  display: grid;
  grid-template-columns: 1fr 1fr;
  gap: 8px;
  padding: 0 16px;
}

.heads span {
  padding: 0 8px;
}

.pair > * {
  padding: 2px 8px;
  border: 0;
  border-radius: 0;
  text-align: left;
}

.pair:not(.same) .left {
  background: var(--accent-ground);
}

.same .right {
  background: none;
}
</style>
