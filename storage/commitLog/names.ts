/**
 * The streams and subjects of the commit-log layout. They are a stored format, which `storage/README.md` describes.
 *
 * Each shard's log is one subject of a log stream, and checkpoints copy its records to the paired record stream. A
 * definition is a named kind of actor, and a token is an actor's encoded key. A source names a stream or subject whose
 * highest acknowledged sequence number is tracked, to detect lost data (`distributed/watermarks.ts`).
 */
import type { StreamConfig } from '../broker.ts';
import {
  type ActorAddress,
  baseSubject,
  hashSlotOf,
  hashSlotsOf,
  type MessageLocation,
  namespaceOf,
  qualifiedName,
} from '../distributed/layout.ts';
import { splitKeepingTokenIntact } from '../tokens.ts';

/** The shards of all definitions in a namespace are spread over this many pairs of a log stream and a record stream. */
const streamPairCount = 2;
export const streamPairNumbers: readonly number[] = Array.from({ length: streamPairCount }, (_, number) => number);
export const streamPairNumber = (shard: number): number => shard % streamPairCount;

export interface NamespaceStream extends MessageLocation {
  /** The prefix of the subjects of all definitions, without the final dot. */
  readonly root: string;
}

const describeStream = (
  { cluster, name }: ActorAddress,
  part: string,
  limits?: Partial<StreamConfig>,
): NamespaceStream => {
  const qualifiedPart = qualifiedName(namespaceOf(name), part);
  const root = `iso.v1.${cluster}.store.${qualifiedPart}`;
  const config = { name: `isochron-${cluster}-store-${qualifiedPart}`, subject: `${root}.>`, ...limits };
  return { config, root, prefix: `${root}.${name}.` };
};

/**
 * The fraction of an account's storage that each stream reserves, if the account requires size limits. The total of 35%
 * leaves space for a second namespace or a synced folder.
 */
const storageFractionByStream = { log: 0.04, records: 0.1, letters: 0.02, history: 0.05 } as const;

export const describeLogStream = (address: ActorAddress, pair: number): NamespaceStream =>
  describeStream(address, `log-${pair}`, { share: storageFractionByStream.log, allowsProvenReads: true });
export const describeRecordStream = (address: ActorAddress, pair: number): NamespaceStream =>
  describeStream(address, `records-${pair}`, {
    maxPerSubject: 1,
    share: storageFractionByStream.records,
    allowsProvenReads: true,
  });
/**
 * Describes the dead-letter stream. All definitions of a namespace share it, so its capacity is ten times the
 * per-definition limit.
 */
export const describeDeadLetterStream = (address: ActorAddress): NamespaceStream =>
  describeStream(address, 'letters', { maxMessages: 100_000, share: storageFractionByStream.letters });
export const historyOf = (address: ActorAddress): NamespaceStream =>
  describeStream(address, 'history', { share: storageFractionByStream.history });

export const isLogStream = (cluster: string, stream: string): boolean =>
  stream.startsWith(`isochron-${cluster}-store-`) && /[-=]log-\d+$/.test(stream);

/** The streams that must exist before a shard can be claimed. */
export const shardStreamConfigs = (address: ActorAddress): readonly StreamConfig[] =>
  streamPairNumbers.flatMap((pair) => [
    describeLogStream(address, pair).config,
    describeRecordStream(address, pair).config,
  ]);

/** The owner of a shard checkpoints its log when it receives a request on this subject. */
export const checkpointSubject = (address: ActorAddress, shard: number): string =>
  `${baseSubject(address)}.checkpoint.${shard}`;

/** The owners of a namespace's shards elect the compactor of a record stream on this subject. */
export const compactionSubject = ({ cluster, name }: ActorAddress, pair: number): string =>
  `${baseSubject({ cluster, name: `${namespaceOf(name)}=` })}.compaction.${pair}`;

/** Returns a subject filter for one definition's messages in a record stream, including its checkpoint markers. */
export const recordFilter = (address: ActorAddress, pair: number): string =>
  `${describeRecordStream(address, pair).prefix}>`;
/** A record's subject ends with `of.<token>`. */
export const isRecordSubject = (subject: string): boolean => splitKeepingTokenIntact(subject).at(-2) === 'of';
export const tokenFromSubject = (subject: string): string => splitKeepingTokenIntact(subject).at(-1) ?? '';

/** Returns the streams and subjects of one shard. `log` is the subject of its log. */
export const shardNames = (address: ActorAddress, shard: number) => {
  const logs = describeLogStream(address, streamPairNumber(shard));
  const records = describeRecordStream(address, streamPairNumber(shard));
  const log = logs.prefix + shard;
  const prefix = `${records.prefix}${shard}.`;
  return {
    logs: logs.config,
    records: records.config,
    log,
    /** The subject of a record depends only on its hash slot, so it survives a change of the shard count. */
    record: (token: string) => `${records.prefix}${hashSlotOf(token)}.of.${token}`,
    recordFilters: hashSlotsOf(address, shard).map((slot) => `${records.prefix}${slot}.of.>`),
    /** The pages of the index of activation times (`dueIndex.ts`) are numbered after this prefix. */
    duePagePrefix: `${prefix}due.`,
    /** A compaction writes padding to this subject to make the server start a new file, and then an empty message. */
    filler: `${records.root}.filler`,
    /** The subject of appends that only make the log's leader send a signal (`distributed/relay.ts`). */
    relay: `${logs.root}.relay`,
    /** A watchdog reports a hung handler on this subject. */
    hung: `${prefix}hung`,
    /** A message on this subject means that a secure erasure is pending. */
    erasure: `${prefix}forgotten`,
    /** Each checkpoint ends with an empty message on this subject. */
    checkpointMarker: `${prefix}saved`,
    /**
     * The keys of the shard's high-water marks. Each mark tracks one subject, because after a rollback, other shards'
     * writes could push the stream's sequence number past the mark.
     */
    logSource: `${logs.config.name} ${log}`,
    checkpointSource: `${records.config.name} ${prefix}saved`,
  };
};
export type ShardNames = ReturnType<typeof shardNames>;

/**
 * The first log stream also listens on this subject, on which nothing is published. It overlaps the subjects of every
 * stream that the definition would have in `legacyStreams.ts`, so the server refuses to create those streams.
 */
export const guardSubject = (address: ActorAddress): string => `${baseSubject(address)}.*.moved`;
