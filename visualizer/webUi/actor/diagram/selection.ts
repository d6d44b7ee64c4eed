/** The selection in a statechart diagram: what it highlights, and where the arrow keys move it. */
import type { Rect } from '../../../chart/geometry.ts';
import type { Layout, PlacedBox, PlacedLink } from '../../../chart/layOut.ts';
import type { StateTree, Transition } from '../../../chart/statechart.ts';

/** A selected state or edge. */
export type Selection =
  | { readonly kind: 'state'; readonly path: string }
  | { readonly kind: 'edge'; readonly from: string; readonly to: string; readonly transitions: readonly Transition[] };

type EdgeEnds = Pick<PlacedLink, 'from' | 'to'>;

/** Whether an edge starts or ends inside the selection. */
export const touchesSelection = (tree: StateTree, selection: Selection, { from, to }: EdgeEnds): boolean => {
  if (selection.kind === 'edge') return from === selection.from && to === selection.to;
  return tree.isWithin(from, selection.path) || tree.isWithin(to, selection.path);
};

/** Returns the states that are not dimmed: the selection, the states connected to it, and their ancestors. */
export const highlightedStates = (
  tree: StateTree,
  selection: Selection,
  states: readonly string[],
  edges: readonly EdgeEnds[],
): Set<string> => {
  const connectedPaths = edges
    .filter((edge) => touchesSelection(tree, selection, edge))
    .flatMap(({ from, to }) => [from, to]);
  const selectedStates = selection.kind === 'state' ? states.filter((path) => tree.isWithin(path, selection.path)) : [];
  const highlightedPaths = [
    ...connectedPaths,
    ...selectedStates,
    ...(selection.kind === 'state' ? [selection.path] : []),
  ];
  return new Set(states.filter((path) => highlightedPaths.some((descendant) => tree.isWithin(descendant, path))));
};

export const activeAtomicPaths = ({ boxes }: Layout, active: readonly string[]): readonly string[] =>
  boxes.flatMap(({ box: { state, children } }) =>
    children.length === 0 && state !== undefined && active.includes(state.path) ? state.path : [],
  );

/** Returns the areas that explain the current state: the followed states, and then the labels of the ways out. */
export const activeAreas = (
  { boxes, links }: Layout,
  active: readonly string[],
  followedPaths: readonly string[],
): readonly Rect[] => [
  ...followedPaths.flatMap((path) => boxes.find(({ box }) => box.state?.path === path) ?? []),
  ...links.flatMap(({ from, route }) => (from !== '' && active.includes(from) && route.label) || []),
];

export type Direction = 'ArrowUp' | 'ArrowDown' | 'ArrowLeft' | 'ArrowRight';

const centre = ({ x, y, width, height }: PlacedBox) => ({ x: x + width / 2, y: y + height / 2 });

/** Finds the nearest state on screen in the direction of an arrow key. */
export const findNeighbour = (boxes: readonly PlacedBox[], path: string, direction: Direction): string | undefined => {
  const from = boxes.find(({ box }) => box.state?.path === path);
  if (from === undefined) return undefined;
  const origin = centre(from);
  const sign = direction === 'ArrowDown' || direction === 'ArrowRight' ? 1 : -1;
  const isVertical = direction === 'ArrowUp' || direction === 'ArrowDown';
  const costs = boxes.flatMap((candidate) => {
    const state = candidate.box.state?.path;
    if (state === undefined || state === path) return [];
    const dx = centre(candidate).x - origin.x;
    const dy = centre(candidate).y - origin.y;
    const forwardDistance = sign * (isVertical ? dy : dx);
    const sidewaysDistance = Math.abs(isVertical ? dx : dy);
    // Sideways distance counts double, so that a state straight ahead is preferred.
    return forwardDistance > 1 ? [{ state, cost: forwardDistance + 2 * sidewaysDistance }] : [];
  });
  return costs.toSorted((a, b) => a.cost - b.cost)[0]?.state;
};
