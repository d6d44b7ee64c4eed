/**
 * Carries requests to keyed actors that run in other processes, with batching and congestion control. An actor is
 * identified by its *token* (its escaped key). Keys are grouped into *partitions*, each with one *owner* process.
 *
 * The requests of one event-loop turn that have the same destination share one message, called a bundle. Each
 * destination also has a congestion window, as in TCP: fewer requests are in flight when replies are slow. The others
 * wait here, where their timeout has not started. An overloaded owner therefore receives no storm of resends.
 *
 * A destination is at first a single partition. Partitions that turn out to have the same owner then share a destination. A
 * partition leaves it when a request fails, so that a partition that has moved or cannot commit does not hold up the others.
 */
import { AskTimeoutError, LeaseLostError, PayloadTooLargeError } from '../../../bus/errors.ts';
import type { Placement } from '../../../storage/actorStorage.ts';
import type { Clock } from '../../../timing/clock.ts';
import { atEndOfTurn } from '../../../timing/waiting.ts';
import { Fifo } from '../../base/fifo.ts';
import { UnitStateError } from '../../core/errors.ts';
import { type BundledReply, bundleWaitMs, decodeBundleReply, encodeBundle } from './bundles.ts';

/**
 * Bundles are kept small for pipelining: the sender prepares the next bundle while the owner serves the previous one.
 */
const bundleRequestsMax = 128;
const bundleBytesMax = 256_000;
/** After a bundle was too large for the server, requests are sent singly for this long. */
const bundlingPauseMs = 10_000;

/** The congestion window, in requests. */
const windowLimits = { min: 4, first: 32, max: 2_048 };
/**
 * The window doubles with each round trip faster than `fastRoundTripMs`, and halves after one slower than
 * `slowRoundTripMs`.
 */
const fastRoundTripMs = 200;
const slowRoundTripMs = 500;
/**
 * The maximum number of unresponsive actors that are tracked. Their requests are sent singly, outside the congestion
 * window.
 */
const blockedActorsMax = 64;
const noReply = new Uint8Array();

/** The retry state that all attempts of one request share. */
export interface Attempts {
  /** The time that they have spent queued for a busy but responsive owner, which does not count towards the timeout. */
  queuedMs: number;
  /** Called just before an attempt leaves. Returns false if the receiver might no longer recognise it as a retry. */
  admit(): boolean;
}

/** Where the requests for one partition go. */
interface Route {
  /** The destination of this partition alone, which is used while its owner is unknown. */
  readonly dedicated: Destination;
  /** Once the partition's owner is known, the destination that all partitions of that owner share. */
  shared?: { readonly owner: string; readonly destination: Destination } | undefined;
}

interface ForwardedRequest {
  readonly route: Route;
  readonly queuedAtMs: number;
  readonly attempts: Attempts | undefined;
  readonly token: string;
  readonly data: Uint8Array;
  readonly resolve: (reply: Uint8Array) => void;
  readonly reject: (error: unknown) => void;
}

export interface ForwarderOptions {
  /** The id of the supervised child, for error messages. */
  readonly id: string;
  readonly placement: Pick<Placement, 'partitionOf' | 'forward'>;
  readonly clock: Clock;
}

export class Forwarder {
  readonly #options: ForwarderOptions;
  readonly #routes = new Map<string, Route>();
  /** The tokens of actors that did not reply in time. Their retries must not hold up other actors. */
  readonly #blockedTokens = new Set<string>();

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  /** Sends a request to the actor's owner and resolves with the reply, like `Placement.forward`. */
  forward(token: string, data: Uint8Array, attempts?: Attempts): Promise<Uint8Array> {
    const partition = this.#options.placement.partitionOf(token);
    const route = this.#routes.get(partition) ?? { dedicated: this.#createDestination() };
    this.#routes.set(partition, route);
    const queuedAtMs = this.#options.clock.elapsed();
    return new Promise((resolve, reject) =>
      (route.shared?.destination ?? route.dedicated).add({ token, route, data, queuedAtMs, attempts, resolve, reject }),
    );
  }

  #createDestination(): Destination {
    return new Destination(this.#options, this.#blockedTokens, (route, owner) => this.#routeToOwner(route, owner));
  }

