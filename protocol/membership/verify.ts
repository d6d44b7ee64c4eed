/**
 * Verifies a membership envelope along its chain of trust: system key → admin proof → administrator → snapshot.
 * A snapshot is one version of the cluster's member list, and an envelope holds it with its signatures. The system key
 * is the cluster's root key, and an admin proof is its certificate for an administrator's key. Signatures are checked
 * before the payload is parsed. The functions are pure and take the time as an argument.
 *
 * A snapshot may be dated in the future if the current one is. Otherwise, one change signed with a fast clock would
 * block all later changes until that time.
 */
import type { z } from 'zod';
import { fromBase64, fromHex, fromUtf8, toHex } from '../bytes.ts';
import { sha256 } from '../crypto.ts';
import { IsochronError } from '../errors.ts';
import { parseMac } from '../identity/identity.ts';
import { decodeNkeyPublic } from '../nkeys.ts';
import { reservedNames } from '../roles.ts';
import { type KnownTime, validationTimeMs } from '../validity.ts';
import { type Envelope, envelopeSchema, openEnvelope, parseRfc3339Nano } from './envelope.ts';
import { generationOf, lastRebuildGeneration } from './rebuild.ts';
import {
  type AdminProof,
  adminProofPayloadType,
  adminProofSchema,
  type Logins,
  type Member,
  type MemberJson,
  MembershipError,
  type MembershipErrorCode,
  membershipPayloadType,
  membersMax,
  type Settings,
  type Snapshot,
  type SnapshotJson,
  snapshotSchema,
  type TokenShares,
} from './types.ts';

/** How far the issuer's clock may be ahead. */
export const issuerClockSkewMs = 60_000;

export interface SnapshotExpectations {
  /** The public system key (`U…`), which signs admin proofs. */
  readonly systemKey: string;
  readonly clusterId?: string;
  /**
   * The time of the check, in Unix milliseconds. It defaults to the snapshot's own `issued_at`, which suits a node that
   * reloads an accepted snapshot at startup, before it can trust its clock.
   */
  readonly nowMs?: number;
}

/**
 * Verifies and parses a snapshot.
 * @param envelope parsed JSON of unknown shape
 * @throws MembershipError with a distinct code for each reason
 */
export const verifySnapshot = (envelope: unknown, expected: SnapshotExpectations): Snapshot => {
  const { payload, signers } = openTypedEnvelope(
    envelope,
    membershipPayloadType,
    'MEMBERSHIP_ENVELOPE_INVALID',
    'MEMBERSHIP_PAYLOAD_TYPE',
  );
  if (signers.length === 0)
    throw new MembershipError('MEMBERSHIP_SIGNATURE_INVALID', 'signatures', 'no signature is valid');
  const json = readSnapshot(payload);
  if (!signers.includes(json.issuer_peer_id)) {
    throw new MembershipError(
      'MEMBERSHIP_SIGNATURE_INVALID',
      'issuer_peer_id',
      'the snapshot was not signed by its issuer',
    );
  }
  if (expected.clusterId !== undefined && json.cluster_id !== expected.clusterId) {
    throw new MembershipError('MEMBERSHIP_WRONG_CLUSTER', 'cluster_id', `expected ${expected.clusterId}`, {
      value: json.cluster_id,
    });
  }
  const adminProof = verifyAdminProof(json.admin_proof, { systemKey: expected.systemKey });
  const trustedSignatureCount = signers.includes(expected.systemKey) ? 2 : 1;
  const snapshot = { ...parseSnapshot(json, adminProof), hash: sha256(payload), weight: trustedSignatureCount };
  assertIssuer(snapshot);
  assertValidAtTime(snapshot, expected.nowMs === undefined ? snapshot.issuedAtNs : msToNs(expected.nowMs));
  return snapshot;
};

/**
 * Verifies a received snapshot by the rule in `validity.ts`. If `current` is dated in the future because an
 * administrator's clock was ahead, its successors are too, and they must still be accepted. A rebuild ends that,
 * so the future date does not count against its authorisation.
 */
