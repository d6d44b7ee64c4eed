/**
 * Parses an XState machine config, or its JSON form, into a plain statechart model. Parsing is lenient: invalid parts
 * are shown as they are or skipped, and only a definition that is not an object is rejected.
 */
import { describeFunction } from '../../protocol/supervisor/withoutSchemas.ts';

export interface Statechart {
  readonly name: string;
  /** The root state, which represents the machine itself. */
  readonly root: State;
}

export interface State {
  /** The dot-separated path, such as `paying.card`. The root's path is empty. */
  readonly path: string;
  readonly key: string;
  readonly type: 'atomic' | 'compound' | 'parallel' | 'final' | 'history' | 'deepHistory';
  /** The child states, in definition order. */
  readonly children: readonly State[];
  /** The path of the initial child state. */
  readonly initial: string | undefined;
  readonly description: string | undefined;
  readonly tags: readonly string[];
  readonly entry: readonly string[];
  readonly exit: readonly string[];
  /** The names of the actors that this state invokes. */
  readonly invokes: readonly string[];
  readonly transitions: readonly Transition[];
  /** Whether the definition was truncated here, so that some of the state's children or transitions may be missing. */
  readonly isTruncated: boolean;
  /** For a collapsed state, the number of its hidden descendants (`collapse.ts`). */
  readonly hiddenCount?: number;
}

export interface Transition {
  /** The path of the source state. */
  readonly from: string;
  /** The paths of the targets. The list is empty for a targetless transition. */
  readonly to: readonly string[];
  /** Targets that do not resolve to a state, for example because the definition was truncated. */
  readonly missing: readonly string[];
  /** XState's event type, such as `xstate.after.1000.light.red`. It is empty for `always`. */
  readonly event: string;
  /** `history` is the default transition of a history state. */
  readonly kind: 'event' | 'after' | 'always' | 'done' | 'error' | 'history';
  /** The trigger as it is displayed, such as `1 s`. */
  readonly text: string;
  readonly guard: string | undefined;
  /** Whether this is an unguarded branch that follows guarded ones. */
  readonly isElse: boolean;
  /** The zero-based index among the state's transitions for this event. */
  readonly branch: number;
  readonly actions: readonly string[];
  readonly reenter: boolean;
  /** In a chart with collapsed states, the machine's own transitions that this one represents. */
  readonly standsFor?: readonly Transition[];
  readonly description: string | undefined;
}

// ── Reading a definition ─────────────────────────────────────────────────────

/** The placeholder that `toBoundedPlainData` leaves for truncated values. */
const truncationMark = '…';

/** The maximum nesting depth of states. The limit also stops cycles. */
const depthMax = 40;

/** A state's position in the tree, used while parsing. */
interface StateNode {
  readonly path: string;
  readonly key: string;
  /** The XState id: the explicit one, or the machine id followed by the state's path. */
  readonly id: string;
  readonly parent: StateNode | undefined;
  readonly children: Map<string, StateNode>;
}

interface ParseIndex {
  readonly byId: Map<string, StateNode>;
  readonly paths: Set<string>;
}

/** @throws TypeError if `definition` is not the definition of a statechart */
export const readStatechart = (definition: unknown, name: string): Statechart => {
  if (typeof definition !== 'object' || definition === null || Array.isArray(definition)) {
    throw new TypeError(`${name} is not a statechart: its definition must be an object with states`);
  }
  const { id } = asRecord(definition);
  const index: ParseIndex = { byId: new Map(), paths: new Set() };
  const root = indexStates(
    definition,
    { key: name, id: asString(id) ?? '(machine)', path: '', parent: undefined },
    index,
  );
  return { name, root: parseState(definition, root, index) };
};

/** The first pass indexes all states, because a target may refer to a state that is defined later. */
const indexStates = (config: unknown, node: Omit<StateNode, 'children'>, index: ParseIndex): StateNode => {
  const indexedNode: StateNode = { ...node, children: new Map() };
  index.paths.add(indexedNode.path);
  index.byId.set(indexedNode.id, indexedNode);
  for (const [key, child] of childConfigsOf(config, depthOf(indexedNode))) {
    const path = uniquePath(indexedNode.path === '' ? key : `${indexedNode.path}.${key}`, index);
    const id = asString(asRecord(child).id) ?? defaultStateId(indexedNode, key);
    indexedNode.children.set(key, indexStates(child, { key, path, id, parent: indexedNode }, index));
  }
  return indexedNode;
};

