/** Writes a validator's sealed keys back into its directory, so that they can be copied to its machine. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fromUtf8 } from '../../protocol/bytes.ts';
import { type ClusterFiles, clusterPaths } from './clusterFiles.ts';
import { preparePreviousKeyFiles } from './newNode.ts';
import { isFormerKeyName } from './nodeFiles.ts';
import { openSealedKeys } from './sealedKeys.ts';
import { secretFile, writeFilesAtomic } from './write.ts';

/**
 * Writes the newest key of each name, and every earlier `kex.key` as a former key. It overwrites nothing.
 * @returns whether the system key has opened any key of this node
 * @throws FileError
 */
export const unsealNode = (files: ClusterFiles, node: string, nowMs: number): boolean => {
  const keys = openSealedKeys(files, node, (name) => !isFormerKeyName(name));
  if (keys.length === 0) return false;
  const newestKeys = new Map(keys.map(({ content, name }) => [name, content]));
  const secret = fromUtf8(newestKeys.get('kex.key') ?? new Uint8Array()).trim();
  const keyFiles = [
    ...[...newestKeys].map(([name, content]) => secretFile(join(clusterPaths(files.dir).node(node), name), content)),
    ...preparePreviousKeyFiles(files, { name: node, role: 'validator', kex: { secret } }, nowMs),
  ];
  const missingFiles = keyFiles.filter(({ file }) => !existsSync(file));
  writeFilesAtomic(files.dir, missingFiles);
  return true;
};
