/**
 * A session connects a fixed list of subscriptions once, and ends when any of its streams does. It normally has one
 * shared stream. A subscription gets a stream of its own if the shared one is refused, which happens if a
 * middleware or `authorize` allows only GET requests.
 *
 * A subscription is *settled* once it has received its first state or an error.
 */
import type { EventSourceMessage } from 'eventsource-parser';
import { sharedStreamPath, subscriptionsPerStreamMax } from '../../protocol/keyed/sharedStream.ts';
import { readEventStream } from './eventStream.ts';
import { HttpError } from './responses.ts';
import { isRetryableStatus } from './retry.ts';
import { type ReadQueue, readState } from './stateReads.ts';
import { type ActorAddress, actorPath, type Fetch, type FetchInit } from './transport.ts';

export interface Subscriber extends ActorAddress {
  /**
   * The id of the last state that this subscriber received. After a reconnect, the server does not resend that state.
   */
  lastId?: string | undefined;
  onState(json: string): void;
  onRejected(error: HttpError): void;
}

export interface SessionOptions {
  readonly fetch: Fetch;
  /** The current subscribers. The session ignores those that have left, and removes those that are rejected. */
  readonly subscribers: Set<Subscriber>;
  /** The sessions of a client share this queue, and with it the limit on parallel reads. */
  readonly readQueue: ReadQueue;
  /** The kinds of stream that have worked for this client before. The session adds to them. */
  readonly workingStreamKinds: Set<'shared' | 'single'>;
  /** The number of sessions in a row that have failed. */
  readonly failures: number;
  /** Called when every subscription has a result. `error` is set if one of them failed and needs another session. */
  readonly onSettled: (error: HttpError | undefined) => void;
  /** Called when the session ends. `error` is undefined if the server closed the stream normally. */
  readonly onEnd: (error: unknown) => void;
}

const eventStreamMimeType = 'text/event-stream';
/**
 * After this many failed sessions, each subscription gets its own stream. A single lost connection must not trigger
 * that fallback.
 */
const failuresBeforeFallback = 2;

/**
 * Whether an error is permanent, so that retrying is pointless. If this kind of stream has connected before, a proxy's
 * error counts as temporary, unless it is an authentication or authorisation error.
 */
const isPermanentRejection = (error: unknown, hasConnectedBefore: boolean): error is HttpError => {
  if (!(error instanceof HttpError) || error.status >= 500 || isRetryableStatus(error.status)) return false;
  return error.isFromHandler || !hasConnectedBefore || error.status === 401 || error.status === 403;
};

export class Session {
  /** The subscribers with which the session started, including those that have left. */
  readonly members: ReadonlySet<Subscriber>;
  readonly #options: SessionOptions;
  readonly #connections: AbortController[] = [];
  readonly #pendingSubscribers: Set<Subscriber>;
  /** The subscribers that are retried in the next session. */
  readonly #failedSubscribers = new Set<Subscriber>();
  #failure: HttpError | undefined;
  #isClosed = false;

  constructor(members: readonly Subscriber[], options: SessionOptions) {
    this.members = new Set(members);
    this.#options = options;
    this.#pendingSubscribers = new Set(members);
    const remainingSubscribers = [...members];
    while (remainingSubscribers.length > 0)
      void this.#openSharedStream(remainingSubscribers.splice(0, subscriptionsPerStreamMax));
  }

  get isSettled(): boolean {
    return this.#pendingSubscribers.size === 0;
  }

  get isConnected(): boolean {
    return this.isSettled && this.#failure === undefined;
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of this.#connections) connection.abort();
  }

  async #openSharedStream(subscribers: readonly Subscriber[]): Promise<void> {
    const { workingStreamKinds, readQueue } = this.#options;
    const subscriptions = subscribers.map(({ actor, key, lastId }) => ({ actor, key, lastId }));
    const headers = { accept: eventStreamMimeType, 'content-type': 'application/json' };
    let errorCount = 0;
    const onEvent = (message: EventSourceMessage): void => {
      workingStreamKinds.add('shared');
      const [type, index] = (message.event ?? '').split(' ');
      const subscriber = subscribers[Number(index)];
      if (subscriber === undefined) return;
      if (type === 'state') this.#onState(subscriber, message);
      if (type === 'changed') readQueue.add(subscriber, () => this.#fetchChangedState(subscriber, message));
      if (type === 'unchanged') this.#markSettled(subscriber);
      if (type !== 'error') return;
      errorCount++;
      this.#onError(subscriber, JSON.parse(message.data));
    };
    try {
      await this.#readStream(
        sharedStreamPath,
        { method: 'POST', headers, body: JSON.stringify({ subscriptions }) },
        onEvent,
      );
      // The server closes the stream at once if all of its subscriptions failed. Keep the session open in that case,
      // because those subscriptions are retried individually.
      if (errorCount < subscribers.length) this.#end();
    } catch (error) {
      if (!this.#isClosed) this.#onSharedStreamFailed(subscribers, error);
    }
  }

