/** Lists the key files of a directory with their public keys and permissions, never their secrets. */
import { existsSync, statSync } from 'node:fs';
import { join, relative } from 'node:path';
import { toHex } from '../../protocol/bytes.ts';
import { parseGroupShare } from '../../protocol/tokens/groupKey.ts';
import { messageOf } from '../errors.ts';
import { clusterPaths, readKexKey, readNkey } from './clusterFiles.ts';
import { nodePaths } from './nodeFiles.ts';
import { listDirectory, readBytes } from './read.ts';
import { serverFilePath } from './servers/serverFile.ts';

export interface KeyFile {
  /** The path relative to the listed directory. */
  readonly file: string;
  /**
   * A `mat share` is a validator's share of the key that signs admission tokens. `secret` covers files without a public
   * key to show, such as the local HTTP API's bearer token or the credentials between nats-servers.
   */
  readonly kind: 'nkey' | 'x25519' | 'mat share' | 'secret';
  /** The key as `U…` or hex. It is null for a `secret`, or if the file cannot be read (see `problem`). */
  readonly publicKey: string | null;
  /** The permissions in octal, such as `0600`. */
  readonly mode: string;
  /** Whether only the owner can read the file. */
  readonly private: boolean;
  readonly problem: string | null;
}

const groupAndOthersMask = 0o077;
const permissionMask = 0o777;

/** Lists all key files in a cluster directory or node directory, in a fixed order. */
export const listKeyFiles = async (dir: string): Promise<readonly KeyFile[]> => {
  const files = [...clusterKeyFiles(dir), ...listNodeDirs(dir).flatMap(nodeKeyFiles)];
  return Promise.all(
    files.filter(({ file }) => existsSync(file)).map(({ file, kind }) => describeKeyFile(dir, file, kind)),
  );
};

/** The absolute path at which a key file may exist. */
type KeyFileCandidate = Pick<KeyFile, 'file' | 'kind'>;

const clusterKeyFiles = (dir: string): readonly KeyFileCandidate[] => {
  const { authorityKey, keys } = clusterPaths(dir);
  const nkeys = listDirectory(keys).filter((name) => name.endsWith('.nk'));
  return [
    ...nkeys.map((name) => ({ file: join(keys, name), kind: 'nkey' as const })),
    { file: authorityKey, kind: 'secret' },
  ];
};

/** Lists the possible node directories, including `dir` itself. */
const listNodeDirs = (dir: string): readonly string[] => {
  const { nodes } = clusterPaths(dir);
  return [dir, ...listDirectory(nodes).map((name) => join(nodes, name))];
};

const nodeKeyFiles = (dir: string): readonly KeyFileCandidate[] => {
  const { natsKey, memberKey, kexKey, matShare, serviceToken, tls } = nodePaths(dir);
  return [
    { file: natsKey, kind: 'nkey' },
    { file: memberKey, kind: 'nkey' },
    { file: kexKey, kind: 'x25519' },
    { file: matShare, kind: 'mat share' },
    { file: serverFilePath(dir), kind: 'secret' },
    { file: tls('keyFile'), kind: 'secret' },
    { file: serviceToken, kind: 'secret' },
  ];
};

const describeKeyFile = async (dir: string, file: string, kind: KeyFile['kind']): Promise<KeyFile> => {
  const permissions = statSync(file).mode & permissionMask;
  const fileInfo = {
    file: relative(dir, file),
    kind,
    mode: `0${permissions.toString(8)}`,
    private: (permissions & groupAndOthersMask) === 0,
  };
  try {
    return { ...fileInfo, publicKey: await readPublicKey(file, kind), problem: null };
  } catch (error) {
    return { ...fileInfo, publicKey: null, problem: messageOf(error) };
  }
};

const readPublicKey = async (file: string, kind: KeyFile['kind']): Promise<string | null> => {
  switch (kind) {
    case 'nkey':
      return readNkey(file).publicKey;
    case 'x25519':
      return readKexKey(file).publicKey;
    case 'mat share':
      return toHex((await parseGroupShare(readBytes(file))).groupKey);
    case 'secret':
      return null;
  }
};
