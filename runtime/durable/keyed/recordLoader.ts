/**
 * Limits how many records of one partition are read from a server at once. A burst of events to thousands of passivated
 * actors would otherwise make the reads time out, and their retries would add to the load.
 */
import type { Partition, StoredRecord } from '../../../storage/actorStorage.ts';
import { Fifo } from '../../core/messaging/fifo.ts';

/** The limit scales with the partition's share of the keys, which is measured in hash slots. */
const readsPerHashSlot = 32;

export class RecordLoader {
  readonly #partition: Pick<Partition, 'get' | 'isShared' | 'hashSlotCount'>;
  readonly #waiting = new Fifo<() => void>();
  /** The number of reads that are running or waiting. */
  #reads = 0;

  constructor(partition: Pick<Partition, 'get' | 'isShared' | 'hashSlotCount'>) {
    this.#partition = partition;
  }

  /** @param check is called after a wait, and throws if the record is no longer wanted */
  load(token: string, check: () => void): Promise<StoredRecord | undefined> {
    return this.#partition.isShared ? this.#loadInTurn(token, check) : this.#partition.get(token);
  }

  async #loadInTurn(token: string, check: () => void): Promise<StoredRecord | undefined> {
    try {
      if (++this.#reads > readsPerHashSlot * (this.#partition.hashSlotCount ?? 1)) {
        await new Promise<void>((resolve) => this.#waiting.put(resolve));
        check();
      }
      return await this.#partition.get(token);
    } finally {
      this.#reads--;
      this.#waiting.take()?.();
    }
  }
}
