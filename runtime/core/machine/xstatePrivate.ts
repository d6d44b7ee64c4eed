/**
 * Every use of XState 5's private API is confined to this file. If a new XState version changes that API,
 * test/runtime/core/machine/xstatePrivate.test.ts shows what broke. This file also runs in the browser.
 */
import type {
  AnyActor,
  AnyActorLogic,
  AnyActorRef,
  AnyActorScope,
  AnyEventObject,
  AnyMachineSnapshot,
  AnyStateMachine,
  AnyTransitionDefinition,
  InspectedMicrostepEvent,
  InspectionEvent,
  Snapshot,
} from 'xstate';

// ── Compatibility ───────────────────────────────────────────────────────────

/** The private XState members that the runtime uses, as property paths starting at an XState actor. */
const internalPaths = [
  '_parent',
  '_processingStatus',
  '_snapshot._nodes',
  '_stop',
  '_syncSnapshot',
  'logic.getTransitionData',
  'logic.idMap',
  'logic.options.maxIterations',
  'logic.root.transitions',
  'system._bookId',
  'system._register',
  'system._relay',
  'system._sendInspectionEvent',
  'system._snapshot._scheduledEvents',
  'system._unregister',
  'system.getSnapshot',
  'system.scheduler.cancel',
  'system.scheduler.schedule',
];

const hasPath = (value: unknown, [name, ...rest]: readonly string[]): boolean =>
  name === undefined || (name in Object(value) && hasPath(Reflect.get(Object(value), name), rest));

/** Returns the paths in `internalPaths` that the installed XState does not provide. */
export const findMissingInternals = (actor: object): readonly string[] =>
  internalPaths.filter((path) => !hasPath(actor, path.split('.')));

// ── Transitions ─────────────────────────────────────────────────────────────

/** A transition that was taken. States are given as dotted paths, such as `paying.card`; the root's path is ''. */
export interface TakenTransition {
  readonly from: string;
  /** Empty if the transition has no target. */
  readonly to: string[];
  /**
   * The event descriptor: an event type, a wildcard, '' for `always`, or XState's internal name for a delay or result.
   */
  readonly event: string;
  /** The zero-based index of the transition, if its state has several for this event. */
  readonly branch?: number;
}

interface InspectedScope {
  readonly self: object;
  readonly system: object;
}

interface InspectedSystem {
  _sendInspectionEvent(event: InspectionEvent): void;
}

/**
 * Runs one macrostep and collects its transitions, including those of `always` and of raised events. XState reports
 * them only to inspectors. `system.inspect` would copy every inspection event, so they are intercepted instead.
 */
export const collectMicrosteps = <T>(
  { self, system }: InspectedScope,
  runTransition: () => T,
): { next: T; taken: readonly TakenTransition[] } => {
  const taken: TakenTransition[] = [];
  const inspectedSystem = system as InspectedSystem;
  const originalSend = inspectedSystem._sendInspectionEvent;
  inspectedSystem._sendInspectionEvent = (event) => {
    if (event.type === '@xstate.microstep' && event.actorRef === self) taken.push(...takenTransitionsOf(event));
    originalSend.call(system, event);
  };
  try {
    return { next: runTransition(), taken };
  } finally {
    inspectedSystem._sendInspectionEvent = originalSend;
  }
};

export const takenTransitionsOf = ({ snapshot, _transitions }: InspectedMicrostepEvent): readonly TakenTransition[] => {
  const activeNodes: readonly unknown[] = (snapshot as AnyMachineSnapshot)._nodes;
  // When transitions of parallel states exclude each other, XState also reports the one that was not taken.
  const isTaken = ({ target = [] }: AnyTransitionDefinition): boolean =>
    _transitions.length === 1 || target.every((node) => node.type === 'history' || activeNodes.includes(node));
  return _transitions.filter(isTaken).map((transition) => {
    const { source, target = [], eventType } = transition;
    const branches = (eventType === '' ? source.always : source.transitions.get(eventType)) ?? [];
    return {
      from: source.path.join('.'),
      to: target.map(({ path }) => path.join('.')),
      event: eventType,
      ...(branches.length > 1 && { branch: branches.indexOf(transition) }),
    };
  });
};

