/**
 * Reads and validates a node directory before anything starts. Keys are checked against the membership up front,
 * because all other nodes would reject a node with the wrong key. The membership is the cluster's signed list of nodes
 * and their public keys.
 */
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { NodeWorld } from '../../actors/world.ts';
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { createKeyAgreement } from '../../protocol/crypto.ts';
import { startupParameters } from '../../protocol/membership/signedParameters.ts';
import type { Member, Snapshot } from '../../protocol/membership/types.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { openTokenShare, parseGroupShare, readShareHeader } from '../../protocol/tokens/groupKey.ts';
import type { ChildDefinition } from '../../runtime/supervisor/tree.ts';
import { commandText } from '../commandText.ts';
import { FileError, messageOf } from '../errors.ts';
import {
  checkEpochDuration,
  effectiveParameters,
  isClusterDir,
  readKexKey,
  readMembership,
  readNkey,
  resolveRealDir,
} from './clusterFiles.ts';
import { type NodeConfigJson, nodeConfigSchema } from './configSchema.ts';
import { isBrokenJson } from './emptiedFiles.ts';
import { type Installation, readInstallation } from './installation.ts';
import { checkSourceModule, loadApplication, loadKeyEngine } from './modules.ts';
import { listDirectory, readBytes, readText, readValidatedJson, withFileErrors } from './read.ts';
import { withOwnServerFirst } from './servers/addresses.ts';
import { readServerFile } from './servers/serverFile.ts';
import { applyPendingChange, secretFile, writeFileAtomic } from './write.ts';

/** The certificate, key and CA of a node's own server, relative to the node directory. */
export const tlsFiles = { certFile: 'cert.pem', keyFile: 'cert.key', caFile: 'ca.pem' } as const;

export const nodePaths = (dir: string) => ({
  config: join(dir, 'isochron.json'),
  membership: join(dir, 'membership.json'),
  /** The key with which the node logs in to NATS. */
  natsKey: join(dir, 'nats.nk'),
  /** The key with which the node signs its messages. */
  memberKey: join(dir, 'member.nk'),
  /** The X25519 key-exchange key, with which the node decrypts what is addressed to it. */
  kexKey: join(dir, 'kex.key'),
  /** A validator's share of the token key, the threshold key that signs admission tokens. */
  matShare: join(dir, 'mat.share'),
  tls: (name: keyof typeof tlsFiles) => join(dir, tlsFiles[name]),
  store: join(dir, 'data.sqlite'),
  /** The separate SQLite database of a feature, such as deliveries. */
  tables: (name: string) => join(dir, `${name}.sqlite`),
  backups: join(dir, 'backups'),
  /** The socket of the service for local applications (docs/client.md). */
  serviceSocket: join(dir, 'service.sock'),
  serviceToken: join(dir, 'service.token'),
  /** The node's private socket, to which `isochron up` proxies the requests of local applications. */
  nodeSocket: join(dir, 'node.sock'),
});

export const isFormerKeyName = (name: string): boolean => /^former-.*\.key$/.test(name);

/** Lists a validator's earlier key-exchange keys, which open the delivery backups of their time. */
export const listFormerKeyFiles = (dir: string): string[] => {
  const { backups } = nodePaths(dir);
  return listDirectory(backups).flatMap((name) => (isFormerKeyName(name) ? join(backups, name) : []));
};

/** Returns a node's server URLs, comma-separated, in the order in which it tries them. */
export const serverUrlList = ({ nats }: NodeConfigJson): string => (nats.servers ?? [nats.url]).join(',');

export interface NodeFiles {
  readonly dir: string;
  readonly config: NodeConfigJson;
  readonly parameters: Parameters;
  /** This node's entry in the membership. */
  readonly member: Member;
  /** The verified membership. */
  readonly snapshot: Snapshot;
  /** `membership.json` as it was read. */
  readonly envelope: unknown;
  /** The node's private keys, which are passed only to its identity and its bus connection. */
  readonly natsSeed: string;
  readonly memberSeed: string;
  readonly kexSecret: string;
  /** The validated content of `mat.share`. Only validators have one. */
  readonly groupShare: Uint8Array | undefined;
  /** Only validators have one. */
  readonly installation?: Installation;
  /** The key derivation function of the user's `keyEngine` module, if one is configured. */
  readonly deriveKeys: NodeWorld['deriveKeys'];
  /** The supervisor of the user's actors, if this node runs any. */
  readonly application: ChildDefinition | undefined;
}

