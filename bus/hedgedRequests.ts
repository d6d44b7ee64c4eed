/**
 * Hedged requests: if a load-balanced request gets no reply within 250 ms, it is sent to each validator in turn. Such a
 * request is addressed to `any`, which stands for any validator (a node that can become the leader), and a header marks
 * each copy as such. A nats-server takes 9 s to notice a hung or disconnected client and keeps routing requests to it
 * until then, so a plain retry could reach the same validator again.
 *
 * Only read-only RPC methods are hedged, because they are safe and cheap to run twice. On a slow link, a hedge waits
 * longer, because it would only queue behind the request that it repeats.
 *
 * A "no responders" status also triggers one round, because nats-server before 2.9.17 may keep choosing a closed route
 * after a member has left, and then returns that status wrongly for every second request.
 */
import { IsochronError } from '../protocol/errors.ts';
import type { FrameHeaders } from './bus.ts';
import type { Deadlines, Expirable } from './deadlines.ts';
import { NoRespondersError } from './errors.ts';

/**
 * How long to wait for a reply before trying the next validator. A healthy validator replies within a few milliseconds.
 */
const hedgeDelayMs = 250;
/** The interval between retries once every validator has been tried. */
const retryIntervalMs = 500;

/** The header that marks a hedge: a copy of a load-balanced request that is sent directly to one validator. */
export const hedgeHeader = ['Isochron-To', 'any'] as const;
/** Returns whether a request is a hedge (a directly addressed copy of a load-balanced request). */
export const isHedge = (headers: FrameHeaders | undefined): boolean =>
  headers !== undefined && headers.get(hedgeHeader[0], 'insensitive') === hedgeHeader[1];

/** A hedge's reply subject is that of its request, followed by this separator and the hedge's number. */
const hedgeSeparator = '~';
/** Returns the reply subject of the original request, given its own or that of one of its hedges. */
export const originalReplySubject = (reply: string): string => {
  const index = reply.indexOf(hedgeSeparator);
  return index === -1 ? reply : reply.slice(0, index);
};

/** Returns whether another validator may succeed, because this one is unreachable or its actor is not running. */
export const isRetryable = (error: unknown): boolean =>
  error instanceof IsochronError &&
  (error.status >= 500 || error.code === 'UNKNOWN_VERB' || error.code === 'UNIT_STATE');

interface HedgeOptions {
  /** The validators, in the order in which they are tried. */
  readonly validators: readonly string[];
  readonly timeoutMs: number;
  /** The time within which this link cannot be expected to deliver a reply. */
  readonly linkDelayMs: number;
  readonly deadlines: Deadlines;
  /** The reply subject of the original request. */
  readonly reply: string;
  readonly publish: (to: string, reply: string) => void;
}

/** Sends a request to one validator after another until one replies. */
export class HedgedRequest {
  readonly #options: HedgeOptions;
  /** The targets of one round: each validator, and then `any`, because new validators may have joined. */
  readonly #targets: readonly string[];
  #nextAttempt: Expirable | undefined;
  /** The number of hedges sent. `lastTarget` is the target of the latest one. */
  #hedgesSent = 0;
  lastTarget: string | undefined;
  /** The number of failed attempts. */
  #failureCount = 0;
  lastError: unknown;
  /**
   * Whether the first attempt got a "no responders" status. If the last attempt gets one too, the request fails without
   * waiting for hung validators.
   */
  #hadNoResponders = false;

  constructor(options: HedgeOptions) {
    this.#options = options;
    this.#targets = [...options.validators, 'any'];
    this.#scheduleNext();
  }

  /** Handles an error reply. Returns whether another attempt is pending or has just been started. */
  onFailure(error: unknown): boolean {
    const isNoResponders = error instanceof NoRespondersError;
    if (this.#hedgesSent === 0) this.#hadNoResponders = isNoResponders;
    const isNoRespondersConfirmed = isNoResponders && this.#hadNoResponders && this.#hedgesSent >= this.#targets.length;
    if (isNoRespondersConfirmed || !isRetryable(error)) return false;
    this.lastError = error;
    this.#failureCount++;
    // The original request or a hedge is still unanswered, so wait for its reply.
    if (this.#failureCount <= this.#hedgesSent) return true;
    if (this.#hedgesSent >= this.#targets.length) return false;
    this.cancel();
    this.#sendNext();
    return true;
  }

  cancel(): void {
    if (this.#nextAttempt !== undefined) this.#options.deadlines.remove(this.#nextAttempt);
  }

  #scheduleNext(): void {
    const { deadlines, linkDelayMs, timeoutMs } = this.#options;
    const { length } = this.#targets;
    const isRoundOver = this.#hedgesSent >= length;
    const waitMs = isRoundOver ? retryIntervalMs : Math.ceil(Math.min(hedgeDelayMs, timeoutMs / (length + 1)));
    this.#nextAttempt = { timeoutMs: Math.max(waitMs, linkDelayMs), deadline: 0, expire: () => this.#sendNext() };
    deadlines.add(this.#nextAttempt);
  }

  #sendNext(): void {
    const to = this.#targets[this.#hedgesSent++ % this.#targets.length] ?? 'any';
    this.lastTarget = to;
    this.#scheduleNext();
    // The server permits one reply per subject, and logs an error for a second one. A stalled validator can receive
    // several copies before it replies to the first, so each needs its own subject.
    this.#options.publish(to, `${this.#options.reply}${hedgeSeparator}${this.#hedgesSent}`);
  }
}
