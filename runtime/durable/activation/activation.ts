/**
 * The activation loop, which keyed actors, durable jobs and singletons share. An activation is one period in which this
 * process runs an actor. It loads the record, dispatches events, commits the record, acknowledges the events and then
 * flushes the outbox. Everything that arrives during one commit shares the next one.
 *
 * The loop awaits only what is really asynchronous. With a synchronous write and an inline machine, an event is
 * therefore durable when `handle` returns, as it is for a singleton in memory or on a fast disk.
 *
 * Terms: the *record* is everything that is stored for one actor (actorRecord.ts). An *operation* is one item in the
 * loop's queue, such as a batch of events, and a *round* is the group of operations that share one commit. *Crash
 * marks* identify events that may be killing the process (quarantine.ts). A *remnant* is the record of a deleted actor,
 * which stays until its outbox is empty and no retry can arrive. The deduplication entries that recognise such retries
 * are called *evidence*.
 *
 * To follow an event, start at `handle`, with which keyedActor.ts or singletonActor.ts queues its batch. `#loop` runs
 * `#handleBatch`, which recognises retries, and `#dispatchAll`, which passes each envelope to the runner. `#beginCommit`
 * stores the result. The sender then gets its reply, or the server acknowledges the commit to it directly (`waiter`).
 */
import type { AnyEventObject } from 'xstate';
import { randomId } from '../../../protocol/bytes.ts';
import type { CommitWaiter, Ownership } from '../../../storage/actorStorage.ts';
import { type Deferred, deferred } from '../../../timing/promises.ts';
import { delay } from '../../../timing/waiting.ts';
import { runInEmptyContext } from '../../base/asyncContext.ts';
import type { AnyDefinition } from '../../core/definition/define.ts';
import { hasEventType } from '../../core/definition/machineNames.ts';
import { crashFields, StateTooLargeError, UnitStateError } from '../../core/errors.ts';
import type { DispatchResult } from '../../core/instance/dispatch.ts';
import type { Executions } from '../../core/machine/executions.ts';
import { exposeCaller } from '../../core/messaging/caller.ts';
import type { FailedEvent } from '../../core/messaging/deadLetterQueue.ts';
import {
  type Envelope,
  type EventFailure,
  type EventOutcome,
  failed,
  handled,
  ignored,
  isHandled,
} from '../../core/messaging/envelope.ts';
import type { EventResult } from '../../core/messaging/keyedActors.ts';
import type { ActorRouter } from '../../core/messaging/recipient.ts';
import type { World } from '../../world/world.ts';
import type { RecordSnapshot } from '../record.ts';
import type { ActorRecord, PendingRecord, RecordOptions } from './actorRecord.ts';
import { type Awaitable, andThen, forEachSequentially } from './awaitable.ts';
import { envelopeOf, eventIdOf, type ReceivedBatch, toOwnLetter } from './batch.ts';
import { type DeadLetterStore, internalTypePattern } from './deadLetters.ts';
import { DelayedCommit, isRefusedWrite } from './delayedCommit.ts';
import { isAbsentOrInitial } from './earlyEvents.ts';
import { type Failure, failureOf, isStoredReason } from './failedEvents.ts';
import { commitWaiterOf, type Operation, runOperation, settleOperation } from './operation.ts';
import { PoisonGuard } from './poisonGuard.ts';
import type { PoisonMessageIsolator } from './quarantine.ts';
import type { SenderSweep } from './senderSweep.ts';
import type { TimeSlices } from './timeSlices.ts';
import type { WaitMonitor } from './waitMonitor.ts';

/** The result of a dispatch, with the reply and the resulting state if the sender has asked for them. */
export interface RunnerResult extends DispatchResult {
  readonly result?: EventResult | undefined;
}

/** Runs the user's machine for an activation. */
export interface Runner {
  /** The actor's current record. Do not cache it: deleting the actor replaces it with a new record. */
  readonly record: ActorRecord;
  /** When the machine must run again without an event from outside, in Unix milliseconds. */
  readonly dueMs: number | undefined;
  /** Starts the machine if necessary, so that a failure of the start is not blamed on the first event. */
  prepare(batch: ReceivedBatch): Awaitable<void>;
  /**
   * Dispatches one event to the machine. `deliveryId` differs from the envelope's id only for a resent dead letter.
   * @throws if the machine did not start handling the event, in which case the sender must retry it
   */
  dispatch(envelope: Envelope, deliveryId: string, wantsResult: boolean): Awaitable<RunnerResult>;
  /** Deletes a finished actor whose retention has ended. It is called before each round. */
  expireIfDue?(): void;
  pause?(): void;
  resume?(): void;
  stop(): void;
  kill(): void;
}

