/**
 * Sends events to keyed actors, wherever they run. Only one batch for each actor is in flight, and it is retried until
 * it is acknowledged (stop-and-wait). Events therefore arrive in order, and the actor can recognise a retry by its
 * number. Requests with an id are separate messages, so each names its predecessor, and after a failure all unanswered
 * ones are resent in order (go-back-N).
 *
 * Terms: a *token* is an actor's escaped key. A *call* is an event whose sender wants a reply or the resulting state. A
 * `StoredEvent` comes from another actor's outbox, and is identified by its *origin* (activation/deduplication.ts). The
 * failure reason `away` means that no acknowledgement arrived, so the event may or may not have been handled.
 */

import type { AnyEventObject } from 'xstate';
import { AskTimeoutError } from '../../../bus/errors.ts';
import { isBytes } from '../../../protocol/valueTypes.ts';
import { isBrokerFailure } from '../../../storage/broker.ts';
import { retryDelayMs } from '../../../storage/retry.ts';
import type { Clock } from '../../../timing/clock.ts';
import { type Deferred, deferred } from '../../../timing/promises.ts';
import { Fifo } from '../../base/fifo.ts';
import type { ResentEvent } from '../../core/messaging/deadLetterQueue.ts';
import type { DeadLetterReason } from '../../core/messaging/deadLetters.ts';
import { type EventOutcome, failed, ignored, type ReportListener } from '../../core/messaging/envelope.ts';
import type { EventOrigin, StoredEvent } from '../../core/messaging/recipient.ts';
import type { Batch } from '../activation/batch.ts';
import { type Fences, StaleFenceError } from '../activation/deduplication.ts';
import { AdmissionControl, longWaitMs } from './admission.ts';
import { BatchAttempts, type DeliveryFailure, isUnsendable } from './batchAttempts.ts';
import type { Attempts } from './forwarder.ts';
import type { BatchRequest, BatchResult } from './rpc.ts';

/**
 * Delivers a batch to the actor's owner.
 * @throws if the batch is not known to have been handled
 */
export type DeliverBatch = (request: BatchRequest, attempts: Attempts) => Promise<BatchResult>;

type MutableBatch = { -readonly [Field in keyof BatchRequest]: BatchRequest[Field] };

interface QueuedEvent {
  readonly key: string;
  readonly event: AnyEventObject;
  readonly resolve: (outcome: EventOutcome) => void;
  readonly bytes: number;
  readonly queuedAtMs: number;
  /**
   * The `whenDrained` call that was already waiting when this event was queued. That call does not wait for this event.
   */
  readonly earlierDrain: object | undefined;
  /** The outbox entry, if the event comes from an outbox. Such an event is retried without a time limit. */
  readonly stored?: StoredEvent | undefined;
  /** The sender id of a request with an id (activation/outcomes.ts). */
  readonly request?: string | undefined;
  /** Present if the sender wants the reply and the resulting state, and not only the outcome. */
  readonly call?: Call | undefined;
  /** Present if the event is a resent dead letter. */
  readonly resent?: ResentEvent | undefined;
  readonly traceparent?: string | undefined;
  /** Present if the sender wants to know what the event did. Such an event gets a batch of its own. */
  readonly onReport?: ReportListener | undefined;
}

type SendOptions = Pick<QueuedEvent, 'stored' | 'request' | 'call' | 'resent' | 'traceparent' | 'onReport'>;

interface Call extends Pick<Batch, 'fingerprint' | 'input' | 'needsActor'> {
  /** Whether the event only creates its actor. It is sent as an empty batch. */
  readonly isCreation?: boolean;
  /** Identifies the caller, whose request ids are kept apart from those of other callers. */
  readonly scope: string;
  /** Receives the result of the event's batch, and the event's index in it. */
  readonly onResult: (result: BatchResult, index: number) => void;
}

/**
 * Limits how many actors can have their first batch in flight, because a queued event needs only a fifth of the memory
 * of a sent one. A batch that is being retried frees its slot, so that an unreachable partition blocks no others.
 */
