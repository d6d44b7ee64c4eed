/**
 * Captures the state of a running machine with its whole tree of child actors and their timers, which XState's own
 * `getPersistedSnapshot` leaves out. restoration.ts does the inverse.
 */
import { isDeepStrictEqual } from 'node:util';
import type { AnyActor, AnyActorRef, AnyEventObject, AnyMachineSnapshot, Snapshot } from 'xstate';
import { hasEventlessTransitions, isMachine } from '../../core/machineNames.ts';
import type { DelayedEvent, InvokedWork, PersistedState, RetryState } from '../../core/persistedState.ts';
import {
  type DelayedSend,
  delayedSendsOf,
  entryOrderOf,
  hasOnErrorIn,
  isInvokedIn,
  isObservableSnapshot,
  logicOf,
  parentActorOf,
  runningActorsOf,
  syncsSnapshots,
} from '../../core/xstatePrivate.ts';
import type { Clock } from '../../world/world.ts';
import { type ActorPath, type StoredRef, serializeRefs, toStoredRef } from './actorRefs.ts';
import { sourceOfChild, unnamedSource } from './actorSources.ts';
import type { IdempotentTasks } from './restore.ts';
import { hasFinished, machineSnapshotOf, nestChildren } from './storedTree.ts';

/**
 * A captured state that shares its objects with the machine. It is cheap, and becomes a `PersistedState` only when
 * needed.
 */
export interface CapturedState {
  readonly snapshot: AnyMachineSnapshot;
  readonly delayed: readonly CapturedDelay[];
  /** All descendants. A parent comes before its children. */
  readonly children: readonly CapturedChild[];
}

export interface CapturedChild {
  readonly actor: AnyActorRef;
  readonly snapshot: Snapshot<unknown>;
  /** It is undefined for a child of the root machine. */
  readonly parent: CapturedChild | undefined;
  readonly path: ActorPath;
}

interface CapturedDelay {
  readonly send: DelayedSend;
  readonly delayMs: number;
  /** The due time on the monotonic clock. */
  readonly dueElapsedMs: number;
}

/** A machine that spawns without ever calling `stopChild` accumulates finished children. Only the newest are stored. */
const finishedChildrenMax = 32;
const noChildren: readonly CapturedChild[] = [];

export class MachineState {
  /** Most actors need none of these tables, and weak maps slow down the garbage collector. */
  #wholeDelays: WeakMap<AnyEventObject, number> | undefined;
  #records: WeakMap<AnyActorRef, InvokedWork> | undefined;
  #retries: WeakMap<AnyActorRef | AnyEventObject, RetryState> | undefined;
  readonly #root: AnyActor;
  readonly #clock: Clock;
  /** Contexts are searched for refs only if there can be any, because that takes as long as copying them. */
  #mayHaveRefs = false;

  constructor(root: AnyActor, clock: Clock) {
    this.#root = root;
    this.#clock = clock;
  }

  /** The full delays of restored timers, which may be scheduled with only the remainder. */
  get wholeDelays(): WeakMap<AnyEventObject, number> {
    this.#wholeDelays ??= new WeakMap();
    return this.#wholeDelays;
  }

  /** Stored records that replace the snapshots of children that have no usable one. */
  get records(): WeakMap<AnyActorRef, InvokedWork> {
    this.#records ??= new WeakMap();
    return this.#records;
  }

  /** The backoff of tasks by actor, and of timers by event. */
  get retries(): WeakMap<AnyActorRef | AnyEventObject, RetryState> {
    this.#retries ??= new WeakMap();
    return this.#retries;
  }

  /**
   * Captures the current state. Returns `before` itself if nothing has changed, and undefined if the machine has ended.
   */
  capture(before: CapturedState | undefined): CapturedState | undefined {
    const snapshot = this.#root.getSnapshot() as AnyMachineSnapshot;
    if (snapshot.status !== 'active') return undefined;
    const children = this.#captureChildren(snapshot);
    this.#mayHaveRefs ||= children.length > 0;
    const known = before?.delayed ?? [];
    const delayed = delayedSendsOf(this.#root).map(
      (send) => known.find((one) => one.send === send) ?? this.#captureDelay(send),
    );
    const taken = { snapshot, delayed, children };
    return before?.snapshot === snapshot && hasSameTimersAndChildren(before, taken) ? before : taken;
  }

