/**
 * One-dimensional compaction of an orthogonal drawing, by longest paths in a constraint graph. ELK gives every label a
 * layer of its own and every layer the height of its tallest member, which wastes about a fifth of the height. Here,
 * each shape moves up until it meets a shape above it. Horizontal positions and the vertical order of neighbours stay
 * the same, so no crossing or overlap is added.
 */
import type { Arrangement, Point, Rect, Route } from './geometry.ts';
import type { Box, ChartLink } from './plan.ts';

/** A part of the drawing that moves as a whole. Vertical edge segments are not parts, because they stretch. */
interface Part {
  readonly kind: 'state' | 'header' | 'footer' | 'label' | 'segment';
  readonly rect: Rect;
  /** The extra space above the part, for an initial-state marker. */
  readonly headroom: number;
  /** The new top of the part. */
  y: number;
}

/** The minimum vertical gaps, in pixels. An arrowhead must fit next to a state. */
const gaps = { betweenStates: 18, atState: 12, inFrame: 11, belowHeader: 4, betweenLines: 7, atLabel: 6 };
const initialMarkerHeight = 19;
/** Parts that are this close horizontally count as being above each other, in pixels. */
const sideGap = 4;

const gapBetween = ({ kind: upper }: Part, { kind: lower, headroom }: Part): number => {
  const endsState = upper === 'state' || upper === 'footer';
  const startsState = lower === 'state' || lower === 'header';
  if (lower === 'footer') return gaps.inFrame;
  if (upper === 'header') return Math.max(gaps.belowHeader, headroom - 2);
  if (endsState && startsState) return Math.max(gaps.betweenStates, headroom + gaps.atLabel);
  if (startsState) return Math.max(gaps.atState, headroom);
  if (endsState) return gaps.atState;
  return upper === 'segment' && lower === 'segment' ? gaps.betweenLines : gaps.atLabel;
};

const areStacked = (a: Rect, b: Rect): boolean => a.x < b.x + b.width + sideGap && b.x < a.x + a.width + sideGap;

/** The parts of a box. An atomic state is a single part, which is both its top and its bottom. */
interface BoxParts {
  readonly top: Part;
  readonly bottom: Part;
}

const newPart = (kind: Part['kind'], rect: Rect, headroom = 0): Part => ({ kind, rect, headroom, y: 0 });

const collectBoxParts = (
  box: Box,
  isInitial: boolean,
  boxes: Arrangement['boxes'],
  parts: Map<string, BoxParts>,
): void => {
  const rect = boxes.get(box.id);
  if (rect === undefined) return;
  const headroom = isInitial ? initialMarkerHeight : 0;
  // A parallel state that is laid out separately has no children in this arrangement.
  if (!box.children.some(({ id }) => boxes.has(id))) {
    const part = newPart('state', rect, headroom);
    parts.set(box.id, { top: part, bottom: part });
    return;
  }
  parts.set(box.id, {
    top: newPart('header', { ...rect, height: box.header }, headroom),
    bottom: newPart('footer', { ...rect, y: rect.y + rect.height, height: 0 }),
  });
  for (const child of box.children) {
    const isInitialChild = child.state !== undefined && child.state.path === box.state?.initial;
    collectBoxParts(child, isInitialChild, boxes, parts);
  }
};

/** ELK's coordinates contain rounding errors below this size, in pixels. */
const epsilon = 0.01;

/** Returns the part that each corner of a route belongs to. The two ends belong to their boxes instead. */
const cornerPartsOf = ({ points }: Route): readonly (Part | undefined)[] => {
  const parts: (Part | undefined)[] = [];
  for (const [i, point] of points.entries()) {
    if (i === 0 || i === points.length - 1 || parts[i] !== undefined) continue;
    const runEnd = points.findIndex((other, j) => j > i && Math.abs(other.y - point.y) > epsilon);
    const xs = points.slice(i, runEnd).map(({ x }) => x);
    const x = Math.min(point.x, ...xs);
    const part = newPart('segment', { x, y: point.y, width: Math.max(point.x, ...xs) - x, height: 0 });
    for (let j = i; j < Math.max(runEnd, i + 1); j += 1) parts[j] = part;
  }
  return parts;
};

