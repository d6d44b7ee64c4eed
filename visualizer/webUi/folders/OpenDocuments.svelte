<script lang="ts">
/** Lists the documents that are open in an office application on some computer. */
import type { RegionStatus } from '../../../replication/index.ts';
import { dateTimeText, escapeControlChars } from '../text.ts';

interface Props {
  readonly open: RegionStatus['open'];
}
const { open }: Props = $props();

/** Formats a time as `10:15`, adding the date unless it is today. */
const minute = (atMs: number): string => dateTimeText(atMs).slice(0, -3);

const openText = ({ by, region, sinceMs, state }: Props['open'][number]): string => {
  const who = by === '' || by === region ? region : `${by}, on ${region}`;
  if (state === 'left')
    return `No longer open: the application used by ${who} crashed. You can ignore any warning that the document is locked.`;
  return state === 'open' ? `${who}, since ${minute(sinceMs)}` : `${who}, as of that computer's last connection`;
};
</script>

{#if open.length > 0}
  <section aria-label="Open documents">
    <h3>Open documents</h3>
    <ul>
      {#each open as one (`${one.region} ${one.path}`)}
        <li>
          <strong>{escapeControlChars(one.path)}</strong>
          <span class="dim">{escapeControlChars(openText(one))}</span>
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
