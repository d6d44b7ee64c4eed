/**
 * Signs the next membership of a cluster directory as its administrator. A membership is a signed, numbered snapshot of
 * the member list. It includes the administrator's proof, which is an authorisation signed with the system key. The
 * token key is the threshold key for admission tokens, and dealing it gives each validator a share.
 */

import { existsSync } from 'node:fs';
import { fromBase64, fromUtf8 } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { type Nkey, nkeyOf } from '../../protocol/identity/identity.ts';
import { issueAdminProof } from '../../protocol/material.ts';
import { type Envelope, envelopeSchema } from '../../protocol/membership/envelope.ts';
import type { ChangePlan } from '../../protocol/membership/plan.ts';
import {
  type AdminBundle,
  decodeAdminBundle,
  encodeAdminBundle,
  isAdminBundle,
} from '../../protocol/membership/sign.ts';
import { plannedSnapshot, signPlan } from '../../protocol/membership/signPlan.ts';
import { type Logins, type SnapshotFields, snapshotSchema } from '../../protocol/membership/types.ts';
import { decodeNkeySeed, nkeySigner } from '../../protocol/nkeys.ts';
import { FileError } from '../errors.ts';
import type { VerifiedMembership } from '../membership/heldMembership.ts';
import { type ClusterFiles, clusterPaths, readNkey } from './clusterFiles.ts';
import { readLoginPublicKeys } from './membershipFiles.ts';
import { readText, withFileErrors } from './read.ts';
import { type CertificateOptions, nextCertificates } from './servers/nextCertificates.ts';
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
  /** Keys that replace the current operator and viewer keys, which are revoked. */
  readonly people?: LoginKeys | undefined;
  /** A new token signing key, split into one share for each validator of the next membership. */
  readonly tokenKey?: DealtShares | undefined;
}

/**
 * Signs the next snapshot. If the system key is available, this also renews the administrator's proof for a year.
 * @throws FileError, which asks for the system key if it is required
 * @throws MembershipError if a handover has revoked this administrator
 */
export const signNextMembership = (request: SigningRequest, plan: ChangePlan): SignedMembership => {
  const { admin, files, nowMs, people: userKeys, currentMembership, tokenKey } = request;
  const current = currentMembership.snapshot;
  const paths = clusterPaths(files.dir);
  const fields = { ...plannedSnapshot(current, plan, nowMs, tokenKey), ...credentialFields(request, plan.fields) };
  const newProof = renewAdminProof(request, plan, fields);
  const proof = newProof ?? admin.proof ?? extractAdminProof(paths.membership, currentMembership.envelope);
  const certificates = nextCertificates({
    ...request,
    ...plan,
    current,
    next: fields,
    system: hasSystemKey(files) ? loadSystemKey(files) : undefined,
    hasNewRouteSecret: plan.secrets?.keepsRouteSecret === false,
  });
  const settings = plan.parameters ? { ...plan.parameters, ...certificates.settings } : fields.settings;
  const authority = { nowMs, proof, signer: nkeySigner(admin.seed), systemKey: files.config.systemKey };
  const { envelope, snapshot } = checkNextMembership(paths, admin.file, () =>
    signPlan(current, plan, { ...fields, settings }, authority),
  );
  const bundleChanges = {
    ...(newProof === undefined ? {} : { adminSeed: admin.seed, adminProof: newProof }),
    ...(userKeys === undefined ? {} : { operatorSeed: userKeys.operator.seed }),
  };
  const credentialFiles = prepareCredentialFiles(files.dir, userKeys);
  return {
    envelope,
    snapshot,
    drafts: [
      ...(plan.isHandOver ? [secretFile(paths.key('admin'), `${admin.seed}\n`)] : []),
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

/**
 * Returns the snapshot fields for new operator and viewer keys. The old keys are revoked, so that an administrator who
 * is unaware of this change cannot accidentally restore them.
 */
const credentialFields = (
  { files, people: userKeys, currentMembership }: SigningRequest,
  { revoked = [] }: Pick<SnapshotFields, 'revoked'>,
): Partial<SnapshotFields> => {
  if (userKeys === undefined) return {};
  const { logins } = currentMembership.snapshot;
  const hostFile = clusterPaths(files.dir).key('host');
  const replacedKeys = [
    ...Object.values<string>({ ...logins }),
    ...Object.values(readLoginPublicKeys(files.dir)),
    ...(existsSync(hostFile) ? [readNkey(hostFile).publicKey] : []),
  ];
  const { host, operator, viewer } = userKeys;
  return {
    logins: { operator: operator.publicKey, viewer: viewer.publicKey, host: host.publicKey },
    revoked: [...new Set([...revoked, ...replacedKeys])],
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
  { admin, files, currentMembership }: SigningRequest,
  { isHandOver }: ChangePlan,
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
  { key }: ReturnType<typeof clusterPaths>,
  adminFile: string | undefined,
  check: () => T,
): T => {
  try {
    return check();
  } catch (error) {
    const requiredKey = error instanceof IsochronError && requiredKeyByErrorCode[error.code];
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