/** The services that all activations of one actor definition share. */
export interface ActivationHost {
  readonly world: Pick<World, 'log' | 'metrics' | 'random' | 'tracing'>;
  readonly name: string;
  readonly definition: AnyDefinition;
  readonly router: ActorRouter;
  readonly deadLetters: DeadLetterStore;
  /** Runs suspected poison messages in isolation. */
  readonly poisonIsolator: PoisonMessageIsolator;
  /** Finds the deduplication entries that are no longer needed. */
  readonly senderSweep: SenderSweep;
  /** Reports events that are held up for a long time, for example by a full store. */
  readonly waits: WaitMonitor;
  /** Keeps bulk work from blocking the event loop. */
  readonly timeSlices: TimeSlices;
  /** Tells the supervisor that an event was not handled. */
  readonly reportUndelivered: (failure: EventFailure & Pick<Envelope, 'event'>, key: string) => void;
}

export interface CommitDetails {
  /** When the actor must next be activated, in Unix milliseconds. */
  readonly dueMs: number | undefined;
  /** The remote sender to which the server should also acknowledge the commit. */
  readonly waiter?: CommitWaiter | undefined;
}

export interface ActivationOptions<R extends Runner> {
  readonly host: ActivationHost;
  readonly id: string;
  /** The actor's key, escaped for use in subjects and store keys. */
  readonly token: string;
  /** This process's right to run the actor, such as the lease of a singleton. */
  readonly ownership: Ownership;
  /** Whether each round waits for a time slice. A singleton is only one actor, and need not. */
  readonly takesTurns?: boolean;
  /** Reads the record, and returns the runner for it. */
  readonly load: () => Awaitable<R>;
  /** @throws StateTooLargeError synchronously, before anything is written */
  readonly write: (pending: PendingRecord<RecordSnapshot>, details: CommitDetails) => Awaitable<void>;
  /** Called when loading or committing has failed, and the activation has therefore ended. */
  readonly onFailure: (error: unknown) => void;
  /** Called when the store has refused a commit, which will be repeated. */
  readonly onDelayed: (error: unknown) => void;
  /** Called when the queue is empty and everything is committed. */
  readonly onSettled?: () => void;
}

export interface HandleOptions<R, T> {
  /** Computes the reply from the outcomes, before any later event can change the state. */
  readonly reply: (outcomes: readonly EventOutcome[], runner: R | undefined, error?: StateTooLargeError) => T;
  /** Returns the remote sender to which the server should also acknowledge the commit. */
  readonly waiter?: ((reply: T) => CommitWaiter) | undefined;
}

export class Activation<R extends Runner> {
  /** Runs the actor's machine. Undefined until the record has been loaded. */
  runner: R | undefined;
  /** The running tasks, which outlive a crash of the machine and a reload of the record. */
  executions: Executions | undefined;
  readonly poisonGuard: PoisonGuard;
  readonly #options: ActivationOptions<R>;
  readonly #operations: Operation<R>[] = [];
  /** The operations that share the commit in progress. */
  #round: readonly Operation<R>[] = [];
  #phase: 'idle' | 'busy' | 'ended' = 'idle';
  /** Set while the activation is paused because its ownership is in doubt. Resolves when it resumes or ends. */
  #pauseEnded: Deferred<void> | undefined;
  /** Whether the activation has ended with everything committed. */
  #isPassivated = false;
  /** The record of an oversized commit, until the stored one has been loaded again. */
  #rolledBackRecord: ActorRecord | undefined;
  #delayedCommit: DelayedCommit | undefined;
  #isDraining = false;
  #oversizedBatchCount = 0;
  /** The actor's key, which is known once the record has been loaded. */
  #key = '';

  constructor(options: ActivationOptions<R>) {
    this.#options = options;
    this.poisonGuard = new PoisonGuard(options);
  }

  get hasEnded(): boolean {
    return this.#phase === 'ended';
  }

  /** Whether the loop is idle and not paused, and everything that the actor has done is committed. */
  get isSettled(): boolean {
    return (
      this.#phase === 'idle' &&
      this.#pauseEnded === undefined &&
      this.runner?.record.isChanged !== true &&
      this.runner?.record.letters.firstAttempt === undefined
    );
  }

  /** Whether the state in memory is waiting for a store that has refused it, or has refused its dead letter. */
  get isCommitDelayed(): boolean {
    return this.#delayedCommit !== undefined || this.runner?.record.letters.isDelayingCommit === true;
  }

  /** Resolves when the running retry of a delayed commit has ended. `abort` cannot cancel that write. */
  get delayedCommitAttempt(): Promise<void> | undefined {
    return this.#delayedCommit?.attempt;
  }

