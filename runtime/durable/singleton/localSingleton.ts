/**
 * Runs a singleton without NATS, as a supervised child. Its events come from the supervisor's mailbox (`deliverEnvelope`) and
 * from the transactional outboxes of other actors (`receive`). Its *record*, which is everything that is stored for it,
 * is a group of ordinary entries in the process's store, exactly where a plain durable actor keeps its state.
 *
 * One `LocalSingleton` is one *incarnation*: a run of the child from its start to its exit. It wraps a
 * `SingletonActor`, which dispatches the events to the machine and commits the record.
 */

import type { AnyEventObject } from 'xstate';
import { randomId } from '../../../protocol/bytes.ts';
import { errorText } from '../../../protocol/errors.ts';
import type { Ownership } from '../../../storage/actorStorage.ts';
import { LocalDeadLetterLog } from '../../../storage/embedded/deadLetterLog.ts';
import { isOwnKey, LocalSingletonStore, singletonNameOf } from '../../../storage/embedded/singletonStore.ts';
import { checksumBytes, valueBytesMax } from '../../../storage/entries.ts';
import { readBetweenCommits, writeAlone } from '../../../storage/queuedWrites.ts';
import { retry } from '../../../storage/retry.ts';
import type { QueuedWrite, Store } from '../../../storage/store.ts';
import { type ChildHandle, type ChildView, reportFailedEvent, returnEnvelopes } from '../../core/child/child.ts';
import type { DrainRequest } from '../../core/child/draining.ts';
import { StateTooLargeError, UnitStateError } from '../../core/errors.ts';
import { Instance } from '../../core/instance/instance.ts';
import type { MachineView } from '../../core/machine/view.ts';
import { type DeadLetterSource, toStoppedDeadLetter } from '../../core/messaging/deadLetterQueue.ts';
import {
  type Envelope,
  type EventOutcome,
  externalEnvelope,
  failed,
  isHandled,
  type ReportListener,
} from '../../core/messaging/envelope.ts';
import type { StoredEvent } from '../../core/messaging/recipient.ts';
import type { Observer } from '../../core/runtimeWorld.ts';
import { adoptState } from '../../core/state/adoptState.ts';
import { IsolatedChild } from '../../isolation/isolatedUnit.ts';
import { currentCarrier } from '../../observability/traceCarrier.ts';
import type { PendingRecord } from '../activation/actorRecord.ts';
import { type Awaitable, andThen } from '../activation/awaitable.ts';
import type { Batch } from '../activation/batch.ts';
import { DeadLetterStore } from '../activation/deadLetters.ts';
import { restoredSenderPrefix } from '../activation/deduplication.ts';
import { StorageMonitor } from '../openStorage.ts';
import { readCommittedState } from './committedView.ts';
import { SingletonActor, type SingletonSettings } from './singletonActor.ts';

/**
 * The process id for each store. Incarnations share it, so that a supervisor's restart is not mistaken for a process
 * crash.
 */
const processIds = new WeakMap<Store, string>();

export class LocalSingleton implements ChildHandle {
  readonly id: string;
  readonly deadLetters: DeadLetterSource;
  readonly startsSpans = true;
  acceptsCalls = true;
  readonly #settings: SingletonSettings;
  readonly #actor: SingletonActor;
  readonly #store: LocalSingletonStore;
  readonly #monitor: StorageMonitor;
  /** The sender of this incarnation's batches. It is part of their event ids, so it must be unique. */
  readonly #sender: string;
  #batchCount = 0;
  /** The mailbox events that have been taken but are not committed yet. */
  readonly #uncommittedEvents: Envelope[] = [];
  /**
   * The ids (origins) of received outbox events. Each is kept until it is *settled*: its sender has committed the
   * acknowledgement and will never resend it, so its deduplication entry can be dropped.
   */
  #receivedOrigins: readonly StoredEvent['origin'][] = [];
  /** `queued` means that a write is waiting for a shared commit, and `failing` that it is being retried. */
  #writePhase: 'idle' | 'queued' | 'failing' = 'idle';
  #isKilled = false;

