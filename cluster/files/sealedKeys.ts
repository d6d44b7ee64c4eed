/**
 * Keeps a copy of each deployed validator's private keys that only the system key can open (key escrow). A recovery
 * needs them: `nats.nk` logs in after the operator key has changed, and `kex.key` opens delivery backups.
 *
 * The format, added after 0.11, is one file `keys/sealed/<node>/<number>.<hash>.<file name>` per key, encrypted with
 * HPKE. The hash of the plaintext shows without the system key whether a key is sealed, and the number orders the keys
 * of one name. These files are never replaced or deleted, because an old delivery backup needs the key of its time.
 */
import { existsSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fromUtf8, toHex, utf8 } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import { decryptWithSigningKey, encryptToSigningKey } from '../../protocol/identity/sealToSigner.ts';
import { decodeNkeyPublic, decodeNkeySeed } from '../../protocol/nkeys.ts';
import type { Random } from '../../runtime/world/world.ts';
import { type ClusterFiles, clusterPaths, readNkey } from './clusterFiles.ts';
import { hasSystemKey, loadSystemKey } from './nextMembership.ts';
import { nodePaths } from './nodeFiles.ts';
import { listDirectory, readBytes, withFileErrors } from './read.ts';
import { type PendingFile, secretFile } from './write.ts';

const sealContext = { info: utf8('isochron/node-key/v1') };
const hashDigits = 16;

/** One of a node's private keys, and the path of its plain file. */
export interface NodeKey {
  readonly node: string;
  readonly file: string;
  readonly content: Uint8Array;
}

const hashOf = ({ content }: NodeKey): string => toHex(sha256(content)).slice(0, hashDigits);

/** Lists a node's sealed keys, oldest first. */
const listSealed = (dir: string, node: string) => {
  const folder = join(clusterPaths(dir).sealedKeys, node);
  return listDirectory(folder)
    .flatMap((entry) => {
      const [, number, hash, name] = /^(\d+)\.([0-9a-f]+)\.(\w[\w.-]*)$/.exec(entry) ?? [];
      return name === undefined ? [] : { file: join(folder, entry), number: Number(number), hash, name };
    })
    .sort((a, b) => a.number - b.number);
};

export const isSealed = (dir: string, key: NodeKey): boolean =>
  listSealed(dir, key.node).some(({ hash }) => hash === hashOf(key));

/** Prepares a sealed copy of each key that has none. Only the public system key is needed. */
export const prepareSealedKeys = (
  { config, dir }: ClusterFiles,
  keys: readonly NodeKey[],
  random: Random,
): readonly PendingFile[] =>
  keys.flatMap((key, index) => {
    if (isSealed(dir, key)) return [];
    const number = (listSealed(dir, key.node).at(-1)?.number ?? 0) + index + 1;
    const file = join(clusterPaths(dir).sealedKeys, key.node, `${number}.${hashOf(key)}.${basename(key.file)}`);
    const reader = decodeNkeyPublic(config.systemKey);
    return secretFile(
      file,
      encryptToSigningKey(reader, key.content, sealContext, (length) => random.bytes(length)),
    );
  });

/**
 * Decrypts a node's keys with matching file names in memory, oldest first. Without the system key, it returns none.
 * @throws FileError
 */
export const openSealedKeys = (files: ClusterFiles, node: string, matches: (name: string) => boolean) =>
  (hasSystemKey(files) ? listSealed(files.dir, node) : [])
    .filter(({ name }) => matches(name))
    .map(({ file, name }) => {
      const seed = decodeNkeySeed(loadSystemKey(files).seed);
      return { name, content: withFileErrors(file, () => decryptWithSigningKey(seed, readBytes(file), sealContext)) };
    });

/**
 * Reads one of a node's key files or, if it was deleted, its newest sealed copy.
 * @throws FileError
 */
export const readNodeKey = (files: ClusterFiles, node: string, key: 'matShare' | 'memberKey' | 'natsKey') => {
  const file = nodePaths(clusterPaths(files.dir).node(node))[key];
  if (existsSync(file)) return readBytes(file);
  return openSealedKeys(files, node, (name) => name === basename(file)).at(-1)?.content;
};

/** @throws FileError */
export const findNodeSeed = (files: ClusterFiles, node: string, key: 'memberKey' | 'natsKey'): string | undefined => {
  const file = nodePaths(clusterPaths(files.dir).node(node))[key];
  if (existsSync(file)) return readNkey(file).seed;
  const content = readNodeKey(files, node, key);
  return content && fromUtf8(content).trim();
};
