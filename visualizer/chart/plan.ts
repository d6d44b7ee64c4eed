/**
 * Plans a statechart diagram: boxes with their text, and edges with their labels. `layOut.ts` positions them. The plan
 * shows how the machine moves between states. Actions are left to a state's tooltip and the web UI's Details pane.
 */
import { childrenInOrder, type State, type Statechart, StateTree, type Transition } from './statechart.ts';
import {
  clauseWords,
  groupIntoClauses,
  type Line,
  lineHeight,
  listGroups,
  textRun,
  triggerTextRun,
  type Word,
  widthOf,
  withCommas,
  wrapWords,
} from './text.ts';

/** The direction of a diagram's main path. */
export type Direction = 'DOWN' | 'RIGHT';

export interface ChartPlan {
  readonly name: string;
  readonly direction: Direction;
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
export const buildChartPlan = (
  chart: Statechart,
  direction: Direction,
  isListedAsText: (id: string) => boolean = () => false,
): ChartPlan => {
  const tree = new StateTree(chart);
  const transitionTargets = classifyTransitions(tree, isListedAsText);
  const links = listGroups(
    [...transitionTargets.values()].flat().filter(({ displayMode }) => displayMode !== 'text'),
    ({ transition, to }) => JSON.stringify([transition.from, to]),
  ).map((group) => buildLink(group, tree, direction));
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
      buildTextRows(state, transitionTargets.get(state.path) ?? [], tree, direction),
      children,
    );
  };
  return { name: chart.name, direction, root: buildBox(chart.root), links };
};

export const flattenBoxes = (box: Box): readonly Box[] => [box, ...box.children.flatMap(flattenBoxes)];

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
      // Regions and initial states are visibly reachable without an edge, and a marker above them would cost space.
      const parent = tree.parentOf(to);
      const isOnlyBranch = state.transitions.every((other) => other === transition || other.event !== transition.event);
      const isRestart = !transition.to.includes(to);
      const isEntry = !isRestart && (parent?.type === 'parallel' || (parent?.initial === to && isOnlyBranch));
      return { transition, to, displayMode: isEntry ? 'text' : 'inner' };
    }
    return { transition, to, displayMode: isOmittedBackEdge(transition) ? 'text' : 'line' };
  };
  return new Map(
    tree.states.map((state) => [
      state.path,
      state.transitions.flatMap((transition): readonly TransitionTarget[] =>
        transition.to.length === 0
          ? [{ transition, to: undefined, displayMode: 'text' }]
          : transition.to.flatMap((to) => drawnTargets(tree, state, to)).map((to) => classify(state, transition, to)),
      ),
    ]),
  );
};

/**
 * Returns the states to which a transition is drawn. A transition to its own source or to an ancestor restarts that
 * state, which changes the active substates, so it is drawn to the initial ones.
 */
const drawnTargets = (tree: StateTree, source: State, to: string): readonly string[] => {
  if (!tree.isWithin(source.path, to)) return [to];
  const initialPaths = initialSubstates(tree.at(to));
  // An ancestor with regions is named instead, because arrows between regions would suggest that the source is left.
  const isDrawable =
    to === source.path || (initialPaths.length === 1 && !initialPaths.some((path) => tree.isWithin(source.path, path)));
  return initialPaths.length > 0 && isDrawable ? initialPaths : [to];
};

/** Returns the outermost initial substates that have an alternative. Without any, a restart changes no state. */
const initialSubstates = ({ type, children, initial }: State): readonly string[] => {
  if (type === 'parallel' || children.length === 1) return children.flatMap(initialSubstates);
  return initial === undefined ? [] : [initial];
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
  direction: Direction,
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
    label: buildLabel(transitions, tree.at(from).transitions, labelWidths[direction]),
  };
};

/** Labels wrap at this width, in pixels. They are kept short along the main path, where space is scarce. */
const labelWidths: Readonly<Record<Direction, number>> = { DOWN: 210, RIGHT: 110 };
/** The gap between two `event [guard]` phrases of a label, in pixels. It shows which event a guard belongs to. */
const clauseGap = 3;
/** An edge with more triggers than this names only the first ones. */
const labelTriggersMax = 4;

const buildLabel = (
  transitions: readonly Transition[],
  stateTransitions: readonly Transition[],
  labelWidth: number,
): Label => {
  const { shown, omitted } = limitItems(
    listGroups(transitions, ({ event }) => event),
    labelTriggersMax,
  );
  const clauses = groupIntoClauses(shown.flat(), stateTransitions).map(clauseWords);
  let y = lineHeight - 3;
  const lines = [...clauses, ...(omitted.length === 0 ? [] : [omitted])].flatMap((words, i) => {
    if (i > 0) y += clauseGap;
    return wrapWords(words, labelWidth).map((line) => {
      const placedLine = { line, y };
      y += lineHeight;
      return placedLine;
    });
  });
  return { lines, width: Math.ceil(Math.max(0, ...lines.map(({ line }) => widthOf(line)))) + 6, height: y - 11 };
};

/** Shortens a list to `countMax` entries, of which the last is a word such as `+3 more`. */
const limitItems = <T>(items: readonly T[], countMax: number): { shown: readonly T[]; omitted: Text } =>
  items.length <= countMax
    ? { shown: items, omitted: [] }
    : { shown: items.slice(0, countMax - 1), omitted: [[textRun(`+${items.length - countMax + 1} more`)]] };

// ── Text in states ───────────────────────────────────────────────────────────

interface Row {
  readonly line: Line;
  /** Whether this row continues the previous one after a line wrap. */
  readonly isContinued: boolean;
}

