/**
 * Runs the machine of one keyed actor. A keyed actor has no supervisor of its own: after a crash, the next event starts
 * it again from the last good state, and so does a backoff timer if that state has timers or tasks.
 *
 * The class is an adapter with two sides. The activation loop, which loads and commits the actor's record, calls its
 * `Runner` methods, such as `prepare` and `dispatch`. An `Instance`, which is one run of the machine from its start to
 * its exit, reports back through the `ChildHooks` and `KeyedTransaction` methods.
 *
 * The machine of an actor that does not exist starts only for an event that it may handle (firstEvent.ts). That run is
 * *tentative* until the event has been handled: its tasks are held, and its state and outgoing events can be discarded.
 */

import type { AnyEventObject } from 'xstate';
import { encodeCbor } from '../../../bus/codec.ts';
import { compareBytes } from '../../../protocol/bytes.ts';
import { errorText } from '../../../protocol/errors.ts';
import type { Partition } from '../../../storage/actorStorage.ts';
import type { ChildHooks } from '../../core/child/child.ts';
import { type CrashSeries, isLoop, withCrash } from '../../core/child/crashSeries.ts';
import type { DrainableTasks } from '../../core/child/draining.ts';
import { describeExit, type ExitReason, isAbnormal } from '../../core/child/exitReason.ts';
import { crashFields, MachineStartError, StateTooLargeError, toExitReason, UnitStateError } from '../../core/errors.ts';
import { type DispatchResult, toCrashResult } from '../../core/instance/dispatch.ts';
import { Instance } from '../../core/instance/instance.ts';
import type { TimeSlicing } from '../../core/instance/scope.ts';
import { deepCopy } from '../../core/machine/deepCopy.ts';
import type { MachineView, VisibleState } from '../../core/machine/view.ts';
import type { FailedEvent } from '../../core/messaging/deadLetterQueue.ts';
import {
  type Envelope,
  type EventFailure,
  failed,
  handled,
  ignored,
  internalEnvelope,
  isHandled,
} from '../../core/messaging/envelope.ts';
import type { Observer, RuntimeWorld } from '../../core/runtimeWorld.ts';
import { StateUnreadableError } from '../../core/state/durable.ts';
import {
  finalStateOf,
  finalViewOf,
  lostOutputEvent,
  storeWithFallbacks,
  versionOf,
  withoutOutput,
} from '../../core/state/finished.ts';
import { decodeValue, encodeWithSizeEstimate, stateStartDepth } from '../../core/state/values.ts';
import { withoutSecrets } from '../../observability/log/redact.ts';
import type { Activation, ActivationHost, Runner, RunnerResult } from '../activation/activation.ts';
import type { ActorRecord } from '../activation/actorRecord.ts';
import { type Awaitable, andThen } from '../activation/awaitable.ts';
import type { ReceivedBatch } from '../activation/batch.ts';
import { catchUpInSlices } from '../activation/catchUp.ts';
import { restartableTag } from '../activation/deadLetters.ts';
import type { Drain } from '../activation/drain.ts';
import { isStoredReason } from '../activation/failedEvents.ts';
import type { HangWatchdog } from '../activation/hangWatch.ts';
import { planRecovery, type Recovery } from '../activation/recovery.ts';
import { catchUpRestartsMax, Restarts } from '../activation/restarts.ts';
import { StoredMachine } from '../activation/storedMachine.ts';
import { type RecordSnapshot, recordLimitOf, UnreadableRecordError } from '../record.ts';
import { creationEvent, findRefusal } from './firstEvent.ts';
import type { MachineRun, RunOwner } from './machineRun.ts';
import type { KeyedSettings } from './options.ts';
import { PendingReply } from './pendingReply.ts';
import { encodeSavedView, encodeView, eventForViewer, withoutUnstoredFields } from './remoteViews.ts';
import { resultLifetimeMinMs, retentionOf } from './retention.ts';

/** The services and settings that all running machines of one actor definition share. */
export interface MachineHost extends ActivationHost {
  readonly world: RuntimeWorld;
  readonly settings: KeyedSettings;
  readonly hangWatch: HangWatchdog;
  /** Returns when this process took over a partition, on the partition's clock. */
  readonly deployedAtMsOf: (partition: Partition) => number;
  readonly findDrain: (partition: Partition) => Drain | undefined;
  readonly reportUnreadable: (id: string, reason: string) => void;
  readonly reportCrashLoop: (series: CrashSeries) => void;
}

