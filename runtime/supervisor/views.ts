/** Read-only views of a supervisor: its phase, its children, and the blast radius of a child's failure. */
import type { Supervision, TreeNode } from '../../protocol/supervisor/verbs.ts';
import type { ChildHandle } from '../core/child/child.ts';
import { describeLoop } from '../core/child/crashSeries.ts';
import { describeExit, type ExitReason } from '../core/child/exitReason.ts';
import type { MachineView } from '../core/machine/view.ts';
import { createMachine } from '../core/machine/xstate.ts';
import type { TakenTransition } from '../core/machine/xstatePrivate.ts';
import type { Child, ParentSupervisor } from './child.ts';
import type { ExitPrediction } from './explain.ts';
import type { ChildState, SupervisorAction, SupervisorPhase } from './model.ts';
import { remainingRestartsOf, type SupervisorState } from './state.ts';
import { type ChildDefinition, childNameOf, subtreeNamesOf } from './tree.ts';

// ── Phase ───────────────────────────────────────────────────────────────────

/**
 * The phases of a supervisor as a statechart, for visualisation only. It is never run: `decide` makes all decisions.
 */
export const supervisorMachine = createMachine({
  id: 'supervisor',
  description:
    'Shows the phases of a supervisor, which starts, restarts and stops its children. This chart is only a view: a pure function makes the decisions.',
  initial: 'starting',
  on: {
    /** A child has started or exited, a timer has fired, or a command has arrived. */
    'supervisor.input': { actions: ['decide', 'act'] },
  },
  states: {
    starting: {
      description: 'Starts the children in order. If one fails to start, the supervisor exits.',
      tags: 'busy',
      always: [
        { guard: 'isRunning', target: 'running' },
        { guard: 'isRestarting', target: 'restarting' },
        { guard: 'isStopping', target: 'stopping' },
        { guard: 'isStopped', target: 'stopped' },
      ],
    },
    running: {
      description: 'All children that should be running are running.',
      tags: 'healthy',
      always: [
        { guard: 'isRestarting', target: 'restarting' },
        { guard: 'isStopping', target: 'stopping' },
        { guard: 'isStopped', target: 'stopped' },
      ],
    },
    restarting: {
      description: 'Stops and starts children after a failure or a command. The supervisor still accepts commands.',
      tags: 'busy',
      always: [
        { guard: 'isRunning', target: 'running' },
        { guard: 'isStopping', target: 'stopping' },
        { guard: 'isStopped', target: 'stopped' },
      ],
    },
    stopping: {
      description: 'Stops the children in reverse order (in parallel if dynamic), each within its shutdown timeout.',
      tags: 'busy',
      always: { guard: 'isStopped', target: 'stopped' },
    },
    stopped: {
      description: 'All children have exited.',
      tags: 'over',
      type: 'final',
    },
  },
});

/** The context that a supervisor shows to inspectors: its state and its latest actions. */
export interface SupervisorContext {
  readonly state: Omit<SupervisorState, 'children'> & { readonly children: readonly ChildState[] };
  readonly actions: readonly SupervisorAction[];
}

/** Presents a supervisor's state as a snapshot of `supervisorMachine`. */
export const toSupervisorView = (state: SupervisorState, actions: readonly SupervisorAction[] = []): MachineView => {
  const { phase, children, restartTimes } = state;
  const context: SupervisorContext = {
    state: { ...state, children: [...children], restartTimes: [...restartTimes] },
    actions,
  };
  const tags = new Set(supervisorMachine.states[phase]?.tags);
  return { status: phase === 'stopped' ? 'done' : 'active', value: phase, context, tags, error: undefined };
};

/** Returns the transitions of `supervisorMachine` that correspond to one input. */
export const transitionsBetween = (before: SupervisorPhase, after: SupervisorPhase): readonly TakenTransition[] => [
  { from: '', to: [], event: 'supervisor.input' },
  ...(before === after ? [] : [{ from: before, to: [after], event: '' }]),
];

// ── Children ────────────────────────────────────────────────────────────────

