/**
 * Shortens a diagram by turning the end of its main path back, so that the last states sit beside earlier ones. ELK's own
 * wrapping does this only for sparse charts without nested states.
 */
import { lineagesOf, measureSpans, toForwardEdge } from './effort.ts';
import { type Box, type ChartPlan, flattenBoxes } from './plan.ts';

/** A parent with this many layers or fewer is not shortened. */
const layersMin = 3;

/** The number of layers to save in each parent. `outermost` saves one at the top level only, which adds the least width. */
export type SavedLayers = number | 'outermost';

/** Returns the ids of the edges that must run against the main direction to save these layers. */
export const findReversedEdges = ({ root, links }: ChartPlan, savedLayers: SavedLayers): ReadonlySet<string> => {
  const lineages = new Map(lineagesOf(root, []));
  const edges = links.map((link) => ({ ...link, ...toForwardEdge(link, lineages) }));
  const layers = new Map<Box | undefined, number>();
  const layerOf = (box: Box | undefined): number => layers.get(box) ?? 0;
  /** Puts each box below its predecessors or, at the limit, into the lowest layer that has none of them. */
  const assignLayers = (boxes: readonly Box[], limit: number): void => {
    for (const box of boxes) {
      const taken = edges.filter(({ lower }) => lower[0] === box).map(({ upper }) => layerOf(upper[0]));
      const next = Math.max(-1, ...taken) + 1;
      let layer = Math.min(next, limit - 1);
      while (taken.includes(layer)) layer--;
      layers.set(box, layer < 0 ? next : layer);
    }
  };
  for (const { children } of flattenBoxes(root)) {
    assignLayers(children, Number.POSITIVE_INFINITY);
    const count = Math.max(0, ...children.map(layerOf)) + 1;
    if (savedLayers !== 'outermost') assignLayers(children, Math.max(layersMin, count - savedLayers));
    else if (children === root.children) assignLayers(children, count - 1);
  }
  const isTurned = ({ upper, lower }: (typeof edges)[number]): boolean => layerOf(upper[0]) > layerOf(lower[0]);
  return new Set(edges.filter((edge) => edge.isBackEdge !== isTurned(edge)).map(({ id }) => id));
};

/** A back edge that spans this many layers needs a lane of its own along much of the diagram. */
const longSpanMin = 3;

/** Returns the ids of the long back edges whose target has another arrow, or is an initial state. */
export const findLongBackEdges = (plan: ChartPlan): ReadonlySet<string> => {
  const spans = new Map(measureSpans(plan).map(({ id, span }) => [id, span]));
  const longEdges = plan.links.filter(({ id, isBackEdge }) => isBackEdge && (spans.get(id) ?? 0) >= longSpanMin);
  const reachablePaths = new Set([
    ...plan.links.filter((link) => !longEdges.includes(link)).map(({ to }) => to),
    ...flattenBoxes(plan.root).map(({ state }) => state?.initial),
  ]);
  return new Set(longEdges.filter(({ to }) => reachablePaths.has(to)).map(({ id }) => id));
};