export const verifySuccessor = (
  envelope: unknown,
  { time, ...expected }: Omit<SnapshotExpectations, 'nowMs'> & { readonly time: KnownTime },
  current?: Pick<Snapshot, 'adminProof' | 'issuedAtNs'>,
): Snapshot => {
  const snapshot = verifySnapshot(envelope, expected);
  const isNewerRebuild = current !== undefined && lastRebuildGeneration(snapshot) > generationOf(current);
  const issuedAtMs = nsToMs(snapshot.issuedAtNs);
  const currentMs = nsToMs(current?.issuedAtNs ?? 0n);
  const atMs = Math.max(time.atMs, isNewerRebuild ? Math.min(currentMs, issuedAtMs) : currentMs);
  const nowMs = validationTimeMs({ ...time, atMs }, issuedAtMs, isNewerRebuild);
  assertValidAtTime(snapshot, msToNs(nowMs));
  return snapshot;
};

/** @throws MembershipError if the snapshot or its admin proof has expired by this time */
export const assertNotExpired = (snapshot: Snapshot, nowMs: number): void =>
  assertValidAtTime(snapshot, msToNs(Math.max(nowMs, nsToMs(snapshot.issuedAtNs))));

/**
 * Verifies that the system key signed an admin proof. If `nowMs` is given, also checks its validity period.
 * @throws MembershipError
 */
export const verifyAdminProof = (
  envelope: unknown,
  expected: { readonly systemKey: string; readonly nowMs?: number },
): AdminProof => {
  const { payload, signers } = openTypedEnvelope(
    envelope,
    adminProofPayloadType,
    'ADMIN_PROOF_INVALID',
    'ADMIN_PROOF_INVALID',
  );
  if (!signers.includes(expected.systemKey)) {
    throw new MembershipError('ADMIN_PROOF_UNTRUSTED', 'admin_proof', 'not signed by the system key');
  }
  const json = parse(adminProofSchema, payload, 'ADMIN_PROOF_INVALID', 'admin_proof');
  const proof = withMembershipErrors('ADMIN_PROOF_INVALID', 'admin_proof', () => ({
    clusterId: json.cluster_id,
    peerId: json.peer_id,
    validFromNs: parseRfc3339Nano(json.valid_from, 'valid_from'),
    validToNs: parseRfc3339Nano(json.valid_to, 'valid_to'),
    ...(json.generation ? { generation: json.generation } : {}),
  }));
  if (expected.nowMs !== undefined) assertProofValidAt(proof, msToNs(expected.nowMs));
  return proof;
};

const msToNs = (timeMs: number): bigint => BigInt(Math.floor(timeMs)) * 1_000_000n;
const nsToMs = (timeNs: bigint): number => Number(timeNs / 1_000_000n);
const skewNs = BigInt(issuerClockSkewMs) * 1_000_000n;

const assertProofValidAt = (proof: AdminProof, atNs: bigint): void => {
  if (atNs + skewNs < proof.validFromNs) {
    throw new MembershipError('ADMIN_PROOF_NOT_YET_VALID', 'admin_proof.valid_from', 'is in the future');
  }
  if (atNs > proof.validToNs) throw new MembershipError('ADMIN_PROOF_EXPIRED', 'admin_proof.valid_to', 'has passed');
};

/** Checks that the proof's administrator issued the snapshot, and that both belong to the same cluster. */
const assertIssuer = ({ adminProof, clusterId, issuerPeerId }: Snapshot): void => {
  if (adminProof.clusterId !== clusterId) {
    throw new MembershipError('ADMIN_PROOF_WRONG_CLUSTER', 'admin_proof.cluster_id', `expected ${clusterId}`, {
      value: adminProof.clusterId,
    });
  }
  if (adminProof.peerId !== issuerPeerId) {
    throw new MembershipError('ADMIN_PROOF_WRONG_PEER', 'admin_proof.peer_id', `expected the issuer, ${issuerPeerId}`);
  }
};

