/**
 * A singleton that several processes share through NATS. Every process appends events to the durable inbox and watches
 * the committed state. The process that holds the lease activates the actor, and feeds it the inbox event by event.
 *
 * The *origin* of an outbox event is its sender id and sequence number. A *settlement* tells the singleton that an
 * origin will never be resent, so that it can drop the deduplication entry (activation/deduplication.ts).
 *
 * An event that is not appended gets a dead-letter reason instead. `away` means that the inbox was unreachable or did
 * not acknowledge it, `overflow` that the inbox is full, and `unreadable` that the server has lost the inbox.
 */

import type { AnyEventObject } from 'xstate';
import { randomId } from '../../../protocol/bytes.ts';
import { errorText } from '../../../protocol/errors.ts';
import { type Broker, isBrokerFailure } from '../../../storage/broker.ts';
import type { SingletonRecord } from '../../../storage/distributed/singleton/singletonRecord.ts';
import type {
  InboxHeaders,
  SingletonClaim,
  SingletonStore,
} from '../../../storage/distributed/singleton/singletonStore.ts';
import { singletonNameOf } from '../../../storage/embedded/singletonStore.ts';
import { checksumBytes, entryFromCbor } from '../../../storage/entries.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import { retry } from '../../../storage/retry.ts';
import { deferred } from '../../../timing/promises.ts';
import { deadline, settlesWithin } from '../../../timing/waiting.ts';
import { type ChildHandle, type ChildView, type ProgramContext, reportFailedEvent } from '../../core/child/child.ts';
import type { DrainRequest } from '../../core/child/draining.ts';
import type { ExitReason } from '../../core/child/exitReason.ts';
import { toExitReason, UnitStateError } from '../../core/errors.ts';
import type { PersistedState } from '../../core/machine/persistedState.ts';
import type { MachineView } from '../../core/machine/view.ts';
import type { DeadLetterSource, PostOptions } from '../../core/messaging/deadLetterQueue.ts';
import type { DeadLetterReason } from '../../core/messaging/deadLetters.ts';
import {
  type Envelope,
  type EventOutcome,
  externalEnvelope,
  failed,
  handled,
  ignored,
  isHandled,
  type ReportListener,
} from '../../core/messaging/envelope.ts';
import type { StoredEvent } from '../../core/messaging/recipient.ts';
import { toSendResult } from '../../core/messaging/sendResult.ts';
import type { Observer } from '../../core/runtimeWorld.ts';
import { readFinalView } from '../../core/state/finished.ts';
import type { StoredEntries } from '../../core/state/pendingWork.ts';
import { currentCarrier } from '../../observability/traceCarrier.ts';
import { hungAfterMsDefault } from '../../watchdog/activityBoard.ts';
import type { PendingRecord } from '../activation/actorRecord.ts';
import { DeadLetterStore } from '../activation/deadLetters.ts';
import { EmittedEventCursor, emittedEventsKeySuffix, missedEventsReason } from '../activation/emittedEvents.ts';
import { HangWatchdog } from '../activation/hangWatch.ts';
import { compactOutcome, decodeOutcomes, expandOutcome } from '../activation/outcomes.ts';
import { eventTimeoutMs } from '../activation/retryBudget.ts';
import { StorageMonitor, withBroker } from '../openStorage.ts';
import { type KeyedRecord, recordLimitOf, waitingStatusText } from '../record.ts';
import { valueToBytes } from '../valueBytes.ts';
import { readCommittedState } from './committedView.ts';
import {
  eventKey,
  formatOrigin,
  formatResent,
  inboxSender,
  outboxSignature,
  singletonBytesMax,
  toActorRecord,
  toSingletonRecord,
  withRestoreGeneration,
} from './compat.ts';
import { decodeInboxEvent, handleInboxEvent, hasCaller } from './inboxEvents.ts';
import { InboxResults, type ListedEvent, withResults } from './inboxResults.ts';
import { withOutcome } from './recentOutcomes.ts';
import { SingletonActor, type SingletonSettings } from './singletonActor.ts';
import { withClockAhead, withTimersOnOwnClock } from './timerSkew.ts';

/** How many ids one inbox message may list as settled, meaning that those outbox events will never be resent. */
const settledIdsPerEventMax = 16;
/**
 * How many senders stay in the deduplication table after they have stopped retrying. A duplicate that timed out may
 * still reach the inbox late.
 */
