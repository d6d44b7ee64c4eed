/**
 * Layouts that do not use ELK, the graph layout library: a grid for the regions of a parallel state, and plain rows as
 * a fallback. A group is one row or one column of a grid. Its length is measured along the group, and its thickness
 * across it.
 */
import {
  type Arrangement,
  mergeArrangements,
  type Point,
  type Rect,
  type Size,
  scaleToFit,
  translateArrangement,
} from './geometry.ts';
import type { Box } from './plan.ts';

// ── Regions ──────────────────────────────────────────────────────────────────

interface Region {
  readonly id: string;
  /** The minimum size of the region. */
  readonly width: number;
  readonly height: number;
  readonly layout: Arrangement;
}

/** Regions grouped into rows or into columns. */
interface Grid {
  readonly isInColumns: boolean;
  readonly groups: readonly (readonly Region[])[];
  readonly width: number;
  readonly height: number;
}

/** Lays out a parallel state. `innerLayouts` holds the layouts of its regions, in the order of `box.children`. */
export const arrangeGrid = (box: Box, innerLayouts: readonly Arrangement[], pane: Size): Arrangement => {
  const regions = box.children.flatMap((child, i): readonly Region[] => {
    const layout = innerLayouts[i];
    const width = Math.max(layout?.width ?? 0, child.width);
    return layout === undefined ? [] : [{ id: child.id, layout, width, height: layout.height }];
  });
  const grid = listGroupings(regions)
    .flatMap((groups) => [buildGrid(groups, 'rows', box), buildGrid(groups, 'columns', box)])
    .reduce((best, next) => (fitsBetter(next, best, pane) ? next : best));
  const cells = placeCells(grid, box.height);
  return mergeArrangements(
    grid,
    // A region that is smaller than its cell is centred.
    cells.map(({ region, position }) =>
      translateArrangement(
        region.layout,
        position.x + (position.width - region.width) / 2,
        position.y + (position.height - region.height) / 2,
      ),
    ),
    [
      [box.id, { x: 0, y: 0, width: grid.width, height: grid.height }],
      ...cells.map(({ region, position }) => [region.id, position] as const),
    ],
  );
};

/** Maximum number of regions for which every grouping is tried. Beyond it, only groups of equal length are tried. */
const exhaustiveSearchRegionsMax = 8;

/** Lists the ways to split the regions into consecutive groups. */
const listGroupings = (regions: readonly Region[]): readonly (readonly (readonly Region[])[])[] => {
  if (regions.length > exhaustiveSearchRegionsMax)
    return regions.map((_, i) =>
      Array.from({ length: Math.ceil(regions.length / (i + 1)) }, (_, groupIndex) =>
        regions.slice(groupIndex * (i + 1), (groupIndex + 1) * (i + 1)),
      ),
    );
  const [first, ...rest] = regions;
  if (first === undefined) return [[]];
  // The first region either forms a group of its own or joins the next group.
  return listGroupings(rest).flatMap((groups) => {
    const [next, ...laterGroups] = groups;
    return next === undefined
      ? [[[first]]]
      : [
          [[first], ...groups],
          [[first, ...next], ...laterGroups],
        ];
  });
};

/** Whether `a` fits the pane better than `b`. If they fit about equally well, the smaller grid wins. */
const fitsBetter = (a: Grid, b: Grid, pane: Size): boolean => {
  const scaleGain = scaleToFit(a, pane) - scaleToFit(b, pane);
  const tolerance = 0.02;
  return scaleGain > tolerance || (scaleGain > -tolerance && a.width * a.height < b.width * b.height);
};

const widthOf = ({ width }: Region): number => width;
const heightOf = ({ height }: Region): number => height;
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

const buildGrid = (groups: Grid['groups'], direction: 'rows' | 'columns', box: Box): Grid => {
  const isInColumns = direction === 'columns';
  const mainAxisSizeOf = isInColumns ? heightOf : widthOf;
  const crossAxisSizeOf = isInColumns ? widthOf : heightOf;
  const length = Math.max(...groups.map((group) => sum(group.map(mainAxisSizeOf))));
  const crossAxisSize = sum(groups.map((group) => Math.max(...group.map(crossAxisSizeOf))));
  const width = isInColumns ? crossAxisSize : length;
  const height = isInColumns ? length : crossAxisSize;
  return { isInColumns, groups, width: Math.max(box.width, width), height: box.height + height };
};

interface Cell {
  readonly region: Region;
  readonly position: Rect;
}

/**
 * Positions the cells of a grid. Spare space is divided evenly among the groups, and among the regions of each group.
 */
const placeCells = ({ groups, isInColumns, width, height }: Grid, top: number): readonly Cell[] => {
  const lengthOf = isInColumns ? heightOf : widthOf;
  const thicknessOf = isInColumns ? widthOf : heightOf;
  const length = isInColumns ? height - top : width;
  const thickness = isInColumns ? width : height - top;
  const crossAxisSizes = groups.map((group) => Math.max(...group.map(thicknessOf)));
  const extraCrossAxisSize = (thickness - sum(crossAxisSizes)) / groups.length;
  let groupOffset = 0;
  return groups.flatMap((group, groupIndex) => {
    const size = (crossAxisSizes[groupIndex] ?? 0) + extraCrossAxisSize;
    const extraMainAxisSize = (length - sum(group.map(lengthOf))) / group.length;
    let cellOffset = 0;
    const cells = group.map((region): Cell => {
      const part = lengthOf(region) + extraMainAxisSize;
      const position = isInColumns
        ? { x: groupOffset, y: top + cellOffset, width: size, height: part }
        : { x: cellOffset, y: top + groupOffset, width: part, height: size };
      cellOffset += part;
      return { region, position };
    });
    groupOffset += size;
    return cells;
  });
};

// ── Rows of boxes ────────────────────────────────────────────────────────────

const gap = 16;
/** The space above each state, for the initial-state marker. */
const initialMarkerHeight = 20;
/** The target aspect ratio of the diagram (width divided by height). */
const aspectRatio = 2;

export const arrangeInRows = (box: Box): Arrangement => {
  const innerLayouts = box.children.map(arrangeInRows);
  const parts = placeInRows(innerLayouts, box).map(({ layout, x, y }) => ({
    ...translateArrangement(layout, x, y),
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
): readonly (Point & { readonly layout: Arrangement })[] => {
  const area = innerLayouts.reduce((sum, { width, height }) => sum + (width + gap) * (height + initialMarkerHeight), 0);
  const rowWidthMax = Math.max(box.width, Math.sqrt(area * aspectRatio));
  let x = gap;
  let y = box.height + initialMarkerHeight;
  let rowHeight = 0;
  return innerLayouts.map((layout) => {
    const { width, height } = layout;
    if (x > gap && x + width > rowWidthMax) {
      x = gap;
      y = y + rowHeight + initialMarkerHeight;
      rowHeight = 0;
    }
    const position = { layout, x, y };
    x += width + gap;
    rowHeight = Math.max(rowHeight, height);
    return position;
  });
};
