/**
 * Garbage collection for deduplication tables (deduplication.ts). A sender normally tells the receiver when an event is
 * *settled*, meaning that it will never be retried. If the sender's process stops first, its entry stays behind. Age
 * does not show whether an entry is still needed, so a *sweep* compares a large table with all stored outboxes: an
 * event that has left its outbox is never sent again.
 */

import { errorText } from '../../../protocol/errors.ts';
import { coalesced } from '../../../timing/promises.ts';
import type { EventOrigin } from '../../core/messaging/recipient.ts';
import type { World } from '../../world/world.ts';
import type { DeduplicationTable } from './deduplication.ts';

/** A sweep reads the whole store, so it waits until a table has gained this many senders. */
export const newSendersPerSweep = 2_000;
const retryMs = 60_000;
/**
 * The maximum number of sweep results that are cached until their actor's next event. If a result is evicted, its sweep
 * runs again.
 */
const retainedSweepsMax = 100;

interface Sweep {
  settled: readonly EventOrigin[];
  /** The number of senders that were still needed. It is undefined while the sweep is running. */
  retainedCount?: number;
}

export class SenderSweep {
  readonly #world: World;
  /**
   * The last sweep of each receiver. It is held here, because the receiver's activation may end before the sweep does.
   */
  readonly #sweeps = new Map<string, Sweep>();
  #retryAtMs = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** Returns the origins that a finished sweep has found to be settled, and starts a sweep if one is due. */
  takeSettled(receiver: string, table: DeduplicationTable): readonly EventOrigin[] {
    const lastSweep = this.#sweeps.get(receiver) ?? { settled: [], retainedCount: 0 };
    const { settled, retainedCount } = lastSweep;
    lastSweep.settled = [];
    if (retainedCount === undefined || settled.length > 0) return settled;
    lastSweep.retainedCount = Math.min(retainedCount, table.size);
    if (table.size >= retainedCount + newSendersPerSweep && this.#world.clock.elapsed() >= this.#retryAtMs)
      void this.#sweep(receiver, table.origins());
    return settled;
  }

  async #sweep(receiver: string, origins: readonly EventOrigin[]): Promise<void> {
    const { clock, log } = this.#world;
    const sweep: Sweep = { settled: [] };
    this.#sweeps.set(receiver, sweep);
    if (this.#sweeps.size > retainedSweepsMax) this.#sweeps.delete(this.#sweeps.keys().next().value ?? '');
    try {
      const pendingSenders = await this.#findPendingSenders();
      sweep.settled = origins.filter(({ from }) => !pendingSenders.has(from));
      sweep.retainedCount = origins.length - sweep.settled.length;
    } catch (error) {
      log.warn('storage_failed', { unit: receiver, operation: 'sweep', error: errorText(error) });
      this.#sweeps.delete(receiver);
      this.#retryAtMs = clock.elapsed() + retryMs;
    }
  }

  readonly #findPendingSenders = coalesced(async () =>
    (await import('../admin/pendingSenders.ts')).findPendingSenders(this.#world),
  );
}
