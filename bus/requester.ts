/**
 * The client side of request/reply. It uses plain publish and subscribe with one reply inbox per connection,
 * `_INBOX.<from>.<random>.<n>`, because the client library's `request()` takes four times as long under load.
 *
 * A verb is an RPC method. A request to `any` goes to one ready validator, which is a node that can become the leader.
 * If the method is read-only (`reads`), a late reply triggers hedges, which are copies sent to other validators. If it
 * is safe but expensive to repeat (`repeats`), the request moves to another validator only after a failure.
 */
import type { RpcMethodTable } from '../protocol/declaration.ts';
import type { Clock } from '../timing/clock.ts';
import type { AskOptions, BusRandom, Frame, HeaderList, Transport } from './bus.ts';
import { buildHeaders, checkSize, contentTypeHeader, decodeFrame, encodePayload, frameFormat } from './codec.ts';
import { Deadlines, type Expirable } from './deadlines.ts';
import {
  AskTimeoutError,
  BusDeniedError,
  BusOptionError,
  BusUnavailableError,
  errorCodeHeader,
  NoRespondersError,
  readErrorReply,
} from './errors.ts';
import { FailoverRequests, timeoutHeader } from './failoverRequests.ts';
import { HedgedRequest, hedgeHeader, originalReplySubject } from './hedgedRequests.ts';
import { checkCustomSubject, type Subjects } from './subjects.ts';

export const askTimeoutDefaultMs = 5_000;
/** The maximum timeout stays below one minute, after which the permission to reply expires (`allow_responses`). */
export const askTimeoutMaxMs = 55_000;
/** The length of the random inbox token, which distinguishes two connections with the same node name. */
const inboxTokenLength = 18;
const noRespondersStatus = 503;
const roundTripSamplesMax = 4;
/** A request is neither hedged nor probed before this many round trips have passed. */
const roundTripsPerRetry = 2;

class PendingRequest implements Expirable {
  deadline = 0;
  /** Removes the listener from the caller's abort signal. */
  removeAbortListener: (() => void) | undefined;
  /** Repeats the request to other validators. Undefined if the request is not hedged. */
  hedge: HedgedRequest | undefined;
  readonly id: number;
  readonly outgoing: OutgoingRequest;
  readonly timeoutMs: number;
  readonly #remove: (pending: PendingRequest) => void;

  constructor(id: number, outgoing: OutgoingRequest, timeoutMs: number, remove: (pending: PendingRequest) => void) {
    this.id = id;
    this.outgoing = outgoing;
    this.timeoutMs = timeoutMs;
    this.#remove = remove;
  }

  expire(): void {
    this.#remove(this);
    this.outgoing.reject(
      this.hedge?.lastError ?? new AskTimeoutError(this.outgoing.to, this.outgoing.verb, this.timeoutMs),
    );
  }
}

/** A request and its promise. */
interface OutgoingRequest {
  readonly to: string;
  readonly verb: string;
  readonly subject: string;
  readonly resolve: (reply: unknown) => void;
  readonly reject: (error: unknown) => void;
  readonly onExtraReply: AskOptions['also'];
}

interface RequesterOptions {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly random: BusRandom;
  readonly verbs: RpcMethodTable;
  /** The validators to which a request to `any` may be hedged. */
  readonly validators: readonly string[];
}

const noOptions: AskOptions = {};

export class Requester {
  readonly #transport: Transport;
  readonly #subjects: Subjects;
  readonly #deadlines: Deadlines;
  readonly #verbs: RpcMethodTable;
  /** The validators, starting with the one that most recently replied to a hedge. */
  #validators: readonly string[];
  readonly #inbox: string;
  readonly #failover: FailoverRequests;
  readonly #pendingRequests = new Map<number, PendingRequest>();
  /** Handlers for additional replies to requests that have already settled. */
  readonly #extraReplyHandlers = new Map<number, (frame: Frame) => void>();
  /** The durations of the latest reads from a named node. */
  #roundTripsMs: readonly number[] = [];
  readonly #clock: Clock;
  #nextRequestId = 0;
  #isClosed = false;

