/**
 * Pure functions over the tree of actors in a stored state.
 *
 * There are two kinds of children. Child machines and `fromTransition` actors resume from their snapshots. Promises,
 * callbacks, observables, tasks and activities are interrupted by a restart, and are called *work*.
 */
import type { DelayedEvent, PersistedChild, PersistedState } from '../machine/persistedState.ts';

/** The snapshot of a child machine, in XState's persisted format. */
export interface ChildMachineSnapshot extends Pick<PersistedState, 'fields' | 'outline' | 'spent'> {
  readonly status: string;
  readonly value: unknown;
  readonly context?: unknown;
  readonly output?: unknown;
  readonly entryOrder?: readonly string[];
  readonly historyValue?: Readonly<Record<string, readonly { readonly id: string }[]>>;
  readonly children: Readonly<Record<string, NestedChild>>;
}

type NestedChild = Omit<PersistedChild, 'id' | 'source'> & { readonly src: string };

export const machineSnapshotOf = ({ snapshot }: PersistedChild): ChildMachineSnapshot | undefined =>
  typeof snapshot === 'object' && snapshot !== null && 'children' in snapshot && 'value' in snapshot
    ? (snapshot as ChildMachineSnapshot)
    : undefined;

/** Returns a child machine's history in the form that the root machine uses. */
export const historyOf = ({ historyValue = {} }: ChildMachineSnapshot): PersistedState['history'] =>
  Object.fromEntries(Object.entries(historyValue).map(([id, nodes]) => [id, nodes.map((node) => node.id)]));

/** Converts a list of children to the map in which a child machine's snapshot holds them. `childrenOf` inverts it. */
export const nestChildren = (children: readonly PersistedChild[]): ChildMachineSnapshot['children'] =>
  Object.fromEntries(children.map(({ id, source, ...rest }) => [id, { src: source, ...rest }]));

export const childrenOf = (child: PersistedChild): readonly PersistedChild[] =>
  Object.entries(machineSnapshotOf(child)?.children ?? {}).map(([id, { src, ...rest }]) => ({
    ...rest,
    id,
    source: typeof src === 'string' ? src : '',
  }));

export const hasFinished = ({ snapshot }: PersistedChild): boolean =>
  ((snapshot as { readonly status?: string } | undefined)?.status ?? 'active') !== 'active';

/**
 * Whether a stored child is unfinished work. That includes any child without a snapshot, which can only start from
 * scratch.
 */
export const isRunningTask = (child: PersistedChild): boolean =>
  !hasFinished(child) && child.isPassive !== true && machineSnapshotOf(child) === undefined;

const collectRunningTasks = (children: readonly PersistedChild[]): readonly PersistedChild[] =>
  children.flatMap((child) => (isRunningTask(child) ? [child] : collectRunningTasks(childrenOf(child))));

/** The work that was running, at any depth. */
export const runningTasksOf = ({ invoked }: PersistedState): readonly PersistedChild[] => collectRunningTasks(invoked);

/** Returns all descendants, running or finished, by their ids joined with slashes. A parent precedes its children. */
export const collectChildren = ({ invoked, finished = [] }: PersistedState): ReadonlyMap<string, PersistedChild> => {
  const visitChildren = (children: readonly PersistedChild[], prefix: string): (readonly [string, PersistedChild])[] =>
    children.flatMap((child) => [
      [prefix + child.id, child] as const,
      ...visitChildren(childrenOf(child), `${prefix}${child.id}/`),
    ]);
  return new Map(visitChildren([...invoked, ...finished], ''));
};

/** Changes each descendant. `path` is its key in `collectChildren`. */
export const mapDescendants = (
  state: PersistedState,
  change: (child: PersistedChild, path: string) => PersistedChild,
): PersistedState => {
  const visitChildren = (children: readonly PersistedChild[], prefix: string): readonly PersistedChild[] =>
    children.map((stored) => {
      const child = change(stored, prefix + stored.id);
      const machine = machineSnapshotOf(child);
      if (machine === undefined) return child;
      const nested = nestChildren(visitChildren(childrenOf(child), `${prefix}${stored.id}/`));
      return { ...child, snapshot: { ...machine, children: nested } };
    });
  return {
    ...state,
    invoked: visitChildren(state.invoked, ''),
    ...(state.finished && { finished: visitChildren(state.finished, '') }),
  };
};

/** Crash marks and dead letters represent a running task as an event with this type prefix. */
export const taskEventPrefix = 'invoke.';

/**
 * Marks the selected tasks as failed. They run again only if their dead letter, whose event type is `letter`, is
 * resent.
 */
export const withTasksMarkedFailed = (
  state: PersistedState,
  predicate: (work: PersistedChild, path: string) => boolean,
  letter: string,
): PersistedState =>
  mapDescendants(state, (child, path) => {
    if (!isRunningTask(child) || !predicate(child, path)) return child;
    // A failed task is not restarted, so it needs no snapshot.
    const { snapshot, ...rest } = child;
    const { input } = (snapshot ?? {}) as { readonly input?: unknown };
    return {
      ...rest,
      hasFailed: true,
      failure: { letter, isIncomplete: true, hasInput: snapshot !== undefined, input },
    };
  });

/**
 * Removes the matching timers and records them as completed (`spent`), so that the next restore does not mistake them
 * for newly declared timers.
 */
export const withoutTimers = (
  state: PersistedState,
  predicate: (timer: DelayedEvent, from: readonly string[]) => boolean,
): PersistedState => {
  const removedTimers = collectTimers(state).filter((timer) => predicate(timer, timer.from));
  const markTimersCompleted = <T extends Pick<PersistedState, 'spent'>>(machine: T, path: string): T => {
    const ownTimers = removedTimers.flatMap(({ id, origin, from }) =>
      origin && from.join('/') === path ? { id, origin } : [],
    );
    return ownTimers.length === 0 ? machine : { ...machine, spent: [...(machine.spent ?? []), ...ownTimers] };
  };
  const remaining = mapTimers(state, (timer, from) => (predicate(timer, from) ? undefined : timer));
  return mapDescendants(markTimersCompleted(remaining, ''), (child, path) => {
    const machine = machineSnapshotOf(child);
    return machine === undefined ? child : { ...child, snapshot: markTimersCompleted(machine, path) };
  });
};

/** All timers of a state, each with its sender and its target. */
export const collectTimers = ({
  delayed,
  invoked,
  timers = [],
}: PersistedState): NonNullable<PersistedState['timers']> => [
  ...delayed.map((timer) => ({ ...timer, from: [], to: [] })),
  ...invoked.flatMap(({ id, delayed: ownTimers = [] }) =>
    ownTimers.map((timer) => ({ ...timer, from: [id], to: [id] })),
  ),
  ...timers,
];

/** Changes each timer, or removes it if `change` returns undefined. */
export const mapTimers = (
  state: PersistedState,
  change: <T extends DelayedEvent>(timer: T, from: readonly string[]) => T | undefined,
): PersistedState => {
  const mapTimerList = <T extends DelayedEvent>(timers: readonly T[], from: readonly string[]): T[] =>
    timers.flatMap((timer) => change(timer, from) ?? []);
  return {
    ...state,
    delayed: mapTimerList(state.delayed, []),
    invoked: state.invoked.map((child) =>
      child.delayed ? { ...child, delayed: mapTimerList(child.delayed, [child.id]) } : child,
    ),
    ...(state.timers && { timers: state.timers.flatMap((timer) => change(timer, timer.from) ?? []) }),
  };
};