const firstBatchesInFlight = { min: 256, max: 2_048 };
/** With a small memory budget, the limit is lower. Each of those actors is in memory, and may be sending events itself. */
const budgetBytesPerFirstBatch = 64_000;
/**
 * The maximum number of events in a batch. A batch is dispatched without yielding, so a larger one would delay other
 * actors.
 */
const batchEventsMax = 128;
/** The replies to this many requests fit into one message. */
const callsPerBatchMax = 16;
/**
 * How many requests with an id are sent to one actor at once. Each is a separate batch with its own reply message, so
 * this limit can be higher than `callsPerBatchMax`.
 */
const requestsInFlightMax = 256;
/** The retry interval for outbox events once the usual timeout has passed. */
const slowRetryMs = 5_000;
/**
 * While at most `fastRetryActorsMax` actors have queued events, this many retries use the shortest delay instead of a
 * growing backoff.
 */
const fastRetryAttempts = 30;
const fastRetryActorsMax = 32;
/**
 * Acknowledgements are remembered for this many receivers, so that their deduplication entries can be released later.
 */
const trackedReceiversMax = 10_000;

interface RouterLimits {
  readonly capacity?: number | undefined;
  readonly onLongWait?: (() => void) | undefined;
  /** The memory budget of this process's actors. */
  readonly budgetBytes?: number;
}

export class KeyedRouter {
  /** The sender id of this router's batches. */
  readonly id: string;
  readonly #clock: Clock;
  readonly #deliver: DeliverBatch;
  /** Called for an event that got no outcome, or that did not fit into the queue. */
  readonly #onUndelivered: (event: AnyEventObject, reason: DeadLetterReason, key: string, isStored: boolean) => void;
  /** Called for an event that got its outcome only after a long wait behind a backlog. */
  readonly #onLongWait: (() => void) | undefined;
  /** The queued events, by the token of their receiver. */
  readonly #queues = new Map<string, Fifo<QueuedEvent>>();
  /** The tokens of the actors that count towards `#firstBatchesMax`. */
  readonly #tokensSendingFirstBatch = new Set<string>();
  /** The actors whose first batch is waiting for a free slot. */
  readonly #waitingActors = new Fifo<{ token: string; key: string; queue: Fifo<QueuedEvent> }>();
  /**
   * The last acknowledged outbox event, by receiver and then by sender. Once the sender has committed the
   * acknowledgement, the next batch tells the receiver to drop the event's deduplication entry.
   */
  readonly #acknowledgedOrigins = new Map<string, Map<string, StoredEvent['origin']>>();
  /** Functions that cut short the current backoff delays. */
  readonly #backoffCancellers = new Set<() => void>();
  readonly #admission: AdmissionControl;
  readonly #firstBatchesMax: number;
  /** Counts down the events that were pending when `whenDrained` was called. */
  #pendingDrain: (Deferred<void> & { remainingCount: number }) | undefined;
  #batchNumber = 0;
  #eventNumber = 0;
  #isClosed = false;

  constructor(
    id: string,
    clock: Clock,
    deliver: DeliverBatch,
    undelivered: (event: AnyEventObject, reason: DeadLetterReason, key: string, isStored: boolean) => void,
    { capacity, onLongWait, budgetBytes = Number.POSITIVE_INFINITY }: RouterLimits = {},
  ) {
    const { min, max } = firstBatchesInFlight;
    this.#firstBatchesMax = Math.min(max, Math.max(min, budgetBytes / budgetBytesPerFirstBatch));
    this.#admission = new AdmissionControl(clock, capacity);
    this.id = id;
    this.#clock = clock;
    this.#deliver = deliver;
    this.#onUndelivered = undelivered;
    this.#onLongWait = onLongWait;
  }

  /** The number of events that have been accepted and have no outcome yet. */
  get pendingCount(): number {
    return this.#admission.pendingCount;
  }

  hasPendingEvents(token: string): boolean {
    return this.#queues.has(token);
  }