/** A running child that has children of its own. */
type ParentHandle = ChildHandle & { children(): TreeNode[]; readonly state: SupervisorState };
const hasChildren = (handle: ChildHandle | undefined): handle is ParentHandle =>
  handle !== undefined && 'children' in handle;

export const restartCountOf = (state: ChildState, child: Child): number =>
  child.earlierRestarts + state.restarts + child.machineRestarts;

/** Describes a child as a tree node. `nowMs` is monotonic time. */
export const toTreeNode = (state: ChildState, child: Child, nowMs: number): TreeNode => {
  const { incarnation, upSinceMs } = state;
  const lastExit = child.lastMachineCrash ?? state.lastExit;
  const { definition, escalation, mailbox } = child;
  const handle = child.current?.unit;
  const view = handle?.view();
  const value = child.recorder.findNestedValue(view?.state);
  return {
    id: child.id,
    actor: definitionNameOf(definition),
    ...(view?.label !== undefined && { label: view.label }),
    state: view?.state ?? '',
    ...(value !== undefined && { value }),
    status: childStatusOf(state),
    restarts: restartCountOf(state, child),
    incarnation,
    mailbox: mailbox.depth + (view?.mailbox ?? 0),
    ...(mailbox.depth > 0 && { oldestMs: Math.round(mailbox.oldestAgeMs) }),
    ...(mailbox.deliveredCount > 0 && { messages: mailbox.deliveredCount }),
    uptimeMs: upSinceMs === undefined ? 0 : Math.round(nowMs - upSinceMs),
    isolation: view?.isolation ?? (definition.kind === 'program' ? 'process' : state.isolation),
    pid: view?.pid ?? null,
    ...(lastExit === undefined ? {} : { lastExit: { type: lastExit.type, detail: describeExit(lastExit) } }),
    ...(lastExit?.type === 'killed' && child.killedBy !== undefined && { killedBy: child.killedBy }),
    ...(escalation && {
      escalation: { count: escalation.count, detail: escalation.detail, agoMs: Math.round(nowMs - escalation.atMs) },
    }),
    ...(state.wanted && describeLoop(child.crashSeries, nowMs)),
    ...(view?.dataLoss !== undefined && { dataLoss: view.dataLoss }),
    ...(view?.postponedMove !== undefined && { postponedMove: view.postponedMove }),
    ...(view?.stalledMs !== undefined && { stalledMs: view.stalledMs }),
    ...(definition.kind === 'program' && definition.definition.isPool && { isPool: true }),
    ...(handle === undefined && describePendingRestart(child, lastExit)),
    ...(definition.kind === 'program' && definition.definition.hasKeys && { hasKeys: true }),
    ...(child.storageId !== undefined && { storageId: child.storageId }),
    ...(definition.kind === 'program' && definition.definition.isSingleton && { isSingleton: true }),
    ...(hasChildren(handle) && { supervision: supervisionOf(handle.state, nowMs) }),
    children: hasChildren(handle) ? handle.children() : stoppedChildren(definition, child.directory),
  };
};

/** Describes a supervisor's strategy and restart budget. `nowMs` is monotonic time. */
export const supervisionOf = (state: SupervisorState, nowMs: number): Supervision => {
  const { strategy, intensity, periodMs } = state.rules;
  const remaining = remainingRestartsOf(state, nowMs);
  return { strategy, ...(!isUnlimited(remaining) && { budget: { intensity, periodMs, remaining } }) };
};

/** Describes a child that is not running: its last state, and when it restarts. */
const describePendingRestart = ({ startsInMs }: Child, lastExit: ExitReason | undefined): Partial<TreeNode> => {
  const lastState = lastExit !== undefined && 'at' in lastExit ? lastExit.at?.state : undefined;
  return { ...(lastState && { lastState }), ...(startsInMs !== undefined && { startsInMs }) };
};

