/**
 * Membership types, and the schemas of the signed JSON, whose field names are in snake_case.
 *
 * A snapshot is one version of the member list, signed by an administrator. An admin proof is the certificate in which
 * the cluster's system key authorises that administrator. A validator is a member that can become the leader.
 *
 * Epochs are numbered intervals of cluster time: epoch 0 starts at `genesisMs`, and each lasts `deltaTMs`. The group
 * key, or token key, signs the tokens that admit devices. Sealed means encrypted for one validator.
 */
import { z } from 'zod';
import { toHex } from '../bytes.ts';
import { type ErrorDetails, IsochronError } from '../errors.ts';
import { isName, type MemberRole, memberRoles } from '../roles.ts';
import { envelopeSchema } from './envelope.ts';

export const membershipPayloadType = 'application/vnd.isochron.membership+json';
export const adminProofPayloadType = 'application/vnd.isochron.admin-proof+json';

/**
 * Maximum number of members. Further devices can register with the validators (`keys.enrol`) without becoming members.
 */
export const membersMax = 1000;
const addressesMax = 16;
const addressLengthMax = 256;

export type MembershipErrorCode =
  | 'MEMBERSHIP_ENVELOPE_INVALID'
  | 'MEMBERSHIP_PAYLOAD_TYPE'
  | 'MEMBERSHIP_PAYLOAD_INVALID'
  | 'MEMBERSHIP_SIGNATURE_INVALID'
  | 'MEMBERSHIP_WRONG_CLUSTER'
  | 'MEMBERSHIP_EXPIRED'
  | 'MEMBERSHIP_FROM_FUTURE'
  | 'MEMBERSHIP_ROLLED_BACK'
  | 'MEMBERSHIP_FORKED'
  | 'MEMBERSHIP_KEY_REVOKED'
  | 'MEMBERSHIP_TOO_MANY_MEMBERS'
  | 'MEMBERSHIP_NAME_RESERVED'
  | 'MEMBERSHIP_RANK_MISSING'
  | 'MEMBERSHIP_RANK_NOT_VALIDATOR'
  | 'MEMBERSHIP_DUPLICATE_NAME'
  | 'MEMBERSHIP_DUPLICATE_MAC'
  | 'MEMBERSHIP_DUPLICATE_RANK'
  | 'MEMBERSHIP_DUPLICATE_PEER'
  | 'MEMBERSHIP_DUPLICATE_NATS_KEY'
  | 'MEMBERSHIP_DUPLICATE_KEX_KEY'
  | 'MEMBERSHIP_SHARED_KEY'
  | 'MEMBERSHIP_RANKS_USED'
  | 'MEMBERSHIP_UNKNOWN_MEMBER'
  | 'MEMBERSHIP_NAME_TAKEN'
  | 'MEMBERSHIP_NO_VALIDATOR'
  | 'ADMIN_PROOF_MISSING'
  | 'ADMIN_PROOF_INVALID'
  | 'ADMIN_PROOF_UNTRUSTED'
  | 'ADMIN_PROOF_WRONG_CLUSTER'
  | 'ADMIN_PROOF_WRONG_PEER'
  | 'ADMIN_PROOF_NOT_YET_VALID'
  | 'ADMIN_PROOF_EXPIRED'
  | 'ADMIN_PROOF_REVOKED';

/**
 * A membership document is invalid. `details.field` is the field, and `details.value` is the duplicate or wrong value.
 */
export class MembershipError extends IsochronError {
  declare readonly code: MembershipErrorCode;

  constructor(code: MembershipErrorCode, field: string, message: string, details: ErrorDetails = {}, cause?: unknown) {
    super(code, 400, `${field}: ${message}`, { details: { field, ...details }, cause });
  }
}

const hexSchema = (bytes: number) =>
  z.string().regex(new RegExp(`^[0-9a-f]{${2 * bytes}}$`), `expected ${bytes} bytes in lower-case hex`);