  /**
   * Queues an event, and resolves with its outcome. For an outbox event, `away` produces no dead letter, because the
   * outbox retries it. Such events may wait for days, so they must not share a router with other events.
   */
  send(
    token: string,
    key: string,
    event: AnyEventObject,
    { stored, request, call, resent, traceparent, onReport }: SendOptions = {},
  ): Promise<EventOutcome> {
    const existingQueue = this.#queues.get(token);
    const bytes = estimatedBytesOf(event);
    const queuedAtMs = this.#clock.elapsed();
    if (stored === undefined && !this.#admission.admits(bytes, existingQueue?.size ?? 0)) {
      this.#onUndelivered(event, 'overflow', key, resent !== undefined);
      return Promise.resolve(failed('overflow'));
    }
    this.#admission.add(bytes);
    return new Promise((resolve) => {
      const queue = existingQueue ?? new Fifo();
      queue.put({
        key,
        event,
        resolve,
        bytes,
        queuedAtMs,
        earlierDrain: this.#pendingDrain,
        stored,
        request,
        call,
        resent,
        traceparent,
        onReport,
      });
      if (existingQueue !== undefined) return;
      this.#queues.set(token, queue);
      if (this.#tokensSendingFirstBatch.size < this.#firstBatchesMax || this.#isClosed)
        void this.#sendAll(token, key, queue);
      else this.#waitingActors.put({ token, key, queue });
    });
  }

  /** Returns a promise that resolves when the pending events have their outcomes, or undefined if there are none. */
  whenDrained(): Promise<void> | undefined {
    if (this.pendingCount === 0) return undefined;
    this.#pendingDrain = { ...deferred<void>(), remainingCount: this.pendingCount };
    return this.#pendingDrain.promise;
  }

  /** Stops retrying. Events without an outcome end as `away`. */
  close(): void {
    this.#isClosed = true;
    for (const resume of this.#backoffCancellers) resume();
    for (const { token, key, queue } of this.#waitingActors.takeAll()) void this.#sendAll(token, key, queue);
  }

  /** Sends one actor's queued events, batch by batch, until its queue is empty. */
  async #sendAll(token: string, key: string, queue: Fifo<QueuedEvent>): Promise<void> {
    if (!this.#isClosed) this.#tokensSendingFirstBatch.add(token);
    while (queue.first !== undefined) {
      const startedAtMs = this.#clock.elapsed();
      const queued = takeBatch(queue);
      const first = this.#eventNumber;
      this.#eventNumber += queued.length;
      const failure = await (queued[0].request === undefined
        ? this.#sendBatch(token, key, queued, first, startedAtMs)
        : this.#sendRequests(token, key, queued, startedAtMs));
      if (
        failure === undefined &&
        this.#admission.hasBacklog &&
        this.#clock.elapsed() - queued[0].queuedAtMs > longWaitMs
      )
        this.#onLongWait?.();
      if (failure !== 'away' && failure !== 'unreadable') continue;
      // Also fail the events that were queued before this batch was sent, because they have already waited for a full
      // timeout. A resent dead letter also fails, because it must not overtake an earlier one that stays stored.
      const failsToo = ({ queuedAtMs, stored, resent }: QueuedEvent): boolean =>
        stored === undefined && (queuedAtMs <= startedAtMs || resent !== undefined);
      while (queue.first !== undefined && failsToo(queue.first)) this.#fail(queue.take() as QueuedEvent, failure);
    }
    this.#queues.delete(token);
  }

  /**
   * Frees this actor's slot under `#firstBatchesMax`, if it holds one, and gives it to the next waiting actor.
   */
  #releaseFirstBatchSlot(token: string): void {
    const next = this.#tokensSendingFirstBatch.delete(token) ? this.#waitingActors.take() : undefined;
    if (next !== undefined) void this.#sendAll(next.token, next.key, next.queue);
  }

  /** Gives an event its outcome, and stops counting it as pending. */
  #complete({ resolve, bytes, earlierDrain }: QueuedEvent, outcome: EventOutcome): void {
    resolve(outcome);
    this.#admission.remove(bytes);
    const drained = this.#pendingDrain;
    if (drained !== undefined && drained !== earlierDrain && --drained.remainingCount === 0) drained.resolve();
  }

  #succeed(queued: QueuedEvent, result: BatchResult, index: number): void {
    queued.call?.onResult(result, index);
    queued.onReport?.(result.report);
    this.#complete(queued, result.outcomes[index] ?? ignored);
  }

  #fail(queued: QueuedEvent, reason: DeliveryFailure): void {
    if (queued.stored === undefined || reason === 'unsendable')
      this.#onUndelivered(queued.event, reason, queued.key, (queued.stored ?? queued.resent) !== undefined);
    this.#complete(queued, failed(reason));
  }

