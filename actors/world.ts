/** The World (injected environment) of a node: the runtime's World, plus what the cluster adds. */
import type { DatagramTransport } from '../bus/udp.ts';
import type { DeriveKeys } from '../protocol/identity/featureKeys.ts';
import type { Parameters } from '../protocol/parameters.ts';
import type { Role } from '../protocol/roles.ts';
import { type ActorWorldMembers, type DefineActor, defineActor } from '../runtime/core/definition/define.ts';
import { createIdentity, type IdentityKeys } from '../runtime/world/identity.ts';
import type { Identity, World } from '../runtime/world/world.ts';
import type { Backups } from '../storage/sqlite/backups.ts';
import type { OpenTables } from '../storage/store.ts';

/** The identity of this node. */
export interface NodeIdentity extends Identity {
  readonly role: Role;
  /** The node's 6-byte address on the radio and in elections. */
  readonly mac: Uint8Array;
  /** A validator's unique rank, which is never reused. It is the low byte of every term that the validator claims. */
  readonly rank: number | undefined;
  /**
   * Returns this validator's share of the group key (see `parseGroupShare`), or undefined on other nodes. It is the
   * only secret that is exposed, because the `signer` actor computes with it directly.
   */
  groupShare(): Uint8Array | undefined;
}

interface NodeIdentityKeys extends IdentityKeys, Pick<NodeIdentity, 'role' | 'mac' | 'rank'> {
  /** Only validators have a share of the group key. */
  readonly groupShare?: Uint8Array | undefined;
}

/** @throws NkeyError when the seed is malformed */
export const createNodeIdentity = ({ role, mac, rank, groupShare, ...keys }: NodeIdentityKeys): NodeIdentity => ({
  ...createIdentity(keys),
  role,
  mac,
  rank,
  groupShare: () => groupShare,
});

/** The radio configuration of a node (docs/hardware.md). */
export interface HardwareConfig {
  /** A file, a byte stream, an ES module, `rtl_tcp://host:port` or `sim:`. */
  readonly source: string;
  /** The byte stream to which the node writes its pilots, the reference frames that its peers measure. */
  readonly sink?: string | undefined;
  /** Name of the node that sent the frames, for sources that do not report it. */
  readonly peer?: string | undefined;
  /** Where the sampler runs. Default: in a thread. */
  readonly isolation?: 'inline' | 'thread' | undefined;
}

/** Identifies one start of a node. Unlike the node's files, it is not copied when a disk is cloned. */
export interface NodeStart {
  /** The start ID: eight random bytes in hex. */
  readonly number: string;
  /** Name and address of the machine. */
  readonly place: string;
  /** The address of this node's own nats-server, according to its local files. */
  readonly server?: string | undefined;
}

/** Settings of this node from the membership and the command line. */
export interface NodeConfig {
  readonly parameters: Parameters;
  /** Monotonic time at which this node started. */
  readonly startedAtMs: number;
  /** The start of epoch 0 in Unix ms, from the membership snapshot. */
  readonly genesisMs: number;
  /** System key (`U…` nkey text) that admin proofs must chain to. */
  readonly systemKey: string;
  /** The signed membership envelope as read from disk, unverified. */
  readonly membership: unknown;
  /** The radio configuration, or undefined if the node has no radio. */
  readonly hardware?: HardwareConfig | undefined;
  /** Identifies this start of the node. It is undefined in environments where duplicate nodes cannot occur. */
  readonly start?: NodeStart | undefined;
}

export interface NodeWorld extends World {
  readonly identity: NodeIdentity;
  readonly config: NodeConfig;
  /** Opens a database. It is undefined if there is no persistent storage, such as in a simulation. */
  readonly openTables?: OpenTables | undefined;
  readonly backups?: Backups | undefined;
  /** The UDP transport, which reaches every node in range. It is undefined on a node that uses only the bus. */
  readonly air?: DatagramTransport | undefined;
  /** A key engine that replaces `deriveFeatureKeys` for deriving device keys. */
  readonly deriveKeys?: DeriveKeys | undefined;
}

/** The World that a node's actors receive. */
export type NodeActorWorld = Omit<NodeWorld, 'bus'> & ActorWorldMembers;

/** `defineActor` for the actors of nodes. */
export const defineNodeActor = defineActor as unknown as DefineActor<NodeActorWorld>;
