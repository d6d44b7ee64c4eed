/**
 * Updates the files that depend on the membership (the signed list of nodes): `membership.json`, `nats.conf` for a
 * single server, and each validator's `server.json`, which holds the operator's public key and the route secret.
 *
 * The route secret authenticates the nats-servers to each other. A removed validator knows the old one, so the
 * membership carries a new one in its `tokenShares` field, encrypted for each remaining validator.
 */
import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { natsConfig, startupOnlySettings } from '../../bus/nats/serverConfig.ts';
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { createKeyAgreement } from '../../protocol/crypto.ts';
import { DecryptionError } from '../../protocol/cryptoTypes.ts';
import type { Envelope } from '../../protocol/membership/envelope.ts';
import type { Logins, Member, Snapshot } from '../../protocol/membership/types.ts';
import { openRouteSecret } from '../../protocol/tokens/groupKey.ts';
import { FileError } from '../errors.ts';
import { type ClusterFiles, clusterPaths, readNkey } from './clusterFiles.ts';
import { prepareFollowedParameters } from './followParameters.ts';
import { nodePaths } from './nodeFiles.ts';
import { readText, readTextIfExists, type TextReader } from './read.ts';
import { prepareCertificateUpdates } from './servers/certificateFiles.ts';
import {
  hostStoreKey,
  isCurrentHostKey,
  listServers,
  parseServerFile,
  prepareServerFile,
  type ServerJson,
  serverFilePath,
  serverUsers,
  singleServerConfig,
} from './servers/serverFile.ts';
import { jsonText, type PendingFile, readableFile, secretFile } from './write.ts';

type MembershipSecrets = Pick<Partial<Snapshot>, 'logins' | 'settings' | 'tokenShares'>;

/**
 * Returns a validator's `server.json`, updated to match the membership.
 * @param kexSecret the validator's X25519 secret in hex
 */
export const updatedServerFile = (
  file: ServerJson,
  membership: MembershipSecrets,
  { kexSecret, name }: { readonly kexSecret: string; readonly name: string },
): ServerJson => withRouteSecret(file, membership, decryptRouteSecret(membership, name, kexSecret));

const withRouteSecret = (file: ServerJson, { logins }: MembershipSecrets, secret = file.routes.secret): ServerJson => ({
  ...file,
  routes: { ...file.routes, secret },
  logins: { ...file.logins, ...logins },
});

/**
 * Decrypts the NATS route secret. Returns undefined if the membership has none for this validator, or if the secret was
 * encrypted for the validator's previous key.
 */
const decryptRouteSecret = (
  { tokenShares }: MembershipSecrets,
  name: string,
  kexSecret: string,
): string | undefined => {
  try {
    const secret = tokenShares && openRouteSecret(tokenShares, name, createKeyAgreement(fromHex(kexSecret)));
    return secret && toHex(secret);
  } catch (error) {
    if (error instanceof DecryptionError) return undefined;
    throw error;
  }
};

type MembershipInfo = MembershipSecrets & { readonly members: readonly Pick<Member, 'name'>[] };

/**
 * Decrypts the membership's route secret with the key of any validator in this directory. Returns undefined if there is
 * none.
 */
export const membershipRouteSecret = (
  dir: string,
  membership: MembershipInfo,
  readFileText = readTextIfExists,
): string | undefined => {
  if (membership.tokenShares?.routes === undefined) return undefined;
  for (const { name } of membership.members) {
    const key = readFileText(nodePaths(clusterPaths(dir).node(name)).kexKey);
    const secret = key && decryptRouteSecret(membership, name, key.trim());
    if (secret) return secret;
  }
  return undefined;
};

/** Returns the membership's route secret, falling back to the one that `init` generated. */
export const readRouteSecret = (dir: string, membership: MembershipInfo): string | undefined =>
  membership.tokenShares?.routes === undefined
    ? listServers(dir)[0]?.file.routes.secret
    : membershipRouteSecret(dir, membership);

/**
 * Prepares the `server.json` updates for all servers in a cluster directory.
 * @param pendingFiles pending files whose content takes precedence over the files on disk
 * @param routeSecret the route secret, if known. A directory restored by custodians has no key to decrypt it. By
 * default it is decrypted from the membership.
 */
