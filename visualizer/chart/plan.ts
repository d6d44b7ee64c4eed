/** Plans a statechart diagram: boxes with their text, and edges with their labels. `layOut.ts` positions them. */
import { childrenInOrder, type State, type Statechart, StateTree, type Transition } from './statechart.ts';
import {
  actionWords,
  groupBy,
  groupIntoClauses,
  type Line,
  lineHeight,
  clauseWords,
  textRun,
  type Word,
  widthOf,
  withCommas,
  wrapWords,
} from './text.ts';

export interface ChartPlan {
  readonly name: string;
  readonly root: Box;
  readonly links: readonly ChartLink[];
}

/** An edge, which represents all transitions from one state to another. */
export interface ChartLink {
  readonly id: string;
  /** The paths of the source and target states. */
  readonly from: string;
  readonly to: string;
  /** The ids of the boxes that the edge connects. */
  readonly start: string;
  readonly end: string;
  /** Whether the edge leads back to an earlier state. */
  readonly isBackEdge: boolean;
  readonly transitions: readonly Transition[];
  readonly label: Label;
}

interface Label {
  /** Each `y` is a baseline, measured from the top of the label. */
  readonly lines: readonly { readonly line: Line; readonly y: number }[];
  readonly width: number;
  readonly height: number;
}

/** A box in the diagram: a state, or an `any state` pseudostate from which a parent's transitions are drawn. */
export interface Box {
  readonly id: string;
  readonly state: State | undefined;
  readonly title: Line;
  readonly rows: readonly Row[];
  /** The height of the title and the rows, in pixels. */
  readonly header: number;
  readonly children: readonly Box[];
  /** The minimum size. A parent grows to fit its children. */
  readonly width: number;
  readonly height: number;
}

/** @param isListedAsText whether the edge with this id should be listed as text instead of being drawn */
export const buildChartPlan = (chart: Statechart, isListedAsText: (id: string) => boolean = () => false): ChartPlan => {
  const tree = new StateTree(chart);
  const transitionTargets = classifyTransitions(tree, isListedAsText);
  const links = groupBy(
    [...transitionTargets.values()].flat().filter(({ displayMode }) => displayMode !== 'text'),
    ({ transition, to }) => JSON.stringify([transition.from, to]),
  ).map((group) => buildLink(group, tree));
  const buildBox = (state: State): Box => {
    const children = childrenInOrder(state).flatMap((child) => [
      ...links
        .filter(({ from, start, to }) => to === child.path && start !== boxId(from))
        .map(({ from, start }) => anyStateBox(start, tree.at(from), state)),
      buildBox(child),
    ]);
    return stateBox(
      boxId(state.path),
      state,
      buildTextRows(state, transitionTargets.get(state.path) ?? [], tree),
      children,
    );
  };
  return { name: chart.name, root: buildBox(chart.root), links };
};

const boxId = (path: string): string => `state ${path}`;
const linkId = (from: string, to: string): string => `${from} → ${to}`;

// ── Choosing between edges and text ─────────────────────────────────────────

/** A transition, paired with one of its targets. */
export interface TransitionTarget {
  readonly transition: Transition;
  /** The path of the target, or undefined for a targetless transition. */
  readonly to: string | undefined;
  /**
   * How the transition is shown. An `inner` transition leads from a parent to a descendant, and is drawn from an `any
   * state` marker.
   */
  readonly displayMode: 'line' | 'inner' | 'text';
}

/** If this many states have the same transition to an earlier state, it is listed as text to reduce clutter. */
const sharedEdgeSourcesMin = 3;

/** Decides how each transition is shown. The result is keyed by the path of the source state. */
const classifyTransitions = (
  tree: StateTree,
  isListedAsText: (id: string) => boolean,
): ReadonlyMap<string, readonly TransitionTarget[]> => {
  const isOmittedBackEdge = createOmittedBackEdgeFilter(tree);
  const classify = (state: State, transition: Transition, to: string): TransitionTarget => {
    if (isListedAsText(linkId(state.path, to)) || to === state.path || tree.isInside(state.path, to))
      return { transition, to, displayMode: 'text' };
    if (tree.isInside(to, state.path)) {
      const isRegion = tree.parentOf(to)?.type === 'parallel';
      return { transition, to, displayMode: isRegion ? 'text' : 'inner' };
    }
    return { transition, to, displayMode: isOmittedBackEdge(transition) ? 'text' : 'line' };
  };
  return new Map(
    tree.states.map((state) => [
      state.path,
      state.transitions.flatMap((transition): readonly TransitionTarget[] =>
        transition.to.length === 0
          ? [{ transition, to: undefined, displayMode: 'text' }]
          : transition.to.map((to) => classify(state, transition, to)),
      ),
    ]),
  );
};

/**
 * Returns a predicate for back edges that are listed as text because several states have the same transition. An edge
 * is still drawn if its target would otherwise look unreachable.
 */