/**
 * Checks that the snapshot is neither expired nor future-dated. Its admin proof must be valid both now and at the
 * snapshot's issue time.
 */
const assertValidAtTime = ({ adminProof, expiresAtNs, issuedAtNs }: Snapshot, nowNs: bigint): void => {
  assertProofValidAt(adminProof, issuedAtNs);
  assertProofValidAt(adminProof, nowNs);
  if (issuedAtNs > nowNs + skewNs) {
    throw new MembershipError('MEMBERSHIP_FROM_FUTURE', 'issued_at', `more than ${issuerClockSkewMs} ms in the future`);
  }
  if (expiresAtNs !== undefined && nowNs >= expiresAtNs)
    throw new MembershipError('MEMBERSHIP_EXPIRED', 'expires_at', 'has passed');
};

// ── Parsing ──

const openTypedEnvelope = (
  envelope: unknown,
  payloadType: string,
  invalidCode: MembershipErrorCode,
  wrongTypeCode: MembershipErrorCode,
) => {
  const parsed = envelopeSchema.safeParse(envelope);
  if (!parsed.success) throw schemaError(parsed.error, invalidCode, 'envelope');
  const parsedEnvelope: Envelope = parsed.data;
  if (parsedEnvelope.payloadType !== payloadType)
    throw new MembershipError(wrongTypeCode, 'payloadType', `expected ${payloadType}`);
  return withMembershipErrors(invalidCode, 'envelope', () => openEnvelope(parsedEnvelope));
};

/** Converts a parser's error into a membership error that identifies the field. */
const withMembershipErrors = <T>(code: MembershipErrorCode, path: string, read: () => T): T => {
  try {
    return read();
  } catch (cause) {
    if (!(cause instanceof IsochronError) || cause instanceof MembershipError) throw cause;
    const { field = '' } = cause.details;
    throw new MembershipError(code, `${path}.${field}`, cause.message, {}, cause);
  }
};

const schemaError = (error: z.ZodError, code: MembershipErrorCode, path: string): MembershipError => {
  const issue = error.issues[0];
  const field = [path, ...(issue?.path ?? [])].join('.');
  return new MembershipError(code, field, issue?.message ?? 'invalid', {}, error);
};

const parseJson = (payload: Uint8Array, code: MembershipErrorCode, path: string): unknown => {
  try {
    return JSON.parse(fromUtf8(payload));
  } catch (cause) {
    throw new MembershipError(code, path, 'not JSON', {}, cause);
  }
};

const parse = <T>(schema: z.ZodType<T>, payload: Uint8Array, code: MembershipErrorCode, path: string): T => {
  const parsed = schema.safeParse(parseJson(payload, code, path));
  if (!parsed.success) throw schemaError(parsed.error, code, path);
  return parsed.data;
};

/** Parses the payload. The member count is checked first, because schema validation is slow for a long list. */
const readSnapshot = (payload: Uint8Array): SnapshotJson => {
  const json = parseJson(payload, 'MEMBERSHIP_PAYLOAD_INVALID', 'payload');
  if (typeof json === 'object' && json !== null) {
    if (!('admin_proof' in json) || json.admin_proof === null)
      throw new MembershipError('ADMIN_PROOF_MISSING', 'admin_proof', 'missing');
    if ('members' in json && Array.isArray(json.members) && json.members.length > membersMax) {
      throw new MembershipError(
        'MEMBERSHIP_TOO_MANY_MEMBERS',
        'members',
        `${json.members.length}, more than ${membersMax}`,
      );
    }
  }
  const parsed = snapshotSchema.safeParse(json);
  if (!parsed.success) throw schemaError(parsed.error, 'MEMBERSHIP_PAYLOAD_INVALID', 'payload');
  return parsed.data;
};

