/**
 * Generates the key material of a new cluster: all keys, the signed membership and the group key shares. It does no
 * I/O: `init` writes the result to files, and a simulation keeps it in memory.
 *
 * The system key is the root of trust, which authorises the administrator's key. The group key signs admission tokens,
 * and each validator (a node that can become the leader) holds a share of it. In a node's keys, `member` signs its
 * messages, `nats` logs in to the server, and `kex` is its X25519 key for key exchange.
 */

import { fromHex, toHex } from './bytes.ts';
import { createSigner } from './crypto.ts';
import { generateKexKey, generateNkey, type KexKey, type Nkey, type RandomBytes } from './identity/identity.ts';
import type { Envelope } from './membership/envelope.ts';
import { signAdminProof, signSnapshot } from './membership/sign.ts';
import type { Member, Settings } from './membership/types.ts';
import { decodeNkeyPublic, decodeNkeySeed } from './nkeys.ts';
import type { MemberRole } from './roles.ts';
import { dealGroupKey } from './tokens/groupKey.ts';

export interface ClusterPlan {
  readonly cluster: string;
  readonly validators: number;
  readonly devices: number;
  /** Number of validators that must sign a token together; see `defaultThreshold`. */
  readonly threshold?: number | undefined;
  /** When epoch 0 starts and the first membership is issued, in Unix milliseconds. */
  readonly genesisMs: number;
  /** The length of an epoch, which is a numbered interval of cluster time. */
  readonly deltaTMs: number;
  /** Radio MAC addresses by node name. Other nodes get locally administered addresses. */
  readonly macs?: ReadonlyMap<string, Uint8Array> | undefined;
  /** Multiaddrs of each validator's NATS server, in validator order. They are published in the membership. */
  readonly addresses?: readonly (readonly string[])[] | undefined;
  readonly settings?: Settings | undefined;
  readonly random: RandomBytes;
}

/** The name, role and keys of one node. The membership contains only the public parts. */
export interface NodeMaterial {
  /** The node's name. */
  readonly name: string;
  /** The node's role in the cluster. */
  readonly role: MemberRole;
  /** A validator's rank, which determines its election priority. Undefined for other roles. */
  readonly rank: number | undefined;
  /** The node's 6-byte MAC address. */
  readonly mac: Uint8Array;
  /** The key pair with which the node signs its messages. */
  readonly member: Nkey;
  /** The key pair with which the node authenticates to the NATS server. */
  readonly nats: Nkey;
  /** The node's X25519 key pair for key exchange. */
  readonly kex: KexKey;
  /** A validator's share of the key that signs admission tokens (`dealGroupKey`). Undefined for other roles. */
  readonly groupShare: Uint8Array | undefined;
}

export interface ClusterMaterial {
  readonly system: Nkey;
  readonly admin: Nkey;
  readonly adminProof: Envelope;
  readonly membership: Envelope;
  readonly nodes: readonly NodeMaterial[];
}

const nsPerMs = 1_000_000n;
const adminProofLifetimeMs = 365 * 24 * 3_600_000;
/** The prefix of locally administered addresses, which no real radio uses. */
const macPrefix = 0x02;
const macByteByRole: Record<MemberRole, number> = { validator: 0xff, device: 0x01, client: 0x02 };

/**
 * Generates a MAC address. Addresses ascend with the index, so the last validator has the highest election priority.
 * @param takenMacs MAC addresses already taken by radios, in hex
 */
export const generateLocalMac = (
  role: MemberRole,
  index: number,
  takenMacs: ReadonlySet<string>,
  collisionCount = 0,
): Uint8Array => {
  const mac = Uint8Array.of(macPrefix, macByteByRole[role], collisionCount, 0, index >> 8, index & 0xff);
  return takenMacs.has(toHex(mac)) ? generateLocalMac(role, index, takenMacs, collisionCount + 1) : mac;
};

