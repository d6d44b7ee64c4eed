/**
 * Converts an in-memory snapshot of a running machine (`CapturedState`) to the stored form, `PersistedState`. It
 * serialises the timers and the tree of children, and replaces live actor refs with their paths.
 */
import type { AnyActor, AnyActorLogic, AnyActorRef, AnyEventObject, AnyMachineSnapshot } from 'xstate';
import { groupBy } from '../../../protocol/groupBy.ts';
import type { Clock } from '../../../timing/clock.ts';
import { hasEventlessTransitions, isMachine } from '../definition/machineNames.ts';
import type { StoredContext } from '../evolution/contextFields.ts';
import { childFieldsSignatureOf, fieldsSignatureOf } from '../evolution/initialContext.ts';
import { findChildOrigin, findCompletedWork, findTimerOrigin } from '../evolution/origins.ts';
import { outlineOf } from '../evolution/outline.ts';
import type {
  DelayedEvent,
  PersistedChild,
  PersistedState,
  RetryState,
  TaskResumption,
} from '../machine/persistedState.ts';
import { findRecord } from '../machine/taskRecord.ts';
import {
  activeStatesOf,
  entryOrderOf,
  hasUnguardedOnError,
  isInvokedChild,
  logicOf,
  parentActorOf,
  syncsSnapshots,
} from '../machine/xstatePrivate.ts';
import { exposeCaller } from '../messaging/caller.ts';
import { type ActorPath, type StoredRef, serializeRefs, toStoredRef } from './actorRefs.ts';
import { sourceOfChild, unnamedSource } from './actorSources.ts';
import { type CapturedChild, type CapturedDelay, type CapturedState, isActive, isIdempotent } from './capturedState.ts';
import type { IdempotentTasks } from './restore.ts';
import { hasFinished, machineSnapshotOf, nestChildren } from './storedTree.ts';
import { findCurrentForm, hasTimerBacklog } from './timerCopies.ts';

/** A machine that spawns without ever calling `stopChild` accumulates finished children. Only the newest are stored. */
const finishedChildrenMax = 32;

export interface PersistOptions {
  /** The unstored context fields, or undefined if the actor is not durable. */
  readonly except: readonly string[] | undefined;
  readonly idempotent: IdempotentTasks;
  /**
   * Decides whether to store the snapshot of a task or an activity, which holds its input. Without it, the child restarts
   * from its `invoke`. Machines and results cannot be computed again, so they are always stored.
   */
  readonly canStore?: ((snapshot: object, path: ActorPath) => boolean) | undefined;
}

interface WriterOptions extends PersistOptions {
  readonly timerRetries: WeakMap<AnyEventObject, RetryState> | undefined;
  /** Whether values must be searched for actor refs. */
  readonly hasRefs: boolean;
}

/** Converts one captured state to a `PersistedState`. */
export class StateWriter {
  readonly #root: AnyActor;
  readonly #captured: CapturedState;
  readonly #options: WriterOptions;
  readonly #childrenByActor: ReadonlyMap<AnyActorRef, CapturedChild>;
  readonly #childrenByParent: ReadonlyMap<CapturedChild | undefined, readonly CapturedChild[]>;
  /** Only child machines need this index. */
  #delaysBySource: ReadonlyMap<AnyActorRef, readonly CapturedDelay[]> | undefined;
  /** The children that a stored value refers to. */
  readonly #referencedChildren = new Set<CapturedChild>();

  constructor(root: AnyActor, captured: CapturedState, options: WriterOptions) {
    this.#root = root;
    this.#captured = captured;
    this.#options = options;
    this.#childrenByActor = new Map(captured.children.map((child) => [child.actor, child]));
    this.#childrenByParent = groupBy(captured.children, ({ parent }) => parent);
  }

