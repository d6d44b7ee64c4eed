<script lang="ts">
/** Lists the documents that are open in an office application on some computer. */
import type { RegionStatus } from '../../../replication/index.ts';
import { dateTimeText, escapeControlChars } from '../text.ts';

interface Props {
  readonly open: RegionStatus['open'];
}
const { open }: Props = $props();

/** Formats a time as `10:15`, adding the date unless it is today. */
const timeText = (atMs: number): string => dateTimeText(atMs).slice(0, -3);

const openText = ({ by, region, sinceMs, state }: Props['open'][number]): string => {
  const editor = by === '' || by === region ? region : `${by}, on ${region}`;
  if (state === 'left')
    return `No longer open: the application used by ${editor} crashed. You can ignore any warning that the document is locked.`;
  return state === 'open'
    ? `${editor}, since ${timeText(sinceMs)}`
    : `${editor}, as of that computer's last connection`;
};
</script>

{#if open.length > 0}
  <section aria-label="Open documents">
    <h3>Open documents</h3>
    <ul>
      {#each open as openDocument (`${openDocument.region} ${openDocument.path}`)}
        <li>
          <strong>{escapeControlChars(openDocument.path)}</strong>
          <span class="dim">{escapeControlChars(openText(openDocument))}</span>
        </li>
      {/each}
    </ul>
  </section>
{/if}

<style>
li {
  display: flex;
  flex-direction: column;
  padding: 4px 0;
  overflow-wrap: anywhere;
}

strong {
  font-weight: 500;
}
</style>