  /**
   * Sends events as one batch and gives them their outcomes. A batch that is too large is split in half. Resolves with
   * the reason if the batch failed as a whole.
   * @param first the number of the first event, which stays the same if the batch is split
   */
  async #sendBatch(
    token: string,
    key: string,
    queued: readonly QueuedEvent[],
    first: number,
    startedAtMs = this.#clock.elapsed(),
  ): Promise<DeliveryFailure | undefined> {
    const batch = this.#createBatch(token, key, queued, first);
    const stored =
      queued[0]?.stored === undefined ? noStoredEvents : queued.flatMap((queuedEvent) => queuedEvent.stored ?? []);
    const result = await this.#sendWithRetries(batch, new BatchAttempts(this.#clock, startedAtMs, stored));
    this.#releaseFirstBatchSlot(token);
    if (typeof result !== 'string') {
      if (stored.length > 0) this.#recordAcknowledged(token, stored, batch.settled ?? []);
      for (const [index, queuedEvent] of queued.entries()) this.#succeed(queuedEvent, result, index);
      return undefined;
    }
    if (result === 'unsendable' && queued.length > 1) {
      const half = queued.length >> 1;
      await this.#sendBatch(token, key, queued.slice(0, half), first);
      await this.#sendBatch(token, key, queued.slice(half), first + half);
      return undefined;
    }
    // A batch of outbox events is abandoned when one of its senders moves to another process. Resend the events of the
    // senders that are still here (`mayLeave`) right away, so that later events do not overtake them.
    const resendableEvents =
      result === 'away' && !this.#isClosed ? queued.filter((queuedEvent) => queuedEvent.stored?.mayLeave) : [];
    for (const queuedEvent of queued) if (!resendableEvents.includes(queuedEvent)) this.#fail(queuedEvent, result);
    return resendableEvents.length > 0 ? this.#sendBatch(token, key, resendableEvents, first) : result;
  }

  /**
   * Sends requests with ids. Each is a batch of its own, and all of them share the actor's next commit. Resolves with
   * the reason if some of them remain unanswered.
   */
  async #sendRequests(
    token: string,
    key: string,
    queued: readonly QueuedEvent[],
    startedAtMs: number,
  ): Promise<DeliveryFailure | undefined> {
    const attempts = new BatchAttempts(this.#clock, startedAtMs);
    const first = this.#batchNumber + 1;
    const unanswered = new Map(queued.map((queuedEvent) => [++this.#batchNumber, queuedEvent]));
    const errors: unknown[] = [];
    const send = async (queuedEvent: QueuedEvent, number: number, after: number | undefined): Promise<void> => {
      const batch = this.#createBatch(token, key, [queuedEvent], 1);
      batch.sequence = { sender: this.id, first, number, after };
      if (attempts.hasTimedOut) batch.isRepeated = true;
      try {
        this.#succeed(queuedEvent, await this.#deliver(batch, attempts), 0);
      } catch (error) {
        if (!isUnsendable(error)) return void errors.push(error);
        this.#fail(queuedEvent, 'unsendable');
      }
      unanswered.delete(number);
    };
    while (unanswered.size > 0 && !this.#isClosed && attempts.failure === undefined) {
      const requests = [...unanswered];
      const deliveries = requests.map(([number, queuedEvent], i) => send(queuedEvent, number, requests[i - 1]?.[0]));
      for (const delivery of deliveries) await delivery;
      // The last request may have been refused only because an earlier one timed out.
      const error = errors.find((candidate) => candidate instanceof AskTimeoutError) ?? errors[0];
      if (errors.splice(0).length > 0) await this.#backOffAfter(error, token, attempts);
    }
    this.#releaseFirstBatchSlot(token);
    if (unanswered.size === 0) return undefined;
    const failure = attempts.failure ?? 'away';
    for (const queuedEvent of unanswered.values()) this.#fail(queuedEvent, failure);
    return failure;
  }

  /**
   * Builds a batch. This is a hot path, so optional fields are assigned, which is several times faster than spreading
   * them.
   */
  #createBatch(token: string, key: string, queued: readonly QueuedEvent[], first: number): MutableBatch {
    const { request, call, stored, resent, onReport } = queued[0] as QueuedEvent;
    const batch: MutableBatch = {
      do: 'handle',
      token,
      key,
      sender: request ?? this.id,
      number: request === undefined ? ++this.#batchNumber : 1,
      first,
      events: queued.map(({ event }) => event),
    };
    if (call?.isCreation) batch.events = [];
    if (queued.length > 1) batch.isDivisible = true;
    if (call !== undefined) batch.wantsResults = true;
    if (call !== undefined) batch.scope = call.scope;
    if (call?.fingerprint !== undefined) batch.fingerprint = call.fingerprint;
    if (call?.needsActor) batch.needsActor = true;
    if (call?.input !== undefined) batch.input = call.input;
    if (resent?.input !== undefined) batch.input = resent.input;
    if (resent?.originalId !== undefined)
      batch.resent = { originalId: resent.originalId, receiver: resent.receiver, life: resent.life };
    if (onReport !== undefined) batch.wantsReport = true;
    if (queued.some(isTraced)) batch.traces = queued.map(({ traceparent = '' }) => traceparent);
    if (stored === undefined) return batch;
    batch.origins = queued.flatMap((queuedEvent) =>
      queuedEvent.stored === undefined ? [] : [copyOrigin(queuedEvent.stored.origin)],
    );
    batch.settled = [...(this.#acknowledgedOrigins.get(token)?.values() ?? [])]
      .filter(({ isSettled }) => isSettled)
      .map(copyOrigin);
    return batch;
  }

  /**
   * Records the newly acknowledged outbox events, and stops tracking those whose deduplication entries the receiver has
   * been told to drop.
   */
  #recordAcknowledged(
    token: string,
    acknowledgedEvents: readonly StoredEvent[],
    settled: readonly EventOrigin[],
  ): void {
    const lastOrigins = this.#acknowledgedOrigins.get(token) ?? new Map();
    for (const { from } of settled) lastOrigins.delete(from);
    for (const { origin } of acknowledgedEvents) lastOrigins.set(origin.from, origin);
    this.#acknowledgedOrigins.delete(token);
    this.#acknowledgedOrigins.set(token, lastOrigins);
    if (this.#acknowledgedOrigins.size > trackedReceiversMax)
      this.#acknowledgedOrigins.delete(this.#acknowledgedOrigins.keys().next().value ?? '');
  }

  async #sendWithRetries(batch: MutableBatch, attempts: BatchAttempts): Promise<BatchResult | DeliveryFailure> {
    const { stored } = attempts;
    while (!this.#isClosed && attempts.failure === undefined) {
      // An earlier attempt may still be queued, so leave its batch unchanged.
      const attempt = attempts.failureCount === 0 ? batch : { ...batch };
      if (attempts.hasTimedOut) attempt.isRepeated = true;
      if (stored.length > 0) attempt.fences = fencesOf(stored);
      try {
        return await this.#deliver(attempt, attempts);
      } catch (error) {
        if (error instanceof StaleFenceError) await renewFences(stored, error.fences);
        if (isUnsendable(error)) return 'unsendable';
        await this.#backOffAfter(error, batch.token, attempts);
      }
    }
    return attempts.failure ?? 'away';
  }

  /** Records a failed attempt, and waits if another one will follow. */
  async #backOffAfter(error: unknown, token: string, attempts: BatchAttempts): Promise<void> {
    attempts.noteFailure(error);
    if (attempts.failure !== undefined || this.#isClosed) return;
    // Free the slot asynchronously. If deliveries fail synchronously, starting the next actor here would recurse
    // through all waiting actors.
    this.#clock.soon(() => this.#releaseFirstBatchSlot(token));
    await this.#backOff(attempts.isOverdue ? slowRetryMs : this.#retryDelayMs(error, attempts.failureCount - 1));
  }

  /**
   * Returns the delay before a retry. A restarted owner is back within a second, so the backoff is skipped while few
   * actors are waiting.
   */
  #retryDelayMs(error: unknown, attempt: number): number {
    const isQuick =
      isBrokerFailure(error, 'unavailable') && attempt < fastRetryAttempts && this.#queues.size <= fastRetryActorsMax;
    return retryDelayMs(isQuick ? 0 : attempt);
  }

  #backOff(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const resume = (): void => {
        this.#clock.cancel(timer);
        this.#backoffCancellers.delete(resume);
        resolve();
      };
      const timer = this.#clock.after(ms, resume);
      this.#backoffCancellers.add(resume);
    });
  }
}

