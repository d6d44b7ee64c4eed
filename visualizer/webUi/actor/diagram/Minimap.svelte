<script lang="ts">
/** A minimap of the statechart, shown while part of the diagram is out of view. */
import type { Layout } from '../../../chart/layOut.ts';
import { type Camera, type Size, visiblePart } from './viewport.svelte.ts';

interface Props {
  readonly layout: Layout;
  readonly active: readonly string[];
  readonly camera: Camera;
  readonly size: Size;
  readonly onmove: (camera: Camera) => void;
}
const { layout, active, camera, size, onmove }: Props = $props();

const widthMax = 150;
const heightMax = 130;
const scale = $derived(Math.min(widthMax / layout.width, heightMax / layout.height));
const strokeWidth = $derived(2 / scale);
/** The visible part of the diagram, clamped so that its frame stays inside the minimap. */
const frame = $derived.by(() => {
  const { x, y, width, height } = visiblePart(camera, size);
  const left = Math.max(x, 0) + strokeWidth / 2;
  const top = Math.max(y, 0) + strokeWidth / 2;
  const right = Math.min(x + width, layout.width);
  const bottom = Math.min(y + height, layout.height);
  return {
    x: left,
    y: top,
    width: Math.max(strokeWidth, right - left - strokeWidth / 2),
    height: Math.max(strokeWidth, bottom - top - strokeWidth / 2),
  };
});

/** Centres the diagram on the point under the pointer. */
const centreOnPointer = (event: PointerEvent): void => {
  if (event.buttons === 0) return;
  const { left, top } = (event.currentTarget as Element).getBoundingClientRect();
  const x = (event.clientX - left) / scale;
  const y = (event.clientY - top) / scale;
  onmove({ scale: camera.scale, x: size.width / 2 - x * camera.scale, y: size.height / 2 - y * camera.scale });
};
</script>

<svg
  class="map"
  role="presentation"
  width={layout.width * scale}
  height={layout.height * scale}
  viewBox={`0 0 ${layout.width} ${layout.height}`}
  onpointerdown={centreOnPointer}
  onpointermove={centreOnPointer}
>
  {#each layout.boxes as { box, x, y, width, height } (box.id)}
    {#if box.state !== undefined && box.state.path !== ''}
      <rect
        {x}
        {y}
        {width}
        {height}
        rx="8"
        class:leaf={box.children.length === 0}
        class:active={active.includes(box.state.path)}
      />
    {/if}
  {/each}
  <rect class="window" {...frame} stroke-width={strokeWidth} />
</svg>

<style>
.map {
  position: absolute;
  right: 12px;
  bottom: 12px;
  border: 1px solid var(--strong-line);
  border-radius: 6px;
  background: var(--raised);
  box-shadow: var(--shadow);
  cursor: pointer;
}
rect {
  fill: var(--line);
  fill-opacity: 0.35;
}
.leaf {
  fill: var(--strong-line);
  fill-opacity: 1;
}
.leaf.active {
  fill: var(--active);
}
.window {
  fill: var(--active);
  fill-opacity: 0.08;
  stroke: var(--active);
}

/* On a phone, the minimap would cover a quarter of the diagram. */
@media (max-width: 500px) {
  .map {
    display: none;
  }
}
</style>
