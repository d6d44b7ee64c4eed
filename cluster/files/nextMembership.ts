/**
 * Signs the next membership of a cluster directory as its administrator. A membership is a signed, numbered snapshot of
 * the member list. It includes the administrator's proof, which is an authorisation signed with the system key. The
 * token key is the threshold key for admission tokens, and dealing it gives each validator a share.
 */

import { existsSync } from 'node:fs';
import { fromBase64, fromUtf8, toHex } from '../../protocol/bytes.ts';
import type { IsochronError } from '../../protocol/errors.ts';
import { type Nkey, nkeyOf } from '../../protocol/identity/identity.ts';
import { issueAdminProof } from '../../protocol/material.ts';
import { type Envelope, envelopeSchema } from '../../protocol/membership/envelope.ts';
import { nextParameterSettings } from '../../protocol/membership/nextParameters.ts';
import { isCaExposed, plannedFields } from '../../protocol/membership/plan.ts';
import { nextRebuild } from '../../protocol/membership/rebuild.ts';
import {
  type AdminBundle,
  decodeAdminBundle,
  encodeAdminBundle,
  isAdminBundle,
  signSnapshot,
} from '../../protocol/membership/sign.ts';
import { isSuccessor, nextSnapshot, withRevokedGroupKey } from '../../protocol/membership/successor.ts';
import { type Logins, type Snapshot, type SnapshotFields, snapshotSchema } from '../../protocol/membership/types.ts';
import { verifySuccessor } from '../../protocol/membership/verify.ts';
import { decodeNkeySeed, nkeySigner } from '../../protocol/nkeys.ts';
import { groupKeyOverlapEpochs, validatorsOf } from '../../protocol/tokens/groupKey.ts';
import { FileError } from '../errors.ts';
import type { VerifiedMembership } from '../membership/heldMembership.ts';
import { type ClusterFiles, clusterPaths, readNkey } from './clusterFiles.ts';
import { withFormerMembersRevoked } from './formerMembers.ts';
import { readLoginPublicKeys } from './membershipFiles.ts';
import { readText, withFileErrors } from './read.ts';
import { listMemberServers } from './servers/newServer.ts';
import { type CertificateOptions, nextCertificates } from './servers/nextCertificates.ts';
import { configuredServerNames } from './servers/serverFile.ts';
import { assertOwnAddress } from './servers/serverPlan.ts';
import type { DealtShares } from './tokenKey.ts';
import { type PendingFile, secretFile } from './write.ts';

/** An administrator's signing key, and its authorisation by the system key if the key file contains one. */
export interface Administrator extends Nkey {
  /** The file that the key was read from, for error messages. */
  readonly file?: string;
  readonly proof?: Envelope;
}

/**
 * Reads `keys/admin.nk`, another nkey file or an admin bundle. The key never leaves this process.
 * @throws FileError
 */
export const readAdministrator = (file: string): Administrator => {
  const text = readText(file);
  if (!isAdminBundle(text)) return { ...readNkey(file), file };
  return withFileErrors(file, () => {
    const { adminProof, adminSeed } = decodeAdminBundle(text);
    return { ...nkeyOf(decodeNkeySeed(adminSeed)), proof: adminProof, file };
  });
};

export interface SignedMembership extends VerifiedMembership {
  readonly envelope: Envelope;
  /** Other files that change with the membership. They have not been written yet. */
  readonly drafts: readonly PendingFile[];
  /** The new secret that authenticates the nats-servers to each other, in hex, if the membership changes it. */
  readonly routeSecret?: string | undefined;
  /** The new seed of `keys/host.nk`, if the membership replaces that key. */
  readonly hostSeed?: string | undefined;
  /** Whether the membership replaces the CA. */
  readonly hasNewCa?: boolean;
  /** What the administrator must know about the certificates. */
  readonly warnings?: readonly string[];
}

/** New NATS keys for the operator, the viewer and `isochron up`. */
export type LoginKeys = Readonly<Record<keyof Logins, Nkey>>;

