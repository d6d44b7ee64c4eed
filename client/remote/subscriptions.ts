/**
 * Keeps all subscriptions of a client connected. The server is stateless, so the client reconnects, to any server
 * process, whenever its subscriptions change. It sends the ID of each last received state, so that unchanged states are
 * not sent again.
 */
import { Observers } from './observers.ts';
import { delayMsMax, retryDelayMs } from './retry.ts';
import { Session, type SessionOptions, type Subscriber } from './session.ts';
import type { Fetch } from './transport.ts';
import type { ConnectionState, RemoteConnection } from './types.ts';

/** Subscription changes within this time, such as those of one render, are batched into a single reconnect. */
const reconnectBatchMs = 10;
/**
 * How long a reconnect is postponed while the current session is still loading its initial states. Without this delay,
 * frequent subscription changes would keep restarting the load.
 */
const loadingGraceMs = 2_000;

/** The browser's global `document`, which is undefined on a server. */
declare const document: (EventTarget & { readonly hidden: boolean }) | undefined;
const browserDocument = typeof document === 'undefined' ? undefined : document;

export class Subscriptions {
  readonly #fetch: Fetch;
  readonly #subscribers = new Set<Subscriber>();
  readonly #workingStreamKinds: SessionOptions['workingStreamKinds'] = new Set();
  readonly #observers = new Observers<ConnectionState>();
  #state: ConnectionState = { status: 'idle' };
  #session: Session | undefined;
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
      this.#connectAfter(this.#session?.isSettled === false ? loadingGraceMs : reconnectBatchMs);
    if (this.#state.status === 'idle') this.#setState({ status: 'connecting' });
  };

  #disconnect(): void {
    clearTimeout(this.#connectTimer);
    this.#connectTimer = undefined;
    this.#session?.close();
    this.#session = undefined;
  }

  #connectAfter(delayMs: number): void {
    clearTimeout(this.#connectTimer);
    this.#connectTimer = setTimeout(() => this.#connect(), Math.min(delayMs, delayMsMax));
  }

  #connect(): void {
    this.#disconnect();
    if (this.#subscribers.size === 0) {
      this.#updateConnection();
      return;
    }
    this.#session = new Session({
      fetch: this.#fetch,
      subscribers: this.#subscribers,
      workingStreamKinds: this.#workingStreamKinds,
      failures: this.#failureCount,
      onSettled: (error) => (error === undefined ? this.#onConnected() : this.#reconnect(error)),
      onEnd: (error) => this.#reconnect(error),
    });
  }

  #onConnected(): void {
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