const childConfigsOf = (config: unknown, depth: number): readonly (readonly [string, unknown])[] =>
  depth >= depthMax ? [] : Object.entries(asRecord(asRecord(config).states));

const depthOf = ({ parent }: StateNode): number => (parent === undefined ? 0 : depthOf(parent) + 1);

/**
 * Returns a state's default id. XState builds it from the machine id and the state keys, ignoring the explicit ids of
 * ancestors.
 */
const defaultStateId = (parent: StateNode, key: string): string => {
  const keys = [key];
  let node = parent;
  for (; node.parent !== undefined; node = node.parent) keys.unshift(node.key);
  return [node.id, ...keys].join('.');
};

/** Makes a path unique. Keys may contain dots, so two states could otherwise have the same path. */
const uniquePath = (path: string, index: ParseIndex): string =>
  index.paths.has(path) ? uniquePath(`${path}'`, index) : path;

const parseState = (config: unknown, node: StateNode, index: ParseIndex): State => {
  const { entry, exit, invoke, tags, description, initial, states, on } = asRecord(config);
  const children = childConfigsOf(config, depthOf(node)).flatMap(([key, child]) => {
    const childNode = node.children.get(key);
    return childNode === undefined ? [] : [parseState(child, childNode, index)];
  });
  const initialKey = asString(asRecord(initial).target) ?? asString(initial);
  return {
    path: node.path,
    key: node.key,
    type: stateTypeOf(config, children.length > 0),
    children,
    initial: initialKey === undefined ? undefined : node.children.get(initialKey)?.path,
    description: asString(description),
    tags: asArray(tags).flatMap((tag) => asString(tag) ?? []),
    entry: asArray(entry).map(nameOf),
    exit: asArray(exit).map(nameOf),
    invokes: asArray(invoke).map(invokedActorName),
    transitions: parseTransitions(config, node, index),
    isTruncated:
      [config, states, on].includes(truncationMark) ||
      (children.length === 0 && Object.keys(asRecord(states)).length > 0),
  };
};

const stateTypeOf = (config: unknown, hasChildren: boolean): State['type'] => {
  const { type, history } = asRecord(config);
  if (type === 'history' || (type === undefined && history !== undefined && history !== false)) {
    return history === 'deep' ? 'deepHistory' : 'history';
  }
  if (type === 'final' || (type === 'parallel' && hasChildren)) return type;
  return hasChildren ? 'compound' : 'atomic';
};

/** Returns the name of an invoked actor. */
const invokedActorName = (invocation: unknown): string => {
  const { src, id } = asRecord(invocation);
  const name = nameOf(src);
  return name === 'inline' ? (asString(id) ?? name) : name;
};

// ── Transitions ──────────────────────────────────────────────────────────────

type Trigger = Pick<Transition, 'event' | 'kind' | 'text'>;

const parseTransitions = (config: unknown, node: StateNode, index: ParseIndex): readonly Transition[] => {
  const { on, after, always, onDone, invoke, type, target } = asRecord(config);
  const parseTrigger = (branches: unknown, trigger: Trigger) => parseBranches(branches, trigger, node, index);
  const invokes = asArray(invoke);
  return [
    ...parseTrigger(always, { event: '', kind: 'always', text: '' }),
    ...Object.entries(asRecord(on)).flatMap(([event, to]) =>
      // In XState, an undefined transition consumes the event, so it is read as a transition without a target.
      parseTrigger(to ?? {}, { event, kind: 'event', text: event === '*' ? 'any event' : event }),
    ),
    ...parseTrigger(onDone, { event: `xstate.done.state.${node.id}`, kind: 'done', text: '' }),
    ...invokes.flatMap((invocation, i) => {
      const fields = asRecord(invocation);
      const id = asString(fields.id) ?? `${i}.${node.id}`;
      const text = invokes.length > 1 ? invokedActorName(invocation) : '';
      return [
        ...parseTrigger(fields.onDone, { event: `xstate.done.actor.${id}`, kind: 'done', text }),
        ...parseTrigger(fields.onError, { event: `xstate.error.actor.${id}`, kind: 'error', text }),
        ...parseTrigger(fields.onSnapshot, {
          event: `xstate.snapshot.${id}`,
          kind: 'event',
          text: `${invokedActorName(invocation)} changes`,
        }),
      ];
    }),
    ...Object.entries(asRecord(after)).flatMap(([delay, to]) =>
      parseTrigger(to, { event: `xstate.after.${delay}.${node.id}`, kind: 'after', text: delayText(delay) }),
    ),
    // A history state's `target` is its default, which applies if the parent state has never been active.
    ...(type === 'history' && target !== undefined
      ? parseTrigger(target, { event: '', kind: 'history', text: '' })
      : []),
  ];
};