  #captureChildren(root: AnyMachineSnapshot): readonly CapturedChild[] {
    const running = runningActorsOf(this.#root);
    if (running.length === 0 && Object.keys(root.children).length === 0) return noChildren;
    const below = (owner: AnyActorRef, { children }: AnyMachineSnapshot, parent?: CapturedChild): CapturedChild[] => {
      // XState lists all children of `spawnChild` without an `id` under one key, so only the last one is in `children`.
      const unlisted = running.filter((actor) => parentActorOf(actor) === owner);
      const listed = (Object.values(children) as (AnyActorRef | undefined)[]).filter((actor) => actor !== undefined);
      const byId = new Map([...listed, ...unlisted, ...listed].map((actor) => [actor.id, actor]));
      return [...byId.values()].flatMap((actor) => {
        const child = { actor, snapshot: actor.getSnapshot(), parent, path: [...(parent?.path ?? []), actor.id] };
        const hasChildren = child.snapshot.status === 'active' && isMachine(logicOf(actor));
        return hasChildren ? [child, ...below(actor, child.snapshot, child)] : [child];
      });
    };
    return below(this.#root, root);
  }

  #captureDelay(send: DelayedSend): CapturedDelay {
    const delayMs = Math.max(send.delay, 0);
    return {
      send,
      delayMs: this.#wholeDelays?.get(send.event) ?? delayMs,
      dueElapsedMs: this.#clock.elapsed() + delayMs,
    };
  }

  /** Records that a child must not run again. With `report`, its parent is notified after the restart. */
  fail(taken: CapturedState, { actor, parent }: CapturedChild, fate: 'report' | 'drop'): void {
    const { machine } = (parent ?? taken).snapshot as AnyMachineSnapshot;
    const about = { id: actor.id, source: sourceOfChild(machine, actor) };
    this.records.set(actor, {
      ...about,
      ...(fate === 'report' ? { hasFailed: true } : { snapshot: { status: 'error' } }),
    });
  }

  /** The result is storable if the contexts, inputs and events in it are. */
  persisted(taken: CapturedState, options: PersistOptions): PersistedState {
    const hasRefs = this.#mayHaveRefs || options.fits !== undefined;
    // Most states have neither timers nor children, and this runs after every event.
    if (!hasRefs && taken.delayed.length === 0) return rootStateOf(taken.snapshot, taken.snapshot.context, [], []);
    return new StateWriter(this.#root, taken, {
      idempotent: options.idempotent,
      fits: options.fits,
      hasRefs,
      records: this.#records,
      retries: this.#retries,
    }).write(this.#clock);
  }
}

export interface PersistOptions {
  readonly idempotent: IdempotentTasks;
  /**
   * Decides whether the snapshot of a child is included. A child without one is started again from its `invoke`, so this is
   * never asked for a spawned machine. Default: every snapshot is included.
   */
  readonly fits?: ((snapshot: object, path: ActorPath) => boolean) | undefined;
}

interface WriterOptions extends PersistOptions {
  readonly records: MachineState['records'] | undefined;
  readonly retries: MachineState['retries'] | undefined;
  readonly hasRefs: boolean;
}

/** Converts one captured state to a `PersistedState`. */
class StateWriter {
  readonly #root: AnyActor;
  readonly #captured: CapturedState;
  readonly #options: WriterOptions;
  readonly #byActor: ReadonlyMap<AnyActorRef, CapturedChild>;
  /** The children that a stored value refers to. */
  readonly #referenced = new Set<CapturedChild>();

  constructor(root: AnyActor, taken: CapturedState, options: WriterOptions) {
    this.#root = root;
    this.#captured = taken;
    this.#options = options;
    this.#byActor = new Map(taken.children.map((child) => [child.actor, child]));
  }

