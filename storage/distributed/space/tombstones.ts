/**
 * A deleted record is replaced by a tombstone, which has to stay for a while. nats-server does not record on disk that
 * a message was replaced (`viaLimits` in `filestore.go`), so after a crash it serves the newest one that was not
 * explicitly removed. Without the tombstone, that is the deleted record.
 *
 * A compaction moves the live messages to new files, as `space/secureErasure.ts` describes. One purge then makes the
 * server delete the older files, with the tombstones and all that they hide. `Filler` is the padding with which the
 * compaction began, and `fencesSubjects` tells whether a purge is safe on this server.
 */
import { type Broker, BrokerError, type StoredMessage, type Stream } from '../../broker.ts';
import { splitKeepingTokenIntact } from '../../tokens.ts';
import { removeAll } from '../readAll.ts';
import {
  type ErasedStream,
  type Filler,
  fetchCapacityBytes,
  fillerBytes,
  visitMessagesInOldFiles,
} from './secureErasure.ts';

/** This header marks a tombstone, so that a scan can count tombstones without reading message bodies. */
export const tombstoneHeader = 'Isochron-Deleted';
export const tombstoneHeaders = { [tombstoneHeader]: 'true' };

/** With one read at a time, a compaction would fall behind the deletions of a busy process. */
export const concurrentCompactionReads = 64;

/**
 * Whether a compaction may drop a message: an empty record (a tombstone or placeholder) from before the compaction
 * began.
 */
export const isObsoleteTombstone = ({ subject, data, seq }: StoredMessage, { firstSeq }: Filler): boolean =>
  data.length === 0 && splitKeepingTokenIntact(subject).at(-2) === 'of' && seq < firstSeq;

/**
 * Ends a compaction by deleting the tombstones, after checking that every live message has been copied to a new file.
 * @param copies the sequence numbers of tombstones that were copied too, on servers where a purge is unsafe
 */
export const dropTombstones = async (
  { fencesSubjects }: Broker,
  stream: ErasedStream,
  filler: Filler,
  copies: readonly number[] = [],
): Promise<void> => {
  const checkIsObsolete = async (message: StoredMessage): Promise<void> => {
    if (!fencesSubjects || !isObsoleteTombstone(message, filler))
      throw new BrokerError('unavailable', 'the compaction has not moved all older messages');
  };
  await visitMessagesInOldFiles(stream, filler, checkIsObsolete, { reads: concurrentCompactionReads });
  if (fencesSubjects) await stream.purge('>', filler.endSeq - 1);
  await removeAll(stream, copies);
};

/** A compaction needs enough tombstones to justify its padding, which makes 5,000. A low storage limit overrides that. */
const fillerBytesPerTombstone = 1_800;
const tombstoneBytes = 250;
/** A compaction starts at the latest when tombstones occupy this fraction of the storage limit. */
const tombstoneFractionMax = 1 / 20;

/**
 * Returns the number of tombstones at which a stream is compacted.
 * @param amortisedCount the number that would justify copying the live messages
 */
export const compactionThreshold = (
  { fileBytes = fillerBytes }: Broker,
  capacityBytes: number,
  amortisedCount: number,
): number =>
  Math.min(
    Math.max(fileBytes / fillerBytesPerTombstone, amortisedCount),
    (capacityBytes * tombstoneFractionMax) / tombstoneBytes,
  );

/**
 * Counts the tombstones of a stream with a single owner, and requests a compaction once there are as many as other
 * messages. `commitLog/compactionPolicy.ts` covers shared streams.
 */
export class TombstoneCounter {
  readonly #stream: Stream;
  readonly #broker: Broker;
  readonly #compact: () => void;
  #count = 0;
  #threshold: Promise<number> | undefined;

  constructor(broker: Broker, stream: Stream, compact: () => void) {
    this.#stream = stream;
    this.#broker = broker;
    this.#compact = compact;
  }

  add(count: number): void {
    if (count === 0) return;
    this.#count += count;
    this.#threshold ??= this.#computeThreshold();
    this.#threshold.then(
      (threshold) => {
        if (this.#count < threshold) return;
        this.#count = 0;
        this.#compact();
      },
      // Ignore the error: the next deletion recomputes the threshold, and commits report an unreachable stream
      // themselves.
      () => this.resetThreshold(),
    );
  }

  /** Discards the cached threshold, so that the next deletion computes it from the stream's current size. */
  resetThreshold(): void {
    this.#threshold = undefined;
  }

  async #computeThreshold(): Promise<number> {
    const { messages } = await this.#stream.state();
    const capacityBytes = await fetchCapacityBytes(this.#broker, this.#stream);
    return compactionThreshold(this.#broker, capacityBytes, messages - this.#count);
  }
}