const noStoredEvents: readonly StoredEvent[] = [];

/** Dequeues the events that can be sent together. The queue must not be empty. */
const takeBatch = (queue: Fifo<QueuedEvent>): readonly [QueuedEvent, ...QueuedEvent[]] => {
  const first = queue.take() as QueuedEvent;
  const queued: [QueuedEvent, ...QueuedEvent[]] = [first];
  const eventsMax = first.call === undefined ? batchEventsMax : callsPerBatchMax;
  const limit = first.request === undefined ? eventsMax : requestsInFlightMax;
  while (queued.length < limit && queue.first !== undefined && canShareBatch(first, queue.first))
    queued.push(queue.take() as QueuedEvent);
  return queued;
};

/**
 * Whether an event can be sent together with `first`. Requests with an id are grouped only with other such requests.
 * Other events must have the same caller scope. An event that carries the actor's input, or creates it, is sent alone.
 */
const canShareBatch = (first: QueuedEvent, { request, call, onReport }: QueuedEvent): boolean =>
  first.request !== undefined
    ? request !== undefined
    : request === undefined &&
      call?.scope === first.call?.scope &&
      !(call?.isCreation || first.call?.isCreation) &&
      (call?.input ?? first.call?.input ?? onReport ?? first.onReport) === undefined;