  constructor({ transport, subjects, clock, random, verbs, validators }: RequesterOptions) {
    this.#transport = transport;
    this.#subjects = subjects;
    this.#verbs = verbs;
    this.#clock = clock;
    this.#validators = validators;
    this.#deadlines = new Deadlines(clock);
    const token = randomSubjectToken(random, inboxTokenLength);
    this.#inbox = `${subjects.inbox}${token}.`;
    this.#failover = new FailoverRequests({
      validators,
      offset: alphabet.indexOf(token.charAt(0)),
      clock,
      deadlines: this.#deadlines,
      linkDelayMs: () => this.#linkDelayMs(),
      probe: (to, timeoutMs) => this.#request(to, 'epoch.get', {}, { timeoutMs }),
    });
    // Handlers that are still running during a drain need the replies to their own requests.
    const survivesDrain = true;
    transport.subscribe(`${this.#inbox}*`, undefined, (frame) => this.#onReply(frame), survivesDrain);
  }

  /**
   * Sends a request. The promise is awaited here, so that an unhandled rejection is attributed to the caller
   * (runtime/core/instance/attribution.ts).
   */
  async ask(to: string, verb: string, request: unknown, options: AskOptions = noOptions): Promise<unknown> {
    if (to !== 'any' || this.#verbs[verb]?.repeats !== true) return await this.#request(to, verb, request, options);
    return await this.#failover.ask(verb, checkTimeout(options.timeoutMs), (name, timeoutMs) =>
      this.#request(name, verb, request, { ...options, timeoutMs }, [hedgeHeader]),
    );
  }

  #request(to: string, verb: string, request: unknown, options: AskOptions, headers?: HeaderList): Promise<unknown> {
    const { also: onExtraReply, subject: customSubject } = options;
    const subject = customSubject === undefined ? this.#subjects.ask(to, verb) : checkCustomSubject(customSubject);
    return new Promise((resolve, reject) => {
      this.#send({ to, verb, subject, resolve, reject, onExtraReply }, request, options, headers);
    });
  }

  /** Rejects all pending requests, because their replies were lost with the connection. */
  failAll(message: string): void {
    for (const pending of [...this.#pendingRequests.values()])
      this.#settle(pending).reject(new BusUnavailableError(message));
  }

  /** Rejects the pending requests on a subject after the server has denied permission to publish on it. */
  failDenied(subject: string): void {
    for (const pending of [...this.#pendingRequests.values()]) {
      if (pending.outgoing.subject !== subject) continue;
      const { to, verb, reject } = this.#settle(pending);
      reject(new BusDeniedError(`not allowed to call ${verb} on ${to}`, { subject }));
    }
  }

  close(): void {
    this.#isClosed = true;
    this.failAll('the bus is closed');
    this.#deadlines.clear();
    this.#extraReplyHandlers.clear();
  }

  #send(outgoing: OutgoingRequest, request: unknown, options: AskOptions, extraHeaders?: HeaderList): void {
    const timeoutMs = checkTimeout(options.timeoutMs);
    const { data, contentType } = encodePayload(request, options.format);
    const spec = this.#verbs[outgoing.verb];
    let headers = buildHeaders(contentType, options.traceparent);
    // Send the caller's timeout only with load-balanced methods that are not plain reads, because only their requests
    // can queue at a validator. Other requests omit the header, which is faster.
    if (spec?.any && !spec.reads)
      headers = [...(headers ?? []), ...(extraHeaders ?? []), [timeoutHeader, String(timeoutMs)]];
    checkSize(this.#transport, outgoing.subject, data, headers);
    if (this.#isClosed) throw new BusUnavailableError('the bus is closed');
    if (!this.#transport.connected) throw new BusUnavailableError('the NATS server is unreachable');
    options.signal?.throwIfAborted();
    const pending = new PendingRequest(this.#nextRequestId++, outgoing, timeoutMs, (expiredRequest) =>
      this.#removePending(expiredRequest),
    );
    this.#pendingRequests.set(pending.id, pending);
    this.#deadlines.add(pending);
    if (options.signal !== undefined) this.#abortOn(pending, options.signal);
    const reply = this.#inbox + pending.id;
    // Hedge only small requests, because a hedge's extra header and longer subject could exceed the size limit.
    const isSmallEnoughToHedge = data.length < this.#transport.maxPayload / 4;
    if (outgoing.to === 'any' && isSmallEnoughToHedge && spec?.reads)
      pending.hedge = new HedgedRequest({
        validators: this.#validators,
        linkDelayMs: this.#linkDelayMs(),
        timeoutMs,
        deadlines: this.#deadlines,
        reply,
        publish: (to, hedgeReply) =>
          this.#transport.publish(
            this.#subjects.ask(to, outgoing.verb),
            data,
            [...(headers ?? []), hedgeHeader],
            hedgeReply,
          ),
      });
    this.#transport.publish(outgoing.subject, data, headers, reply);
  }

  #abortOn(pending: PendingRequest, signal: AbortSignal): void {
    const onAbort = () => this.#settle(pending).reject(signal.reason);
    signal.addEventListener('abort', onAbort, { once: true });
    pending.removeAbortListener = () => signal.removeEventListener('abort', onAbort);
  }

  #settle(pending: PendingRequest): OutgoingRequest {
    this.#deadlines.remove(pending);
    this.#removePending(pending);
    return pending.outgoing;
  }

  #removePending(pending: PendingRequest): void {
    this.#pendingRequests.delete(pending.id);
    pending.hedge?.cancel();
    pending.removeAbortListener?.();
  }

  #onReply(frame: Frame): void {
    const id = Number(originalReplySubject(frame.subject.slice(this.#inbox.length)));
    const pending = this.#pendingRequests.get(id);
    // This is a late or duplicate reply to a request that has already settled.
    if (pending === undefined) {
      this.#extraReplyHandlers.get(id)?.(frame);
      return;
    }
    const { outgoing, hedge } = pending;
    try {
      const reply = readReply(outgoing, frame);
      if (outgoing.onExtraReply !== undefined) this.#collectExtraReplies(pending, outgoing.onExtraReply);
      if (hedge?.lastTarget !== undefined) this.#preferValidator(hedge.lastTarget);
      if (hedge === undefined && this.#verbs[outgoing.verb]?.reads) this.#recordRoundTrip(pending);
      this.#settle(pending).resolve(reply);
    } catch (error) {
      if (!hedge?.onFailure(error)) this.#settle(pending).reject(error);
    }
  }

  #recordRoundTrip({ deadline, timeoutMs }: PendingRequest): void {
    const roundTripMs = this.#clock.elapsed() - (deadline - timeoutMs);
    this.#roundTripsMs = [...this.#roundTripsMs, roundTripMs].slice(-roundTripSamplesMax);
  }

  /** The shortest recent round trip reflects the link, and not a busy node. */
  #linkDelayMs(): number {
    return this.#roundTripsMs.length === 0 ? 0 : Math.ceil(roundTripsPerRetry * Math.min(...this.#roundTripsMs));
  }

  /** Passes additional replies to `onExtraReply` until the request's timeout. */
  #collectExtraReplies({ outgoing, id, timeoutMs }: PendingRequest, onExtraReply: (reply: unknown) => void): void {
    this.#extraReplyHandlers.set(id, (frame) => {
      const reply = ignoringErrors(() => readReply(outgoing, frame));
      if (reply !== undefined) onExtraReply(reply);
    });
    this.#deadlines.add({ timeoutMs, deadline: 0, expire: () => this.#extraReplyHandlers.delete(id) });
  }

  /** Makes later hedges start with the validator that was tried last, because the reply most likely came from it. */
  #preferValidator(name: string): void {
    const index = this.#validators.indexOf(name);
    if (index > 0) this.#validators = [...this.#validators.slice(index), ...this.#validators.slice(0, index)];
  }
}