  /** Returns the options that connect a record to this activation. */
  recordOptions(key: string): RecordOptions {
    const { id, token, host, ownership } = this.#options;
    const { router, waits, senderSweep, deadLetters, timeSlices } = host;
    const { clock, fence } = ownership;
    const { random, tracing } = host.world;
    const maySend = (): boolean => !this.hasEnded && ownership.isHeld;
    // Defer the commit until the running code has returned, because an effect may be halfway through a series of
    // writes.
    const onChange = (): void => {
      // If the loop is already running, it commits this change before it goes idle, so no flush is needed.
      if (this.#phase === 'idle') clock.soon(() => this.flush());
    };
    return {
      id,
      key,
      ownership,
      onChange,
      senderSweep,
      findRolledBack: () => this.#rolledBackRecord,
      outbox: { clock, random, tracing, router, maySend, fence, waits, timeSlices },
      letters: {
        clock,
        waits,
        onChange,
        store: (letters) => deadLetters.storeIfSpace(token, letters),
        onDropped: () => deadLetters.reportEvicted(),
      },
    };
  }

  /** Runs a function between two dispatches, and resolves with its result once everything up to then is committed. */
  execute<T>(run: (runner: R) => Awaitable<T>): Promise<T> {
    return new Promise<T>((resolve, reject) => this.#enqueue({ run, resolve, reject } as Operation<R>));
  }

  /** Like `execute`, for the actor's own work, which cannot be retried and so waits for a store that is full. */
  executeForActor(run: (runner: R) => Awaitable<unknown>): Promise<unknown> {
    return new Promise((resolve, reject) => this.#enqueue({ run, resolve, reject, source: 'actor' }));
  }

  /** Resolves once everything up to now is committed. */
  whenCommitted(): Promise<unknown> {
    return this.#isPassivated ? Promise.resolve() : this.executeForActor(() => undefined);
  }

  /** Queues an operation. While a commit is delayed, only the actor's own are accepted, because it cannot retry. */
  #enqueue(operation: Operation<R>): void {
    if (this.hasEnded) operation.reject(this.#actorMovedError);
    else if (this.#delayedCommit !== undefined && operation.source !== 'actor')
      operation.reject(this.#delayedCommit.error);
    else this.#operations.push(operation);
    this.flush();
  }

  /** Commits pending changes, unless the loop is already running and will do so. */
  flush(): void {
    if (this.#phase === 'idle') void runInEmptyContext(() => this.#loop());
  }

  /** Dispatches the events that have not been handled before, and resolves once their effect is committed. */
  handle<T>(batch: ReceivedBatch, { reply, waiter }: HandleOptions<R, T>): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      const failures: Failure[] = [];
      const run = (runner: R) =>
        andThen(this.#handleBatch(runner, batch, failures), (outcomes) => reply(outcomes, runner));
      const fail = (error: unknown): void => {
        if (!(error instanceof StateTooLargeError) || batch.isDivisible === true) reject(error);
        else {
          this.#oversizedBatchCount++;
          const failing = this.#failOversizedBatch(batch, failures, error).finally(() => this.#onOversizedBatchEnded());
          resolve(failing.then((outcomes) => reply(outcomes, undefined, error)));
        }
      };
      const source = batch.origins === undefined ? 'caller' : 'outbox';
      this.#enqueue({ run, resolve, reject: fail, waiter, source } as Operation<R>);
    });
  }

  /**
   * Turns events into dead letters that do not fit into the record, or whose effect does not. The letters go straight
   * to the queue. Their ids are committed first, so that a retry cannot succeed beside a stored letter.
   * @param dispatchFailures the dead letters of the events that have failed by themselves
   */
  async #failOversizedBatch(
    batch: ReceivedBatch,
    dispatchFailures: readonly Failure[],
    error: StateTooLargeError,
  ): Promise<readonly EventOutcome[]> {
    const { host, id, token } = this.#options;
    const tooLarge = { outcome: failed('crashed'), error: error.message };
    const letters = batch.events.flatMap(
      (_, index) =>
        dispatchFailures.find((letter) => letter.id === eventIdOf(batch, index)) ??
        failureOf(host.definition, batch, index, tooLarge) ??
        [],
    );
    const outcomes = letters.map(({ reason }) =>
      failed(reason, dispatchFailures.length === 0 ? error.code : undefined),
    );
    if (dispatchFailures.length === 0) {
      host.world.log.error('actor_crashed', { unit: id, ...crashFields(error) });
      host.world.log.warn('actor_not_stored', { unit: id, reason: error.message });
      for (const letter of letters) host.reportUndelivered({ ...letter, isStored: true }, this.#key);
    }
    if (batch.role.isStoredLetter) return outcomes;
    const key = this.#key;
    await this.#executeIfSpace(({ record }) => {
      for (const letter of letters) record.heldFailures.commit(Object.assign(letter, { life: record.reserveLife() }));
    });
    if (letters.some(({ eviction }) => eviction === undefined || eviction === 'early'))
      await host.deadLetters.addOrThrow(token, key, letters);
    else await host.deadLetters.add(token, key, letters);
    await this.#executeIfSpace(({ record }) => {
      for (const letter of letters) record.heldFailures.release(letter.id);
      record.keepEvidenceOf(batch);
      if (record.findOutcomes(batch) === undefined) this.#recordOutcomes(record, batch, outcomes, undefined);
    });
    return outcomes;
  }

