/**
 * The layout of a cluster directory, and functions that read and validate its files. Every file is checked before
 * anything starts, for unknown fields, wrong types, inconsistent parameters and mismatched keys. `isochron init` writes
 * `isochron.json`, `keys/`, `membership.json` (the signed list of nodes) and `nodes/<name>/`. The formats of the keys
 * and the membership are in docs/wire.md.
 */
import { existsSync, realpathSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { z } from 'zod';
import type { BusTls } from '../../bus/nats/servers.ts';
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { x25519Public } from '../../protocol/crypto.ts';
import { type Nkey, nkeyOf } from '../../protocol/identity/identity.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import { verifySnapshot } from '../../protocol/membership/verify.ts';
import { decodeNkeySeed } from '../../protocol/nkeys.ts';
import { type Parameters, parseParameters } from '../../protocol/parameters.ts';
import { FileError, systemCodeOf } from '../errors.ts';
import type { VerifiedMembership } from '../membership/heldMembership.ts';
import { type ClusterConfigJson, clusterConfigSchema, type tlsSchema } from './configSchema.ts';
import { parseJsonText, readText, readValidatedJson, withFileErrors } from './read.ts';
import { applyPendingChange } from './write.ts';

export const clusterPaths = (dir: string) => ({
  config: join(dir, 'isochron.json'),
  keys: join(dir, 'keys'),
  key: (name: ClusterKey) => join(dir, 'keys', `${name}.nk`),
  /** The previous operator key, which is retained until the servers know the new one. */
  formerOperator: join(dir, 'keys', 'operator.before.nk'),
  /** The encrypted keys of a restored backup, until enough recovery-key custodians decrypt them (`deputies.ts`). */
  sealed: join(dir, 'keys', 'for-deputies.sealed'),
  /** The validators' keys, encrypted for the system key (`sealedKeys.ts`). */
  sealedKeys: join(dir, 'keys', 'sealed'),
  exposedKeys: join(dir, 'exposed-keys.txt'),
  membership: join(dir, 'membership.json'),
  natsConf: join(dir, 'nats.conf'),
  nodes: join(dir, 'nodes'),
  node: (name: string) => join(dir, 'nodes', name),
  logs: join(dir, 'logs'),
  log: (name: string) => join(dir, 'logs', `${name}.ndjson`),
  /** The administrator's and operator's keys and the server addresses, in one portable text. */
  adminBundle: join(dir, 'admin-bundle.txt'),
  /** Sample DNS records through which nodes can discover the servers. */
  dns: join(dir, 'dns.txt'),
  /** The certificate of the CA that signs the servers' TLS certificates. */
  authority: join(dir, 'ca.pem'),
  authorityKey: join(dir, 'keys', 'ca.key'),
});

const clusterKeys = ['system', 'admin', 'host', 'operator', 'viewer'] as const;
export type ClusterKey = (typeof clusterKeys)[number];

export interface ClusterFiles {
  /** The absolute path, with symbolic links resolved. */
  readonly dir: string;
  readonly config: ClusterConfigJson;
  readonly parameters: Parameters;
  /**
   * The system key (the root key that authorises administrators), if its custodians have reconstructed it. Otherwise it
   * is read from `keys/system.nk`, if that exists.
   */
  readonly system?: Nkey | undefined;
}

/** Checks whether `init` created this directory. */
export const isClusterDir = (dir: string): boolean => {
  const { config, keys } = clusterPaths(dir);
  return existsSync(config) && existsSync(keys);
};

/** Returns the cluster name stored in a directory, or null if it cannot be read. */
export const readClusterName = (dir: string): string | null => {
  try {
    return readClusterFiles(dir).config.cluster;
  } catch (error) {
    if (error instanceof FileError) return null;
    throw error;
  }
};

/**
 * Returns the absolute path with symbolic links resolved.
 * @throws FileError if the directory does not exist
 */
export const resolveRealDir = (dir: string): string => {
  try {
    // The native function also corrects the letter case on macOS, where `Site` and `site` are one directory.
    return realpathSync.native(dir);
  } catch (cause) {
    const isMissing = systemCodeOf(cause) === 'ENOENT';
    throw new FileError(dir, '', isMissing ? 'expected a directory, found none' : 'cannot be read', cause);
  }
};

/**
 * Rejects the two most likely mistakes: a node directory, and a directory without `isochron.json`.
 * @throws FileError
 */
const assertClusterDirectory = (dir: string): void => {
  if (existsSync(join(dir, 'member.nk')))
    throw new FileError(
      dir,
      '',
      "expected a cluster directory, found a single node directory; this command needs the operator's key, so run it on the admin workstation",
    );
  if (!existsSync(clusterPaths(dir).config))
    throw new FileError(dir, '', 'expected a cluster directory, found no isochron.json; create one with isochron init');
};

/**
 * Reads and validates a cluster's `isochron.json`.
 * @throws FileError
 */
export const readClusterFiles = (dir: string): ClusterFiles => {
  const resolvedDir = resolveRealDir(dir);
  applyPendingChange(resolvedDir);
  assertClusterDirectory(resolvedDir);
  const file = clusterPaths(resolvedDir).config;
  const config = readValidatedJson(file, clusterConfigSchema);
  return { dir: resolvedDir, config, parameters: effectiveParameters(file, config) };
};

/**
 * Returns the effective parameters of a configuration.
 * @throws FileError that identifies the parameter
 */
export const effectiveParameters = (
  file: string,
  config: Pick<ClusterConfigJson, 'preset' | 'parameters'>,
): Parameters => withFileErrors(file, () => parseParameters(config.preset, config.parameters));

/**
 * Reads a seed and its public key from an nkey file. Errors never contain the seed.
 * @throws FileError
 */
export const readNkey = (file: string): { readonly seed: string; readonly publicKey: string } => {
  const text = readText(file).trim();
  return withFileErrors(file, () => nkeyOf(decodeNkeySeed(text)));
};

/**
 * Reads a node's X25519 key-exchange (kex) secret and derives its public key, both in hex.
 * @throws FileError
 */
export const readKexKey = (file: string): { readonly secret: string; readonly publicKey: string } => {
  const secret = readText(file).trim();
  return { secret, publicKey: withFileErrors(file, () => toHex(x25519Public(fromHex(secret, 32, 'X25519 secret')))) };
};

/**
 * Caches the last result, because all nodes in a directory share one membership and verifying 700 members takes 30 ms.
 */
let membershipCache:
  | { readonly key: string; readonly text: string; readonly membership: VerifiedMembership }
  | undefined;

/**
 * Reads and verifies `membership.json`. If `nowMs` is omitted, validity is checked at the membership's issue time.
 * Nodes do this at startup, when they cannot trust their clock yet.
 * @throws FileError
 */
export const readMembership = (
  file: string,
  config: { cluster: string; systemKey: string },
  nowMs?: number,
): VerifiedMembership => {
  const text = readText(file);
  const { cluster: clusterId, systemKey } = config;
  const expected = nowMs === undefined ? { clusterId, systemKey } : { clusterId, systemKey, nowMs };
  const cacheKey = JSON.stringify(expected);
  if (membershipCache?.key === cacheKey && membershipCache.text === text) return membershipCache.membership;
  const envelope = parseJsonText(file, text);
  const membership = { envelope, snapshot: withFileErrors(file, () => verifySnapshot(envelope, expected)) };
  membershipCache = { key: cacheKey, text, membership };
  return membership;
};

/**
 * Reads a cluster's membership and checks that it is consistent with `isochron.json`.
 * @throws FileError
 */
export const readClusterMembership = (files: ClusterFiles, nowMs?: number): VerifiedMembership => {
  const { config, membership } = clusterPaths(files.dir);
  const verifiedMembership = readMembership(membership, files.config, nowMs);
  checkEpochDuration(config, verifiedMembership.snapshot, files.parameters);
  return verifiedMembership;
};

/**
 * Checks that the configured epoch duration matches the signed membership, which is authoritative.
 * @throws FileError
 */
export const checkEpochDuration = (
  file: string,
  { deltaTMs }: Snapshot,
  { epochDurationMs }: Pick<Parameters, 'epochDurationMs'>,
): void => {
  if (deltaTMs === epochDurationMs) return;
  const expected = `expected ${deltaTMs}, as set in the membership (delta_t_ms), got ${epochDurationMs}`;
  throw new FileError(file, 'epochDurationMs', expected);
};

/** Resolves a configuration's TLS files to absolute paths. */
export const resolveTlsFiles = (dir: string, files: z.infer<typeof tlsSchema> | undefined): BusTls | undefined => {
  if (files === undefined) return undefined;
  return Object.fromEntries(
    Object.entries(files).flatMap(([field, file]) => (file === undefined ? [] : [[field, resolve(dir, file)]])),
  );
};

/** Returns the `tls` connection option, or an empty object if there are no TLS files. */
export const tlsOption = (dir: string, files: z.infer<typeof tlsSchema> | undefined): { readonly tls?: BusTls } =>
  files === undefined ? {} : { tls: resolveTlsFiles(dir, files) ?? {} };