const nameSchema = z.string().refine(isName, 'expected [a-z0-9-]{1,32}');
const nkeySchema = z.string().max(64);
const timestampSchema = z.string().max(40);
const unixMsSchema = z.int().nonnegative();
const rankSchema = z.int().min(0).max(255);
/**
 * Maximum number of revoked keys (two per node). Every later snapshot repeats the list, and this many keys fit in a
 * snapshot with 250 members.
 */
export const revokedKeysMax = 10_000;

/** A base64 field that is long enough for a sealed share, or for the share template of 255 validators. */
const base64Schema = z.string().max(32_768);
const sealedShareCharsMax = 256;

/** Sealed values, keyed by the name of the validator that can open each. */
const sealedByValidatorSchema = z.record(nameSchema, z.string().max(sealedShareCharsMax));

const memberSchema = z.object({
  peer_id: nkeySchema,
  nats_key: nkeySchema,
  kex_key: hexSchema(32),
  name: nameSchema,
  mac: z.string().max(17),
  rank: rankSchema.nullish(),
  role: z.enum(memberRoles),
  addresses: z.array(z.string().max(addressLengthMax)).max(addressesMax),
});
export type MemberJson = z.infer<typeof memberSchema>;

/**
 * The membership fields that the previous release ignores. A node lists those it supports in its reply to
 * `membership.push`. `binding` means that the node takes its parameters from the membership, which 0.10 cannot.
 */
export const extensionFields = ['binding'];

/** Every supported release has these fields. They are listed too, because 0.10 refuses changes to a node without them. */
export const baseFields = ['logins', 'token_shares', 'routes', 'revocation', 'host_login', 'storage', 'ca'];

/** The snapshot payload. Unknown fields are ignored for forward compatibility. */
export const snapshotSchema = z.object({
  cluster_id: nameSchema,
  issued_at: timestampSchema,
  issuer_peer_id: nkeySchema,
  seq: z.int().nonnegative(),
  prev_hash: hexSchema(32).nullish(),
  expires_at: timestampSchema.nullish(),
  genesis_ms: unixMsSchema,
  delta_t_ms: z.int().min(1).max(0xffff_ffff),
  group_key: hexSchema(32),
  members: z.array(memberSchema).min(1),
  revoked: z.array(nkeySchema).max(revokedKeysMax).nullish(),
  rank_max: rankSchema.nullish(),
  signs_alone: z.boolean().nullish(),
  rebuild: z.object({ base: z.int().nonnegative(), generation: z.int().nonnegative() }).nullish(),
  logins: z.object({ operator: nkeySchema, viewer: nkeySchema, host: nkeySchema.exactOptional() }).nullish(),
  token_shares: z
    .object({
      template: base64Schema,
      sealed: sealedByValidatorSchema,
      routes: sealedByValidatorSchema.nullish(),
      former_holders: z.array(nameSchema).nullish(),
      former_keys: z.array(nkeySchema).nullish(),
    })
    .nullish(),
  settings: z
    .object({
      preset: z.string(),
      parameters: z.record(z.string(), z.unknown()),
      binding: z.boolean().nullish(),
      ca: base64Schema.nullish(),
      certificates: z.record(nameSchema, base64Schema).nullish(),
      ca_keys: z.record(nkeySchema, base64Schema).nullish(),
      ca_exposed: z.boolean().nullish(),
    })
    .nullish(),
  admin_proof: envelopeSchema,
});
export type SnapshotJson = z.infer<typeof snapshotSchema>;

export const adminProofSchema = z.object({
  role: z.literal('admin'),
  cluster_id: nameSchema,
  peer_id: nkeySchema,
  valid_from: timestampSchema,
  valid_to: timestampSchema,
  generation: z.int().nonnegative().nullish(),
});
export type AdminProofJson = z.infer<typeof adminProofSchema>;

