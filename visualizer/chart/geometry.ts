/** Geometry of boxes and edges, in pixels, and a cost function that rates how readable a layout is. */
import { type Box, boxPaddingX, type ChartLink } from './plan.ts';
import { legibleScale } from './text.ts';

export interface Point {
  readonly x: number;
  readonly y: number;
}

export interface Size {
  readonly width: number;
  readonly height: number;
}

export interface Rect extends Point, Size {}

export interface Route {
  /** The corner points, from start to end. Every segment is horizontal or vertical. */
  readonly points: readonly Point[];
  readonly label: Rect | undefined;
}

/** The positions of all boxes and edges in a statechart or a region. */
export interface Arrangement {
  readonly width: number;
  readonly height: number;
  readonly boxes: ReadonlyMap<string, Rect>;
  readonly routes: ReadonlyMap<string, Route>;
}

export const translateArrangement = (arrangement: Arrangement, dx: number, dy: number): Arrangement => {
  const movePoint = <T extends Point>(point: T): T => ({ ...point, x: point.x + dx, y: point.y + dy });
  return transformArrangement(arrangement, movePoint, movePoint);
};

/** Flips an arrangement horizontally. */
export const mirrorArrangement = (arrangement: Arrangement): Arrangement =>
  transformArrangement(
    arrangement,
    ({ x, y }) => ({ x: arrangement.width - x, y }),
    (rect) => ({ ...rect, x: arrangement.width - rect.x - rect.width }),
  );

/** Swaps the two axes, so that code for a downward layout also serves a rightward one. */
export const transposeArrangement = (arrangement: Arrangement): Arrangement => ({
  ...transformArrangement(
    arrangement,
    ({ x, y }) => ({ x: y, y: x }),
    ({ x, y, width, height }) => ({ x: y, y: x, width: height, height: width }),
  ),
  width: arrangement.height,
  height: arrangement.width,
});

/** Applies `movePoint` to all points and `moveRect` to all rectangles. */
const transformArrangement = (
  arrangement: Arrangement,
  movePoint: (point: Point) => Point,
  moveRect: (rect: Rect) => Rect,
): Arrangement => ({
  ...arrangement,
  boxes: new Map([...arrangement.boxes].map(([id, box]) => [id, moveRect(box)])),
  routes: new Map(
    [...arrangement.routes].map(([id, { points, label }]) => [
      id,
      { points: points.map(movePoint), label: label === undefined ? undefined : moveRect(label) },
    ]),
  ),
});

/** Merges several arrangements. The entries of `boxes` are added, and override boxes with the same id. */
export const mergeArrangements = (
  { width, height }: Size,
  arrangements: readonly Arrangement[],
  boxes: readonly (readonly [id: string, box: Rect])[],
): Arrangement => ({
  width,
  height,
  boxes: new Map([...arrangements.flatMap((arrangement) => [...arrangement.boxes]), ...boxes]),
  routes: new Map(arrangements.flatMap((arrangement) => [...arrangement.routes])),
});

/** Whether two rectangles overlap by more than `tolerance` pixels. */
export const rectsOverlap = (a: Rect, b: Rect, tolerance = 1): boolean =>
  a.x + tolerance < b.x + b.width &&
  b.x + tolerance < a.x + a.width &&
  a.y + tolerance < b.y + b.height &&
  b.y + tolerance < a.y + a.height;

/** Returns the segments of a route as rectangles of zero width or height. */
const segmentsOf = ({ points }: Route): readonly Rect[] =>
  points.slice(1).map((to, i) => {
    const from = points[i] ?? to;
    return {
      x: Math.min(from.x, to.x),
      y: Math.min(from.y, to.y),
      width: Math.abs(from.x - to.x),
      height: Math.abs(from.y - to.y),
    };
  });

const touchesBorder = ({ x, y }: Point, box: Rect | undefined): boolean => {
  if (box === undefined) return false;
  const inset = Math.min(x - box.x, box.x + box.width - x, y - box.y, box.y + box.height - y);
  return Math.abs(inset) < 1;
};

/** Whether every edge is an orthogonal line between its two boxes. ELK loses parts of some edges when it wraps a path. */
export const connectsAllLinks = ({ boxes, routes }: Arrangement, links: readonly ChartLink[]): boolean =>
  links.every(({ id, start, end }) => {
    const route = routes.get(id);
    const first = route?.points[0];
    const last = route?.points.at(-1);
    if (route === undefined || first === undefined || last === undefined) return false;
    const segments = segmentsOf(route);
    const { label } = route;
    return (
      touchesBorder(first, boxes.get(start)) &&
      touchesBorder(last, boxes.get(end)) &&
      segments.every(({ width, height }) => Math.min(width, height) < 1) &&
      (label === undefined || segments.some((segment) => rectsOverlap(segment, label, -clearance)))
    );
  });

// ── Headers of parent states ────────────────────────────────────────────────

/** The gap between text and an edge, in pixels. */
const textGap = 8;