const isTraced = ({ traceparent }: QueuedEvent): boolean => traceparent !== undefined;

const valueOverheadBytes = 16;

/** Estimates the memory that plain data takes. Encoding it would cost more than handling a small event. */
const estimatedBytesOf = (value: unknown): number => {
  if (typeof value === 'string' || isBytes(value)) return valueOverheadBytes + value.length;
  if (typeof value !== 'object' || value === null) return valueOverheadBytes;
  let bytes = valueOverheadBytes;
  for (const name of Object.keys(value)) bytes += name.length + estimatedBytesOf(value[name as keyof object]);
  return bytes;
};

/** Returns the fencing tokens of the events' senders, by which a receiver rejects events from a former owner. */
const fencesOf = (stored: readonly StoredEvent[]): Fences =>
  Object.fromEntries(stored.flatMap(({ fence }) => (fence === undefined ? [] : [[fence.of, fence.number]])));

/** Asks each sender whose fencing token was rejected to get one above the receiver's highest, which is in `fences`. */
const renewFences = async (stored: readonly StoredEvent[], fences: Fences): Promise<void> => {
  for (const fence of new Set(stored.map((queuedEvent) => queuedEvent.fence))) {
    const highestFence = fence && fences[fence.of];
    if (highestFence !== undefined) await fence?.renew(highestFence);
  }
};

const copyOrigin = ({ from, number }: EventOrigin): EventOrigin => ({ from, number });
