/** The stored format of an entry of a shard's log. A damaged entry makes only the records in it unreadable. */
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
  /** The record stream reflects all entries up to this index and this sequence number. */
  savedIndex: z.number(),
  savedSeq: z.number(),
  /** The watermark of the last checkpoint in the record stream. Release 0.5 omits it. */
  checkpoint: z.tuple([z.number(), z.number()]).readonly().optional(),
  /** The index of the last entry with a change, and of the last one with a deletion. */
  changedIndex: z.number(),
  deletedIndex: z.number(),
  /**
   * The hints below spare a new owner a scan of all records. Release 0.5 maintains none of them, and its first entry drops
   * them. This one is present while the due index reflects every checkpoint (`dueIndex.ts`).
   */
  dueIndex: z.object({ generation: z.number(), pageCount: z.number(), versionSum: z.number() }).optional(),
  /** No finished actor in the shard is retained for longer than this. */
  keepMs: z.number().optional(),
  /** The number of tombstones that checkpoints have written since the compaction with this sequence number. */
  tombstones: z.object({ compactionSeq: z.number(), count: z.number() }).optional(),
  /** Each change is the token, the record (null if it is deleted) and its due time. */
  changes: z.array(z.tuple([z.string(), recordSchema, dueTimeSchema])),
});
/** The shard count in a log that a change of the count has taken out of use. */
export const sealed = 0;

export interface LogEntry extends z.infer<typeof entrySchema> {
  /** The stored shard count of the definition, or `sealed`. */
  readonly shardCount?: number | undefined;
}

const countedEntrySchema = z.tuple([z.int(), entrySchema]);

/**
 * An entry with a shard count is deliberately invalid for release 0.5. Its secure erasure checkpoints the logs of other
 * definitions without reading the registry, and would store their records under the wrong subjects.
 */
export const encodeEntry = ({ shardCount, ...entry }: LogEntry): Uint8Array =>
  encodePlain(shardCount === undefined ? entry : [shardCount, entry]);

export const decodeEntry = (data: Uint8Array): LogEntry => {
  const decoded = decodeCbor(data);
  if (!Array.isArray(decoded)) return entrySchema.parse(decoded);
  const [shardCount, entry] = countedEntrySchema.parse(decoded);
  return { ...entry, shardCount };
};

export interface StoredEntry extends LogEntry {
  readonly seq: number;
  readonly bytes: number;
  readonly timestamp: Timestamp;
  /** It is set if the entry could not be decoded. */
  readonly damage?: Error;
}

/** It repeats the entry's index and tokens, which shows what a damaged entry has changed. */
const summaryHeader = 'Isochron-Entry';

export const summaryHeaders = ({ index, changes }: LogEntry): MessageHeaders => ({
  [summaryHeader]: [index, ...changes.map(([token]) => token)].join(' '),
});

/** Returns undefined if the message is not a valid entry, in which case `storedEntryOf` applies. */
export const decodeStored = (message: StoredMessage): StoredEntry | undefined => {
  try {
    return { ...decodeEntry(message.data), seq: message.seq, bytes: message.data.length, timestamp: message };
  } catch {
    return undefined;
  }
};

/** Returns undefined for a stray message, which another client has published on the log's subject. */
export const storedEntryOf = (message: StoredMessage, previous: StoredEntry): StoredEntry | undefined => {
  const entry = decodeStored(message);
  if (entry !== undefined || message.header(writeIdHeader) === undefined) return entry;
  const { seq, subject, data } = message;
  const [headerIndex, ...tokens] = message.header(summaryHeader)?.split(' ') ?? [];
  const index = Math.max(previous.index + 1, Number(headerIndex) || 0);
  const consequence =
    headerIndex === undefined
      ? 'the actors that it changed are unknown, and continue from their earlier states'
      : `these actors are unreadable until they are restored or deleted: ${tokens.join(', ') || 'none'}`;
  return {
    ...previous,
    index,
    checkpoint: undefined,
    dueIndex: undefined,
    keepMs: undefined,
    changedIndex: index,
    changes: tokens.map((token) => [token, unreadableRecord, null]),
    seq,
    bytes: data.length,
    damage: new BrokerError('rejected', `the entry ${seq} of the commit log ${subject} is damaged; ${consequence}`),
  };
};

/** The head of an empty log. */
export const origin: StoredEntry = {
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

/** Whether the head of a log can tell its shard count, which an empty log and a damaged entry cannot. */
export const showsShardCount = ({ index, damage }: StoredEntry): boolean => index > 0 && damage === undefined;
