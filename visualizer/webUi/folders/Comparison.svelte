<script lang="ts">
/** A side-by-side diff of two file versions. On narrow screens, the sides are stacked. */
import { diffLines, diffWordsWithSpace } from 'diff';
import { countText, escapeControlChars } from '../text.ts';

interface Props {
  readonly left: string;
  readonly right: string;
}
const { left, right }: Props = $props();

/** The time limit for the diff, which blocks the UI. After it, both texts are shown in full. */
const diffMsMax = 500;
/** The number of context lines around each change. */
const contextLines = 3;
/** Hunks with more characters than this get no word-level diff. */
const wordDiffLengthMax = 5_000;

interface Row {
  readonly left: string;
  readonly right: string;
  readonly isEqual: boolean;
}

const rows = $derived.by<readonly Row[]>(() => {
  const diffRows: Row[] = [];
  const options = { timeout: diffMsMax, stripTrailingCr: true };
  for (const { added, removed, value } of diffLines(left, right, options) ?? [
    { added: false, removed: true, value: left },
    { added: true, removed: false, value: right },
  ]) {
    const last = diffRows.at(-1);
    if (added && last !== undefined && !last.isEqual && last.right === '')
      diffRows[diffRows.length - 1] = { ...last, right: value };
    else if (added) diffRows.push({ left: '', right: value, isEqual: false });
    else diffRows.push({ left: value, right: removed ? '' : value, isEqual: !removed });
  }
  return diffRows;
});

let expandedRows = $state.raw<ReadonlySet<Row>>(new Set());

const visibleText = (text: string): string => escapeControlChars(text, '\n\t');

/** Splits an unchanged block into leading lines, the number of hidden lines, and trailing lines. */
const collapseBlock = (
  row: Row,
  index: number,
): {
  readonly leadingLines: readonly string[];
  readonly hiddenCount: number;
  readonly trailingLines: readonly string[];
} => {
  const lines = row.left.replace(/\n$/, '').split('\n');
  const leadingCount = index === 0 ? 0 : contextLines;
  const trailingCount = index === rows.length - 1 ? 0 : contextLines;
  const hiddenCount = lines.length - leadingCount - trailingCount;
  if (hiddenCount <= 1 || expandedRows.has(row)) return { leadingLines: lines, hiddenCount: 0, trailingLines: [] };
  return {
    leadingLines: lines.slice(0, leadingCount),
    hiddenCount,
    trailingLines: lines.slice(lines.length - trailingCount),
  };
};

const wordDiff = (row: Row): ReturnType<typeof diffWordsWithSpace> | undefined =>
  row.left === '' || row.right === '' || row.left.length + row.right.length > wordDiffLengthMax
    ? undefined
    : diffWordsWithSpace(row.left, row.right);
</script>

{#snippet side(
  row: Row,
  text: string,
  isLeft: boolean,
)}
  {@const parts = wordDiff(row)}
  <pre
    class={isLeft ? 'left' : 'right'}
    class:none={text === ''}
  >{#if parts === undefined}{visibleText(text)}{:else}{#each parts as { added, removed, value }, index (index)}{#if isLeft ? removed : added}<mark>{escapeControlChars(value, '\n\t')}</mark>{:else if isLeft ? !added : !removed}{escapeControlChars(value, '\n\t')}{/if}{/each}{/if}</pre>
{/snippet}

{#if rows.every(({ isEqual }) => isEqual)}
  <p class="dim">The versions differ only in invisible characters, such as line endings or a byte order mark.</p>
{:else}
  <div class="rows">
    {#each rows as row, index (index)}
      {#if row.isEqual}
        {@const { leadingLines, hiddenCount, trailingLines } = collapseBlock(row, index)}
        {#each [leadingLines, trailingLines] as lines, part (part)}
          {#if part === 1 && hiddenCount > 0}
            <button class="quiet gap" onclick={() => (expandedRows = new Set([...expandedRows, row]))}>
              {countText(hiddenCount, 'unchanged line')}
            </button>
          {/if}
          {#if lines.length > 0}
            <pre>{visibleText(lines.join('\n'))}</pre>
            <pre class="again" aria-hidden="true">{visibleText(lines.join('\n'))}</pre>
          {/if}
        {/each}
      {:else}
        {@render side(row, row.left, true)}
        {@render side(row, row.right, false)}
      {/if}
    {/each}
  </div>
{/if}

<style>
.rows {
  display: grid;
  grid-template-columns: minmax(0, 1fr) minmax(0, 1fr);
  overflow: hidden;
  padding: 6px 0;
  border: 1px solid var(--line);
  border-radius: 6px;
}

pre {
  min-height: 19px;
  margin: 0;
  padding: 0 10px;
  overflow-wrap: anywhere;
  white-space: pre-wrap;
  tab-size: 4;
}

.none {
  background: var(--sunken);
}

mark {
  border-radius: 2px;
  background: color-mix(in srgb, var(--accent) 22%, transparent);
  color: inherit;
}

.right mark {
  background: color-mix(in srgb, var(--warn) 26%, transparent);
}

.gap {
  grid-column: 1 / -1;
  margin: 2px 0;
  color: var(--dim);
  font-size: 12px;
}

p {
  margin: 0;
}

@media (max-width: 700px) {
  .rows {
    grid-template-columns: minmax(0, 1fr);
  }

  .again,
  .none {
    display: none;
  }
}
</style>
