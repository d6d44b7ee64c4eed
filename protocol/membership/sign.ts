/**
 * Signs admin proofs and membership snapshots, and encodes the admin bundle that holds an administrator's keys.
 *
 * An admin proof is a certificate in which the cluster's system key authorises an administrator's key. A snapshot is
 * one version of the member list, signed by an administrator.
 */
import { z } from 'zod';
import { fromBase64, fromUtf8, toBase64, toHex, utf8 } from '../bytes.ts';
import type { Signer } from '../cryptoTypes.ts';
import { IsochronError } from '../errors.ts';
import { macText } from '../identity/identity.ts';
import { encodeNkeyPublic } from '../nkeys.ts';
import { padBase64, unwrapPastedText } from '../text.ts';
import { type Envelope, envelopeSchema, formatRfc3339Nano, signEnvelope } from './envelope.ts';
import {
  type AdminProofFields,
  type AdminProofJson,
  adminProofPayloadType,
  type Member,
  type MemberJson,
  membershipPayloadType,
  type Settings,
  type SnapshotFields,
  type SnapshotJson,
  type TokenShares,
} from './types.ts';

const encodeJson = (value: unknown): Uint8Array => utf8(JSON.stringify(value));

/** Signs the proof that `fields.peerId` is an administrator. */
export const signAdminProof = (fields: AdminProofFields, systemSigner: Signer): Envelope => {
  const payload: AdminProofJson = {
    role: 'admin',
    cluster_id: fields.clusterId,
    peer_id: fields.peerId,
    valid_from: formatRfc3339Nano(fields.validFromNs),
    valid_to: formatRfc3339Nano(fields.validToNs),
    ...(fields.generation ? { generation: fields.generation } : {}),
  };
  return signEnvelope(adminProofPayloadType, encodeJson(payload), systemSigner);
};

const memberJson = (member: Member): MemberJson => ({
  peer_id: member.peerId,
  nats_key: member.natsKey,
  kex_key: toHex(member.kexKey),
  name: member.name,
  mac: macText(member.mac),
  ...(member.rank === undefined ? {} : { rank: member.rank }),
  role: member.role,
  addresses: [...member.addresses],
});

const sharesJson = ({
  formerHolders,
  formerKeys,
  routes,
  sealed,
  template,
}: TokenShares): NonNullable<SnapshotJson['token_shares']> => ({
  template: toBase64(template),
  sealed: sealedJson(sealed),
  ...(routes === undefined ? {} : { routes: sealedJson(routes) }),
  ...(formerHolders?.length ? { former_holders: [...formerHolders] } : {}),
  ...(formerKeys?.length ? { former_keys: [...formerKeys] } : {}),
});

const settingsJson = ({
  caKeys,
  hasBindingParameters,
  isCaExposed,
  ...settings
}: Settings): NonNullable<SnapshotJson['settings']> => ({
  ...settings,
  ...(hasBindingParameters ? { binding: true } : {}),
  ...(caKeys === undefined ? {} : { ca_keys: caKeys }),
  ...(isCaExposed ? { ca_exposed: true } : {}),
});

const sealedJson = (sealed: ReadonlyMap<string, Uint8Array>): Record<string, string> =>
  Object.fromEntries([...sealed].map(([name, bytes]) => [name, toBase64(bytes)]));

/**
 * Signs a snapshot as an administrator. It does not validate the content, so pass the result to `verifySnapshot` before
 * distributing it.
 */