/**
 * Returns whether an active state lists this event type, regardless of guards. XState's internal events always count.
 */
export const isEventHandled = (snapshot: unknown, type: string): boolean =>
  type.startsWith('xstate.') || hasActiveTransition(snapshot, type);

export const hasActiveTransition = (snapshot: unknown, type: string): boolean =>
  (snapshot as AnyMachineSnapshot)._nodes.some(
    ({ transitions }) => transitions.has(type) || hasWildcard(transitions, type),
  );

/** `*` matches every event, `a.*` matches `a` and everything that begins with `a.`. */
const hasWildcard = (transitions: ReadonlyMap<string, unknown>, type: string): boolean => {
  for (const name of transitions.keys()) {
    if (name === '*' || (name.endsWith('.*') && `${type}.`.startsWith(name.slice(0, -1)))) return true;
  }
  return false;
};

// ── States ──────────────────────────────────────────────────────────────────

/** The event of an `after` has the type `xstate.after.<delay>.<state id>`. */
export const afterEventPrefix = 'xstate.after.';

export const activeStatesOf = ({ _nodes }: AnyMachineSnapshot): AnyMachineSnapshot['_nodes'] => _nodes;

export interface Invocation {
  readonly src: string;
  readonly input?: unknown;
  readonly systemId?: string | undefined;
  readonly onSnapshot?: unknown;
}

/** Returns the `invoke` with this id from the active states. */
export const findActiveInvocation = ({ _nodes }: AnyMachineSnapshot, id: string): Invocation | undefined =>
  _nodes.flatMap(({ invoke }) => invoke).find((invocation) => invocation.id === id) as Invocation | undefined;

/** Returns whether an active state invoked this child. Otherwise it was spawned. */
export const isInvokedChild = (snapshot: AnyMachineSnapshot, id: string): boolean =>
  findActiveInvocation(snapshot, id) !== undefined;

/** The event with which XState reports the failure of a child to its parent. */
export const createErrorEvent = (id: string, error: unknown) => ({
  type: `xstate.error.actor.${id}`,
  error,
  actorId: id,
});

/** Returns whether an active state has an unguarded `onError` for this child. */
export const hasUnguardedOnError = ({ _nodes }: AnyMachineSnapshot, id: string): boolean =>
  _nodes.some(({ transitions }) => transitions.get(`xstate.error.actor.${id}`)?.some(({ guard }) => !guard));

/** Receives whether XState has selected a transition for an event. */
export interface Selection {
  readonly event: AnyEventObject | undefined;
  hasTransition: boolean | undefined;
}

let awaitedSelection: Selection | undefined;

/** Fills in `selection` when its event is next sent to a machine. Pass `undefined` to stop waiting. */
export const awaitSelection = (selection: Selection | undefined): void => {
  awaitedSelection = selection;
};

let selectionCount = 0;

/** Returns a counter that increases whenever an event selects a transition of a root machine. */
export const countSelections = (): number => selectionCount;

/** Makes a machine serve `awaitSelection` and `countSelections`, so that no guard has to run a second time. */
export const reportSelections = (machine: AnyStateMachine): void => {
  const selectTransitions = machine.getTransitionData.bind(machine);
  machine.getTransitionData = (snapshot, event) => {
    const selection = awaitedSelection;
    const transitions = selectTransitions(snapshot, event);
    if (transitions.length > 0) selectionCount++;
    if (selection !== undefined && selection.event === event) selection.hasTransition ??= transitions.length > 0;
    return transitions;
  };
};

/** Returns whether the event would take a transition now. Unlike `can`, this counts one that does nothing. */
export const selectsTransition = (snapshot: AnyMachineSnapshot, event: AnyEventObject): boolean =>
  snapshot.machine.getTransitionData(snapshot, event).length > 0;

