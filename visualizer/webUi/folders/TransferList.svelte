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
const barFrom = 20;

/** The batches of changes that are in progress. */
const waiting = $derived(
  [
    { what: 'Sending', left: status.queued, peakQueues: folder.peakQueues.queued },
    { what: 'Receiving', left: status.due, peakQueues: folder.peakQueues.due },
  ].filter(({ left, peakQueues }) => status.isRunning && left > 0 && peakQueues >= barFrom),
);
</script>

{#snippet moving(
  what: string,
  part: number,
  whole: number,
  text: string,
)}
  <li>
    <span class="what clip">{what}</span>
    <span class="dim">{text}</span>
    <progress value={part} max={Math.max(1, whole)} aria-label={what}></progress>
  </li>
{/snippet}

{#if status.moving.length + waiting.length > 0}
  <section aria-label="Transfers">
    <h3>Transfers</h3>
    <ul>
      {#each waiting as { left, peakQueues, what } (what)}
        {@render moving(
          `${what} ${countText(peakQueues, 'change')}`,
          peakQueues - left,
          peakQueues,
          `${formatNumber(left)} left`,
        )}
      {/each}
      {#each status.moving as one (`${one.doing} ${one.path}`)}
        {@const leftMs = folder.leftMs(one)}
        {@render moving(
          `${one.doing === 'sending' ? 'Sending' : 'Receiving'} ${escapeControlChars(one.path)}`,
          one.bytes,
          one.of,
          `${fileSizeText(one.bytes)} of ${fileSizeText(one.of)}${leftMs === undefined ? '' : `, ${durationSummary(leftMs)} left`}`,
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