  #onSharedStreamFailed(subscribers: readonly Subscriber[], error: unknown): void {
    const { workingStreamKinds, failures } = this.#options;
    // The list of subscriptions is too large for one request, so split it across two streams.
    if (error instanceof HttpError && error.status === 413 && subscribers.length > 1) {
      const half = subscribers.length >> 1;
      void this.#openSharedStream(subscribers.slice(0, half));
      void this.#openSharedStream(subscribers.slice(half));
      return;
    }
    const hasWorked = workingStreamKinds.has('shared');
    const shouldTryFallback = workingStreamKinds.has('single') || failures >= failuresBeforeFallback;
    // A CORS policy that forbids the shared stream's POST looks like a network error, so repeated network errors also
    // trigger the fallback.
    const mayBeBlockedByCors = !hasWorked && shouldTryFallback && !(error instanceof HttpError);
    if (!mayBeBlockedByCors && !isPermanentRejection(error, hasWorked)) this.#end(error);
    else for (const subscriber of subscribers) void this.#openSingleStream(subscriber);
  }

  /**
   * Opens a GET stream for one actor. It sends no `Last-Event-ID`, because a CORS policy that does not allow that
   * header would block every reconnect.
   */
  async #openSingleStream(subscriber: Subscriber): Promise<void> {
    const { workingStreamKinds } = this.#options;
    try {
      await this.#readStream(actorPath(subscriber), { headers: { accept: eventStreamMimeType } }, (message) => {
        workingStreamKinds.add('single');
        this.#onState(subscriber, message);
      });
      this.#end();
    } catch (error) {
      this.#onActorRequestFailed(subscriber, error);
    }
  }

  async #fetchChangedState(subscriber: Subscriber, { id }: EventSourceMessage): Promise<void> {
    const { fetch, subscribers } = this.#options;
    if (this.#isClosed || this.#failedSubscribers.has(subscriber) || !subscribers.has(subscriber))
      return this.#markSettled(subscriber);
    try {
      const data = JSON.stringify(await readState(fetch, subscriber));
      if (!this.#isClosed) this.#onState(subscriber, { id, data });
    } catch (error) {
      this.#onActorRequestFailed(subscriber, error);
    }
  }

  #onActorRequestFailed(subscriber: Subscriber, error: unknown): void {
    const { workingStreamKinds, subscribers } = this.#options;
    if (this.#isClosed) return;
    this.#pendingSubscribers.add(subscriber);
    if (isPermanentRejection(error, workingStreamKinds.size > 0)) {
      if (subscribers.delete(subscriber)) subscriber.onRejected(error);
      this.#markSettled(subscriber);
    } else if (error instanceof HttpError && error.status !== 429 && error.retryAfterMs === 0)
      this.#retryLater(subscriber, error);
    else this.#end(error);
  }

  /** Leaves a failed subscription for the next session, without interrupting the other subscriptions. */
  #retryLater(subscriber: Subscriber, error: HttpError): void {
    this.#failure = error;
    this.#failedSubscribers.add(subscriber);
    this.#markSettled(subscriber);
  }

  #readStream(path: string, init: FetchInit, onEvent: (message: EventSourceMessage) => void): Promise<void> {
    const connection = new AbortController();
    this.#connections.push(connection);
    return readEventStream((signal) => this.#options.fetch(path, { ...init, signal }), connection, onEvent);
  }

  #onState(subscriber: Subscriber, { id, data }: EventSourceMessage): void {
    if (this.#options.subscribers.has(subscriber)) subscriber.onState(data);
    subscriber.lastId = id;
    this.#markSettled(subscriber);
  }

  #onError(subscriber: Subscriber, body: { readonly status: number }): void {
    const error = new HttpError(body.status, body);
    this.#pendingSubscribers.add(subscriber);
    const { workingStreamKinds, failures } = this.#options;
    // The server's `authorize` callback may throw on the shared stream's URL. After repeated 500 errors, fall back to a
    // separate stream on the actor's own URL.
    const mayNeedDedicatedStream =
      error.status === 500 && (workingStreamKinds.has('single') || failures >= failuresBeforeFallback);
    if (mayNeedDedicatedStream || isPermanentRejection(error, true)) void this.#openSingleStream(subscriber);
    else this.#retryLater(subscriber, error);
  }

  #markSettled(subscriber: Subscriber): void {
    if (this.#pendingSubscribers.delete(subscriber) && this.isSettled && !this.#isClosed)
      this.#options.onSettled(this.#failure);
  }

  #end(error?: unknown): void {
    if (this.#isClosed) return;
    this.close();
    this.#options.onEnd(error ?? (this.isSettled ? undefined : new Error('the event stream ended before its states')));
  }
}
