/**
 * The subjects of durable actors, the mapping from a token to its shard, and the streams of the stream-per-shard
 * layout. All of this is a stored format, which `storage/README.md` describes.
 *
 * A definition is one named kind of actor, and a token is an actor's key, encoded for use in subjects.
 */
import { crc32 } from 'node:zlib';
import type { StoredMessage, Stream, StreamConfig } from '../broker.ts';
import { recordTokenOf } from '../tokens.ts';

/** Identifies the actors of one definition on a server. */
export interface ActorAddress {
  readonly cluster: string;
  /** The name of the definition, as `<namespace>=<name>` outside the default namespace. */
  readonly name: string;
  /** A simulation's override of the default shard count (`Broker.shardCount`). */
  readonly shardCount?: number | undefined;
  /** The shard count in the definition's registry entry. Definitions in the formats of releases up to 0.5 have none. */
  readonly storedShardCount?: number | undefined;
}

/** Joins a namespace and an actor name with an equals sign, which is unambiguous because names cannot contain one. */
export const qualifiedName = (namespace: string, name: string): string =>
  namespace === '' ? name : `${namespace}=${name}`;

export const namespaceOf = (name: string): string => name.slice(0, Math.max(0, name.indexOf('=')));
export const withoutNamespace = (qualified: string): string => qualified.slice(qualified.indexOf('=') + 1);

/**
 * Every token belongs to one hash slot, and each shard holds the slots that equal its number modulo the shard count.
 */
export const hashSlotCount = 32;
export const hashSlots: readonly number[] = Array.from({ length: hashSlotCount }, (_, number) => number);
export const hashSlotOf = (token: string): number => crc32(recordTokenOf(token)) % hashSlotCount;

type Sharding = Pick<ActorAddress, 'shardCount' | 'storedShardCount'>;

export const shardCountOf = (sharding?: Sharding): number =>
  sharding?.storedShardCount || sharding?.shardCount || hashSlotCount;
export const shardNumbersOf = (sharding: Sharding): readonly number[] => hashSlots.slice(0, shardCountOf(sharding));
export const shardOf = (token: string, sharding?: Sharding): number => hashSlotOf(token) % shardCountOf(sharding);
export const hashSlotsOf = (sharding: Sharding, shard: number): readonly number[] =>
  hashSlots.filter((slot) => slot % shardCountOf(sharding) === shard);
/**
 * Returns the number of hash slots per shard. Per-shard limits are multiplied by it, so that their total does not
 * depend on the shard count.
 */
export const slotsPerShard = (sharding: Sharding): number => Math.floor(hashSlotCount / shardCountOf(sharding));

/** Returns the name of the key-value bucket that holds singletons' states, leases and the definitions' metadata. */
export const actorsBucket = (cluster: string): string => `isochron-${cluster}-actors`;
export const shardStream = ({ cluster, name }: ActorAddress, shard: number): string =>
  `isochron-${cluster}-keyed-${name}-${shard}`;

export const baseSubject = ({ cluster, name }: ActorAddress): string => `iso.v1.${cluster}.keyed.${name}`;
export const heartbeatSubject = (address: ActorAddress): string => `${baseSubject(address)}.beat`;
/** A process combines the periodic heartbeats of a namespace's definitions on this subject. */
export const combinedHeartbeatSubject = ({ cluster, name }: ActorAddress): string =>
  heartbeatSubject({ cluster, name: `${namespaceOf(name)}=` });
/** The owner of a shard receives forwarded requests on this subject. */
export const requestSubject = (address: ActorAddress, shard: number): string => `${baseSubject(address)}.ask.${shard}`;
/** A stream's leader tells the owner of a shard on this subject that a peer doubts it (`ownership/challenges.ts`). */
export const challengeSubject = (address: ActorAddress, shard: number, seq: number | '*'): string =>
  `${baseSubject(address)}.challenge.${shard}.${seq}`;