const settledOriginsMax = 64;

/** The space in an inbox message that is reserved for its headers. */
const headerBytes = 1_024;
/**
 * How long a read waits for the singleton's first committed state. It exceeds the time for a takeover from a killed
 * process.
 */
const firstStateTimeoutMs = 10_000;
/** How long an operator's event or a resent dead letter waits for its report. It covers a takeover. */
const reportTimeoutMs = 5_000;

interface OpenedStorage {
  readonly store: SingletonStore;
  readonly letters: DeadLetterStore;
  readonly eventBytesMax: number;
  readonly restoreGeneration: number;
}

/** Returns the outcome of the last inbox event, unless that event was skipped. */
const lastOutcomeOf = (record: PendingRecord['record']): EventOutcome | undefined =>
  decodeOutcomes(record?.senders[inboxSender] ?? { answer: [] })[0];

/** An outbox tells its sender only whether an event was handled, because a dead letter keeps any other. */
const toDelivered = (outcome: EventOutcome): EventOutcome =>
  outcome.type === 'failed' && outcome.reason !== 'away' ? ignored : outcome;

export class SharedSingleton implements ChildHandle {
  readonly id: string;
  /** The final state, if the machine has finished in this process. */
  finalView: MachineView | undefined;
  /** The last state that any process has committed, in its stored form. */
  storedState: PersistedState | undefined;
  storedEntries: StoredEntries | undefined;
  deadLetters: DeadLetterSource | undefined;
  readonly #settings: SingletonSettings;
  readonly #name: string;
  readonly #capacity: number;
  readonly #monitor: StorageMonitor;
  /** Resolves with the storage once it is open, or with undefined if opening failed. */
  readonly #storageOpened = deferred<OpenedStorage | undefined>();
  readonly #firstView = deferred<MachineView>();
  readonly #emittedCursor: EmittedEventCursor;
  /** The appends in progress, which `stop` waits for. */
  readonly #pendingAppends = new Set<Promise<unknown>>();
  /**
   * The id of each sender's last outbox event in the inbox. It is kept until the singleton is told that the event will
   * never be resent.
   */
  readonly #receivedOrigins = new Map<string, StoredEvent['origin']>();
  readonly #results: InboxResults;
  #context: ProgramContext;
  #storage: OpenedStorage | undefined;
  #actor: SingletonActor | undefined;
  #hangWatch: HangWatchdog | undefined;
  /** Whether this process is claiming or running the actor. */
  #isRunning = false;
  #drainRequest: DrainRequest | undefined;
  #committedView: MachineView | undefined;
  #observer: Observer | undefined;
  #exitReason: ExitReason | undefined;
  /** The sequence number of the last event that any process has handled, and of the last dead letter moved from here. */
  #handledSeq = 0;
  #movedSeq = 0;

  constructor(settings: SingletonSettings, capacity: number) {
    const { context, definition } = settings;
    this.id = context.id;
    this.#settings = settings;
    this.#name = singletonNameOf(context.id);
    this.#capacity = capacity;
    this.#results = InboxResults.of(context);
    this.#emittedCursor = new EmittedEventCursor(context.world.clock.now());
    this.#context = context;
    this.#monitor = new StorageMonitor(context.world, context.id, definition.name);
    this.#observer = context.world.observerOf(context.id);
  }

