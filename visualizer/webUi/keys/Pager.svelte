<script lang="ts" generics="Filter">
/** The paging buttons of a list. They count from the page that is shown, so a repeated click cannot skip a label. */
import { formatNumber } from '../text.ts';
import { type Page, type PagedList, pageSize } from './pagedList.svelte.ts';

const { list, rowCount }: { readonly list: PagedList<Filter, Page>; readonly rowCount: number } = $props();
const { filter, cursors = [], page } = $derived({ ...list.shown });
const offset = $derived(cursors.length * pageSize);
// The rows of a later page can all disappear, for example when they are retried.
$effect(() => {
  if (rowCount === 0 && offset > 0 && filter === list.filter) list.goTo(cursors.slice(0, -1));
});
</script>

{#if rowCount > 0 && (offset > 0 || page?.next !== undefined)}
  {@const isStale = filter !== list.filter}
  <span class="dim">{formatNumber(offset + 1)}–{formatNumber(offset + rowCount)}</span>
  <button disabled={isStale || offset === 0} onclick={() => list.goTo(cursors.slice(0, -1))}>Previous</button>
  <button disabled={isStale || !page?.next} onclick={() => list.goTo([...cursors, page?.next ?? ''])}>Next</button>
{/if}
