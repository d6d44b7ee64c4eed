<script lang="ts">
/** What an actor knew at the moment that is shown, after which event, and what has changed with it. */
import type { ShownSnapshot } from '../source.ts';
import { ownStackOf } from './readSteps.ts';
import type { StepRecorder } from './recorder.svelte.ts';
import ValueTree from './ValueTree.svelte';

interface Props {
  readonly recorder: StepRecorder;
  readonly snapshot: ShownSnapshot;
  /** Shows all changes of a field, such as `cart.total`. */
  readonly onfollow: (path: string) => void;
}
const { recorder, snapshot, onfollow }: Props = $props();

const step = $derived(recorder.step);
const stack = $derived(ownStackOf(snapshot.error));
</script>

<ul>
  {#if stack !== ''}
    <li><pre class="bad">{stack}</pre></li>
  {/if}
  {#if step?.refusal !== undefined}
    <li class="bad">This would have crashed the machine, so it did not happen: {step.refusal}</li>
  {/if}
  {#if step?.event !== undefined}
    <ValueTree name="event" value={step.event} />
  {/if}
  {#if snapshot.error !== undefined}
    <ValueTree name="error" value={snapshot.error} isFolded={stack !== ''} />
  {/if}
  {#if snapshot.output !== undefined}
    <ValueTree name="output" value={snapshot.output} />
  {/if}
  <ValueTree
    name="context"
    value={snapshot.context}
    before={recorder.before?.snapshot.context}
    compared={recorder.before !== undefined}
    {onfollow}
  />
</ul>
{#if step?.isBehind}
  <p class="warn">Events come so fast that the context is a little older than the state.</p>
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
