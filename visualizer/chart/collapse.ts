/**
 * Collapses compound states. The result is an ordinary statechart, in which a collapsed state has no children and takes
 * over the transitions that cross its border.
 */
import { flattenStates, type State, type Statechart, type Transition, treeOf } from './statechart.ts';
import { listGroups } from './text.ts';

/** Returns the paths of the states that can be collapsed. */
export const compoundPaths = (chart: Statechart): readonly string[] =>
  treeOf(chart).states.flatMap(({ path, children }) => (path !== '' && children.length > 0 ? path : []));

export const collapseStates = (chart: Statechart, collapsed: ReadonlySet<string>): Statechart => {
  const tree = treeOf(chart);
  const visiblePathOf = (path: string): string =>
    tree.lineageOf(path).find((state) => collapsed.has(state.path))?.path ?? path;
  const redirect = (transition: Transition): Transition => ({
    ...transition,
    from: visiblePathOf(transition.from),
    to: [...new Set(transition.to.map(visiblePathOf))],
    standsFor: [transition],
  });
  const collapse = (state: State): State => {
    const ownTransitions = state.transitions.map(redirect);
    if (!collapsed.has(state.path))
      return { ...state, transitions: ownTransitions, children: state.children.map(collapse) };
    const hidden = state.children.flatMap(flattenStates);
    const isExit = ({ to }: Transition): boolean => to.some((path) => path !== state.path);
    const transitions = mergeAlike([
      ...ownTransitions.filter((transition) => transition.to.length === 0 || isExit(transition)),
      ...hidden.flatMap((substate) => substate.transitions.map(redirect)).filter(isExit),
    ]);
    return { ...state, type: 'atomic', children: [], initial: undefined, transitions, hiddenCount: hidden.length };
  };
  return { ...chart, root: collapse(chart.root) };
};

/** Returns the forms in which a chart that does not fit opens, by the name of its expanded top-level state, if any. */
export const collapsedForms = (chart: Statechart): ReadonlyMap<string, Statechart> => {
  const compounds = chart.root.children.filter(({ children }) => children.length > 0).map(({ path }) => path);
  const withExpanded = (expanded: string) =>
    collapseStates(chart, new Set(compounds.filter((path) => path !== expanded)));
  return new Map(['', ...compounds].map((path) => [path, withExpanded(path)]));
};

/** Merges the transitions that would get the same label and target, such as the `error` of several hidden tasks. */
const mergeAlike = (transitions: readonly Transition[]): readonly Transition[] =>
  listGroups(transitions, ({ kind, text, guard, isElse, to }) => JSON.stringify([kind, text, guard, isElse, to])).map(
    (group) => ({
      ...group[0],
      standsFor: group.flatMap(({ standsFor = [] }) => standsFor),
    }),
  );