/** These keys can administer the cluster, so nodes in the field must not carry them. */
const clusterSecretFiles = ['system.nk', 'admin.nk'];

/**
 * @param configOverride a configuration to use instead of `isochron.json`, which is about to be replaced
 * @throws FileError with the file, the field and what was expected
 */
export const readNodeFiles = async (dir: string, configOverride?: NodeConfigJson): Promise<NodeFiles> => {
  const files = await readBuiltInFiles(dir, configOverride);
  assertShareMatches(files);
  return { ...files, application: await loadNodeApplication(files) };
};

/**
 * Reads the files of a node that is starting. Neither a broken application nor a share of another token key prevents
 * that, because a node that stays down keeps no time, cannot tell anyone what is wrong, and receives no new share.
 * @throws FileError
 */
export const readFilesToStart = async (dir: string): Promise<NodeFiles & { readonly applicationError?: FileError }> => {
  const files = await readBuiltInFiles(dir, undefined);
  try {
    return { ...files, application: await loadNodeApplication(files) };
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    return { ...files, application: undefined, applicationError: error };
  }
};

/** Everything except the user's application. */
type BuiltInFiles = Omit<NodeFiles, 'application'>;

const assertShareMatches = ({ dir, groupShare, snapshot }: BuiltInFiles): void => {
  const groupKey = toHex(snapshot.groupKey);
  if (groupShare === undefined || toHex(readShareHeader(groupShare).groupKey) === groupKey) return;
  const expected = `expected the key in the membership (${groupKey}); to deal new shares, run isochron mat redeal`;
  throw new FileError(nodePaths(dir).matShare, 'group key', expected);
};

const loadNodeApplication = ({ config, dir, member }: BuiltInFiles): Promise<ChildDefinition | undefined> =>
  loadApplication(nodePaths(dir).config, config.actors, member);

const readBuiltInFiles = async (dir: string, configOverride: NodeConfigJson | undefined): Promise<BuiltInFiles> => {
  const resolvedDir = resolveRealDir(dir);
  // Completes any interrupted atomic write first. A write to the enclosing cluster may include this node's files.
  const clusterDir = basename(dirname(resolvedDir)) === 'nodes' ? dirname(dirname(resolvedDir)) : undefined;
  if (clusterDir !== undefined) applyPendingChange(clusterDir);
  applyPendingChange(resolvedDir);
  const paths = nodePaths(resolvedDir);
  const config = configOverride ?? withOwnServer(resolvedDir, readValidatedJson(paths.config, nodeConfigSchema));
  const fileParameters = effectiveParameters(paths.config, config);
  if (config.preset === 'field') assertNoClusterSecrets(resolvedDir);
  const { envelope, snapshot } = readOwnMembership(paths.membership, config);
  const member = requireMember(paths.membership, snapshot, config);
  checkEpochDuration(paths.config, snapshot, fileParameters);
  await checkSourceModule(paths.config, config.hardware?.source);
  assertKeysExist(paths, config.name, clusterDir);
  return {
    dir: resolvedDir,
    config,
    parameters: startupParameters(config, snapshot.settings),
    member,
    snapshot,
    envelope,
    natsSeed: readOwnKey(paths.natsKey, readNkey, member.natsKey, 'nats_key').seed,
    memberSeed: readOwnKey(paths.memberKey, readNkey, member.peerId, 'peer_id').seed,
    kexSecret: readOwnKey(paths.kexKey, readKexKey, toHex(member.kexKey), 'kex_key').secret,
    deriveKeys: await loadKeyEngine(paths.config, config.keyEngine),
    groupShare: config.role === 'validator' ? await readGroupShare(paths, snapshot, config.name) : undefined,
    ...(config.role === 'validator' && { installation: readInstallation(resolvedDir) }),
  };
};

/** @throws FileError */
const readOwnMembership = (file: string, config: NodeConfigJson): ReturnType<typeof readMembership> => {
  try {
    return readMembership(file, config);
  } catch (cause) {
    if (!isBrokenJson(file)) throw cause;
    const remedy = config.role === 'device' ? 'start the device to download it again' : 'copy it from another node';
    const reason = messageOf(cause instanceof FileError ? cause.cause : cause);
    throw new FileError(file, '', `${reason}, so the file is empty or damaged; ${remedy}`, cause);
  }
};

