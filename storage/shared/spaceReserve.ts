/**
 * Admission control for a store with a size limit. Deletions, claims and checkpoints all append before they free anything,
 * so other commits are refused while there is still room for those.
 */
import { coalesced, sleep } from '../../bus/waiting.ts';
import type { RecordChange } from '../actorStorage.ts';
import { BrokerError, type StreamState } from '../broker.ts';
import type { LayoutContext } from './shardStore.ts';

/** `jetstream/accountSpace.ts` refuses almost all writes from 90% onwards, so the reserve has to begin before that. */
const usableShare = 0.85;
/** Other definitions and processes write too, so each takes only this share of the free space between two measurements. */
const allowanceShare = 1 / 8;
/** An estimate for the subject, the headers and the server's framing. */
const overheadBytes = 250;
const measureIntervalMs = { limited: 1_000, unlimited: 30_000 };
const busyMs = 10;

const roomIn = ({ bytes, maxBytes = Number.POSITIVE_INFINITY }: Pick<StreamState, 'bytes' | 'maxBytes'>): number =>
  maxBytes * usableShare - bytes;

export class SpaceReserve {
  readonly #context: LayoutContext;
  readonly #records: string;
  readonly #logs: string | undefined;
  #freeBytes: number | undefined;
  /** The bytes that the last measurement may not include. */
  #admittedBytes = 0;
  #inFlightBytes = 0;
  #measureAtMs = 0;

  /** @param logs the stream whose content has yet to be copied to the stream `records` */
  constructor(context: LayoutContext, records: string, logs?: string) {
    this.#context = context;
    this.#records = records;
    this.#logs = logs;
  }

  /** @throws BrokerError `full` */
  async admit({ data, erases }: RecordChange, commit: () => Promise<void>): Promise<void> {
    if (data === undefined || erases) return commit();
    const { clock } = this.#context;
    const bytes = data.length + overheadBytes;
    if (clock.elapsed() >= this.#measureAtMs) void this.#measure();
    while (!this.#fits(bytes)) {
      await this.#measure();
      if (bytes > (this.#freeBytes ?? 0)) {
        const remedy = "delete actors, or raise `nats.maxBytes` or the account's storage limit (max_file)";
        throw new BrokerError(
          'full',
          `the stream ${this.#records} or its account has room only for deletions; ${remedy}`,
        );
      }
      if (!this.#fits(bytes)) await sleep(clock, busyMs);
    }
    this.#admittedBytes += bytes;
    this.#inFlightBytes += bytes;
    try {
      await commit();
    } finally {
      this.#inFlightBytes -= bytes;
    }
  }

  #fits(bytes: number): boolean {
    const freeBytes = this.#freeBytes ?? 0;
    return this.#admittedBytes + bytes <= (this.#admittedBytes === 0 ? freeBytes : freeBytes * allowanceShare);
  }

  readonly #measure = coalesced(async (): Promise<void> => {
    const { broker, clock } = this.#context;
    const storedBytes = this.#admittedBytes - this.#inFlightBytes;
    this.#measureAtMs = Number.POSITIVE_INFINITY;
    try {
      const [logs, records, account] = await Promise.all([
        this.#logs === undefined ? { bytes: 0 } : broker.stream(this.#logs).state(),
        broker.stream(this.#records).state(),
        broker.accountUsage(),
      ]);
      this.#freeBytes = Math.min(roomIn(logs), roomIn(records) - logs.bytes, roomIn(account) - logs.bytes);
    } catch {
      // Commits may work while another stream or the metadata has no leader, and otherwise report the failure themselves.
      this.#freeBytes ??= Number.POSITIVE_INFINITY;
    }
    this.#admittedBytes -= storedBytes;
    this.#measureAtMs = clock.elapsed() + measureIntervalMs[Number.isFinite(this.#freeBytes) ? 'limited' : 'unlimited'];
  });
}
