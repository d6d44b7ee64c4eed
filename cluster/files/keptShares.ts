/** Releases up to 0.10 kept every share of a new secret on the workstation, in `keys/dealings/<backup ID>.json`. */
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { clusterPaths } from './clusterFiles.ts';

const keptSharesDir = (dir: string): string => join(clusterPaths(dir).keys, 'dealings');

/** Returns the backup IDs of the secrets whose shares are still in a cluster directory, even in a temporary file. */
export const listKeptSecrets = (dir: string): readonly string[] => {
  const names = existsSync(keptSharesDir(dir)) ? readdirSync(keptSharesDir(dir)) : [];
  return [...new Set(names.flatMap((name) => /[0-9a-f]{32}/.exec(name) ?? []))];
};

export const removeKeptShares = (dir: string): void => rmSync(keptSharesDir(dir), { recursive: true, force: true });