/**
 * Applies the server address from `server.json` to the configuration. After a server has moved, only that file has the
 * new address, because `isochron.json` is machine-specific and is never replaced.
 */
const withOwnServer = (dir: string, config: NodeConfigJson): NodeConfigJson => {
  const { nats } = config;
  const ownUrl = nats.servers && readServerFile(dir)?.url;
  if (ownUrl === undefined || ownUrl === nats.url) return config;
  const otherUrls = (nats.servers ?? []).filter((url) => url !== nats.url);
  return { ...config, nats: { ...nats, url: ownUrl, servers: withOwnServerFirst(otherUrls, ownUrl) } };
};

/**
 * Decrypts a node's token key share from the membership.
 * @throws DecryptionError
 */
export const decryptKeyShare = (
  { members, tokenShares }: Snapshot,
  { config, kexSecret }: { readonly config: Pick<NodeConfigJson, 'name'>; readonly kexSecret: string },
): Uint8Array | undefined => {
  const kexKey = members.find(({ name }) => name === config.name)?.kexKey;
  if (tokenShares === undefined || kexKey === undefined) return undefined;
  const { agree } = createKeyAgreement(fromHex(kexSecret));
  return openTokenShare(tokenShares, config.name, { publicKey: kexKey, agree });
};

const assertNoClusterSecrets = (dir: string): void => {
  const secretPath = [dir, join(dir, 'keys')]
    .flatMap((folder) => clusterSecretFiles.map((name) => join(folder, name)))
    .find((file) => existsSync(file));
  const expected = 'a field node directory must not contain a system or admin key: keep it elsewhere';
  if (secretPath !== undefined) throw new FileError(secretPath, '', expected);
};

const requireMember = (file: string, snapshot: Snapshot, { name, role }: NodeConfigJson): Member => {
  const member = snapshot.members.find((candidate) => candidate.name === name);
  if (member === undefined) throw new FileError(file, 'members', `expected a member named '${name}'`);
  if (member.role !== role) throw new FileError(file, `members.${name}.role`, `expected ${role}, as in isochron.json`);
  return member;
};

/** A directory that was restored from a backup for custodians has no node keys. @throws FileError */
const assertKeysExist = (
  { kexKey, memberKey, natsKey }: ReturnType<typeof nodePaths>,
  name: string,
  clusterDir: string | undefined,
): void => {
  const file = [memberKey, natsKey, kexKey].find((path) => !existsSync(path));
  if (file === undefined) return;
  const words = ['replace', name];
  const sealedHint = `isochron keys --unseal ${name} restores a validator's keys`;
  const remedy =
    clusterDir !== undefined && isClusterDir(clusterDir)
      ? `${sealedHint}; to generate new keys, run ${commandText([...words, '--dir', clusterDir])}`
      : `copy it from the cluster directory, where ${sealedHint}, or run this there and copy the node's new files: ${commandText(words)}`;
  throw new FileError(file, '', `expected a key of ${name}, found none; ${remedy}`);
};

/** Reads a key file and checks that it matches the node's key in the membership. */
const readOwnKey = <T extends { readonly publicKey: string }>(
  file: string,
  read: (file: string) => T,
  expectedPublicKey: string,
  field: string,
): T => {
  const key = read(file);
  if (key.publicKey === expectedPublicKey) return key;
  throw new FileError(file, '', `expected the key of this node (${field} ${expectedPublicKey}), got ${key.publicKey}`);
};

/**
 * Reads this validator's share of the token signing key from its file. If the membership contains a newer share, that
 * share is used, because an operator may have copied `membership.json` without the share file.
 */
const readGroupShare = async (
  { kexKey, matShare: file }: ReturnType<typeof nodePaths>,
  snapshot: Snapshot,
  name: string,
): Promise<Uint8Array> => {
  const bytes = readBytes(file);
  const share = await parseGroupShare(bytes).catch((error: unknown) =>
    withFileErrors(file, () => {
      throw error;
    }),
  );
  if (toHex(share.groupKey) === toHex(snapshot.groupKey)) return bytes;
  const newerShare = withFileErrors(file, () =>
    decryptKeyShare(snapshot, { config: { name }, kexSecret: readText(kexKey).trim() }),
  );
  if (newerShare === undefined || toHex(readShareHeader(newerShare).groupKey) !== toHex(snapshot.groupKey))
    return bytes;
  writeFileAtomic(secretFile(file, newerShare));
  return newerShare;
};