  /** Whether a batch is between the commits of `#failOversizedBatch`. Its sender would repeat it after a passivation. */
  get hasOversizedBatch(): boolean {
    return this.#oversizedBatchCount > 0;
  }

  #onOversizedBatchEnded(): void {
    this.#oversizedBatchCount--;
    if (this.isSettled && !this.hasEnded) this.#options.onSettled?.();
  }

  /** Like `execute`, but does nothing if the record has no space left at all, because the actor would stall forever. */
  async #executeIfSpace(run: (runner: R) => void): Promise<void> {
    const runWithRequests = (runner: R) => andThen(runner.record.requests.load(), () => run(runner));
    await new Promise((resolve, reject) => {
      const fail = (error: unknown) => (error instanceof StateTooLargeError ? resolve(undefined) : reject(error));
      this.#enqueue({ run: runWithRequests, resolve, reject: fail, source: 'caller' });
    });
  }

  /** Loads the record if necessary, and then runs and commits one round after another until nothing is left to do. */
  async #loop(): Promise<void> {
    this.#phase = 'busy';
    const timeSlices = this.#options.takesTurns === true ? this.timeSlices : undefined;
    try {
      for (let isLoading = false; !this.hasEnded && (this.#operations.length > 0 || this.runner?.record.isChanged); ) {
        // A loaded actor does not queue again, or a burst would load all its actors before any of them could leave.
        const slice: Promise<void> | undefined = isLoading ? timeSlices?.resume() : timeSlices?.enter();
        if (slice !== undefined) await slice;
        if (this.hasEnded) break;
        isLoading = this.runner === undefined;
        if (this.runner === undefined) {
          const loaded = this.#options.load();
          this.#attachRunner(loaded instanceof Promise ? await loaded : loaded);
          continue;
        }
        const operationsInCommit = this.#operations[0]?.needsOwnCommit ? 1 : this.#operations.length;
        const round = this.#operations.splice(0, operationsInCommit);
        this.#round = round;
        const { runner } = this;
        try {
          const running = this.#runRound(runner, round);
          if (running instanceof Promise) await running;
          // The activation may be paused again while it waits.
          for (let wait = this.#whenCommittable(runner); wait instanceof Promise; wait = this.#whenCommittable(runner))
            await wait;
          const pendingWrite = this.#beginCommit(runner, round);
          this.executions?.onCommitting();
          if (pendingWrite instanceof Promise) await pendingWrite;
          const historyWrite = pendingWrite === false ? undefined : runner.record.onCommitted();
          if (historyWrite !== undefined) await historyWrite;
          const { firstAttempt } = runner.record.letters;
          if (firstAttempt !== undefined) await firstAttempt;
          for (const operation of round) settleOperation(operation);
        } catch (error) {
          // Yield once, so that the failure is handled after the sender's call has returned, even with a synchronous
          // store.
          await undefined;
          this.#reloadIfTooLarge(round, error);
        }
        this.#round = [];
        this.poisonGuard.releaseLock();
      }
    } catch (error) {
      for (const { reject } of this.#round) reject(error);
      // An activation that ended while it waited for the lock has acquired it since, and `abort` would not release it.
      this.poisonGuard.releaseLock();
      // The queued operations did not cause the record to be too large, so give them the default error, which makes
      // their senders retry.
      this.abort(error instanceof StateTooLargeError ? undefined : error);
      this.#options.onFailure(error);
    }
    if (this.hasEnded) return;
    this.#phase = 'idle';
    this.#options.onSettled?.();
  }

  /** Starts using a loaded runner, and delivers the outbox events and dead letters that its record still holds. */
  #attachRunner(runner: R): void {
    this.runner = runner;
    this.#rolledBackRecord = undefined;
    this.#key = runner.record.key;
    if (this.hasEnded) this.#discard(runner);
    else runner.record.flush();
  }

  /** Waits while the activation is paused, and until what does not fit into the record is stored elsewhere. */
  #whenCommittable({ record }: R): Awaitable<void> {
    return this.#whenActive() ?? record.whenCommittable();
  }

  /** Runs the operations that share a commit, in order. Their callers get the results only after that commit. */
  #runRound(runner: R, round: readonly Operation<R>[]): Awaitable<void> {
    runner.expireIfDue?.();
    runner.record.expireRequests();
    return forEachSequentially(round, (operation) =>
      andThen(this.#whenActive(), () => runOperation(operation, runner)),
    );
  }

  /**
   * Returns to the stored record after a round has made it too large. If the round had several operations, each gets a
   * commit of its own to find out which one is to blame.
   * @throws `error` if it has another cause, if no batch can be to blame, or if the activation has ended
   */
  #reloadIfTooLarge(round: readonly Operation<R>[], error: unknown): void {
    const [operation, secondOperation] = round;
    if (!(error instanceof StateTooLargeError) || operation === undefined || this.hasEnded) throw error;
    if (secondOperation === undefined && operation.source !== 'caller' && operation.source !== 'outbox') throw error;
    this.executions?.rollBackCommit();
    this.runner?.kill();
    this.#rolledBackRecord = this.runner?.record;
    this.#rolledBackRecord?.rollBack();
    this.runner = undefined;
    // Running tasks need the record to be loaded again. A failure to do so is reported through `onFailure`.
    if (this.executions?.isEmpty === false) this.whenCommitted().catch(() => undefined);
    if (secondOperation === undefined) operation.reject(error);
    else this.#operations.unshift(...round.map((operation) => ({ ...operation, needsOwnCommit: true })));
  }

  /** Starts writing the record. Returns false if it has no changes to write. */
  #beginCommit(runner: R, round: readonly Operation<R>[]): Awaitable<void> | false {
    const { record } = runner;
    if (!record.isChanged) return false;
    const pending = record.beginCommit();
    if (pending === undefined) return false;
    // A reply that overtakes the commit would also overtake the dead letters' move to the queue.
    const waiter = record.letters.isEmpty ? commitWaiterOf(round) : undefined;
    const details = { dueMs: pending.record && this.dueMsOf(runner), waiter };
    const written = this.#write(record, pending, details);
    // A deletion is not repeated here, because its caller may first have to free space.
    if (!(written instanceof Promise) || pending.erases || pending.record === undefined) return written;
    const writeAgain = () => andThen(this.#whenActive(), () => this.#write(record, pending, { dueMs: details.dueMs }));
    return written.catch((error: unknown) => this.#delayCommit(error, writeAgain));
  }

  #write(record: ActorRecord, pending: PendingRecord<RecordSnapshot>, details: CommitDetails): Awaitable<void> {
    try {
      return this.#options.write(pending, details);
    } catch (error) {
      // If the record is too large, omit its history steps and write it again. The state takes priority over the
      // history.
      if (!(error instanceof StateTooLargeError) || record.history?.omitSteps() !== true) throw error;
      return this.#options.write(Object.assign(pending, { record: record.snapshot() }), details);
    }
  }

  /** Repeats a write that the store has refused, and rejects batches meanwhile. Any other error is rethrown. */
  async #delayCommit(error: unknown, write: () => Awaitable<void>): Promise<void> {
    const round = this.#round;
    const { host, ownership, onDelayed } = this.#options;
    if (!isRefusedWrite(error) || this.hasEnded || this.#isDraining) throw error;
    onDelayed(error);
    this.#delayedCommit = new DelayedCommit(error, ownership.clock, host.waits);
    for (const operation of round) if (operation.source !== 'actor') operation.reject(error);
    for (const operation of this.#operations.splice(0)) this.#enqueue(operation);
    try {
      await this.#delayedCommit.run(round, write);
    } finally {
      this.#delayedCommit = undefined;
    }
  }

  /**
   * Returns the stored outcomes if the batch is a retry, and otherwise dispatches its events.
   * @param failures receives the events' dead letters
   */
  #handleBatch(runner: R, batch: ReceivedBatch, failures: Failure[]): Awaitable<readonly EventOutcome[]> {
    const { record } = runner;
    const { sender, sequence } = batch;
    const pendingLoad = batch.role.isRequest ? record.requests.load() : undefined;
    if (pendingLoad !== undefined)
      return pendingLoad.then(() => this.#whenActive()).then(() => this.#handleBatch(runner, batch, failures));
    if (sequence !== undefined && !record.batches.isInOrder(sequence))
      throw new UnitStateError(this.#options.id, 'has not received the previous request yet');
    const storedOutcomes = record.findOutcomes(batch);
    if (storedOutcomes !== undefined) {
      const isReused = batch.fingerprint !== undefined && record.isRequestIdReused(sender, batch.fingerprint);
      const outcome = isReused ? failed('invalid') : (storedOutcomes[0] ?? ignored);
      if (sequence !== undefined) record.batches.addRequest(sequence, outcome, record.findResults(batch)[0]?.reply);
      return storedOutcomes;
    }
    if (batch.role.isRequest && !record.admitRequest(batch)) {
      const isStored = batch.role.isStoredLetter;
      for (const event of batch.events)
        this.#options.host.reportUndelivered({ event, reason: 'overflow', isStored }, record.key);
      return [failed('overflow')];
    }
    if (batch.role.isStoredLetter) record.letters.retrySoon();
    const { tracing } = this.#options.host.world;
    const { traces } = batch;
    // Anything that the machine invokes at its start belongs to the trace of this batch.
    const preparation =
      tracing && traces ? tracing.within(traces[0], () => runner.prepare(batch)) : runner.prepare(batch);
    return andThen(preparation, () => this.#dispatchAll(runner, batch, failures));
  }

  /** Dispatches one event of a batch, inside a trace span if the batch is traced. */
  #dispatchTraced(
    runner: R,
    envelope: Envelope,
    id: string,
    batch: ReceivedBatch,
    index: number,
  ): Awaitable<RunnerResult> {
    const { name, world } = this.#options.host;
    const { tracing } = world;
    const { traces } = batch;
    if (tracing === undefined || traces === undefined) return runner.dispatch(envelope, id, needsResults(batch));
    const run = () =>
      andThen(runner.dispatch(envelope, id, needsResults(batch)), (result) => {
        const { reason } = result.outcome;
        if (reason !== undefined && reason !== 'stopped') tracing.fail?.(reason);
        return result;
      });
    return tracing.within(traces[index], () => tracing.dispatch(name, envelope.event.type, run));
  }

  /** Dispatches the batch's events, except duplicates from an outbox, and records their outcomes and dead letters. */
  #dispatchAll(runner: R, batch: ReceivedBatch, failures: Failure[]): Awaitable<readonly EventOutcome[]> {
    const { record } = runner;
    // Only a batch from an outbox has `origins`, which identify its events. `fences` holds the senders' fencing tokens.
    const { events, origins = [], fences = {} } = batch;
    const deduplication = origins.length === 0 ? undefined : record.origins;
    deduplication?.checkFences(fences);
    const isNew = deduplication?.checkWhichAreNew(origins) ?? [];
    const checkpoint = this.poisonGuard.suspects(batch, isNew) ? this.checkpoint(runner) : undefined;
    const commitMarks = checkpoint && (() => this.commitCrashMarks(runner.record, checkpoint));
    const outcomes = events.map(() => handled);
    const results = needsResults(batch) ? events.map((): EventResult => ({})) : undefined;
    /** The index of the event that has to stay with its sender, together with all later ones. */
    let heldIndex: number | undefined;
    const allDispatched = forEachSequentially(events, (event, index) => {
      if (isNew[index] === false || heldIndex !== undefined) return;
      const id = eventIdOf(batch, index);
      const envelope = envelopeOf(batch, index, id);
      const run = () => this.#dispatchTraced(runner, envelope, id, batch, index);
      const attempt: Awaitable<RunnerResult> =
        record.heldFailures.find(id) ??
        (commitMarks === undefined ? run() : this.poisonGuard.dispatch(record, event, id, commitMarks, run));
      return andThen(attempt, (dispatch) => {
        // If the activation was aborted during the dispatch, the event is not to blame for the killed machine. Fail the
        // batch, so that the sender retries it with the next activation.
        if (this.hasEnded) throw this.#actorMovedError;
        batch.onDispatched?.(dispatch);
        if (isHandled(dispatch.outcome) && envelope.isResent) record.letters.discardResent(id);
        if (results !== undefined && dispatch.result !== undefined) results[index] = dispatch.result;
        if (isHandled(dispatch.outcome)) return;
        const outcome = this.#recordFailure(record, batch, index, dispatch, failures);
        if (outcome === undefined) heldIndex = index;
        else outcomes[index] = outcome;
      });
    });
    return andThen(allDispatched, () => {
      this.poisonGuard.onBatchCompleted();
      if (heldIndex === undefined) return this.#recordOutcomes(record, batch, outcomes, results);
      if (isNew.slice(0, heldIndex).includes(true)) {
        deduplication?.recordHandled(origins.slice(0, heldIndex), [], fences);
        record.exists ||= outcomes.slice(0, heldIndex).some(isHandled);
        record.keepEvidenceOf(batch);
      }
      throw new UnitStateError(this.#options.id, 'cannot store its dead letters');
    });
  }

  /**
   * Reports an event that was not handled, and adds its dead letter to the next commit. Returns the event's outcome, or
   * undefined if it has to stay with its sender, because there is no space for a letter that may not be evicted.
   */
  #recordFailure(
    record: ActorRecord,
    batch: ReceivedBatch,
    index: number,
    result: DispatchResult,
    failures: Failure[],
  ): EventOutcome | undefined {
    const { host } = this.#options;
    const mayBeEarly = result.outcome.type === 'ignored' && batch.origins !== undefined && batch.isPlainSend !== true;
    const isEarly = mayBeEarly && isAbsentOrInitial(record, host.definition.machine);
    const failure = failureOf(host.definition, batch, index, result, isEarly);
    // An early event has had no effect, so it is dispatched again, and may then be handled.
    if (failure?.eviction === 'early' && record.letters.isFull) return undefined;
    if (failure !== undefined && failure.eviction === undefined && record.letters.isFull) {
      record.heldFailures.hold(failure);
      return undefined;
    }
    const outcome = failure === undefined ? result.outcome : failed(failure.reason, result.outcome.code);
    const event = batch.events[index] as AnyEventObject;
    const isStored = failure !== undefined || batch.role.isStoredLetter;
    // An outbox event has no dead letter only if it is harmless, such as the cancellation of a job that has ended.
    const isExpected = failure === undefined ? batch.origins !== undefined : failure.isExpected === true;
    if (outcome.type === 'failed' && !isExpected)
      host.reportUndelivered({ event, reason: outcome.reason, stack: failure?.stack, isStored }, record.key);
    if (failure === undefined) return outcome;
    if (result.outcome.type === 'ignored' && !hasEventType(host.definition.machine, event.type))
      host.world.log.warn('outbox_event_ignored', { unit: this.#options.id, event: event.type });
    failures.push(failure);
    record.heldFailures.release(failure.id);
    record.keepEvidenceOf(batch);
    if (!batch.role.isStoredLetter)
      for (const letter of host.deadLetters.encode(record.key, [{ ...failure, life: record.reserveLife() }]))
        record.letters.add(letter);
    return outcome;
  }

  /** Adds what became of a batch to the deduplication tables, and returns its outcomes. */
  #recordOutcomes(
    record: ActorRecord,
    batch: ReceivedBatch,
    outcomes: readonly EventOutcome[],
    results: readonly EventResult[] | undefined,
  ): readonly EventOutcome[] {
    const { host, id } = this.#options;
    // `settled` lists earlier outbox events that will never be resent.
    const { sequence, origins = [], settled = [], fences } = batch;
    if (origins.length > 0)
      record.origins.recordHandled(origins, settled.concat(host.senderSweep.takeSettled(id, record.origins)), fences);
    if (sequence !== undefined) record.batches.addRequest(sequence, outcomes[0] ?? ignored, results?.[0]?.reply);
    // Do not record a resent dead letter that failed again, or the next resend would be dropped as a duplicate.
    if (!batch.role.isStoredLetter || isHandled(outcomes[0])) record.recordBatch(batch, outcomes, results);
    return outcomes;
  }

  /**
   * Returns when the actor must next be activated: at once if it has events to deliver, and otherwise for its machine,
   * or to delete its remnant or its archived requests.
   */
  dueMsOf({ record, dueMs }: R): number | undefined {
    if (record.unreadableReason !== undefined) return undefined;
    if (record.hasUndelivered) return 0;
    if (dueMs !== undefined || !record.isRemnant || record.crashMarks.hasSuspects)
      return record.withRequestExpiry(dueMs);
    return record.withRequestExpiry(this.#options.ownership.clock.now() + record.evidenceNeededForMs);
  }

  /**
   * Takes a snapshot of the record. Call it between batches, when the state and the deduplication tables are
   * consistent.
   */
  checkpoint(runner: R): Checkpoint {
    const { record } = runner;
    return {
      snapshot: { ...record.snapshot(), senders: record.batches.copySenders() },
      // A record with crash marks is kept, so the time at which a remnant would be deleted does not apply.
      dueMs: record.isRemnant && !record.hasUndelivered ? runner.dueMs : this.dueMsOf(runner),
    };
  }

  /**
   * Commits the checkpoint plus the current crash marks, and no other changes. Only an operation in this activation's
   * queue may call it.
   */
  async commitCrashMarks(record: ActorRecord, { snapshot, dueMs }: Checkpoint): Promise<void> {
    try {
      await this.#whenActive();
      // Include pending page deletions. If the actor was just deleted, the pages of its request table would otherwise
      // be orphaned.
      const pages = record.requests.takePageChanges();
      const pending = { record: record.withCrashMarks(snapshot), erases: false, pages };
      const write = () => this.#options.write(pending, { dueMs });
      await Promise.resolve(write()).catch((error: unknown) =>
        this.#delayCommit(error, () => andThen(this.#whenActive(), write)),
      );
      await this.#whenActive();
    } catch (error) {
      if (this.hasEnded) throw error;
      // Part of a batch may have been dispatched, so the state in memory must never be committed.
      this.abort();
      this.#options.onFailure(error);
      throw this.#actorMovedError;
    }
  }

  /** See `ActivationServices`. */
  beforeJobResult(path: string): Promise<void> | undefined {
    const event = this.poisonGuard.suspectedJobWaits?.get(path);
    if (event === undefined) return undefined;
    this.poisonGuard.suspectedJobWaits?.delete(path);
    const marked = deferred<void>();
    const deliver = async (): Promise<DispatchResult> => {
      marked.resolve();
      // The result reaches the machine within a few microtasks.
      await delay(this.#options.ownership.clock, 0);
      return { outcome: handled };
    };
    const run = (runner: R) => {
      const checkpoint = this.checkpoint(runner);
      const commitMarks = () => this.commitCrashMarks(runner.record, checkpoint);
      return this.poisonGuard.dispatch(runner.record, event, path, commitMarks, deliver);
    };
    // A rejection means that the activation has ended, which reports its own failure and stops the machine.
    this.executeForActor(run).then(
      () => marked.resolve(),
      () => {},
    );
    return marked.promise;
  }

  /** Reports work of the actor itself that has failed, such as a task or a timer, and stores its dead letter. */
  addOwnDeadLetter(record: ActorRecord, envelope: Envelope, failure: EventFailure): void {
    const letter = toOwnLetter(envelope, failure);
    const isStored = isStoredReason(failure.reason);
    this.#options.host.reportUndelivered({ ...letter, isStored }, record.key);
    if (isStored) this.addDeadLetter(record, letter);
  }

  /** Stores the dead letters of the events that were still deferred when the actor finished. */
  addUnhandledEvents(record: ActorRecord, envelopes: readonly Envelope[]): void {
    for (const { event } of envelopes) {
      this.#options.host.reportUndelivered({ event, reason: 'stopped', isStored: true }, record.key);
      this.addDeadLetter(record, { event: exposeCaller(event), reason: 'stopped', eviction: 'first' });
    }
  }

  /** Adds a dead letter to the next commit, for an event that has no sender who would deliver it again. */
  addDeadLetter(record: ActorRecord, failure: Omit<FailedEvent, 'id'>): void {
    const { deadLetters, world } = this.#options.host;
    const { type } = failure.event;
    const life = record.reserveLife();
    for (const letter of deadLetters.encode(record.key, [{ ...failure, life, id: randomId(world.random) }])) {
      if (!record.hasSpaceForLetter(letter.data.length)) record.letters.addAhead(letter);
      else record.letters.add(letter, internalTypePattern.test(type) ? type : undefined);
    }
  }

  /** Starts nothing new while ownership is in doubt. Running tasks continue, and their results wait. */
  pause(): void {
    this.#pauseEnded ??= deferred();
    this.runner?.pause?.();
  }

  resume(): void {
    this.runner?.resume?.();
    this.runner?.record.flush();
    this.#pauseEnded?.resolve();
    this.#pauseEnded = undefined;
  }

  /** Waits while the activation is paused, and rejects if it has ended. */
  #whenActive(): Awaitable<void> {
    if (this.hasEnded) return Promise.reject(this.#actorMovedError);
    return this.#pauseEnded?.promise.then(() => this.#whenActive());
  }

  nextTurn(): Awaitable<void> {
    return andThen(this.timeSlices.resume(), () => this.#whenActive());
  }

  get timeSlices(): TimeSlices {
    return this.#options.host.timeSlices;
  }

  /** Commits everything, and then ends the activation. */
  async drain(): Promise<void> {
    this.runner?.record.crashMarks.removeOwnCrashMarks();
    this.#isDraining = true;
    this.#delayedCommit?.cancel();
    // The rejection can be ignored: the failure has been reported through `onFailure`, and has ended the activation.
    while (!this.hasEnded && !this.isSettled) await this.whenCommitted().catch(() => undefined);
    this.passivate();
  }

  /** Ends the activation and stops its machine. The caller must ensure that all changes are committed. */
  passivate(): void {
    if (!this.#end()) return;
    this.#isPassivated = true;
    this.runner?.stop();
    this.endExecutions();
    this.runner?.record.close();
  }

  /** Ends the activation at once and discards what is not committed, because another process may run the actor. */
  abort(error: unknown = this.#actorMovedError): void {
    if (this.#end() && this.runner !== undefined) this.#discard(this.runner);
    this.endExecutions();
    for (const { reject } of this.#operations.splice(0)) reject(error);
  }

  /** Aborts the running tasks, and drops the reference to the last instance, which may hold a deleted state. */
  endExecutions(): void {
    void this.executions?.close();
    this.executions = undefined;
  }

  /** Marks the activation as ended. Returns false if it had already ended. */
  #end(): boolean {
    if (this.hasEnded) return false;
    this.#phase = 'ended';
    this.#delayedCommit?.cancel();
    this.#pauseEnded?.resolve();
    this.#rolledBackRecord?.close();
    this.poisonGuard.releaseLock();
    return true;
  }

  #discard(runner: R): void {
    runner.kill();
    runner.record.close();
  }

  get #actorMovedError(): Error {
    return new UnitStateError(this.#options.id, 'is no longer running in this process');
  }
}

/** A resent request needs its reply too, because its caller may retry it. */
const needsResults = (batch: ReceivedBatch): boolean =>
  batch.wantsResults === true || batch.role.originalRequest !== undefined;

/** A consistent copy of the record, with which crash marks can be committed in the middle of a batch. */
export interface Checkpoint {
  readonly snapshot: RecordSnapshot;
  readonly dueMs: number | undefined;
}
