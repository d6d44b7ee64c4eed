/**
 * Pure functions over the tree of actors in a stored state.
 *
 * A child is either *state* or *work*. A child machine and a `fromTransition` actor are state: they continue from their
 * snapshot. A promise, a callback, an observable, a task and an activity are work: a restart interrupts them.
 */
import type { DelayedEvent, InvokedWork, PersistedState } from '../../core/persistedState.ts';

/** The snapshot of a child machine, in XState's persisted format. */
export interface ChildMachineSnapshot {
  readonly status: string;
  readonly value: unknown;
  readonly context?: unknown;
  readonly output?: unknown;
  readonly entryOrder?: readonly string[];
  readonly historyValue?: Readonly<Record<string, readonly { readonly id: string }[]>>;
  readonly children: Readonly<Record<string, NestedChild>>;
}

type NestedChild = Omit<InvokedWork, 'id' | 'source'> & { readonly src: string };

export const machineSnapshotOf = ({ snapshot }: InvokedWork): ChildMachineSnapshot | undefined =>
  typeof snapshot === 'object' && snapshot !== null && 'children' in snapshot && 'value' in snapshot
    ? (snapshot as ChildMachineSnapshot)
    : undefined;

export const nestChildren = (children: readonly InvokedWork[]): ChildMachineSnapshot['children'] =>
  Object.fromEntries(children.map(({ id, source, ...rest }) => [id, { src: source, ...rest }]));

export const childrenOf = (child: InvokedWork): readonly InvokedWork[] =>
  Object.entries(machineSnapshotOf(child)?.children ?? {}).map(([id, { src, ...rest }]) => ({
    ...rest,
    id,
    source: typeof src === 'string' ? src : '',
  }));

export const hasFinished = ({ snapshot }: InvokedWork): boolean =>
  ((snapshot as { readonly status?: string } | undefined)?.status ?? 'active') !== 'active';

/** A child without a snapshot counts as work, because it can only be started again. */
export const isRunningTask = (child: InvokedWork): boolean =>
  !hasFinished(child) && child.isPassive !== true && machineSnapshotOf(child) === undefined;

const collectRunningTasks = (children: readonly InvokedWork[]): readonly InvokedWork[] =>
  children.flatMap((child) => (isRunningTask(child) ? [child] : collectRunningTasks(childrenOf(child))));

/** The work that was running, at any depth. */
export const runningTasksOf = ({ invoked }: PersistedState): readonly InvokedWork[] => collectRunningTasks(invoked);

/** Marks the chosen work as failed, so that it does not run again. */
export const withTasksMarkedFailed = (
  state: PersistedState,
  isChosen: (work: InvokedWork) => boolean,
): PersistedState => {
  const mark = (child: InvokedWork): InvokedWork => {
    // Without a snapshot, earlier releases do not run it again either.
    const { snapshot: _, ...rest } = child;
    if (isRunningTask(child)) return isChosen(child) ? { ...rest, hasFailed: true } : child;
    const machine = machineSnapshotOf(child);
    return machine ? { ...rest, snapshot: { ...machine, children: nestChildren(childrenOf(child).map(mark)) } } : child;
  };
  return { ...state, invoked: state.invoked.map(mark) };
};

/** All timers of a state, each with its sender and its target. */
export const collectTimers = ({
  delayed,
  invoked,
  timers = [],
}: PersistedState): NonNullable<PersistedState['timers']> => [
  ...delayed.map((timer) => ({ ...timer, from: [], to: [] })),
  ...invoked.flatMap(({ id, delayed: own = [] }) => own.map((timer) => ({ ...timer, from: [id], to: [id] }))),
  ...timers,
];

/** Changes each timer, or removes it if `change` returns undefined. */
export const mapTimers = (
  state: PersistedState,
  change: <T extends DelayedEvent>(timer: T) => T | undefined,
): PersistedState => {
  const changed = <T extends DelayedEvent>(timers: readonly T[]): T[] => timers.flatMap((timer) => change(timer) ?? []);
  return {
    ...state,
    delayed: changed(state.delayed),
    invoked: state.invoked.map((child) => (child.delayed ? { ...child, delayed: changed(child.delayed) } : child)),
    ...(state.timers && { timers: changed(state.timers) }),
  };
};
