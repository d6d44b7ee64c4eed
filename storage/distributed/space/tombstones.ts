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
import { type ErasedStream, type Filler, fetchCapacityBytes, visitMessagesInOldFiles } from './secureErasure.ts';

/** This header marks a tombstone, so that a scan can count tombstones without reading message bodies. */
export const tombstoneHeader = 'Isochron-Deleted';
export const tombstoneHeaders = { [tombstoneHeader]: 'true' };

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
  await visitMessagesInOldFiles(stream, filler, async (message) => {
    if (!fencesSubjects || !isObsoleteTombstone(message, filler))
      throw new BrokerError('unavailable', 'the compaction has not moved all older messages');
  });
  if (fencesSubjects) await stream.purge('>', filler.endSeq - 1);
  await removeAll(stream, copies);
};

/**
 * Minimum number of tombstones for a compaction, which writes megabytes of padding. A low storage limit overrides it.
 */
const tombstonesMin = 5_000;
const tombstoneBytes = 250;
/** A compaction starts at the latest when tombstones occupy this fraction of the storage limit. */
const tombstoneFractionMax = 1 / 20;

/**
 * Counts tombstones, and requests a compaction once there are as many as other messages. This keeps the amortised cost
 * of a deletion constant.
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
    const tombstonesMax =
      ((await fetchCapacityBytes(this.#broker, this.#stream)) * tombstoneFractionMax) / tombstoneBytes;
    return Math.min(Math.max(tombstonesMin, messages - this.#count), tombstonesMax);
  }
}
