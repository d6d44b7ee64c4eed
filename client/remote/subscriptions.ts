/**
 * Keeps all subscriptions of a client connected. The server is stateless, so an open stream cannot be changed, and a
 * browser allows only a few streams. The main session therefore stays open, and later subscriptions share a second
 * session, which is replaced when one is added. Both are merged once that has cost as much as a merge. A new session
 * sends the ID of each last received state, so that unchanged states are not sent again.
 */
import { Observers } from './observers.ts';
import { delayMsMax, retryDelayMs } from './retry.ts';
import { Session, type SessionOptions, type Subscriber } from './session.ts';
import { ReadQueue } from './stateReads.ts';
import type { Fetch } from './transport.ts';
import type { ConnectionState, RemoteConnection } from './types.ts';

/** Subscription changes within this time, such as those of one render, are batched into a single reconnect. */
const reconnectBatchMs = 10;
/**
 * How long a reconnect is postponed while the current session is still loading its initial states. Without this delay,
 * frequent subscription changes would keep restarting the load.
 */
const loadingGraceMs = 2_000;
/** Fewer subscriptions are cheap to repeat, and not worth a second connection. */
const keptSubscriptionsMin = 10;

/** The browser's global `document`, which is undefined on a server. */
declare const document: (EventTarget & { readonly hidden: boolean }) | undefined;
const browserDocument = typeof document === 'undefined' ? undefined : document;

export class Subscriptions {
  readonly #fetch: Fetch;
  readonly #subscribers = new Set<Subscriber>();
  readonly #workingStreamKinds: SessionOptions['workingStreamKinds'] = new Set();
  readonly #observers = new Observers<ConnectionState>();
  #state: ConnectionState = { status: 'idle' };
  #readQueue = new ReadQueue();
  /** The main session, and possibly a second one with the subscriptions that were added since. */
  #sessions: Session[] = [];
  /** The number of subscriptions that second sessions have repeated since the main session started. */
  #repeatedCount = 0;
  /** The timer that starts the next session. */
  #connectTimer: ReturnType<typeof setTimeout> | undefined;
  #failureCount = 0;

  constructor(fetch: Fetch) {
    this.#fetch = fetch;
  }

  readonly connection: RemoteConnection = {
    getSnapshot: () => this.#state,
    subscribe: (listener) => {
      const observer = this.#observers.register(listener);
      observer.next(this.#state);
      return { unsubscribe: () => void this.#observers.delete(observer) };
    },
  };

  /** Returns a function that removes the subscriber. */
  add(subscriber: Subscriber): () => void {
    browserDocument?.addEventListener('visibilitychange', this.#updateConnection);
    this.#subscribers.add(subscriber);
    this.#updateConnection();
    return () => {
      if (this.#subscribers.delete(subscriber)) this.#updateConnection();
    };
  }

  /**
   * Connects or disconnects after a change of subscribers or visibility. A hidden tab disconnects, because over
   * HTTP/1.1 all tabs share six connections per host.
   */
  readonly #updateConnection = (): void => {
    if (this.#subscribers.size === 0) browserDocument?.removeEventListener('visibilitychange', this.#updateConnection);
    if (this.#subscribers.size === 0 || browserDocument?.hidden) {
      this.#disconnect();
      this.#setState({ status: 'idle' });
      return;
    }
    if (this.#connectTimer === undefined)
      this.#connectAfter(this.#sessions.every(({ isSettled }) => isSettled) ? reconnectBatchMs : loadingGraceMs);
    if (this.#state.status === 'idle') this.#setState({ status: 'connecting' });
  };

  #disconnect(): void {
    clearTimeout(this.#connectTimer);
    this.#connectTimer = undefined;
    for (const session of this.#sessions.splice(0)) session.close();
    this.#repeatedCount = 0;
    this.#readQueue = new ReadQueue();
  }

  #connectAfter(delayMs: number): void {
    clearTimeout(this.#connectTimer);
    this.#connectTimer = setTimeout(() => this.#connect(), Math.min(delayMs, delayMsMax));
  }

  #connect(): void {
    this.#connectTimer = undefined;
    if (this.#keepMainSession()) return;
    this.#disconnect();
    if (this.#subscribers.size === 0) this.#updateConnection();
    else this.#startSession([...this.#subscribers]);
  }

  /** Connects the added subscriptions beside the main session. Returns false if that session should be replaced. */
  #keepMainSession(): boolean {
    const [main, second] = this.#sessions;
    if (main === undefined || !this.#sessions.every(({ isConnected }) => isConnected)) return false;
    const added = [...this.#subscribers].filter((subscriber) => !main.members.has(subscriber));
    const keptCount = this.#subscribers.size - added.length;
    // The server still sends the states of subscribers that have left, so they may be at most half of the session.
    if (keptCount < Math.max(keptSubscriptionsMin, main.members.size / 2)) return false;
    const repeated = added.filter((subscriber) => second?.members.has(subscriber));
    if (repeated.length === added.length && added.length >= (second?.members.size ?? 0) / 2) return true;
    this.#repeatedCount += repeated.length;
    if (this.#repeatedCount > keptCount) return false;
    this.#sessions.splice(1)[0]?.close();
    if (added.length > 0) this.#startSession(added);
    return true;
  }

  #startSession(members: readonly Subscriber[]): void {
    const session = new Session(members, {
      fetch: this.#fetch,
      readQueue: this.#readQueue,
      subscribers: this.#subscribers,
      workingStreamKinds: this.#workingStreamKinds,
      failures: this.#failureCount,
      onSettled: (error) => (error === undefined ? this.#onConnected() : this.#reconnect(error)),
      onEnd: (error) => {
        this.#disconnect();
        this.#reconnect(error);
      },
    });
    this.#sessions.push(session);
  }

  #onConnected(): void {
    if (!this.#sessions.every(({ isConnected }) => isConnected)) return;
    this.#failureCount = 0;
    if (this.#connectTimer !== undefined) this.#connectAfter(reconnectBatchMs);
    if (this.#subscribers.size === 0) this.#updateConnection();
    else this.#setState({ status: 'connected' });
  }

  #reconnect(error: unknown): void {
    this.#connectAfter(retryDelayMs(this.#failureCount++, error));
    if (error !== undefined) this.#setState({ status: 'reconnecting', error });
  }

  #setState(state: ConnectionState): void {
    if (state.status === this.#state.status && state.error === this.#state.error) return;
    this.#state = state;
    this.#observers.next(state);
  }
}
