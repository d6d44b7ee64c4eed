/**
 * Streams the states of keyed actors as server-sent events.
 *
 * The stream is conflated: it holds only the newest unsent state of each subscription, and produces messages only when the
 * connection asks for them. A slow subscriber therefore skips states instead of filling a queue. Each message is a whole
 * state whose id is a hash, so a client can resume on any process, and no log of past messages is needed.
 */
import { utf8 } from '../../protocol/bytes.ts';
import type { Clock } from '../../timing/clock.ts';
import { every } from '../../timing/waiting.ts';
import type { KeyedActorTarget } from '../core/messaging/keyedActors.ts';
import type { SharedState, StateFeeds } from './stateFeeds.ts';

/** Proxies commonly close a connection that is idle for 60 seconds, and clients detect a dead one by the silence. */
export const heartbeatMs = 10_000;
/** The first message tells `EventSource` how soon to reconnect, and makes servers flush the response headers. */
const openingMessage = 'retry: 500\n\n';
const heartbeatMessage = ':\n\n';
/** No further state is added to a chunk of this size, which bounds what a stalled connection holds. */
const chunkBytes = 65_536;

export interface Subscription {
  /** The position in the request for a shared stream. It is undefined in the stream of a single actor. */
  readonly index: number | undefined;
  readonly audience: string | undefined;
  /** The client only learns that the state has changed, and must read it from the actor's own URL. */
  readonly hidesState?: boolean;
  /** The id of the state that the client already has. */
  readonly lastId: string | undefined;
}

export interface StreamOptions {
  readonly clock: Clock;
  readonly feeds: StateFeeds;
  /** The stream ends after this time, so that the client is authorised again and a stalled client is released. */
  readonly lifetimeMs: number;
  /** Each of these signals ends the stream. */
  readonly signals: readonly AbortSignal[];
  /** Logs an error if necessary, and returns what the client may see of it. */
  readonly describeError: (error: unknown) => object;
  readonly onEnd: () => void;
}

export class EventStream {
  readonly #options: StreamOptions;
  readonly #ended = new AbortController();
  /** The functions that end the active subscriptions. */
  readonly #unsubscribers = new Map<Subscription, () => void>();
  readonly #unsentStates = new Map<Subscription, SharedState>();
  readonly #sentIds = new Map<Subscription, string>();
  #unsentText = openingMessage;
  #wake: (() => void) | undefined;
  #isCancelled = false;

  constructor(options: StreamOptions) {
    const { clock, signals, lifetimeMs, onEnd } = options;
    this.#options = options;
    const expiry = clock.after(lifetimeMs, this.end);
    const sendHeartbeat = (): void => {
      this.#unsentText ||= heartbeatMessage;
      this.#wake?.();
    };
    every(clock, heartbeatMs, sendHeartbeat, this.#ended.signal);
    for (const signal of signals) signal.addEventListener('abort', this.end);
    this.#ended.signal.addEventListener('abort', () => {
      for (const leave of this.#unsubscribers.values()) leave();
      clock.cancel(expiry);
      for (const signal of signals) signal.removeEventListener('abort', this.end);
      onEnd();
      this.#wake?.();
    });
    if (signals.some(({ aborted }) => aborted)) this.end();
  }

  /** Ends the stream after its unsent messages. */
  readonly end = (): void => this.#ended.abort();

  /**
   * Sends an actor's current state, which is `null` if the key has none, and then its changes.
   * @throws if the state cannot be read. The caller must then reject the subscription or end the stream.
   */
  async follow(target: KeyedActorTarget, subscription: Subscription): Promise<void> {
    if (this.#ended.signal.aborted) return;
    let hasState = false;
    const onState = (state: SharedState): void => {
      hasState = true;
      this.#unsentStates.set(subscription, state);
      this.#wake?.();
    };
    // Subscribing comes before reading, so that no change falls between the two.
    const { read, leave } = this.#options.feeds.join(target, { onState, onInterrupted: this.end });
    this.#unsubscribers.set(subscription, leave);
    const current = await read();
    // A projection that fails on the first state must give an error, and not a stream that ends at once.
    current(subscription.audience);
    if (!hasState) onState(current);
  }

  /** Ends one subscription. The stream of a single actor has no error messages, so it ends as a whole. */
  reject(subscription: Subscription, error: unknown): void {
    const description = JSON.stringify(this.#options.describeError(error));
    this.#unsubscribers.get(subscription)?.();
    this.#unsentStates.delete(subscription);
    if (subscription.index === undefined) this.end();
    else this.#unsentText += `event: error ${subscription.index}\ndata: ${description}\n\n`;
    this.#wake?.();
  }

  async pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    while (!this.#isCancelled) {
      const chunk = this.#takeChunk();
      if (chunk.length > 0) return controller.enqueue(chunk);
      if (this.#ended.signal.aborted) return controller.close();
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  cancel(): void {
    this.#isCancelled = true;
    this.end();
  }

  #takeChunk(): Uint8Array {
    const parts: Uint8Array[] = [];
    let bytes = 0;
    for (const [subscription, state] of this.#unsentStates) {
      if (bytes >= chunkBytes) break;
      this.#unsentStates.delete(subscription);
      for (const part of this.#encodeUpdate(subscription, state)) {
        parts.push(part);
        bytes += part.length;
      }
    }
    if (this.#unsentText !== '') parts.unshift(utf8(this.#unsentText));
    this.#unsentText = '';
    return Buffer.concat(parts);
  }

  #encodeUpdate(subscription: Subscription, state: SharedState): readonly Uint8Array[] {
    const { index, audience, lastId, hidesState } = subscription;
    try {
      const { id: stateId, opaqueId, message } = state(audience);
      const id = hidesState ? opaqueId : stateId;
      const sentId = this.#sentIds.get(subscription);
      this.#sentIds.set(subscription, id);
      const clientHasState = id === (sentId ?? lastId);
      if (index === undefined) return clientHasState ? [] : [message];
      if (!clientHasState && hidesState) return [utf8(`event: changed ${index}\nid: ${id}\ndata: true\n\n`)];
      if (!clientHasState) return [utf8(`event: state ${index}\n`), message];
      return sentId === undefined ? [utf8(`event: unchanged ${index}\ndata: true\n\n`)] : [];
    } catch (error) {
      this.reject(subscription, error);
      return [];
    }
  }
}
