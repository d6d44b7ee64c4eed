/**
 * The stored format of an entry of a shard's log. A damaged entry makes only the records in it unreadable.
 *
 * An entry holds a batch of record changes, and repeats the shard's metadata. The newest entry therefore tells who
 * owns the shard and how much of the log has been checkpointed, that is, copied to the record stream.
 */
import { z } from 'zod';
import { decodeCbor } from '../../bus/codec.ts';
import { BrokerError, type MessageHeaders, type StoredMessage } from '../broker.ts';
import { encodePlain } from '../cborWriter.ts';
import { unreadableRecord } from '../distributed/layout.ts';
import type { Timestamp } from '../distributed/recordTime.ts';
import { writeIdHeader } from '../distributed/writer.ts';

/** Release 0.5 could write a due time that is not finite, which counts as none. */
const dueTimeSchema = z.number().nullable().catch(null);

const recordSchema = z
  .custom<Uint8Array>((data) => data instanceof Uint8Array)
  .nullable()
  .catch(unreadableRecord);

const entrySchema = z.object({
  /** The entries of a shard are numbered from 1, so that a reader notices a missing one. */
  index: z.number(),
  /** The id of the owning process. It is empty after a graceful release. */
  owner: z.string(),
  /** Set while the owner holds no read lease, so that a successor need not wait for one. */
  noLease: z.literal(true).optional(),
  /** The index and the sequence number of the last log entry that has been checkpointed. */
  savedIndex: z.number(),
  savedSeq: z.number(),
  /**
   * The position of the last checkpoint in the record stream, as `[generation, sequence number]`. Release 0.5 omits it.
   */
  checkpoint: z.tuple([z.number(), z.number()]).readonly().optional(),
  /** The index of the last entry with a change, and of the last one with a deletion. */
  changedIndex: z.number(),
  deletedIndex: z.number(),
  /**
   * This field and the next four are hints that save a new owner a scan of all records. `dueIndex` is
   * present only while the stored due index is up to date (`dueIndex.ts`).
   */
  dueIndex: z.object({ generation: z.number(), pageCount: z.number(), versionSum: z.number() }).optional(),
  /** No finished actor in the shard is retained for longer than this. */
  keepMs: z.number().optional(),
  /** The signature of the schedules and state migration that all actors follow. */
  deployment: z.string().optional(),
  /** The deployment that some actors do not follow yet (`rollout.ts`). */
  rollout: z.object({ signature: z.string(), startedMs: z.number() }).optional(),
  /** The number of tombstones that checkpoints have written since the compaction with this sequence number. */
  tombstones: z.object({ compactionSeq: z.number(), count: z.number() }).optional(),
  /** Set in a log in the format of release 0.5, once that release's deletions are compacted or marked for it. */
  usesTombstones: z.literal(true).optional(),
  /** Each change is the actor's encoded key (token), its record (null if deleted) and its next activation time. */
  changes: z.array(z.tuple([z.string(), recordSchema, dueTimeSchema])),
});
/** A special shard count that marks a log as sealed: resharding has retired the log, and no process may claim it. */
export const sealedLogMarker = 0;

export interface LogEntry extends z.infer<typeof entrySchema> {
  /** The stored shard count of the definition, or `sealedLogMarker`. */
  readonly shardCount?: number | undefined;
}

const entryWithShardCountSchema = z.tuple([z.int(), entrySchema]);

/** Encodes an entry, as `[count, entry]` unless it belongs to the commit log of release 0.5, which has no shard count. */
export const encodeEntry = ({ shardCount, ...entry }: LogEntry): Uint8Array =>
  encodePlain(shardCount === undefined ? entry : [shardCount, entry]);

export const decodeEntry = (data: Uint8Array): LogEntry => {
  const decoded = decodeCbor(data);
  if (!Array.isArray(decoded)) return entrySchema.parse(decoded);
  const [shardCount, entry] = entryWithShardCountSchema.parse(decoded);
  return { ...entry, shardCount };
};

export interface StoredEntry extends LogEntry {
  readonly seq: number;
  readonly bytes: number;
  readonly timestamp: Timestamp;
  /** The error to report if the entry could not be decoded. */
  readonly damage?: Error;
}

/** This header repeats the entry's index and tokens, so that the affected records are known if the body is damaged. */
const summaryHeader = 'Isochron-Entry';

export const summaryHeaders = ({ index, changes }: LogEntry): MessageHeaders => ({
  [summaryHeader]: [index, ...changes.map(([token]) => token)].join(' '),
});

/**
 * Decodes a log message, or returns undefined if it is invalid. `decodeOrSalvageEntry` also handles damaged messages.
 */
export const tryDecodeStoredEntry = (message: StoredMessage): StoredEntry | undefined => {
  try {
    return { ...decodeEntry(message.data), seq: message.seq, bytes: message.data.length, timestamp: message };
  } catch {
    return undefined;
  }
};

/**
 * Decodes a log message. A damaged entry is replaced by an entry that marks its records as unreadable. Returns
 * undefined for a message that an unrelated client has published on the log's subject.
 */
export const decodeOrSalvageEntry = (message: StoredMessage, previous: StoredEntry): StoredEntry | undefined => {
  const entry = tryDecodeStoredEntry(message);
  if (entry !== undefined || message.header(writeIdHeader) === undefined) return entry;
  const { seq, subject, data } = message;
  const [headerIndex, ...tokens] = message.header(summaryHeader)?.split(' ') ?? [];
  const index = Math.max(previous.index + 1, Number(headerIndex) || 0);
  const impactDescription =
    headerIndex === undefined
      ? 'the actors that it changed are unknown, and continue from their earlier states'
      : `these actors are unreadable until they are restored or deleted: ${tokens.join(', ') || 'none'}`;
  return {
    ...previous,
    index,
    noLease: undefined,
    checkpoint: undefined,
    dueIndex: undefined,
    keepMs: undefined,
    changedIndex: index,
    changes: tokens.map((token) => [token, unreadableRecord, null]),
    seq,
    bytes: data.length,
    damage: new BrokerError(
      'rejected',
      `the entry ${seq} of the commit log ${subject} is damaged; ${impactDescription}`,
    ),
  };
};

/** A placeholder for the newest entry of a log that is still empty. */
export const emptyLogEntry: StoredEntry = {
  index: 0,
  owner: '',
  savedIndex: 0,
  savedSeq: 0,
  changedIndex: 0,
  deletedIndex: 0,
  changes: [],
  seq: 0,
  bytes: 0,
  timestamp: { storedMs: 0, header: () => undefined },
};

/** Whether the entry's `shardCount` can be trusted. It cannot for a damaged entry or an empty log's placeholder. */
export const hasReliableShardCount = ({ index, damage }: StoredEntry): boolean => index > 0 && damage === undefined;

/**
 * Returns a shard's tombstone count, or 0 if it belongs to another compaction than the one with this sequence number.
 * The number 0 voids no count, because a compaction that finds the store full removes its filler again.
 */
export const tombstonesSince = (compactionSeq: number, entry: LogEntry | undefined): number =>
  compactionSeq === 0 || entry?.tombstones?.compactionSeq === compactionSeq ? (entry?.tombstones?.count ?? 0) : 0;