/** Lists the children of a stopped supervisor, so that they are reported as stopped rather than unknown. */
const stoppedChildren = (supervisor: ChildDefinition, directory: Child['directory']): TreeNode[] => {
  if (supervisor.kind !== 'supervisor') return [];
  const { earlierRestarts, idOf } = directory;
  return supervisor.definition.children.map((child) => ({
    id: idOf(childNameOf(child)),
    actor: definitionNameOf(child),
    state: '',
    status: 'stopped',
    restarts: earlierRestarts.get(idOf(childNameOf(child))) ?? 0,
    incarnation: 0,
    mailbox: 0,
    uptimeMs: 0,
    isolation: child.options.isolation ?? (child.kind === 'program' ? 'process' : 'inline'),
    pid: null,
    children: stoppedChildren(child, directory),
  }));
};

export const definitionNameOf = ({ kind, definition }: ChildDefinition): string =>
  kind === 'supervisor' ? 'supervisor' : definition.name;

/** Summarises a child's status in one word. */
export const childStatusOf = ({ status, wanted, lastExit }: ChildState): TreeNode['status'] => {
  switch (status) {
    case 'up':
      return 'running';
    case 'waiting':
      return 'restarting';
    case 'starting':
    case 'stopping':
      return status;
    case 'down':
      if (wanted) return 'starting';
      return lastExit?.type === 'error' ? 'failed' : 'stopped';
  }
};

/** One entry in the result of `whichChildren`. */
export interface ChildSummary {
  /** The child's full id. */
  readonly id: string;
  /** The child's name. */
  readonly name: string;
  /** Whether the child is a supervisor. As in OTP, every other child is a worker. */
  readonly kind: 'worker' | 'supervisor';
  /** The child's current status. */
  readonly status: TreeNode['status'];
  /** The number of the child's incarnation, which increases with each start. */
  readonly incarnation: number;
}

/** Lists the children in reverse start order (OTP `which_children`). */
export const whichChildren = ({ state, directory }: ParentSupervisor): readonly ChildSummary[] =>
  [...state.children]
    .map((child) => ({
      id: directory.idOf(child.rules.id),
      name: child.rules.id,
      kind: child.rules.kind,
      status: childStatusOf(child),
      incarnation: child.incarnation,
    }))
    .reverse();

/** The result of `countChildren` (OTP `count_children`). */
export interface ChildCounts {
  /** The number of children, running or not. */
  readonly specs: number;
  /** The number of children that are starting, up or stopping. */
  readonly active: number;
  /** The number of children that are supervisors. */
  readonly supervisors: number;
  /** The number of children that are not supervisors. */
  readonly workers: number;
}

export const countChildren = ({ children }: SupervisorState): ChildCounts => {
  const { size, counts } = children;
  let supervisors = 0;
  for (const { rules } of children) if (rules.kind === 'supervisor') supervisors++;
  return { specs: size, active: counts.running, supervisors, workers: size - supervisors };
};

// ── Explaining a failure ────────────────────────────────────────────────────

/** The predicted consequences of a child's failure, as returned by `explain`. */
export interface BlastRadius {
  /** The id of the child whose crash is predicted. */
  readonly id: string;
  /**
   * The children that would restart and their descendants, in start order. This includes the failed child if it would
   * restart.
   */
  readonly restarts: readonly string[];
  /** The children that would stop and stay down, in stop order. */
  readonly stops: readonly string[];
  /** Whether the child's supervisor would exit and escalate to its own supervisor. */
  readonly escalates: boolean;
  /** The number of restarts that the supervisor has left before it escalates. */
  readonly remaining: number;
  /** A summary in one sentence. */
  readonly text: string;
}

/**
 * A restart budget of at least this size is shown as unlimited, because backoff keeps a child from exhausting it within
 * one period.
 */
const unlimitedRestartsThreshold = 1_000;

/** Returns whether so many restarts remain that the supervisor never escalates in practice. */
export const isUnlimited = (remainingRestarts: number): boolean => remainingRestarts >= unlimitedRestartsThreshold;

const noEffect: ExitPrediction = { restarts: [], stops: [], exit: undefined, remainingRestarts: 0 };

