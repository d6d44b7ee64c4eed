/**
 * Shares the reads of one bucket among a process's leases. Each singleton has a lease, and their separate reads would
 * fill a slow link until the renewals time out.
 */
import type { Clock } from '../../../timing/clock.ts';
import type { Broker, Stream, StreamState } from '../../broker.ts';
import { Bucket } from '../bucket.ts';

/** A renewal counts from the start of its read, so sharing one shortens that renewal by at most this time. */
const stateAgeMaxMs = 250;

export interface BucketRead {
  readonly state: Promise<StreamState>;
  /** How long ago the read was sent. */
  readonly ageMs: number;
}

export class BucketMonitor {
  readonly #stream: Stream;
  readonly #clock: Pick<Clock, 'elapsed'>;
  #lastRead: { readonly state: Promise<StreamState>; readonly sentMs: number } | undefined;

  constructor(stream: Stream, clock: Pick<Clock, 'elapsed'>) {
    this.#stream = stream;
    this.#clock = clock;
  }

  read(): BucketRead {
    const nowMs = this.#clock.elapsed();
    if (this.#lastRead === undefined || nowMs >= this.#lastRead.sentMs + stateAgeMaxMs)
      this.#lastRead = { state: this.#stream.state(), sentMs: nowMs };
    return { state: this.#lastRead.state, ageMs: nowMs - this.#lastRead.sentMs };
  }
}

const monitorsByBroker = new WeakMap<Broker, Map<string, BucketMonitor>>();

export const getBucketMonitor = (broker: Broker, bucket: string, clock: Pick<Clock, 'elapsed'>): BucketMonitor => {
  const monitors = monitorsByBroker.get(broker) ?? new Map<string, BucketMonitor>();
  const monitor = monitors.get(bucket) ?? new BucketMonitor(new Bucket(broker, bucket).stream, clock);
  monitorsByBroker.set(broker, monitors.set(bucket, monitor));
  return monitor;
};