  constructor(settings: SingletonSettings) {
    const { context, definition, hooks } = settings;
    const { id, world } = context;
    const { store, clock, random } = world;
    const name = singletonNameOf(id);
    this.id = id;
    this.#settings = settings;
    this.#store = new LocalSingletonStore(store, id);
    adoptState(context);
    this.#monitor = new StorageMonitor(world, id, definition.name);
    this.#sender = randomId(random);
    const processId = processIds.get(store) ?? this.#sender;
    processIds.set(store, processId);
    // Only one process can open a local store, so it always owns the actor, and every other process id is a dead one.
    const ownership: Ownership = {
      clock,
      processId,
      hasDied: (otherId) => otherId !== processId,
      isHeld: true,
      followsCrash: false,
    };
    const deadLetters = new DeadLetterStore(new LocalDeadLetterLog(store, name, world.clock), world, definition.name);
    this.deadLetters = {
      letters: deadLetters,
      definition,
      // If the actor ends first, the outcome is unknown (`away`), and the dead letter stays.
      post: (_token, _key, event, { sender = this.#sender, resent, onReport } = {}) =>
        this.#handle({ sender, number: 1, events: [event], resent }, onReport).catch(() => failed('away')),
    };
    this.#actor = new SingletonActor({
      ...settings,
      ownership,
      deadLetters,
      // A local store does not record how its last process ended.
      mayFollowDeath: true,
      read: () => ({ key: name, entries: this.#store.read(), senders: {} }),
      write: (pending) => this.#write(pending),
      createWorldOverrides: (recordStore) => ({
        store: createRoutedStore(id, recordStore, store),
        observerOf: (observedId) => this.#holdUntilCommitted(world.observerOf(observedId)),
      }),
      onStarted: () => hooks.started(),
      onEnding: () => hooks.ending?.(),
    });
  }

  /** Starts the actor, and arranges for its exit to be reported to the supervisor. */
  start(): void {
    const { context, hooks } = this.#settings;
    void this.#actor.ended.then(async (reason) => {
      // A kill cannot cancel a running commit. Wait for it and yield, so that the callbacks in `deliverEnvelope` remove the
      // events that were committed. The rest return to the mailbox.
      if (this.#uncommittedEvents.length > 0) {
        await context.world.store.commitQueue?.runningCommit;
        await new Promise<void>((resolve) => context.world.clock.soon(resolve));
      }
      this.deadLetters.letters.close();
      returnEnvelopes(hooks, this.#uncommittedEvents.splice(0));
      if (this.#actor.hasDeclinedToStart && hooks.ignored !== undefined) hooks.ignored();
      else hooks.exited(reason ?? { type: 'killed', signal: 'SIGKILL' });
    });
    this.#actor.start();
  }

  /** The inner child that runs the state machine. Undefined until it has been created. */
  get machine(): ChildHandle | undefined {
    return this.#actor.machine;
  }

  /** Returns the status that `isochron tree` shows, including anything for which events have been waiting long. */
  view(): ChildView {
    const { isolation } = this.#settings.limits;
    const view = this.machine?.view() ?? { mailbox: 0, isolation, pid: null };
    return { ...view, state: this.#actor.waits.describe(this.#actor.state) };
  }

  /** Returns the committed state. Unless the store is failing, it first waits for the events delivered so far. */
  look(): MachineView | Promise<MachineView> {
    if (this.#writePhase === 'failing') return this.#readStoredView();
    return andThen(this.#waitForUncommitted(), () => {
      // A thread or process can run ahead before it replies.
      const mayBeAhead =
        this.#writePhase !== 'idle' || this.#actor.record.isChanged || this.machine instanceof IsolatedChild;
      if (!mayBeAhead) return this.#readMachineView();
      // The machine may run ahead again as soon as this commit has ended, so the view is taken inside the next round.
      return this.#actor.activation.execute(() => this.#readMachineView()).catch(() => this.#readStoredView());
    });
  }

  #readMachineView(): Awaitable<MachineView> {
    const view = this.machine?.look?.();
    if (view === undefined) throw new UnitStateError(this.id, 'is not running');
    return view;
  }

  #readStoredView(): Awaitable<MachineView> {
    const { context, definition } = this.#settings;
    const { store } = context.world;
    return readBetweenCommits(store, () => {
      const { view } = readCommittedState(store, this.id, definition);
      if (view === undefined) throw new UnitStateError(this.id, 'cannot store its first state');
      return view;
    });
  }

  /** Waits for the events that have been taken from the mailbox, and for a restart. An exit ends the wait too. */
  #waitForUncommitted(): Awaitable<unknown> {
    if (this.#uncommittedEvents.length === 0 && !this.#actor.isRestarting) return undefined;
    // An empty batch queues behind them. It is rejected only if the actor has ended, which `start` reports.
    return this.#actor.handle(this.#createBatch()).catch(() => undefined);
  }

  watch(observer: Observer | undefined): void {
    const heldObserver = this.#holdUntilCommitted(observer);
    this.machine?.watch?.(heldObserver);
    // `look` does not show the state that is waiting for the store, so a new observer would otherwise never learn of it.
    const view = this.#writePhase === 'failing' && this.machine instanceof Instance ? this.machine.look() : undefined;
    if (view !== undefined) heldObserver?.({ type: 'stored' }, view, []);
  }

  #holdUntilCommitted(observer: Observer | undefined): Observer | undefined {
    if (observer === undefined) return undefined;
    return (event, view, taken, isEmitted) => {
      const sentEvent = this.#actor.currentEvent;
      this.#actor.afterCommit(() => observer(event, view, taken, isEmitted, sentEvent));
    };
  }

