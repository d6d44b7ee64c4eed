<script lang="ts">
/** Shows the event and the context at the selected step, and highlights the fields that changed. */
import type { ActorSnapshot } from '../../source.ts';
import { applicationStackOf } from '../timeline/readSteps.ts';
import type { StepRecorder } from '../timeline/recorder.svelte.ts';
import ValueTree from './ValueTree.svelte';

interface Props {
  readonly recorder: StepRecorder;
  readonly snapshot: ActorSnapshot;
  /** The context field that a search has found. */
  readonly foundKeys: readonly string[] | undefined;
  /** Filters the event list to the changes of one field, such as `cart.total`. */
  readonly onfollow: (path: string) => void;
}
const { recorder, snapshot, foundKeys, onfollow }: Props = $props();

const step = $derived(recorder.step);
const isContextMissing = $derived(step?.isRecorded === true && snapshot.context === undefined);
const stack = $derived(applicationStackOf(snapshot.error));
</script>

<ul>
  {#if stack !== ''}
    <li><pre class="bad">{stack}</pre></li>
  {/if}
  {#if step?.refusal !== undefined}
    <li class="bad">The event was rejected because it would have crashed the machine: {step.refusal}</li>
  {/if}
  {#if step?.event !== undefined}
    <ValueTree name="event" value={step.event} />
  {/if}
  {#if snapshot.error !== undefined}
    <ValueTree name="error" value={snapshot.error} isCollapsed={stack !== ''} />
  {/if}
  {#if snapshot.output !== undefined}
    <ValueTree name="output" value={snapshot.output} />
  {/if}
  {#if !isContextMissing}
    <ValueTree
      name="context"
      value={snapshot.context}
      previousValue={recorder.previousStep?.snapshot.context}
      highlightsChanges={recorder.previousStep?.snapshot.context !== undefined}
      {onfollow}
      {foundKeys}
    />
  {/if}
</ul>
{#if step?.isRecorded}
  <p class="dim">
    From the flight recorder, which keeps only recent state changes.
    {isContextMissing ? 'The context was not recorded for this step.' : ''}
  </p>
{/if}
{#if step?.isContextStale && snapshot.status === 'error'}
  <p class="dim">This is the last context that was seen before the crash.</p>
{:else if step?.isContextStale}
  <p class="warn">The event rate is high, so the context shown is slightly older than the state.</p>
{/if}

<style>
ul {
  padding: 0 0 0 8px;
}

pre {
  margin: 0 0 8px;
  white-space: pre-wrap;
}
</style>