/** Returns the least distance between the tops of two parts, of which `upper` was originally the higher one. */
const distanceBetween = (upper: Part, lower: Part): number => {
  const originalGap = lower.rect.y - upper.rect.y - upper.rect.height;
  // Parts that are side by side may not drift further into each other.
  return upper.rect.height + (originalGap < -epsilon ? originalGap : gapBetween(upper, lower));
};

/** Moves the parts up in their original order, so that every part above a part already has its final position. */
const moveUp = (sorted: readonly Part[]): void => {
  for (const [i, part] of sorted.entries()) {
    const partsAbove = sorted.slice(0, i).filter(({ rect }) => areStacked(rect, part.rect));
    part.y = Math.max(0, ...partsAbove.map((upper) => upper.y + distanceBetween(upper, part)));
  }
};

/** A label moves at most this far from its source state towards the middle of its edge, in pixels. */
const labelSlackMax = 14;

/** Moves labels back down into free space, so that each is near its source state without touching it. */
const settleLabels = (sorted: readonly Part[], backEdgeLabels: ReadonlySet<Part | undefined>): void => {
  for (const [i, label] of [...sorted.entries()].reverse()) {
    if (label.kind !== 'label') continue;
    const partsBelow = sorted.slice(i + 1).filter(({ rect }) => areStacked(rect, label.rect));
    const lowestY = Math.min(...partsBelow.map((lower) => lower.y - distanceBetween(label, lower)));
    const slack = Math.min(labelSlackMax, (lowestY - label.y) / 2);
    label.y = backEdgeLabels.has(label) ? lowestY - slack : label.y + slack;
  }
};

/** Compacts a downward layout of `root`, in which every edge starts and ends at the top or bottom of a box. */
export const compactVertically = (arrangement: Arrangement, root: Box, links: readonly ChartLink[]): Arrangement => {
  const boxParts = new Map<string, BoxParts>();
  collectBoxParts(root, false, arrangement.boxes, boxParts);
  const edges = links.flatMap((link) => {
    const route = arrangement.routes.get(link.id);
    if (route === undefined) return [];
    return [{ link, route, corners: cornerPartsOf(route), label: route.label && newPart('label', route.label) }];
  });
  const parts = [
    ...[...boxParts.values()].flatMap(({ top, bottom }) => [top, bottom]),
    ...edges.flatMap(({ corners, label }) => [...corners, label]),
  ];
  const sorted = [...new Set(parts)].filter((part) => part !== undefined).sort((a, b) => a.rect.y - b.rect.y);
  moveUp(sorted);
  settleLabels(sorted, new Set(edges.filter(({ link }) => link.isBackEdge).map(({ label }) => label)));

  const moveEnd = (point: Point, boxId: string): Point => {
    const { top, bottom } = boxParts.get(boxId) ?? {};
    const part = top !== undefined && point.y <= top.rect.y + top.rect.height ? top : bottom;
    return part === undefined ? point : { x: point.x, y: point.y + part.y - part.rect.y };
  };
  const routes = edges.map(({ link, route, corners, label }): [string, Route] => {
    const points = route.points.map((point, i) => {
      const corner = corners[i];
      return corner === undefined ? moveEnd(point, i === 0 ? link.start : link.end) : { x: point.x, y: corner.y };
    });
    return [link.id, { points, label: label && { ...label.rect, y: label.y } }];
  });
  const boxes = new Map(
    [...boxParts].map(([id, { top, bottom }]): [string, Rect] => [
      id,
      { ...top.rect, y: top.y, height: bottom.y + bottom.rect.height - top.y },
    ]),
  );
  const height = boxes.get(root.id)?.height ?? arrangement.height;
  return { width: arrangement.width, height, boxes, routes: new Map(routes) };
};
