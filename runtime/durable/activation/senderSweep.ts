/**
 * Garbage collection for deduplication tables. A sender whose process stops before it has reported its settlement leaves
 * an entry behind. Neither the age nor the number of entries shows which of them are still needed, so a large table is
 * compared with all stored outboxes: an event that has left its outbox is never sent again.
 */

import { errorText } from '../../../protocol/errors.ts';
import { coalesced } from '../../../timing/promises.ts';
import type { EventOrigin } from '../../core/messaging/recipient.ts';
import type { World } from '../../world/world.ts';
import type { DeduplicationTable } from './deduplication.ts';

/** A sweep reads the whole store, so it waits until a table has gained this many senders. */
export const sweepSenders = 2_000;
const retryMs = 60_000;
/** Results wait for the next event of this many receivers. Any other receiver is swept again. */
const resultsMax = 100;

interface Sweep {
  settled: readonly EventOrigin[];
  /** The number of senders that were still needed. It is undefined while the sweep is running. */
  keptCount?: number;
}

export class SenderSweep {
  readonly #world: World;
  /** The results are not kept in the activations, which may end before a sweep does. */
  readonly #sweeps = new Map<string, Sweep>();
  #retryAtMs = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** Returns the origins that a finished sweep has found to be settled, and starts a sweep if one is due. */
  takeSettled(receiver: string, table: DeduplicationTable): readonly EventOrigin[] {
    const lastSweep = this.#sweeps.get(receiver) ?? { settled: [], keptCount: 0 };
    const { settled, keptCount } = lastSweep;
    lastSweep.settled = [];
    if (keptCount === undefined || settled.length > 0) return settled;
    lastSweep.keptCount = Math.min(keptCount, table.size);
    if (table.size >= keptCount + sweepSenders && this.#world.clock.elapsed() >= this.#retryAtMs)
      void this.#sweep(receiver, table.origins());
    return settled;
  }

  async #sweep(receiver: string, origins: readonly EventOrigin[]): Promise<void> {
    const { clock, log } = this.#world;
    const sweep: Sweep = { settled: [] };
    this.#sweeps.set(receiver, sweep);
    if (this.#sweeps.size > resultsMax) this.#sweeps.delete(this.#sweeps.keys().next().value ?? '');
    try {
      const pendingSenders = await this.#findPending();
      sweep.settled = origins.filter(({ from }) => !pendingSenders.has(from));
      sweep.keptCount = origins.length - sweep.settled.length;
    } catch (error) {
      log.warn('storage_failed', { unit: receiver, operation: 'sweep', error: errorText(error) });
      this.#sweeps.delete(receiver);
      this.#retryAtMs = clock.elapsed() + retryMs;
    }
  }

  readonly #findPending = coalesced(async () =>
    (await import('../admin/pendingSenders.ts')).findPendingSenders(this.#world),
  );
}
