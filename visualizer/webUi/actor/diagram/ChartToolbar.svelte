<script lang="ts">
/**
 * The bar above a statechart: the machine's description, folded to one line, the legend and the zoom controls. The
 * description and the legend open over the diagram, so that it keeps its size.
 */
import { legendSvg } from '../../../chart/legend.ts';
import Description from '../Description.svelte';
import type { Folding } from './folding.svelte.ts';
import type { Viewport } from './viewport.svelte.ts';

interface Props {
  readonly description: string | undefined;
  readonly theme: 'light' | 'dark';
  readonly viewport: Viewport;
  readonly folding: Folding;
  readonly onfollow: () => void;
}
const { description, theme, viewport, folding, onfollow }: Props = $props();

let openPanel = $state.raw<'description' | 'legend'>();
const toggle = (panel: typeof openPanel) => (): void => {
  openPanel = openPanel === panel ? undefined : panel;
};
const hasCollapsed = $derived(folding.collapsed.length > 0);
const toggleAll = (): void => {
  onfollow();
  if (hasCollapsed) folding.expandAll();
  else folding.collapseInactive();
};
const onkeydown = ({ key }: KeyboardEvent): void => {
  if (key === 'Escape') openPanel = undefined;
};
</script>

<svelte:window {onkeydown} />

<div class="toolbar">
  {#if description}
    <button class="quiet about" aria-expanded={openPanel === 'description'} onclick={toggle('description')}>
      <span aria-hidden="true">{openPanel === 'description' ? '▾' : '▸'}</span>
      <span class="unseen">About this statechart:</span>
      <span class="clip"><Description text={description} /></span>
    </button>
  {:else}
    <span class="space"></span>
  {/if}
  {#if viewport.isMovedByUser}
    <button class="quiet follow" title="Follow the active state (F)" onclick={onfollow}>Follow</button>
  {/if}
  {#if hasCollapsed || folding.hasInactiveCompounds}
    <button class="quiet" onclick={toggleAll}>{hasCollapsed ? 'Expand all' : 'Collapse inactive'}</button>
  {/if}
  <button class="quiet" aria-expanded={openPanel === 'legend'} onclick={toggle('legend')}>Legend</button>
  <button class="quiet" aria-label="Zoom out" title="Zoom out (-)" onclick={viewport.zoomOut}>−</button>
  <button class="quiet" aria-label="Zoom in" title="Zoom in (+)" onclick={viewport.zoomIn}>+</button>
  <button class="quiet" title="Show the whole statechart (0)" onclick={viewport.fit}>Fit</button>
  {#if openPanel === 'description' && description}
    <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolled area must be reachable by keyboard) -->
    <p class="panel description" tabindex="0"><Description text={description} /></p>
  {:else if openPanel === 'legend'}
    <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolled area must be reachable by keyboard) -->
    <section class="legend" aria-label="Legend" tabindex="0">{@html legendSvg(theme)}</section>
  {/if}
</div>

<style>
.toolbar {
  position: relative;
  z-index: 1;
  display: flex;
  align-items: center;
  padding: 2px 6px;
  border-bottom: 1px solid var(--line);
  background: var(--raised);
}

button {
  min-width: 28px;
  padding: 2px 9px;
  color: var(--dim);
  white-space: nowrap;
}

button[aria-expanded="true"] {
  color: var(--ink);
}

.follow {
  color: var(--accent);
  font-weight: 500;
}

.about {
  display: flex;
  flex: 1;
  gap: 6px;
  min-width: 0;
  margin-right: 16px;
}

.description,
.legend {
  position: absolute;
  top: calc(100% + 8px);
  overflow: auto;
  max-width: calc(100% - 16px);
  max-height: 50vh;
  border-radius: 10px;
  box-shadow: var(--shadow);
}

.description {
  left: 8px;
  width: 80ch;
  margin: 0;
  padding: 12px 16px;
  overflow-wrap: anywhere;
}

.legend {
  right: 8px;
}

.legend :global(svg) {
  display: block;
  margin: -2px;
}
</style>
