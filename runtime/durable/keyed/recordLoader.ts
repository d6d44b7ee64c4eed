/**
 * Limits how many actor records of one partition (a group of keys) are read from a server at once. A burst of events to
 * thousands of passivated actors would otherwise make the reads time out, and their retries would add to the load.
 */
import type { Partition, StoredRecord } from '../../../storage/actorStorage.ts';
import { Fifo } from '../../base/fifo.ts';

/** The limit scales with the partition's share of the keys, which is measured in hash slots. */
const readsPerHashSlot = 32;

export class RecordLoader {
  readonly #partition: Pick<Partition, 'get' | 'isShared' | 'hashSlotCount'>;
  readonly #waiters = new Fifo<() => void>();
  /** The number of reads that are running or waiting. */
  #readCount = 0;

  constructor(partition: Pick<Partition, 'get' | 'isShared' | 'hashSlotCount'>) {
    this.#partition = partition;
  }

  /**
   * Reads a record. Reads from a local store are not limited.
   * @param token the actor's escaped key
   * @param throwIfCancelled is called after a wait, and throws if the record is no longer wanted
   */
  load(token: string, throwIfCancelled: () => void): Promise<StoredRecord | undefined> {
    return this.#partition.isShared ? this.#loadWithLimit(token, throwIfCancelled) : this.#partition.get(token);
  }

  async #loadWithLimit(token: string, throwIfCancelled: () => void): Promise<StoredRecord | undefined> {
    try {
      if (++this.#readCount > readsPerHashSlot * (this.#partition.hashSlotCount ?? 1)) {
        await new Promise<void>((resolve) => this.#waiters.put(resolve));
        throwIfCancelled();
      }
      return await this.#partition.get(token);
    } finally {
      this.#readCount--;
      this.#waiters.take()?.();
    }
  }
}
