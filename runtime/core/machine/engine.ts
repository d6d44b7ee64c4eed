/**
 * Runs one machine as an XState actor, with the effects from its definition.
 *
 * `provide` is called once per machine, because calling it per instance takes eight times as long. An effect finds its
 * instance through the XState actor system. The engine notifies observers itself, because XState's `inspect` adds 40 %
 * to each dispatch.
 *
 * The engine's host is the actor instance that owns it. A dispatch is one synchronous run of the machine, with all the
 * consequences of one event. The engine passes events to XState, and remembers what caused the dispatch, so that a
 * crash can be blamed on the right timer or task. effects.ts runs the definition's actions, tasks and activities, and
 * tasks.ts decides when a task's code starts.
 */
import type { AnyActor, AnyActorRef, AnyEventObject, AnyStateMachine, Snapshot, Subscription } from 'xstate';
import { errorText } from '../../../protocol/errors.ts';
import type { EventReport } from '../../../protocol/supervisor/verbs.ts';
import type { Clock } from '../../../timing/clock.ts';
import { board } from '../../watchdog/activityBoard.ts';
import type { AnyDefinition } from '../definition/define.ts';
import { hasEventType, isMachine } from '../definition/machineNames.ts';
import type { Scope } from '../instance/scope.ts';
import { copyEvent, prepareReset } from '../messaging/copyEvent.ts';
import { type Envelope, type EventFailure, internalEnvelope } from '../messaging/envelope.ts';
import type { ActorRouter } from '../messaging/recipient.ts';
import { type ActorPath, pathOf } from '../state/actorRefs.ts';
import type { DispatchCause } from '../state/crashRecovery.ts';
import { applyRepair, planRepair, type Repair } from '../state/failedTasks.ts';
import { MachineState } from '../state/machineState.ts';
import { Restoration, type RestorationHost, rootSnapshotOf, type StateToRestore } from '../state/restoration.ts';
import { UnrestorableError } from '../state/restore.ts';
import { createEffectBinder, type EffectHost, EffectRunner, type TransitionScope } from './effects.ts';
import { copyWithSafetyChecks } from './guardedMachine.ts';
import { type EventPreview, previewEvent } from './preview.ts';
import { isTaskLogic } from './taskLogic.ts';
import { recordOf } from './taskRecord.ts';
import { type TaskHost, Tasks } from './tasks.ts';
import type { MachineView } from './view.ts';
import { createActor } from './xstate.ts';
import {
  afterEventPrefix,
  collectMicrosteps,
  countSelections,
  delayedSendsOf,
  hasStopped,
  interceptEvents,
  isEventHandled,
  logicOf,
  type Relay,
  replaceTimersById,
  reportSelections,
  runningActorsOf,
  stopDescendants,
  type TakenTransition,
  trackActors,
} from './xstatePrivate.ts';

/** What the engine needs from the instance whose machine it runs. */
export interface EngineHost extends EffectHost, TaskHost {
  /** Reaches the other actors and the pools. */
  readonly router: ActorRouter;
  /** An XState inspector, which also sees events inside child actors. */
  readonly inspect: ((event: object) => void) | undefined;
  /** Whether an observer is attached. Observations are built only when there is an observer. */
  readonly isObserved: boolean;
  /** Whether an event that crashes the machine is stored as a dead letter. */
  readonly storesDeadLetters: boolean;
  readonly isDispatching: boolean;
  observe(
    event: AnyEventObject,
    snapshot: MachineView,
    takenTransitions: readonly TakenTransition[],
    isEmitted?: boolean,
  ): void;
  /** Reports an interrupted task that cannot be retried and has no `onError` handler. */
  onTaskAbandoned(event: AnyEventObject): void;
  reportDeadLetter(envelope: Envelope, failure: EventFailure): void;
  /** Reports an event for which no active state has a transition. */
  unhandled(event: AnyEventObject): void;
  /** Called after every transition. */
  next(snapshot: MachineView): void;
  /** Called when the machine fails. */
  error(error: unknown): void;
  /** Called when the machine reaches a final state or is stopped. */
  complete(): void;
  /** Reports that a child actor could not be stopped. */
  releaseFailed(error: unknown): void;
}