/** @throws NoRespondersError, RemoteError */
const readReply = (outgoing: OutgoingRequest, frame: Frame): unknown => {
  const { headers } = frame;
  if (headers === undefined) return decodeFrame(frame, frameFormat(frame, undefined));
  if (headers.code === noRespondersStatus && frame.data.length === 0)
    throw new NoRespondersError(outgoing.to, outgoing.verb);
  const payload = decodeFrame(frame, frameFormat(frame, headers.get(contentTypeHeader, 'insensitive')));
  const status = headers.get(errorCodeHeader, 'insensitive');
  if (status !== '') throw readErrorReply(status, headers, payload);
  return payload;
};

/**
 * Returns undefined if `read` throws. Errors in additional replies are ignored, because the request has already
 * succeeded.
 */
const ignoringErrors = <T>(read: () => T): T | undefined => {
  try {
    return read();
  } catch {
    return undefined;
  }
};

const checkTimeout = (timeoutMs: number | undefined): number => {
  if (timeoutMs === undefined) return askTimeoutDefaultMs;
  if (!(timeoutMs > 0 && timeoutMs <= askTimeoutMaxMs)) throw new BusOptionError('timeoutMs', `1 … ${askTimeoutMaxMs}`);
  return Math.ceil(timeoutMs);
};

const alphabet = '0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_-';
const alphabetMask = 63;

/** Returns a random subject token of `[A-Za-z0-9_-]`, with six bits of entropy per character. */
export const randomSubjectToken = (random: BusRandom, length: number): string => {
  let token = '';
  for (const byte of random.bytes(length)) token += alphabet[byte & alphabetMask];
  return token;
};