interface SigningRequest extends CertificateOptions {
  readonly files: ClusterFiles;
  /** The current membership. */
  readonly currentMembership: VerifiedMembership;
  readonly admin: Administrator;
  readonly nowMs: number;
  /** Revokes the keys of all previous administrators. This requires the system key. */
  readonly isHandOver?: boolean;
  /** Makes a hand-over supersede even the memberships that this directory has never seen. */
  readonly isRebuild?: boolean;
  /** The membership that the cluster directory had when `files` was read. */
  readonly stored?: Snapshot;
  /** What to do with the parameters in `isochron.json`. By default, they are ignored. */
  readonly parameters?: 'update' | 'bind';
  /** Keys that replace the current operator and viewer keys, which are revoked. */
  readonly people?: LoginKeys;
  /** Replaces the CA as a hand-over does. The token key must come with a new route secret. */
  readonly replacesCa?: boolean;
  /** Leaves the keys that the change replaces unrevoked, because their disk is known to be destroyed. */
  readonly areOldKeysDestroyed?: boolean;
  /** A new token signing key, split into one share for each validator of the next membership. */
  readonly tokenKey?: DealtShares | undefined;
}

/**
 * Signs the next snapshot. If the system key is available, this also renews the administrator's proof for a year.
 * @throws FileError, which asks for the system key if it is required
 * @throws MembershipError if a handover has revoked this administrator
 */
export const signNextMembership = (request: SigningRequest, change: Partial<SnapshotFields>): SignedMembership => {
  const { admin, files, nowMs, people: userKeys, currentMembership, tokenKey } = request;
  const paths = clusterPaths(files.dir);
  assertFreeAddresses(request);
  const plannedChange = {
    ...change,
    ...(tokenKey && plannedFields(tokenKey, { ...currentMembership.snapshot, ...change })),
  };
  const changedFields = {
    ...plannedChange,
    ...(tokenKey && { groupKey: tokenKey.groupKey, tokenShares: tokenKey.tokenShares }),
    ...credentialFields(request, plannedChange),
    ...(request.isRebuild && { rebuild: nextRebuild(currentMembership.snapshot, nowMs) }),
  };
  const fields = nextSnapshot(currentMembership.snapshot, nowMs, changedFields, request.areOldKeysDestroyed);
  const newProof = renewAdminProof(request, fields);
  const proof = newProof ?? admin.proof ?? extractAdminProof(paths.membership, currentMembership.envelope);
  const certificates = planCertificates(request, fields);
  const parameterSettings = nextParameterSettings({
    file: files.config,
    current: currentMembership.snapshot.settings,
    action: request.parameters,
    stored: request.stored,
    restored: request.membersFrom,
  });
  const settings = { ...parameterSettings, ...certificates.settings };
  const envelope = signSnapshot({ ...fields, settings }, proof, nkeySigner(admin.seed));
  const expectations = { systemKey: files.config.systemKey, clusterId: files.config.cluster };
  const snapshot = checkNextMembership(paths, admin.file, () =>
    verifySuccessor(
      envelope,
      { ...expectations, time: { atMs: nowMs, isSynchronized: true } },
      currentMembership.snapshot,
    ),
  );
  // Throws if the nodes would reject this snapshot. It is checked here because, if the cluster is stopped, no node can
  // reject it before the files are overwritten.
  isSuccessor(snapshot, currentMembership.snapshot);
  const bundleChanges = {
    ...(newProof === undefined ? {} : { adminSeed: admin.seed, adminProof: newProof }),
    ...(userKeys === undefined ? {} : { operatorSeed: userKeys.operator.seed }),
  };
  const credentialFiles = prepareCredentialFiles(files.dir, userKeys);
  return {
    envelope,
    snapshot,
    drafts: [
      ...credentialFiles,
      ...prepareAdminBundle(paths.adminBundle, bundleChanges),
      ...(tokenKey?.drafts ?? []),
      ...certificates.drafts,
    ],
    hasNewCa: certificates.hasNewCa === true,
    warnings: certificates.warnings,
    routeSecret: tokenKey?.routeSecret,
    hostSeed: userKeys?.host.seed,
  };
};

/** A server that stays where it is needs no check, so that a cluster with an existing clash can be repaired. */
const assertFreeAddresses = ({ currentMembership, files, servers = [] }: SigningRequest): void => {
  const current = servers.length === 0 ? [] : listMemberServers(files, currentMembership.snapshot);
  const next = [...servers, ...current.filter(({ name }) => !servers.some((server) => server.name === name))];
  for (const server of servers)
    if (!current.some(({ name, url }) => name === server.name && url === server.url)) assertOwnAddress(server, next);
};

