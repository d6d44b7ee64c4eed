/**
 * A stream leader that was cut off and replaced answers reads again when it returns, until it receives its successor's
 * first heartbeat. The client takes whichever reply arrives first, so a read may return outdated data during that time.
 * This file holds the timing assumptions for the reads that `provenRead.ts` does not cover.
 */
import type { BusClock } from '../../bus/bus.ts';
import { sleep } from '../../bus/waiting.ts';
import type { StoredMessage, Stream } from '../broker.ts';
import { outdatedError } from './provenRead.ts';

/** The heartbeat interval of a stream leader. */
export const stepDownMs = 1_000;
/** An isolated leader steps down by itself within 20 seconds. */
export const deposedMaxMs = 22_000;

/** Accepts a result that is older than what the caller has already seen only after a deposed leader has stepped down. */
export const rereadIfOutdated = async <T>(
  clock: Pick<BusClock, 'after'>,
  read: () => Promise<T>,
  isOutdated: (result: T) => boolean,
): Promise<T> => {
  const result = await read();
  if (!isOutdated(result)) return result;
  await sleep(clock, stepDownMs);
  return read();
};

/** Protects the checkpointed records of one shard where reads cannot be proven. */
export class UnprovenRecords {
  readonly #stream: Stream;
  readonly #clock: BusClock;
  readonly #checkCurrent: () => Promise<unknown>;
  #failedChecks = 0;
  /** When a replica of the record stream was first seen to be absent. */
  #absentSinceMs: number | undefined;

  /** @param checkCurrent rejects if the server lacks a checkpoint that it has acknowledged */
  constructor(stream: Stream, clock: BusClock, checkCurrent: () => Promise<unknown>) {
    this.#stream = stream;
    this.#clock = clock;
    this.#checkCurrent = checkCurrent;
  }

  async read(subject: string, knownSeq = 0): Promise<StoredMessage | undefined> {
    const failedChecks = this.#failedChecks;
    const read = () => this.#stream.last(subject);
    const message = await rereadIfOutdated(this.#clock, read, (found) => (found?.seq ?? 0) < knownSeq);
    await this.#checkCurrent().catch((error: unknown) => {
      this.#failedChecks++;
      throw error;
    });
    // The stream may have been restored between the read and its own check.
    if (this.#failedChecks > failedChecks) throw outdatedError();
    return message;
  }

  /** An absent replica may be a deposed leader. Until it has stepped down, changes stay in the log and take precedence. */
  async awaitStepDown(savedSeq: number, isUrgent: () => boolean): Promise<void> {
    while (!isUrgent()) {
      const { hasAbsentReplica, lastSeq } = await this.#stream.state();
      if (hasAbsentReplica !== true && lastSeq >= savedSeq) {
        this.#absentSinceMs = undefined;
        return;
      }
      this.#absentSinceMs ??= this.#clock.elapsed();
      if (this.#clock.elapsed() >= this.#absentSinceMs + deposedMaxMs) return;
      await sleep(this.#clock, stepDownMs / 2);
    }
  }
}