/** Predicts what would restart and stop if a child exited now, following escalations up to the root. */
export const blastRadius = (child: Child, reason?: ExitReason): BlastRadius => {
  const prediction = child.supervisor.explain(child.name, reason) ?? noEffect;
  const { exit, remainingRestarts } = prediction;
  const escalates = exit !== undefined;
  const parent = escalates ? findParentEntry(child) : undefined;
  if (escalates && parent === undefined) return wholeTreeBlastRadius(child, prediction);
  const { restarts, stops } = parent === undefined ? withDescendants(child, prediction) : blastRadius(parent, exit);
  return {
    id: child.id,
    restarts,
    stops,
    escalates,
    remaining: remainingRestarts,
    text: summarizeBlastRadius(child, prediction, restarts, stops),
  };
};

/** Returns the entry that represents this child's supervisor one level up in the tree, or undefined for the root. */
export const findParentEntry = ({ supervisor, directory }: Child): Child | undefined => {
  const entry = directory.children.get(supervisor.id);
  return entry?.current?.unit === supervisor ? entry : undefined;
};

/** Describes the case in which the root supervisor escalates, so that the whole tree stops. */
const wholeTreeBlastRadius = (
  { id, supervisor, directory }: Child,
  { remainingRestarts }: ExitPrediction,
): BlastRadius => {
  const stops = [...supervisor.definition.children.flatMap(subtreeNamesOf).map(directory.idOf)].reverse();
  const text = `${id} would stop the whole tree: its supervisor is the root.`;
  return { id, restarts: [], stops, escalates: true, remaining: remainingRestarts, text };
};

/** Returns the ids of the affected children and their descendants. */
const withDescendants = (
  { supervisor, directory }: Child,
  { restarts, stops }: ExitPrediction,
): Pick<BlastRadius, 'restarts' | 'stops'> => {
  const subtreeIds = (name: string): string[] => {
    const spec = supervisor.childSpec(name);
    return (spec === undefined ? [name] : subtreeNamesOf(spec)).map(directory.idOf);
  };
  const restartedNames = new Set(restarts);
  return {
    restarts: restarts.flatMap(subtreeIds),
    stops: stops.filter((name) => !restartedNames.has(name)).flatMap((name) => subtreeIds(name).reverse()),
  };
};

const summarizeBlastRadius = (
  child: Child,
  { exit, remainingRestarts }: ExitPrediction,
  restarts: readonly string[],
  stops: readonly string[],
): string => {
  const { id, supervisor } = child;
  if (restarts.length + stops.length === 0 && child.current === undefined) return describeStopped(child);
  const otherRestartIds = restarts.filter((otherId) => otherId !== id);
  const stoppedIds = stops.filter((otherId) => otherId !== id);
  const outcomeText = restarts.includes(id) ? `${id} would restart` : `${id} would stay down`;
  const parts = [
    exit === undefined ? outcomeText : `${outcomeText}, because ${supervisor.id} would give up`,
    otherRestartIds.length > 0 ? `${otherRestartIds.join(', ')} would also restart` : '',
    stoppedIds.length > 0 ? `${stoppedIds.join(', ')} would stop permanently` : '',
    exit !== undefined || restarts.length === 0 ? '' : describeRestartBudget(supervisor.id, remainingRestarts),
  ];
  return `${parts.filter((part) => part !== '').join('; ')}.`;
};

const describeRestartBudget = (supervisor: string, remainingRestarts: number): string => {
  if (isUnlimited(remainingRestarts)) return `${supervisor} has no restart limit`;
  return `${supervisor} has ${remainingRestarts} ${remainingRestarts === 1 ? 'restart' : 'restarts'} left`;
};

/** Describes a child that is not running. */
const describeStopped = ({ id, name, supervisor }: Child): string => {
  const state = supervisor.state.children.get(name);
  const status = state && childStatusOf(state);
  return status === 'restarting' || status === 'starting'
    ? `${id} is not running: it is about to be started.`
    : `${id} is down, and stays down until it is started manually.`;
};