/** The widths at which the text of atomic states, parent states and the root wraps, in pixels. */
const atomicWrapWidths: Readonly<Record<Direction, number>> = { DOWN: 270, RIGHT: 170 };
const parentWrapWidth = 440;
const rootWrapWidth = 640;
/** The indent of wrapped lines, in pixels. */
export const indent = 10;

type Text = readonly Word[];

const buildTextRows = (
  state: State,
  transitionTargets: readonly TransitionTarget[],
  tree: StateTree,
  direction: Direction,
): readonly Row[] => {
  const nestedWrapWidth = state.children.length === 0 ? atomicWrapWidths[direction] : parentWrapWidth;
  const wrapWidth = state.path === '' ? rootWrapWidth : nestedWrapWidth;
  const textTargets = transitionTargets.filter(({ displayMode }) => displayMode === 'text');
  const staysInState = ({ to, transition }: TransitionTarget): boolean =>
    (to === undefined || to === state.path) && transition.missing.length === 0;
  const texts = [
    invokeText(state),
    ...transitionTexts(
      textTargets.filter((transitionTarget) => !staysInState(transitionTarget)),
      state,
      tree,
    ),
    internalEventsText(textTargets.filter(staysInState), state),
    state.isTruncated ? [[textRun('…')]] : [],
  ];
  // A parent is wide enough for its children, so its texts share one line if they fit.
  const sharesLine = state.children.length > 0 && wrapWords(joinTexts(texts), wrapWidth).length === 1;
  const paragraphs = sharesLine ? [joinTexts(texts)] : texts;
  return paragraphs.flatMap((text) =>
    wrapWords(text, wrapWidth, indent).map((line, i) => ({ line, isContinued: i > 0 })),
  );
};

const joinTexts = (texts: readonly Text[]): Text =>
  texts
    .filter((text) => text.length > 0)
    .flatMap((text, i) => (i === 0 ? text : [[textRun('\u00a0·\u00a0')], ...text]));

const invokeText = ({ invokes }: State): Text =>
  withCommas(invokes.map((source, i) => [...(i === 0 ? [textRun('do ')] : []), textRun(source, 'target')]));

/** Formats the transitions that leave the state but have no edge, as `event [guard] → target`. */
const transitionTexts = (
  transitionTargets: readonly TransitionTarget[],
  state: State,
  tree: StateTree,
): readonly Text[] =>
  listGroups(transitionTargets, ({ to, transition }) => JSON.stringify([to, transition.missing])).flatMap((group) => {
    const [{ to, transition }] = group;
    const targets = [...(to === undefined ? [] : [tree.nameOf(to)]), ...transition.missing];
    const transitions = group.map((transitionTarget) => transitionTarget.transition);
    return groupIntoClauses(transitions, state.transitions).map((phrase) => [
      ...clauseWords(phrase),
      ...targets.map((target) => [textRun(`→ ${target}`, 'target')]),
    ]);
  });

/** A state names at most this many of the events that it handles without being left. The root has space for more. */
const internalEventsMax = 3;
const rootInternalEventsMax = 12;

/** Lists the events that are handled without leaving the state, as `↻ a, b`. Ignored events are omitted. */
const internalEventsText = (transitionTargets: readonly TransitionTarget[], state: State): Text => {
  const handled = transitionTargets
    .map(({ transition }) => transition)
    .filter(({ to, actions }) => to.length + actions.length > 0);
  const triggers = listGroups(handled, ({ event }) => event).map(([first]) => [
    triggerTextRun(first) ?? textRun('always'),
  ]);
  const { shown, omitted } = limitItems(triggers, state.path === '' ? rootInternalEventsMax : internalEventsMax);
  return [...withCommas(shown.map((word, i) => (i === 0 ? [textRun('↻ '), ...word] : word))), ...omitted];
};

// ── Boxes ────────────────────────────────────────────────────────────────────

/** The horizontal padding of a box, in pixels. */
export const boxPaddingX = 10;
const titleHeight = 24;
const rowsBottomPadding = 1;
const atomicWidthMin = 72;
const historyMarkerSize = 26;
const anyStateMarkerHeight = 20;

const stateBox = (id: string, state: State, textRows: readonly Row[], children: readonly Box[]): Box => {
  if (isHistory(state)) {
    return {
      ...pseudostateBox(id, [textRun(state.type === 'history' ? 'H' : 'H*', 'state')], historyMarkerSize),
      state,
    };
  }
  const isParent = children.length > 0;
  const name = textRun(state.key, state.path === '' ? 'machine' : 'state');
  // A parent's text follows its name if one line is enough.
  const inlineRow = isParent && textRows.length === 1 ? textRows[0] : undefined;
  const suffix = state.hiddenCount === undefined ? inlineRow?.line : [textRun(hiddenText(state.hiddenCount))];
  const title = suffix === undefined ? [name] : [name, textRun('\u00a0\u00a0\u00a0'), ...suffix];
  const rows = inlineRow === undefined ? textRows : [];
  const header = titleHeight + (rows.length === 0 ? 0 : rows.length * lineHeight + rowsBottomPadding);
  const widths = [widthOf(title), ...rows.map(({ line, isContinued }) => widthOf(line) + (isContinued ? indent : 0))];
  const width = Math.ceil(Math.max(...widths)) + 2 * boxPaddingX;
  const widthMin = isParent ? width : Math.max(width, atomicWidthMin);
  return { id, state, title, rows, children, header, width: widthMin, height: header + 4 };
};

const hiddenText = (count: number): string => (count === 1 ? '1 state' : `${count} states`);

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