/** Positions the text of a box. The text moves right if an edge would cross it and there is space. */
export const textPosition = ({ children, header, width }: Box, bounds: Rect, routes: Arrangement['routes']): Rect => {
  const textRectAt = (x: number): Rect => ({ x, y: bounds.y, width: width - 2 * boxPaddingX, height: header });
  const defaultPosition = textRectAt(bounds.x + boxPaddingX);
  if (children.length === 0) return defaultPosition;
  const headerSegments = [...routes.values()]
    .flatMap(segmentsOf)
    .filter((segment) => rectsOverlap(segment, { ...bounds, height: header }, 2));
  const isFree = ({ x, ...rest }: Rect): boolean =>
    headerSegments.every(
      (line) => !rectsOverlap(line, { ...rest, x: x - textGap / 2, width: rest.width + textGap }, 0),
    );
  const fits = (text: Rect): boolean => text.x + text.width <= bounds.x + bounds.width - textGap;
  const shiftedPositions = headerSegments.map(({ x }) => textRectAt(x + textGap)).sort((a, b) => a.x - b.x);
  return [defaultPosition, ...shiftedPositions].find((text) => isFree(text) && fits(text)) ?? defaultPosition;
};

// ── Readability ─────────────────────────────────────────────────────────────

/**
 * The space that a diagram is laid out for, in pixels: the web UI's chart pane in a 1440 × 900 window, and in a window
 * that is upright. There are only two shapes, so that states stay in place while a window is resized.
 */
export const panes = {
  landscape: { width: 1_010, height: 700 },
  portrait: { width: 560, height: 900 },
} as const satisfies Readonly<Record<string, Size>>;
export type PaneShape = keyof typeof panes;

/** Returns the scale at which a diagram fills a pane. */
export const scaleToFit = ({ width, height }: Size, pane: Size): number =>
  Math.min(pane.width / width, pane.height / height);

/** Rates a layout; lower is better. The weights were tuned on this repository's statecharts. */
export const layoutCost = (root: Box, arrangement: Arrangement, pane: Size): number => {
  const routes = [...arrangement.routes.values()];
  const segments = routes.flatMap(segmentsOf);
  const crossings = countPairs(segments, segments, isCrossing);
  const bends = routes.reduce((sum, { points }) => sum + Math.max(0, points.length - 2), 0);
  const length = segments.reduce((sum, { width, height }) => sum + width + height, 0);
  const overlaps = Object.values(countOverlaps(root, arrangement)).reduce((sum, count) => sum + count, 0);
  const overflowRatio = Math.max(1, arrangement.width / pane.width) * Math.max(1, arrangement.height / pane.height) - 1;
  // Seeing the whole diagram at a legible size is worth several crossings.
  const scrollingCost = scaleToFit(arrangement, pane) < legibleScale ? 600 : 0;
  return scrollingCost + 1_200 * overflowRatio + 80 * crossings + 8 * bends + length / 12 + 500 * overlaps;
};

const isCrossing = (horizontal: Rect, vertical: Rect): boolean =>
  horizontal.height === 0 &&
  vertical.width === 0 &&
  vertical.x > horizontal.x &&
  vertical.x < horizontal.x + horizontal.width &&
  horizontal.y > vertical.y &&
  horizontal.y < vertical.y + vertical.height;

const countPairs = <A, B>(
  leftItems: readonly A[],
  rightItems: readonly B[],
  collides: (a: A, b: B) => boolean,
): number => leftItems.reduce((sum, a) => sum + rightItems.filter((b) => collides(a, b)).length, 0);

interface Overlaps {
  readonly labelsOnLabels: number;
  readonly labelsOnStates: number;
  readonly linesOnLabels: number;
  readonly linesOnStates: number;
}

/** The tolerance for an edge that passes a state or a label, in pixels. */
const clearance = 2;

export const countOverlaps = (root: Box, arrangement: Arrangement): Overlaps => {
  const { labels, segments, obstacles } = collectShapes(root, arrangement);
  return {
    labelsOnLabels: countPairs(labels, labels, (a, b) => a.id < b.id && rectsOverlap(a.label, b.label)),
    labelsOnStates: countPairs(labels, obstacles, ({ label }, obstacle) => rectsOverlap(label, obstacle)),
    linesOnLabels: countPairs(segments, labels, (a, b) => a.id !== b.id && rectsOverlap(a.segment, b.label, clearance)),
    linesOnStates: countPairs(segments, obstacles, ({ segment }, obstacle) =>
      rectsOverlap(segment, obstacle, clearance),
    ),
  };
};

/** Returns the ids of the edges that cross a state, a header or another edge's label. */
export const edgesCrossingText = (root: Box, arrangement: Arrangement): readonly string[] => {
  const { labels, segments, obstacles } = collectShapes(root, arrangement);
  const collides = ({ id, segment }: (typeof segments)[number]): boolean =>
    obstacles.some((obstacle) => rectsOverlap(segment, obstacle, clearance)) ||
    labels.some((edgeLabel) => edgeLabel.id !== id && rectsOverlap(segment, edgeLabel.label, clearance));
  return [...new Set(segments.filter(collides).map(({ id }) => id))];
};

const collectShapes = (root: Box, arrangement: Arrangement) => {
  const routes = [...arrangement.routes];
  return {
    obstacles: collectObstacles(root, arrangement),
    labels: routes.flatMap(([id, { label }]) => (label === undefined ? [] : [{ id, label }])),
    segments: routes.flatMap(([id, route]) => segmentsOf(route).map((segment) => ({ id, segment }))),
  };
};

/** Returns the areas that nothing may cover: atomic states and the headers of parent states. */
const collectObstacles = (box: Box, arrangement: Arrangement): readonly Rect[] => {
  const bounds = arrangement.boxes.get(box.id);
  const childObstacles = box.children.flatMap((child) => collectObstacles(child, arrangement));
  if (bounds === undefined) return childObstacles;
  return [box.children.length === 0 ? bounds : textPosition(box, bounds, arrangement.routes), ...childObstacles];
};
