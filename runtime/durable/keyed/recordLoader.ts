/**
 * Limits how many actor records of one partition (a group of keys) are read at once. A burst of events to thousands of
 * passivated actors would otherwise make a server's reads time out, and their retries would add to the load. In a local
 * store, all reads that have waited for a slow commit would run in the same turn of the event loop.
 */
import type { Partition, StoredRecord } from '../../../storage/actorStorage.ts';
import { Fifo } from '../../base/fifo.ts';
import type { TimeSlicing } from '../../core/instance/scope.ts';

/** The limit scales with the partition's share of the keys, which is measured in hash slots. */
const readsPerHashSlot = 32;
const localReadsMax = 256;

export class RecordLoader {
  readonly #partition: Pick<Partition, 'get'>;
  readonly #slices: Pick<TimeSlicing, 'resume'>;
  readonly #readsMax: number;
  readonly #waiters = new Fifo<() => void>();
  /** The number of reads that are running or waiting. */
  #readCount = 0;

  constructor(partition: Pick<Partition, 'get' | 'isShared' | 'hashSlotCount'>, slices: Pick<TimeSlicing, 'resume'>) {
    this.#partition = partition;
    this.#slices = slices;
    this.#readsMax = partition.isShared ? readsPerHashSlot * (partition.hashSlotCount ?? 1) : localReadsMax;
  }

  /**
   * @param token the actor's escaped key
   * @param throwIfCancelled is called after a wait, and throws if the record is no longer wanted
   */
  async load(token: string, throwIfCancelled: () => void): Promise<StoredRecord | undefined> {
    try {
      if (++this.#readCount > this.#readsMax) {
        await new Promise<void>((resolve) => this.#waiters.put(resolve));
        await this.#slices.resume();
        throwIfCancelled();
      }
      return await this.#partition.get(token);
    } finally {
      this.#readCount--;
      this.#waiters.take()?.();
    }
  }
}