/** Returns whether an error handler would handle this event now. A catch-all `*` transition does not count. */
export const handlesErrorEvent = (snapshot: AnyMachineSnapshot, event: AnyEventObject): boolean =>
  (snapshot.machine.getTransitionData(snapshot, event) as AnyTransitionDefinition[]).some(
    ({ eventType }) => eventType !== '*',
  );

/**
 * The ids of the active states in the order in which they were entered; undefined without parallel regions. XState takes the
 * `always` transitions of parallel regions in this order, and does not persist it.
 */
export const entryOrderOf = ({ _nodes }: AnyMachineSnapshot): readonly string[] | undefined =>
  _nodes.some(({ type }) => type === 'parallel') ? _nodes.map(({ id }) => id) : undefined;

export const restoreEntryOrder = ({ _nodes }: AnyMachineSnapshot, order: readonly string[] | undefined): void => {
  if (order !== undefined) _nodes.sort((a, b) => order.indexOf(a.id) - order.indexOf(b.id));
};

/** Returns the branches of a state's `onDone`. */
export const doneTransitionsOf = ({ id, transitions }: AnyStateMachine['root']): readonly AnyTransitionDefinition[] =>
  transitions.get(`xstate.done.state.${id}`) ?? [];

/** Returns the guards that an `and`, `or` or `not` combines. Other guards have none. */
export const operandsOf = (guard: unknown): readonly unknown[] =>
  (guard as { readonly guards?: readonly unknown[] } | undefined)?.guards ?? [];

/** Applies `map` to the application's functions in a guard. A guard that is only a name stays as it is. */
export const mapGuard = <T>(guard: T, map: (predicate: () => unknown) => unknown): T => {
  if (typeof guard !== 'function') return guard;
  if (!('check' in guard)) return map(guard as () => unknown) as T;
  return Object.assign(guard.bind(undefined), guard, { guards: operandsOf(guard).map((part) => mapGuard(part, map)) });
};

/** Evaluates a guard that `and`, `or` or `not` has created, without taking a transition. */
export const evaluateBuiltInGuard = (guard: object, snapshot: AnyMachineSnapshot, event: AnyEventObject): boolean =>
  (guard as { check(...args: readonly object[]): boolean }).check(
    snapshot,
    { context: snapshot.context, event },
    guard,
  );

/** Returns whether the machine has a state with this id. */
export const hasStateId = (machine: AnyStateMachine, id: string): boolean =>
  (machine as unknown as { readonly idMap: ReadonlyMap<string, unknown> }).idMap.has(id);

/** A scheduled event. XState creates a new object each time it schedules one. */
export type DelayedSend = ReturnType<AnyActor['system']['getSnapshot']>['_scheduledEvents'][string];

type DelayedSendTable = Record<string, DelayedSend>;

/** V8 sorts a large object's fields whenever it lists them, which takes a hundred times as long as listing a map. */
const mirroredSendsMin = 64;
const mirrorSymbol = Symbol('mirror');

interface MirroredSnapshot {
  _scheduledEvents: DelayedSendTable;
  [mirrorSymbol]?: ReadonlyMap<string, DelayedSend>;
}

/** Keeps a map equal to XState's table of scheduled events. */
const mirrorDelayedSends = (snapshot: MirroredSnapshot): void => {
  const mirror = new Map(Object.entries(snapshot._scheduledEvents));
  snapshot[mirrorSymbol] = mirror;
  snapshot._scheduledEvents = new Proxy(snapshot._scheduledEvents, {
    set: (table, id: string, send: DelayedSend) => {
      mirror.set(id, send);
      return Reflect.set(table, id, send);
    },
    deleteProperty: (table, id: string) => {
      mirror.delete(id);
      return Reflect.deleteProperty(table, id);
    },
  });
};

/** Returns the scheduled events in this actor's system. `system.getSnapshot()` would first copy their table. */
export const delayedSendsOf = (actor: AnyActor): readonly DelayedSend[] => {
  const snapshot: MirroredSnapshot = systemOf(actor)._snapshot;
  const mirror = snapshot[mirrorSymbol];
  if (mirror !== undefined) return Array.from(mirror.values());
  const sends = Object.values(snapshot._scheduledEvents);
  if (sends.length >= mirroredSendsMin) mirrorDelayedSends(snapshot);
  return sends;
};