const planCertificates = (request: SigningRequest, next: SnapshotFields) => {
  const { currentMembership, files, isHandOver, replacesCa, tokenKey } = request;
  const current = currentMembership.snapshot;
  return nextCertificates({
    ...request,
    current,
    next,
    system: hasSystemKey(files) ? loadSystemKey(files) : undefined,
    isCaExposed: isCaExposed(current, { ...next, isHandOver: isHandOver || replacesCa }, configuredServerNames(files)),
    hasNewRouteSecret: tokenKey?.keepsRouteSecret === false,
  });
};

/**
 * Returns the snapshot fields for new operator and viewer keys. The old keys are revoked, so that an administrator who
 * is unaware of this change cannot accidentally restore them.
 */
const credentialFields = (
  { files, people: userKeys, currentMembership }: SigningRequest,
  change: Partial<SnapshotFields>,
): Partial<SnapshotFields> => {
  if (userKeys === undefined) return {};
  const { logins, revoked = [] } = currentMembership.snapshot;
  const hostFile = clusterPaths(files.dir).key('host');
  const replacedKeys = [
    ...Object.values<string>({ ...logins }),
    ...Object.values(readLoginPublicKeys(files.dir)),
    ...(existsSync(hostFile) ? [readNkey(hostFile).publicKey] : []),
  ];
  const { host, operator, viewer } = userKeys;
  return {
    logins: { operator: operator.publicKey, viewer: viewer.publicKey, host: host.publicKey },
    revoked: [...new Set([...(change.revoked ?? revoked), ...replacedKeys])],
  };
};

/** Prepares the new key files. Their public keys go into the membership. */
const prepareCredentialFiles = (dir: string, userKeys: LoginKeys | undefined): readonly PendingFile[] => {
  if (userKeys === undefined) return [];
  const { formerOperator, key } = clusterPaths(dir);
  const { host, operator, viewer } = userKeys;
  return [
    // Back up the previous operator key, unless a backup exists. After several rotations in a stopped cluster, the
    // servers still accept only the oldest key.
    ...(existsSync(formerOperator) || !existsSync(key('operator'))
      ? []
      : [secretFile(formerOperator, readText(key('operator')))]),
    secretFile(key('operator'), `${operator.seed}\n`),
    secretFile(key('viewer'), `${viewer.seed}\n`),
    secretFile(key('host'), `${host.seed}\n`),
  ];
};

/** Checks whether `loadSystemKey` would find the system key. */
export const hasSystemKey = ({ dir, system }: ClusterFiles): boolean =>
  system !== undefined || existsSync(clusterPaths(dir).key('system'));

/**
 * Returns the system key from `keys/system.nk` or from custodians.
 * @throws FileError
 */
export const loadSystemKey = (files: ClusterFiles): Nkey => {
  const file = clusterPaths(files.dir).key('system');
  if (hasSystemKey(files)) return files.system ?? readNkey(file);
  throw new FileError(file, '', 'expected the system key, or files from two deputies: --deputy FILE --deputy FILE');
};

/**
 * Issues a new administrator proof (an authorisation signed with the system key). Except in a handover, it returns
 * undefined if the system key is unavailable, or if the admin key is not this directory's and may thus be outdated.
 */
const renewAdminProof = (
  { admin, files, isHandOver = false, currentMembership }: SigningRequest,
  { issuedAtNs: fromNs, rebuild }: SnapshotFields,
): Envelope | undefined => {
  const { key } = clusterPaths(files.dir);
  const isLocalAdmin = (): boolean => existsSync(key('admin')) && readNkey(key('admin')).publicKey === admin.publicKey;
  if (!isHandOver && !(hasSystemKey(files) && isLocalAdmin())) return undefined;
  const { generation = 0, peerId, validFromNs: sinceNs } = currentMembership.snapshot.adminProof;
  // A copy of the directory from before a handover would otherwise reappoint the former administrator.
  if (!isHandOver && generation > 0 && peerId !== admin.publicKey)
    throw new FileError(
      key('admin'),
      '',
      "expected the current administrator's key, but a handover has replaced this one. Use the current cluster directory. If it is lost, run: isochron membership hand-over",
    );
  const { cluster } = files.config;
  const authorisation = {
    cluster,
    admin: admin.publicKey,
    fromNs,
    sinceNs,
    generation: Math.max(generation + Number(isHandOver), rebuild?.generation ?? 0),
  };
  return issueAdminProof(authorisation, loadSystemKey(files));
};

