/**
 * Runs one machine as an XState actor, with the effects from its definition.
 *
 * `provide` is called once per machine, because calling it per instance takes eight times as long. An effect finds its
 * instance through the XState actor system. The engine notifies observers itself, because XState's `inspect` adds 40 %
 * to each dispatch.
 *
 * Trade-off: which actions are placeholders is known only at run time, so `checkEffects` checks them instead of the
 * compiler.
 *
 * The engine's host is the actor instance that owns it. A dispatch is one synchronous run of the machine, with all the
 * consequences of one event. An effect implements a placeholder of the machine: an action, a task (which completes with
 * a result) or an activity (which runs while its state is active).
 */
import type {
  ActorScope,
  AnyActor,
  AnyActorRef,
  AnyEventObject,
  AnyStateMachine,
  Snapshot,
  Subscription,
} from 'xstate';
import { errorText } from '../../../protocol/errors.ts';
import type { Clock } from '../../../timing/clock.ts';
import { isPromiseLike } from '../../../timing/promises.ts';
import { board } from '../../watchdog/activityBoard.ts';
import { type AnyDefinition, placeholdersOf } from '../definition/define.ts';
import { hasEventType, isMachine } from '../definition/machineNames.ts';
import { brandPlaceholder } from '../definition/placeholder.ts';
import type { Scope } from '../instance/scope.ts';
import { copyEvent, prepareReset } from '../messaging/copyEvent.ts';
import { isScheduled } from '../messaging/validateEvent.ts';
import type { DispatchCause } from '../state/crashRecovery.ts';
import { applyRepair, planRepair, type Repair } from '../state/failedTasks.ts';
import { MachineState } from '../state/machineState.ts';
import { Restoration, type RestorationHost, rootSnapshotOf, type StateToRestore } from '../state/restoration.ts';
import { type IdempotentTasks, UnrestorableError } from '../state/restore.ts';
import type { TaskSlots } from '../state/taskSlots.ts';
import { warnAboutFailedTask, warnAboutInterruptedTask } from '../state/taskWarnings.ts';
import { copyWithSafetyChecks } from './guardedMachine.ts';
import { findAwaitedJob, noteTaskResult } from './jobWaits.ts';
import { type EventPreview, previewEvent } from './preview.ts';
import { TaskLauncher } from './taskLauncher.ts';
import { effectFailedType, isTaskLogic } from './taskLogic.ts';
import type { MachineView } from './view.ts';
import { createActor } from './xstate.ts';
import {
  afterEventPrefix,
  collectMicrosteps,
  delayedSendsOf,
  interceptEvents,
  isEventHandled,
  logicOf,
  onActorStart,
  parentActorOf,
  type Relay,
  reportSelections,
  runningActorsOf,
  sendToParent,
  stopDescendants,
  type TakenTransition,
  trackActors,
} from './xstatePrivate.ts';

export type Effects = Readonly<Record<string, (...args: readonly unknown[]) => unknown>>;

