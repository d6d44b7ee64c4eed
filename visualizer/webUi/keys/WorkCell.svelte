<script lang="ts">
/** Summarises the first pending item of a listed actor, or the details of a job. */
import type { WorkItem } from '../../../protocol/supervisor/verbs.ts';
import { unfinishedJobStates, workDetails } from '../../../protocol/supervisor/workText.ts';
import { eventText } from '../../chart/wording.ts';
import { Command } from '../commands/command.svelte.ts';
import { relativeTimeText } from '../text.ts';

interface Props {
  readonly item: WorkItem;
  readonly jobName: string;
  /** Undefined if the user may not cancel jobs. */
  readonly cancelJob: ((key: string) => Promise<void>) | undefined;
}
const { item, jobName, cancelJob }: Props = $props();

const command = new Command();
const text = $derived.by(() => {
  const { kind, name } = item;
  const details = workDetails(item, relativeTimeText);
  const title = `${kind} ${kind === 'timer' ? eventText({ type: name }) : name} ${item.state}`;
  return (kind === 'job' ? details : [title, ...details.slice(0, 1)]).join(', ');
});

const cancel = () => {
  const loss = 'A running attempt is aborted, and the job will not run unless it is submitted again.';
  const confirm = { question: `Cancel the job ${jobName}?`, loss, action: 'Cancel job' };
  return command.run(async () => void (await cancelJob?.(item.name)), { confirm });
};
</script>

<div class="work">
  <div class="text">
    {text}
    <div class="bad">{command.outcome?.text || item.lastError}</div>
  </div>
  {#if cancelJob !== undefined && item.kind === 'job' && unfinishedJobStates.includes(item.state)}
    <button aria-label="Cancel the job {jobName}" disabled={command.isRunning} onclick={cancel}>Cancel</button>
  {/if}
</div>

<style>
.work {
  display: flex;
  gap: 12px;
  align-items: center;
  justify-content: space-between;
}

.text {
  width: max-content;
  max-width: 320px;
  overflow-wrap: anywhere;
  white-space: normal;
}

button {
  position: relative;
}
</style>