export interface KeyedMachineOptions {
  readonly host: MachineHost;
  readonly activation: Activation<KeyedMachine>;
  /** The group of keys to which the actor belongs, and which this process owns. */
  readonly partition: Partition;
  /** The actor's id: `<process>/<name>/<token>`. */
  readonly id: string;
  /** The actor's key, escaped for use in subjects and store keys. */
  readonly token: string;
  /** Asks for the machine to be started after a delay, without waiting for an event. */
  readonly scheduleStart: (delayMs: number) => void;
  readonly passivateSoon: () => void;
}

interface CurrentDispatch {
  readonly id: string;
  readonly event: AnyEventObject;
  /** Collects the reply, if the event is a request. */
  readonly reply: PendingReply | undefined;
}

export class KeyedMachine implements Runner, RunOwner, ChildHooks {
  readonly kind = 'keyed';
  readonly storesEmitted = true;
  record: ActorRecord;
  /** Reads the machine's state, timers and tasks from `record`, without running it. */
  stored: StoredMachine;
  readonly #options: KeyedMachineOptions;
  /** The current run of the machine, if there is one. */
  #instance: MachineRun | undefined;
  #recovery: Recovery<KeyedMachine> | undefined;
  /** Whether the previous owner hung while it started this new actor. */
  #hungAtStart = false;
  readonly #restarts = new Restarts();
  #crashSeries: CrashSeries | undefined;
  /** Whether the machine has deferred events that it may be able to handle as soon as it starts. */
  #mayReplay: boolean;
  /** Why the last instance exited, which explains a failed start. */
  #lastExit: ExitReason | undefined;
  #currentDispatch: CurrentDispatch | undefined;
  /** The encoded input of the request that is creating, or has created, the actor. */
  #input: unknown;
  /** If the current batch is a resent dead letter, the life to which it belongs. */
  #letterLife: number | undefined;
  #isTentative = false;
  /** The steps of the current dispatch. Undefined until a remote viewer watches. */
  #viewedSteps: Parameters<Observer>[] | undefined;
  /** Until this time on the monotonic clock, a new final state does not expire, however long its commit has taken. */
  #keepsResultUntilMs = Number.NEGATIVE_INFINITY;
  #hasNewResult = false;

  constructor(options: KeyedMachineOptions, record: ActorRecord) {
    this.#options = options;
    this.record = record;
    this.#mayReplay = record.hasDeferredEvents;
    this.stored = this.#createStoredMachine();
  }