/** What the engine needs from the instance whose machine it runs. */
export interface EngineHost {
  readonly definition: AnyDefinition;
  /** The event being handled, for crash reports. The engine sets it and the host clears it. */
  currentEvent: AnyEventObject | undefined;
  /** The effect that is running synchronously, before its first `await`: the task's path, or `''` for an action. */
  effect: string | undefined;
  /** The actor of the task or activity that `effect` names. */
  effectActor: object | undefined;
  /** An XState inspector, which also sees events inside child actors. */
  readonly inspect: ((event: object) => void) | undefined;
  /** Whether an observer is attached. Observations are built only when there is an observer. */
  readonly isObserved: boolean;
  /** Whether the state is saved after each dispatch. */
  readonly isSaved: boolean;
  /** Whether an event that crashes the machine is stored as a dead letter. */
  readonly storesDeadLetters: boolean;
  readonly isDispatching: boolean;
  readonly effects: Effects;
  /** Tracks the running effects. */
  readonly scope: Scope;
  observe(
    event: AnyEventObject,
    snapshot: MachineView,
    takenTransitions: readonly TakenTransition[],
    isEmitted?: boolean,
  ): void;
  /** Delivers an event that an activity has sent to its machine. */
  deliver(event: AnyEventObject, activity?: AnyActorRef): unknown;
  /** Returns the slots that limit a task's concurrency, if there is a limit. */
  findTaskSlots(task: AnyActorRef): TaskSlots | undefined;
  /** See `IdempotencyKeys.forget`. */
  forgetIdempotencyKey(taskPath: string): void;
  /** Returns the result of the job that a restored task awaits. Returns undefined if the task must run instead. */
  resumeJobWait(task: AnyActorRef, signal: AbortSignal): Promise<unknown> | undefined;
  /** Reports an interrupted task that cannot be retried and has no `onError` handler. */
  onTaskAbandoned(event: AnyEventObject): void;
  /** Reports a restored timer whose `after` is no longer in the machine. */
  onOrphanedTimer(event: AnyEventObject): void;
  /** Reports a result or event from an effect that has already been aborted. */
  onLateResult(): void;
  /** Reports an event for which no active state has a transition. */
  unhandled(event: AnyEventObject): void;
  /** Runs `run` and attributes its errors to the host. */
  guard(run: () => void): void;
  /** Called after every transition. */
  next(snapshot: MachineView): void;
  /** Called when the machine fails. */
  error(error: unknown): void;
  /** Called when the machine reaches a final state or is stopped. */
  complete(): void;
  /** Reports that a child actor could not be stopped. */
  releaseFailed(error: unknown): void;
  /** Reports that an asynchronous action has rejected. */
  crash(error: unknown): void;
}

/** The values that `#runStep` assigns to `Engine.cause` and `Engine.isResuming` while its callback runs. */
interface StepOptions {
  readonly cause?: DispatchCause | undefined;
  readonly isResuming: boolean;
}

/** A task that a resent dead letter has started again, with the durable jobs that it has retried. */
interface RetriedTask {
  readonly task: AnyActorRef;
  readonly jobs: Set<string>;
}

export class Engine {
  readonly #actor: AnyActor;
  readonly #host: EngineHost;
  readonly #clock: Clock;
  /** The restore in progress, or undefined once it is complete. */
  #restoration: Restoration | undefined;
  /**
   * The event that started the current dispatch. It is tracked only for actors that save their state. The owning
   * instance clears it.
   */
  cause: DispatchCause | undefined;
  /**
   * Whether a task that starts now is the retry of a task from the saved state, and so must reuse its idempotency key.
   */
  isResuming = false;
  /** Events queued while the engine is paused. */
  #pausedEvents: Parameters<Relay>[] | undefined;
  /** XState's original function for passing events between actors. It is set once events are intercepted. */
  #relay: Relay | undefined;
  #state: MachineState | undefined;
  #launcher: TaskLauncher | undefined;
  #emitSubscription: Subscription | undefined;
  #retriedTasks: readonly RetriedTask[] | undefined;

