/**
 * Rebuilds a machine from a stored state: its child actors, the refs to them, and its timers. It then decides what happens
 * to each piece of work that was running.
 *
 * The children are created here instead of by XState's `restoreSnapshot`, which would start all work at once, including
 * work that must not run twice, and which restores only refs to a machine's own children.
 *
 * *Work* means the children that a restart interrupts, such as promises and callbacks (storedTree.ts).
 */
import type {
  AnyActor,
  AnyActorLogic,
  AnyActorRef,
  AnyEventObject,
  AnyMachineSnapshot,
  AnyStateMachine,
  Snapshot,
} from 'xstate';
import { errorText } from '../../../protocol/errors.ts';
import type { AnyDefinition } from '../definition/define.ts';
import { isMachine } from '../definition/machineNames.ts';
import { InterruptedError, StateTooLargeError } from '../errors.ts';
import { type InitialContext, initialContextOf } from '../evolution/initialContext.ts';
import { isCompleteStateValue } from '../evolution/stateNames.ts';
import { copyChanges } from '../machine/copyChanges.ts';
import type { Executions } from '../machine/executions.ts';
import type { PersistedChild, PersistedState } from '../machine/persistedState.ts';
import { findJobLogic, isTaskLogic } from '../machine/taskLogic.ts';
import { findRecord, recordOf } from '../machine/taskRecord.ts';
import { createActor, getInitialSnapshot } from '../machine/xstate.ts';
import {
  createErrorEvent,
  findActiveInvocation,
  handlesErrorEvent,
  hasStateId,
  type Invocation,
  inertLogic,
  logicOf,
  reserveIds,
  restoreEntryOrder,
  resumeSnapshotSync,
  sendLater,
  stopChildSilently,
} from '../machine/xstatePrivate.ts';
import { hideCaller } from '../messaging/caller.ts';
import { type ActorPath, pathKey, restoreRefs, type StoredRef } from './actorRefs.ts';
import { findLogic, taskNamesOf } from './actorSources.ts';
import type { DispatchCause } from './crashRecovery.ts';
import type { MachineState } from './machineState.ts';
import {
  findRewoundDeadline,
  type IdempotentTasks,
  type RestorePolicies,
  restoredDelayMs,
  retryDelayMs,
  type TaskBackoff,
  UnrestorableError,
} from './restore.ts';
import { childrenOf, collectTimers, hasFinished, historyOf, isRunningTask, machineSnapshotOf } from './storedTree.ts';

/** A state to restore, with the policies for its timers and tasks. */
export interface StateToRestore {
  readonly state: PersistedState;
  readonly delays: RestorePolicies;
  readonly idempotent: IdempotentTasks;
  readonly backoff?: TaskBackoff | undefined;
}

/** What a restoration needs from the running actor. */
export interface RestorationHost {
  /** Runs one step as a dispatch of its own. If the step crashes the actor, `cause` is to blame. */
  step(cause: DispatchCause, run: () => void): void;
  /** Runs a step after a delay, during which the actor handles events. */
  stepAfter(delayMs: number, cause: DispatchCause, run: () => void): void;
  /** Runs functions that each take one step, in as few dispatches as possible. */
  together(steps: readonly (() => void)[]): void;
  /** Called for a new child that continues the invocation of a placeholder. */
  onReinvoked(child: AnyActorRef): void;
  /** Called for an interrupted task that must not run again, and whose machine has no handler for the error. */
  abandoned(event: AnyEventObject): void;
}

interface RestoredChild {
  readonly stored: PersistedChild;
  readonly actor: AnyActorRef;
  readonly owner: AnyActorRef;
  readonly parent: RestoredChild | undefined;
  readonly path: ActorPath;
  /** Whether `actor` is a placeholder for a child that has no usable snapshot. */
  readonly isPlaceholder: boolean;
  /** Whether this is a task whose code is still running, so that it is neither interrupted nor started again. */
  readonly hasSurvived: boolean;
}

/** The delay of a timer that is due at this very moment. A delay of 0 would not count as a deadline. */
const justOverdueMs = -0.001;

const snapshotOf = (actor: AnyActorRef): AnyMachineSnapshot => actor.getSnapshot();

export class Restoration {
  readonly #root: AnyActor;
  readonly #stateToRestore: StateToRestore;
  readonly #executions: Executions | undefined;
  /** A parent comes before its children. */
  readonly #children: RestoredChild[] = [];
  readonly #actorsByPath = new Map<string, AnyActorRef>();

