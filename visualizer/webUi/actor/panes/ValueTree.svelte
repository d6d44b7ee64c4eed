<script lang="ts">
/**
 * A collapsible tree for any JSON value, which highlights the changes since the actor's previous step. Consecutive
 * snapshots share their unchanged parts, so `!==` is enough to detect a change.
 */
import { untrack } from 'svelte';
import { valueText } from '../../text.ts';
import ValueTree from './ValueTree.svelte';

interface Props {
  readonly name: string;
  readonly value: unknown;
  /** The value at the previous step. Changes are highlighted only if `highlightsChanges` is set. */
  readonly previousValue?: unknown;
  readonly highlightsChanges?: boolean;
  readonly depth?: number;
  /** Whether the root starts collapsed. */
  readonly isCollapsed?: boolean;
  /** Filters the event list to the changes of one field, such as `cart.total`. */
  readonly onfollow?: ((path: string) => void) | undefined;
  readonly path?: string;
  /** The keys that lead from this value to a search result. A new array reveals that field. */
  readonly foundKeys?: readonly string[] | undefined;
}
const {
  name,
  value,
  previousValue,
  highlightsChanges = false,
  depth = 0,
  isCollapsed = false,
  onfollow,
  path = '',
  foundKeys,
}: Props = $props();

/** The number of entries shown initially. */
const entriesPerPage = 100;
const previewLength = 300;
/** The maximum number of characters shown for a string. A saved trace contains the full text. */
const lengthMax = 20_000;
/** Values shorter than this are shown collapsed, on one line. */
const inlineLengthMax = 44;

type Fields = Readonly<Record<string, unknown>>;
const isContainer = (item: unknown): item is Fields => typeof item === 'object' && item !== null;

let isOpenedByUser = $state.raw<boolean>();
let visibleCount = $state.raw(entriesPerPage);
let showsFullText = $state.raw(false);

const keys = $derived(isContainer(value) ? Object.keys(value) : []);
const text = $derived(isContainer(value) ? valueText(value, 160) : '');
const autoExpandDepthMax = 2;
const autoExpandKeysMax = 12;
const isWorthExpanding = $derived(
  depth <= autoExpandDepthMax && text.length > inlineLengthMax && keys.length <= autoExpandKeysMax,
);
const isExpanded = $derived(isOpenedByUser ?? (depth === 0 ? !isCollapsed : isWorthExpanding));
const isChanged = $derived(highlightsChanges && value !== previousValue);
const removedKeys = $derived(
  highlightsChanges && isContainer(previousValue) && isContainer(value)
    ? Object.keys(previousValue).filter((key) => !Object.hasOwn(value, key))
    : [],
);

const isFound = $derived(foundKeys?.length === 0);
const nestedFoundKeys = $derived(foundKeys?.slice(1));
let element = $state.raw<HTMLElement>();
$effect(() => {
  if (foundKeys === undefined) return;
  const [key = ''] = foundKeys;
  isOpenedByUser = true;
  showsFullText = true;
  visibleCount = untrack(() => Math.max(visibleCount, keys.indexOf(key) + 1));
  if (isFound) element?.scrollIntoView({ block: 'nearest' });
});

const scalarText = (item: unknown): string => (typeof item === 'string' ? JSON.stringify(item) : String(item));
const shownText = $derived.by(() => {
  if (isContainer(value)) return '';
  if (typeof value !== 'string') return String(value);
  const limit = showsFullText ? lengthMax : previewLength;
  return value.length > limit ? `${JSON.stringify(value.slice(0, limit)).slice(0, -1)}…` : JSON.stringify(value);
});
</script>

{#if isContainer(value) && keys.length + removedKeys.length > 0}
  <li class:changed={isChanged && !isExpanded} class:found={isFound} bind:this={element}>
    <button class="quiet fold clip" aria-expanded={isExpanded} onclick={() => (isOpenedByUser = !isExpanded)}>
      <span class="arrow" aria-hidden="true">{isExpanded ? '▾' : '▸'}</span><span class="key">{name}</span>
      {#if !isExpanded}
        <span class="short">{text}</span>
      {:else if Array.isArray(value)}
        <span class="dim">{keys.length}</span>
      {/if}
    </button>
    {#if isExpanded}
      <ul>
        {#each keys.slice(0, visibleCount) as key (key)}
          <ValueTree
            name={key}
            value={value[key]}
            previousValue={isContainer(previousValue) && Object.hasOwn(previousValue, key)
              ? previousValue[key]
              : undefined}
            {highlightsChanges}
            {onfollow}
            path={path === '' ? key : `${path}.${key}`}
            depth={depth + 1}
            foundKeys={foundKeys?.[0] === key ? nestedFoundKeys : undefined}
          />
        {/each}
        {#each removedKeys.slice(0, entriesPerPage) as key (key)}
          <li class="gone"><span class="key">{key}</span> <del>{valueText((previousValue as Fields)[key])}</del></li>
        {/each}
        {#if keys.length > visibleCount}
          <li>
            <button onclick={() => (visibleCount += 10 * entriesPerPage)}>
              Show more ({keys.length - visibleCount}
              left)
            </button>
          </li>
        {/if}
      </ul>
    {/if}
  </li>
{:else}
  <li class:changed={isChanged} class:found={isFound} bind:this={element}>
    {#if onfollow !== undefined && path !== ''}
      <button class="quiet key" title="Show all changes to this field" onclick={() => onfollow(path)}>{name}</button>
    {:else}
      <span class="key">{name}</span>
    {/if}
    <span class={`value ${typeof value}`}>{isContainer(value) ? valueText(value) : shownText}</span>
    {#if isChanged && previousValue !== undefined}
      <span class="was"
        >was {isContainer(previousValue) ? valueText(previousValue, 40) : scalarText(previousValue).slice(0, 60)}</span
      >
    {/if}
    {#if typeof value === 'string' && value.length > previewLength}
      <button onclick={() => (showsFullText = !showsFullText)}>
        {showsFullText ? 'Show less' : `Show all ${value.length} characters`}
      </button>
    {/if}
  </li>
{/if}

<style>
li {
  font: 12.5px / 1.6 var(--mono);
  padding: 0 6px;
  border-radius: 4px;
  overflow-wrap: anywhere;
}
ul {
  padding: 0 0 0 12px;
}
.changed {
  background: var(--accent-ground);
}
.found {
  outline: 2px solid var(--active);
  outline-offset: -2px;
}
.fold {
  display: block;
  width: 100%;
  margin-left: -14px;
  padding: 0;
  border: 0;
  font: inherit;
  text-align: left;
}
.arrow {
  display: inline-block;
  width: 14px;
  color: var(--dim);
}
/* Right-to-left text must not reorder the rest of the row. */
span,
del {
  unicode-bidi: isolate;
}

.key {
  color: var(--dim);
  margin-right: 6px;
}
.value.string {
  color: var(--good);
}
.value.number,
.value.boolean {
  color: var(--accent);
}
.was,
.gone {
  color: var(--dim);
}
.was {
  margin-left: 6px;
}
li button:not(.fold) {
  padding: 0 6px;
  font-size: 12px;
}
li button.key {
  padding: 0;
  border: 0;
  font: inherit;
  text-align: left;
}
li button.key:hover {
  color: var(--accent);
}
</style>
