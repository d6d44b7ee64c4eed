/**
 * Bounds the work of a layout by the shape of the graph. Unlike a timeout, this makes the result independent of machine
 * load. ELK (Eclipse Layout Kernel) adds dummy nodes to every layer that an edge passes, so its running time depends on
 * the total length of the edges far more than on their number.
 */
import { type Box, type ChartLink, type ChartPlan, flattenBoxes } from './plan.ts';

export interface Effort {
  /** Whether ELK uses its fast algorithms, which give longer edges with more bends. */
  readonly isQuick: boolean;
  /** The number of layouts to compare in the first round, and in each correction round. */
  readonly attempts: number;
  readonly retryAttempts: number;
  /** The maximum number of rounds in which edges that cross text are turned into text themselves. */
  readonly correctionRounds: number;
  /** The longest edges, which are listed as text because drawing them would exceed the budget. */
  readonly undrawnEdgeIds: readonly string[];
}

/** The maximum number of states and edges in a drawing. */
const elementsMax = 500;
const attemptsMax = 12;
const retryAttemptsMax = 4;
/** The budget of states and edges for all attempts of a round, so larger charts get fewer attempts. */
const elementBudget = 600;
/** The maximum size of a graph for ELK's best node placement, whose running time is about cubic. */
const thoroughSizeMax = 160;
/** The maximum size of any graph that ELK receives, and the budget for all quick attempts of a round. */
const quickSizeMax = 1_600;

/** Returns undefined if the statechart is too large to draw edges. */
export const chooseEffort = (plan: ChartPlan): Effort | undefined => {
  const boxes = flattenBoxes(plan.root);
  const stateCount = boxes.filter(({ state }) => state !== undefined && state.path !== '').length;
  if (stateCount + plan.links.length > elementsMax) return undefined;
  // The size of a graph is the number of its boxes plus the number of layers that its edges span.
  let size = boxes.length;
  const undrawnEdgeIds: string[] = [];
  for (const { id, span } of measureSpans(plan).toSorted((a, b) => a.span - b.span)) {
    if (size + span > quickSizeMax) undrawnEdgeIds.push(id);
    else size += span;
  }
  if (size > thoroughSizeMax) {
    const attempts = Math.min(2, Math.floor(quickSizeMax / size));
    return { isQuick: true, attempts, retryAttempts: 1, correctionRounds: 2, undrawnEdgeIds };
  }
  const attempts = Math.min(attemptsMax, Math.max(1, Math.floor(elementBudget / (boxes.length + plan.links.length))));
  const retryAttempts = Math.min(retryAttemptsMax, attempts);
  return { isQuick: false, attempts, retryAttempts, correctionRounds: 4, undrawnEdgeIds };
};

/** An edge in the direction of the main path. Each end lists the boxes from a child of the common ancestor inwards. */
interface ForwardEdge {
  readonly id: string;
  readonly upper: readonly Box[];
  readonly lower: readonly Box[];
}

/** Estimates how many layers each edge spans, by a longest-path layering of the children of each box. */
export const measureSpans = ({ root, links }: ChartPlan): readonly { readonly id: string; readonly span: number }[] => {
  const lineages = new Map(lineagesOf(root, []));
  const edges = links.map((link) => toForwardEdge(link, lineages));
  const layers = new Map<Box | undefined, number>();
  const layerOf = (box: Box | undefined): number => layers.get(box) ?? 0;
  for (const box of flattenBoxes(root)) {
    const incoming = edges.filter(({ lower }) => lower[0] === box);
    layers.set(box, Math.max(0, ...incoming.map(({ upper }) => layerOf(upper[0]) + 1)));
  }
  // An edge leaves each enclosing box through its last layer, and enters each one through its first.
  const layersToLeave = (box: Box, parent: Box | undefined): number =>
    Math.max(0, ...(parent?.children ?? []).map(layerOf)) - layerOf(box) + 1;
  return edges.map(({ id, upper, lower }) => {
    const leaving = upper.slice(1).reduce((sum, box, i) => sum + layersToLeave(box, upper[i]), 0);
    const entering = lower.slice(1).reduce((sum, box) => sum + layerOf(box) + 1, 0);
    return { id, span: leaving + Math.max(1, layerOf(lower[0]) - layerOf(upper[0])) + entering };
  });
};

export const lineagesOf = (box: Box, ancestors: readonly Box[]): readonly (readonly [string, readonly Box[]])[] => {
  const lineage = [...ancestors, box];
  return [[box.id, lineage], ...box.children.flatMap((child) => lineagesOf(child, lineage))];
};

export const toForwardEdge = (
  { id, start, end, isBackEdge }: ChartLink,
  lineages: ReadonlyMap<string, readonly Box[]>,
): ForwardEdge => {
  const upper = lineages.get(isBackEdge ? end : start) ?? [];
  const lower = lineages.get(isBackEdge ? start : end) ?? [];
  const depth = upper.findIndex((box, i) => box !== lower[i]);
  return { id, upper: upper.slice(depth), lower: lower.slice(depth) };
};
