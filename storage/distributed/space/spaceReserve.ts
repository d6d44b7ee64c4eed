/**
 * Admission control for the stream that a shard commits to, if it has a size limit. Deletions and claims append before
 * they free anything, so other writes are refused while there is still room for those. `space/ballast.ts` covers other
 * limits.
 */
import { coalesced } from '../../../timing/promises.ts';
import { delay } from '../../../timing/waiting.ts';
import { BrokerError } from '../../broker.ts';
import type { LayoutContext } from '../layoutContext.ts';
import { getBallast } from './ballast.ts';

/**
 * Between two measurements, a writer may use only this fraction of the free space, because others write to the stream
 * too.
 */
const freeSpaceFractionPerWriter = 1 / 8;
/** The estimated size per message of the subject, the headers and the server's framing. */
const overheadBytes = 250;
const measureIntervalMs = { limited: 1_000, unlimited: 30_000 };
const remeasureDelayMs = 10;

export const streamFullError = (stream: string): BrokerError =>
  new BrokerError(
    'full',
    `the stream ${stream} has reached its maximum bytes; delete data, or raise \`nats.maxBytes\` (--max-bytes)`,
  );

export class SpaceReserve {
  readonly #context: LayoutContext;
  readonly #streamName: string;
  readonly #reservedFraction: number;
  #freeBytes: number | undefined;
  /** The size of the admitted writes that the last measurement of the stream may not include. */
  #admittedBytes = 0;
  #inFlightBytes = 0;
  #measureAtMs = 0;

  constructor(context: LayoutContext, stream: string, reservedFraction: number) {
    this.#context = context;
    this.#streamName = stream;
    this.#reservedFraction = reservedFraction;
  }

  /**
   * Runs a write if it leaves the reserved space free.
   * @throws BrokerError `full`
   */
  async admit<T>(dataBytes: number, write: () => Promise<T>): Promise<T> {
    const { clock } = this.#context;
    const bytes = dataBytes + overheadBytes;
    if (clock.elapsed() >= this.#measureAtMs) void this.#measure();
    while (!this.#fits(bytes)) {
      await this.#measure();
      if (bytes > (this.#freeBytes ?? 0)) throw streamFullError(this.#streamName);
      if (!this.#fits(bytes)) await delay(clock, remeasureDelayMs);
    }
    this.#admittedBytes += bytes;
    this.#inFlightBytes += bytes;
    try {
      return await getBallast(this.#context).admit(bytes, write);
    } finally {
      this.#inFlightBytes -= bytes;
    }
  }

  #fits(bytes: number): boolean {
    const freeBytes = this.#freeBytes ?? 0;
    // A single write may use all of the free space, or a large record could never be admitted.
    const allowedBytes = this.#admittedBytes === 0 ? freeBytes : freeBytes * freeSpaceFractionPerWriter;
    return this.#admittedBytes + bytes <= allowedBytes;
  }

  readonly #measure = coalesced(async (): Promise<void> => {
    const { broker, clock } = this.#context;
    const storedBytes = this.#admittedBytes - this.#inFlightBytes;
    this.#measureAtMs = Number.POSITIVE_INFINITY;
    try {
      const { bytes, maxBytes = Number.POSITIVE_INFINITY } = await broker.stream(this.#streamName).state();
      this.#freeBytes = maxBytes * (1 - this.#reservedFraction) - bytes;
    } catch {
      // Keep the last measurement, or admit all writes if there is none. The write itself fails if the stream is
      // unreachable.
      this.#freeBytes ??= Number.POSITIVE_INFINITY;
    }
    this.#admittedBytes -= storedBytes;
    this.#measureAtMs = clock.elapsed() + measureIntervalMs[Number.isFinite(this.#freeBytes) ? 'limited' : 'unlimited'];
  });
}