  /**
   * Creates the children and starts none of them.
   * @param root an actor that was created from `rootSnapshotOf` and has not started
   * @throws UnrestorableError when a child machine does not have its stored state
   */
  constructor(root: AnyActor, stateToRestore: StateToRestore, executions?: Executions) {
    const { context, invoked, finished = [], entryOrder } = stateToRestore.state;
    this.#root = root;
    this.#stateToRestore = stateToRestore;
    this.#executions = executions;
    this.#actorsByPath.set(pathKey([]), root);
    for (const stored of [...invoked, ...finished]) this.#createChild(stored, undefined);
    if (this.#children.length > 0) reserveIds(root, new Set(this.#children.map(({ stored }) => stored.id)));
    // No observer has seen the snapshots yet, so it is safe to mutate them.
    Object.assign(root.getSnapshot(), { context: this.#resolveRefs(context ?? {}, []) });
    restoreEntryOrder(root.getSnapshot(), entryOrder);
    for (const { actor, stored, path } of this.#children) {
      const { context, entryOrder } = machineSnapshotOf(stored) ?? {};
      const snapshot = actor.getSnapshot();
      if (isMachine(logicOf(actor))) restoreEntryOrder(snapshot, entryOrder);
      Object.assign(
        snapshot,
        this.#resolveRefs(isMachine(logicOf(actor)) ? { context: context ?? {} } : snapshot, path),
      );
    }
  }

  #createChild(stored: PersistedChild, parent: RestoredChild | undefined): void {
    const owner = parent?.actor ?? this.#root;
    const path = [...(parent?.path ?? []), stored.id];
    const survivor = isRunningTask(stored) && !stored.hasFailed ? this.#executions?.findSurvivor(path) : undefined;
    const hasSurvived = survivor !== undefined;
    const restorableChild = resolveRestorableChild(snapshotOf(owner).machine, stored) ?? survivor;
    const { id, source: src, systemId } = stored;
    // Enable `onSnapshot` events now only for tasks, which restart from scratch. `resumeState` enables them for the
    // other children.
    const syncSnapshot = stored.syncSnapshot === true && isRunningTask(stored) && !hasSurvived;
    const snapshot =
      restorableChild?.snapshot ?? (hasFinished(stored) ? { ...(stored.snapshot as object) } : undefined);
    const actor = createActor(restorableChild?.logic ?? inertLogic, {
      id,
      src,
      parent: owner,
      ...(syncSnapshot && { syncSnapshot }),
      ...(systemId !== undefined && { systemId }),
      ...(snapshot !== undefined && { snapshot: snapshot as Snapshot<unknown> }),
    });
    const { status, error } = actor.getSnapshot();
    if (status === 'error' && !hasFinished(stored)) throw new UnrestorableError(errorText(error), { cause: error });
    survivor?.moveTo(actor);
    const child = { stored, actor, owner, parent, path, isPlaceholder: restorableChild === undefined, hasSurvived };
    this.#children.push(child);
    this.#actorsByPath.set(pathKey(path), actor);
    if (restorableChild !== undefined && !hasFinished(stored))
      for (const grandchild of childrenOf(stored)) this.#createChild(grandchild, child);
  }

  /** Replaces the stored refs in a value with the restored actors. `owner` is the path of the value's machine. */
  #resolveRefs<T>(value: T, owner: ActorPath): T {
    return restoreRefs(value, ({ id, path = [...owner, id], isStopped }: StoredRef) => {
      const actor = isStopped === true ? undefined : this.#actorsByPath.get(pathKey(path));
      if (actor !== undefined) return actor;
      // The actor was stopped before the state was stored. Substitute an inert actor under the same parent, because
      // XState lets only the parent stop a child.
      const stoppedActor = createActor(inertLogic, {
        id,
        parent: this.#actorsByPath.get(pathKey(path.slice(0, -1))) ?? this.#root,
      });
      stopChildSilently(stoppedActor, { status: 'stopped' });
      return stoppedActor;
    });
  }

  /** Call this after the root has started. It starts the child machines and the timers, and runs no user code. */
  resumeState(state: MachineState, nowMs: number): void {
    for (const { actor, stored, path, isPlaceholder, hasSurvived } of this.#children) {
      const record = recordOf(actor);
      record.failure = stored.failure && this.#resolveRefs(stored.failure, path);
      record.retry = stored.retry;
      if (stored.resumption === 'start') record.phase = 'held';
      else record.savedJob = stored.resumption;
      if (hasFinished(stored)) stopChildSilently(actor, {});
      else if (isPlaceholder) record.storedForm = stored;
      else if (hasSurvived || !isRunningTask(stored)) {
        actor.start();
        if (stored.syncSnapshot === true) resumeSnapshotSync(actor);
      }
    }
    // Add the children to their parents' snapshots only now, because starting a machine starts every child in its
    // snapshot.
    for (const { actor, owner } of this.#children) snapshotOf(owner).children[actor.id] = actor;
    const timers = collectTimers(this.#stateToRestore.state)
      .map((timer) => {
        const remainingMs = restoredDelayMs(timer, this.#stateToRestore.delays, nowMs);
        const backoffMs = retryDelayMs(timer.retry, nowMs);
        return { ...timer, waitMs: (backoffMs > 0 ? Math.max(remainingMs, backoffMs) : remainingMs) || justOverdueMs };
      })
      .sort((a, b) => a.waitMs - b.waitMs || a.dueMs - b.dueMs || (a.order ?? 0) - (b.order ?? 0));
    for (const timer of timers) {
      const { id, event, from, to, delayMs, waitMs, retry } = timer;
      const source = this.#actorsByPath.get(pathKey(from));
      const target = this.#actorsByPath.get(pathKey(to));
      // Skip the timer if its sender or target was not restored from a snapshot, because that child starts from
      // scratch.
      if (source === undefined || target === undefined || findRecord(source)?.storedForm) continue;
      // Copy the event before using it as a map key, because XState reuses one event object for every visit of a state.
      const copy = hideCaller({ ...this.#resolveRefs(event, from) });
      state.restoredTimers.set(copy, { delayMs, rewoundFromMs: findRewoundDeadline(timer, nowMs) });
      if (retry !== undefined) state.timerRetries.set(copy, retry);
      sendLater(source, target, copy, waitMs, id);
    }
  }

  /** The tasks and other work that will continue from their own snapshots. */
  get restoredWork(): readonly AnyActorRef[] {
    return this.#children.flatMap(({ actor, stored, isPlaceholder }) =>
      isRunningTask(stored) && !isPlaceholder ? actor : [],
    );
  }

  /** The waits for jobs that had failed before the restart, and whose state has not ended yet. */
  get failedJobWaits(): readonly AnyActorRef[] {
    return this.#children.flatMap(({ actor }) =>
      actor.getSnapshot().status === 'error' && findJobLogic(logicOf(actor)) !== undefined ? actor : [],
    );
  }

  /**
   * Reports interrupted tasks to `onError`, and then restarts the others. Reporting comes first, because an `onError`
   * transition may exit the states of other tasks.
   */
  resumeWork(host: RestorationHost, nowMs: number): void {
    const work = this.#children.filter(
      ({ stored, isPlaceholder, hasSurvived }) =>
        !hasSurvived && !hasFinished(stored) && (isPlaceholder || isRunningTask(stored)),
    );
    for (const child of work)
      if (child.stored.hasFailed === true || !this.#isSafeToStart(child)) this.#reportInterruption(child, host);
    const restarts: (() => void)[] = [];
    for (const child of work.filter((candidate) => this.#isStillActive(candidate))) {
      const waitMs = retryDelayMs(child.stored.retry, nowMs, this.#stateToRestore.backoff);
      const cause = { target: child.actor, step: 'restart' } as const;
      const restart = (): void => this.#restart(child, host);
      if (!this.#mayRestart(child)) host.step(cause, restart);
      else if (waitMs === 0) restarts.push(() => host.step(cause, restart));
      else host.stepAfter(waitMs, cause, restart);
    }
    host.together(restarts);
  }

  #isSafeToStart(child: RestoredChild): boolean {
    return child.stored.resumption !== undefined || this.#isIdempotent(child);
  }

  /** Activities and callbacks always restart. A child machine without a snapshot would repeat all its tasks. */
  #mayRestart(child: RestoredChild): boolean {
    if (child.stored.hasFailed === true) return false;
    if (this.#isSafeToStart(child)) return true;
    const snapshot = snapshotOf(child.owner);
    const source = (child.isPlaceholder && findActiveInvocation(snapshot, child.stored.id)?.src) || child.stored.source;
    const logic = findLogic(snapshot.machine, source);
    const { idempotent } = this.#stateToRestore;
    if (!isMachine(logic)) return logic !== undefined && !isTaskLogic(logic);
    return taskNamesOf(logic).every((name) => idempotent === true || idempotent.includes(name));
  }

  /** Whether `restore.idempotent` lists this child, or a machine that contains it. */
  #isIdempotent(child: RestoredChild): boolean {
    const { idempotent } = this.#stateToRestore;
    if (idempotent === true) return true;
    for (let candidate: RestoredChild | undefined = child; candidate !== undefined; candidate = candidate.parent)
      if (idempotent.includes(candidate.stored.source)) return true;
    return false;
  }

  /**
   * Whether a child still belongs to a running machine. An earlier restoration step may have exited its state or ended
   * the machine.
   */
  #isStillActive({ actor, owner }: RestoredChild): boolean {
    return (
      [this.#root, owner, actor].every((candidate) => candidate.getSnapshot().status === 'active') &&
      snapshotOf(owner).children[actor.id] === actor
    );
  }

  /** Sends an `InterruptedError` to the innermost machine that handles it, as an error would propagate in XState. */
  #reportInterruption(work: RestoredChild, host: RestorationHost): void {
    if (!this.#isStillActive(work)) return;
    host.step({ target: work.actor, step: 'interrupt' }, () => {
      for (let child: RestoredChild | undefined = work; child !== undefined; child = child.parent) {
        const event = interruptedEventOf(child.stored, work.stored);
        if (!handlesErrorEvent(snapshotOf(child.owner), event)) continue;
        stopChildSilently(child.actor, { status: 'error', error: event.error });
        child.owner.send(event);
        return;
      }
    });
  }

  /** Starts interrupted work again. Work that may not or cannot run again is stopped with an `InterruptedError`. */
  #restart(child: RestoredChild, host: RestorationHost): void {
    const { stored, actor, path, isPlaceholder } = child;
    if (!this.#isStillActive(child)) return;
    const restartedActor = this.#mayRestart(child) && (isPlaceholder ? reinvoke(child) : actor);
    if (restartedActor) {
      // From now on, the task may have side effects, so another restart would interrupt it.
      Object.assign(recordOf(restartedActor), { phase: 'running', savedJob: recordOf(actor).savedJob });
      if (isPlaceholder) host.onReinvoked(restartedActor);
      restartedActor.start();
      return;
    }
    const hasFailed = stored.hasFailed === true;
    // `resumeWork` has not reported a task that was safe to start.
    if (!hasFailed && this.#isSafeToStart(child)) this.#reportInterruption(child, host);
    if (!this.#isStillActive(child)) return;
    const { input } = actor.getSnapshot();
    const event = createErrorEvent(path.join('/'), interruptedEventOf(stored, stored).error);
    stopChildSilently(actor, { status: 'error', error: event.error });
    // A task that failed before the restart already has a dead letter.
    if (hasFailed) return;
    const failure = { letter: event.type, isIncomplete: true, hasInput: !isPlaceholder, input };
    Object.assign(recordOf(actor), { failure, storedForm: undefined });
    host.abandoned(event);
  }
}

/** @param task is the child itself, or the task inside it that has ended */
const interruptedEventOf = ({ id, source }: PersistedChild, task: PersistedChild) =>
  createErrorEvent(id, task.failure?.isTooLarge ? new StateTooLargeError(source) : new InterruptedError(id, source));

/**
 * Returns the logic of a stored child and its initial snapshot, or undefined if it cannot start from what is stored.
 */
const resolveRestorableChild = (
  machine: AnyStateMachine,
  stored: PersistedChild,
): { readonly logic: AnyActorLogic; readonly snapshot: object } | undefined => {
  const logic = findLogic(machine, stored.source);
  if (logic === undefined || stored.snapshot === undefined || stored.hasFailed === true) return undefined;
  const machineSnapshot = machineSnapshotOf(stored);
  // A new version may have replaced a promise with a machine, or the reverse.
  if (isMachine(logic) !== (machineSnapshot !== undefined)) return undefined;
  // A migration may write a snapshot without a status, and XState would never start that task.
  if (!isMachine(logic) || machineSnapshot === undefined)
    return { logic, snapshot: { status: 'active', ...(stored.snapshot as object) } };
  const { value, historyValue: _history, children: _, ...rest } = machineSnapshot;
  if (hasFinished(stored) && !isCompleteStateValue(logic.root, value)) return undefined;
  const baseSnapshot = rootSnapshotOf(
    logic,
    { value, history: historyOf(machineSnapshot) },
    `its child '${stored.id}'`,
  );
  return { logic, snapshot: { ...baseSnapshot, ...rest, context: {} } };
};

/**
 * Replaces a placeholder with a new child from its `invoke`. The input is computed from the current context. It returns
 * undefined if the child was spawned, or if its input needs the event that entered the state, which is not stored.
 * @param stored the logic and the input to use instead
 */
export const reinvoke = (
  { owner, actor }: Pick<RestoredChild, 'owner' | 'actor'>,
  stored?: Invocation,
): AnyActorRef | undefined => {
  const { id } = actor;
  const snapshot = snapshotOf(owner);
  const declaredInvocation = findActiveInvocation(snapshot, id);
  const invocation = stored === undefined ? declaredInvocation : { ...declaredInvocation, ...stored };
  const logic = invocation && findLogic(snapshot.machine, invocation.src);
  if (invocation === undefined || logic === undefined) return undefined;
  const missingEventError = new Error('the event that entered this state is not stored');
  const args = {
    context: snapshot.context,
    self: owner,
    get event(): never {
      throw missingEventError;
    },
  };
  try {
    const { src, systemId, onSnapshot } = invocation;
    const input: unknown = typeof invocation.input === 'function' ? invocation.input(args) : invocation.input;
    stopChildSilently(actor, { status: 'stopped' });
    const options = { id, src, input, parent: owner, syncSnapshot: onSnapshot !== undefined };
    const child = createActor(logic, { ...options, ...(systemId !== undefined && { systemId }) });
    snapshot.children[id] = child;
    return child;
  } catch (error) {
    if (error === missingEventError) return undefined;
    throw error;
  }
};

/**
 * The snapshot from which XState creates a machine. `Restoration` adds the context and the children.
 * @throws UnrestorableError when the machine has no such state
 */
export const rootSnapshotOf = (
  machine: AnyStateMachine,
  { value, history }: Pick<PersistedState, 'value' | 'history'>,
  name = 'the machine',
): Snapshot<unknown> => {
  if (!isCompleteStateValue(machine.root, value))
    throw new UnrestorableError(`${name} has no state ${JSON.stringify(value)}`);
  const existingStates = (ids: readonly string[]) => ids.filter((id) => hasStateId(machine, id)).map((id) => ({ id }));
  return {
    status: 'active',
    output: undefined,
    error: undefined,
    value,
    context: {},
    historyValue: Object.fromEntries(Object.entries(history).map(([id, ids]) => [id, existingStates(ids)])),
    children: {},
  } as unknown as Snapshot<unknown>;
};

/** Adds the context fields that are not stored, and applies `restore.renew` with the new input. */
export const withRenewedContext = (
  { machine, durable, restore }: AnyDefinition,
  stateToRestore: StateToRestore,
  input: unknown,
): StateToRestore => {
  const { except = [] } = durable ?? {};
  const { state } = stateToRestore;
  let context = state.context as Readonly<Record<string, unknown>>;
  // New fields have to be computed from the real input if the signature is outdated, or if their names are unknown.
  const isOutdated = ({ values, signature }: InitialContext): boolean =>
    values === undefined ? except.length > 0 || input !== undefined : state.fields !== signature;
  const mayLackFields = state.fields !== undefined && isOutdated(initialContextOf(machine, except));
  if (except.length > 0 || mayLackFields) {
    const initialContext: Readonly<Record<string, unknown>> = getInitialSnapshot(machine, input).context;
    context = {
      ...(mayLackFields && initialContext),
      ...context,
      ...Object.fromEntries(except.map((field) => [field, initialContext[field]])),
    };
  }
  if (restore?.renew !== undefined) {
    const renewed = restore.renew(context, input);
    const unstoredFields = Object.fromEntries(except.map((field) => [field, renewed[field]]));
    context = durable === undefined ? renewed : copyChanges(renewed, unstoredFields);
  }
  return context === state.context ? stateToRestore : { ...stateToRestore, state: { ...state, context } };
};