  write(clock: Clock): PersistedState {
    const { snapshot } = this.#captured;
    const context = this.#withStoredRefs(snapshot.context);
    // Earlier releases read the timers that the root and its direct children send to themselves, in their own lists.
    const own = new Map<string | undefined, DelayedEvent[]>();
    const timers: NonNullable<PersistedState['timers']>[number][] = [];
    for (const { from, to, ...timer } of this.#serializeTimers(clock))
      if (from === to && from.length <= 1) own.set(from[0], [...(own.get(from[0]) ?? []), timer]);
      else timers.push({ ...timer, from, to });
    const { running, finished } = this.#serializeChildren(undefined);
    const invoked = running.map((child) =>
      machineSnapshotOf(child) ? { ...child, delayed: own.get(child.id) ?? [] } : child,
    );
    const state = rootStateOf(snapshot, context, own.get(undefined) ?? [], invoked);
    if (finished.length + timers.length === 0) return state;
    return { ...state, ...(finished.length > 0 && { finished }), ...(timers.length > 0 && { timers }) };
  }

  #serializeTimers(clock: Clock) {
    const [elapsedMs, nowMs] = [clock.elapsed(), clock.now()];
    const rootPath: ActorPath = [];
    const pathOf = (actor: AnyActorRef) => (actor === this.#root ? rootPath : this.#byActor.get(actor)?.path);
    const { delayed, children } = this.#captured;
    return delayed.flatMap(({ send: { id, event, source, target }, delayMs, dueElapsedMs }, order) => {
      const [from, to] = [pathOf(source), pathOf(target)];
      // An event to a stopped actor has no effect.
      if (from === undefined || to === undefined) return [];
      const times = { delayMs, dueMs: nowMs + dueElapsedMs - elapsedMs, leftMs: Math.max(dueElapsedMs - elapsedMs, 0) };
      return [
        {
          id,
          event: this.#withStoredRefs(event),
          ...times,
          ...this.#retryOf(event),
          ...(children.length > 0 && { order }),
          from,
          to,
        },
      ];
    });
  }

  #serializeChildren(parent: CapturedChild | undefined): Record<'running' | 'finished', readonly InvokedWork[]> {
    const children = this.#captured.children.filter((child) => child.parent === parent);
    const active = children
      .filter(isActive)
      .map((child) => ({ ...this.#serializeRunningChild(child), ...this.#retryOf(child.actor) }));
    // The running children come first, because their contexts may refer to finished siblings.
    const finished = children
      .filter((child) => !isActive(child))
      .filter((child, index, all) => this.#referenced.has(child) || index >= all.length - finishedChildrenMax);
    return {
      running: active.filter((child) => !hasFinished(child)),
      finished: [...finished.map((child) => this.#serializeFinishedChild(child)), ...active.filter(hasFinished)],
    };
  }

  #serializeRunningChild(child: CapturedChild): InvokedWork {
    const { actor, path } = child;
    const record = this.#options.records?.get(actor);
    if (record !== undefined) return record;
    const { id, systemId } = actor as AnyActor;
    const owner = this.#parentSnapshotOf(child);
    const source = sourceOfChild(owner.machine, actor);
    const about = { id, source, ...(systemId && { systemId }), ...(syncsSnapshots(actor) && { syncSnapshot: true }) };
    if (source === unnamedSource) return about;
    const logic = logicOf(actor);
    const isState = isMachine(logic) || logic.start === undefined;
    // The input of a task that will not run again is not needed, and may be large or secret.
    if (!isState && hasOnErrorIn(owner, id) && !isIdempotent(child, this.#captured, this.#options.idempotent))
      return about;
    const snapshot = this.#snapshotOf(child);
    const isRequired = isMachine(logic) && !isInvokedIn(owner, id);
    if (!isRequired && this.#options.fits?.(snapshot, path) === false) return about;
    if (!isMachine(logic)) return { ...about, snapshot, ...(isState && { isPassive: true }) };
    const { running, finished } = this.#serializeChildren(child);
    return { ...about, snapshot: { ...snapshot, children: nestChildren([...running, ...finished]) } };
  }

  /** The result of a finished child is stored only if the machine can still reach it through a ref. */
  #serializeFinishedChild(child: CapturedChild): InvokedWork {
    const { actor, path } = child;
    const about = { id: actor.id, source: sourceOfChild(this.#parentSnapshotOf(child).machine, actor) };
    const snapshot = this.#referenced.has(child) ? this.#snapshotOf(child) : undefined;
    const isIncluded = snapshot !== undefined && this.#options.fits?.(snapshot, path) !== false;
    return { ...about, snapshot: isIncluded ? snapshot : { status: child.snapshot.status } };
  }

  /** The persisted snapshot of a child, without that child's own children. */
  #snapshotOf({ actor, snapshot }: CapturedChild): object {
    const logic = logicOf(actor);
    const bare = isMachine(logic) ? { ...snapshot, context: {}, children: {} } : snapshot;
    const persisted = logic.getPersistedSnapshot(bare) as object;
    const whole = isMachine(logic)
      ? {
          ...persisted,
          context: (snapshot as AnyMachineSnapshot).context,
          ...entryOrderIn(snapshot as AnyMachineSnapshot),
        }
      : persisted;
    return this.#withStoredRefs(Object.fromEntries(Object.entries(whole).filter(([, part]) => part !== undefined)));
  }

  #retryOf(failed: AnyActorRef | AnyEventObject): { readonly retry?: RetryState } {
    const retry = this.#options.retries?.get(failed);
    return retry === undefined ? {} : { retry };
  }

  #parentSnapshotOf({ parent }: CapturedChild): AnyMachineSnapshot {
    return (parent ?? this.#captured).snapshot as AnyMachineSnapshot;
  }

  #withStoredRefs<T>(value: T): T {
    return this.#options.hasRefs ? serializeRefs(value, (ref) => this.#refTo(ref)) : value;
  }

  #refTo(ref: AnyActorRef): StoredRef | undefined {
    if (ref === this.#root) return toStoredRef(ref, { path: [] });
    if (ref.system !== this.#root.system) return undefined;
    const child = this.#byActor.get(ref);
    if (child === undefined) {
      const parentPath = this.#byActor.get(parentActorOf(ref) ?? ref)?.path ?? [];
      return toStoredRef(ref, { path: [...parentPath, ref.id], isStopped: true });
    }
    if (isActive(child) && sourceOfChild(this.#parentSnapshotOf(child).machine, ref) === unnamedSource)
      return undefined;
    this.#referenced.add(child);
    return toStoredRef(ref, { path: child.path });
  }
}

const rootStateOf = (
  snapshot: AnyMachineSnapshot,
  context: PersistedState['context'],
  delayed: PersistedState['delayed'],
  invoked: PersistedState['invoked'],
): PersistedState => {
  const history: Record<string, readonly string[]> = {};
  for (const [id, nodes] of Object.entries(snapshot.historyValue)) history[id] = nodes.map((node) => node.id);
  const state = { value: snapshot.value, context, history, delayed, invoked };
  return hasEventlessTransitions(snapshot.machine) ? { ...state, ...entryOrderIn(snapshot) } : state;
};

const entryOrderIn = (snapshot: AnyMachineSnapshot): Pick<PersistedState, 'entryOrder'> => {
  const entryOrder = hasEventlessTransitions(snapshot.machine) ? entryOrderOf(snapshot) : undefined;
  return entryOrder === undefined ? {} : { entryOrder };
};

export const isActive = ({ snapshot }: Pick<CapturedChild, 'snapshot'>): boolean => snapshot.status === 'active';

/** Whether `idempotent` covers a child, by its own name or by that of an invoked machine around it. */
export const isIdempotent = (child: CapturedChild, taken: CapturedState, idempotent: IdempotentTasks): boolean => {
  if (idempotent === true) return true;
  for (let one: CapturedChild | undefined = child; one !== undefined; one = one.parent) {
    const owner = (one.parent ?? taken).snapshot as AnyMachineSnapshot;
    const counts = one === child || isInvokedIn(owner, one.actor.id);
    if (counts && idempotent.includes(sourceOfChild(owner.machine, one.actor))) return true;
  }
  return false;
};

/** Whether two states differ only in these context fields. */
export const differOnlyIn = (fields: readonly string[], a: CapturedState, b: CapturedState): boolean => {
  const [before, now] = [a.snapshot, b.snapshot];
  const names = new Set([...Object.keys(before.context), ...Object.keys(now.context)]);
  return (
    [...names].every((name) => fields.includes(name) || before.context[name] === now.context[name]) &&
    isDeepStrictEqual([before.value, Object.keys(before.historyValue)], [now.value, Object.keys(now.historyValue)]) &&
    sameItems(Object.values(before.historyValue).flat(), Object.values(now.historyValue).flat(), Object.is) &&
    hasSameTimersAndChildren(a, b)
  );
};

const hasSameTimersAndChildren = (a: CapturedState, b: CapturedState): boolean =>
  sameItems(a.delayed, b.delayed, Object.is) && sameItems(a.children, b.children, isSameChild);

/** An observable is subscribed again after a restart, so its latest value is not worth a write of its own. */
const isSameChild = (a: CapturedChild, b: CapturedChild): boolean =>
  a.actor === b.actor &&
  (a.snapshot === b.snapshot || (isObservableSnapshot(a.snapshot) && a.snapshot.status === b.snapshot.status));

const sameItems = <T>(a: readonly T[], b: readonly T[], isSame: (a: T, b: T) => boolean): boolean =>
  a.length === b.length && a.every((item, index) => isSame(item, b[index] as T));