export interface Member {
  readonly name: string;
  readonly role: MemberRole;
  /** The public key (`U…`) that verifies the member's messages. */
  readonly peerId: string;
  /** The key in `peerId` as 32 raw bytes, for `verifyMessage`. */
  readonly peerKey: Uint8Array;
  /** The public key (`U…`) with which the member authenticates to NATS. */
  readonly natsKey: string;
  /** The 32-byte X25519 public key. */
  readonly kexKey: Uint8Array;
  /** The 6-byte MAC address. */
  readonly mac: Uint8Array;
  /** A validator's unique number, which is part of its election terms. Undefined for other roles. */
  readonly rank?: number | undefined;
  readonly addresses: readonly string[];
}

/** The input to `signSnapshot`. */
export interface SnapshotFields {
  readonly clusterId: string;
  readonly issuedAtNs: bigint;
  readonly seq: number;
  /** SHA-256 of the previous payload. */
  readonly prevHash?: Uint8Array;
  readonly expiresAtNs?: bigint;
  readonly genesisMs: number;
  readonly deltaTMs: number;
  /** The 32-byte Ed25519 key that verifies admission tokens. */
  readonly groupKey: Uint8Array;
  readonly members: readonly Member[];
  /** Public keys (`U…`) that are permanently revoked. */
  readonly revoked?: readonly string[];
  /** The highest rank that any validator has had. It is recorded because ranks are never reused. */
  readonly rankMax?: number;
  /** Whether an administrator has asked for a token threshold of 1, which then survives the cluster's growth. */
  readonly signsAlone?: boolean | undefined;
  /** The administrator generations from which the last rebuild started (`base`), and which it began. */
  readonly rebuild?: { readonly base: number; readonly generation: number };
  /**
   * The operator and viewer keys. Undefined while the original keys from `init` are in use; each server reads those
   * from its own files.
   */
  readonly logins?: Logins | undefined;
  /**
   * The token key shares. Undefined while the original shares from `init` are in use; each validator reads its share
   * from a local file.
   */
  readonly tokenShares?: TokenShares | undefined;
  readonly settings?: Settings | undefined;
}

/** The parameters and certificates that all nodes share. */
export interface Settings {
  readonly preset: string;
  /** The parameters that differ from the preset. */
  readonly parameters: Readonly<Record<string, unknown>>;
  /** Whether nodes use these parameters instead of those in their files. Releases up to 0.10 never set it. */
  readonly hasBindingParameters?: boolean | undefined;
  /** The PEM certificate of the cluster's own certificate authority, if it has one. */
  readonly ca?: string | undefined;
  /** PEM certificate chains by validator name. Each matches a private key that the validator already has. */
  readonly certificates?: Readonly<Record<string, string>> | undefined;
  /** The CA's private key, sealed for each of these public keys (`U…`), in base64. */
  readonly caKeys?: Readonly<Record<string, string>> | undefined;
  /** Whether the CA has yet to be replaced, because the signer of a revocation could not do that. */
  readonly isCaExposed?: boolean | undefined;
}

/** The public keys (`U…`) with which operators and viewers authenticate to NATS. They are not members. */
export interface Logins {
  readonly operator: string;
  readonly viewer: string;
  /** The key of `isochron up`. It is absent while the original key from `init` is in use. */
  readonly host?: string;
}

/** The shares of the token key, each sealed for its validator (protocol/tokens/groupKey.ts). */
export interface TokenShares {
  /** The bytes that all shares have in common. */
  readonly template: Uint8Array;
  /** The sealed shares by validator name. */
  readonly sealed: ReadonlyMap<string, Uint8Array>;
  /** The NATS route secret, sealed for each validator. Undefined while the secret from `init` is in use. */
  readonly routes?: ReadonlyMap<string, Uint8Array> | undefined;
  /** The removed validators that still know the route secret. Releases up to 0.7 do not record them. */
  readonly formerHolders?: readonly string[] | undefined;
  /** Their public keys (`U…`), which are revoked when the route secret is replaced. */
  readonly formerKeys?: readonly string[] | undefined;
}