const delayUnits = [
  { unitMs: 86_400_000, unit: 'd' },
  { unitMs: 3_600_000, unit: 'h' },
  { unitMs: 60_000, unit: 'min' },
  { unitMs: 1_000, unit: 's' },
] as const;

/** Formats a delay in the largest unit that divides it evenly. Named delays are returned unchanged. */
export const delayText = (delay: string): string => {
  if (!/^\d+$/.test(delay)) return delay;
  const ms = Number(delay);
  const { unitMs = 1, unit = 'ms' } = delayUnits.find(({ unitMs }) => ms > 0 && ms % unitMs === 0) ?? {};
  return `${ms / unitMs} ${unit}`;
};

const parseBranches = (
  branches: unknown,
  trigger: Trigger,
  node: StateNode,
  { byId }: ParseIndex,
): readonly Transition[] => {
  const branchConfigs = asArray(branches);
  return branchConfigs.map((branch, i) => {
    const { target, guard, actions, reenter, description } = asRecord(branch);
    const targets = asArray(asString(branch) ?? target).map(
      (targetConfig) => asString(targetConfig) ?? nameOf(targetConfig),
    );
    const targetPaths = targets.map((targetConfig) => resolveTarget(targetConfig, node, byId)?.path);
    return {
      ...trigger,
      from: node.path,
      to: targetPaths.filter((path) => path !== undefined),
      missing: targets.filter((_, targetIndex) => targetPaths[targetIndex] === undefined),
      guard: guard === undefined || guard === null ? undefined : guardName(guard),
      branch: i,
      isElse: !guard && branchConfigs.slice(0, i).some((earlierBranch) => Boolean(asRecord(earlierBranch).guard)),
      actions: asArray(actions).map(nameOf),
      reenter: reenter === true,
      description: asString(description),
    };
  });
};

/** Resolves the target of a transition defined on `from`. Returns undefined if there is no such state. */
const resolveTarget = (
  target: string,
  from: StateNode,
  byId: ReadonlyMap<string, StateNode>,
): StateNode | undefined => {
  const parts = splitTarget(target);
  if (target.startsWith('#')) return descendantAt(byId.get((parts[0] ?? '').slice(1)), parts.slice(1));
  return descendantAt(target.startsWith('.') ? from : from.parent, parts);
};

const descendantAt = (node: StateNode | undefined, parts: readonly string[]): StateNode | undefined =>
  parts.reduce<StateNode | undefined>((ancestor, part) => ancestor?.children.get(part), node);

/** Splits a target at dots. A backslash escapes the next character. */
const splitTarget = (target: string): readonly string[] =>
  (target.match(/(?:\\[\s\S]|[^.\\])+/g) ?? []).map((part) => part.replace(/\\([\s\S])/g, '$1'));

// ── Names and untyped data ──────────────────────────────────────────────────

/** Returns the name of an action or an actor. */
const nameOf = (value: unknown): string => {
  if (typeof value === 'function') return describeFunction(value);
  const { type, id, config } = asRecord(value);
  const name = asString(type) ?? asString(id) ?? asString(asRecord(config).id) ?? asString(value);
  return name === undefined ? 'inline' : describeFunction({ name: name.replace(/^xstate\./, '') });
};

/** Returns the name of a guard. `and`, `or` and `not` are spelled out if the definition includes their operands. */
export const guardName = (guard: unknown): string => {
  const name = nameOf(guard);
  const parts = asArray(asRecord(guard).guards).map((part) => {
    const text = guardName(part);
    return / (?:and|or) /.test(text) ? `(${text})` : text;
  });
  if (parts.length === 0) return name;
  return name === 'not' ? `not ${parts[0]}` : parts.join(` ${name} `);
};

type Fields = Readonly<Record<string, unknown>>;

/** Treats an object or a function as a record, and any other value as an empty record. */
const asRecord = (value: unknown): Fields =>
  (typeof value === 'object' && value !== null && !Array.isArray(value)) || typeof value === 'function'
    ? (value as Fields)
    : {};

