/**
 * Creates the directory of a node that joins an existing cluster, either on the admin workstation or on the node
 * itself.
 *
 * Every node gets new keys, even under a name that was in use before. A validator also gets a new rank, because it may
 * have forgotten election terms that it claimed, and JetStream does not readmit a server that has lost its log. A rank
 * is a validator's unique number, which is encoded in its terms.
 */

import { existsSync, readdirSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fromHex, fromUtf8, toHex } from '../../protocol/bytes.ts';
import { generateKexKey, generateMac, generateNkey, type RandomBytes } from '../../protocol/identity/identity.ts';
import { generateLocalMac, generateNodeMaterial, type NodeMaterial } from '../../protocol/material.ts';
import { encodeJoinRequest } from '../../protocol/membership/joinRequest.ts';
import { nextRank } from '../../protocol/membership/successor.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import { nkeySigner } from '../../protocol/nkeys.ts';
import type { MemberRole } from '../../protocol/roles.ts';
import type { Random } from '../../runtime/world/world.ts';
import { FileError, TargetNotEmptyError } from '../errors.ts';
import { fingerprintsFile, joinRequestFile } from '../membership/joining.ts';
import { type ClusterFiles, clusterPaths } from './clusterFiles.ts';
import { type ClusterConfigJson, type NodeConfigJson, nodeConfigSchema } from './configSchema.ts';
import { isFormerKeyName, listFormerKeyFiles, nodePaths, tlsFiles } from './nodeFiles.ts';
import { readText, readTextIfExists, readValidatedJson } from './read.ts';
import { openSealedKeys } from './sealedKeys.ts';
import { withOwnServerFirst } from './servers/addresses.ts';
import type { NewServer } from './servers/newServer.ts';
import { jsonText, makeDirectory, type PendingFile, readableFile, secretFile, writeFilesAtomic } from './write.ts';

interface PlannedNode {
  readonly name: string;
  readonly role: Exclude<MemberRole, 'client'>;
  /** The radio's MAC address. */
  readonly mac?: Uint8Array | undefined;
}

/** Returns new keys for a node, and a rank and a MAC address that no member has. */
export const generateNodeKeys = (
  snapshot: Snapshot,
  { name, role, mac }: PlannedNode,
  random: Random,
): NodeMaterial => {
  const usedMacs = new Set(snapshot.members.map((member) => toHex(member.mac)));
  const rank = role === 'validator' ? nextRank(snapshot) : undefined;
  return generateNodeMaterial(
    {
      name,
      role,
      rank,
      mac: mac ?? generateLocalMac(role, rank ?? snapshot.members.length + 1, usedMacs),
      // The node gets no share of the token key here, because all validators receive new shares in a separate step.
      groupShare: undefined,
    },
    (length) => random.bytes(length),
  );
};

/**
 * Prepares a node's key files: its NATS login, its signing key (`member`), its X25519 key (`kex`) and, on a validator,
 * its share of the key that signs admission tokens (`groupShare`).
 */
export const prepareKeyFiles = (
  dir: string,
  { groupShare, kex, member, nats }: Pick<NodeMaterial, 'kex' | 'member' | 'nats'> & Partial<NodeMaterial>,
): readonly PendingFile[] => {
  const paths = nodePaths(dir);
  return [
    secretFile(paths.natsKey, `${nats.seed}\n`),
    secretFile(paths.memberKey, `${member.seed}\n`),
    secretFile(paths.kexKey, `${kex.secret}\n`),
    ...(groupShare === undefined ? [] : [secretFile(paths.matShare, groupShare)]),
  ];
};

/**
 * Backs up a validator's old `kex.key`, which it needs to read its stored secret shares until they are re-encrypted.
 * If the system key is available, that includes its sealed keys.
 */
export const preparePreviousKeyFiles = (
  files: ClusterFiles,
  { kex, name, role }: Pick<NodeMaterial, 'name' | 'role'> & { readonly kex: { readonly secret: string } },
  nowMs: number,
): readonly PendingFile[] => {
  if (role !== 'validator') return [];
  const dir = clusterPaths(files.dir).node(name);
  const { backups, kexKey } = nodePaths(dir);
  const sealedKeys = openSealedKeys(files, name, (file) => file === basename(kexKey) || isFormerKeyName(file));
  const texts = [readTextIfExists(kexKey) ?? [], sealedKeys.map(({ content }) => fromUtf8(content))].flat();
  const presentSecrets = [kex.secret, ...listFormerKeyFiles(dir).map((file) => readText(file).trim())];
  const timestamp = new Date(nowMs).toISOString().replace(/[-:]|\.\d+/g, '');
  return [...new Set(texts.map((text) => text.trim()))]
    .filter((secret) => !presentSecrets.includes(secret))
    .map((secret, index) =>
      secretFile(join(backups, `former-${timestamp}${index === 0 ? '' : `-${index}`}.key`), `${secret}\n`),
    );
};