  /**
   * Creates the actor without starting it. An error from the machine's context factory surfaces in `start()`.
   * @param machine the result of `withBoundEffects`
   * @throws UnrestorableError if the machine does not have the state to be restored
   */
  constructor(machine: AnyStateMachine, input: unknown, clock: Scope, host: EngineHost, savedState?: StateToRestore) {
    this.#host = host;
    this.#clock = clock;
    this.#actor = createActor(machine, {
      clock,
      // Omit unused options. XState copies them, and each extra field costs one V8 hidden class per actor.
      ...(input !== undefined && { input }),
      ...(host.inspect !== undefined && { inspect: host.inspect }),
      ...(savedState !== undefined && { snapshot: rootSnapshotOf(machine, savedState.state) }),
    });
    (this.#actor.system as SystemWithHost)[hostSymbol] = host;
    trackActors(this.#actor);
    if (host.isSaved) this.#installInterceptor();
    if (savedState === undefined) {
      this.#actor.subscribe(host);
      return;
    }
    const { status, error } = this.view();
    if (status === 'error') throw new UnrestorableError(errorText(error), { cause: error });
    this.#restoration = new Restoration(this.#actor, savedState);
  }

  #installInterceptor(): void {
    this.#relay ??= interceptEvents(this.#actor, (...relayArgs) => this.#onInterceptedEvent(...relayArgs));
  }

  /**
   * Wraps each external event in a dispatch, so that the state is saved only after all its consequences have run. This
   * is needed because an event to a child can change the state without reaching the root, and one event can pass
   * through several actors.
   */
  #onInterceptedEvent(...relayArgs: Parameters<Relay>): void {
    const [source, target, event] = relayArgs;
    if (this.#pausedEvents !== undefined) this.#pausedEvents.push(relayArgs);
    else if (!this.#host.isDispatching) this.#host.guard(() => this.#onInterceptedEvent(...relayArgs));
    else {
      this.cause ??= {
        source,
        target,
        event,
        resetEvent: isTimerEvent(...relayArgs) ? prepareReset(event) : undefined,
      };
      if (source === target && isOrphanedTimer(target, event)) this.#host.onOrphanedTimer(event);
      if (source !== undefined && source !== target && event.type === `xstate.error.actor.${source.id}`)
        warnAboutFailedTask(this.#host.definition, this.state, source, event);
      this.#relay?.(source, target, event);
    }
  }

  /** Starts the machine. After a restore, the caller must call `resumeWork` next. */
  start(): void {
    const { concurrency, retriesErrors } = this.#host.definition.restore ?? {};
    if (concurrency !== undefined || retriesErrors === true) this.openLauncher();
    this.#host.currentEvent = initEvent;
    this.#actor.start();
    if (this.#restoration === undefined) return;
    this.#restoration.resumeState(this.state, this.#clock.now());
    // Subscribe only now, so that the host never sees the machine without its children.
    this.#actor.subscribe(this.#host);
    this.#host.next(this.view());
  }

  /** Restarts the tasks that were running in the restored state, or reports their interruption to the machine. */
  resumeWork(): void {
    const restoration = this.#restoration;
    if (restoration === undefined) return;
    this.#restoration = undefined;
    const host: RestorationHost = {
      state: this.state,
      // A task that an `onError` transition starts is a new invocation, even if it has the id of the interrupted one.
      step: (cause, run) => this.#runStep({ cause, isResuming: cause.step === 'restart' }, run),
      // A delayed retry also continues the stored task, so it must get the same idempotency key.
      stepAfter: (delayMs, cause, run) => this.#runStepAfter(delayMs, { cause, isResuming: true }, run),
      onInterrupted: () => warnAboutInterruptedTask(this.#host.definition),
      abandoned: (event) => this.#host.onTaskAbandoned(event),
    };
    restoration.resumeWork(host, this.#clock.now());
  }

  /** Runs a step that no event has triggered, such as restarting a task, as a dispatch of its own. */
  #runStep({ cause, isResuming }: StepOptions, run: () => void): void {
    if (this.view().status !== 'active') return;
    const wasResuming = this.isResuming;
    this.isResuming = isResuming;
    this.#host.guard(() => {
      this.cause = cause;
      run();
    });
    this.isResuming = wasResuming;
  }

  /** Runs a step after a delay. It is postponed while the engine is paused, because no task may start then. */
  #runStepAfter(delayMs: number, options: StepOptions, run: () => void): void {
    this.#clock.after(delayMs, () => {
      if (this.#pausedEvents === undefined) this.#runStep(options, run);
      else this.#runStepAfter(pausedPollMs, options, run);
    });
  }

  /** Returns the launcher of the tasks that start from now on. It is created lazily, because most actors need none. */
  openLauncher(): TaskLauncher {
    if (this.#launcher !== undefined) return this.#launcher;
    const host = this.#host;
    const launcher = new TaskLauncher({
      state: this.state,
      scope: host.scope,
      restore: host.definition.restore,
      findSlots: (task) => host.findTaskSlots(task),
      isResuming: () => this.isResuming,
      runStepAfter: (delayMs, isResuming, run) => this.#runStepAfter(delayMs, { isResuming }, run),
      onPostponed: (task) => host.forgetIdempotencyKey(taskPathOf(task)),
    });
    onActorStart(this.#actor, (actor) => launcher.intercept(actor));
    this.#launcher = launcher;
    return launcher;
  }

  /** The tasks and promises whose code is running. */
  get runningTasks(): readonly AnyActorRef[] {
    return runningActorsOf(this.#actor).filter(
      (actor) => isTaskLogic(logicOf(actor)) && this.#launcher?.isWaiting(actor) !== true,
    );
  }

  /** Saves the job of each task that only awaits one, so that the next process continues the wait. */
  saveJobWaits(): void {
    const tasks = this.runningTasks.filter((task) => findAwaitedJob(task) !== undefined);
    if (tasks.length === 0) return;
    this.#host.guard(() => {
      for (const task of tasks) this.state.setResumption(task, findAwaitedJob(task));
    });
  }

  /**
   * Plans how to apply the resent dead letter of a task or a timer. Returns undefined if resending would have no
   * effect.
   * @param matchesById whether any failed task may be found by the id in the event's type
   */
  planRepair(event: AnyEventObject, matchesById: boolean, idempotent: IdempotentTasks = []): Repair | undefined {
    return planRepair(event, { root: this.#actor, state: this.state, idempotent, matchesById });
  }

  /** Applies a plan from `planRepair`. Returns false if it had no effect on the machine. */
  repair(repair: Repair): boolean {
    let isRepaired = true;
    this.#runStep({ isResuming: 'rerun' in repair }, () => {
      isRepaired = applyRepair(repair, (task) => {
        this.#retriedTasks = [...this.#runningRetriedTasks, { task, jobs: new Set() }];
      });
    });
    return isRepaired;
  }

  get #runningRetriedTasks(): readonly RetriedTask[] {
    return this.#retriedTasks?.filter(({ task }) => task.getSnapshot().status === 'active') ?? [];
  }

  /**
   * Returns whether this durable job should run again if it has failed. That is so while a task runs whose dead letter
   * was resent, and only once for each job, so that a task which polls its job cannot restart it endlessly.
   */
  claimJobRetry(job: string): boolean {
    const retriedTask = this.#runningRetriedTasks.find(({ jobs }) => !jobs.has(job));
    retriedTask?.jobs.add(job);
    return retriedTask !== undefined;
  }

  /** Sends an event to the root machine. @param source the activity that sent the event */
  send(event: AnyEventObject, source?: AnyActorRef): void {
    if (source !== undefined) this.cause ??= { source, target: this.#actor, event };
    this.#actor.send(event);
  }

  /** Enables or disables the forwarding of emitted events to the host. */
  setEmitForwarding(isEnabled: boolean): void {
    if (isEnabled === (this.#emitSubscription !== undefined)) return;
    this.#emitSubscription?.unsubscribe();
    this.#emitSubscription = isEnabled
      ? this.#actor.on('*', (event) => this.#host.observe(event, this.view(), [], true))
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
    stopDescendants(this.#actor, (error) => this.#host.releaseFailed(error));
  }
}

/** How often a postponed step checks whether the engine is still paused. */
const pausedPollMs = 100;

/** Whether an event that starts a dispatch comes from a schedule, or from a timer of the receiving machine. */
const isTimerEvent = (...[source, target, event]: Parameters<Relay>): boolean =>
  source === target ? isMachine(logicOf(target)) : isScheduled(event);

const isOrphanedTimer = (target: AnyActorRef, { type }: AnyEventObject): boolean => {
  if (!type.startsWith(afterEventPrefix)) return false;
  const logic = logicOf(target);
  return isMachine(logic) && !hasEventType(logic, type);
};

/** Reported as the event being handled while the machine starts. */
const initEvent: AnyEventObject = { type: 'xstate.init' };

// ── Providing effects to a machine ──────────────────────────────────────────

const hostSymbol: unique symbol = Symbol('host');

/** An XState actor system, tagged with the instance whose effects it uses. */
type SystemWithHost = object & { [hostSymbol]?: EngineHost };

const requireHost = (system: SystemWithHost): EngineHost => {
  const host = system[hostSymbol];
  if (host === undefined) throw new Error('an effect ran in an XState actor system that Isochron does not host');
  return host;
};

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
  const boundMachine = withEventReporting(machineCopy);
  boundMachineCache.set(machine, copies.set(cacheKey, boundMachine));
  return boundMachine;
};

const bindPlaceholders = (machine: AnyStateMachine) => {
  const { actions, actors, tasks } = placeholdersOf(machine);
  return {
    actions: Object.fromEntries(
      actions.map((name) => [
        name,
        ({ system }: { system: object }, params: unknown) => runAction(system, name, params),
      ]),
    ),
    actors: Object.fromEntries(
      actors.map((name) => {
        const isTask = tasks.includes(name);
        return [name, brandPlaceholder(isTask ? 'task' : 'activity', createEffectLogic(name, isTask))];
      }),
    ),
  };
};

type AnySystem = AnyActorRef['system'];
type TransitionScope = ActorScope<Snapshot<unknown>, AnyEventObject, AnySystem>;

/** Returns a copy of the machine that tells the owning instance about each event and whether it was handled. */
const withEventReporting = (machine: AnyStateMachine): AnyStateMachine =>
  Object.create(machine, {
    transition: {
      value: (snapshot: Snapshot<unknown>, event: AnyEventObject, scope: TransitionScope) => {
        const host = requireHost(scope.system);
        // The machine gets a task's original output, because it may compare that with its context by identity.
        host.currentEvent = host.storesDeadLetters && event.output !== undefined ? copyEvent(event) : event;
        board.setCurrentEvent(event.type);
        const nextSnapshot = host.isObserved
          ? observedTransition(machine, snapshot, event, scope)
          : machine.transition(snapshot as never, event, scope as never);
        if (nextSnapshot === snapshot && !isEventHandled(snapshot, event.type)) host.unhandled(event);
        return nextSnapshot;
      },
    },
  }) as AnyStateMachine;

const observedTransition = (
  machine: AnyStateMachine,
  snapshot: Snapshot<unknown>,
  event: AnyEventObject,
  scope: TransitionScope,
) => {
  const { next: nextSnapshot, taken: takenTransitions } = collectMicrosteps(scope, () =>
    machine.transition(snapshot as never, event, scope as never),
  );
  requireHost(scope.system).observe(event, nextSnapshot as MachineView, takenTransitions);
  return nextSnapshot;
};

// ── Effects ─────────────────────────────────────────────────────────────────

/**
 * Runs an action. If the action returns a promise, a graceful stop waits for it and a rejection crashes the instance.
 */
const runAction = (system: object, name: string, params: unknown): void => {
  const host = requireHost(system);
  const outerEffect = host.effect;
  host.effect = '';
  try {
    const result: unknown = requireEffect(host, name).call(host.effects, params);
    if (isPromiseLike(result)) host.scope.awaitOnStop(result.then(undefined, (error: unknown) => host.crash(error)));
  } finally {
    host.effect = outerEffect;
  }
};

type EffectSnapshot = Snapshot<unknown> & { readonly input: unknown };
const effectDoneType = 'effect.done';

const controllers = new WeakMap<object, AbortController>();

/**
 * Creates the actor logic for an invoked effect. A task completes when its promise settles. An activity runs until its
 * state is exited; if it returns a promise, only a rejection matters.
 */
const createEffectLogic = (name: string, isTask: boolean) => ({
  getInitialSnapshot: (_scope: unknown, input: unknown): EffectSnapshot => ({
    status: 'active',
    output: undefined,
    error: undefined,
    input,
  }),
  start: (snapshot: EffectSnapshot, { self, system }: TransitionScope): void => {
    const host = requireHost(system);
    const controller = new AbortController();
    controllers.set(self, controller);
    const result = startEffect(host, name, snapshot.input, controller, self);
    const report = (event: AnyEventObject) => {
      if (!controller.signal.aborted) host.guard(() => self.send(event));
    };
    const onDone = (output: unknown) => {
      if (controller.signal.aborted) host.onLateResult();
      else report({ type: effectDoneType, output });
    };
    const onFailed = (error: unknown) => report({ type: effectFailedType, error });
    if (isTask) Promise.resolve(result).then(onDone, onFailed);
    else if (isPromiseLike(result)) result.then(undefined, onFailed);
  },
  transition: (snapshot: EffectSnapshot, event: AnyEventObject, { self, system }: TransitionScope): EffectSnapshot => {
    switch (event.type) {
      case effectDoneType:
        endEffect(self, system);
        return { ...snapshot, status: 'done', output: event.output, error: undefined };
      case effectFailedType:
        endEffect(self, system);
        return { ...snapshot, status: 'error', error: event.error, output: undefined };
      case 'xstate.stop':
        endEffect(self, system);
        return { ...snapshot, status: 'stopped', output: undefined, error: undefined };
      default:
        return snapshot;
    }
  },
  getPersistedSnapshot: (snapshot: EffectSnapshot) => snapshot,
});

/**
 * Runs a task or an activity until `controller` aborts. If the effect throws, the machine handles the error or crashes.
 */
const startEffect = (
  host: EngineHost,
  name: string,
  input: unknown,
  controller: AbortController,
  self: AnyActorRef,
): unknown => {
  const { scope } = host;
  const { signal } = controller;
  scope.beginEffect(controller);
  const path = taskPathOf(self);
  const send = (event: AnyEventObject): void => {
    if (signal.aborted) host.onLateResult();
    else if (path === self.id) host.deliver(event, self);
    else host.guard(() => sendToParent(self, event));
  };
  const { effect: outerEffect, effectActor: outerActor } = host;
  host.effect = path;
  host.effectActor = self;
  try {
    const result =
      host.resumeJobWait(self, signal) ?? requireEffect(host, name).call(host.effects, input, signal, send);
    if (isPromiseLike(result) && !noteTaskResult(self, result, signal)) scope.awaitOnStop(result);
    return result;
  } catch (error) {
    scope.endEffect(controller);
    throw error;
  } finally {
    host.effect = outerEffect;
    host.effectActor = outerActor;
  }
};

/**
 * Looks up an effect. It can be missing for a child machine, because `checkEffects` requires only the root machine's
 * effects.
 */
const requireEffect = ({ effects }: EngineHost, name: string): Effects[string] => {
  const effect = effects[name];
  if (effect === undefined) throw new Error(`unprovided effect: add '${name}' to \`effects\`, for a child machine`);
  return effect;
};

/** The ids that lead from the root machine to a task, joined with slashes. */
const taskPathOf = (task: AnyActorRef): string => {
  const owner = parentActorOf(task);
  return owner === undefined || parentActorOf(owner) === undefined ? task.id : `${taskPathOf(owner)}/${task.id}`;
};

const endEffect = (self: AnyActorRef, system: AnySystem): void => {
  const controller = controllers.get(self);
  if (controller !== undefined) requireHost(system).scope.endEffect(controller);
};