export class Engine {
  readonly #actor: AnyActor;
  readonly host: EngineHost;
  readonly #clock: Clock;
  /** The restore in progress, or undefined once it is complete. */
  #restoration: Restoration | undefined;
  /** The last event that the root machine began to handle in this dispatch, for crash reports. */
  currentEvent: AnyEventObject | undefined;
  /** What started the current dispatch. Only actors that save their state use it. */
  cause: DispatchCause | undefined;
  /** Whether an action may have run since the state was last saved. An action can change a context in place. */
  mayHaveRunAction = false;
  /** Events queued while the engine is paused. */
  #pausedEvents: Parameters<Relay>[] | undefined;
  /** XState's original function for passing events between actors. It is set once events are intercepted. */
  #relay: Relay | undefined;
  /** Whether an event has been passed on since `#runTogether` last began a dispatch. */
  #hasRelayed = false;
  #state: MachineState | undefined;
  #effectRunner: EffectRunner | undefined;
  #tasks: Tasks | undefined;
  #emitSubscription: Subscription | undefined;

  /**
   * Creates the actor without starting it. An error from the machine's context factory surfaces in `start()`.
   * @param machine the result of `withBoundEffects`
   * @throws UnrestorableError if the machine does not have the state to be restored
   */
  constructor(machine: AnyStateMachine, input: unknown, clock: Scope, host: EngineHost, savedState?: StateToRestore) {
    this.host = host;
    this.#clock = clock;
    this.#actor = createActor(machine, {
      clock,
      // Omit unused options. XState copies them, and each extra field costs one V8 hidden class per actor.
      ...(input !== undefined && { input }),
      ...(host.inspect !== undefined && { inspect: host.inspect }),
      ...(savedState !== undefined && { snapshot: rootSnapshotOf(machine, savedState.state) }),
    });
    (this.#actor.system as HostedSystem)[engineSymbol] = this;
    trackActors(this.#actor, onChildStart);
    if (host.isSaved) {
      this.#installInterceptor();
      replaceTimersById(this.#actor);
    }
    if (savedState === undefined) {
      this.#actor.subscribe(host);
      return;
    }
    const { status, error } = this.view();
    if (status === 'error') throw new UnrestorableError(errorText(error), { cause: error });
    this.#restoration = new Restoration(this.#actor, savedState, host.executions);
  }

  #installInterceptor(): void {
    this.#relay ??= interceptEvents(this.#actor, (source, target, event) => {
      const { executions, isDispatching } = this.host;
      // A task may hold a ref of a crashed machine. After a pause, its event shares a dispatch with others that may fail.
      const isAtRisk = hasStopped(this.#actor) || (this.#pausedEvents && target === this.#actor && !isDispatching);
      if (executions !== undefined && source === undefined && isAtRisk) executions.forward(pathOf(target), event);
      else this.#onInterceptedEvent(source, target, event);
    });
  }

  /**
   * Wraps each external event in a dispatch, so that the state is saved only after all its consequences have run. This
   * is needed because an event to a child can change the state without reaching the root, and one event can pass
   * through several actors.
   */
  #onInterceptedEvent(...relayArgs: Parameters<Relay>): void {
    const [source, target, event] = relayArgs;
    if (this.#pausedEvents !== undefined) this.#pausedEvents.push(relayArgs);
    else if (!this.host.isDispatching) this.host.guard(() => this.#onInterceptedEvent(...relayArgs));
    else {
      const isTimer = source === target && isMachine(logicOf(target));
      this.cause ??= { source, target, event, resetEvent: isTimer ? prepareReset(event) : undefined };
      if (isTimer && isOrphanedTimer(target, event))
        this.host.reportDeadLetter(internalEnvelope(event, pathOf(target)), {
          reason: 'crashed',
          error: orphanedText,
        });
      if (target !== this.#actor && isMachine(logicOf(target))) this.mayHaveRunAction = true;
      this.#hasRelayed = true;
      this.#relay?.(source, target, event);
    }
  }

  /** Starts the machine. After a restore, the caller must call `resumeWork` next. */
  start(): void {
    this.noteEvent(initEvent);
    this.#actor.start();
    if (this.#restoration === undefined) return;
    this.#restoration.resumeState(this.state, this.#clock.now());
    const { restoredWork, failedJobWaits } = this.#restoration;
    if (restoredWork.length > 0) this.host.idempotencyKeys?.adopt(restoredWork);
    for (const task of restoredWork)
      if (recordOf(task).phase === 'held' || recordOf(task).retriedJobs) this.tasks.watch(task);
    for (const task of failedJobWaits) {
      this.host.idempotencyKeys?.adopt([task]);
      this.tasks.watch(task);
    }
    // Subscribe only now, so that the host never sees the machine without its children.
    this.#actor.subscribe(this.host);
    this.host.next(this.view());
  }

  /** Restarts the tasks that were running in the restored state, or reports their interruption to the machine. */
  resumeWork(): void {
    const restoration = this.#restoration;
    if (restoration === undefined) return;
    this.#restoration = undefined;
    const host: RestorationHost = {
      step: (cause, run) => this.#runStep(run, cause),
      stepAfter: (delayMs, cause, run) => this.#runStepAfter(delayMs, run, cause),
      together: (steps) => this.#runTogether(steps),
      onReinvoked: (child) => this.host.idempotencyKeys?.adopt([child]),
      abandoned: (event) => this.host.onTaskAbandoned(event),
    };
    restoration.resumeWork(host, this.#clock.now());
  }

  /** Runs a step that no event has triggered, such as restarting a task, as a dispatch of its own. */
  #runStep(run: () => void, cause?: DispatchCause): void {
    if (this.view().status !== 'active') return;
    this.host.guard(() => {
      this.cause = cause;
      run();
    });
  }

  /**
   * Lets steps share a dispatch, because the end of each dispatch inspects the whole actor. A step that causes an event
   * ends its dispatch, so that its consequences are saved, or blamed on it, before the next step runs.
   */
  #runTogether(steps: readonly (() => void)[]): void {
    const remainingSteps = steps.toReversed();
    while (remainingSteps.length > 0 && this.view().status === 'active')
      this.host.guard(() => {
        this.#hasRelayed = false;
        while (remainingSteps.length > 0 && !this.#hasRelayed) remainingSteps.pop()?.();
      });
  }

  /** Runs a step now or after a delay. It is postponed while the engine is paused, because no task may start then. */
  #runStepAfter(delayMs: number | undefined, run: () => void, cause?: DispatchCause): void {
    if (delayMs !== undefined) this.#clock.after(delayMs, () => this.#runStepAfter(undefined, run, cause));
    else if (this.#pausedEvents === undefined) this.#runStep(run, cause);
    else this.#runStepAfter(pausedPollMs, run, cause);
  }

  /** The table of tasks. It is created on first use, because most actors have none. */
  get tasks(): Tasks {
    this.#tasks ??= new Tasks(
      this.#actor,
      this.host,
      (delayMs, run) => this.#runStepAfter(delayMs, run),
      (steps) => this.#runTogether(steps),
    );
    return this.#tasks;
  }

  /** The table of tasks, if it has been needed so far. */
  get existingTasks(): Tasks | undefined {
    return this.#tasks;
  }

  /** See `Tasks.settleEnded`. */
  settleEndedTasks(): void {
    this.#tasks?.settleEnded(this.cause?.source !== undefined && this.cause.source === this.cause.target);
  }

  /**
   * Plans how to apply the resent dead letter of a task or a timer. Returns undefined if resending would have no
   * effect. This is a dispatch, because it evaluates `onError` guards, which may throw.
   */
  planRepair(event: AnyEventObject, receiver: ActorPath | undefined): Repair | undefined {
    const { definition, storesDeadLetters } = this.host;
    const options = { root: this.#actor, state: this.state, receiver, matchesById: !storesDeadLetters };
    let repair: Repair | undefined;
    this.host.guard(() => {
      repair = planRepair(event, { ...options, idempotent: definition.restore?.idempotent ?? [] });
    });
    return repair;
  }

  /** Applies a plan from `planRepair`, and returns what it did. */
  repair(repair: Repair): EventReport['effect'] {
    let effect: EventReport['effect'] = 'transition';
    this.#runStep(() => {
      effect = applyRepair(repair, (task) => {
        recordOf(task).retriedJobs = new Set();
        this.host.idempotencyKeys?.adopt([task]);
        this.tasks.watch(task);
      });
    });
    return effect;
  }

  /** Sends a parsed event to the root machine. XState then calls `transition`, and afterwards runs the effects. */
  send(event: AnyEventObject, source: Envelope['source'], activity?: AnyActorRef): void {
    const target = this.#actor;
    if (source === 'activity') this.cause ??= { source: activity, target, event };
    if (source === 'schedule') this.cause ??= { target, event, isScheduled: true, resetEvent: prepareReset(event) };
    target.send(event);
  }

  sendToPath(path: ActorPath, event: AnyEventObject): void {
    const target = path.reduce<AnyActorRef | undefined>(
      (actor, id) => actor?.getSnapshot().children?.[id],
      this.#actor,
    );
    if (target !== undefined) this.#onInterceptedEvent(undefined, target, event);
  }

  /** Computes the root machine's next state, and tells the host about the event and whether it was handled. */
  transition(machine: AnyStateMachine, snapshot: Snapshot<unknown>, event: AnyEventObject, scope: TransitionScope) {
    const host = this.host;
    // The machine gets a task's original output, because it may compare that with its context by identity.
    this.noteEvent(host.storesDeadLetters && event.output !== undefined ? copyEvent(event) : event);
    board.setCurrentEvent(event.type);
    const run = () => machine.transition(snapshot as never, event, scope as never);
    const selectionsBefore = countSelections();
    const observed = host.isObserved ? collectMicrosteps(scope, run) : undefined;
    const nextSnapshot = observed?.next ?? run();
    if (countSelections() !== selectionsBefore) this.mayHaveRunAction = true;
    if (observed !== undefined) host.observe(event, nextSnapshot as MachineView, observed.taken);
    if (nextSnapshot === snapshot && !isEventHandled(snapshot, event.type)) host.unhandled(event);
    return nextSnapshot;
  }

  /** Names the event that a crash from now on is reported for. */
  noteEvent(event: AnyEventObject): void {
    this.currentEvent = event;
  }

  endDispatch(): void {
    this.cause = undefined;
    this.currentEvent = undefined;
  }

  get effectRunner(): EffectRunner {
    this.#effectRunner ??= new EffectRunner(this.host);
    return this.#effectRunner;
  }

  /** Enables or disables the forwarding of emitted events to the host. */
  setEmitForwarding(isEnabled: boolean): void {
    if (isEnabled === (this.#emitSubscription !== undefined)) return;
    this.#emitSubscription?.unsubscribe();
    this.#emitSubscription = isEnabled
      ? this.#actor.on('*', (event) => this.host.observe(event, this.view(), [], true))
      : undefined;
  }

  /** Calls `listener` after every event until the machine stops. Returns a function that unsubscribes. */
  onEvent(listener: () => void): () => void {
    // Without its own `error` handler, XState would throw the machine's error as an uncaught one.
    const subscription = this.#actor.subscribe({ next: listener, error: () => {} });
    return () => subscription.unsubscribe();
  }

  view(): MachineView {
    return this.#actor.getSnapshot() as MachineView;
  }

  /** The machine's state, in the form used for saving it. */
  get state(): MachineState {
    this.#state ??= new MachineState(this.#actor, this.#clock);
    return this.#state;
  }

  /** Returns whether an active state handles this event type. */
  handles(type: string): boolean {
    return isEventHandled(this.#actor.getSnapshot(), type);
  }

  /** Whether a promise, callback or other task is running at any depth. A child machine alone does not count. */
  get hasRunningEffects(): boolean {
    return runningActorsOf(this.#actor).some(
      (actor) => !isMachine(logicOf(actor)) && logicOf(actor).start !== undefined,
    );
  }

  /**
   * Whether a task or a promise is running at any depth. Activities and callbacks do not count, because they never
   * finish by themselves.
   */
  get hasTask(): boolean {
    return runningActorsOf(this.#actor).some((actor) => isTaskLogic(logicOf(actor)));
  }

  /** The number of pending timers of the machine and its children. */
  get delayCount(): number {
    return delayedSendsOf(this.#actor).length;
  }

  /**
   * Computes what an event would do. `machine` is the original machine, without effects.
   * @throws any error thrown by the machine
   */
  preview(machine: AnyStateMachine, event: AnyEventObject): EventPreview {
    return previewEvent(this.#actor, machine, this.view(), event);
  }

  /** Queues all events for the machine and its children until the returned function is called. */
  pause(): () => void {
    const queuedEvents: Parameters<Relay>[] = [];
    this.#pausedEvents = queuedEvents;
    this.#installInterceptor();
    return () => {
      this.#pausedEvents = undefined;
      for (const relayArgs of queuedEvents) {
        this.cause = undefined;
        if (this.view().status === 'active') this.#onInterceptedEvent(...relayArgs);
      }
    };
  }

  stop(): void {
    this.#actor.stop();
    stopDescendants(this.#actor, (error) => this.host.releaseFailed(error));
    this.currentEvent = undefined;
  }
}

/** How often a postponed step checks whether the engine is still paused. */
const pausedPollMs = 100;

const orphanedText = 'the machine no longer has the `after` of this timer';

const isOrphanedTimer = (target: AnyActorRef, { type }: AnyEventObject): boolean => {
  if (!type.startsWith(afterEventPrefix)) return false;
  const logic = logicOf(target);
  return isMachine(logic) && !hasEventType(logic, type);
};

/** Reported as the event being handled while the machine starts. */
const initEvent: AnyEventObject = { type: 'xstate.init' };

// ── Providing effects to a machine ──────────────────────────────────────────

const engineSymbol: unique symbol = Symbol('engine');

/** An XState actor system, tagged with the engine that runs it. */
type HostedSystem = object & { [engineSymbol]?: Engine };

export const engineOf = (system: HostedSystem): Engine => {
  const engine = system[engineSymbol];
  if (engine === undefined) throw new Error('an effect ran in an XState actor system that Isochron does not host');
  return engine;
};

/** In an actor that has no saved state, `restore` options or drain, a task simply starts with its state. */
const onChildStart = (child: AnyActorRef): void => {
  const engine = engineOf(child.system);
  const { isSaved, definition, admissionMs } = engine.host;
  const needsTable = isSaved || definition.restore !== undefined || admissionMs !== undefined;
  if (needsTable && isTaskLogic(logicOf(child))) engine.tasks.intercept(child);
};

const bindPlaceholders = createEffectBinder((system) => engineOf(system).effectRunner);

/**
 * Caches the results of `withBoundEffects`, by machine and then by `durable.except` list, because that list changes how
 * the initial context is copied.
 */
const boundMachineCache = new WeakMap<AnyStateMachine, Map<string | undefined, AnyStateMachine>>();

/**
 * Returns the machine with its placeholders bound. Effects are looked up per instance, so all instances share one
 * copy.
 */
export const withBoundEffects = ({ machine, durable }: AnyDefinition): AnyStateMachine => {
  const unstoredFields = durable && (durable.except ?? []);
  const cacheKey = unstoredFields?.join();
  const copies = boundMachineCache.get(machine) ?? new Map<string | undefined, AnyStateMachine>();
  const cachedMachine = copies.get(cacheKey);
  if (cachedMachine !== undefined) return cachedMachine;
  const machineCopy = copyWithSafetyChecks(machine, unstoredFields, bindPlaceholders);
  reportSelections(machineCopy);
  const transition = (snapshot: Snapshot<unknown>, event: AnyEventObject, scope: TransitionScope) =>
    engineOf(scope.system).transition(machineCopy, snapshot, event, scope);
  const boundMachine: AnyStateMachine = Object.create(machineCopy, { transition: { value: transition } });
  boundMachineCache.set(machine, copies.set(cacheKey, boundMachine));
  return boundMachine;
};
