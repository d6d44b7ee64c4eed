/**
 * Counts and limits the open server-sent event streams of `httpHandler`. The counts are per system rather than per HTTP
 * handler, because the limits protect the memory of the whole process.
 */
import { setMaxListeners } from 'node:events';
import { IsochronError } from '../../protocol/errors.ts';
import type { ActorSystem } from '../system/actorSystem.ts';
import { EventStream, type StreamOptions } from './eventStream.ts';
import { StateFeeds } from './stateFeeds.ts';

export interface StreamLimits {
  /** The maximum number of open event streams in this system. Further ones get 503. Default: 10,000. */
  readonly streamsMax?: number;
  /** The maximum number of subscriptions in all those streams together. Default: 100,000. */
  readonly subscriptionsMax?: number;
  /**
   * An event stream ends after this many milliseconds, and `authorize` is called again when the client reconnects. A
   * caller whose access was revoked receives changes for at most this long. Default: 300,000.
   */
  readonly reauthorizeMs?: number;
}

const defaultStreamsMax = 10_000;
const defaultSubscriptionsMax = 100_000;
export const defaultReauthorizeMs = 300_000;

interface StreamRequest extends Pick<StreamOptions, 'describeError'> {
  readonly subscriptions: number;
  readonly signal: AbortSignal;
}

class OpenStreams {
  readonly #system: ActorSystem;
  readonly #feeds: StateFeeds;
  #streamCount = 0;
  #subscriptionCount = 0;

  constructor(system: ActorSystem) {
    this.#system = system;
    this.#feeds = new StateFeeds(system);
    // Every open stream listens to this signal.
    setMaxListeners(0, system.internals.stopping);
  }

  /** @throws IsochronError with the status 503 if a limit is reached */
  open({ subscriptions, signal, describeError }: StreamRequest, limits: StreamLimits): EventStream {
    const { streamsMax = defaultStreamsMax, subscriptionsMax = defaultSubscriptionsMax } = limits;
    const { world, stopping } = this.#system.internals;
    if (this.#streamCount >= streamsMax || this.#subscriptionCount + subscriptions > subscriptionsMax) {
      world.metrics.count('http_streams_refused_total');
      throw new IsochronError('OVERLOADED', 503, 'this process has too many subscribers; retry the request');
    }
    this.#adjustCounts(1, subscriptions);
    return new EventStream({
      clock: world.clock,
      feeds: this.#feeds,
      lifetimeMs: limits.reauthorizeMs ?? defaultReauthorizeMs,
      signals: [signal, stopping],
      describeError,
      onEnd: () => this.#adjustCounts(-1, -subscriptions),
    });
  }

  #adjustCounts(streams: number, subscriptions: number): void {
    const { metrics } = this.#system.internals.world;
    this.#streamCount += streams;
    this.#subscriptionCount += subscriptions;
    metrics.gauge('http_streams', this.#streamCount);
    metrics.gauge('http_subscriptions', this.#subscriptionCount);
  }
}

const openStreamsBySystem = new WeakMap<ActorSystem, OpenStreams>();

export const openStreamsOf = (system: ActorSystem): OpenStreams => {
  const streams = openStreamsBySystem.get(system) ?? new OpenStreams(system);
  openStreamsBySystem.set(system, streams);
  return streams;
};