/**
 * Prepares the directory of a joining node. Its membership file is written later, together with those of the other
 * nodes.
 */
export const prepareNewNodeFiles = (
  files: ClusterFiles,
  node: NodeMaterial,
  server?: NewServer,
): readonly PendingFile[] => {
  const { authority, node: nodeDir } = clusterPaths(files.dir);
  const dir = nodeDir(node.name);
  const paths = nodePaths(dir);
  const tls = existsSync(authority) ? { caFile: tlsFiles.caFile } : undefined;
  return [
    ...prepareKeyFiles(dir, node),
    ...(existsSync(authority) ? [readableFile(paths.tls('caFile'), readText(authority))] : []),
    ...(server?.drafts ?? []),
    prepareNodeConfigFile(dir, files.config, node, server?.tls ?? tls, server?.url),
  ];
};

/**
 * Derives a node's `isochron.json` from the cluster's.
 * @param ownUrl the node's own server URL, if it has a server
 */
export const prepareNodeConfigFile = (
  dir: string,
  { cluster, preset, parameters, systemKey, nats }: ClusterConfigJson,
  { name, role }: NodeMaterial,
  tls: NodeConfigJson['nats']['tls'],
  ownUrl?: string,
): PendingFile => {
  const file = nodePaths(dir).config;
  const config: NodeConfigJson = {
    // Ports, radio and domains are machine-specific settings, so they are preserved.
    ...readExistingSettings(file),
    cluster,
    name,
    role: role === 'validator' ? 'validator' : 'device',
    preset,
    parameters,
    systemKey,
    nats: {
      url: ownUrl ?? nats.url,
      ...(nats.servers === undefined ? {} : { servers: withOwnServerFirst(nats.servers, ownUrl) }),
      ...(tls === undefined ? {} : { tls }),
    },
  };
  return readableFile(file, jsonText(config));
};

/** Reads the existing settings. Returns an empty object if the file is damaged. */
const readExistingSettings = (file: string): Partial<NodeConfigJson> => {
  try {
    return readValidatedJson(file, nodeConfigSchema);
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    return {};
  }
};

// ── A node that generates its own keys and has no membership yet ──

const ownerOnlyDirMode = 0o700;

interface JoiningNode {
  /** The absolute path of the node directory, which must be empty or not exist. */
  readonly dir: string;
  readonly config: NodeConfigJson;
  /** The CA that signed the server certificates, if the system does not already trust it. */
  readonly caFile?: string | undefined;
  /** The SHA-256 fingerprints of the server certificates to accept until the node has the CA. */
  readonly fingerprints?: readonly string[];
  /** Default: a random address. */
  readonly mac?: Uint8Array | undefined;
}

/**
 * Generates a node's keys and writes its directory. Nothing is left behind on failure.
 * @returns the join request for the administrator
 * @throws TargetNotEmptyError; FileError; system errors if writing fails
 */
export const writeJoiningNode = (
  { dir, config, caFile, fingerprints = [], mac }: JoiningNode,
  random: RandomBytes,
): string => {
  const createdDir = makeDirectory(dir, ownerOnlyDirMode);
  if (readdirSync(dir).length > 0) throw new TargetNotEmptyError(dir);
  const paths = nodePaths(dir);
  const member = generateNkey(random);
  const nats = generateNkey(random);
  const kex = generateKexKey(random);
  const signer = nkeySigner(member.seed);
  const request = encodeJoinRequest(
    {
      clusterId: config.cluster,
      systemKey: config.systemKey,
      member: {
        name: config.name,
        role: config.role,
        peerId: member.publicKey,
        peerKey: signer.publicKey,
        natsKey: nats.publicKey,
        kexKey: fromHex(kex.publicKey),
        mac: mac ?? generateMac(random),
        addresses: [],
      },
    },
    signer,
  );
  try {
    writeFilesAtomic(dir, [
      ...(caFile === undefined ? [] : [readableFile(paths.tls('caFile'), readText(caFile))]),
      ...(fingerprints.length === 0 ? [] : [readableFile(fingerprintsFile(dir), `${fingerprints.join('\n')}\n`)]),
      ...prepareKeyFiles(dir, { kex, member, nats }),
      secretFile(joinRequestFile(dir), `${request}\n`),
      secretFile(paths.config, jsonText(config)),
    ]);
  } catch (error) {
    if (createdDir !== undefined) rmSync(createdDir, { recursive: true, force: true });
    throw error;
  }
  return request;
};
