/**
 * Garbage collection for deduplication tables (deduplication.ts). A sender normally tells the receiver when an event is
 * *settled*, meaning that it will never be retried. If the sender's process stops first, its entry stays behind. Age
 * does not show whether an entry is still needed, so a *sweep* compares a large table with all stored outboxes: an
 * event that has left its outbox is never sent again. A *scan* makes the same comparison for deleted actors, to find
 * out when their tables can be dropped.
 */

import { errorText } from '../../../protocol/errors.ts';
import { coalesced } from '../../../timing/promises.ts';
import { delay } from '../../../timing/waiting.ts';
import type { EventOrigin } from '../../core/messaging/recipient.ts';
import type { World } from '../../world/world.ts';
import type { DeduplicationTable } from './deduplication.ts';

/** A sweep reads every outbox, so it waits until a table has gained this many senders. */
export const newSendersPerSweep = 2_000;
const retryMs = 60_000;
/**
 * The maximum number of sweep results that are cached until their actor's next event. If a result is evicted, its sweep
 * runs again.
 */
const retainedSweepsMax = 100;

/** The pause after a scan is this many times as long as the scan, within the following limits. */
const scanPauseFactor = 100;
const scanPauseMinMs = 60_000;
const scanPauseMaxMs = 3_600_000;
const scanPollMs = 2_000;

interface Scan {
  readonly startedMs: number;
  /** The senders that still had an undelivered event in some outbox or inbox. */
  readonly pendingSenders: ReadonlySet<string>;
}

interface Sweep {
  /** The origins (sender id and sequence number) that will never be resent, until `takeSettled` returns them. */
  settled: readonly EventOrigin[];
  /** The number of senders that were still needed. It is undefined while the sweep is running. */
  retainedCount?: number;
}

export class SenderSweep {
  readonly #world: World;
  readonly #childId: string;
  /**
   * The last sweep of each receiver. It is held here, because the receiver's activation may end before the sweep does.
   */
  readonly #sweeps = new Map<string, Sweep>();
  #retryAtMs = 0;
  #lastScan: Scan | undefined;
  /** When the next scan for deleted actors may start. It is infinite while one is running. */
  #nextScanMs = 0;
  #isClosed = false;

  constructor(world: World, childId: string) {
    this.#world = world;
    this.#childId = childId;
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

  /**
   * Returns how long a deleted actor should keep its table before it asks again, or 0 if none of its events can be
   * resent. Starts a scan if the last one does not prove that.
   * @param ageMs a lower bound for the time since the table's last event
   */
  neededForMs(table: DeduplicationTable, ageMs: number): number {
    if (table.size === 0) return 0;
    const elapsedMs = this.#world.clock.elapsed();
    const scan = this.#lastScan;
    const coversTable = scan !== undefined && elapsedMs - scan.startedMs < ageMs;
    if (coversTable && !table.origins().some(({ from }) => scan.pendingSenders.has(from))) return 0;
    if (elapsedMs >= this.#nextScanMs) void this.#scan();
    return Number.isFinite(this.#nextScanMs) ? Math.max(scanPollMs, this.#nextScanMs - elapsedMs) : scanPollMs;
  }

  async #scan(): Promise<void> {
    const { clock, log } = this.#world;
    this.#nextScanMs = Number.POSITIVE_INFINITY;
    // Begin a moment later, so that the scan is certainly younger than the event that has asked for it.
    await delay(clock, 1);
    const startedMs = clock.elapsed();
    let pauseMs = scanPauseMinMs;
    try {
      if (!this.#isClosed) this.#lastScan = { startedMs, pendingSenders: await this.#findPendingSenders() };
      pauseMs = Math.max(pauseMs, scanPauseFactor * (clock.elapsed() - startedMs));
    } catch (error) {
      if (!this.#isClosed)
        log.warn('storage_failed', { unit: this.#childId, operation: 'sweep', error: errorText(error) });
    }
    this.#nextScanMs = clock.elapsed() + Math.min(pauseMs, scanPauseMaxMs);
  }

  close(): void {
    this.#isClosed = true;
  }

  readonly #findPendingSenders = coalesced(async () =>
    (await import('../admin/pendingSenders.ts')).findPendingSenders(this.#world),
  );
}