  #createStoredMachine(): StoredMachine {
    const { host, id, partition } = this.#options;
    const isJob = host.settings.runner !== undefined;
    return new StoredMachine(this.record, host.definition, id, partition.clock, isJob);
  }

  get key(): string {
    return this.record.key;
  }

  get id(): string {
    return this.#options.id;
  }

  get token(): string {
    return this.#options.token;
  }

  get activation(): Activation<KeyedMachine> {
    return this.#options.activation;
  }

  get partition(): Partition {
    return this.#options.partition;
  }

  /** Whether the key has no actor. A job's runner starts nothing before a submission, and needs no tentative run. */
  get #isAbsent(): boolean {
    return !this.record.exists && this.#options.host.settings.runner === undefined;
  }

  /** Whether the actor waits in the backlog, which wakes it when its turn has come. */
  get isQueued(): boolean {
    return this.#instance?.isQueued === true;
  }

  get dueMs(): number | undefined {
    return this.#mayReplay && this.record.unreadableReason === undefined ? 0 : this.stored.dueMs;
  }

  /** Whether the machine can be stopped without interrupting a task or a crash recovery. */
  get isIdle(): boolean {
    return (
      this.#recovery === undefined &&
      this.activation.executions?.isEmpty !== false &&
      (this.#instance === undefined || this.isQueued || (this.#instance.canPassivate() && !this.stored.hasTasks))
    );
  }

  /** Whether the stored state is unreadable, or the machine has crashed since its last event. */
  get isFailing(): boolean {
    return this.record.unreadableReason !== undefined || this.#restarts.failureCount > 0;
  }

  get tasks(): DrainableTasks | undefined {
    return this.#instance?.tasks;
  }

  /** Tells the outbox which effect is sending. */
  get effect(): string | undefined {
    return this.#instance?.effect;
  }

  passivateSoon(): void {
    this.#options.passivateSoon();
  }

  /** Whether the machine has timers or tasks, but is not running and may start now. */
  get needsStart(): boolean {
    const { exists, finalState } = this.record;
    if (this.isQueued) return true;
    if (this.#instance !== undefined || this.#recovery?.isWaitingForTrial === true) return false;
    return exists && finalState === undefined && this.dueMs !== undefined;
  }

  /** Looks for a timer or task that may have crashed the previous owner. Call it once after loading. */
  planRecovery(): void {
    const { host, activation, partition, token, scheduleStart } = this.#options;
    this.#recovery = planRecovery({
      activation,
      runner: this as KeyedMachine,
      stored: this.stored,
      ownership: partition,
      poisonIsolator: host.poisonIsolator,
      token,
      startMachine: () => this.#startAndCatchUp(),
      onTrialStarted: () => scheduleStart(0),
    });
    const hungDispatch = partition.hungDispatch;
    this.#hungAtStart = !this.record.exists && hungDispatch?.token === token && hungDispatch.eventId === '';
  }

  /**
   * Starts the machine before a batch or a read, by way of the crash recovery if one is planned.
   * @throws UnreadableRecordError if this process cannot read the stored state
   */
  prepare(batch?: ReceivedBatch): Awaitable<void> {
    const { runner } = this.#options.host.settings;
    const hasEnded = !this.record.exists || this.record.finalState !== undefined;
    if (runner !== undefined && hasEnded && batch?.events.some(runner.discardsLetters))
      return this.#discardLetters().then(() => this.prepare());
    const isResendToFinishedActor = batch?.role.isStoredLetter === true && this.record.finalState !== undefined;
    if (isResendToFinishedActor && this.view().tags.has(restartableTag)) {
      // A letter that is still waiting for space describes the failure that this resend repairs.
      this.record.letters.clear();
      this.delete({ erases: false });
    }
    if (this.#isAbsent) this.#input = batch?.input;
    this.#letterLife = batch?.resent?.life;
    if (this.#recovery !== undefined)
      return this.#recovery.run().finally(() => {
        this.#recovery = undefined;
      });
    return catchUpInSlices(this.#options.activation, (isSliced) => this.#startAndCatchUp(isSliced)?.overdueCount ?? 0);
  }

  /** @throws an error after which the sender retries its batch */
  async #discardLetters(): Promise<void> {
    const { host, id, token } = this.#options;
    await this.record.letters.discardAll();
    await host.deadLetters.forget(token).catch((error: unknown) => {
      throw new UnitStateError(id, `cannot remove its dead letters: ${errorText(error)}`);
    });
  }

  /** Dispatches one event. With `wantsResult`, it also returns the encoded reply and the resulting state. */
  dispatch(envelope: Envelope, id: string, wantsResult: boolean): RunnerResult {
    if (!wantsResult) return this.#dispatch(envelope, id);
    const reply = new PendingReply(this.#options.host.definition, envelope.event);
    const previousVersion = this.record.version;
    const dispatchResult = this.#dispatch(envelope, id, reply);
    const hasFinished = dispatchResult.outcome.reason === 'stopped';
    if (hasFinished) this.#rejectForFinishedActor(reply);
    const outcome = reply.isRefused && !hasFinished ? ignored : dispatchResult.outcome;
    const isRunning = this.#instance !== undefined || this.record.finalState !== undefined;
    const hasView = isRunning && (isHandled(outcome) || this.record.exists);
    const view = hasView ? this.encodedView(this.record.version > previousVersion) : undefined;
    const stack = outcome.reason === 'crashed' ? dispatchResult.stack : undefined;
    const { error, report } = dispatchResult;
    return { outcome, error, stack, report, result: { reply: reply.data, view } };
  }

  /** Computes the error for a request to an actor that has finished, from its final state. */
  #rejectForFinishedActor(reply: PendingReply): void {
    const { host, id } = this.#options;
    try {
      reply.after(this.view(), false);
    } catch (error) {
      // Only log an error from the user's `errors` function: the request is refused anyway, and the machine has already
      // ended.
      if (!reply.recordError(error))
        host.world.log.error('callback_failed', { callback: 'errors', actor: id, error: errorText(error) });
    }
  }

  #dispatch(envelope: Envelope, id: string, reply?: PendingReply): DispatchResult {
    const { event } = envelope;
    if (this.#hungAtStart) return this.#options.activation.poisonGuard.reportQuarantined(this.record, event, 'hung');
    if (this.record.isOtherLife(this.#letterLife)) return { outcome: ignored };
    this.#lastExit = undefined;
    const dispatch = { id, event, reply };
    if (this.#isAbsent) return this.#dispatchFirstEvent(envelope, dispatch);
    return this.#dispatchTo(this.#startAndCatchUp(), envelope, dispatch);
  }

  #dispatchTo(instance: MachineRun | undefined, envelope: Envelope, dispatch: CurrentDispatch): DispatchResult {
    const { event, reply } = dispatch;
    if (event.type === creationEvent.type && (instance ?? this.record.finalState) !== undefined)
      return { outcome: handled };
    this.#currentDispatch = dispatch;
    const result = instance?.dispatch(envelope, reply) ?? this.#resultWithoutMachine(event);
    this.#currentDispatch = undefined;
    // After a crash, `exited` has already counted the failure and added a history step with the error.
    if (result.outcome.reason === 'crashed') return result;
    if (instance !== undefined) this.#restarts.reset();
    if (result.outcome.type === 'failed') this.record.recordFailure(event, result.outcome.reason);
    return result;
  }

  /** Creates the actor if it handles this event, and otherwise leaves nothing of it behind. */
  #dispatchFirstEvent(envelope: Envelope, dispatch: CurrentDispatch): DispatchResult {
    let refusal: DispatchResult | undefined;
    this.#isTentative = true;
    this.#createInstance((instance) => {
      this.#currentDispatch = dispatch;
      if (envelope.event.type !== creationEvent.type) refusal = findRefusal(instance, envelope, dispatch.reply);
      this.#currentDispatch = undefined;
      if (refusal === undefined) this.stored.input = this.#input;
      return refusal === undefined;
    });
    const result = refusal ?? this.#dispatchTo(this.#instance, envelope, dispatch);
    if (isHandled(result.outcome)) this.applied();
    else this.#discardTentativeRun();
    return result;
  }

  #discardTentativeRun(): void {
    this.#instance?.kill();
    this.activation.endExecutions();
    this.#isTentative = false;
    this.record.discardActor();
    this.stored = this.#createStoredMachine();
    this.#mayReplay = false;
    this.#input = undefined;
  }

  /** Returns the committed state in the wire encoding. It neither creates the actor, nor stores its migration. */
  read(): Awaitable<unknown> {
    const { definition } = this.#options.host;
    const mayRest = this.#instance === undefined && this.#recovery === undefined;
    const view = mayRest ? this.stored.readIfOutdated() : undefined;
    if (view !== undefined) return encodeView(view, definition, this.record);
    return andThen(this.prepare(), () => this.encodedView());
  }

  /** Returns the state in which the actor would start. @throws if it could not start */
  #initialView(): MachineView {
    let view: MachineView | undefined;
    if (!this.#hungAtStart)
      this.#createInstance((instance) => {
        view = instance.look();
        return false;
      });
    this.#discardTentativeRun();
    if (view !== undefined && view.status !== 'error') return view;
    const reason = view === undefined ? this.#lastExit : toExitReason(view.error);
    throw new MachineStartError(this.id, describeExit(reason ?? { type: 'shutdown' }));
  }

  /** Returns the result of an event for an actor that has finished or cannot start. */
  #resultWithoutMachine(event: AnyEventObject): DispatchResult {
    if (this.record.finalState === undefined) return toCrashResult(this.#lastExit);
    const { host, id } = this.#options;
    return host.settings.runner?.refuseEvent(id, event, this.view()) ?? { outcome: failed('stopped') };
  }

  /** Returns the final or the current state, and starts the machine if necessary. @throws if it cannot start */
  view(): MachineView {
    const { finalState } = this.record;
    const { host, id } = this.#options;
    if (finalState !== undefined) return finalViewOf(host.definition, decodeValue(finalState));
    if (this.#isAbsent) return this.#initialView();
    const instance = this.#start();
    if (instance === undefined) throw new MachineStartError(id, describeExit(this.#lastExit ?? { type: 'shutdown' }));
    return instance.look();
  }

  /** Returns the state value of the running machine, unless the record holds no actor or an earlier state. */
  runningValueOf({ version, remnant }: RecordSnapshot): unknown {
    const isCurrent = this.record.exists && remnant === undefined && version === this.record.version;
    return isCurrent ? this.#instance?.look().value : undefined;
  }

  /**
   * Returns the current state in the wire encoding.
   * @param isJustSaved whether the state was saved by this dispatch, so that its serialised context can be reused
   */
  encodedView(isJustSaved = false): unknown {
    const view = this.view();
    const context = isJustSaved ? this.stored.findEncodedContext(view.context) : undefined;
    return context === undefined
      ? encodeView(view, this.#options.host.definition, this.record)
      : encodeSavedView(view, context, this.record);
  }

  /** The time until the final state expires. It is undefined if there is none, or if it is retained forever. */
  get expiresInMs(): number | undefined {
    const { clock } = this.partition;
    const untilMs = this.record.finalState && this.stored.dueMs;
    if (untilMs === undefined) return undefined;
    return Math.max(0, untilMs - clock.now(), this.#keepsResultUntilMs - clock.elapsed());
  }

  /** Routine expiry skips the secure erasure, which writes megabytes. */
  expireIfDue(): void {
    if (this.expiresInMs === 0 || this.#instance?.isObsolete === true) this.delete({ erases: false });
  }

  onResultCommitted(): void {
    this.#keepsResultUntilMs = Math.min(this.#keepsResultUntilMs, this.partition.clock.elapsed() + resultLifetimeMinMs);
  }

  /** Returns the encoded final state if the actor has finished since the last call. */
  takeNewResult(): ActorRecord['finalState'] {
    const result = this.#hasNewResult ? this.record.finalState : undefined;
    this.#hasNewResult = false;
    return result;
  }

  /** Deletes the actor's state, so that the next event starts it from scratch. `erases` also wipes it from disk. */
  delete({ erases }: { readonly erases: boolean }): void {
    const { jobEventsOnDeletion } = this.stored;
    this.kill();
    this.activation.endExecutions();
    this.record = this.record.createSuccessor(erases);
    this.stored = this.#createStoredMachine();
    this.record.outbox.addJobEvents(jobEventsOnDeletion);
    this.#restarts.reset();
    this.#mayReplay = false;
    this.#input = undefined;
  }

  /**
   * Starts the machine if necessary, and fires its overdue timers. Returns undefined if the actor does not exist, has
   * finished or cannot start.
   */
  #startAndCatchUp(isSliced = false): MachineRun | undefined {
    for (let restarts = 0; this.record.finalState === undefined && !this.#isAbsent; restarts++) {
      const instance = this.#start();
      // A timer that crashes the machine must not be blamed on the waiting event, so the machine starts again.
      if (instance !== undefined) this.#mayReplay = false;
      if (restarts < catchUpRestartsMax) instance?.fireOverdue(isSliced);
      if (instance === this.#instance) return instance;
    }
    return undefined;
  }

  /** Returns undefined if the start fails. @throws UnreadableRecordError if this process cannot read the stored state */
  #start(): MachineRun | undefined {
    const { record } = this;
    const { host, id, partition } = this.#options;
    if (this.#hungAtStart) return undefined;
    if (record.unreadableReason === undefined && this.#instance === undefined) this.#createInstance();
    if (record.unreadableReason === undefined) return this.#instance;
    host.reportUnreadable(id, record.unreadableReason);
    throw new UnreadableRecordError(id, record.unreadableReason, { isTemporary: partition.isShared });
  }

  /** @param mayStart sees the XState instance before it has run anything */
  #createInstance(mayStart?: (instance: Instance) => boolean): void {
    const { record } = this;
    const { host, id } = this.#options;
    try {
      const instance = host.settings.runner?.createRun(this) ?? this.#createXStateRun();
      this.#instance = instance;
      if (instance instanceof Instance && mayStart?.(instance) === false) return;
      const version = record.version;
      const restoredState = record.store.encodedState;
      this.stored.isRestoring = restoredState !== undefined && instance instanceof Instance;
      instance.start();
      this.stored.isRestoring = false;
      // A restored machine saves its state again. Undo the version increment if that state is unchanged.
      if (
        restoredState !== undefined &&
        record.finalState === undefined &&
        compareBytes(restoredState, record.store.encodedState ?? restoredState) === 0
      )
        record.version = version;
      if (this.#instance === instance) record.history?.recordStart(instance.look());
    } catch (error) {
      if (!(error instanceof StateUnreadableError))
        host.world.log.error('actor_crashed', { unit: id, ...crashFields(error) });
      this.#onExited(toExitReason(error), error);
    }
  }

  #createXStateRun(): Instance {
    const { record } = this;
    const { host, id, token, partition } = this.#options;
    const world: RuntimeWorld = {
      ...host.world,
      clock: partition.clock,
      store: this.stored.store,
      observerOf: () => this.#createObserver(),
      holders: host.hangWatch.createDispatchHooks(host.world.holders, token, () => this.#currentDispatch),
    };
    const input = this.#input ?? this.stored.input;
    // The machine may change its input in place, and a restart or a dead letter needs the original.
    const decodeInput = () => decodeValue(deepCopy(input));
    const definition = input === undefined ? host.definition : { ...host.definition, input: decodeInput };
    return new Instance(definition, id, world, this, {
      router: record.outbox.createRouter(() => this.activation.runner?.effect),
      transaction: this,
      deployedAtMs: record.store.has(record.stateKey) ? host.deployedAtMsOf(partition) : undefined,
    });
  }

  /** Called when a remote viewer may have come or gone. */
  updateObserver(): void {
    if (this.#instance instanceof Instance) this.#instance.watch(this.#createObserver());
  }

  #createObserver(): Observer | undefined {
    const { world, settings } = this.#options.host;
    if (world.viewerOf?.(this.id) === undefined) return this.record.history?.observe;
    this.#viewedSteps ??= [];
    return (event, view, taken, isEmitted) => {
      this.record.history?.observe(event, view, taken, isEmitted);
      // A viewer sees no more of the state than the store holds.
      const shownEvent = eventForViewer(event, settings);
      if (!isEmitted) this.#viewedSteps?.push([shownEvent, withoutUnstoredFields(view, settings.definition), taken]);
    };
  }

  pause(): void {
    this.#instance?.pause?.();
  }

  resume(): void {
    this.#instance?.resume?.();
  }

  stop(): void {
    this.#recovery?.cancel();
    this.#instance?.stop();
  }

  kill(): void {
    this.#recovery?.cancel();
    this.#recovery = undefined;
    this.#instance?.kill();
  }

  // ── ChildHooks ────────────────────────────────────────────────────────────

  started(): void {}

  /** Called once an event has taken effect. The first one creates the actor, and lets its held tasks start. */
  applied(): void {
    if (!this.#isTentative) return;
    this.#isTentative = false;
    this.record.beginLife(this.#letterLife);
    this.acceptDispatch();
    if (this.#instance?.hasTask === true) this.#instance.tasks.review();
  }

  /**
   * Stores the dead letter of a task or a timer that has failed. An event that an activity sent to its own machine is
   * dropped if the machine rejects it.
   */
  eventFailed(envelope: Envelope, failure: EventFailure): void {
    if (failure.reason !== 'invalid' && isStoredReason(failure.reason))
      this.#options.activation.addOwnDeadLetter(this.record, envelope, failure);
  }

  /** Receives the deferred events that the machine's exit has not left in the store. */
  envelopesReturned(envelopes: readonly Envelope[]): void {
    this.#options.activation.addUnhandledEvents(this.record, envelopes);
  }

  exited(reason: ExitReason): void {
    this.#onExited(reason, this.#instance?.crashError);
  }

  /** Accepts or discards the instance's last dispatch. After a crash, it schedules a restart. */
  #onExited(reason: ExitReason, error: unknown): void {
    const { host, id, activation, partition, scheduleStart } = this.#options;
    this.#instance = undefined;
    this.#lastExit = reason;
    if (reason.type === 'normal') this.acceptDispatch();
    else this.discardDispatch();
    if (reason.type === 'error' && error instanceof StateUnreadableError) {
      this.record.unreadableReason = withoutSecrets(error.reason);
      return;
    }
    if (reason.type === 'killed' || !isAbnormal(reason)) return;
    this.#mayReplay = this.record.hasDeferredEvents;
    if (this.#currentDispatch?.reply?.isRefused === true) {
      // A business error only rolls the event back, so the timers and tasks resume without a backoff.
      this.record.recordFailure(this.#currentDispatch.event, describeExit(reason));
      scheduleStart(0);
      return;
    }
    const nowMs = host.world.clock.elapsed();
    this.#crashSeries = withCrash(this.#crashSeries, reason, nowMs);
    if (isLoop(this.#crashSeries, nowMs)) host.reportCrashLoop({ ...this.#crashSeries, key: this.key });
    const delayMs = this.#restarts.onCrashed(host, id, reason, host.settings.backoff);
    const type = reason.type === 'error' ? reason.at?.event : undefined;
    this.record.recordFailure(this.#currentDispatch?.event ?? { type: type ?? '' }, describeExit(reason));
    if (this.record.history !== undefined) partition.clock.soon(() => activation.flush());
    // The work that has failed has a backoff of its own.
    scheduleStart(activation.executions?.needsImmediateRestart ? 0 : delayMs);
  }

  // ── KeyedTransaction ──────────────────────────────────────────────────────

  get turns(): TimeSlicing {
    return this.#options.host.timeSlices;
  }

  get admissionMs(): number | undefined {
    const { host, partition, token } = this.#options;
    const isStarting = this.#isTentative && this.#currentDispatch === undefined;
    return isStarting ? 0 : host.findDrain(partition)?.admissionMsOf(token);
  }

  leaveToNextOwner(): boolean {
    const drain = this.#options.host.findDrain(this.partition);
    if (drain?.isOptional && drain.isSealed) this.activation.abort();
    return this.activation.hasEnded;
  }

  /** Adds the history steps and the outgoing events of a successful dispatch to the next commit. */
  acceptDispatch(): void {
    this.stored.isRestoring = false;
    if (this.#isTentative) return;
    this.record.history?.recordSuccess();
    this.record.acceptDispatch();
    if (!this.#viewedSteps?.length) return;
    const steps = this.#viewedSteps.splice(0);
    const viewer = this.#options.host.world.viewerOf?.(this.id);
    viewer?.onSteps(this.whenCommitted().then(() => ({ steps, version: this.record.version })));
  }

  discardDispatch(): void {
    this.record.discardDispatch();
    this.#viewedSteps?.splice(0);
    this.record.history?.recordFailure();
  }

  onReceived(event: AnyEventObject): void {
    this.record.history?.onReceived(event);
  }

  emit(events: readonly AnyEventObject[]): void {
    this.record.emit(events);
  }

  /**
   * Stores the final state. An unstorable output is dropped and reported, so that the workflow does not run again.
   * @param reservedBytes the space to leave for the rest of the record
   * @throws if the context cannot be stored, or the emitted events do not fit beside the final state
   */
  storeResult(view: MachineView, reservedBytes = 0): void {
    const { host, id, partition } = this.#options;
    const atMs = partition.clock.now();
    this.#keepsResultUntilMs = Number.POSITIVE_INFINITY;
    this.#hasNewResult = true;
    const retention = retentionOf({ atMs }, host.settings.keepMs, atMs);
    const state = finalStateOf(host.definition, view);
    const limit = recordLimitOf(host.world) - reservedBytes;
    const { key, newEmittedBytes } = this.record;
    let encoded: unknown;
    let bytes = 0;
    const error = storeWithFallbacks([state, withoutOutput(state)], (candidate) => {
      const { value, bytesMax } = encodeWithSizeEstimate(candidate, '', stateStartDepth);
      encoded = value;
      bytes = bytesMax + newEmittedBytes > limit ? encodeCbor(value).length : bytesMax;
      if (bytes > limit) throw new StateTooLargeError(key, { bytes, limit });
    });
    // An output that fits by itself must not be dropped to make space for emitted events.
    if (bytes + newEmittedBytes > limit) throw new StateTooLargeError(key, { bytes: bytes + newEmittedBytes, limit });
    this.stored.finish(Object.assign(encoded as VisibleState, versionOf(host.definition), retention));
    if (error === undefined) return;
    host.world.log.error('output_not_stored', { unit: id, why: errorText(error) });
    this.eventFailed(internalEnvelope(lostOutputEvent(error)), { reason: 'crashed', error: errorText(error) });
  }

  whenCommitted(): Promise<unknown> {
    return this.#options.activation.whenCommitted();
  }

  addDeadLetter(letter: Omit<FailedEvent, 'id'>): void {
    this.#options.activation.addDeadLetter(this.record, letter);
  }

  hasSpaceForDeadLetter(): boolean {
    return !this.record.letters.isFull;
  }
}