export const signSnapshot = (fields: SnapshotFields, adminProof: Envelope, adminSigner: Signer): Envelope => {
  const payload: SnapshotJson = {
    cluster_id: fields.clusterId,
    issued_at: formatRfc3339Nano(fields.issuedAtNs),
    issuer_peer_id: encodeNkeyPublic(adminSigner.publicKey),
    seq: fields.seq,
    ...(fields.prevHash === undefined ? {} : { prev_hash: toHex(fields.prevHash) }),
    ...(fields.expiresAtNs === undefined ? {} : { expires_at: formatRfc3339Nano(fields.expiresAtNs) }),
    genesis_ms: fields.genesisMs,
    delta_t_ms: fields.deltaTMs,
    group_key: toHex(fields.groupKey),
    members: fields.members.map(memberJson),
    ...(fields.revoked?.length ? { revoked: [...fields.revoked] } : {}),
    ...(fields.rankMax === undefined ? {} : { rank_max: fields.rankMax }),
    ...(fields.signsAlone ? { signs_alone: true } : {}),
    ...(fields.rebuild === undefined ? {} : { rebuild: fields.rebuild }),
    ...(fields.logins === undefined ? {} : { logins: fields.logins }),
    ...(fields.tokenShares === undefined ? {} : { token_shares: sharesJson(fields.tokenShares) }),
    ...(fields.settings === undefined ? {} : { settings: settingsJson(fields.settings) }),
    admin_proof: adminProof,
  };
  return signEnvelope(membershipPayloadType, encodeJson(payload), adminSigner);
};

const bundlePrefix = 'p2pos-admin://';
/** The pattern is unanchored because the bundle may be surrounded by quotation marks. */
const bundlePattern = new RegExp(`${bundlePrefix}([\\w+/]*)`);

/** Checks whether the text looks like an admin bundle. */
export const isAdminBundle = (text: string): boolean => unwrapPastedText(text).includes(bundlePrefix);

const bundleSchema = z.object({
  cluster_id: z.string().max(32),
  system_pubkey: z.string().max(64),
  admin_seed: z.string().max(64),
  admin_proof: envelopeSchema,
  operator_seed: z.string().max(64),
  bootstrap: z.array(z.string().max(256)).max(16),
});

/** Everything an administrator needs, secrets included. */
export interface AdminBundle {
  readonly clusterId: string;
  /** The public system key (`U…`). */
  readonly systemKey: string;
  /** The administrator's key seed (`SU…`). */
  readonly adminSeed: string;
  readonly adminProof: Envelope;
  /** The seed of the operator's NATS key (`SU…`). */
  readonly operatorSeed: string;
  /** NATS URLs. */
  readonly bootstrap: readonly string[];
}

/** A malformed admin bundle. The message never contains the text, which holds secret keys. */
export class AdminBundleError extends IsochronError {
  constructor(field: string, message: string) {
    super('ADMIN_BUNDLE_INVALID', 400, `${field}: ${message}`, { details: { field } });
  }
}

/** Encodes a bundle as `p2pos-admin://…`. */
export const encodeAdminBundle = (bundle: AdminBundle): string => {
  const fields: z.infer<typeof bundleSchema> = {
    cluster_id: bundle.clusterId,
    system_pubkey: bundle.systemKey,
    admin_seed: bundle.adminSeed,
    admin_proof: bundle.adminProof,
    operator_seed: bundle.operatorSeed,
    bootstrap: [...bundle.bootstrap],
  };
  return bundlePrefix + toBase64(encodeJson(fields));
};

const parseBundleJson = (text: string): unknown => {
  try {
    return JSON.parse(fromUtf8(fromBase64(text)));
  } catch {
    throw new AdminBundleError('admin bundle', 'expected base64-encoded JSON');
  }
};

/**
 * Decodes a bundle without verifying its keys or proof.
 * @throws AdminBundleError that identifies the invalid field
 */
export const decodeAdminBundle = (text: string): AdminBundle => {
  const [, encoded] = bundlePattern.exec(unwrapPastedText(text)) ?? [];
  if (encoded === undefined) throw new AdminBundleError('admin bundle', `expected ${bundlePrefix}…`);
  const parsed = bundleSchema.safeParse(parseBundleJson(padBase64(encoded)));
  if (!parsed.success) {
    const issue = parsed.error.issues[0];
    throw new AdminBundleError(issue?.path.join('.') ?? 'admin bundle', issue?.message ?? 'invalid');
  }
  const { data } = parsed;
  return {
    clusterId: data.cluster_id,
    systemKey: data.system_pubkey,
    adminSeed: data.admin_seed,
    adminProof: data.admin_proof,
    operatorSeed: data.operator_seed,
    bootstrap: data.bootstrap,
  };
};