const parseSnapshot = (json: SnapshotJson, adminProof: AdminProof): Omit<Snapshot, 'hash' | 'weight'> =>
  withMembershipErrors('MEMBERSHIP_PAYLOAD_INVALID', 'payload', () => {
    const members = json.members.map(parseMember);
    const revoked = json.revoked ?? [];
    assertUniqueMembers(members);
    assertNoneRevoked(members, revoked, json.issuer_peer_id);
    return {
      clusterId: json.cluster_id,
      issuedAtNs: parseRfc3339Nano(json.issued_at, 'issued_at'),
      issuerPeerId: json.issuer_peer_id,
      seq: json.seq,
      ...(json.prev_hash ? { prevHash: fromHex(json.prev_hash, 32, 'prev_hash') } : {}),
      ...(json.expires_at ? { expiresAtNs: parseRfc3339Nano(json.expires_at, 'expires_at') } : {}),
      genesisMs: json.genesis_ms,
      deltaTMs: json.delta_t_ms,
      groupKey: fromHex(json.group_key, 32, 'group_key'),
      members,
      ...(revoked.length === 0 ? {} : { revoked }),
      ...(typeof json.rank_max === 'number' ? { rankMax: json.rank_max } : {}),
      ...(json.signs_alone ? { signsAlone: true } : {}),
      ...(json.rebuild ? { rebuild: json.rebuild } : {}),
      ...(json.logins ? { logins: validateOperatorKeys(json.logins, members, revoked) } : {}),
      ...(json.token_shares ? { tokenShares: parseTokenShares(json.token_shares) } : {}),
      ...(json.settings ? { settings: parseSettings(json.settings) } : {}),
      adminProof,
    };
  });

const parseSettings = ({
  binding: hasBindingParameters,
  ca,
  ca_exposed: isCaExposed,
  ca_keys: caKeys,
  certificates,
  ...settings
}: NonNullable<SnapshotJson['settings']>): Settings => ({
  ...settings,
  ...(hasBindingParameters ? { hasBindingParameters } : {}),
  ca: ca ?? undefined,
  ...(certificates ? { certificates } : {}),
  ...(caKeys ? { caKeys } : {}),
  ...(isCaExposed ? { isCaExposed } : {}),
});

/** Checks that the operator and viewer keys are well formed, and are neither a node's key nor a revoked key. */
const validateOperatorKeys = (logins: Logins, members: readonly Member[], revoked: readonly string[]): Logins => {
  const takenKeys = new Set([...revoked, ...members.flatMap(({ natsKey, peerId }) => [natsKey, peerId])]);
  for (const [name, key] of Object.entries(logins)) {
    decodeNkeyPublic(key, `logins.${name}`);
    if (takenKeys.has(key))
      throw new MembershipError('MEMBERSHIP_SHARED_KEY', `logins.${name}`, 'is a member key or has been revoked');
  }
  return logins;
};

const parseTokenShares = ({
  former_holders: formerHolders,
  former_keys: formerKeys,
  routes,
  sealed,
  template,
}: NonNullable<SnapshotJson['token_shares']>): TokenShares => ({
  template: fromBase64(template, 'token_shares.template'),
  sealed: parseSealedValues(sealed),
  ...(routes ? { routes: parseSealedValues(routes) } : {}),
  ...(formerHolders ? { formerHolders } : {}),
  ...(formerKeys ? { formerKeys } : {}),
});

const parseSealedValues = (sealed: Readonly<Record<string, string>>): ReadonlyMap<string, Uint8Array> =>
  new Map(Object.entries(sealed).map(([name, text]) => [name, fromBase64(text, `token_shares.${name}`)]));

const parseMember = (json: MemberJson, index: number): Member => {
  const path = `members.${index}`;
  decodeNkeyPublic(json.nats_key, `${path}.nats_key`);
  return {
    name: json.name,
    role: json.role,
    peerId: json.peer_id,
    peerKey: decodeNkeyPublic(json.peer_id, `${path}.peer_id`),
    natsKey: json.nats_key,
    kexKey: fromHex(json.kex_key, 32, `${path}.kex_key`),
    mac: parseMac(json.mac, `${path}.mac`),
    ...(json.rank === null || json.rank === undefined ? {} : { rank: json.rank }),
    addresses: json.addresses,
  };
};

