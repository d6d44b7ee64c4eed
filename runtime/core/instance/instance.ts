/**
 * An instance is one incarnation (one run, from start to exit) of an actor on the current thread. It coordinates the
 * lifecycle of these parts:
 * - the engine, which runs the XState machine and its effects;
 * - the scope, which owns the timers and subscriptions, and releases them at the exit;
 * - the saver, which saves the state so that a later incarnation can resume from it (runtime/core/state/);
 * - the hooks, through which the instance reports to its supervisor;
 * - for a singleton or a keyed actor, the transaction, which commits each successful dispatch.
 *
 * A dispatch is one synchronous run of the actor's code, for an event, a timer or a task result. An error during a
 * dispatch crashes the instance, and the state is saved after each successful dispatch.
 */
import type { AnyActorRef, AnyEventObject } from 'xstate';
import { errorText } from '../../../protocol/errors.ts';
import type { EventReport } from '../../../protocol/supervisor/verbs.ts';
import { stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import type { Clock } from '../../../timing/clock.ts';
import { redactedErrorText } from '../../observability/log/redact.ts';
import type { ChildHandle, ChildHooks, ChildView } from '../child/child.ts';
import { type ExitReason, isAbnormal } from '../child/exitReason.ts';
import type { AnyDefinition } from '../definition/define.ts';
import { errorStack } from '../errorStack.ts';
import { crashFields, PreviewError, toExitReason, UnitStateError } from '../errors.ts';
import type { Effects, EngineHost } from '../machine/engine.ts';
import { continueJobWait, findAwaitedJob } from '../machine/jobWaits.ts';
import type { PersistedState } from '../machine/persistedState.ts';
import type { EventPreview } from '../machine/preview.ts';
import type { MachineView } from '../machine/view.ts';
import { awaitSelection, type Selection } from '../machine/xstatePrivate.ts';
import { exposeCaller } from '../messaging/caller.ts';
import { copyEvent } from '../messaging/copyEvent.ts';
import type { EventOutcome } from '../messaging/deadLetterQueue.ts';
import type { DeadLetterReason } from '../messaging/deadLetters.ts';
import { type ReportListener, reportListenerOf } from '../messaging/eventReports.ts';
import { isScheduled, markScheduled, validateCopy, validateEvent } from '../messaging/validateEvent.ts';
import type { Observer, RuntimeWorld } from '../runtimeWorld.ts';
import { hasActiveSchedules } from '../schedules/pending.ts';
import { ScheduleRunner } from '../schedules.ts';
import type { Repair } from '../state/failedTasks.ts';
import { finalStateOf, lostOutputEvent, storeWithFallbacks, withoutOutput } from '../state/finished.ts';
import { IdempotencyKeys } from '../state/idempotencyKeys.ts';
import type { StateToRestore } from '../state/restoration.ts';
import { UnrestorableError } from '../state/restore.ts';
import type { StateSaver } from '../state/stateSaver.ts';
import { findTaskSlots, type TaskSlots } from '../state/taskSlots.ts';
import { ActorStatus } from './actorStatus.ts';
import { dispatchAttributedTo, runAttributedTo } from './attribution.ts';
import { type DeferredEvent, DeferredEvents, deadLetterOf } from './deferredEvents.ts';
import {
  type DeliveryListener,
  type DispatchOptions,
  type DispatchResult,
  reportOnly,
  toCrashResult,
  toDispatchResult,
  toReport,
} from './dispatch.ts';
import {
  createParts,
  createSaver,
  hasSubscriptions,
  type InstanceEnvironment,
  type InstanceParts,
  type StartOptions,
} from './instanceParts.ts';
import type { ResourceCounts, Scope, ScopeOwner } from './scope.ts';
import { type Subscriber, Subscriptions } from './subscriptions.ts';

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

/** A call of `dispatch` that is in progress. */
interface Delivery extends Selection {
  /** Is called before and after the event is handled, for example to compute a reply. */
  listener: DeliveryListener | undefined;
  readonly options: DispatchOptions;
  /** What the machine has done with the event so far, if the options ask for that. */
  report: EventReport | undefined;
  /** How many idempotency keys the event's actions have requested. */
  keyCount: number;
  /** The event as the machine receives it, which `accepts` may have transformed. */
  event: AnyEventObject | undefined;
  /** Set if the current state defers the event. `overflow` means that the buffer was full. */
  deferral: 'deferred' | 'overflow' | undefined;
  /** Whether the event has taken effect, so that it is not to blame if a deferred event crashes the actor next. */
  isApplied: boolean;
}

const createDelivery = (options: DispatchOptions, listener?: DeliveryListener): Delivery => ({
  listener,
  options,
  report: undefined,
  hasTransition: undefined,
  keyCount: 0,
  event: undefined,
  deferral: undefined,
  isApplied: false,
});

const needsEffect = ({ listener, options }: Delivery): boolean =>
  listener !== undefined || options.needsTransition || options.wantsReport;

export class Instance implements ChildHandle, Subscriber, EngineHost, ScopeOwner {
  readonly id: string;
  readonly definition: AnyDefinition;
  /** When this definition took over a stored actor. New and edited schedules start then. */
  readonly deployedAtMs: number | undefined;
  /** The event being handled, for crash reports. */
  currentEvent: AnyEventObject | undefined;
  /** The effect that is running synchronously: a task's path, or `''` for an action. */
  effect: string | undefined;
  effectActor: object | undefined;
  /** What the last crash threw. The exit reason holds only its text. */
  crashError: unknown;
  readonly #environment: InstanceEnvironment;
  readonly #hooks: ChildHooks;
  readonly #status: ActorStatus;
  readonly #stateSaver: StateSaver | undefined;
  readonly #deferredEvents: DeferredEvents | undefined;
  #phase: InstancePhase = 'running';
  /** The error that made the state `unrestorable`. */
  #restoreError: unknown;
  /** Replaced when the machine is started again after a failed restore. */
  #parts: InstanceParts;
  #observer: Observer | undefined;
  #scheduleRunner: ScheduleRunner | undefined;
  #idempotencyKeys: IdempotencyKeys | undefined;
  /** Whether the restored state has overdue timers, which must fire before its tasks restart or an event is delivered. */
  #mustCatchUp = false;
  /** Nesting depth of dispatches. The state is saved after the outermost dispatch. */
  #dispatchDepth = 0;
  #dispatchStartMs = 0;
  /** The last event that no state handled. */
  #lastUnhandledEvent: AnyEventObject | undefined;
  #delivery: Delivery | undefined;
  /** The delivery of the deferred event that is being replayed, which may happen inside `#delivery`. */
  #replay: Delivery | undefined;
  #exitReason: ExitReason | undefined;
  /** Set while the actor is being drained. See `holdTasks`. */
  #isHoldingTasks: (() => boolean) | undefined;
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
    this.#environment = { world, log, inbox, router, storesResult, transaction, keyed };
    this.#hooks = hooks;
    this.#stateSaver = createSaver(this, this.#environment, hooks, options);
    this.#deferredEvents = DeferredEvents.open(definition, this.#stateSaver?.durable, transaction !== undefined);
    this.#status = new ActorStatus(definition, id, world, log, hooks);
    this.#observer = world.observerOf(id);
    try {
      const savedState = this.#stateSaver?.loadInitialState(options.restore);
      this.#parts = (savedState && this.#tryRestore(savedState)) ?? createParts(this, this.#environment);
    } catch (error) {
      this.#phase = 'ended';
      this.#status.end();
      throw error;
    }
  }

  // ── Starting and restoring ───────────────────────────────────────────────

  /** Starts the machine and its subscriptions, and then tells the supervisor, unless the instance has exited. */
  start(): void {
    for (const event of this.#deferredEvents?.takePoisonMessages() ?? []) this.#reportDeadLetter(event, 'deadly');
    this.#startMachine();
    // Restart the machine while restored tasks keep crashing it. Each crash drops or postpones the failing task, so the
    // loop terminates.
    while (this.#phase === 'resumeFailed')
      this.#restartMachine(() => this.#stateSaver?.loadInitialState(this.persist()));
    if (this.#phase === 'unrestorable') this.#restartMachine(() => void this.#stateSaver?.reject(this.#restoreError));
    if (!this.storesDeadLetters) this.#replayDeferred();
    if (!this.#isOpen) return;
    const { world } = this.#parts;
    if (world !== undefined && hasSubscriptions(this.definition))
      this.guard(() => new Subscriptions(this, { ...this.#parts, world }).start());
    // The due schedules and deferred events of a keyed actor or singleton are left to `fireOverdue`, so that their
    // failure is not mistaken for a failed start.
    if (!this.#mustCatchUp && !this.storesDeadLetters) this.#sendScheduledEvents(0);
    if (this.#isOpen) this.#hooks.started();
  }

  /** Creates the parts from a saved state. Returns undefined if the machine cannot use that state. */
  #tryRestore(savedState: StateToRestore): InstanceParts | undefined {
    try {
      const parts = createParts(this, this.#environment, savedState);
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
    if (this.#isHoldingTasks !== undefined) this.holdTasks(this.#isHoldingTasks);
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
    this.#phase = 'stopping';
    this.#environment.transaction?.discardDispatch();
    this.#parts.scope.close();
    this.#parts.engine.stop();
    this.#phase = 'running';
    try {
      const savedState = getState();
      this.#parts = createParts(this, this.#environment, savedState);
      if (savedState !== undefined) this.#phase = 'resuming';
    } catch (error) {
      this.crash(error);
      return;
    }
    this.#startMachine();
  }

  /** Whether the instance still handles events and owns resources. */
  get #isOpen(): boolean {
    return this.#phase !== 'stopping' && !this.#hasExited;
  }

  /** Whether the instance is open and its machine is not about to be replaced. */
  get #isHealthy(): boolean {
    return this.#phase === 'running' || this.#phase === 'resuming';
  }

  get #isSingleton(): boolean {
    return this.#environment.transaction?.kind === 'singleton';
  }

  // ── Deadlines ────────────────────────────────────────────────────────────

  #createScheduleRunner(): ScheduleRunner | undefined {
    const { store } = this.#environment.world;
    const durable = this.#stateSaver?.durable;
    // A definition without schedules still has to record that it has removed the stored ones.
    const every = durable && (this.definition.every ?? (hasActiveSchedules(store, this.id) ? {} : undefined));
    const send = (event: AnyEventObject): void => this.accept(markScheduled(event));
    return durable && every && new ScheduleRunner(every, this, { clock: this.#parts.scope, store, durable }, send);
  }

  /**
   * Fires the timers and schedules whose time has passed, in the order of their deadlines, so that a later event cannot
   * overtake them. The instance may have exited when this returns.
   */
  fireOverdue(): void {
    if (this.#phase !== 'running' || this.#dispatchDepth > 0 || this.#unpause !== undefined) return;
    for (const { lateMs, fire } of this.#parts.scope.findOverdueTimers()) {
      this.#sendScheduledEvents(lateMs);
      fire();
    }
    this.#sendScheduledEvents(0);
    if (this.#mustCatchUp && this.#isOpen) {
      this.#mustCatchUp = false;
      this.#parts.engine.resumeWork();
    }
    if (this.#deferredEvents !== undefined) this.#replayDeferred();
  }

  /**
   * Fires the restored timers that must precede `event`. A caller that blames a crash on the current event calls this
   * first, and keeps the event for the next incarnation if a timer ends this one.
   */
  catchUp(event: AnyEventObject): void {
    if (this.#mustCatchUp && !isScheduled(event)) this.fireOverdue();
  }

  /** Sends the scheduled events that are at least `lateMs` late, each in a dispatch of its own. */
  #sendScheduledEvents(lateMs: number): void {
    const runner = this.#scheduleRunner;
    if (runner === undefined) return;
    for (const schedule of runner.findDue(lateMs)) if (this.#isOpen) this.guard(() => runner.send(schedule));
  }

  // ── Delivering events ────────────────────────────────────────────────────

  /**
   * Delivers an event synchronously. Returns false if the event was not handled and never will be. Events sent after
   * the exit become dead letters.
   */
  deliver(event: AnyEventObject, activity?: AnyActorRef): boolean {
    const onReport = reportListenerOf(event);
    if (onReport !== undefined && this.#delivery === undefined) return this.#deliverAndReport(event, onReport);
    const outcome = this.#deliver(event, activity);
    return typeof outcome === 'boolean' ? outcome : this.#reportDeadLetter(event, outcome);
  }

  #deliverAndReport(event: AnyEventObject, onReport: ReportListener): boolean {
    const result = this.dispatch(event, reportOnly);
    const { outcome } = result;
    onReport(toReport(outcome, result));
    // The mailbox records the dead letter of a crash itself.
    if (outcome === 'crashed') return true;
    return typeof outcome === 'boolean' ? outcome : this.#reportDeadLetter(event, outcome);
  }

  /** The report of the event that is being dispatched, for a caller that must reply as soon as the machine finishes. */
  get currentReport(): EventReport | undefined {
    const report = this.#delivery?.report;
    return report && { to: this.look().value, ...report };
  }

  /** Like `deliver`, but returns what became of the event instead of reporting its dead letter. */
  dispatch(event: AnyEventObject, options: DispatchOptions, listener?: DeliveryListener): DispatchResult {
    const delivery = createDelivery(options, listener);
    const wasOpen = this.#isOpen;
    this.#delivery = delivery;
    const outcome = options.isResent
      ? this.#redeliver(copyEvent(event), delivery)
      : this.#deliver(event, undefined, delivery);
    this.#delivery = undefined;
    const exitReason = this.#exitReason;
    if (wasOpen && exitReason !== undefined && isAbnormal(exitReason) && !delivery.isApplied)
      return toCrashResult(exitReason);
    if (delivery.deferral === 'overflow') return toDispatchResult('overflow');
    return options.wantsReport ? { outcome, report: delivery.report } : toDispatchResult(outcome);
  }

  /** Validates and dispatches an event. Returns whether it was handled, or the reason for its dead letter. */
  #deliver(rawEvent: AnyEventObject, activity?: AnyActorRef, delivery?: Delivery): EventOutcome {
    this.catchUp(rawEvent);
    if (!this.#isOpen) return 'stopped';
    const validate = this.storesDeadLetters && activity === undefined ? validateCopy : validateEvent;
    const event = validate(this.definition, rawEvent, this.#environment.log, delivery?.listener);
    if (event !== undefined)
      return this.#isTaskRetryRequest(event)
        ? this.#redeliver(event, delivery)
        : this.#runDispatch(event, activity, delivery);
    this.#environment.world.tracing?.fail?.('the event does not match the schema in `accepts`');
    return 'invalid';
  }

  /** Whether this is a keyed actor or a singleton, whose dead letters are stored and are marked when resent. */
  get storesDeadLetters(): boolean {
    return this.#environment.transaction !== undefined;
  }

  /**
   * Returns whether an event is a failed task's dead letter that was resent in order to retry the task. Only actors
   * without a persistent dead-letter queue need this check, because they receive resent events through `deliver`.
   */
  #isTaskRetryRequest(event: AnyEventObject): boolean {
    if (!this.isSaved || this.storesDeadLetters || !String(event.type).startsWith('xstate.error.')) return false;
    return 'rerun' in (this.#planRedelivery(event) ?? {});
  }

  /**
   * Delivers a resent dead letter that came from a task or a timer, skipping schema validation (`accepts`). Returns
   * false if the machine is no longer waiting for that task or timer.
   */
  #redeliver(event: AnyEventObject, delivery?: Delivery): EventOutcome {
    if (this.#mustCatchUp) this.fireOverdue();
    if (!this.#isOpen) return 'stopped';
    const repair = this.#planRedelivery(event);
    if (!this.#isOpen) return false;
    if (repair === undefined && this.#deferredEvents?.defers(event) === true)
      return this.#runDispatch(event, undefined, delivery);
    this.#beginReport(delivery);
    const isRepaired = repair !== undefined && this.#parts.engine.repair(repair);
    if (repair !== undefined && 'target' in repair) this.#endReport(delivery, isRepaired ? 'transition' : 'rejected');
    else this.#endReport(delivery, isRepaired ? 'rerun' : 'unhandled');
    return isRepaired;
  }

  #beginReport(delivery: Delivery | undefined): void {
    if (delivery?.options.wantsReport) delivery.report = { effect: 'transition', from: this.look().value };
  }

  #endReport(delivery: Delivery | undefined, effect: EventReport['effect']): void {
    if (delivery?.report !== undefined) delivery.report = { ...delivery.report, effect, to: this.look().value };
  }

  /**
   * Determines how to apply a resent dead letter, for example by rerunning its task. This runs as a dispatch, because
   * it evaluates `onError` guards, which may throw.
   */
  #planRedelivery(event: AnyEventObject): Repair | undefined {
    let repair: Repair | undefined;
    this.guard(() => {
      const matchesById = !this.storesDeadLetters;
      repair = this.#parts.engine.planRepair(event, matchesById, this.definition.restore?.idempotent);
    });
    return repair;
  }

  /** Sends an event to the machine in a dispatch of its own. Returns whether a state handled or deferred it. */
  #runDispatch(event: AnyEventObject, activity?: AnyActorRef, delivery?: Delivery): boolean {
    if (delivery !== undefined) delivery.event = event;
    this.#lastUnhandledEvent = undefined;
    this.#beginDispatch();
    try {
      if (delivery !== undefined && needsEffect(delivery))
        runAttributedTo(this, () => this.#sendAndClassify(event, delivery));
      else if (activity === undefined) dispatchAttributedTo(this, Instance.#send, event);
      else runAttributedTo(this, () => this.#parts.engine.send(event, activity));
    } catch (error) {
      this.crash(error);
    }
    const isHandled = this.#lastUnhandledEvent !== event;
    this.#endDispatch();
    return isHandled;
  }

  /** Sends an event whose sender needs to know whether it takes a transition. */
  #sendAndClassify(event: AnyEventObject, delivery: Delivery): void {
    const { listener, options } = delivery;
    this.currentEvent = event;
    listener?.before(event, this.look());
    this.#beginReport(delivery);
    awaitSelection(delivery);
    this.#parts.engine.send(event);
    awaitSelection(undefined);
    const effect = this.#effectOf(delivery);
    this.#endReport(delivery, effect);
    if (effect === 'rejected' && options.needsTransition) this.#lastUnhandledEvent = event;
    if (effect === 'rejected' && delivery === this.#replay && this.#isOpen)
      this.#reportDeadLetter(deadLetterOf({ event, ...options }), 'failed', 'every guard rejected this resent event');
    if (effect === 'deferred') listener?.deferred();
    else if (this.#isOpen && delivery.deferral === undefined)
      listener?.after(this.look(), this.#lastUnhandledEvent !== event, effect === 'transition');
  }

  #effectOf({ event, deferral, hasTransition }: Delivery): EventReport['effect'] {
    if (deferral === 'deferred') return 'deferred';
    if (this.#lastUnhandledEvent === event) return 'unhandled';
    return hasTransition === false ? 'rejected' : 'transition';
  }

  /** Reports a dead letter to the supervisor. Without a supervisor, dead letters are only counted. */
  #reportDeadLetter(event: AnyEventObject, reason: DeadLetterReason, cause?: string, stack?: string): false {
    if (this.#hooks.undelivered !== undefined) this.#hooks.undelivered(exposeCaller(event), reason, cause, stack);
    else this.#environment.world.metrics.count('dead_letters_total', { actor: this.definition.name, reason });
    return false;
  }

  /**
   * Accepts an event from one of the instance's own subscriptions. It goes through the mailbox like any other event.
   */
  accept(event: AnyEventObject): void {
    const { inbox } = this.#environment;
    if (inbox === undefined) this.guard(() => this.#parts.engine.send(event));
    else inbox.post(event);
  }

  /** Sends an event to the machine. The method is static, so that a dispatch does not need to allocate a closure. */
  static #send(instance: Instance, event: AnyEventObject): void {
    instance.#parts.engine.send(event);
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
    return !this.#deferredEvents?.size && this.#isIdle(0);
  }

  /** Returns whether the instance is waiting only for events and for delays, which its stored state preserves. */
  canPassivate(): boolean {
    const scheduleTimerCount = this.#scheduleRunner === undefined ? 0 : 1;
    return !this.#deferredEvents?.hasUnstored && this.#isIdle(this.#parts.engine.delayCount + scheduleTimerCount);
  }

  /** Returns whether the instance has no work in progress and at most `timersMax` timers. */
  #isIdle(timersMax: number): boolean {
    const { timers, effects, subscriptions } = this.held;
    const isBusy = effects + subscriptions > 0 || this.#parts.engine.hasRunningEffects;
    return !isBusy && timers <= timersMax;
  }

  get hasDeferredEvents(): boolean {
    return Boolean(this.#deferredEvents?.size);
  }

  get hasTask(): boolean {
    return this.#parts.engine.hasTask;
  }

  /** Counts of the resources that the instance owns. All are zero after its exit. */
  get held(): ResourceCounts {
    return this.#parts.scope.resourceCounts;
  }

  // ── Draining ─────────────────────────────────────────────────────────────

  /** Returns the tasks that a stop would interrupt. With `savesJobWaits`, a task that only awaits a job is not one. */
  listRunningTasks(savesJobWaits = true): readonly object[] {
    return this.#parts.engine.runningTasks.filter((task) => !savesJobWaits || findAwaitedJob(task) === undefined);
  }

  /** Leaves new tasks to the actor's next process, whenever `isHolding` returns true. */
  holdTasks(isHolding: () => boolean): void {
    this.#isHoldingTasks = isHolding;
    this.#parts.engine.openLauncher().isHolding = isHolding;
  }

  startHeldTasks(): void {
    this.#parts.engine.openLauncher().startHeldTasks();
  }

  /** Adds to the saved state what the next process needs in order to continue the tasks. */
  prepareHandover(): void {
    if (this.#isHealthy) this.#parts.engine.saveJobWaits();
  }

  resumeJobWait(task: AnyActorRef, signal: AbortSignal): Promise<unknown> | undefined {
    const job = this.isSaved ? this.#parts.engine.state.resumptionOf(task) : undefined;
    if (typeof job !== 'object') return undefined;
    const pool = this.#parts.world?.pool({ name: job.pool, retries: 0, retriesErrors: false });
    return pool && continueJobWait(pool, job, signal, this.clock);
  }

  // ── Stopping and crashing ────────────────────────────────────────────────

  /** Releases everything, then waits for running effects to settle. The supervisor enforces the deadline. */
  stop(): void {
    if (!this.#isOpen) return;
    this.#phase = 'stopping';
    const pendingWork = this.#release();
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
    const { log, world } = this.#environment;
    const fields = crashFields(error);
    if (this.#hasExited) {
      // The actor has already exited, so there is nothing to restart, but the error must still be logged.
      world.metrics.count('late_errors_total', { actor: this.definition.name });
      log.warn('late_error', fields);
      return;
    }
    this.crashError = error;
    const crashLocation = { state: this.#status.state, event: this.currentEvent?.type ?? '' };
    if (this.#delivery?.listener?.recordError(error) !== true) {
      log.error('actor_crashed', { ...fields, ...crashLocation, ...(isRejection && { unhandled: 'rejection' }) });
      world.tracing?.fail?.(redactedErrorText(error));
    }
    // Discard the failed dispatch's outgoing events first. Otherwise the next step, which saves a state, would commit
    // them.
    if (this.#isSingleton) this.#environment.transaction?.discardDispatch();
    this.#stateSaver?.durable?.discardStaged();
    this.#idempotencyKeys?.onDispatchEnded(/* hasFailed */ true);
    if (this.#isOpen && this.#removeCrashCause(error) && this.#phase === 'resuming') this.#phase = 'resumeFailed';
    else this.#finish('crashed', toExitReason(error, crashLocation));
  }

  /**
   * Records in the saved state that a task, timer or schedule has caused a crash. Returns false if the crash had another
   * cause.
   */
  #removeCrashCause(error: unknown): boolean {
    const { engine } = this.#parts;
    try {
      if (engine.cause?.event !== undefined && isScheduled(engine.cause.event))
        this.#scheduleRunner?.stageForLastGoodState();
      const hasSpaceForDeadLetter = this.#environment.transaction?.hasSpaceForDeadLetter() ?? true;
      const verdict = this.#stateSaver?.onCrashed(engine, {
        error,
        handling: this.currentEvent,
        hasSpaceForDeadLetter,
      });
      if (verdict?.deadLetter !== undefined)
        this.#reportDeadLetter(verdict.deadLetter, 'crashed', redactedErrorText(error), errorStack(error));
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
    return this.#environment.world.clock;
  }

  get inspect(): ((event: object) => void) | undefined {
    return this.#environment.world.inspect;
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

  /** Called for an interrupted task that cannot be retried and has no `onError` handler. */
  onTaskAbandoned(event: AnyEventObject): void {
    this.#environment.log.error('work_abandoned', { child: String(event.actorId) });
    this.#reportDeadLetter(event, 'crashed', errorText(event.error));
  }

  onOrphanedTimer(event: AnyEventObject): void {
    this.#reportDeadLetter(event, 'crashed', 'the machine no longer has the `after` of this timer');
  }

  get isObserved(): boolean {
    return this.#observer !== undefined;
  }

  /** Whether the engine must report emitted events: to an observer, or for a keyed actor to store them. */
  get wantsEmitted(): boolean {
    return this.isObserved || this.#environment.keyed !== undefined;
  }

  /** Called by the engine for each transition and each emitted event. */
  observe(...observation: Parameters<Observer>): void {
    const [event, , , isEmitted] = observation;
    if (isEmitted === true) this.#environment.keyed?.emit(event);
    try {
      this.#observer?.(...observation);
    } catch (error) {
      // A failing observer must not harm the actor.
      this.#observer = undefined;
      this.#environment.log.warn('observer_failed', { error: errorText(error) });
    }
  }

  /**
   * Counts an effect result that arrived after the instance stopped. A result is not counted if the instance is still
   * running and has only left the state that started the effect.
   */
  onLateResult(): void {
    if (!this.#isOpen) this.#environment.world.metrics.count('late_messages_total', { actor: this.definition.name });
  }

  /** Defers or counts an unhandled event. This is not an error, because a statechart may ignore events. */
  unhandled(event: AnyEventObject): void {
    if (this.#deferredEvents?.defers(event)) {
      const delivery = this.#delivery?.event === event ? this.#delivery : undefined;
      const isDeferred = this.#deferredEvents.add(event, delivery?.options);
      if (delivery !== undefined) delivery.deferral = isDeferred ? 'deferred' : 'overflow';
      else if (!isDeferred) this.#reportDeadLetter(event, 'overflow');
      if (isDeferred) return;
    }
    this.#lastUnhandledEvent = event;
    this.#environment.world.metrics.count('events_unhandled_total', { actor: this.definition.name });
    this.#environment.log.debug('event_unhandled', { event: event.type, state: this.#status.state });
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
    if (!this.#isOpen) return;
    // Results of XState's own logic, such as `fromPromise`, arrive outside a dispatch if the actor does not save its
    // state. Open a dispatch for them, so that errors are attributed to this instance.
    if (this.#dispatchDepth === 0) {
      this.guard(() => this.#status.publishTransition(snapshot, this.currentEvent));
      return;
    }
    try {
      this.#status.publishTransition(snapshot, this.currentEvent);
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
    if (!this.#isOpen) return;
    const { storesResult, keyed } = this.#environment;
    try {
      this.#delivery?.listener?.after(this.look(), true, true);
      if (keyed !== undefined) keyed.storeResult(this.look());
      else if (storesResult === true) this.#storeResult();
      this.#reportCancelledRetries(this.#stateSaver?.findCancelledRetries(this.#parts.engine, []) ?? []);
    } catch (error) {
      this.#stateSaver?.noteUnstorable(error);
      this.crash(error);
      return;
    }
    this.#finish('ended', { type: 'normal' });
  }

  #storeResult(): void {
    const state = finalStateOf(this.definition, this.look());
    const durable = this.#stateSaver?.durable;
    // The workflow has run, so it must be recorded as finished even if its output or context cannot be stored.
    const error = storeWithFallbacks([state, withoutOutput(state), { value: state.value, context: {} }], (candidate) =>
      durable?.saveFinal(candidate),
    );
    if (error === undefined) return;
    this.#environment.log.error('output_not_stored', { why: errorText(error) });
    this.#reportDeadLetter(lostOutputEvent(error), 'crashed', errorText(error));
  }

  /** Returns how long the machine has been in its current state. */
  stateMs(): number {
    return this.#status.stateMs();
  }

  /** Logs an error from a cleanup step, which must not keep the other steps from running. */
  releaseFailed(error: unknown): void {
    this.#environment.log.warn('release_failed', { error: errorText(error) });
  }

  /**
   * Returns the idempotency key of the running effect. An action runs again only if its event does, so its key is
   * derived from the event's id.
   */
  async getIdempotencyKey(): Promise<string> {
    const { id, effect, effectActor = this } = this;
    const keys = this.#openIdempotencyKeys();
    if (keys === undefined)
      throw new UnitStateError(id, 'has no idempotency keys: only keyed actors and singletons do');
    if (effect === undefined)
      throw new UnitStateError(
        id,
        'requested an idempotency key too late: an effect must request it before its first `await`',
      );
    if (effect !== '')
      return keys.get({ path: effect, identity: effectActor, isResumed: this.#parts.engine.isResuming });
    const delivery = this.#replay ?? this.#delivery;
    return delivery?.options.eventId ? `${delivery.options.eventId}.${++delivery.keyCount}` : keys.get(undefined);
  }

  findTaskSlots(task: AnyActorRef): TaskSlots | undefined {
    return findTaskSlots(this.definition, this.#environment.world.random, task);
  }

  forgetIdempotencyKey(taskPath: string): void {
    this.#openIdempotencyKeys()?.forget(taskPath);
  }

  #openIdempotencyKeys(): IdempotencyKeys | undefined {
    const { transaction, world } = this.#environment;
    const durable = this.#stateSaver?.durable;
    if (transaction === undefined || durable === undefined) return undefined;
    this.#idempotencyKeys ??= new IdempotencyKeys(this.id, durable, world.random, () => transaction.whenCommitted());
    return this.#idempotencyKeys;
  }

  /** Returns true, once for each job, if a task whose dead letter was resent should run this failed job again. */
  claimJobRetry(job: string): boolean {
    return this.#parts?.engine.claimJobRetry(job) === true;
  }

  // ── Dispatch and exit ─────────────────────────────────────────────────────

  #beginDispatch(): void {
    const { holders: dispatchHooks } = this.#environment.world;
    if (this.#dispatchDepth++ === 0 && dispatchHooks !== undefined) this.#dispatchStartMs = dispatchHooks.begins();
    this.#status.beginDispatch();
  }

  /** Ends a dispatch. After the outermost dispatch, the state is saved if the instance is healthy. */
  #endDispatch(): void {
    this.#status.endDispatch();
    if (--this.#dispatchDepth > 0) return;
    this.#environment.world.holders?.ends(this.#dispatchStartMs, this.id, this.#status.state, this.currentEvent);
    if (this.#stateSaver !== undefined && this.#isHealthy) this.#save(this.#stateSaver);
    if (this.#isHealthy) this.#environment.transaction?.acceptDispatch();
    this.#parts.engine.cause = undefined;
    this.currentEvent = undefined;
    if (this.#deferredEvents !== undefined) this.#replayDeferred();
  }

  /**
   * Replays deferred events. They are not validated again, because the `accepts` schema may have transformed them into
   * a shape that it would reject.
   */
  #replayDeferred(): void {
    this.#deferredEvents?.replay(
      (type) => this.#phase === 'running' && !this.#mustCatchUp && this.#parts.engine.handles(type),
      (entry) => this.#replayEvent(entry),
    );
  }

  #replayEvent({ event, eventId = '', needsTransition = false }: DeferredEvent): void {
    // The reply to the delivered event is complete, and must not describe what a deferred event does.
    if (this.#delivery !== undefined) Object.assign(this.#delivery, { isApplied: true, listener: undefined });
    this.#hooks.applied?.();
    this.#replay = createDelivery({ eventId, needsTransition, isResent: false, wantsReport: false });
    this.#runDispatch(this.storesDeadLetters ? copyEvent(event) : event, undefined, this.#replay);
    this.#replay = undefined;
  }

  /** Decides what becomes of the deferred events at the exit. One that crashed the actor becomes a dead letter. */
  #closeDeferred(deferred: DeferredEvents, reason: ExitReason): void {
    if (reason.type === 'error' && deferred.replaying !== undefined)
      this.#reportDeadLetter(deadLetterOf(deferred.replaying), 'crashed', reason.message, reason.stack);
    // Stored events are kept if the actor will run again: after a stop or a crash, or if it is a singleton that
    // restarts after its final state. All other events are handed back.
    const restartsWhenDone = this.#isSingleton && !this.#environment.storesResult;
    const keepsStored = reason.type !== 'normal' || restartsWhenDone;
    const unprocessedEvents = deferred.close(keepsStored);
    if (unprocessedEvents.length > 0) this.#hooks.returned?.(unprocessedEvents);
  }

  #save(saver: StateSaver): void {
    // Do not save while paused, because a task may have finished without the machine having received its result.
    if (this.#unpause !== undefined) return;
    try {
      this.#scheduleRunner?.stageForCurrentState();
      const cancelledEvents = saver.dispatched(this.#parts.engine);
      saver.durable?.flushStaged();
      this.#scheduleRunner?.onSaved();
      this.#idempotencyKeys?.onDispatchEnded(/* hasFailed */ false);
      this.#reportCancelledRetries(cancelledEvents);
    } catch (error) {
      this.crash(error);
    }
  }

  /** A failing timer does not block later events, so one of them can cancel it. Its deadline must not vanish silently. */
  #reportCancelledRetries(events: readonly AnyEventObject[]): void {
    for (const event of events)
      this.#reportDeadLetter(event, 'crashed', 'the timer had failed, and a later event cancelled it before its retry');
  }

  /** Stops the machine and frees its resources. The promise, if any, resolves when running effects have settled. */
  #release(): Promise<unknown> | undefined {
    this.#saveBeforeExit();
    const pendingWork = this.#parts.scope.close();
    this.#observer = undefined;
    this.#parts.engine.stop();
    this.currentEvent = undefined;
    this.#status.publishExitFacts();
    return pendingWork;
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
    const isOpen = this.#isOpen;
    this.#phase = phase;
    this.#exitReason = reason;
    if (isOpen) void this.#release();
    this.#status.end();
    if (reason.type === 'normal') {
      this.#stateSaver?.durable?.forget();
      this.#scheduleRunner?.deleteStored();
    }
    if (this.#deferredEvents !== undefined) this.#closeDeferred(this.#deferredEvents, reason);
    this.#hooks.exited(reason);
  }
}
