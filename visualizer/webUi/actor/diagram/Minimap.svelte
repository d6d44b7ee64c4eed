<script lang="ts">
/** A minimap of the statechart, shown while part of the diagram is out of view. */
import { untrack } from 'svelte';
import { type Point, type Rect, rectsOverlap, type Size } from '../../../chart/geometry.ts';
import type { Layout } from '../../../chart/layOut.ts';
import { type Camera, visiblePart } from './camera.ts';

interface Props {
  readonly layout: Layout;
  readonly active: readonly string[];
  readonly camera: Camera;
  readonly size: Size;
  /** The areas of the diagram that the minimap should not cover. */
  readonly keepClear: readonly Rect[];
  readonly isMovedByUser: boolean;
  readonly onmove: (camera: Camera) => void;
}
const { layout, active, camera, size, keepClear, isMovedByUser, onmove }: Props = $props();

/** The minimap's maximum size, in pixels. It is smaller on a phone, where it would hide too much. */
const widthMax = $derived(Math.min(layout.width > 2 * layout.height ? 220 : 120, size.width / 4));
const heightMax = $derived(size.height / 3.5);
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

/** The distance from the edges of the pane, in pixels. */
const inset = 12;
const mapSize = $derived({ width: layout.width * scale, height: layout.height * scale });
/** Returns the corner of the pane in which the minimap covers the fewest states and labels. */
const emptiestCorner = (): Point => {
  const shapes = [
    ...layout.boxes.filter(({ box }) => box.children.length === 0),
    ...layout.links.flatMap(({ route }) => route.label ?? []),
  ];
  const corners = [size.height - mapSize.height - inset, inset].flatMap((y) =>
    [size.width - mapSize.width - inset, inset].map((x) => {
      const covered = visiblePart({ ...camera, x: camera.x - x, y: camera.y - y }, mapSize);
      const countCovered = (areas: readonly Rect[]) => areas.filter((area) => rectsOverlap(area, covered)).length;
      return { x, y, cost: countCovered(shapes) + shapes.length * countCovered(keepClear) };
    }),
  );
  return corners.reduce((best, next) => (next.cost < best.cost ? next : best));
};
let position = $state.raw<Point>(untrack(emptiestCorner));
// The minimap stays in place while the user pans, because it may be under the pointer.
$effect(() => {
  void [size, mapSize];
  position = isMovedByUser ? untrack(() => keepInPane(position)) : emptiestCorner();
});
const keepInPane = ({ x, y }: Point): Point => ({
  x: x === inset ? x : size.width - mapSize.width - inset,
  y: y === inset ? y : size.height - mapSize.height - inset,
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
  {...mapSize}
  style:left="{position.x}px"
  style:top="{position.y}px"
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
</style>