  write(clock: Clock): PersistedState {
    const { snapshot } = this.#captured;
    const context = this.#withStoredRefs(snapshot.context);
    const { selfTimers, timers } = this.#serializeTimers(clock);
    const { running, finished } = this.#serializeChildren(undefined);
    const invoked = running.map((child) =>
      machineSnapshotOf(child) ? { ...child, delayed: selfTimers.get(child.id) ?? [] } : child,
    );
    const state = rootStateOf(
      snapshot,
      { context, delayed: selfTimers.get(undefined) ?? [], invoked, finished },
      this.#options,
    );
    if (finished.length + timers.length === 0) return state;
    return { ...state, ...(finished.length > 0 && { finished }), ...(timers.length > 0 && { timers }) };
  }

  #serializeTimers(clock: Clock) {
    const elapsedMs = clock.elapsed();
    const nowMs = clock.now();
    const rootPath: ActorPath = [];
    const isCatchingUp = hasTimerBacklog(this.#captured.delayed, ({ dueElapsedMs }) => dueElapsedMs <= elapsedMs);
    const pathOf = (actor: AnyActorRef) => (actor === this.#root ? rootPath : this.#childrenByActor.get(actor)?.path);
    // Timers that the root or a direct child sends to itself go into that machine's `delayed` list.
    const rootTimers: DelayedEvent[] = [];
    const selfTimers = new Map<string | undefined, DelayedEvent[]>([[undefined, rootTimers]]);
    const timers: NonNullable<PersistedState['timers']>[number][] = [];
    this.#captured.delayed.forEach((delay, order) => {
      const from = pathOf(delay.send.source);
      const to = pathOf(delay.send.target);
      // Omit a timer whose sender or target has stopped, because it would have no effect.
      if (from === undefined || to === undefined) return;
      const remainingMs = delay.dueElapsedMs - elapsedMs;
      const isReusable = isCatchingUp && !this.#options.hasRefs && !this.#options.timerRetries?.has(delay.send.event);
      const timer =
        (isReusable ? findCurrentForm(delay, nowMs, remainingMs) : undefined) ??
        this.#serializeTimer(delay, order, nowMs, remainingMs);
      if (isReusable) delay.storedForm = timer;
      if (from === rootPath && to === rootPath) rootTimers.push(timer);
      else if (from !== to || from.length > 1) timers.push({ ...timer, from, to });
      else if (selfTimers.get(from[0])?.push(timer) === undefined) selfTimers.set(from[0], [timer]);
    });
    return { selfTimers, timers };
  }

  #serializeTimer(delay: CapturedDelay, order: number, nowMs: number, remainingMs: number): DelayedEvent {
    const { send, delayMs, rewoundFromMs } = delay;
    const { id, event, target } = send;
    const dueMs = nowMs + remainingMs;
    const retry = this.#options.timerRetries?.get(event);
    const origin = findTimerOrigin((this.#childrenByActor.get(target) ?? this.#captured).snapshot, event.type);
    return {
      id,
      event: this.#withStoredRefs(exposeCaller(event)),
      delayMs,
      dueMs,
      leftMs: Math.max(remainingMs, 0),
      ...(rewoundFromMs !== undefined && { rewoundFromMs }),
      ...(origin !== undefined && { origin }),
      ...retryField(retry),
      ...(this.#captured.children.length > 0 && { order }),
    };
  }

  /** Serialises the children of one machine, which is the root if `parent` is undefined. */
  #serializeChildren(parent: CapturedChild | undefined): Record<'running' | 'finished', readonly PersistedChild[]> {
    const children = this.#childrenByParent.get(parent) ?? [];
    const activeChildren = children.filter(isActive).map((child) => ({
      ...this.#addChildMetadata(child, this.#serializeRunningChild(child)),
      ...retryField(findRecord(child.actor)?.retry),
    }));
    // Select the finished children only now, because serialising the running children has revealed which siblings they
    // refer to.
    const finished = children
      .filter((child) => !isActive(child))
      .filter(
        (child, index, finishedChildren) =>
          this.#isNeeded(child) || index >= finishedChildren.length - finishedChildrenMax,
      );
    return {
      running: activeChildren.filter((child) => !hasFinished(child)),
      finished: [
        ...finished.map((child) => this.#addChildMetadata(child, this.#serializeFinishedChild(child))),
        ...activeChildren.filter(hasFinished),
      ],
    };
  }

  /** Whether a finished child must be stored, because a ref points to it or an active state invoked it. */
  #isNeeded(child: CapturedChild): boolean {
    return this.#referencedChildren.has(child) || isInvokedChild(this.#parentSnapshotOf(child), child.actor.id);
  }

  /**
   * Adds the fingerprint of the child's declaration (`origin`) and its recorded failure, replacing any restored values.
   * The idempotency key is dropped, because it is stored separately.
   */
  #addChildMetadata(child: CapturedChild, stored: PersistedChild): PersistedChild {
    const { origin: _origin, failure: _failure, idempotencyKey: _key, ...rest } = stored;
    const work = { ...rest, ...findChildOrigin(this.#parentSnapshotOf(child), stored) };
    const failure = this.#withStoredRefs(findRecord(child.actor)?.failure);
    if (failure === undefined) return work;
    const isStorable = this.#options.canStore?.(failure, child.path) !== false;
    return { ...work, failure: isStorable ? failure : { ...failure, hasInput: false, input: undefined } };
  }

  #storableResumptionOf({ actor, path }: CapturedChild): TaskResumption | undefined {
    // The captured value is outdated if the task has started in a dispatch that then crashed.
    const resumption = findRecord(actor)?.resumption;
    const hasInput = typeof resumption === 'object' && resumption.submission !== undefined;
    return hasInput && this.#options.canStore?.(resumption, path) === false ? undefined : resumption;
  }

  /** Returns a child's identity, with its snapshot and its own children if those are needed and can be stored. */
  #serializeRunningChild(child: CapturedChild): PersistedChild {
    const { actor, path } = child;
    const resumption = this.#storableResumptionOf(child);
    const storedForm = findRecord(actor)?.storedForm;
    if (storedForm !== undefined) return storedForm;
    const { id, systemId } = actor as AnyActor;
    const owner = this.#parentSnapshotOf(child);
    const source = sourceOfChild(owner.machine, actor);
    const identity = {
      id,
      source,
      ...(systemId && { systemId }),
      ...(syncsSnapshots(actor) && { syncSnapshot: true }),
      ...(resumption && { resumption }),
    };
    if (source === unnamedSource) return identity;
    const logic = logicOf(actor);
    const resumesFromSnapshot = holdsState(logic);
    // The input of a task that will not run again is not needed, and may be large or secret.
    if (
      !resumesFromSnapshot &&
      resumption === undefined &&
      hasUnguardedOnError(owner, id) &&
      !isIdempotent(child, this.#captured, this.#options.idempotent)
    )
      return identity;
    const snapshot = this.#snapshotOf(child);
    if (!resumesFromSnapshot && this.#options.canStore?.(snapshot, path) === false) return identity;
    if (!isMachine(logic)) return { ...identity, snapshot, ...(resumesFromSnapshot && { isPassive: true }) };
    const { running, finished } = this.#serializeChildren(child);
    const children = [...running, ...finished];
    this.#delaysBySource ??= groupBy(this.#captured.delayed, ({ send }) => send.source);
    const timers = this.#delaysBySource.get(actor)?.map(({ send }) => send);
    const spent = findCompletedWork(child.snapshot as AnyMachineSnapshot, timers, children);
    const fields = this.#options.except && childFieldsSignatureOf(logic, (snapshot as StoredContext).context);
    const signatures = fields && {
      fields,
      outline: outlineOf(logic, activeStatesOf(child.snapshot as AnyMachineSnapshot)),
    };
    return {
      ...identity,
      snapshot: { ...snapshot, ...signatures, ...(spent && { spent }), children: nestChildren(children) },
    };
  }

  /** The result of a finished child is stored only if the machine can still reach it through a ref. */
  #serializeFinishedChild(child: CapturedChild): PersistedChild {
    const { actor, path } = child;
    const identity = { id: actor.id, source: sourceOfChild(this.#parentSnapshotOf(child).machine, actor) };
    const snapshot = this.#referencedChildren.has(child) ? this.#snapshotOf(child) : undefined;
    const isRequired = child.snapshot.status === 'done' || holdsState(logicOf(actor));
    const isIncluded = snapshot !== undefined && (isRequired || this.#options.canStore?.(snapshot, path) !== false);
    return { ...identity, snapshot: isIncluded ? snapshot : { status: child.snapshot.status } };
  }

  /** The persisted snapshot of a child, without that child's own children. */
  #snapshotOf({ actor, snapshot }: CapturedChild): object {
    const logic = logicOf(actor);
    const strippedSnapshot = isMachine(logic) ? { ...snapshot, context: {}, children: {} } : snapshot;
    const persistedSnapshot = logic.getPersistedSnapshot(strippedSnapshot) as object;
    const fullSnapshot = isMachine(logic)
      ? {
          ...persistedSnapshot,
          context: (snapshot as AnyMachineSnapshot).context,
          ...entryOrderField(snapshot as AnyMachineSnapshot),
        }
      : persistedSnapshot;
    return this.#withStoredRefs(
      Object.fromEntries(Object.entries(fullSnapshot).filter(([, part]) => part !== undefined)),
    );
  }

  #parentSnapshotOf({ parent }: CapturedChild): AnyMachineSnapshot {
    return (parent ?? this.#captured).snapshot as AnyMachineSnapshot;
  }

  #withStoredRefs<T>(value: T): T {
    return this.#options.hasRefs ? serializeRefs(value, (ref) => this.#serializeRef(ref)) : value;
  }

  /** Returns the stored form of a ref, or undefined if a restore could not recreate its actor. */
  #serializeRef(ref: AnyActorRef): StoredRef | undefined {
    if (ref === this.#root) return toStoredRef(ref, { path: [] });
    if (ref.system !== this.#root.system) return undefined;
    const child = this.#childrenByActor.get(ref);
    if (child === undefined) {
      const parentPath = this.#childrenByActor.get(parentActorOf(ref) ?? ref)?.path ?? [];
      return toStoredRef(ref, { path: [...parentPath, ref.id], isStopped: true });
    }
    if (isActive(child) && sourceOfChild(this.#parentSnapshotOf(child).machine, ref) === unnamedSource)
      return undefined;
    this.#referencedChildren.add(child);
    return toStoredRef(ref, { path: child.path });
  }
}

/** Builds the root machine's stored state, with the signatures by which a later version recognises edits. */
export const rootStateOf = (
  snapshot: AnyMachineSnapshot,
  { context, delayed, invoked, finished }: Pick<PersistedState, 'context' | 'delayed' | 'invoked' | 'finished'>,
  { except }: PersistOptions,
): PersistedState => {
  const history: Record<string, readonly string[]> = {};
  for (const [id, nodes] of Object.entries(snapshot.historyValue)) history[id] = nodes.map((node) => node.id);
  const state: { -readonly [Field in keyof PersistedState]: PersistedState[Field] } = {
    value: snapshot.value,
    context,
    history,
    delayed,
    invoked,
  };
  if (except !== undefined) {
    state.fields = fieldsSignatureOf(snapshot.machine, except);
    state.outline = outlineOf(snapshot.machine, activeStatesOf(snapshot), except);
  }
  const spent = findCompletedWork(snapshot, delayed, invoked, finished);
  if (spent !== undefined) state.spent = spent;
  return hasEventlessTransitions(snapshot.machine) ? { ...state, ...entryOrderField(snapshot) } : state;
};

/** Whether a child's snapshot is its progress, as for a machine or a reducer, and not only the input of its code. */
const holdsState = (logic: AnyActorLogic): boolean => isMachine(logic) || logic.start === undefined;

const retryField = (retry: RetryState | undefined): { readonly retry?: RetryState } => (retry ? { retry } : {});

const entryOrderField = (snapshot: AnyMachineSnapshot): Pick<PersistedState, 'entryOrder'> => {
  const entryOrder = hasEventlessTransitions(snapshot.machine) ? entryOrderOf(snapshot) : undefined;
  return entryOrder === undefined ? {} : { entryOrder };
};
