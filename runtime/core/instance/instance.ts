/**
 * An instance is one incarnation (one run, from start to exit) of an actor on the current thread. It coordinates the
 * lifecycle of these parts:
 * - the engine, which runs the XState machine and its effects;
 * - the deliveries, which pass each event to the engine and compute its outcome;
 * - the scope, which owns the timers and subscriptions, and releases them at the exit;
 * - the saver, which saves the state so that a later incarnation can resume from it (runtime/core/state/);
 * - the hooks, through which the instance reports to its supervisor;
 * - for a singleton or a keyed actor, the transaction, which adds each successful dispatch to the next commit, and
 *   the executions, which keep the code of its tasks running after a crash.
 *
 * A dispatch is one synchronous run of the actor's code, for an event, a timer or a task result. An error during a
 * dispatch crashes the instance, and the state is saved after each successful dispatch.
 *
 * To follow an event, start at `dispatch`, which hands it to deliveries.ts. The event runs inside `guard`, after which
 * `#endDispatch` saves the state and replays deferred events. XState reports a handler's error to `error`, which leads
 * to `crash` instead.
 */
import type { AnyActorRef, AnyEventObject } from 'xstate';
import { errorText } from '../../../protocol/errors.ts';
import type { EventReport } from '../../../protocol/supervisor/verbs.ts';
import { stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import type { Clock } from '../../../timing/clock.ts';
import { delay } from '../../../timing/waiting.ts';
import { redactedErrorText } from '../../observability/log/redact.ts';
import type { Tracing } from '../../world/world.ts';
import { type ChildHandle, type ChildHooks, type ChildView, reportFailedEvent } from '../child/child.ts';
import { type ExitReason, isAbnormal } from '../child/exitReason.ts';
import type { AnyDefinition } from '../definition/define.ts';
import { errorStack } from '../errorStack.ts';
import { crashFields, PreviewError, toExitReason, UnitStateError } from '../errors.ts';
import type { Effects } from '../machine/effects.ts';
import type { Engine, EngineHost } from '../machine/engine.ts';
import type { Executions, MachineExit } from '../machine/executions.ts';
import type { PersistedState } from '../machine/persistedState.ts';
import type { EventPreview } from '../machine/preview.ts';
import { continueJobWait } from '../machine/storedJobWait.ts';
import { findRecord } from '../machine/taskRecord.ts';
import type { Tasks } from '../machine/tasks.ts';
import type { MachineView } from '../machine/view.ts';
import { exposeCaller } from '../messaging/caller.ts';
import {
  type Envelope,
  type EventFailure,
  externalEnvelope,
  failed,
  internalEnvelope,
  isHandled,
} from '../messaging/envelope.ts';
import { type ActorRouter, nullRouter } from '../messaging/recipient.ts';
import type { Observer, RuntimeWorld } from '../runtimeWorld.ts';
import { hasActiveSchedules } from '../schedules/pending.ts';
import { ScheduleRunner } from '../schedules.ts';
import type { CapturedDelay } from '../state/capturedState.ts';
import { IdempotencyKeys, RollbackError } from '../state/idempotencyKeys.ts';
import type { StateToRestore } from '../state/restoration.ts';
import { UnrestorableError } from '../state/restore.ts';
import type { StateSaver } from '../state/stateSaver.ts';
import { findTaskSlots, type TaskSlots } from '../state/taskSlots.ts';
import { ActorStatus } from './actorStatus.ts';
import { Announcements } from './announcements.ts';
import { runAttributedTo } from './attribution.ts';
import { DeferredEvents } from './deferredEvents.ts';
import { Deliveries, type DeliveryHost } from './deliveries.ts';
import { type DeliveryListener, type DispatchResult, toCrashResult, toReport } from './dispatch.ts';
import { storeFinalState } from './finalState.ts';
import {
  createParts,
  createSaver,
  hasSubscriptions,
  type InstanceEnvironment,
  type InstanceParts,
  type StartOptions,
} from './instanceParts.ts';
import type { ResourceCounts, Scope, ScopeOwner, TimeSlicing } from './scope.ts';
import { type Subscriber, Subscriptions } from './subscriptions.ts';

/** So few overdue timers fire without a break, which keeps the handling of an ordinary event synchronous. */
const unslicedTimersMax = 8;
const writeRetryMs = 1_000;

/**
 * The lifecycle of an instance:
 * - `restoring`: the machine is starting from a saved state.
 * - `unrestorable`: that failed, so the machine will start from its initial state.
 * - `resuming`: the tasks of the saved state are being restarted.
 * - `resumeFailed`: one of those tasks failed, so the machine will resume without it.
 * - `stopping`: resources are released, but running effects have not settled yet.
 * - `ended`, `crashed`: the exit has been reported.
 */
type InstancePhase =
  | 'restoring'
  | 'unrestorable'
  | 'resuming'
  | 'resumeFailed'
  | 'running'
  | 'stopping'
  | 'ended'
  | 'crashed';

export class Instance implements ChildHandle, Subscriber, EngineHost, ScopeOwner, DeliveryHost {
  readonly id: string;
  readonly definition: AnyDefinition;
  /** When this definition took over a stored actor. New and edited schedules start then. */
  readonly deployedAtMs: number | undefined;
  /** What the last crash threw. The exit reason holds only its text. */
  crashError: unknown;
  /** How many timers `fireOverdue` has yet to fire, in this time slice or a later one. It is 0 for the last few. */
  overdueCount = 0;
  /** Set by `createParts`, for an inline singleton or keyed actor. */
  executions: Executions | undefined;
  readonly environment: InstanceEnvironment;
  readonly hooks: ChildHooks;
  readonly #status: ActorStatus;
  /** Undefined unless the actor is durable. A keyed actor needs none, because others see only its committed record. */
  readonly #announcements: Announcements | undefined;
  readonly #stateSaver: StateSaver | undefined;
  readonly #deliveries: Deliveries;
  #phase: InstancePhase = 'running';
  /** The error that made the state `unrestorable`. */
  #restoreError: unknown;
  /** Replaced when the machine is started again after a failed restore. */
  #parts: InstanceParts;
  #observer: Observer | undefined;
  /** The emitted events of the current dispatch, if the transaction stores them. */
  #emittedEvents: AnyEventObject[] | undefined;
  #scheduleRunner: ScheduleRunner | undefined;
  #idempotencyKeys: IdempotencyKeys | undefined;
  /** Whether the restored state has overdue timers, which must fire before its tasks restart or an event is delivered. */
  #mustCatchUp = false;
  /** Nesting depth of dispatches. The state is saved after the outermost dispatch. */
  #dispatchDepth = 0;
  #dispatchStartMs = 0;
  #exitReason: ExitReason | undefined;
  /** Resumes the engine. It is set only while the instance is paused. */
  #unpause: (() => void) | undefined;

  /** @throws any error thrown by the definition's code, in which case no resources are left allocated */
  constructor(
    definition: AnyDefinition,
    id: string,
    world: RuntimeWorld,
    hooks: ChildHooks,
    options: StartOptions = {},
  ) {
    this.id = id;
    this.definition = definition;
    this.deployedAtMs = options.deployedAtMs;
    const log = world.log.child({ actor: id.slice(id.indexOf('/') + 1) });
    const { inbox, router, storesResult, transaction } = options;
    const keyed = transaction?.kind === 'keyed' ? transaction : undefined;
    this.environment = { world, log, inbox, router, storesResult, transaction, keyed };
    this.hooks = hooks;
    this.#stateSaver = createSaver(this, this.environment, hooks, options);
    const deferred = DeferredEvents.open(definition, this.#stateSaver?.durable, transaction !== undefined);
    this.#deliveries = new Deliveries(this, deferred);
    if (definition.durable !== undefined && transaction?.kind !== 'keyed')
      this.#announcements = new Announcements(transaction, (error) => this.crash(error));
    this.#status = new ActorStatus(definition, id, world, log, hooks, this.#announcements);
    this.#observer = world.observerOf(id);
    try {
      const savedState = this.#stateSaver?.loadInitialState(options.restore);
      this.#parts = (savedState && this.#tryRestore(savedState)) ?? createParts(this, this.environment);
    } catch (error) {
      this.#phase = 'ended';
      this.#status.end();
      transaction?.activation?.executions?.close();
      throw error;
    }
  }

  // ── Starting and restoring ───────────────────────────────────────────────

  /** Starts the machine and its subscriptions, and then tells the supervisor, unless the instance has exited. */
  start(): void {
    this.#startMachine();
    // Restart the machine while restored tasks keep crashing it. Each crash drops or postpones the failing task, so the
    // loop terminates.
    while (this.#phase === 'resumeFailed')
      this.#restartMachine(() => this.#stateSaver?.loadInitialState(this.persist()));
    if (this.#phase === 'unrestorable') this.#restartMachine(() => void this.#stateSaver?.reject(this.#restoreError));
    if (!this.storesDeadLetters) this.#replayDeferred();
    if (!this.isOpen) return;
    const { world } = this.#parts;
    if (world !== undefined && hasSubscriptions(this.definition))
      this.guard(() => new Subscriptions(this, { ...this.#parts, world }).start());
    // The due schedules and deferred events of a keyed actor or singleton are left to `fireOverdue`, so that their
    // failure is not mistaken for a failed start.
    if (!this.#mustCatchUp && !this.storesDeadLetters) this.#sendScheduledEvents(0);
    if (this.isOpen) this.hooks.started();
  }

  /** Creates the parts from a saved state. Returns undefined if the machine cannot use that state. */
  #tryRestore(savedState: StateToRestore): InstanceParts | undefined {
    try {
      const parts = createParts(this, this.environment, savedState);
      this.#phase = 'restoring';
      return parts;
    } catch (error) {
      // Only an unusable saved state justifies starting from scratch. Any other error fails the start.
      if (!(error instanceof UnrestorableError)) throw error;
      this.#stateSaver?.reject(error);
      return undefined;
    }
  }

  #startMachine(): void {
    this.#scheduleRunner = this.#createScheduleRunner();
    this.guard(() => {
      this.#parts.engine.start();
      this.#mustCatchUp = this.#phase !== 'running' && this.#parts.scope.findOverdueTimers().length > 0;
      // From here on, an error is a failure of the actor and does not mean that the saved state is invalid.
      if (this.#phase === 'restoring') this.#phase = 'resuming';
    });
    // Overdue timers do not fire here, because their actions may need actors that start after this one.
    if (this.#phase === 'resuming' && !this.#mustCatchUp) this.#parts.engine.resumeWork();
    if (this.#phase === 'resuming') this.#phase = 'running';
  }

  /** Replaces the machine with one that starts from the state that `getState` returns, or from scratch. */
  #restartMachine(getState: () => StateToRestore | undefined): void {
    const exit = this.#phase === 'resumeFailed' ? 'crashed' : 'stopped';
    this.#phase = 'stopping';
    this.environment.transaction?.discardDispatch();
    this.#announcements?.discard();
    this.#emittedEvents = undefined;
    this.#parts.engine.existingTasks?.holdUncommitted();
    this.#parts.scope.close();
    this.executions?.detach(exit);
    this.#parts.engine.stop();
    this.#phase = 'running';
    try {
      const savedState = getState();
      this.#parts = createParts(this, this.environment, savedState);
      if (savedState !== undefined) this.#phase = 'resuming';
    } catch (error) {
      this.crash(error);
      return;
    }
    this.#startMachine();
  }

  /** Whether the instance still handles events and owns resources. */
  get isOpen(): boolean {
    return this.#phase !== 'stopping' && !this.#hasExited;
  }

  /** Whether the instance is open and its machine is not about to be replaced. */
  get #isHealthy(): boolean {
    return this.#phase === 'running' || this.#phase === 'resuming';
  }

  get #isSingleton(): boolean {
    return this.environment.transaction?.kind === 'singleton';
  }

  // ── Deadlines ────────────────────────────────────────────────────────────

  #createScheduleRunner(): ScheduleRunner | undefined {
    const { store } = this.environment.world;
    const durable = this.#stateSaver?.durable;
    // A definition without schedules still has to record that it has removed the stored ones.
    const every = durable && (this.definition.every ?? (hasActiveSchedules(store, this.id) ? {} : undefined));
    const send = (event: AnyEventObject): void => this.accept(event, 'schedule');
    return durable && every && new ScheduleRunner(every, this, { clock: this.#parts.scope, store, durable }, send);
  }

  /**
   * Fires the timers and schedules whose time has passed, in the order of their deadlines, so that a later event cannot
   * overtake them. The instance may have exited when this returns.
   * @param isSliced whether to stop at the end of the time slice
   */
  fireOverdue(isSliced = false): void {
    this.overdueCount = 0;
    if (this.#phase !== 'running' || this.#dispatchDepth > 0 || this.#unpause !== undefined) return;
    this.#runOutsideTrace(() => this.#runOverdueWork(isSliced ? this.turns : undefined));
  }

  get turns(): TimeSlicing | undefined {
    return this.environment.transaction?.turns;
  }

  /** Overdue and deferred work must not get the trace and the baggage of the event that happens to release it. */
  #runOutsideTrace(run: () => void): void {
    if (this.tracing === undefined) run();
    else this.tracing.apart(run);
  }

  #runOverdueWork(turns: TimeSlicing | undefined): void {
    const timers = this.#parts.scope.findOverdueTimers();
    for (const [index, { lateMs, fire }] of timers.entries()) {
      const remainingCount = timers.length - index - 1;
      this.overdueCount = remainingCount > unslicedTimersMax ? remainingCount : 0;
      this.#sendScheduledEvents(lateMs);
      fire();
      if (this.overdueCount > 0 && this.isOpen && turns?.hasTimeLeft() === false) return;
    }
    this.#sendScheduledEvents(0);
    if (this.#mustCatchUp && this.isOpen) {
      this.#mustCatchUp = false;
      this.#parts.engine.resumeWork();
    }
    this.#replayDeferred();
  }

  /**
   * Fires the restored timers that must precede an event. A caller that blames a crash on the current event calls this
   * first, and keeps the event for the next incarnation if a timer ends this one.
   */
  catchUp({ source }: Envelope): void {
    if (this.#mustCatchUp && source !== 'schedule') this.fireOverdue();
  }

  /** Sends the scheduled events that are at least `lateMs` late, each in a dispatch of its own. */
  #sendScheduledEvents(lateMs: number): void {
    const runner = this.#scheduleRunner;
    if (runner === undefined) return;
    for (const schedule of runner.findDue(lateMs)) if (this.isOpen) this.guard(() => runner.send(schedule));
  }

  // ── Delivering events ────────────────────────────────────────────────────

  deliver(event: AnyEventObject): boolean {
    return this.deliverEnvelope(externalEnvelope(event));
  }

  /** Dispatches an event from the mailbox or an activity, and reports its dead letter. Returns whether it was accepted. */
  deliverEnvelope(envelope: Envelope, activity?: AnyActorRef): boolean {
    this.catchUp(envelope);
    const result = this.dispatch(envelope, undefined, activity);
    const { outcome } = result;
    envelope.onReport?.(toReport(outcome, result));
    // The mailbox records the dead letter of a crash itself.
    if (outcome.type === 'failed' && outcome.reason !== 'crashed')
      this.reportDeadLetter(envelope, { reason: outcome.reason });
    return isHandled(outcome);
  }

  /** Handles an event synchronously, and returns what became of it. The caller is responsible for its dead letter. */
  dispatch(envelope: Envelope, listener?: DeliveryListener, activity?: AnyActorRef): DispatchResult {
    if (!this.isOpen) return { outcome: failed('stopped') };
    this.catchUp(envelope);
    if (!this.isOpen) return this.crashResult ?? { outcome: failed('stopped') };
    return this.#deliveries.deliver(envelope, listener, activity);
  }

  get crashResult(): DispatchResult | undefined {
    return this.#exitReason !== undefined && isAbnormal(this.#exitReason) ? toCrashResult(this.#exitReason) : undefined;
  }

  /** The report of the event that is being dispatched, for a caller that must reply as soon as the machine finishes. */
  get currentReport(): EventReport | undefined {
    const report = this.#deliveries.outermost?.report;
    return report && { to: this.look().value, ...report };
  }

  /** Whether this is a keyed actor or a singleton, whose dead letters are stored and can be resent. */
  get storesDeadLetters(): boolean {
    return this.environment.transaction !== undefined;
  }

  /** Reports a dead letter to the instance's owner. Without an owner, dead letters are only counted. */
  reportDeadLetter(envelope: Envelope, failure: EventFailure): void {
    reportFailedEvent(this.hooks, { ...envelope, event: exposeCaller(envelope.event) }, failure);
    if ((this.hooks.eventFailed ?? this.hooks.undelivered) !== undefined) return;
    this.environment.world.metrics.count('dead_letters_total', {
      actor: this.definition.name,
      reason: failure.reason,
    });
  }

  /** Accepts an event from the instance's own subscriptions or schedules. It goes through the mailbox, if there is one. */
  accept(event: AnyEventObject, source: Envelope['source'] = 'external'): void {
    const { inbox } = this.environment;
    if (inbox === undefined) this.guard(() => this.#parts.engine.send(event, source));
    else inbox.post({ event, source });
  }

  // ── Inspecting and pausing ───────────────────────────────────────────────

  /** Returns the last good state for the next incarnation, or undefined if states are not saved. */
  persist(): PersistedState | undefined {
    return this.#stateSaver?.persist(this.#parts.engine);
  }

  /** Returns the machine's current snapshot. */
  look(): MachineView {
    return this.#parts.engine.view();
  }

  /**
   * Stops delivering events to the machine until `resume` is called. Running tasks continue, and their results are
   * queued.
   */
  pause(): void {
    this.#unpause ??= this.#parts.engine.pause();
  }

  get isPaused(): boolean {
    return this.#unpause !== undefined;
  }

  resume(): void {
    const unpause = this.#unpause;
    this.#unpause = undefined;
    if (unpause !== undefined && this.#parts.scope.open) this.guard(unpause);
    if (this.#mustCatchUp) this.fireOverdue();
  }

  /**
   * Computes what an event would do, without side effects.
   * @throws PreviewError if the event would crash the actor
   */
  preview(event: AnyEventObject): EventPreview {
    try {
      return this.#parts.engine.preview(this.definition.machine, event);
    } catch (error) {
      throw new PreviewError(this.id, event.type, redactedErrorText(error));
    }
  }

  /** Returns the status that the supervisor displays. `look` returns the full snapshot. */
  view(): ChildView {
    return { state: stateText(this.#parts.engine.view().value), mailbox: 0, isolation: 'inline', pid: null };
  }

  /** Sets the observer of every dispatch. Pass `undefined` to remove it. */
  watch(observer: Observer | undefined): void {
    this.#observer = observer;
    this.#parts.engine.setEmitForwarding(this.wantsEmitted);
  }

  /** Returns whether only an external event can change the state. */
  isQuiescent(): boolean {
    return !this.#deliveries.deferred?.size && this.#isIdle(0);
  }

  /** Returns whether the instance is waiting only for events and for delays, which its stored state preserves. */
  canPassivate(): boolean {
    const scheduleTimerCount = this.#scheduleRunner === undefined ? 0 : 1;
    return !this.#deliveries.deferred?.hasUnstored && this.#isIdle(this.#parts.engine.delayCount + scheduleTimerCount);
  }

  /** Returns whether the instance has no work in progress and at most `timersMax` timers. */
  #isIdle(timersMax: number): boolean {
    const { timers, effects, subscriptions } = this.held;
    const isBusy = effects + subscriptions > 0 || this.#parts.engine.hasRunningEffects;
    return !isBusy && timers <= timersMax && this.executions?.isIdle !== false;
  }

  get hasDeferredEvents(): boolean {
    return Boolean(this.#deliveries.deferred?.size);
  }

  get hasTask(): boolean {
    return this.#parts.engine.hasTask;
  }

  /** Counts of the resources that the instance owns. All are zero after its exit. */
  get held(): ResourceCounts {
    return this.#parts.scope.resourceCounts;
  }

  // ── Tasks ────────────────────────────────────────────────────────────────

  get engine(): Engine {
    return this.#parts.engine;
  }

  get tasks(): Tasks {
    return this.#parts.engine.tasks;
  }

  get admissionMs(): number | undefined {
    return this.environment.transaction?.admissionMs;
  }

  get savedTimers(): readonly CapturedDelay[] {
    return this.#stateSaver?.timers ?? [];
  }

  async whenCommitted(): Promise<void> {
    // Yield first, so that the commit does not begin in the middle of the dispatch.
    await undefined;
    // A plain actor survives a failed write, and repeats it after each dispatch, including that of this timer.
    while (this.#stateSaver?.durable?.isStateUnwritten) await delay(this.scope, writeRetryMs);
    await this.environment.transaction?.whenCommitted();
  }

  onHeldTaskTimedOut(name: string): void {
    this.environment.log.warn('held_task_timed_out', { unit: this.id, work: name });
  }

  resumeJobWait(task: AnyActorRef, signal: AbortSignal): Promise<unknown> | undefined {
    const job = findRecord(task)?.savedJob;
    if (job === undefined) return undefined;
    const pool = this.#parts.world?.pool({ name: job.pool, retries: 0, retriesErrors: false });
    return pool && continueJobWait(pool, job, signal, this.clock);
  }

  // ── Stopping and crashing ────────────────────────────────────────────────

  /** Releases everything, then waits for running effects to settle. The supervisor enforces the deadline. */
  stop(): void {
    if (!this.isOpen) return;
    this.#phase = 'stopping';
    const pendingWork = this.#release('stopped');
    const onStopped = () => this.#finish('ended', { type: 'shutdown' });
    if (pendingWork === undefined) onStopped();
    else void pendingWork.then(onStopped);
  }

  kill(): void {
    this.#finish('ended', { type: 'killed', signal: 'SIGKILL' });
  }

  /**
   * Handles an error from the actor's code. The instance exits, unless `start` can still recover from a failed restore.
   * @param isRejection whether the error is an unhandled promise rejection, which the log then mentions
   */
  crash(error: unknown, isRejection = false): void {
    if (this.#phase === 'restoring') {
      this.#phase = 'unrestorable';
      this.#restoreError = error;
    }
    // In these phases, `start` is about to replace the machine, so the instance does not exit.
    if (this.#phase === 'unrestorable' || this.#phase === 'resumeFailed') return;
    const { log, world } = this.environment;
    const fields = crashFields(error);
    if (this.#hasExited) {
      // The actor has already exited, so there is nothing to restart, but the error must still be logged.
      world.metrics.count('late_errors_total', { actor: this.definition.name });
      log.warn('late_error', fields);
      return;
    }
    this.crashError = error;
    const crashLocation = { state: this.#status.state, event: this.#parts?.engine.currentEvent?.type ?? '' };
    if (this.#deliveries.current?.listener?.recordError(error) !== true) {
      log.error('actor_crashed', { ...fields, ...crashLocation, ...(isRejection && { unhandled: 'rejection' }) });
      world.tracing?.fail?.(redactedErrorText(error));
    }
    // Discard the failed dispatch's outgoing events first. Otherwise the next step, which saves a state, would commit
    // them.
    if (this.#isSingleton) this.environment.transaction?.discardDispatch();
    this.#stateSaver?.durable?.discardStaged();
    this.#idempotencyKeys?.onDispatchEnded(/* hasFailed */ true);
    if (this.isOpen) this.executions?.removeCause(this.engine.cause);
    if (this.isOpen && this.#removeCrashCause(error) && this.#phase === 'resuming') this.#phase = 'resumeFailed';
    else this.#finish('crashed', toExitReason(error, crashLocation));
  }

  /**
   * Records in the saved state that a task, timer or schedule has caused a crash. Returns false if the crash had another
   * cause.
   */
  #removeCrashCause(error: unknown): boolean {
    const { engine } = this.#parts;
    try {
      if (engine.cause?.isScheduled) this.#scheduleRunner?.stageForLastGoodState();
      const hasSpaceForDeadLetter = this.environment.transaction?.hasSpaceForDeadLetter() ?? true;
      const verdict = this.#stateSaver?.onCrashed(engine, { error, hasSpaceForDeadLetter });
      if (verdict?.abandoned !== undefined) this.environment.log.warn('retries_ended', verdict.abandoned);
      const letter = verdict?.deadLetter;
      if (letter !== undefined)
        this.reportDeadLetter(letter, { reason: 'crashed', error: redactedErrorText(error), stack: errorStack(error) });
      return verdict !== undefined;
    } catch (failure) {
      this.#stateSaver?.durable?.discardStaged();
      this.releaseFailed(failure);
      return false;
    }
  }

  get hasCrashed(): boolean {
    return this.#phase === 'crashed';
  }

  get #hasExited(): boolean {
    return this.#phase === 'ended' || this.#phase === 'crashed';
  }

  // ── EngineHost, ScopeOwner ────────────────────────────────────────────────

  get clock(): Clock {
    return this.environment.world.clock;
  }

  get tracing(): Tracing | undefined {
    return this.environment.world.tracing;
  }

  get inspect(): ((event: object) => void) | undefined {
    return this.environment.world.inspect;
  }

  get router(): ActorRouter {
    return this.environment.router ?? nullRouter;
  }

  get effects(): Effects {
    return this.#parts.effects;
  }

  get scope(): Scope {
    return this.#parts.scope;
  }

  /** Whether this instance saves its state after each dispatch. */
  get isSaved(): boolean {
    return this.#stateSaver !== undefined;
  }

  get isDispatching(): boolean {
    return this.#dispatchDepth > 0;
  }

  /** Called for an interrupted task that must not run again and has no `onError` handler. */
  onTaskAbandoned(event: AnyEventObject): void {
    this.environment.log.error('work_abandoned', { child: String(event.actorId) });
    this.reportDeadLetter(internalEnvelope(event), { reason: 'crashed', error: errorText(event.error) });
  }

  /** The action's event has long been handled and must not be resent, so a durable actor's letter only holds the error. */
  onActionRejected(action: string, error: unknown): void {
    const failure = { reason: 'crashed', error: redactedErrorText(error), stack: errorStack(error) } as const;
    if (this.definition.durable !== undefined && !(error instanceof RollbackError))
      this.reportDeadLetter(internalEnvelope({ type: 'isochron.action', action, error }), failure);
    this.crash(error);
  }

  /** The effect that is running synchronously: a task's path, or `''` for an action. */
  get effect(): string | undefined {
    return this.#parts?.engine.effectRunner.running?.path;
  }

  get isInTransaction(): boolean {
    return this.environment.transaction !== undefined && this.effect === '';
  }

  get isObserved(): boolean {
    return this.#observer !== undefined;
  }

  /** Whether the engine must report emitted events: to an observer, or for the transaction to store them. */
  get wantsEmitted(): boolean {
    return this.isObserved || this.environment.transaction?.storesEmitted === true;
  }

  /** Called by the engine for each transition and each emitted event. */
  observe(...observation: Parameters<Observer>): void {
    const [event, , , isEmitted] = observation;
    if (isEmitted === true && this.environment.transaction?.storesEmitted) {
      this.#emittedEvents ??= [];
      this.#emittedEvents.push(event);
    }
    const observer = this.#observer;
    if (observer === undefined) return;
    if (this.#announcements === undefined) this.#notify(observer, observation);
    else this.#announcements.afterSave(() => this.#notify(observer, observation));
  }

  /** This waits for the end of the dispatch, because XState does not fail a machine whose listener throws. */
  #storeEmittedEvents(): void {
    const events = this.#emittedEvents;
    this.#emittedEvents = undefined;
    if (events !== undefined) this.environment.transaction?.emit(events);
  }

  #notify(observer: Observer, observation: Parameters<Observer>): void {
    try {
      observer(...observation);
    } catch (error) {
      // A failing observer must not harm the actor.
      this.#observer = undefined;
      this.environment.log.warn('observer_failed', { error: errorText(error) });
    }
  }

  /**
   * Counts an effect result that arrived after the instance stopped. A result is not counted if the instance is still
   * running and has only left the state that started the effect.
   */
  onLateResult(): void {
    if (!this.isOpen) this.environment.world.metrics.count('late_messages_total', { actor: this.definition.name });
  }

  /** Defers or counts an unhandled event. This is not an error, because a statechart may ignore events. */
  unhandled(event: AnyEventObject): void {
    if (this.#deliveries.offerForDeferral(event)) return;
    this.environment.world.metrics.count('events_unhandled_total', { actor: this.definition.name });
    const { cause } = this.#parts.engine;
    const fields = { event: event.type, state: this.#status.state };
    if (cause?.isScheduled && cause.event === event) this.environment.log.info('schedule_ignored', fields);
    else this.environment.log.debug('event_unhandled', fields);
  }

  /** Runs the actor's code as a dispatch, so that an error crashes this instance. It is not an XState guard. */
  guard(run: () => void): void {
    this.#beginDispatch();
    try {
      runAttributedTo(this, run);
    } catch (error) {
      this.crash(error);
    }
    this.#endDispatch();
  }

  /** Called by XState after every transition. */
  next(snapshot: MachineView): void {
    if (!this.isOpen) return;
    // Results of XState's own logic, such as `fromPromise`, arrive outside a dispatch if the actor does not save its
    // state. Open a dispatch for them, so that errors are attributed to this instance.
    if (this.#dispatchDepth === 0) {
      this.guard(() => this.#status.publishTransition(snapshot, this.#parts.engine.currentEvent));
      return;
    }
    try {
      this.#status.publishTransition(snapshot, this.#parts.engine.currentEvent);
    } catch (error) {
      // Crash here, because XState would rethrow the error as an uncaught exception.
      this.crash(error);
    }
  }

  /** Called by XState when the machine fails. */
  error(error: unknown): void {
    this.crash(error);
  }

  /** Called by XState when the machine reaches a final state, and also when it is stopped. */
  complete(): void {
    if (!this.isOpen) return;
    const { storesResult, keyed } = this.environment;
    try {
      this.#deliveries.current?.listener?.after(this.look(), true);
      this.#parts.engine.settleEndedTasks();
      this.#storeEmittedEvents();
      if (keyed !== undefined) keyed.storeResult(this.look());
      else if (storesResult === true) storeFinalState(this, this.#stateSaver?.durable);
      this.#reportCancelledRetries(this.#stateSaver?.findCancelledRetries(this.#parts.engine, []) ?? []);
    } catch (error) {
      this.#stateSaver?.noteUnstorable(error);
      this.crash(error);
      return;
    }
    this.#announcements?.onSaved();
    this.#finish('ended', { type: 'normal' });
  }

  /** Returns how long the machine has been in its current state. */
  stateMs(): number {
    return this.#status.stateMs();
  }

  /** Logs an error from a cleanup step, which must not keep the other steps from running. */
  releaseFailed(error: unknown): void {
    this.environment.log.warn('release_failed', { error: errorText(error) });
  }

  /** Returns the idempotency key of the running effect. */
  async getIdempotencyKey(): Promise<string> {
    const { id } = this;
    const effect = this.#parts?.engine.effectRunner.running;
    const keys = this.idempotencyKeys;
    if (keys === undefined)
      throw new UnitStateError(id, 'has no idempotency keys: only keyed actors and singletons do');
    if (effect === undefined)
      throw new UnitStateError(
        id,
        'requested an idempotency key too late: an effect must request it before its first `await`',
      );
    if (effect.actor === undefined) return this.#deliveries.current?.nextIdempotencyKey() ?? keys.get(undefined);
    return keys.get(effect.actor);
  }

  findTaskSlots(task: AnyActorRef): TaskSlots | undefined {
    return findTaskSlots(this.definition, this.environment.world.random, task);
  }

  get idempotencyKeys(): IdempotencyKeys | undefined {
    const { transaction, world } = this.environment;
    const durable = this.#stateSaver?.durable;
    if (transaction === undefined || durable === undefined) return undefined;
    this.#idempotencyKeys ??= new IdempotencyKeys(this.id, durable, world.random, () => transaction.whenCommitted());
    return this.#idempotencyKeys;
  }

  /** Returns true, once for each job, if a task whose dead letter was resent should run this failed job again. */
  claimJobRetry(job: string): boolean {
    return this.#parts?.engine.existingTasks?.claimJobRetry(job) === true;
  }

  // ── Dispatch and exit ─────────────────────────────────────────────────────

  #beginDispatch(): void {
    const { holders: dispatchHooks } = this.environment.world;
    if (this.#dispatchDepth++ === 0 && dispatchHooks !== undefined) this.#dispatchStartMs = dispatchHooks.begins();
    this.#status.beginDispatch();
  }

  /** Ends a dispatch. After the outermost dispatch, the state is saved if the instance is healthy. */
  #endDispatch(): void {
    this.#status.endDispatch();
    if (--this.#dispatchDepth > 0) return;
    const { engine } = this.#parts;
    this.environment.world.holders?.ends(this.#dispatchStartMs, this.id, this.#status.state, engine.currentEvent);
    if (this.#stateSaver !== undefined && this.#isHealthy) this.#save(this.#stateSaver);
    // A singleton's announcements join its next commit. A plain actor's listeners may start another dispatch at once.
    if (this.#isHealthy && this.#isSingleton) this.#announcements?.onSaved();
    if (this.#isHealthy) this.environment.transaction?.acceptDispatch();
    engine.endDispatch();
    if (this.#isHealthy) this.#announcements?.onSaved();
    this.#replayDeferred();
  }

  #replayDeferred(): void {
    this.#deliveries.deferred?.replay(
      (type) => this.#phase === 'running' && !this.#mustCatchUp && this.#parts.engine.handles(type),
      (entry) => this.#runOutsideTrace(() => this.#deliveries.replay(entry)),
    );
  }

  #save(saver: StateSaver): void {
    // Do not save while paused, because a task may have finished without the machine having received its result.
    if (this.#unpause !== undefined) return;
    try {
      this.#parts.engine.settleEndedTasks();
      this.#storeEmittedEvents();
      this.#scheduleRunner?.stageForCurrentState();
      const cancelledEvents = saver.dispatched(this.#parts.engine);
      saver.durable?.flushStaged();
      this.#scheduleRunner?.onSaved();
      this.#idempotencyKeys?.onDispatchEnded(/* hasFailed */ false);
      this.#reportCancelledRetries(cancelledEvents);
      this.executions?.onSaved();
      this.#parts.engine.existingTasks?.onSaved();
    } catch (error) {
      this.crash(error);
    }
  }

  /** A failing timer does not block later events, so one of them can cancel it. Its deadline must not vanish silently. */
  #reportCancelledRetries(timers: readonly Envelope[]): void {
    const error = 'the timer had failed, and a later event cancelled it before its retry';
    for (const timer of timers) this.reportDeadLetter(timer, { reason: 'crashed', error });
  }

  /** Stops the machine and frees its resources. The promise, if any, resolves when running effects have settled. */
  #release(exit: MachineExit): Promise<unknown> | undefined {
    this.#saveBeforeExit();
    const pendingEffects = this.#parts.scope.close();
    const pendingTasks = this.executions?.detach(exit);
    this.#observer = undefined;
    this.#parts.engine.stop();
    if (this.#announcements === undefined) this.#status.publishExitFacts();
    else this.#announcements.onExit(() => this.#status.publishExitFacts());
    return pendingEffects && pendingTasks
      ? Promise.all([pendingEffects, pendingTasks])
      : (pendingEffects ?? pendingTasks);
  }

  #saveBeforeExit(): void {
    try {
      this.#stateSaver?.onStopping(this.#parts.engine);
    } catch (error) {
      this.releaseFailed(error);
    }
  }

  /** Releases whatever is left and reports the exit. Further calls do nothing. */
  #finish(phase: 'ended' | 'crashed', reason: ExitReason): void {
    if (this.#hasExited) return;
    const isOpen = this.isOpen;
    this.#phase = phase;
    this.#exitReason = reason;
    const exit = reason.type === 'normal' ? 'finished' : 'stopped';
    if (isOpen) void this.#release(phase === 'crashed' ? phase : exit);
    this.#status.end();
    if (reason.type === 'normal') {
      this.#stateSaver?.durable?.forget();
      this.#scheduleRunner?.deleteStored();
    }
    this.#deliveries.close(reason);
    this.hooks.exited(reason);
  }
}