/** Normalises an optional value or array to an array. */
const asArray = (value: unknown): readonly unknown[] => {
  if (Array.isArray(value)) return value;
  return value === undefined || value === null ? [] : [value];
};

/** Converts a string or a number to a string, and anything else to undefined. */
const asString = (value: unknown): string | undefined =>
  typeof value === 'string' || typeof value === 'number' ? String(value) : undefined;

// ── The state hierarchy ─────────────────────────────────────────────────────

/** Returns a state and all its descendants, parents first. */
export const flattenStates = (state: State): readonly State[] => [state, ...state.children.flatMap(flattenStates)];

/** Returns the initial child first, followed by the others in definition order. */
export const childrenInOrder = ({ children, initial }: State): readonly State[] => [
  ...children.filter(({ path }) => path === initial),
  ...children.filter(({ path }) => path !== initial),
];

export class StateTree {
  readonly states: readonly State[];
  readonly #byPath: ReadonlyMap<string, State>;
  readonly #parents = new Map<string, State>();
  /** The number of states that share each path suffix. */
  readonly #suffixCounts = new Map<string, number>();

  constructor({ root }: Statechart) {
    this.states = flattenStates(root);
    this.#byPath = new Map(this.states.map((state) => [state.path, state]));
    for (const state of this.states) for (const child of state.children) this.#parents.set(child.path, state);
    for (const name of this.states.flatMap(({ path }) => this.#suffixesOf(path)))
      this.#suffixCounts.set(name, (this.#suffixCounts.get(name) ?? 0) + 1);
  }

  /** Returns the state at this path, which must exist. */
  at(path: string): State {
    const state = this.#byPath.get(path);
    if (state === undefined) throw new RangeError(`there is no state ${path}`);
    return state;
  }

  parentOf(path: string): State | undefined {
    return this.#parents.get(path);
  }

  /** Returns the ancestors of a state, from the root down, followed by the state itself. */
  lineageOf(path: string): readonly State[] {
    const parent = this.parentOf(path);
    return parent === undefined ? [this.at(path)] : [...this.lineageOf(parent.path), this.at(path)];
  }

  /** Returns the shortest unique suffix of a state's path, such as `asking` or `starting.asking`. */
  nameOf(path: string): string {
    const names = this.#suffixesOf(path);
    return names.find((name) => this.#suffixCounts.get(name) === 1) ?? names.at(-1) ?? path;
  }

  /** Returns all suffixes of a state's path, shortest first. */
  #suffixesOf(path: string): readonly string[] {
    const keys = this.lineageOf(path).map(({ key }) => key);
    return keys.map((_, i) => keys.slice(keys.length - 1 - i).join('.'));
  }

  /** Whether the state is a descendant of `ancestorPath`. */
  isInside(path: string, ancestorPath: string): boolean {
    const parent = this.parentOf(path);
    return parent !== undefined && (parent.path === ancestorPath || this.isInside(parent.path, ancestorPath));
  }

  /** Whether the state is `ancestorPath` or one of its descendants. */
  isWithin(path: string, ancestorPath: string): boolean {
    return path === ancestorPath || this.isInside(path, ancestorPath);
  }

  /** Whether the target of a transition comes before its source, in the order of `childrenInOrder`. */
  isBackEdge(from: string, to: string): boolean {
    const sourceLineage = this.lineageOf(from);
    const targetLineage = this.lineageOf(to);
    const divergenceDepth = sourceLineage.findIndex((state, i) => state !== targetLineage[i]);
    const commonAncestor = sourceLineage[divergenceDepth - 1];
    const sourceBranch = sourceLineage[divergenceDepth];
    const targetBranch = targetLineage[divergenceDepth];
    if (commonAncestor === undefined || sourceBranch === undefined || targetBranch === undefined) return false;
    const order = childrenInOrder(commonAncestor);
    return order.indexOf(sourceBranch) > order.indexOf(targetBranch);
  }
}

const trees = new WeakMap<Statechart, StateTree>();

/** Returns the hierarchy of a chart. A path cannot be split instead, because a key may contain dots. */
export const treeOf = (chart: Statechart): StateTree => {
  const tree = trees.get(chart) ?? new StateTree(chart);
  trees.set(chart, tree);
  return tree;
};
