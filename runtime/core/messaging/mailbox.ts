/**
 * A mailbox queues the messages for one supervised child. It belongs to the child rather than to an incarnation (one
 * run of that child), so messages sent during a restart are delivered to the next incarnation. A message is dequeued
 * before it is handled, which gives at-most-once delivery.
 *
 * Dispatch is run-to-completion: a system handles one message at a time, and messages sent meanwhile are queued, so
 * long chains need no recursion. When the system is idle, a message is handled synchronously.
 *
 * Unlike in OTP, queued messages survive a restart and mailboxes are bounded, so one slow actor cannot exhaust the
 * process's memory. Trade-off: `send` does not report whether a queued message was handled. A sender that needs to know
 * must wait for the resulting state.
 */
import { inspect } from 'node:util';
import type { AnyEventObject } from 'xstate';
import type { Clock } from '../../../timing/clock.ts';
import { runInEmptyContext } from '../../base/asyncContext.ts';
import { Fifo } from '../../base/fifo.ts';
import type { ActorMeters } from '../../observability/metrics/metricsActor.ts';
import type { Overflow } from '../../options/overflow.ts';
import type { TraceContext, Tracing } from '../../world/world.ts';
import { isInWatchedDispatch } from '../instance/watchedDispatch.ts';
import type { DeadLetterReason } from './deadLetters.ts';
import { type Envelope, type EventOutcome, failed } from './envelope.ts';

export interface MailboxOptions {
  /** Maximum number of queued messages. With `backpressure`, it also limits the number of blocked senders. */
  readonly capacity: number;
  /** What happens to a new message when the mailbox is full. */
  readonly overflow: Overflow;
}

/**
 * The default mailbox. It can buffer a few seconds of messages from a fast sender during a restart, and when full uses
 * about as much memory as one actor.
 */
export const defaultMailbox: MailboxOptions = { capacity: 1_024, overflow: 'reject' };

export const resolveMailboxOptions = ({
  capacity = defaultMailbox.capacity,
  overflow = defaultMailbox.overflow,
}: Partial<MailboxOptions>): MailboxOptions => ({ capacity, overflow });

/**
 * The result of `send`: true if the message was handled or queued, false if no state handles it or it became a dead letter.
 * It is a promise when the sender has to wait, as with `backpressure`. For a keyed actor or a singleton, that promise
 * rejects unless the event was stored or declined.
 */
export type SendResult = boolean | Promise<boolean>;

/** @throws TypeError unless `event` is an object with a string `type` */
export const checkEvent = (event: AnyEventObject): void => {
  if (typeof (event as AnyEventObject | undefined)?.type === 'string') return;
  const description = inspect(event, { depth: 0, maxStringLength: 40 });
  throw new TypeError(`an event must be an object with a type, such as { type: 'count' }; got ${description}`);
};

/** As a callback of `forEach` or `map`, `send` receives a key and the collection, which are not options. */
export const checkNoSendOptions = (options: unknown, collection: unknown): void => {
  if (typeof options === 'object' && options !== null && collection === undefined)
    throw new TypeError('send has no options. To deduplicate retries to a keyed actor, use `request(event, { id })`');
};

/** The incarnation that handles the messages. */
interface EventHandler {
  /** Returns false if no active state handles the event. */
  deliver(event: AnyEventObject): unknown;
  deliverEnvelope?(envelope: Envelope): unknown;
  /** Fires the overdue timers that precede the event, which may end the incarnation. */
  catchUp?(envelope: Envelope): void;
  /** The number of messages that were passed to another thread or process and have not been handled yet. */
  readonly inFlight?: number;
  /** Whether the handler starts each event's span itself, because it may handle the event after `deliver` returns. */
  readonly startsSpans?: boolean;
}