const createOmittedBackEdgeFilter = (tree: StateTree): ((transition: Transition) => boolean) => {
  const transitions = tree.states.flatMap((state) => state.transitions);
  const isShared = createSharedTransitionDetector(
    transitions.filter((transition) => isSingleTargetBackEdge(transition, tree)),
  );
  // Guarded branches with the same event and target are treated alike: if one is a shared back edge, all are.
  const isSharedBackEdge = (transition: Transition): boolean =>
    transition.to.length === 1 &&
    tree
      .at(transition.from)
      .transitions.some(
        (sibling) => sibling.event === transition.event && sibling.to[0] === transition.to[0] && isShared(sibling),
      );
  const enteredPaths = new Set(
    transitions
      .filter((transition) => !isSharedBackEdge(transition))
      .flatMap(({ from, to }) => to.filter((path) => path !== from)),
  );
  const isOtherwiseReachable = (path: string): boolean =>
    enteredPaths.has(path) || tree.parentOf(path)?.initial === path;
  return (transition) => transition.to.every(isOtherwiseReachable) && isSharedBackEdge(transition);
};

const isSingleTargetBackEdge = ({ from, to }: Transition, tree: StateTree): boolean =>
  to.length === 1 && to.every((path) => tree.isBackEdge(from, path));

const createSharedTransitionDetector = (transitions: readonly Transition[]): ((transition: Transition) => boolean) => {
  const signatureOf = ({ kind, text, guard, to }: Transition): string => JSON.stringify([kind, text, guard, to]);
  const sources = new Map<string, Set<string>>();
  for (const transition of transitions)
    sources.set(signatureOf(transition), (sources.get(signatureOf(transition)) ?? new Set()).add(transition.from));
  const sharedTransitions = new Set(
    transitions.filter((transition) => (sources.get(signatureOf(transition))?.size ?? 0) >= sharedEdgeSourcesMin),
  );
  return (transition) => sharedTransitions.has(transition);
};

// ── Edges ───────────────────────────────────────────────────────────────────

const buildLink = (
  transitionTargets: readonly [TransitionTarget, ...TransitionTarget[]],
  tree: StateTree,
): ChartLink => {
  const [{ transition, to = '', displayMode }] = transitionTargets;
  const { from } = transition;
  const transitions = transitionTargets.map((transitionTarget) => transitionTarget.transition);
  const id = linkId(from, to);
  return {
    id,
    from,
    to,
    start: displayMode === 'inner' ? `any state ${id}` : boxId(from),
    end: boxId(to),
    isBackEdge: displayMode === 'line' && tree.isBackEdge(from, to),
    transitions,
    label: buildLabel(transitions, tree.at(from).transitions),
  };
};

/** Labels wrap at this width, in pixels. */
const labelWidth = 190;
/** The gap between two `event [guard]` phrases of a label, in pixels. It shows which event a guard belongs to. */
const clauseGap = 5;

const buildLabel = (transitions: readonly Transition[], stateTransitions: readonly Transition[]): Label => {
  let y = lineHeight - 2;
  const lines = groupIntoClauses(transitions, stateTransitions).flatMap((clause, i) => {
    if (i > 0) y += clauseGap;
    return wrapWords(clauseWords(clause), labelWidth).map((line) => {
      const placedLine = { line, y };
      y += lineHeight;
      return placedLine;
    });
  });
  return { lines, width: Math.ceil(Math.max(0, ...lines.map(({ line }) => widthOf(line)))) + 10, height: y - 11 };
};

// ── Text in states ───────────────────────────────────────────────────────────

interface Row {
  readonly line: Line;
  /** Whether this row continues the previous one after a line wrap. */
  readonly isContinued: boolean;
  /** Whether this row describes a transition. In a parent, the transition applies to every child. */
  readonly isTransition: boolean;
}

/** The widths at which the text of atomic and parent states wraps, in pixels. */
const atomicWrapWidth = 250;
const parentWrapWidth = 520;
/** The indent of wrapped lines, in pixels. */
export const indent = 10;

type Text = readonly Word[];

const buildTextRows = (
  state: State,
  transitionTargets: readonly TransitionTarget[],
  tree: StateTree,
): readonly Row[] => {
  const wrapWidth = state.children.length === 0 ? atomicWrapWidth : parentWrapWidth;
  const wrapIntoRows = (texts: readonly Text[], isTransition: boolean): readonly Row[] =>
    texts.flatMap((text) =>
      wrapWords(text, wrapWidth, indent).map((line, i) => ({ line, isContinued: i > 0, isTransition })),
    );
  const textTargets = transitionTargets.filter(({ displayMode }) => displayMode === 'text');
  return [
    ...wrapIntoRows(entryExitInvokeTexts(state), false),
    ...wrapIntoRows([...transitionTexts(textTargets, state, tree), ...ignoredEventTexts(textTargets)], true),
    ...wrapIntoRows(state.isTruncated ? [[[textRun('…')]]] : [], false),
  ];
};