/** Schedules a delayed event that `source` can cancel by its id, as if `source` had sent it now. */
export const sendLater = (
  source: AnyActorRef,
  target: AnyActorRef,
  event: AnyEventObject,
  delayMs: number,
  id: string,
): void => source.system.scheduler.schedule(source, target, event, delayMs, id);

const scheduleSymbol = Symbol('schedule');
type Scheduler = AnyActor['system']['scheduler'];
type ReplacingScheduler = Scheduler & { readonly [scheduleSymbol]: Scheduler['schedule'] };

function cancelAndSchedule(this: ReplacingScheduler, ...args: Parameters<Scheduler['schedule']>): void {
  const [source, , , , id] = args;
  if (id !== undefined) this.cancel(source, id);
  this[scheduleSymbol](...args);
}

/**
 * Makes a timer cancel its sender's pending timer with the same id. XState would run both but list only the later one,
 * and would unlist that one too when the earlier one fires. A timer that is not listed cannot be saved.
 */
export const replaceTimersById = ({ system: { scheduler } }: AnyActor): void => {
  Object.assign(scheduler, { [scheduleSymbol]: scheduler.schedule, schedule: cancelAndSchedule });
};

/** Returns a state node's transitions of every kind. */
export const transitionsOf = (
  node: AnyStateMachine['root'],
): readonly Pick<AnyTransitionDefinition, 'actions' | 'guard'>[] => [
  node.initial,
  ...(node.always ?? []),
  ...[...node.transitions.values()].flat(),
];

/**
 * Replaces a state node's inline actions, guards and `invoke` logic. It mutates the node, so pass only nodes of a
 * machine copied with `provide`.
 */
export const replaceInlineParts = (
  node: AnyStateMachine['root'],
  mapAction: <T>(action: T) => T,
  mapLogic: <T>(logic: T) => T,
  mapInlineGuard: <T>(guard: T) => T,
): void => {
  node.entry = node.entry.map(mapAction);
  node.exit = node.exit.map(mapAction);
  for (const transition of transitionsOf(node)) {
    transition.actions = transition.actions.map(mapAction);
    if (transition.guard !== undefined) transition.guard = mapInlineGuard(transition.guard);
  }
  const { invoke } = node.config;
  // The copy shares its `config` with the original machine, so that object is replaced instead of changed.
  if (invoke !== undefined)
    node.config = { ...node.config, invoke: [invoke].flat().map((item) => ({ ...item, src: mapLogic(item.src) })) };
};

// ── Child actors ────────────────────────────────────────────────────────────

interface ActorInternals {
  logic: AnyActorLogic;
  _snapshot: Snapshot<unknown>;
  _syncSnapshot: boolean | undefined;
  /** 0: not started, 1: running, 2: stopped. */
  readonly _processingStatus: number;
  _stop(): void;
}
const internalsOf = (actor: AnyActorRef): ActorInternals => actor as unknown as ActorInternals;
const stoppedStatus = 2;

/**
 * Returns whether a value is an actor ref. XState checks only for these three fields, but plain data may have them too,
 * so `send` must also be a function.
 */
export const isActorRef = (value: object): value is AnyActorRef =>
  'sessionId' in value && 'ref' in value && 'send' in value && typeof value.send === 'function';

export const logicOf = (actor: AnyActorRef): AnyActorLogic => internalsOf(actor).logic;

/** Whether an actor has finished or was stopped. The snapshot of one that had never started does not show that. */
export const hasStopped = (actor: AnyActorRef): boolean => internalsOf(actor)._processingStatus === stoppedStatus;

export const parentActorOf = (actor: AnyActorRef): AnyActorRef | undefined => actor._parent;

