<script lang="ts">
/** Shows the progress of transfers between computers. */
import type { RegionStatus } from '../../../replication/index.ts';
import { countOutgoing } from '../../../replication/messages/summary.ts';
import { countText, durationSummary, escapeControlChars, fileSizeText, formatNumber } from '../text.ts';
import type { Folder } from './folders.svelte.ts';

interface Props {
  readonly folder: Folder;
  readonly status: RegionStatus;
}
const { folder, status }: Props = $props();

/** The minimum number of changes that gets a progress bar. Smaller batches finish too quickly to need one. */
const batchSizeMin = 20;

/** The batches of changes that are in progress. */
const batches = $derived(
  [
    { label: 'Sending', remainingCount: countOutgoing(status), batchSize: folder.peakQueues.queued },
    { label: 'Receiving', remainingCount: status.due, batchSize: folder.peakQueues.due },
  ].filter(({ remainingCount, batchSize }) => status.isRunning && remainingCount > 0 && batchSize >= batchSizeMin),
);
</script>

{#snippet progressRow(
  label: string,
  completed: number,
  total: number,
  text: string,
)}
  <li>
    <span class="what clip">{label}</span>
    <span class="dim">{text}</span>
    <progress value={completed} max={Math.max(1, total)} aria-label={label}></progress>
  </li>
{/snippet}

{#if status.moving.length + batches.length > 0}
  <section aria-label="Transfers">
    <h3>Transfers</h3>
    <ul>
      {#each batches as { remainingCount, batchSize, label } (label)}
        {@render progressRow(
          `${label} ${countText(batchSize, 'change')}`,
          batchSize - remainingCount,
          batchSize,
          `${formatNumber(remainingCount)} left`,
        )}
      {/each}
      {#each status.moving as transfer (`${transfer.doing} ${transfer.path}`)}
        {@const remainingMs = folder.remainingMs(transfer)}
        {@render progressRow(
          `${transfer.doing === 'sending' ? 'Sending' : 'Receiving'} ${escapeControlChars(transfer.path)}`,
          transfer.bytes,
          transfer.of,
          `${fileSizeText(transfer.bytes)} of ${fileSizeText(transfer.of)}${remainingMs === undefined ? '' : `, ${durationSummary(remainingMs)} left`}`,
        )}
      {/each}
    </ul>
  </section>
{/if}

<style>
li {
  display: flex;
  flex-wrap: wrap;
  gap: 0 16px;
  padding: 4px 0;
}

.what {
  flex: 1;
  min-width: 0;
}
</style>
