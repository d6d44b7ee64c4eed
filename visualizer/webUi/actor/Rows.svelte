<script lang="ts" generics="Row">
/**
 * A virtualised list that sticks to its newest row. Once the user scrolls up, the top row stays in place, even when
 * rows are added or the filter changes.
 */
import { type Snippet, untrack } from 'svelte';

interface Props {
  readonly rows: readonly Row[];
  /** The height of each row, in pixels. */
  readonly rowHeight: number;
  readonly keyOf: (row: Row) => string | number;
  /** The row to keep in view. If it is undefined, the list follows the newest row. */
  readonly selected: Row | undefined;
  readonly label: string;
  readonly row: Snippet<[Row]>;
  /** Whether the user has scrolled up. */
  isScrolledUp?: boolean;
  /** Called when an arrow key selects the previous or next row. */
  readonly onselect?: ((row: Row) => void) | undefined;
}
let { rows, rowHeight, keyOf, selected, label, row, isScrolledUp = $bindable(false), onselect }: Props = $props();

const overscanRows = 6;
/** The tolerance for being at the end, because browsers round heights but not scroll positions. */
const endTolerancePx = 2;

let list = $state.raw<HTMLElement>();
let height = $state.raw(0);
let top = $state.raw(0);
/** The scroll anchor, which keeps the top row in place: the rows before an update, and the top row's index. */
let anchor: { readonly rows: readonly Row[]; readonly index: number } = { rows: [], index: 0 };

const isAtEnd = $derived(!isScrolledUp && selected === undefined);
const rowsHeight = $derived(rows.length * rowHeight);
/** At the end of the list, the offset is computed instead of waiting for the scroll event. */
const offset = $derived(isAtEnd ? rowsHeight - height : top);
const firstRenderedIndex = $derived(Math.max(0, Math.min(rows.length, Math.floor(offset / rowHeight)) - overscanRows));
const visibleRows = $derived(
  rows.slice(firstRenderedIndex, firstRenderedIndex + Math.ceil(height / rowHeight) + 2 * overscanRows),
);
const selectedKey = $derived(selected === undefined ? undefined : keyOf(selected));

// Scrolls to the end only when the height changes, because scrolling on every update would force a reflow.
$effect(() => {
  if (height > 0 && isAtEnd && list !== undefined) list.scrollTop = rowsHeight;
});

$effect(() => {
  const next = rows;
  if (isAtEnd || list === undefined || next === anchor.rows) return;
  const index = findAnchorIndex(next);
  if (index >= 0 && index !== anchor.index) {
    list.scrollTop += (index - anchor.index) * rowHeight;
    top = list.scrollTop;
  }
  anchor = { rows: next, index: Math.max(0, index) };
  // If the whole list is visible, the user cannot be scrolled up, so the list follows new rows again.
  if (list.scrollHeight - list.clientHeight < rowHeight) isScrolledUp = false;
});
$effect(() => {
  if (selectedKey === undefined) isScrolledUp = false;
});

/** Returns the new index of the first visible row, or of the nearest row that still exists. */
const findAnchorIndex = (next: readonly Row[]): number => {
  const indexByKey = new Map(next.map((item, index) => [keyOf(item), index]));
  const stillExists = (item: Row): boolean => indexByKey.has(keyOf(item));
  const nearestRow =
    anchor.rows.slice(anchor.index).find(stillExists) ?? anchor.rows.slice(0, anchor.index).findLast(stillExists);
  return nearestRow === undefined ? -1 : (indexByKey.get(keyOf(nearestRow)) ?? -1);
};

$effect(() => {
  if (selectedKey === undefined || list === undefined) return;
  const rowTop = untrack(() => rows.findIndex((item) => keyOf(item) === selectedKey)) * rowHeight;
  if (rowTop < 0) return;
  if (rowTop < list.scrollTop) list.scrollTop = rowTop;
  else if (rowTop + rowHeight > list.scrollTop + list.clientHeight)
    list.scrollTop = rowTop + rowHeight - list.clientHeight;
});

const onscroll = ({ currentTarget }: { currentTarget: HTMLElement }): void => {
  const { scrollTop, clientHeight, scrollHeight } = currentTarget;
  // This scroll event was caused by a resize, not by the user.
  if (isAtEnd && clientHeight !== height) return;
  top = scrollTop;
  anchor = { rows, index: Math.min(Math.max(0, rows.length - 1), Math.floor(scrollTop / rowHeight)) };
  isScrolledUp = scrollTop + clientHeight < scrollHeight - endTolerancePx;
};

const rowOffsetByKey: Readonly<Record<string, number>> = { ArrowUp: -1, ArrowDown: 1 };
const onkeydown = (event: KeyboardEvent): void => {
  const rowOffset = rowOffsetByKey[event.key];
  if (rowOffset === undefined || onselect === undefined) return;
  event.preventDefault();
  const index = selected === undefined ? rows.length : rows.indexOf(selected);
  const next = rows[Math.max(0, index + rowOffset)];
  if (next !== undefined) onselect(next);
};
</script>

<!-- The list is a single tab stop, and the arrow keys move between its rows. -->
<!-- svelte-ignore a11y_no_noninteractive_tabindex, a11y_no_noninteractive_element_interactions -->
<section
  class="rows"
  aria-label={label}
  tabindex="0"
  bind:this={list}
  bind:clientHeight={height}
  {onscroll}
  {onkeydown}
>
  <ol style:height={`${rowsHeight}px`}>
    <!-- The modulo key recycles the DOM elements of rows that scroll out of view. -->
    {#each visibleRows as item, i ((firstRenderedIndex + i) % visibleRows.length)}
      <li style:top={`${(firstRenderedIndex + i) * rowHeight}px`} style:height={`${rowHeight}px`}>
        {@render row(item)}
      </li>
    {/each}
  </ol>
</section>
{#if isScrolledUp && selected === undefined}
  <button class="newest" onclick={() => (isScrolledUp = false)}>↓ Jump to latest</button>
{/if}

<style>
.rows {
  flex: 1;
  min-height: 0;
  overflow: hidden auto;
  overflow-anchor: none;
}

ol {
  position: relative;
}

.newest {
  flex: none;
  align-self: center;
  margin: 4px;
}

li {
  position: absolute;
  right: 0;
  left: 0;
}
</style>