/** XState's own actions are functions that keep the user's arguments in these properties. */
export interface BuiltInAction {
  readonly type: string;
  /** The argument of `assign`: an object or a function. */
  readonly assignment?: object;
  /** The event of `raise` or `sendTo`. */
  readonly event?: unknown;
  /** The delay of `raise` or `sendTo`. */
  readonly delay?: unknown;
  /** The logic of `spawnChild`, or its name. */
  readonly src?: unknown;
  readonly id?: unknown;
  /** The callback of `enqueueActions`. */
  readonly collect?: (args: { readonly check: (guard: unknown) => boolean }, params: unknown) => unknown;
  /** Returns the next snapshot, the parameters for the action's effect, and the actions that it has enqueued. */
  readonly resolve: (
    scope: unknown,
    snapshot: AnyMachineSnapshot,
    ...args: readonly unknown[]
  ) => [AnyMachineSnapshot, unknown, (readonly unknown[] | undefined)?];
}

export const builtInActionOf = (action: unknown): BuiltInAction | undefined =>
  typeof action === 'function' && 'resolve' in action ? (action as unknown as BuiltInAction) : undefined;

const isPromiseLogicCache = new WeakMap<AnyActorLogic, boolean>();

/**
 * Whether `fromPromise` created this logic. XState does not tag its logic objects, so this probes the behaviour: only
 * promise logic finishes when it receives a resolve event.
 */
export const isPromiseLogic = (logic: AnyActorLogic): boolean => {
  if (!isPromiseLogicCache.has(logic)) isPromiseLogicCache.set(logic, finishesOnResolve(logic));
  return isPromiseLogicCache.get(logic) === true;
};

const finishesOnResolve = (logic: AnyActorLogic): boolean => {
  try {
    return (
      logic.transition({ status: 'active' }, { type: 'xstate.promise.resolve' }, { self: {} } as never).status ===
      'done'
    );
  } catch {
    // Callback logic throws when it is probed with a fake actor. Promise logic never does.
    return false;
  }
};

/** Whether `fromPromise` sent this event to itself because its promise has settled. */
export const isPromiseResult = (event: AnyEventObject | undefined): boolean =>
  event?.type.startsWith('xstate.promise.') === true;

/** The event with which `fromPromise` fails. */
export const createRejectionEvent = (error: unknown): AnyEventObject => ({
  type: 'xstate.promise.reject',
  data: error,
});

const withOverrides = <T extends object>(target: T, overrides: Readonly<Record<PropertyKey, unknown>>): T =>
  new Proxy(target, {
    get: (_, name) => (Object.hasOwn(overrides, name) ? overrides[name] : Reflect.get(target, name)),
  });

/**
 * Starts promise logic so that stopping its actor neither aborts it nor discards its result. XState does both through
 * `self` and `system`, so the logic gets proxies of them. `run.task` is the actor that currently waits for the result.
 */
export const startDetachedPromise = (
  logic: AnyActorLogic,
  snapshot: Snapshot<unknown>,
  actorScope: AnyActorScope,
  run: { readonly task: AnyActorRef; abort: () => void; onResult(event: AnyEventObject): void },
): void => {
  const self = withOverrides(actorScope.self, { getSnapshot: () => snapshot });
  const relay: Relay = (source, target, event) => {
    if (target !== self) return systemOf(self)._relay(source, target, event);
    run.abort = () => {};
    run.onResult(event);
  };
  const system = withOverrides(actorScope.system, { _relay: relay, get: (id: string) => run.task.system.get(id) });
  const scope = { ...actorScope, self, system };
  run.abort = () => logic.transition(snapshot, { type: 'xstate.stop' }, scope);
  logic.start?.(snapshot, scope);
};

export const isObservableSnapshot = (snapshot: object): boolean => '_subscription' in snapshot;

/** Whether a child reports its snapshots to its parent, for `onSnapshot`. */
export const syncsSnapshots = (child: AnyActorRef): boolean => internalsOf(child)._syncSnapshot === true;

/**
 * Enables snapshot reports for a child that has already started. Enabling them earlier would report the restored
 * snapshot twice.
 */
