/**
 * Streams the states of keyed actors as server-sent events.
 *
 * The stream is conflated: it holds only the newest unsent state of each subscription, and produces messages only when the
 * connection asks for them. A slow subscriber therefore skips states instead of filling a queue. Each message is a whole
 * state whose id is a hash, so a client can resume on any process, and no log of past messages is needed.
 *
 * A stream serves either one actor or, as a "shared" stream, many subscriptions at once. An audience is a label from
 * `authorize`, such as a role, that selects which parts of a state a subscriber sees.
 */
import { utf8 } from '../../protocol/bytes.ts';
import type { Clock } from '../../timing/clock.ts';
import { every } from '../../timing/waiting.ts';
import type { KeyedActorTarget } from '../core/messaging/keyedActors.ts';
import type { StateEncoder, StateFeeds } from './stateFeeds.ts';

/**
 * The heartbeat interval. Heartbeats stop proxies from closing an idle connection, and let clients detect a dead one.
 */
export const heartbeatMs = 10_000;
/** The first message tells `EventSource` how soon to reconnect, and makes servers flush the response headers. */
const openingMessage = 'retry: 500\n\n';
const heartbeatMessage = ':\n\n';
/**
 * Once a chunk reaches this size, no more states are added to it. This bounds the memory used by a stalled connection.
 */
const chunkBytesMax = 65_536;

export interface Subscription {
  /** The subscription's position in the request that opened a shared stream. Undefined in a single-actor stream. */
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
  readonly #endController = new AbortController();
  /** The functions that end the active subscriptions. */
  readonly #unsubscribers = new Map<Subscription, () => void>();
  readonly #unsentStates = new Map<Subscription, StateEncoder>();
  readonly #sentIds = new Map<Subscription, string>();
  #unsentText = openingMessage;
  #wakeReader: (() => void) | undefined;
  #isCancelled = false;

  constructor(options: StreamOptions) {
    const { clock, signals, lifetimeMs, onEnd } = options;
    this.#options = options;
    const expiryTimer = clock.after(lifetimeMs, this.end);
    const sendHeartbeat = (): void => {
      this.#unsentText ||= heartbeatMessage;
      this.#wakeReader?.();
    };
    every(clock, heartbeatMs, sendHeartbeat, this.#endController.signal);
    for (const signal of signals) signal.addEventListener('abort', this.end);
    this.#endController.signal.addEventListener('abort', () => {
      for (const unsubscribe of this.#unsubscribers.values()) unsubscribe();
      clock.cancel(expiryTimer);
      for (const signal of signals) signal.removeEventListener('abort', this.end);
      onEnd();
      this.#wakeReader?.();
    });
    if (signals.some(({ aborted }) => aborted)) this.end();
  }

  /** Ends the stream after its unsent messages. */
  readonly end = (): void => this.#endController.abort();

  /**
   * Sends an actor's current state, which is `null` if the key has none, and then its changes.
   * @throws if the state cannot be read. The caller must then reject the subscription or end the stream.
   */
  async subscribe(target: KeyedActorTarget, subscription: Subscription): Promise<void> {
    if (this.#endController.signal.aborted) return;
    let hasState = false;
    const onState = (state: StateEncoder): void => {
      hasState = true;
      this.#unsentStates.set(subscription, state);
      this.#wakeReader?.();
    };
    // Subscribe before reading, so that no change is missed in between.
    const { read, unsubscribe } = this.#options.feeds.subscribe(target, { onState, onInterrupted: this.end });
    this.#unsubscribers.set(subscription, unsubscribe);
    const encodeCurrentState = await read();
    // Encode the first state now, so that a failing projection causes an error response instead of an empty stream.
    encodeCurrentState(subscription.audience);
    if (!hasState) onState(encodeCurrentState);
  }

  /**
   * Ends one subscription with an error message. A single-actor stream cannot carry errors, so it is closed instead.
   */
  reject(subscription: Subscription, error: unknown): void {
    const description = JSON.stringify(this.#options.describeError(error));
    this.#unsubscribers.get(subscription)?.();
    this.#unsentStates.delete(subscription);
    if (subscription.index === undefined) this.end();
    else this.#unsentText += `event: error ${subscription.index}\ndata: ${description}\n\n`;
    this.#wakeReader?.();
  }

  async pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    while (!this.#isCancelled) {
      const chunk = this.#takeChunk();
      if (chunk.length > 0) return controller.enqueue(chunk);
      if (this.#endController.signal.aborted) return controller.close();
      await new Promise<void>((resolve) => {
        this.#wakeReader = resolve;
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
      if (bytes >= chunkBytesMax) break;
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

  #encodeUpdate(subscription: Subscription, state: StateEncoder): readonly Uint8Array[] {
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
