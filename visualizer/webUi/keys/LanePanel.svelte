<script lang="ts">
/** The status and the controls of one lane. Each lane needs its own instance, so that no other status is shown for it. */
import { laneLimitsText } from '../../../protocol/supervisor/lanes.ts';
import type { VerbReply } from '../../../protocol/verbs.ts';
import { Command } from '../commands/command.svelte.ts';
import OutcomeText from '../commands/OutcomeText.svelte';
import { poll } from '../poll.ts';
import { countText } from '../text.ts';
import type { KeyedActorClient } from './keys.ts';

interface Props {
  readonly client: KeyedActorClient;
  readonly lane: string;
  /** Called after each command, which may have changed the lane's jobs. */
  readonly onchange: () => void;
}
const { client, lane, onchange }: Props = $props();

const refreshMs = 2_000;
const command = new Command();
let status = $state.raw<VerbReply<'lane.status'>>();
/** These counts come from the index, which the controls must not wait for. */
let jobCounts = $state.raw<readonly number[]>([]);
const [total, retrying, delayed] = $derived(jobCounts);
let errorMessage = $state('');
$effect(() => {
  // Polling restarts after each command, which discards a status that was read before it.
  void command.outcome;
  const refresh = async (signal: AbortSignal): Promise<void> => {
    const reply = await client.laneStatus(lane);
    if (!signal.aborted) status = reply;
    const counts = await Promise.all(
      [undefined, 'retrying', 'delayed'].map((state) => client.countLaneJobs(lane, state)),
    );
    if (!signal.aborted) jobCounts = counts;
  };
  return poll(refreshMs, refresh, (message) => (errorMessage = message));
});

const run: Command['run'] = (action, options) => command.run(action, options).finally(onchange);
const cancelAll = () => {
  const loss =
    'Every unfinished job of the lane is cancelled permanently. That includes running and delayed jobs, and can include jobs that arrive before the command has finished.';
  const confirm = { question: `Cancel all jobs of the lane ${lane}?`, loss, action: 'Cancel all jobs' };
  return run(async () => `Cancelled ${countText(await client.cancelLaneJobs(lane), 'job')}.`, { confirm });
};
</script>

<section class="panel tools" aria-label="Lane status">
  <h2 class="clip">Lane {lane}</h2>
  {#if errorMessage !== ''}
    <span class="bad" role="alert">Its status could not be read: {errorMessage}</span>
  {:else if status !== undefined}
    {@const { isPaused, waiting, running } = status}
    <span class:warn={isPaused}>{isPaused ? 'Paused' : 'Not paused'}</span>
    {#if total === 0}
      <span class="warn">No jobs are stored under this exact lane name.</span>
    {:else}
      <span>{waiting} waiting, {running} running{total && `, ${retrying} retrying, ${delayed} delayed`}</span>
    {/if}
    <span class="dim space">Limits: {laneLimitsText(status)}</span>
    {#if client.mayControl}
      <button disabled={command.isRunning} onclick={() => run(() => client.setLanePaused(lane, !isPaused))}>
        {isPaused ? 'Resume' : 'Pause'}
      </button>
      <button
        title={isPaused ? undefined : 'Pause the lane first'}
        disabled={command.isRunning || !isPaused}
        onclick={cancelAll}
      >
        Cancel all
      </button>
    {/if}
  {/if}
  <OutcomeText outcome={command.outcome} />
</section>

<style>
section {
  min-height: 48px;
  padding: 8px 16px;
}
</style>