  start(): void {
    const { hooks, definition } = this.#settings;
    const isWanted = (): boolean => this.#exitReason === undefined;
    withBroker(this.#context.world, (broker) => this.#open(broker), isWanted).then(
      (storage) => {
        this.#storage = storage;
        this.#storageOpened.resolve(storage);
        const post: DeadLetterSource['post'] = (_token, _key, event, options = {}) => this.#resend(event, options);
        // An append to the inbox that has to be retried could be overtaken by the next one.
        this.deadLetters = { letters: storage.letters, definition, post, concurrentResendsMax: 1 };
        if (this.#exitReason === undefined) hooks.started();
        else void this.#releaseAndExit(this.#exitReason);
      },
      (error: unknown) => {
        this.#storageOpened.resolve(undefined);
        hooks.exited(this.#exitReason ?? toExitReason(error));
      },
    );
  }

  /** Opens the singleton's state, inbox and dead letters on the server, and starts competing for the lease. */
  async #open(broker: Broker): Promise<OpenedStorage> {
    const { world } = this.#context;
    const { clock, random, identity, bus, service } = world;
    const [{ SingletonStore }, { resolveStoredName }, { checkIsRestored, singletonDeadLetters }] = await Promise.all([
      import('../../../storage/distributed/singleton/singletonStore.ts'),
      import('../../../storage/distributed/namespaces.ts'),
      import('../../../storage/distributed/actorStorage.ts'),
    ]);
    const { cluster } = bus;
    const definition = { kind: 'singleton', name: this.#name } as const;
    const name = await resolveStoredName({ broker, clock, cluster }, service, definition, world.store);
    const restoreGeneration = await retry(() => checkIsRestored(broker, { cluster, name }), {
      clock,
      withinMs: eventTimeoutMs,
      isTransient: (error) => isBrokerFailure(error, 'timeout', 'unavailable'),
    });
    const beforeOpen = world.jetStream?.beforeOpen;
    if (beforeOpen !== undefined) await beforeOpen(broker, { cluster, name }, { kind: 'singleton' });
    const log = await singletonDeadLetters(broker, { cluster, name }, clock, restoreGeneration);
    const store = await SingletonStore.open({
      broker,
      address: { cluster, name },
      processName: identity.name,
      capacity: this.#capacity,
      clock,
      random,
      observer: this.#monitor,
      onAcquired: () => void this.#runWhileLeaseHeld(),
      onLost: () => this.#onLeaseLost(),
      onDoubt: (isInDoubt) => this.#onLeaseDoubt(isInDoubt),
      onCommitted: (record) => this.#onCommitted(record),
    });
    this.#startHangWatch(store);
    const letters = new DeadLetterStore(log, world, this.#settings.definition.name);
    return { store, letters, restoreGeneration, eventBytesMax: broker.maxPayload - headerBytes };
  }

  /**
   * Starts the hang watchdog for an inline actor. An isolated actor has its own watchdog, and cannot block the lease
   * renewal. `standIn` tells the watchdog thread where to report a hung dispatch while this thread is blocked.
   */
  #startHangWatch({ standIn }: SingletonStore): void {
    const { isolation, hungAfterMs = hungAfterMsDefault } = this.#settings.limits;
    if (isolation !== 'inline' || standIn.settings === undefined) return;
    this.#hangWatch = new HangWatchdog(this.id);
    this.#hangWatch.start(hungAfterMs, standIn.settings, this.#context.world.log);
  }

  /** Returns the status that `isochron tree` shows: the machine's state, or the process in which it runs. */
  view(): ChildView {
    const state = this.#isRunning ? (this.#actor?.state ?? 'starting') : this.#describeHolder();
    return {
      state: this.#actor?.waits.describe(state) ?? state,
      mailbox: 0,
      isolation: this.#settings.limits.isolation,
      pid: null,
      dataLoss: this.#monitor.dataLoss,
    };
  }

  #describeHolder(): string {
    const holderText = `runs in ${this.#storage?.store.holder ?? 'no process'}`;
    const failure = this.#monitor.failureOf('lease');
    return failure === undefined
      ? holderText
      : `${holderText}; ${waitingStatusText(1, `its lease cannot be stored: ${failure}`)}`;
  }

  /** Activates the actor whenever this process holds the lease, until the actor exits. */
  async #runWhileLeaseHeld(): Promise<void> {
    const storage = this.#storage;
    if (storage === undefined || this.#exitReason !== undefined || this.#isRunning) return;
    this.#isRunning = true;
    let reason: ExitReason | undefined;
    while (reason === undefined && this.#exitReason === undefined && storage.store.isHeld) {
      this.#context.world.log.info('singleton_taken', { unit: this.id });
      this.#monitor.ownershipChanged('acquired', 'lease');
      // The store logs a failed claim itself, and this loop retries while the lease is held.
      const claim = await storage.store.claim().catch(() => undefined);
      // If the lease was lost during the claim, there was no actor to abort, and nothing would end this activation.
      if (claim?.isHeld && this.#exitReason === undefined) reason = await this.#activate(storage, claim);
    }
    this.#isRunning = false;
    const exit = this.#exitReason ?? reason;
    if (exit !== undefined) await this.#releaseAndExit(exit);
  }

  /** Runs the actor on the inbox until it exits. Resolves with undefined if this process has lost ownership first. */
  async #activate(storage: OpenedStorage, claim: SingletonClaim): Promise<ExitReason | undefined> {
    const { store, letters } = storage;
    const context = this.#context;
    const name = this.#name;
    const consumerAbort = new AbortController();
    let committedRecord = withTimersOnOwnClock(name, claim.record, claim.clockAheadMs());
    let reportedEvent: ListedEvent | undefined;
    const limit = recordLimitOf(context.world, singletonBytesMax);
    const commit = (next: SingletonRecord, outcome: EventOutcome | undefined): Promise<void> => {
      const listed = withResults(next, committedRecord, outcome?.reason, reportedEvent, outcome?.code);
      const record = withOutcome(withClockAhead(name, listed, committedRecord, claim.clockAheadMs()), committedRecord, {
        outcome: outcome && compactOutcome(outcome),
        nowMs: Math.round(claim.clock.now()),
        bytesMax: limit,
      });
      return claim.commit(record).then(() => {
        committedRecord = record;
      });
    };
    const actor: SingletonActor = new SingletonActor({
      ...this.#settings,
      context,
      ownership: claim,
      deadLetters: letters,
      mayFollowDeath: claim.followsCrash,
      read: () => toActorRecord(name, committedRecord),
      bytesMax: limit,
      entryBytesMax: limit,
      settledOriginsMax,
      hangWatch: this.#hangWatch,
      write: ({ record }) => commit(toSingletonRecord(name, record as KeyedRecord, limit), lastOutcomeOf(record)),
      createWorldOverrides: (recordStore) => ({ store: recordStore, observerOf: () => undefined }),
      onEnding: () => consumerAbort.abort(),
    });
    this.#actor = actor;
    // `reset` reruns a finished workflow on request. It applies to this activation only, and not after later takeovers.
    if (context.completion === 'reset') this.#context = { ...context, completion: 'keep' };
    // A stopping process can still acquire the lease, and must then drain at once.
    if (this.#drainRequest !== undefined) void actor.drain(this.#drainRequest);
    actor.start();
    await store.consume(claim.record.handled, consumerAbort.signal, async (event) => {
      await handleInboxEvent(actor, event, (result) => {
        reportedEvent = { seq: event.seq, ...result, outcome: compactOutcome(result.outcome) };
      });
      // If the record had no space even for the outcome, the event is a dead letter and must not be delivered again.
      if (committedRecord.handled < event.seq)
        await commit({ ...committedRecord, handled: event.seq }, failed('crashed', 'STATE_TOO_LARGE'));
    });
    const reason = await actor.ended;
    this.#actor = undefined;
    if (reason?.type === 'normal')
      this.finalView = readFinalView(actor.record.store, this.id, this.#settings.definition);
    const advance = (seq: number) => commit({ ...committedRecord, handled: seq }, failed('stopped'));
    // After a failure, the events stay in the inbox until the next process gets the lease.
    if (this.finalView !== undefined)
      await this.#abandonInbox(storage, committedRecord.handled, advance).catch((error: unknown) =>
        this.#monitor.failed('receive', error),
      );
    // This child may exit before its watcher has received the last commit.
    this.#results.onCommitted({ record: committedRecord, view: undefined });
    return reason;
  }

  /** Declines the events that were queued for a finished singleton. Those that were acknowledged become dead letters. */
  async #abandonInbox({ store, letters }: OpenedStorage, handledSeq: number, advance: (seq: number) => Promise<void>) {
    await Promise.all(this.#pendingAppends);
    for await (const queued of store.readQueued(handledSeq)) {
      const { seq, data, storedMs } = queued;
      const event = decodeInboxEvent(data) ?? { type: 'unreadable' };
      const letter = { id: `inbox-${storedMs}.${seq}`, event, reason: 'stopped' } as const;
      const isStored = !hasCaller(queued);
      if (isStored) await letters.addOrThrow(this.#name, this.#name, [letter]);
      await advance(seq);
      this.#reportFailure(event, failed('stopped'), isStored);
    }
  }

  /** As for a shard, running tasks continue while the ownership is in doubt, and nothing new starts. */
  #onLeaseDoubt(isInDoubt: boolean): void {
    if (isInDoubt) {
      this.#actor?.activation.pause();
      return;
    }
    this.#actor?.activation.resume();
    // A claim and a start of the machine are both skipped while the lease has expired.
    this.#actor?.start();
    void this.#runWhileLeaseHeld();
  }

  #onLeaseLost(): void {
    this.#monitor.ownershipChanged(this.#exitReason === undefined ? 'lost' : 'released', 'lease');
    if (this.#exitReason === undefined) this.#context.world.log.warn('singleton_lost', { unit: this.id });
    this.#actor?.abort();
  }

  drain(request: DrainRequest): Promise<unknown> | undefined {
    this.#drainRequest = request;
    return this.#actor?.drain(request);
  }

  /** The inbox stays open until the actor has finished its tasks. */
  get acceptsCalls(): boolean {
    return this.#isRunning || this.#exitReason === undefined;
  }

  /** The sends of this process first get their outcomes, unless that would take up the shutdown timeout. */
  stop(): void {
    const stopNow = (): void => {
      this.#beginExit({ type: 'shutdown' });
      this.#actor?.requestStop();
    };
    const sends = this.#results.whenSettled();
    const timeoutMs = Math.min(this.#settings.tasksMs / 2, eventTimeoutMs);
    if (sends === undefined) stopNow();
    else void settlesWithin(this.#context.world.clock, timeoutMs, sends).then(stopNow);
  }

  kill(): void {
    this.#beginExit({ type: 'killed', signal: 'SIGKILL' });
    this.#actor?.abort();
  }

  #beginExit(reason: ExitReason): void {
    if (this.#exitReason !== undefined) return;
    this.#exitReason = reason;
    if (this.#storage !== undefined && !this.#isRunning) void this.#releaseAndExit(reason);
  }

  /** Releases the lease, so that the next process does not have to wait for it to expire. */
  async #releaseAndExit(reason: ExitReason): Promise<void> {
    this.#exitReason = reason;
    this.#hangWatch?.stop();
    this.#storage?.letters.close();
    this.#storage?.store.shortenRetries();
    await Promise.all(this.#pendingAppends);
    await this.#storage?.store.close();
    this.#settings.hooks.unlessRestarted?.(() => this.#results.abortWaits());
    this.#settings.hooks.exited(reason);
  }

  /**
   * Appends an event from the supervisor's mailbox to the inbox. Only events that this child returned unprocessed
   * before a restart arrive this way.
   */
  deliver(event: AnyEventObject): void {
    void this.entrust(event);
  }

  /** Appends an event to the durable inbox, and resolves once its outcome is committed. See `toSendResult`. */
  entrust(event: AnyEventObject): Promise<boolean>;
  entrust(event: AnyEventObject, stored: StoredEvent): Promise<boolean | undefined>;
  /**
   * The overload with `stored` exists only for the public `ChildHandle` interface. The runtime calls `receive` instead.
   */
  entrust(event: AnyEventObject, stored?: StoredEvent): Promise<boolean | undefined> {
    return stored === undefined ? this.entrustEnvelope(externalEnvelope(event)) : this.receive(stored);
  }

  entrustEnvelope({ event, onReport }: Envelope): Promise<boolean> {
    return toSendResult(this.id, onReport === undefined ? this.#send(event) : this.#enqueueAndReport(event, onReport));
  }

  async #send(event: AnyEventObject): Promise<EventOutcome> {
    let refusal: EventOutcome | undefined;
    const append = this.#append(event, { wantsOutcome: true }).then((position) => {
      if (typeof position === 'string') refusal = this.#reportFailure(event, failed(position));
      return position;
    });
    const outcome = await this.#waitForOutcome(append);
    return refusal ?? outcome;
  }

  /** A long queue is no reason to give up, so only a singleton that has stalled causes a timeout. */
  async #waitForOutcome(append: Promise<number | DeadLetterReason>): Promise<EventOutcome> {
    const result = await this.#results.waitWithin(eventTimeoutMs, append, /* isIdleTimeout */ true);
    return expandOutcome(result?.outcome ?? 'away', result?.code);
  }

  /** Resolves once the event is in the inbox, because an operator is told if it is still queued. */
  async #enqueueAndReport(event: AnyEventObject, onReport: ReportListener): Promise<EventOutcome> {
    const append = this.#append(event, { wantsReport: true });
    void this.#results.waitWithin(reportTimeoutMs, append).then((result) => {
      if (result === undefined || result.outcome === 'away') return;
      const { reason, report, outcome } = result;
      if (reason !== undefined && report?.effect !== 'failed') onReport({ effect: 'failed', reason });
      else onReport(report ?? (outcome === false ? { effect: 'unhandled' } : undefined));
    });
    const position = await append;
    return typeof position === 'number' ? handled : this.#reportFailure(event, failed(position));
  }

  /** Appends the event of a dead letter, and resolves with its outcome once that is committed. */
  async #resend(event: AnyEventObject, { sender, resent, onReport }: PostOptions): Promise<EventOutcome> {
    if (sender === undefined) return this.#send(event);
    const headers = { id: `${sender}.1`, resent: formatResent(resent ?? {}) };
    // An operator's interruption comes this way too, but has no dead letter that could be moved.
    const mayMove = resent !== undefined;
    if (mayMove && this.#handledSeq < this.#movedSeq) return this.#moveToInbox(event, headers, onReport);
    // The random part keeps the server from dropping the next attempt after a refusal as a duplicate.
    const id = `${headers.id}.${randomId(this.#context.world.random)}`;
    const append = this.#append(event, { ...headers, id, wantsReport: true });
    const [position, result] = await Promise.all([append, this.#results.waitWithin(reportTimeoutMs, append)]);
    if (typeof position === 'string') return failed(position);
    if (result === undefined)
      return mayMove && this.#exitReason === undefined ? this.#moveToInbox(event, headers, onReport) : failed('away');
    onReport?.(result.report);
    // An event that is not listed was handled.
    return expandOutcome(result.outcome ?? true);
  }

  /**
   * Makes the inbox responsible for a dead letter's event, so that the letter can be removed. The inbox may be waiting
   * for exactly that space in a full dead-letter queue.
   */
  async #moveToInbox(event: AnyEventObject, headers: InboxHeaders, onReport?: ReportListener): Promise<EventOutcome> {
    const position = await this.#append(event, headers);
    if (typeof position === 'string') return failed(position);
    this.#movedSeq = position;
    onReport?.({ effect: 'queued' });
    return handled;
  }

  /** Appends an outbox event to the inbox. Resolves with whether it was stored, or undefined if it must be retried. */
  async receive({ event, origin, traceparent, onQueued }: StoredEvent): Promise<boolean | undefined> {
    const settled = this.#takeSettledOrigins();
    const id = `${formatOrigin(origin)}.${outboxSignature}`;
    const append = this.#append(event, {
      id,
      traceparent: traceparent ?? '',
      settled: settled.map(formatOrigin),
      wantsOutcome: onQueued !== undefined,
    });
    const pendingOutcome = onQueued && this.#waitForOutcome(append);
    const position = await append;
    const outcome = typeof position === 'number' ? handled : failed(position);
    if (pendingOutcome !== undefined && isHandled(outcome))
      onQueued?.(toSendResult(this.id, pendingOutcome.then(toDelivered)));
    if (isHandled(outcome)) this.#receivedOrigins.set(origin.from, origin);
    else
      for (const unsentOrigin of settled)
        if (!this.#receivedOrigins.has(unsentOrigin.from)) this.#receivedOrigins.set(unsentOrigin.from, unsentOrigin);
    const { reason } = outcome;
    // The sender's outbox retries for as long as the inbox is full, unreachable or lost.
    if (reason === 'away' || reason === 'overflow' || reason === 'unreadable') return undefined;
    if (reason !== undefined)
      await this.#storage?.letters.addOrThrow(this.#name, this.#name, [
        { id: formatOrigin(origin), event, reason, eviction: reason === 'stopped' ? 'first' : undefined },
      ]);
    return isHandled(this.#reportFailure(event, outcome, /* isStored */ true));
  }

  /** Removes and returns the received origins that will never be resent, as many as one inbox message may list. */
  #takeSettledOrigins(): readonly StoredEvent['origin'][] {
    const settled: StoredEvent['origin'][] = [];
    for (const origin of this.#receivedOrigins.values()) {
      if (!origin.isSettled) continue;
      this.#receivedOrigins.delete(origin.from);
      if (settled.push(origin) === settledIdsPerEventMax) break;
    }
    return settled;
  }

  /** Reports an event that is not in the inbox to the supervisor, and returns `outcome`. */
  #reportFailure(event: AnyEventObject, outcome: EventOutcome, isStored = false): EventOutcome {
    if (outcome.type === 'failed')
      reportFailedEvent(this.#settings.hooks, externalEnvelope(event), { reason: outcome.reason, isStored });
    return outcome;
  }

  /** Appends an event, and resolves with the first committed state that this process sees after its dispatch. */
  async sendAndRead(event: AnyEventObject, signal: AbortSignal): Promise<MachineView> {
    const pendingSequence = this.#append(event).then((outcome) => {
      if (typeof outcome === 'number') return outcome;
      this.#reportFailure(event, failed(outcome));
      throw new UnitStateError(this.id, `did not accept the event: ${outcome}`);
    });
    const { view, reason: failure } = await this.#results.waitForResult(pendingSequence, signal, true);
    if (failure === undefined && view !== undefined) return view;
    throw new UnitStateError(this.id, `did not handle the event: ${failure}`);
  }

  /** Appends an event to the inbox. Resolves with its sequence number, or with the reason why that failed. */
  async #append(event: AnyEventObject, headers: InboxHeaders = {}): Promise<number | DeadLetterReason> {
    const { id, traceparent = currentCarrier(this.#context.world.tracing) } = headers;
    // Refuse events for an actor that has finished in another process. This child itself exits only once it gets the
    // lease.
    if (this.#committedView?.status === 'done' && this.#settings.context.completion === 'keep') return 'stopped';
    if (this.finalView !== undefined) return 'stopped';
    // Wait for the storage to open, because an event may be sent while the supervisor is restarting this child.
    const storage = this.#storage ?? (await this.#storageOpened.promise);
    if (storage === undefined) return 'away';
    const data = this.#encode(event, storage.eventBytesMax);
    if (data === undefined) return 'unsendable';
    const messageId = id && withRestoreGeneration(id, storage.restoreGeneration);
    const append = storage.store.enqueue(data, { ...headers, id: messageId, traceparent });
    this.#pendingAppends.add(append);
    const outcome = await append;
    this.#pendingAppends.delete(append);
    if (outcome === 'lost') return 'unreadable';
    return outcome === 'unknown' ? 'away' : outcome;
  }

  #encode(event: AnyEventObject, bytesMax: number): Uint8Array | undefined {
    try {
      return entryFromCbor(eventKey, valueToBytes(event, 'event', bytesMax - checksumBytes));
    } catch (error) {
      this.#context.world.log.warn('event_unsendable', { unit: this.id, error: errorText(error) });
      return undefined;
    }
  }

  /** Returns the last committed state, wherever the actor runs. Right after its very first start, there is none yet. */
  async look(): Promise<MachineView> {
    // Reread the record, because the watch that updates the view may be served by a lagging replica.
    if (this.#exitReason === undefined) await this.#storage?.store.refresh();
    if (this.#committedView !== undefined) return this.#committedView;
    return deadline(this.#context.world.clock, firstStateTimeoutMs, () => this.#firstView.promise).catch(() => {
      throw new UnitStateError(this.id, 'has not run yet');
    });
  }

  watch(observer: Observer | undefined): void {
    this.#observer = observer;
  }

  /** Passes a state that any process has committed, and its emitted events, to the readers in this process. */
  #onCommitted(record: SingletonRecord): void {
    const { entries } = record;
    const { definition } = this.#settings;
    const name = this.#name;
    const store = createMemoryStore({ image: new Map(Object.entries(entries)) });
    const { state, view } = readCommittedState(store, name, definition);
    this.#results.onCommitted({ record, view });
    if (view === undefined) return;
    this.storedState = state;
    this.storedEntries = { id: name, store };
    this.#handledSeq = record.handled;
    this.#committedView = view;
    this.#firstView.resolve(view);
    this.#observer?.({ type: 'stored' }, view, []);
    const { events, missed } = this.#emittedCursor.advance(store.get(`actor.${name}${emittedEventsKeySuffix}`));
    if (this.#observer === undefined) return;
    if (missed > 0)
      this.#context.world.log.warn('events_missed', { unit: this.id, count: missed, reason: missedEventsReason });
    for (const event of events) this.#observer?.(event, view, [], true);
  }
}