const prepareServerFileUpdates = (
  dir: string,
  membership: MembershipInfo,
  pendingFiles: readonly PendingFile[],
  routeSecret?: string,
): readonly PendingFile[] => {
  const readFileText: TextReader = (file) =>
    pendingFiles.findLast((pendingFile) => pendingFile.file === file)?.content.toString() ?? readTextIfExists(file);
  const secret = routeSecret ?? membershipRouteSecret(dir, membership, readFileText);
  return membership.members.flatMap(({ name }) => {
    const nodeDir = clusterPaths(dir).node(name);
    const file = serverFilePath(nodeDir);
    const text = readFileText(file);
    if (text === undefined) return [];
    try {
      const updatedFile = prepareServerFile(nodeDir, withRouteSecret(parseServerFile(file, text), membership, secret));
      return updatedFile.content === text ? [] : [updatedFile];
    } catch (error) {
      // A damaged `server.json` is skipped so that it cannot block a revocation. The node's next start reports it.
      if (error instanceof FileError) return [];
      throw error;
    }
  });
};

/**
 * Prepares `membership.json` for the cluster and for each node directory in it, and the resulting updates of the
 * parameters, the certificates and `server.json`.
 * @param pendingFiles pending files that are written first and may create a node directory
 */
export const prepareMembershipFiles = (
  dir: string,
  snapshot: MembershipInfo,
  envelope: Envelope,
  pendingFiles: readonly PendingFile[] = [],
  routeSecret?: string,
): readonly PendingFile[] => {
  const { members } = snapshot;
  const paths = clusterPaths(dir);
  const newDirs = new Set(pendingFiles.map(({ file }) => dirname(file)));
  const nodes = members.filter(({ name }) => existsSync(paths.node(name)) || newDirs.has(paths.node(name)));
  const content = jsonText(envelope);
  const files = [paths.membership, ...nodes.map(({ name }) => nodePaths(paths.node(name)).membership)];
  return [
    ...files.map((file) => ({ ...readableFile(file, content), isShared: true })),
    ...prepareFollowedParameters(dir, snapshot.settings, pendingFiles),
    ...prepareCertificateUpdates(dir, nodes, snapshot.settings, pendingFiles),
    ...prepareServerFileUpdates(dir, snapshot, pendingFiles, routeSecret),
  ];
};

/**
 * Prepares `nats.conf` for a single-server cluster that runs without `up`. Other servers update themselves.
 * @param apply how the server will get the file. For a reload, settings that need a restart are not added.
 * @param newHostSeed the seed that is about to replace `keys/host.nk`
 */
export const prepareSingleServerFiles = (
  files: ClusterFiles,
  snapshot: Snapshot,
  apply: 'reload' | 'restart' = 'reload',
  newHostSeed?: string,
): readonly PendingFile[] => {
  const { key, natsConf } = clusterPaths(files.dir);
  const userKeys = snapshot.logins === undefined ? [key('operator'), key('viewer')] : [];
  const hasRequiredFiles = [natsConf, key('host'), ...userKeys].every((file) => existsSync(file));
  if (files.config.nats.servers !== undefined || !hasRequiredFiles) return [];
  const host = readNkey(key('host'));
  const { operator, viewer } = readLoginPublicKeys(files.dir);
  // A replaced key must also lose the logins that are derived from it.
  const hostSeed = newHostSeed ?? (isCurrentHostKey(snapshot, host.seed) ? host.seed : undefined);
  const publicKeys = { operator, viewer, host: host.publicKey, store: hostSeed && hostStoreKey(hostSeed).publicKey };
  const text = natsConfig(singleServerConfig(files, serverUsers(snapshot, publicKeys), hostSeed));
  const currentText = readText(natsConf);
  const omittedSettings =
    apply === 'reload' ? Object.values(startupOnlySettings).filter((pattern) => !pattern.test(currentText)) : [];
  return [
    secretFile(
      natsConf,
      omittedSettings.reduce((rest, pattern) => rest.replace(pattern, ''), text),
    ),
  ];
};

/** Returns the current public keys of the operator and viewer, omitting any whose file is missing. */
export const readLoginPublicKeys = (dir: string): Partial<Logins> => {
  const roles = (['operator', 'viewer'] as const).filter((role) => existsSync(clusterPaths(dir).key(role)));
  return Object.fromEntries(roles.map((role) => [role, readNkey(clusterPaths(dir).key(role)).publicKey]));
};
