/**
 * Reads the commit log of release 0.5, which deleted records without tombstones. A server crash can bring such records
 * back (`distributed/space/tombstones.ts`).
 */
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { erasureMarkerBytes, ignoreStoreFullError } from '../distributed/space/secureErasure.ts';
import type { StoredEntry } from './logEntry.ts';
import type { ShardNames } from './names.ts';

/** Marks the shard for an erasure, which removes the old versions, and returns the hint that it has been done. */
export const markLegacyDeletions = async (
  { broker, address, random }: LayoutContext,
  names: ShardNames,
  { deletedIndex, usesTombstones }: StoredEntry,
): Promise<true | undefined> => {
  // A definition with a stored shard count is not in that format.
  if (address.storedShardCount !== undefined) return undefined;
  if (usesTombstones || deletedIndex === 0) return true;
  const marker = { subject: names.erasure, data: random.bytes(erasureMarkerBytes) };
  return broker
    .stream(names.records.name)
    .append(marker)
    .then(
      () => true,
      (error: unknown) => void ignoreStoreFullError(error),
    );
};