/** A verified membership. */
export interface Snapshot extends SnapshotFields {
  readonly issuerPeerId: string;
  /** SHA-256 of the payload, which becomes the next snapshot's `prev_hash`. */
  readonly hash: Uint8Array;
  readonly adminProof: AdminProof;
  /** Number of trusted signatures: 1 for the administrator alone, or 2 if the system key also signed. */
  readonly weight: number;
}

export interface AdminProofFields {
  readonly clusterId: string;
  /** The public key (`U…`) of the administrator, who may issue snapshots. */
  readonly peerId: string;
  readonly validFromNs: bigint;
  readonly validToNs: bigint;
  /** A proof of a later generation revokes all proofs of earlier generations. Default: 0. */
  readonly generation?: number;
}
export type AdminProof = AdminProofFields;

/** Returns the validator names. */
export const validatorNamesOf = ({ members }: Pick<Snapshot, 'members'>): readonly string[] =>
  members.flatMap(({ name, role }) => (role === 'validator' ? [name] : []));

export class Members {
  readonly all: readonly Member[];
  /** The validators, highest rank first. */
  readonly validators: readonly Member[];
  readonly devices: readonly Member[];
  /** The 32-byte Ed25519 key that verifies admission tokens. */
  readonly groupKey: Uint8Array | undefined;
  /** The authorisation of the administrator who signed this membership. */
  readonly adminProof: AdminProof | undefined;
  /** The settings signed by the administrator. */
  readonly settings: Settings | undefined;
  readonly tokenShares: TokenShares | undefined;
  /** The operator and viewer keys, once they have been replaced. */
  readonly logins: Logins | undefined;
  /** The public keys (`U…`) that are permanently revoked. */
  readonly revoked: ReadonlySet<string>;
  /**
   * A number that grows with every revocation and hand-over, in the order of `compareSnapshots`. A node with a lower
   * number has missed a revocation.
   */
  readonly revocationVersion: number;
  /** When the membership was signed, in Unix ms. */
  readonly issuedAtMs: number | undefined;
  /** The sequence number of the membership. */
  readonly seq: number;
  /** SHA-256 of the signed payload. */
  readonly hash: Uint8Array | undefined;
  readonly #byName: ReadonlyMap<string, Member>;
  readonly #byMac: ReadonlyMap<string, Member>;

  constructor(snapshot: Pick<Snapshot, 'members'> & Partial<Snapshot>) {
    this.all = snapshot.members;
    this.seq = snapshot.seq ?? 0;
    this.hash = snapshot.hash;
    this.groupKey = snapshot.groupKey;
    this.adminProof = snapshot.adminProof;
    this.settings = snapshot.settings;
    this.tokenShares = snapshot.tokenShares;
    this.logins = snapshot.logins;
    this.revoked = new Set(snapshot.revoked);
    this.revocationVersion = (snapshot.adminProof?.generation ?? 0) * (revokedKeysMax + 1) + this.revoked.size;
    this.issuedAtMs = snapshot.issuedAtNs === undefined ? undefined : Number(snapshot.issuedAtNs / 1_000_000n);
    this.validators = this.all
      .filter((member) => member.role === 'validator')
      .sort((a, b) => (b.rank ?? 0) - (a.rank ?? 0));
    this.devices = this.all.filter((member) => member.role === 'device');
    this.#byName = new Map(this.all.map((member) => [member.name, member]));
    this.#byMac = new Map(this.all.map((member) => [toHex(member.mac), member]));
  }

  byName(name: string): Member | undefined {
    return this.#byName.get(name);
  }

  /** @param mac six bytes, or hex without colons */
  byMac(mac: Uint8Array | string): Member | undefined {
    return this.#byMac.get(typeof mac === 'string' ? mac : toHex(mac));
  }
}
