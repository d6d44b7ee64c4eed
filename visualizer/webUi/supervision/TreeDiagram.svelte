<script lang="ts">
/** Draws a supervision tree. Only the cards near the visible area are rendered, so its size does not matter. */
import { untrack } from 'svelte';
import { listGroups } from '../../chart/text.ts';
import { formatNumber } from '../text.ts';
import BranchCard from './BranchCard.svelte';
import type { Branch } from './branches.ts';
import type { Consequence } from './prediction.ts';
import { type Card, connectorPath, layOutTree, pageSize } from './treeLayout.ts';

interface Props {
  readonly root: Branch;
  readonly filterText: string;
  readonly selectedId: string | undefined;
  readonly consequences: ReadonlyMap<string, Consequence>;
  readonly onselect: (id: string | undefined) => void;
  readonly onopen: (id: string) => void;
}
const { root, filterText, selectedId, consequences, onselect, onopen }: Props = $props();

/** The distance above and below the visible area within which cards are rendered, in pixels. */
const overscanPx = 400;
/** The horizontal padding of the pane, with room for a scroll bar, in pixels. */
const paddingPx = 48;
/** The summary of hidden children names at most this many states. */
const summaryGroupsMax = 2;

let scroller = $state.raw<HTMLElement>();
let scrollTop = $state.raw(0);
let width = $state.raw(0);
let height = $state.raw(0);
let extraPages = $state.raw<ReadonlyMap<string, number>>(new Map());

const layout = $derived(layOutTree(root, { text: filterText, selectedId, extraPages }, width - paddingPx));
const isNearView = (top: number, bottom: number): boolean =>
  bottom > scrollTop - overscanPx && top < scrollTop + height + overscanPx;
const visibleCards = $derived(layout.cards.filter((card) => isNearView(card.y, card.y + card.height)));

const toneOrder = ['', 'predicted', 'restarted', 'crashed'];
const toneOf = (card: Card): string => {
  if (!('branch' in card)) return '';
  return card.branch.incident ?? (consequences.has(card.key) ? 'predicted' : '');
};
const lines = $derived(
  layout.cards
    .flatMap((card) => {
      const { key, parent } = card;
      if (parent === undefined) return [];
      if (!isNearView(Math.min(parent.y, card.y), Math.max(parent.y, card.y))) return [];
      return [{ key, d: connectorPath(parent, card, layout), tone: toneOf(card) }];
    })
    // Highlighted lines are drawn last, because siblings share their trunk.
    .sort((a, b) => toneOrder.indexOf(a.tone) - toneOrder.indexOf(b.tone)),
);

$effect(() => {
  const id = height > 0 ? selectedId : undefined;
  untrack(() => {
    const card = layout.cards.find(({ key }) => key === id);
    if (card !== undefined && (card.y < scrollTop || card.y + 2 * card.height > scrollTop + height))
      scroller?.scrollTo({ top: card.y - height / 2 });
  });
});

/** Sums up hidden children, such as `1,950 idle, 38 busy`. */
const summaryOf = (hidden: readonly Branch[]): string => {
  const labelOf = ({ id, incident, status, state }: Branch): string =>
    incident ?? consequences.get(id) ?? (status === 'running' ? state || status : status);
  const groups = listGroups(hidden, labelOf).toSorted((a, b) => b.length - a.length);
  if (groups.length === 1 && hidden[0] !== undefined) return `all ${labelOf(hidden[0])}`;
  const parts = groups.slice(0, summaryGroupsMax).map((group) => `${formatNumber(group.length)} ${labelOf(group[0])}`);
  return `${parts.join(', ')}${groups.length > summaryGroupsMax ? ', …' : ''}`;
};
const showMore = (id: string): void => {
  extraPages = new Map([...extraPages, [id, (extraPages.get(id) ?? 0) + 1]]);
};
</script>

<!-- svelte-ignore a11y_no_noninteractive_element_interactions -->
<section
  aria-label="Supervision tree"
  bind:this={scroller}
  bind:offsetWidth={width}
  bind:clientHeight={height}
  onscroll={({ currentTarget }) => (scrollTop = currentTarget.scrollTop)}
  onkeydown={({ key }) => key === 'Escape' && onselect(undefined)}
>
  <div class="sheet" style:width="{layout.width}px" style:height="{layout.height}px">
    <svg width={layout.width} height={layout.height} aria-hidden="true">
      {#each lines as { key, d, tone } (key)}
        <path {d} class={tone} />
      {/each}
    </svg>
    <ul>
      {#each visibleCards as card (card.key)}
        <li style:left="{card.x}px" style:top="{card.y}px" style:width="{card.width}px" style:height="{card.height}px">
          {#if 'branch' in card}
            <BranchCard
              branch={card.branch}
              isSelected={card.key === selectedId}
              consequence={consequences.get(card.key)}
              onselect={() => onselect(card.key === selectedId ? undefined : card.key)}
              onopen={() => onopen(card.key)}
            />
          {:else}
            <button
              class="more"
              title="Show up to {pageSize} more children"
              onclick={() => showMore(card.supervisorId)}
            >
              <strong>{formatNumber(card.hidden.length)} more</strong>
              <span class="dim clip">{summaryOf(card.hidden)}</span>
            </button>
          {/if}
        </li>
      {/each}
    </ul>
  </div>
  {#if layout.cards.length === 1 && root.children.length > 0}
    <p class="dim" role="status">No actors match the filter.</p>
  {/if}
</section>

<style>
section {
  display: grid;
  flex: 1;
  place-content: safe center;
  overflow: auto;
  min-height: 0;
  padding: 16px;
  background: var(--sunken);
}

.sheet {
  position: relative;
}

svg,
li {
  position: absolute;
}

path {
  fill: none;
  stroke: var(--strong-line);
  stroke-width: 1.5;
}

.crashed {
  stroke: var(--away);
}

.restarted {
  stroke: var(--alone);
}

.predicted {
  stroke: var(--active);
}

.more {
  display: flex;
  gap: 8px;
  align-items: center;
  width: 100%;
  height: 100%;
  padding: 0 12px;
  border-style: dashed;
  border-radius: 14px;
  background: none;
  white-space: nowrap;
}

strong {
  color: var(--accent);
  font-weight: 500;
}
</style>
