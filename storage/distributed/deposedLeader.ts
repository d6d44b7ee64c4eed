/**
 * Guards against stale reads from a deposed leader. A stream leader that was partitioned and replaced answers reads
 * again when it returns, until it receives its successor's first heartbeat. The client takes whichever reply arrives
 * first, so a read may return outdated data during that time. This file is the fallback for servers that cannot give
 * the proofs of `provenRead.ts`, and it depends on timing.
 */
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import type { Broker, StoredMessage, Stream } from '../broker.ts';
import { outdatedError } from './provenRead.ts';

/**
 * A deposed leader steps down within this time after it reconnects, because its successor sends a heartbeat every
 * second.
 */
export const leaderStepDownMs = 1_000;
/** Maximum time for which a partitioned leader may still act as leader: the server's 20 seconds, plus a margin. */
export const staleLeaderMaxMs = 22_000;

/** Once a log has reached this fraction of its size limit, it is trimmed without waiting for an unreachable replica. */
const forcedTrimFillRatio = 3 / 4;

interface ReadContext {
  readonly broker: Pick<Broker, 'provesReads'>;
  readonly clock: Clock;
}

/** Waits until a deposed leader has stepped down, before a read that looks outdated is repeated. */
export const waitForLeaderStepDown = async ({ broker, clock }: ReadContext): Promise<void> => {
  if (!broker.provesReads) await delay(clock, leaderStepDownMs);
};

/** Reads a value. If it looks outdated, waits for any deposed leader to step down and returns a second read. */
export const rereadIfOutdated = async <T>(
  context: ReadContext,
  read: () => Promise<T>,
  isOutdated: (result: T) => boolean,
): Promise<T> => {
  const result = await read();
  if (!isOutdated(result)) return result;
  await waitForLeaderStepDown(context);
  return read();
};

/** Guards a shard's checkpointed records against stale reads, on servers that cannot prove that a read is current. */
export class StaleRecordGuard {
  readonly #stream: Stream;
  readonly #context: ReadContext;
  readonly #checkCurrent: () => Promise<unknown>;
  #failedChecks = 0;
  #urgentCheckpointCount = 0;
  /** When a replica of the record stream was first seen to be absent. */
  #absentSinceMs: number | undefined;

  /** @param checkCurrent rejects if the server lacks a checkpoint that it has acknowledged */
  constructor(stream: Stream, context: ReadContext, checkCurrent: () => Promise<unknown>) {
    this.#stream = stream;
    this.#context = context;
    this.#checkCurrent = checkCurrent;
  }

  /** Reads a subject's last message. It is read again if it is older than `knownSeq`, which an earlier access saw. */
  async read(subject: string, knownSeq = 0): Promise<StoredMessage | undefined> {
    const failedChecks = this.#failedChecks;
    const read = () => this.#stream.last(subject);
    const message = await rereadIfOutdated(this.#context, read, (candidate) => (candidate?.seq ?? 0) < knownSeq);
    await this.#checkCurrent().catch((error: unknown) => {
      this.#failedChecks++;
      throw error;
    });
    // Reject the read if a concurrent check failed: it may have seen a rolled-back stream that has since been restored.
    if (this.#failedChecks > failedChecks) throw outdatedError();
    return message;
  }

  /**
   * Runs a checkpoint during which `awaitStepDown` does not wait, because another operation is blocked on the
   * checkpoint.
   */
  runUrgently(checkpoint: () => Promise<void>): Promise<void> {
    this.#urgentCheckpointCount++;
    return checkpoint().finally(() => this.#urgentCheckpointCount--);
  }

  /**
   * Delays the trimming of the log while a replica is unreachable. That replica may be a deposed leader with stale
   * records, which are harmless as long as readers find the newer versions in the log.
   * @param savedSeq the end of the checkpoint, which has copied the log's changes to the record stream
   * @param log its `fill` is the log's size as a fraction of its limit
   */
  async awaitStepDown(savedSeq: number, log: { readonly fill: number }, isWanted: () => boolean): Promise<void> {
    const { broker, clock } = this.#context;
    while (!broker.provesReads && isWanted() && this.#urgentCheckpointCount === 0 && log.fill < forcedTrimFillRatio) {
      const { hasAbsentReplica, lastSeq } = await this.#stream.state();
      if (hasAbsentReplica !== true && lastSeq >= savedSeq) {
        this.#absentSinceMs = undefined;
        return;
      }
      this.#absentSinceMs ??= clock.elapsed();
      if (clock.elapsed() >= this.#absentSinceMs + staleLeaderMaxMs) return;
      await delay(clock, leaderStepDownMs / 2);
    }
  }
}