/** Generates the keys for a node. */
export const generateNodeMaterial = (
  node: Pick<NodeMaterial, 'name' | 'role' | 'rank' | 'mac' | 'groupShare'>,
  random: RandomBytes,
): NodeMaterial => ({
  ...node,
  member: generateNkey(random),
  nats: generateNkey(random),
  kex: generateKexKey(random),
});

/** Signs the proof that makes the public key `admin` an administrator for one year. */
export const issueAdminProof = (
  {
    cluster,
    admin,
    fromNs,
    sinceNs = fromNs,
    generation = 0,
  }: {
    readonly cluster: string;
    readonly admin: string;
    /** The time from which the proof's one-year lifetime is counted, in Unix nanoseconds. */
    readonly fromNs: bigint;
    /** An optional earlier start of validity, in case the clock that produced `fromNs` is ahead. */
    readonly sinceNs?: bigint;
    readonly generation?: number;
  },
  system: Nkey,
): Envelope =>
  signAdminProof(
    {
      clusterId: cluster,
      peerId: admin,
      validFromNs: sinceNs < fromNs ? sinceNs : fromNs,
      validToNs: fromNs + BigInt(adminProofLifetimeMs) * nsPerMs,
      generation,
    },
    createSigner(decodeNkeySeed(system.seed)),
  );

const nonValidatorFields = { rank: undefined, groupShare: undefined };

/** Creates all keys of a new cluster and signs its first membership. */
export const generateClusterMaterial = async (plan: ClusterPlan): Promise<ClusterMaterial> => {
  const { cluster, genesisMs, deltaTMs, random } = plan;
  const system = generateNkey(random);
  const admin = generateNkey(random);
  const { validators, threshold } = plan;
  const dealtGroupKey = await dealGroupKey({ validators, random, ...(threshold === undefined ? {} : { threshold }) });
  const takenMacs = new Set([...(plan.macs?.values() ?? [])].map(toHex));
  const node = (role: MemberRole, index: number): NodeMaterial => {
    const name = `${role}-${index}`;
    const mac = plan.macs?.get(name) ?? generateLocalMac(role, index, takenMacs);
    const roleFields =
      role === 'validator' ? { rank: index, groupShare: dealtGroupKey.shares[index - 1] } : nonValidatorFields;
    return generateNodeMaterial({ name, role, mac, ...roleFields }, random);
  };
  const indexesUpTo = (count: number) => Array.from({ length: count }, (_, i) => i + 1);
  const nodes = [
    ...indexesUpTo(plan.validators).map((index) => node('validator', index)),
    ...indexesUpTo(plan.devices).map((index) => node('device', index)),
  ];
  const issuedAtNs = BigInt(Math.floor(genesisMs)) * nsPerMs;
  const adminProof = issueAdminProof({ cluster, admin: admin.publicKey, fromNs: issuedAtNs }, system);
  const membership = signSnapshot(
    {
      clusterId: cluster,
      issuedAtNs,
      seq: 1,
      genesisMs,
      deltaTMs,
      groupKey: dealtGroupKey.groupKey,
      settings: plan.settings,
      signsAlone: threshold === 1,
      members: nodes.map((node, index) => ({ ...toPublicMember(node), addresses: plan.addresses?.[index] ?? [] })),
    },
    adminProof,
    createSigner(decodeNkeySeed(admin.seed)),
  );
  return { system, admin, adminProof, membership, nodes };
};

/** Returns a node's public membership entry. */
export const toPublicMember = (node: NodeMaterial): Member => ({
  name: node.name,
  role: node.role,
  peerId: node.member.publicKey,
  peerKey: decodeNkeyPublic(node.member.publicKey),
  natsKey: node.nats.publicKey,
  kexKey: fromHex(node.kex.publicKey),
  mac: node.mac,
  ...(node.rank === undefined ? {} : { rank: node.rank }),
  addresses: [],
});