  /** Moves a partition to the destination of its owner, once a reply has named that owner. */
  #routeToOwner(route: Route, owner: string): void {
    if (route.shared?.owner === owner) return;
    const existingRoute = [...this.#routes.values()].find(({ shared }) => shared?.owner === owner);
    route.shared = existingRoute?.shared ?? { owner, destination: this.#createDestination() };
  }
}

/** A send queue with its own congestion window, for one partition or for the partitions of one owner. */
class Destination {
  readonly #options: ForwarderOptions;
  readonly #queue = new Fifo<ForwardedRequest>();
  readonly #blockedTokens: Set<string>;
  readonly #onOwnerReplied: (route: Route, owner: string) => void;
  #congestionWindow = windowLimits.first;
  #inFlight = 0;
  #windowShrunkAtMs = Number.NEGATIVE_INFINITY;
  /** When the destination last served a request. */
  #lastReplyMs = Number.NEGATIVE_INFINITY;
  #bundlingDisabledUntilMs = Number.NEGATIVE_INFINITY;
  #isScheduled = false;

  constructor(options: ForwarderOptions, blockedTokens: Set<string>, onServed: (route: Route, owner: string) => void) {
    this.#options = options;
    this.#blockedTokens = blockedTokens;
    this.#onOwnerReplied = onServed;
  }

  add(request: ForwardedRequest): void {
    if (this.#blockedTokens.has(request.token)) void this.#sendUnbundled(request);
    else {
      this.#queue.put(request);
      this.#schedule();
    }
  }

  /** Sends as many queued requests as the congestion window allows, at the end of this event-loop turn. */
  #schedule(): void {
    if (this.#isScheduled || this.#queue.size === 0) return;
    this.#isScheduled = true;
    atEndOfTurn(this.#options.clock, () => {
      this.#isScheduled = false;
      while (this.#queue.size > 0 && this.#inFlight < this.#congestionWindow) {
        const [first, ...others] = this.#takeNextBundle().filter((request) => this.#admit(request));
        if (first !== undefined) void this.#send([first, ...others]);
      }
    });
  }