  /** The number of events that are waiting for a commit or another thread. The mailbox uses it for backpressure. */
  get inFlight(): number {
    const count = this.#uncommittedEvents.length;
    // The next commit takes any number of events, so a burst that a fast disk accepts must not overflow on a slow one.
    const isWaitingOnlyForDisk = this.#writePhase === 'queued' && this.#settings.limits.isolation === 'inline';
    return isWaitingOnlyForDisk ? Math.min(count, 1) : count;
  }

  deliver(event: AnyEventObject): boolean {
    return this.deliverEnvelope(externalEnvelope(event));
  }

  /**
   * Delivers an event from the mailbox. A machine on this thread has handled and committed it when this returns, unless
   * the disk is slow or failing. Returns whether the event was handled, and also true while its outcome is still unknown.
   */
  deliverEnvelope(envelope: Envelope): boolean {
    const actor = this.#actor;
    const { hooks } = this.#settings;
    const { event, onReport } = envelope;
    const reportOutcome = (outcome: EventOutcome): void => hooks.settled?.(event, outcome);
    actor.lastOutcome = undefined;
    const pendingOutcome = this.#handle(this.#createBatch(event), onReport);
    if (actor.lastOutcome !== undefined && this.#writePhase === 'idle') {
      // The dispatch was synchronous. A failure after it ends the actor, and is reported as this child's exit.
      pendingOutcome.catch(() => undefined);
      reportOutcome(actor.lastOutcome);
      return isHandled(actor.lastOutcome);
    }
    this.#uncommittedEvents.push(envelope);
    pendingOutcome.then(
      (outcome) => {
        this.#uncommittedEvents.splice(this.#uncommittedEvents.indexOf(envelope), 1);
        reportOutcome(outcome);
        hooks.handled?.();
      },
      // On failure, the event stays in `#uncommittedEvents`, and is returned to the mailbox when this child exits.
      () => undefined,
    );
    return true;
  }