const entryExitInvokeTexts = ({ entry, exit, invokes }: State): readonly Text[] => [
  ...actionTexts('entry', entry),
  ...actionTexts('exit', exit),
  ...invokes.map((source) => [[textRun('do '), textRun(source, 'target')]]),
];

/** Lists a state's entry or exit actions. Inline actions have no name, so they are omitted. */
const actionTexts = (keyword: string, actions: readonly string[]): readonly Text[] => {
  const namedActions = actions.filter((action) => action !== 'inline');
  return namedActions.length === 0 ? [] : [[[textRun(keyword)], ...actionWords(namedActions)]];
};

const isIgnored = ({ transition: { to, missing, actions } }: TransitionTarget): boolean =>
  to.length + missing.length + actions.length === 0;

/** Actions are listed only for targetless transitions. */
const displayedActions = ({ transition: { to, missing, actions } }: TransitionTarget): readonly string[] =>
  to.length + missing.length === 0 ? actions : [];

const transitionTexts = (transitionTargets: readonly TransitionTarget[], state: State, tree: StateTree): readonly Text[] =>
  groupBy(
    transitionTargets.filter((transitionTarget) => !isIgnored(transitionTarget)),
    targetAndActionsKey,
  ).flatMap((group) => {
    const [first] = group;
    const { to, transition } = first;
    const isSelf = to === state.path;
    const targets = [...(to === undefined || isSelf ? [] : [tree.nameOf(to)]), ...transition.missing];
    const transitions = group.map((transitionTarget) => transitionTarget.transition);
    return groupIntoClauses(transitions, state.transitions).map((phrase) => [
      ...(isSelf ? [[textRun('↻', 'target')]] : []),
      ...clauseWords(phrase),
      ...targets.map((target) => [textRun(`→ ${target}`, 'target')]),
      ...actionWords(displayedActions(first)),
    ]);
  });

const targetAndActionsKey = (transitionTarget: TransitionTarget): string =>
  JSON.stringify([transitionTarget.to, transitionTarget.transition.missing, displayedActions(transitionTarget)]);

const ignoredEventTexts = (transitionTargets: readonly TransitionTarget[]): readonly Text[] => {
  const events = transitionTargets.filter(
    (transitionTarget) => isIgnored(transitionTarget) && transitionTarget.transition.text !== '',
  );
  const words = events.map(({ transition: { text, isElse } }) => [textRun(`${text}${isElse ? ' [else]' : ''}`)]);
  return events.length === 0 ? [] : [[[textRun('ignores')], ...withCommas(words)]];
};

// ── Boxes ────────────────────────────────────────────────────────────────────

/** The horizontal padding of a box, in pixels. */
export const boxPaddingX = 12;
const titleHeight = 30;
const rowsBottomPadding = 5;
const atomicWidthMin = 84;
const historyMarkerSize = 26;
const anyStateMarkerHeight = 20;

const stateBox = (id: string, state: State, rows: readonly Row[], children: readonly Box[]): Box => {
  if (isHistory(state)) {
    return { ...pseudostateBox(id, [textRun(state.type === 'history' ? 'H' : 'H*', 'state')], historyMarkerSize), state };
  }
  const isParent = children.length > 0;
  const title = [textRun(state.key, state.path === '' ? 'machine' : 'state')];
  if (isParent && rows.some(({ isTransition }) => isTransition))
    title.push(textRun('\u00a0\u00a0\u00a0in every state:'));
  const header = titleHeight + (rows.length === 0 ? 0 : rows.length * lineHeight + rowsBottomPadding);
  const widths = [widthOf(title), ...rows.map(({ line, isContinued }) => widthOf(line) + (isContinued ? indent : 0))];
  const width = Math.ceil(Math.max(...widths)) + 2 * boxPaddingX;
  const widthMin = isParent ? width : Math.max(width, atomicWidthMin);
  return { id, state, title, rows, children, header, width: widthMin, height: header + 4 };
};

export const isHistory = (state: State | undefined): boolean =>
  state?.type === 'history' || state?.type === 'deepHistory';

/** Creates the `any state` marker for transitions defined on `parent` or one of its ancestors. */
const anyStateBox = (id: string, from: State, parent: State): Box => {
  const title = [textRun(from === parent ? 'any state' : `any state of ${from.key}`)];
  return { ...pseudostateBox(id, title, anyStateMarkerHeight), width: Math.ceil(widthOf(title)) + 16 };
};

const pseudostateBox = (id: string, title: Line, size: number): Box => ({
  id,
  title,
  state: undefined,
  rows: [],
  children: [],
  header: size,
  width: size,
  height: size,
});