  /** Returns whether a request may be sent. It fails one that was held up too long, as in a paused process. */
  #admit(request: ForwardedRequest): boolean {
    if (request.attempts?.admit() !== false) return true;
    request.reject(new UnitStateError(this.#options.id, 'did not reply while the request could be retried'));
    return false;
  }

  #takeNextBundle(): readonly [ForwardedRequest, ...ForwardedRequest[]] {
    const mayBundle = this.#options.clock.elapsed() >= this.#bundlingDisabledUntilMs;
    const limit = mayBundle ? Math.min(bundleRequestsMax, this.#congestionWindow - this.#inFlight) : 1;
    const requests: [ForwardedRequest, ...ForwardedRequest[]] = [this.#queue.take() as ForwardedRequest];
    let bytes = requests[0].data.length;
    while (requests.length < limit && this.#queue.first !== undefined) {
      bytes += this.#queue.first.data.length;
      if (bytes > bundleBytesMax) break;
      requests.push(this.#queue.take() as ForwardedRequest);
    }
    return requests;
  }

  /** Sends requests in one message, and adjusts the congestion window to its round-trip time. */
  async #send(requests: readonly [ForwardedRequest, ...ForwardedRequest[]]): Promise<void> {
    const { clock, id } = this.#options;
    const sentMs = clock.elapsed();
    this.#inFlight += requests.length;
    const error = await (requests.length === 1 ? this.#sendUnbundled(requests[0]) : this.#sendBundle(requests));
    this.#inFlight -= requests.length;
    const roundTripMs = clock.elapsed() - sentMs;
    // Shrink the window only for messages sent since it last shrank, so that one congestion episode halves it only
    // once.
    if (roundTripMs > slowRoundTripMs && sentMs >= this.#windowShrunkAtMs) {
      this.#congestionWindow = Math.max(windowLimits.min, this.#congestionWindow >> 1);
      this.#windowShrunkAtMs = clock.elapsed();
    } else if (roundTripMs <= slowRoundTripMs && error === undefined && this.#queue.size > 0)
      this.#congestionWindow = Math.min(
        windowLimits.max,
        this.#congestionWindow + (roundTripMs < fastRoundTripMs ? requests.length : 1),
      );
    // The owner has been silent for a whole timeout, so fail the queued requests too. Their senders retry them.
    if (error instanceof AskTimeoutError && this.#lastReplyMs <= sentMs) {
      const unresponsiveOwnerError = new UnitStateError(id, 'runs in a process that is not responding');
      for (const request of this.#queue.takeAll()) this.#fail(request, unresponsiveOwnerError);
    }
    this.#schedule();
  }

  /** Settles the request, and resolves with its error, if any. */
  async #sendUnbundled(request: ForwardedRequest): Promise<unknown> {
    const { token, data, resolve } = request;
    if (!this.#admit(request)) return undefined;
    const lastReplyMs = this.#lastReplyMs;
    try {
      resolve(await this.#options.placement.forward(token, data));
      this.#lastReplyMs = this.#options.clock.elapsed();
      this.#blockedTokens.delete(token);
      return undefined;
    } catch (error) {
      if (error instanceof AskTimeoutError) this.#markBlocked(token);
      this.#fail(request, error, lastReplyMs);
      return error;
    }
  }

  /** Settles or requeues the requests, and resolves with the error of the whole bundle, if any. */
  async #sendBundle(requests: readonly [ForwardedRequest, ...ForwardedRequest[]]): Promise<unknown> {
    const { placement, clock, id } = this.#options;
    const lastReplyMs = this.#lastReplyMs;
    try {
      const response = await placement.forward(requests[0].token, encodeBundle(requests.map(({ data }) => data)));
      const { owner, replies } = decodeBundleReply(response) ?? {
        replies: requests.map(({ route }): BundledReply => (route === requests[0].route ? response : noReply)),
      };
      // Instead of its bytes, a reply can be `large` (it did not fit into the bundle), `unfinished` (the actor took too
      // long) or empty (the request must be retried). A response that is not a bundle applies to the first partition.
      // An unfinished actor is marked as blocked only if other requests in its bundle have finished. Otherwise, the
      // whole owner process is slow.
      const hasProgress = replies.some((reply) => reply !== 'unfinished');
      if (replies.some((reply) => reply !== 'unfinished' && reply.length > 0)) this.#lastReplyMs = clock.elapsed();
      for (const [index, request] of requests.entries()) {
        const reply = replies[index] ?? noReply;
        if (reply === 'large') void this.#sendUnbundled(request);
        else if (reply === 'unfinished') {
          if (hasProgress) this.#markBlocked(request.token);
          this.#fail(request, new AskTimeoutError(id, 'keyed', bundleWaitMs), lastReplyMs);
        } else if (reply.length === 0) this.#fail(request, new LeaseLostError(id), lastReplyMs);
        else {
          if (owner === undefined) request.route.shared = undefined;
          else this.#onOwnerReplied(request.route, owner);
          request.resolve(reply);
        }
      }
      return undefined;
    } catch (error) {
      if (error instanceof PayloadTooLargeError) {
        this.#bundlingDisabledUntilMs = clock.elapsed() + bundlingPauseMs;
        this.#queue.putBack(requests);
      } else for (const request of requests) this.#fail(request, error, lastReplyMs);
      return error;
    }
  }

  /**
   * Rejects a request. The time that it spent queued behind successful requests is excluded from its retry timeout.
   * @param lastReplyMs when the destination last replied before the request left the queue
   */
  #fail(
    { route, queuedAtMs, attempts, reject }: ForwardedRequest,
    error: unknown,
    lastReplyMs = this.#lastReplyMs,
  ): void {
    route.shared = undefined;
    if (attempts !== undefined) attempts.queuedMs += Math.max(0, lastReplyMs - queuedAtMs);
    reject(error);
  }

  #markBlocked(token: string): void {
    this.#blockedTokens.add(token);
    if (this.#blockedTokens.size > blockedActorsMax)
      this.#blockedTokens.delete(this.#blockedTokens.values().next().value ?? '');
  }
}