  /** Handles an outbox event. Resolves with whether it was handled, or with undefined if the outbox must retry. */
  async receive(stored: StoredEvent): Promise<boolean | undefined> {
    const { event, origin, traceparent = '' } = stored;
    const isPermanentlyFinished = this.#actor.hasFinished && this.#settings.context.completion !== 'repeat';
    if (isPermanentlyFinished) {
      const name = singletonNameOf(this.id);
      await this.deadLetters.letters.addOrThrow(name, name, [toStoppedDeadLetter(stored)]);
      reportFailedEvent(this.#settings.hooks, externalEnvelope(event), { reason: 'stopped', isStored: true });
      return false;
    }
    // Events restored from a backup wait in the singleton's own outbox, and must be handled first. Until then, other
    // senders have to retry.
    const [, firstSender = ''] = this.#actor.record.outbox.serialize()?.[0] ?? [];
    if (firstSender.startsWith(restoredSenderPrefix) && firstSender !== origin.from) return undefined;
    const settled = this.#receivedOrigins.filter(({ isSettled }) => isSettled);
    // A poison message returns after a restart of the process or of this child. Both kinds of event are therefore
    // suspects (`isRepeated`): one that an outbox has reloaded, and an incarnation's first.
    const batch = {
      ...this.#createBatch(event),
      origins: [origin],
      settled,
      traces: [traceparent],
      isRepeated: stored.isRedelivered === true || this.#receivedOrigins.length === 0,
    };
    this.#receivedOrigins = [...this.#receivedOrigins.filter(({ isSettled }) => !isSettled), origin];
    // After a rejection, the sender's outbox delivers the event to the next incarnation.
    return this.#actor.handle(batch).then(isHandled, () => undefined);
  }

  /** Handles the batch of one event, and reports what it did if its sender has asked. */
  #handle(untracedBatch: Batch, onReport: ReportListener | undefined): Promise<EventOutcome> {
    const { tracing } = this.#settings.context.world;
    const batch = tracing === undefined ? untracedBatch : { ...untracedBatch, traces: [currentCarrier(tracing) ?? ''] };
    if (onReport === undefined) return this.#actor.handle(batch);
    return this.#actor.handleAndReport(batch).then(({ outcome, report }) => {
      onReport(report);
      return outcome;
    });
  }

  #createBatch(...events: AnyEventObject[]): Batch {
    return { sender: this.#sender, number: ++this.#batchCount, events };
  }

  /**
   * Writes the record, and retries until that succeeds or this child is killed. Meanwhile, the machine keeps its state
   * in memory, and nothing is acknowledged or sent.
   */
  #write({ record }: PendingRecord): Awaitable<void> {
    const entries = record?.entries ?? {};
    const oversizedEntry = Object.values(entries).find(({ length }) => length > valueBytesMax + checksumBytes);
    if (oversizedEntry !== undefined)
      throw new StateTooLargeError(singletonNameOf(this.id), { bytes: oversizedEntry.length, limit: valueBytesMax });
    const write: QueuedWrite = (outcome) => {
      // The next incarnation may already have read the record.
      if (this.#isKilled) throw new UnitStateError(this.id, 'was killed before its state was stored');
      this.#store.write(entries, outcome);
    };
    return andThen(this.#writeUntilStored(write), () => {
      this.#writePhase = 'idle';
      // A kill has discarded the observations of this commit, which has succeeded all the same.
      const { context, definition } = this.#settings;
      const view = this.#isKilled ? readCommittedState(context.world.store, this.id, definition).view : undefined;
      if (view !== undefined) context.world.observerOf(this.id)?.({ type: 'stored' }, view, []);
    });
  }

  /** On a fast disk, the write is synchronous, so that `send` can return its result at once. */
  #writeUntilStored(write: QueuedWrite): Awaitable<void> {
    const { commitQueue } = this.#settings.context.world.store;
    const attempt = () => (commitQueue?.isDiskSlow === true ? commitQueue.add(write) : void writeAlone(write));
    this.#writePhase = 'queued';
    try {
      return attempt()?.catch((error: unknown) => this.#retryWrite(error, attempt));
    } catch (error) {
      return this.#retryWrite(error, attempt);
    }
  }

  async #retryWrite(error: unknown, attempt: () => Awaitable<void>): Promise<void> {
    if (this.#isKilled) throw error;
    this.#writePhase = 'failing';
    this.#monitor.failed('write', error);
    const { clock } = this.#settings.context.world;
    const { waits } = this.#actor;
    const wait = waits.begin(`a state cannot be stored: ${errorText(error)}`);
    const options = { clock, isWanted: () => !this.#isKilled, reporter: this.#monitor, operation: 'write' };
    await retry(async () => attempt(), options).finally(() => waits.end(wait));
  }

  drain(request: DrainRequest): Promise<unknown> | undefined {
    return this.#actor.drain(request);
  }

  stop(): void {
    this.acceptsCalls = false;
    const uncommitted = this.#uncommittedEvents.length === 0 ? undefined : this.#waitForUncommitted();
    void andThen(uncommitted, () => this.#actor.requestStop());
  }

  kill(): void {
    this.#isKilled = true;
    this.#actor.abort();
  }
}

/**
 * Routes the actor's own keys to its record. All other keys go to the process's store, where other actors can read them
 * at once.
 */
const createRoutedStore = (id: string, record: Store, process: Store): Store => {
  const storeOf = (key: string): Store => (isOwnKey(id, key) ? record : process);
  return {
    get: (key) => storeOf(key).get(key),
    put: (key, value) => storeOf(key).put(key, value),
    delete: (key) => storeOf(key).delete(key),
    putAll: (entries) => {
      for (const store of [process, record]) {
        const ownEntries = Object.entries(entries).filter(([key]) => storeOf(key) === store);
        if (ownEntries.length > 0) store.putAll(Object.fromEntries(ownEntries));
      }
    },
    keys: (prefix) => {
      const recordKeys = record.keys('').filter((key) => key.startsWith(prefix));
      return [...process.keys(prefix).filter((key) => !isOwnKey(id, key)), ...recordKeys].sort();
    },
    get failure() {
      return process.failure;
    },
    close: () => {},
  };
};