// ── Member list rules ──

interface UniqueField {
  readonly code: MembershipErrorCode;
  readonly field: string;
  readonly read: (member: Member) => string | undefined;
}

const uniqueFields: readonly UniqueField[] = [
  { code: 'MEMBERSHIP_DUPLICATE_NAME', field: 'name', read: (member) => member.name },
  { code: 'MEMBERSHIP_DUPLICATE_MAC', field: 'mac', read: (member) => toHex(member.mac) },
  { code: 'MEMBERSHIP_DUPLICATE_RANK', field: 'rank', read: (member) => member.rank?.toString() },
  { code: 'MEMBERSHIP_DUPLICATE_PEER', field: 'peer_id', read: (member) => member.peerId },
  { code: 'MEMBERSHIP_DUPLICATE_NATS_KEY', field: 'nats_key', read: (member) => member.natsKey },
  { code: 'MEMBERSHIP_DUPLICATE_KEX_KEY', field: 'kex_key', read: (member) => toHex(member.kexKey) },
];

const assertUnique = (members: readonly Member[], { code, field, read }: UniqueField): void => {
  const seenValues = new Set<string>();
  for (const [index, member] of members.entries()) {
    const value = read(member);
    if (value === undefined) continue;
    if (seenValues.has(value))
      throw new MembershipError(code, `members.${index}.${field}`, `${value} occurs twice`, { value });
    seenValues.add(value);
  }
};

const assertMember = (member: Member, index: number, peerIds: ReadonlySet<string>): void => {
  const path = `members.${index}`;
  if (reservedNames.has(member.name)) {
    throw new MembershipError('MEMBERSHIP_NAME_RESERVED', `${path}.name`, `${member.name} is reserved`, {
      value: member.name,
    });
  }
  if (member.role === 'validator' && member.rank === undefined) {
    throw new MembershipError('MEMBERSHIP_RANK_MISSING', `${path}.rank`, `validator ${member.name} has no rank`);
  }
  if (member.role !== 'validator' && member.rank !== undefined) {
    throw new MembershipError(
      'MEMBERSHIP_RANK_NOT_VALIDATOR',
      `${path}.rank`,
      `${member.name} is a ${member.role}; only validators have a rank`,
    );
  }
  // A NATS key must not double as a signing key. The client signs any nonce during NATS authentication, so a malicious
  // server could use that to forge messages.
  if (peerIds.has(member.natsKey)) {
    throw new MembershipError('MEMBERSHIP_SHARED_KEY', `${path}.nats_key`, 'is also a member key; use separate keys', {
      value: member.natsKey,
    });
  }
};

/** @throws MembershipError for the first member that breaks a rule */
export const assertUniqueMembers = (members: readonly Member[]): void => {
  const peerIds = new Set(members.map((member) => member.peerId));
  for (const [index, member] of members.entries()) assertMember(member, index, peerIds);
  for (const key of uniqueFields) assertUnique(members, key);
};

/** @throws MembershipError if a member or the issuer has a revoked key. */
export const assertNoneRevoked = (members: readonly Member[], revoked: readonly string[], issuer?: string): void => {
  if (revoked.length === 0) return;
  const keys = new Set(revoked);
  if (issuer !== undefined && keys.has(issuer)) throw revokedKeyError('issuer_peer_id', issuer);
  for (const [index, { peerId, natsKey }] of members.entries()) {
    if (keys.has(peerId)) throw revokedKeyError(`members.${index}.peer_id`, peerId);
    if (keys.has(natsKey)) throw revokedKeyError(`members.${index}.nats_key`, natsKey);
  }
};

const revokedKeyError = (field: string, value: string): MembershipError =>
  new MembershipError('MEMBERSHIP_KEY_REVOKED', field, `${value} was revoked; generate new keys`, { value });
