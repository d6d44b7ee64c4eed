<script lang="ts">
/**
 * A collapsible tree for any JSON value, with changes highlighted. Steps use structural sharing, so `===` detects them.
 */
import { valueText } from '../../text.ts';
import ValueTree from './ValueTree.svelte';

interface Props {
  readonly name: string;
  readonly value: unknown;
  /** The value at the previous step. Changes are highlighted only if `compared` is set. */
  readonly before?: unknown;
  readonly compared?: boolean;
  readonly depth?: number;
  /** Whether the root starts collapsed. */
  readonly isCollapsed?: boolean;
  /** Filters the event list to the changes of one field, such as `cart.total`. */
  readonly onfollow?: ((path: string) => void) | undefined;
  readonly path?: string;
}
const { name, value, before, compared = false, depth = 0, isCollapsed = false, onfollow, path = '' }: Props = $props();

/** The number of entries shown initially. */
const entriesPerPage = 100;
const previewLength = 300;
/** Longer strings are available in full only in a saved trace. */
const lengthMax = 20_000;
/** Values shorter than this are shown collapsed, on one line. */
const lineLength = 44;

type Fields = Readonly<Record<string, unknown>>;
const isContainer = (item: unknown): item is Fields => typeof item === 'object' && item !== null;

let isOpen = $state.raw<boolean>();
let visibleCount = $state.raw(entriesPerPage);
let isLong = $state.raw(false);

const keys = $derived(isContainer(value) ? Object.keys(value) : []);
const text = $derived(isContainer(value) ? valueText(value, 160) : '');
const open = $derived(
  isOpen ?? (depth === 0 ? !isCollapsed : depth < 3 && text.length > lineLength && keys.length <= 12),
);
const isChanged = $derived(compared && value !== before);
const removedKeys = $derived(
  compared && isContainer(before) && isContainer(value)
    ? Object.keys(before).filter((key) => !Object.hasOwn(value, key))
    : [],
);

const scalarText = (item: unknown): string => (typeof item === 'string' ? JSON.stringify(item) : String(item));
const shownText = $derived.by(() => {
  if (isContainer(value)) return '';
  if (typeof value !== 'string') return String(value);
  const limit = isLong ? lengthMax : previewLength;
  return value.length > limit ? `${JSON.stringify(value.slice(0, limit)).slice(0, -1)}…` : JSON.stringify(value);
});
</script>

{#if isContainer(value) && keys.length + removedKeys.length > 0}
  <li class:changed={isChanged && !open}>
    <button class="quiet fold clip" aria-expanded={open} onclick={() => (isOpen = !open)}>
      <span class="arrow" aria-hidden="true">{open ? '▾' : '▸'}</span><span class="key">{name}</span>
      {#if !open}
        <span class="short">{text}</span>
      {:else if Array.isArray(value)}
        <span class="dim">{keys.length}</span>
      {/if}
    </button>
    {#if open}
      <ul>
        {#each keys.slice(0, visibleCount) as key (key)}
          <ValueTree
            name={key}
            value={value[key]}
            before={isContainer(before) && Object.hasOwn(before, key) ? before[key] : undefined}
            {compared}
            {onfollow}
            path={path === '' ? key : `${path}.${key}`}
            depth={depth + 1}
          />
        {/each}
        {#each removedKeys.slice(0, entriesPerPage) as key (key)}
          <li class="gone"><span class="key">{key}</span> <del>{valueText((before as Fields)[key])}</del></li>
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
  <li class:changed={isChanged}>
    {#if onfollow !== undefined && path !== ''}
      <button class="quiet key" title="Show all changes to this field" onclick={() => onfollow(path)}>{name}</button>
    {:else}
      <span class="key">{name}</span>
    {/if}
    <span class={`value ${typeof value}`}>{isContainer(value) ? valueText(value) : shownText}</span>
    {#if isChanged && before !== undefined}
      <span class="was">was {isContainer(before) ? valueText(before, 40) : scalarText(before).slice(0, 60)}</span>
    {/if}
    {#if typeof value === 'string' && value.length > previewLength}
      <button onclick={() => (isLong = !isLong)}>{isLong ? 'Show less' : `Show all ${value.length} characters`}</button>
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