export const resumeSnapshotSync = (child: AnyActorRef): void => {
  internalsOf(child)._syncSnapshot = true;
  const next = (snapshot: Snapshot<unknown>): void => {
    const event = { type: `xstate.snapshot.${child.id}`, snapshot };
    if (snapshot.status === 'active') sendToParent(child, event);
  };
  // XState reports the error of a child to its parent. Without a handler here it would also throw it as an uncaught error.
  child.subscribe({ next, error: () => {} });
};

/** Stops a child, started or not, and sets fields of its last snapshot. Its parent gets no event. */
export const stopChildSilently = (
  child: AnyActorRef,
  outcome: { readonly status?: string; readonly error?: unknown },
): void => {
  const unregister = (actor: AnyActorRef): void => {
    for (const descendant of Object.values(actor.getSnapshot().children ?? {}))
      if (descendant) unregister(descendant as AnyActorRef);
    systemOf(actor)._unregister(actor);
  };
  unregister(child);
  const internals = internalsOf(child);
  internals._stop();
  internals._snapshot = { ...internals._snapshot, ...outcome } as Snapshot<unknown>;
};

// ── Actor systems ───────────────────────────────────────────────────────────

interface SystemInternals {
  readonly _snapshot: ReturnType<AnyActor['system']['getSnapshot']>;
  _bookId: () => string;
  _register: (sessionId: string, actor: AnyActorRef) => string;
  _unregister: (actor: AnyActorRef) => void;
  _relay: Relay;
}
const systemOf = ({ system }: AnyActorRef): SystemInternals => system as unknown as SystemInternals;

/**
 * Prevents XState from reusing the ids of restored children. It generates ids for unnamed children from a counter that
 * restarts at zero in each process.
 */
export const reserveIds = (root: AnyActorRef, reservedIds: ReadonlySet<string>): void => {
  const system = systemOf(root);
  const nextId = system._bookId;
  system._bookId = () => {
    for (;;) {
      const id = nextId();
      if (!reservedIds.has(id)) return id;
    }
  };
};

const trackingSymbol: unique symbol = Symbol('tracking');
type TrackedSystem = SystemInternals & {
  [trackingSymbol]: Pick<SystemInternals, '_register' | '_unregister'> & {
    running: Set<AnyActorRef> | undefined;
    readonly onChildStart: (child: AnyActorRef) => void;
  };
};

// `register` and `unregister` use `this` instead of closures, to save memory with a hundred thousand actor systems.
function register(this: TrackedSystem, sessionId: string, actor: AnyActorRef): string {
  const tracking = this[trackingSymbol];
  if (actor._parent !== undefined) {
    tracking.onChildStart(actor);
    tracking.running = (tracking.running ?? new Set<AnyActorRef>()).add(actor);
  }
  return tracking._register(sessionId, actor);
}

function unregister(this: TrackedSystem, actor: AnyActorRef): void {
  // Stop tracking an actor only once it has stopped. XState unregisters a child before stopping it, and never stops it
  // if the transition then throws.
  if (hasStopped(actor)) this[trackingSymbol].running?.delete(actor);
  this[trackingSymbol]._unregister(actor);
  // XState leaves the children of a child machine running when one of its actions throws.
  const { status, children } = internalsOf(actor)._snapshot as Partial<AnyMachineSnapshot>;
  if (status === 'error' && children !== undefined && actor._parent !== undefined)
    for (const child of runningActorsOf(actor)) if (child._parent === actor) internalsOf(child)._stop();
}

/**
 * Tracks the descendants of a root actor from now on. XState has such a list but does not expose it.
 * @param onChildStart called just before the logic of each descendant starts to run
 */
export const trackActors = (root: AnyActorRef, onChildStart: (child: AnyActorRef) => void): void => {
  const system = systemOf(root);
  const { _register, _unregister } = system;
  Object.assign(system, { [trackingSymbol]: { _register, _unregister, running: undefined, onChildStart } });
  system._register = register;
  system._unregister = unregister;
};

/** Sends an event from a child to its parent, as `sendParent` does. */
export const sendToParent = (child: AnyActorRef, event: AnyEventObject): void =>
  child._parent && systemOf(child)._relay(child, child._parent, event);

