/**
 * A deleted record is replaced by a tombstone, which has to stay for a while. nats-server does not record on disk that
 * a message was replaced (`viaLimits` in `filestore.go`), so after a crash it serves the newest one that was not
 * explicitly removed. Without the tombstone, that is the deleted record.
 *
 * A compaction moves the live messages to new files, as `space/secureErasure.ts` describes. One purge then makes the
 * server delete the older files, with the tombstones and all that they hide. `Filler` is the padding with which the
 * compaction began.
 */
import { type Broker, BrokerError, type StoredMessage } from '../../broker.ts';
import { splitKeepingTokenIntact } from '../../tokens.ts';
import { type ErasedStream, type Filler, fillerBytes, visitMessagesInOldFiles } from './secureErasure.ts';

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

/** Ends a compaction by deleting the tombstones, after checking that every live message has been copied to a new file. */
export const dropTombstones = async (stream: ErasedStream, filler: Filler): Promise<void> => {
  const checkIsObsolete = async (message: StoredMessage): Promise<void> => {
    if (!isObsoleteTombstone(message, filler))
      throw new BrokerError('unavailable', 'the compaction has not moved all older messages');
  };
  await visitMessagesInOldFiles(stream, filler, checkIsObsolete, { reads: concurrentCompactionReads });
  await stream.purge('>', filler.endSeq - 1);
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