/** What a mailbox needs from its child and its system. */
export interface MailboxHost {
  readonly scheduler: Scheduler;
  readonly clock: Clock;
  readonly tracing: Tracing | undefined;
  /** Undefined if metrics are disabled. */
  readonly meters: ActorMeters | undefined;
  /** The definition's name. */
  readonly actor: string;
  /** Called before `undelivered` when a message cannot be copied to another thread or process. */
  unsendable?(event: AnyEventObject, error: unknown): void;
  /** Called for each dead letter. */
  undelivered(event: AnyEventObject, reason: DeadLetterReason, stack?: string): void;
  /** Called after `undelivered`, for a sender that is waiting until its event is stored. */
  settle?(event: AnyEventObject, outcome: EventOutcome): void;
}

interface Message {
  readonly envelope: Envelope;
  readonly atMs: number;
  readonly trace: TraceContext | undefined;
}

interface BlockedSender {
  readonly message: Message;
  readonly resolveSend: (isQueued: boolean) => void;
}

export class Mailbox {
  readonly #host: MailboxHost;
  readonly #meters: ActorMeters | undefined;
  readonly #options: MailboxOptions;
  /** Undefined while no incarnation is up. */
  #receiver: EventHandler | undefined;
  /** The reason given to dead letters once the mailbox is closed, because its child will not restart. */
  #closedReason: DeadLetterReason | undefined;
  #currentEnvelope: Envelope | undefined;
  /** The queues are created lazily, because most mailboxes are always empty. */
  #queue: Fifo<Message> | undefined;
  #blockedSenders: Fifo<BlockedSender> | undefined;
  /** The number of messages delivered to incarnations so far. */
  deliveredCount = 0;
  /** Whether the mailbox is in the scheduler's run queue. */
  #isScheduled = false;

  constructor(host: MailboxHost, options: MailboxOptions) {
    this.#host = host;
    this.#meters = host.meters;
    this.#options = options;
  }