/** A stream's leader relays the heartbeats of a blocked process's watchdog thread on this subject. */
export const blockedSubject = (address: ActorAddress, processId: string): string =>
  `${heartbeatSubject(address)}.blocked.${processId}`;
export const shardSubject = (address: ActorAddress, shard: number): string => `${baseSubject(address)}.${shard}`;
/** The message on this subject holds the id of the shard's owner. It is empty after a graceful release. */
export const claimSubject = (address: ActorAddress, shard: number): string => `${shardSubject(address, shard)}.claim`;
/** A watchdog writes `<process id> <token> <event id>` to this subject before it kills its process. */
export const hangReportSubject = (address: ActorAddress, shard: number): string =>
  `${shardSubject(address, shard)}.hung`;
export const recordPrefix = (address: ActorAddress, shard: number): string => `${shardSubject(address, shard)}.of.`;
export const recordSubject = (address: ActorAddress, token: string): string =>
  recordPrefix(address, shardOf(token, address)) + token;

/** When the actor must be activated, in Unix milliseconds. */
export const dueHeader = 'Isochron-Due';

export const readDueMs = (message: StoredMessage): number | undefined => {
  const due = message.header(dueHeader);
  return due === undefined ? undefined : Number(due);
};

/**
 * A placeholder for a damaged record. It is invalid CBOR, so its actor refuses events until it is deleted or restored.
 */
export const unreadableRecord: Uint8Array = Uint8Array.of(0x1c);

/**
 * Reads a record. Returns undefined if it is missing or has been replaced by a tombstone, which is an empty message.
 */
export const readRecord = async (
  stream: Pick<Stream, 'last'>,
  address: ActorAddress,
  token: string,
): Promise<StoredMessage | undefined> => {
  const message = await stream.last(recordSubject(address, token));
  return message?.data.length === 0 ? undefined : message;
};

export const shardConfig = (address: ActorAddress, shard: number): StreamConfig => ({
  name: shardStream(address, shard),
  subject: `${shardSubject(address, shard)}.>`,
  maxPerSubject: 1,
  allowsProvenReads: true,
});

/** Where the dead letters or the history segments of one definition are. Each subject is the prefix and a token. */
export interface MessageLocation {
  readonly config: StreamConfig;
  readonly prefix: string;
}

const locationOf = (name: string, prefix: string): MessageLocation => ({
  config: { name, subject: `${prefix}>` },
  prefix,
});
/** Returns where the stream-per-shard layout keeps a definition's dead letters. */
export const lettersOf = (address: ActorAddress): MessageLocation =>
  locationOf(`isochron-${address.cluster}-keyed-${address.name}-letters`, `${baseSubject(address)}.letters.`);
export const historyOf = (address: ActorAddress): MessageLocation =>
  locationOf(`isochron-${address.cluster}-past-${address.name}`, `${baseSubject(address)}.past.`);

/** A stream of the stream-per-shard layout. */
export interface LegacyStream {
  readonly name: string;
  /** Whether the stream holds records, history segments (`past`) or dead letters (`letter`). */
  readonly kind: 'record' | 'past' | 'letter';
  /** The name of the definition. */
  readonly actor: string;
  /** The shard number, or NaN for a stream of dead letters or history. */
  readonly shard: number;
}

/** Returns undefined unless the name is that of one of this cluster's streams in the stream-per-shard layout. */
export const parseStreamName = (cluster: string, name: string): LegacyStream | undefined => {
  const prefix = `isochron-${cluster}-`;
  // After the prefix, the name is `past-<actor>`, `keyed-<actor>-<shard>` or `keyed-<actor>-letters`.
  const pattern = /^(?:past-(\S+)|keyed-(\S+)-(\d+|letters))$/;
  const [, historyActorName, actor, part] = (name.startsWith(prefix) && pattern.exec(name.slice(prefix.length))) || [];
  if (historyActorName !== undefined) return { name, kind: 'past', actor: historyActorName, shard: Number.NaN };
  if (actor === undefined) return undefined;
  return { name, kind: part === 'letters' ? 'letter' : 'record', actor, shard: Number(part) };
};