const logicHookSymbol = Symbol('logicHook');

interface CreationEvent {
  readonly type: string;
  readonly actorRef: { logic: unknown; readonly _parent?: unknown };
}

interface HookedSystem {
  _sendInspectionEvent: (event: CreationEvent) => void;
  [logicHookSymbol]?: { readonly inspect: (event: CreationEvent) => void; readonly map: (logic: unknown) => unknown };
}

function inspectAndMapLogic(this: HookedSystem, event: CreationEvent): void {
  const hook = this[logicHookSymbol];
  const { type, actorRef } = event;
  if (type === '@xstate.actor' && actorRef._parent !== undefined && hook) actorRef.logic = hook.map(actorRef.logic);
  hook?.inspect(event);
}

/**
 * Replaces the logic of each child that is created in this actor's system from now on, however it is spawned. XState reports a
 * new actor to inspectors just before it computes that actor's initial state.
 */
export const mapLogicOfChildren = (actor: AnyActorRef, map: (logic: unknown) => unknown): void => {
  const system = actor.system as unknown as HookedSystem;
  if (logicHookSymbol in system) return;
  system[logicHookSymbol] = { inspect: system._sendInspectionEvent, map };
  system._sendInspectionEvent = inspectAndMapLogic;
};

const noActors: readonly AnyActorRef[] = [];

/** The descendants of a tracked root that have started and not yet stopped, in start order. */
export const runningActorsOf = (root: AnyActorRef): readonly AnyActorRef[] => {
  const { running } = (systemOf(root) as TrackedSystem)[trackingSymbol];
  return running === undefined ? noActors : [...running];
};

/**
 * Stops the descendants that are still running. XState leaves them running when one of their parent's actions throws.
 */
export const stopDescendants = (root: AnyActorRef, onError: (error: unknown) => void): void => {
  for (const actor of runningActorsOf(root))
    try {
      internalsOf(actor)._stop();
    } catch (error) {
      // An inspector has thrown. The other actors must still stop.
      onError(error);
    }
};

/** Passes an event from one actor of a system to another. `source` is undefined for `actor.send`. */
export type Relay = (source: AnyActorRef | undefined, target: AnyActorRef, event: AnyEventObject) => void;

/**
 * Replaces the function through which all events of a system pass, including timers and the results of promises. It returns
 * the original.
 */
export const interceptEvents = (root: AnyActorRef, relay: Relay): Relay => {
  const system = systemOf(root);
  const originalRelay = system._relay;
  system._relay = relay;
  return originalRelay;
};

// ── Dry runs ────────────────────────────────────────────────────────────────

/** The logic of an actor that does nothing. */
export const inertLogic: AnyActorLogic = {
  getInitialSnapshot: () => ({ status: 'active', output: undefined, error: undefined }),
  transition: (snapshot) => snapshot,
  getPersistedSnapshot: (snapshot) => snapshot,
};

/**
 * Creates a sandboxed actor scope in which nothing is started, sent or stopped, and actions are passed to `onAction`.
 * `sampleActor` is any actor from the same copy of XState, and is not affected.
 */
export const createSandboxScope = (
  sampleActor: AnyActorRef,
  onAction: AnyActorScope['actionExecutor'],
): AnyActorScope => {
  const Actor = sampleActor.constructor as new (logic: AnyActorLogic) => AnyActorRef;
  const self = new Actor(inertLogic);
  const noop = (): void => {};
  return {
    self,
    id: self.id,
    sessionId: self.sessionId,
    system: self.system,
    logger: noop,
    defer: noop,
    emit: noop,
    stopChild: noop,
    actionExecutor: onAction,
  };
};

/** Replaces the logic of an actor that has not started. */
export const replaceLogic = (actor: object, replace: (logic: AnyActorLogic) => AnyActorLogic): void => {
  const mutableActor = actor as { logic: AnyActorLogic };
  mutableActor.logic = replace(mutableActor.logic);
};