  /** The number of queued messages, including those of blocked senders. */
  get depth(): number {
    return (this.#queue?.size ?? 0) + (this.#blockedSenders?.size ?? 0);
  }

  get isClosed(): boolean {
    return this.#closedReason !== undefined;
  }

  /** The age of the oldest queued message in milliseconds, or 0 if the mailbox is empty. */
  get oldestAgeMs(): number {
    const oldest = this.#queue?.first;
    return oldest === undefined ? 0 : this.#host.clock.elapsed() - oldest.atMs;
  }

  /** Whether a message that is posted now would be handled before `post` returns. */
  get isReady(): boolean {
    const receiver = this.#receiver;
    return !this.#host.scheduler.busy && receiver !== undefined && this.depth === 0 && !this.#isAtCapacity(receiver);
  }

  /** Handles a message at once if the system is idle and the child is up, and otherwise queues it. */
  post(envelope: Envelope): SendResult {
    const { scheduler } = this.#host;
    this.#meters?.recordEnqueue(this.depth);
    const receiver = this.#receiver;
    if (receiver === undefined || !this.isReady) return this.#enqueue(envelope);
    const trace = this.#host.tracing?.here();
    scheduler.begin();
    try {
      return runInEmptyContext(() => this.#handle(receiver, envelope, 0, trace));
    } finally {
      scheduler.end();
    }
  }

  // ── Incarnations ──────────────────────────────────────────────────────────

  /** Starts delivering messages to an incarnation that is up. */
  attach(receiver: EventHandler): void {
    this.#closedReason = undefined;
    this.#receiver = receiver;
    this.resume();
  }

  /** Stops delivering messages. They are queued for the next incarnation. */
  detach(): void {
    this.#receiver = undefined;
  }

  /** Handles the exit of an incarnation. If it crashed, the message that it was handling becomes a dead letter. */
  onReceiverExited(hasCrashed: boolean, stack?: string): void {
    this.#receiver = undefined;
    const currentEnvelope = this.#currentEnvelope;
    this.#currentEnvelope = undefined;
    if (hasCrashed && currentEnvelope !== undefined) this.#deadLetter(currentEnvelope, 'crashed', stack);
  }

  /** Records that the message being handled has taken effect, so that a later crash does not make it a dead letter. */
  markApplied(): void {
    this.#currentEnvelope = undefined;
  }

  /** Requeues, at the front, messages that an incarnation received but did not start to handle. */
  requeue(envelopes: readonly Envelope[]): void {
    if (envelopes.length === 0) return;
    if (this.#closedReason !== undefined) {
      for (const envelope of envelopes) this.#deadLetter(envelope, this.#closedReason);
      return;
    }
    const atMs = this.#host.clock.elapsed();
    this.#queue ??= new Fifo();
    this.#queue.putBack(envelopes.map((envelope) => ({ envelope, atMs, trace: undefined })));
  }

  /** Closes the mailbox of a child that will not restart. Queued and new messages become dead letters. */
  close(reason: DeadLetterReason = 'stopped'): void {
    this.#closedReason = reason;
    this.#receiver = undefined;
    for (let message = this.#queue?.take(); message !== undefined; message = this.#queue?.take())
      this.#deadLetter(message.envelope, reason);
    for (let sender = this.#blockedSenders?.take(); sender !== undefined; sender = this.#blockedSenders?.take())
      this.#rejectSender(sender, reason);
  }

  /** Reopens the mailbox when the child is started again. */
  open(): void {
    this.#closedReason = undefined;
  }

  /** Resumes delivery, for example when an isolated incarnation has capacity again. */
  resume(): void {
    this.#schedule();
    this.#host.scheduler.run();
  }

  /**
   * Returns whether the number of messages in flight to another thread or process has reached the capacity. Without
   * this check, that number would be unbounded.
   */
  #isAtCapacity({ inFlight }: EventHandler): boolean {
    return inFlight !== undefined && inFlight >= this.#options.capacity;
  }

  // ── Queueing ──────────────────────────────────────────────────────────────

  #enqueue(envelope: Envelope): SendResult {
    if (this.#closedReason !== undefined) return this.#deadLetter(envelope, this.#closedReason);
    const { clock, tracing } = this.#host;
    const message: Message = { envelope, atMs: clock.elapsed(), trace: tracing?.here() };
    const { capacity, overflow } = this.#options;
    if ((this.#queue?.size ?? 0) < capacity) return this.#append(message);
    switch (overflow) {
      case 'reject':
        return this.#deadLetter(envelope, 'overflow');
      case 'dropOldest': {
        const oldest = this.#queue?.take();
        if (oldest !== undefined) this.#deadLetter(oldest.envelope, 'overflow');
        return this.#append(message);
      }
      case 'backpressure':
        return this.#blockSender(message);
    }
  }

  #append(message: Message): true {
    this.#queue ??= new Fifo();
    this.#queue.put(message);
    this.#schedule();
    return true;
  }

  #blockSender(message: Message): SendResult {
    if ((this.#blockedSenders?.size ?? 0) >= this.#options.capacity)
      return this.#deadLetter(message.envelope, 'overflow');
    this.#blockedSenders ??= new Fifo();
    const senders = this.#blockedSenders;
    return new Promise((resolveSend) => senders.put({ message, resolveSend }));
  }

  #rejectSender({ message, resolveSend }: BlockedSender, reason: DeadLetterReason): void {
    this.#deadLetter(message.envelope, reason);
    resolveSend(false);
  }

  /** Reports a dead letter, and returns false as the result of its `send`. */
  #deadLetter({ event }: Envelope, reason: DeadLetterReason, stack?: string): false {
    this.#host.undelivered(event, reason, stack);
    this.#host.settle?.(event, failed(reason));
    return false;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#receiver === undefined || (this.#queue?.size ?? 0) === 0) return;
    this.#isScheduled = true;
    this.#host.scheduler.add(this);
  }

  // ── Handling ──────────────────────────────────────────────────────────────

  /** Handles the oldest message if an incarnation is up. Called by the scheduler. */
  handleNext(): void {
    this.#isScheduled = false;
    const receiver = this.#receiver;
    if (receiver === undefined || this.#isAtCapacity(receiver)) return;
    const message = this.#queue?.take();
    if (message === undefined) return;
    this.#admitBlockedSender();
    const waitedMs = this.#meters === undefined ? 0 : this.#host.clock.elapsed() - message.atMs;
    runInEmptyContext(() => this.#handle(receiver, message.envelope, waitedMs, message.trace));
    this.#schedule();
  }

  /** Queues the message of the sender that has been blocked longest. */
  #admitBlockedSender(): void {
    const sender = this.#blockedSenders?.take();
    if (sender === undefined) return;
    this.#queue?.put(sender.message);
    sender.resolveSend(true);
  }

  /** Returns false if the message could not be delivered or was not handled. */
  #handle(receiver: EventHandler, envelope: Envelope, waitedMs: number, trace: TraceContext | undefined): boolean {
    receiver.catchUp?.(envelope);
    // If an overdue timer has ended the incarnation, keep the message for the next one.
    if (this.#receiver !== receiver) {
      this.requeue([envelope]);
      this.#schedule();
      return !this.isClosed;
    }
    const meters = this.#meters;
    const { tracing } = this.#host;
    this.#currentEnvelope = envelope;
    this.deliveredCount++;
    meters?.recordDequeue(waitedMs);
    const startMs = meters?.begin() ?? 0;
    let isDelivered = true;
    try {
      const result =
        tracing === undefined ? deliver(receiver, envelope) : this.#trace(tracing, receiver, envelope, trace);
      isDelivered = result !== false;
    } catch (error) {
      // Actors report their own errors, so this only catches messages that cannot be copied to a thread or process.
      isDelivered = false;
      this.#host.unsendable?.(envelope.event, error);
      this.#deadLetter(envelope, 'unsendable');
    }
    meters?.end(startMs);
    this.#currentEnvelope = undefined;
    return isDelivered;
  }

  #trace(tracing: Tracing, receiver: EventHandler, envelope: Envelope, trace: TraceContext | undefined): unknown {
    const run = () => deliver(receiver, envelope);
    if (receiver.startsSpans !== true) return tracing.dispatch(this.#host.actor, envelope.event.type, run, trace);
    return trace === undefined || tracing.resume === undefined ? run() : tracing.resume(trace, run);
  }
}

const deliver = (receiver: EventHandler, envelope: Envelope): unknown =>
  receiver.deliverEnvelope === undefined ? receiver.deliver(envelope.event) : receiver.deliverEnvelope(envelope);

/** Runs mailboxes round-robin, one message at a time, so that a flooded actor does not starve the others. */
export class Scheduler {
  readonly #clock: Clock;
  readonly #runQueue = new Fifo<Mailbox>();
  /** Whether a message is being handled. */
  #isDispatching = false;
  #isYielding = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether a new message has to be queued instead of being handled at once. */
  get busy(): boolean {
    return this.#isDispatching || isInWatchedDispatch();
  }

  /** `begin` and `end` enclose a message that a mailbox handles directly, without the run queue. */
  begin(): void {
    this.#isDispatching = true;
  }

  end(): void {
    this.#isDispatching = false;
    if (this.#runQueue.size > 0) this.run();
  }

  add(mailbox: Mailbox): void {
    this.#runQueue.put(mailbox);
    // The watchdog is timing a keyed actor, whose dispatch runs outside this scheduler and will not drain the run
    // queue. Schedule a run for when that dispatch has finished.
    if (!this.#isDispatching && isInWatchedDispatch()) runInEmptyContext(() => this.#clock.soon(() => this.run()));
  }

  /** Handles queued messages in batches, and yields to the event loop between batches. */
  run(): void {
    if (this.busy || this.#isYielding) return;
    this.#isDispatching = true;
    try {
      for (let count = 0; count < batchSizeMax && this.#runQueue.size > 0; count++) this.#runQueue.take()?.handleNext();
    } finally {
      this.#isDispatching = false;
    }
    if (this.#runQueue.size > 0) this.#yield();
  }

  #yield(): void {
    this.#isYielding = true;
    runInEmptyContext(() =>
      // Use a timer, because `soon` callbacks run before all timers and would starve them.
      this.#clock.after(0, () => {
        this.#isYielding = false;
        this.run();
      }),
    );
  }
}

/** Maximum number of messages per batch (a few milliseconds of work) before timers and sockets get a turn. */
const batchSizeMax = 1_000;