/** Returns the proof of the administrator who signed a membership. */
export const extractAdminProof = (file: string, envelope: unknown): Envelope =>
  withFileErrors(file, () => {
    const { payload } = envelopeSchema.parse(envelope);
    return snapshotSchema.parse(JSON.parse(fromUtf8(fromBase64(payload)))).admin_proof;
  });

interface RequiredKey {
  readonly role: 'admin' | 'system';
  readonly message: string;
}

/** The key that the administrator must provide, by error code. */
const requiredKeyByErrorCode: Readonly<Record<string, RequiredKey>> = {
  ADMIN_PROOF_EXPIRED: {
    role: 'system',
    message:
      "expected the system key or two --deputy files to renew the administrator's authorisation (mandate), which expired after one year",
  },
  ADMIN_PROOF_WRONG_PEER: {
    role: 'admin',
    message: 'expected an administrator key; to use an external key, pass an admin bundle, which includes its proof',
  },
};

/**
 * Runs `check`, and rewrites a failure that is caused by a missing or wrong key so that it names the key to provide.
 * @throws FileError
 */
const checkNextMembership = <T>(
  { key, membership }: ReturnType<typeof clusterPaths>,
  adminFile: string | undefined,
  check: () => T,
): T => {
  try {
    return withFileErrors(membership, check);
  } catch (error) {
    const code = error instanceof FileError ? (error.cause as Partial<IsochronError> | undefined)?.code : undefined;
    const requiredKey = code && requiredKeyByErrorCode[code];
    if (!requiredKey) throw error;
    const { role, message } = requiredKey;
    const file = role === 'admin' && adminFile !== undefined ? adminFile : key(role);
    throw new FileError(file, '', message);
  }
};

/** Prepares the updated admin bundle, if the directory has one. */
const prepareAdminBundle = (file: string, changes: Partial<AdminBundle>): readonly PendingFile[] => {
  if (Object.keys(changes).length === 0 || !existsSync(file)) return [];
  const bundle: AdminBundle = withFileErrors(file, () => decodeAdminBundle(readText(file)));
  return [secretFile(file, `${encodeAdminBundle({ ...bundle, ...changes })}\n`)];
};

// ── Re-dealing the token key ──

export interface RedealResult {
  readonly cluster: string;
  /** The absolute path of the cluster directory. */
  readonly dir: string;
  /** The sequence number of the new membership. */
  readonly seq: number;
  /** The public half of the new token key, in hex. */
  readonly groupKey: string;
  readonly threshold: number;
  /** The signing threshold before the rotation, or null if it is unknown. */
  readonly thresholdBefore: number | null;
  readonly validators: number;
  /** How long validators still accept tokens signed with the old key. */
  readonly overlapMs: number;
}

interface RedealRequest {
  readonly files: ClusterFiles;
  /** The current membership. */
  readonly currentMembership: VerifiedMembership;
  /** The signing time in Unix milliseconds. */
  readonly nowMs: number;
  readonly tokenKey: DealtShares;
  /** Whether the current key may have been stolen. It then has no grace period. */
  readonly isRevoked?: boolean;
}

/**
 * Prepares a membership with a new token key, without writing anything.
 * @throws FileError without the admin key
 */
export const redealCluster = ({
  files,
  currentMembership,
  nowMs,
  tokenKey,
  isRevoked = false,
}: RedealRequest): { readonly result: RedealResult; readonly next: SignedMembership } => {
  const { dir, config, parameters } = files;
  const { snapshot } = currentMembership;
  const admin = readNkey(clusterPaths(dir).key('admin'));
  const change = isRevoked ? withRevokedGroupKey({ ...snapshot, ...withFormerMembersRevoked(dir, snapshot) }) : {};
  const next = signNextMembership({ files, currentMembership, admin, nowMs, tokenKey }, change);
  const validators = validatorsOf(snapshot.members).map(({ name }) => name);
  const redealResult = {
    cluster: config.cluster,
    dir,
    seq: next.snapshot.seq,
    groupKey: toHex(tokenKey.groupKey),
    threshold: tokenKey.threshold,
    thresholdBefore: tokenKey.thresholdBefore ?? null,
    validators: validators.length,
    overlapMs: isRevoked ? 0 : groupKeyOverlapEpochs(parameters) * snapshot.deltaTMs,
  };
  return { result: redealResult, next };
};
