/**
 * Divides a checkpoint, which copies changes from a shard's log to the record stream, into batches called rounds. The
 * log is trimmed after each round, so commits never wait for the whole of a long checkpoint.
 */
import type { StoredEntry } from './logEntry.ts';
import { type LoggedChange, messageOverheadBytes } from './logTail.ts';

/** An actor's encoded key, and the newest change of its record in the log. */
export type RecordChange = readonly [token: string, change: LoggedChange];

export interface CheckpointRound {
  readonly changes: readonly RecordChange[];
  /** The space that the changes take in the record stream. */
  readonly bytes: number;
  /** The last entry that the round covers. */
  readonly upTo: Pick<StoredEntry, 'index' | 'seq'>;
}

/**
 * Returns the oldest changes up to `target`. The changes of one entry stay together, so a round can exceed its limits.
 */
export const nextRound = (
  unsavedChanges: Iterable<RecordChange>,
  target: StoredEntry,
  recordsMax: number,
  bytesMax = Number.POSITIVE_INFINITY,
): CheckpointRound => {
  let lastEntry: StoredEntry | undefined;
  const changes: RecordChange[] = [];
  let bytes = 0;
  for (const [token, change] of unsavedChanges) {
    const { entry, data } = change;
    if (entry.index > target.index) break;
    if (entry !== lastEntry && (changes.length >= recordsMax || bytes >= bytesMax))
      return { changes, bytes, upTo: { index: entry.index - 1, seq: entry.seq - 1 } };
    lastEntry = entry;
    changes.push([token, change]);
    bytes += messageOverheadBytes + (data?.length ?? 0);
  }
  return { changes, bytes, upTo: target };
};
