/** Layouts that do not use ELK: a grid for the regions of a parallel state, and plain rows as a fallback. */
import {
  type Arrangement,
  fittingScaleOf,
  mergeArrangements,
  type Point,
  type Rect,
  translateArrangement,
} from './geometry.ts';
import type { Box } from './plan.ts';

// ── Regions ──────────────────────────────────────────────────────────────────

interface Region {
  readonly id: string;
  /** The minimum size of the region. */
  readonly width: number;
  readonly height: number;
  readonly inner: Arrangement;
}

/** Regions grouped into rows or into columns. */
interface Grid {
  readonly isInColumns: boolean;
  readonly groups: readonly (readonly Region[])[];
  readonly width: number;
  readonly height: number;
}

/** Lays out a parallel state. `innerLayouts` holds the layouts of its regions, in the order of `box.children`. */
export const arrangeGrid = (box: Box, innerLayouts: readonly Arrangement[]): Arrangement => {
  const regions = box.children.flatMap((child, i): readonly Region[] => {
    const inner = innerLayouts[i];
    const width = Math.max(inner?.width ?? 0, child.width);
    return inner === undefined ? [] : [{ id: child.id, inner, width, height: inner.height }];
  });
  const grid = groupings(regions)
    .flatMap((groups) => [buildGrid(groups, false, box), buildGrid(groups, true, box)])
    .reduce((best, next) => (fitsBetter(next, best) ? next : best));
  const cells = cellsOf(grid, box.height);
  return mergeArrangements(
    grid,
    // A region that is smaller than its cell is centred.
    cells.map(({ region, place }) =>
      translateArrangement(
        region.inner,
        place.x + (place.width - region.width) / 2,
        place.y + (place.height - region.height) / 2,
      ),
    ),
    [
      [box.id, { x: 0, y: 0, width: grid.width, height: grid.height }],
      ...cells.map(({ region, place }) => [region.id, place] as const),
    ],
  );
};

/** Maximum number of regions for which every grouping is tried. Beyond it, only groups of equal length are tried. */
const regionsMax = 8;

/** Lists the ways to split the regions into consecutive groups. */
const groupings = (regions: readonly Region[]): readonly (readonly (readonly Region[])[])[] => {
  if (regions.length > regionsMax)
    return regions.map((_, i) =>
      Array.from({ length: Math.ceil(regions.length / (i + 1)) }, (_, groupIndex) =>
        regions.slice(groupIndex * (i + 1), (groupIndex + 1) * (i + 1)),
      ),
    );
  const [first, ...rest] = regions;
  if (first === undefined) return [[]];
  return groupings(rest).flatMap((groups) => {
    const [next, ...others] = groups;
    return next === undefined
      ? [[[first]]]
      : [
          [[first], ...groups],
          [[first, ...next], ...others],
        ];
  });
};

/** Whether `a` fits the window better than `b`. If they fit about equally well, the smaller grid wins. */
const fitsBetter = (a: Grid, b: Grid): boolean => {
  const gain = fittingScaleOf(a) - fittingScaleOf(b);
  const tolerance = 0.02;
  return gain > tolerance || (gain > -tolerance && a.width * a.height < b.width * b.height);
};

const widthOf = ({ width }: Region): number => width;
const heightOf = ({ height }: Region): number => height;
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

const buildGrid = (groups: Grid['groups'], isInColumns: boolean, box: Box): Grid => {
  const [lengthOf, thicknessOf] = isInColumns ? [heightOf, widthOf] : [widthOf, heightOf];
  const length = Math.max(...groups.map((group) => sum(group.map(lengthOf))));
  const thickness = sum(groups.map((group) => Math.max(...group.map(thicknessOf))));
  const [width, height] = isInColumns ? [thickness, length] : [length, thickness];
  return { isInColumns, groups, width: Math.max(box.width, width), height: box.height + height };
};

interface Cell {
  readonly region: Region;
  readonly place: Rect;
}

/**
 * Positions the cells of a grid. Spare space is divided evenly among the groups, and among the regions of each group.
 */
const cellsOf = ({ groups, isInColumns, width, height }: Grid, top: number): readonly Cell[] => {
  const [lengthOf, thicknessOf] = isInColumns ? [heightOf, widthOf] : [widthOf, heightOf];
  const [length, thickness] = isInColumns ? [height - top, width] : [width, height - top];
  const thicknesses = groups.map((group) => Math.max(...group.map(thicknessOf)));
  const extraThickness = (thickness - sum(thicknesses)) / groups.length;
  let across = 0;
  return groups.flatMap((group, groupIndex) => {
    const size = (thicknesses[groupIndex] ?? 0) + extraThickness;
    const extraLength = (length - sum(group.map(lengthOf))) / group.length;
    let along = 0;
    const cells = group.map((region): Cell => {
      const part = lengthOf(region) + extraLength;
      const place = isInColumns
        ? { x: across, y: top + along, width: size, height: part }
        : { x: along, y: top + across, width: part, height: size };
      along += part;
      return { region, place };
    });
    across += size;
    return cells;
  });
};

// ── Rows of boxes ────────────────────────────────────────────────────────────

const gap = 16;
/** The space above each state, for the initial-state marker. */
const markerSpace = 20;
/** The target aspect ratio of the diagram (width divided by height). */
const aspectRatio = 2;

export const arrangeInRows = (box: Box): Arrangement => {
  const innerLayouts = box.children.map(arrangeInRows);
  const parts = placeInRows(innerLayouts, box).map(({ inner, x, y }) => ({
    ...translateArrangement(inner, x, y),
    x,
    y,
  }));
  const width = Math.max(box.width, ...parts.map((part) => part.x + part.width + gap));
  const height = Math.max(box.height, ...parts.map((part) => part.y + part.height + gap));
  return mergeArrangements({ width, height }, parts, [[box.id, { x: 0, y: 0, width, height }]]);
};

/** Fills rows from left to right, below the header of the box. */
const placeInRows = (
  innerLayouts: readonly Arrangement[],
  box: Box,
): readonly (Point & { readonly inner: Arrangement })[] => {
  const area = innerLayouts.reduce((sum, { width, height }) => sum + (width + gap) * (height + markerSpace), 0);
  const right = Math.max(box.width, Math.sqrt(area * aspectRatio));
  let x = gap;
  let y = box.height + markerSpace;
  let rowHeight = 0;
  return innerLayouts.map((inner) => {
    const { width, height } = inner;
    if (x > gap && x + width > right) {
      x = gap;
      y = y + rowHeight + markerSpace;
      rowHeight = 0;
    }
    const place = { inner, x, y };
    x += width + gap;
    rowHeight = Math.max(rowHeight, height);
    return place;
  });
};
