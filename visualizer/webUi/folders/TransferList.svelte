<script lang="ts">
/** Shows the progress of transfers between computers. */
import type { RegionStatus } from '../../../replication/index.ts';
import { countText, durationSummary, escapeControlChars, fileSizeText, formatNumber } from '../text.ts';
import type { Folder } from './folders.svelte.ts';

interface Props {
  readonly folder: Folder;
  readonly status: RegionStatus;
}
const { folder, status }: Props = $props();

/** Smaller batches finish too quickly to need a progress bar. */
const batchSizeMin = 20;

/** The batches of changes that are in progress. */
const batches = $derived(
  [
    { label: 'Sending', left: status.queued, batchSize: folder.peakQueues.queued },
    { label: 'Receiving', left: status.due, batchSize: folder.peakQueues.due },
  ].filter(({ left, batchSize }) => status.isRunning && left > 0 && batchSize >= batchSizeMin),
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
      {#each batches as { left, batchSize, label } (label)}
        {@render progressRow(
          `${label} ${countText(batchSize, 'change')}`,
          batchSize - left,
          batchSize,
          `${formatNumber(left)} left`,
        )}
      {/each}
      {#each status.moving as transfer (`${transfer.doing} ${transfer.path}`)}
        {@const leftMs = folder.leftMs(transfer)}
        {@render progressRow(
          `${transfer.doing === 'sending' ? 'Sending' : 'Receiving'} ${escapeControlChars(transfer.path)}`,
          transfer.bytes,
          transfer.of,
          `${fileSizeText(transfer.bytes)} of ${fileSizeText(transfer.of)}${leftMs === undefined ? '' : `, ${durationSummary(leftMs)} left`}`,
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
