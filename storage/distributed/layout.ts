/**
 * The subjects of durable actors, and the mapping from a token to its shard. All of this is a stored format, which
 * `storage/README.md` describes.
 *
 * A definition is one named kind of actor, and a token is an actor's key, encoded for use in subjects.
 */
import { crc32 } from 'node:zlib';
import type { StoredMessage, StreamConfig } from '../broker.ts';
import { recordTokenOf } from '../tokens.ts';

/** Identifies the actors of one definition on a server. */
export interface ActorAddress {
  readonly cluster: string;
  /** The name of the definition, as `<namespace>=<name>` outside the default namespace. */
  readonly name: string;
  /** A simulation's override of the default shard count (`Broker.shardCount`). */
  readonly shardCount?: number | undefined;
  /** The shard count in the definition's registry entry. The commit log of release 0.5 has none. */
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
/** A new owner announces its id on this subject. */
export const claimSubject = (address: ActorAddress, shard: number): string => `${baseSubject(address)}.${shard}.claim`;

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

/** Where the dead letters or the history segments of one definition are. Each subject is the prefix and a token. */
export interface MessageLocation {
  readonly config: StreamConfig;
  readonly prefix: string;
}

/** Returns a singleton's own stream of dead letters. */
export const lettersOf = (address: ActorAddress): MessageLocation => {
  const prefix = `${baseSubject(address)}.letters.`;
  return {
    config: { name: `isochron-${address.cluster}-keyed-${address.name}-letters`, subject: `${prefix}>` },
    prefix,
  };
};
