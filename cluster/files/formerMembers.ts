/**
 * Finds the former members whose keys are not revoked. Releases up to 0.10 removed a member without revoking it, and
 * left no record of it except its directory in `nodes/`.
 */
import { existsSync, readdirSync } from 'node:fs';
import { loginKeysOf } from '../../protocol/membership/successor.ts';
import type { SnapshotFields } from '../../protocol/membership/types.ts';
import { clusterPaths, readNkey } from './clusterFiles.ts';
import { nodePaths } from './nodeFiles.ts';

/**
 * Returns their names and unrevoked public keys. It omits a validator that is still handing over its data, because the
 * last step of its removal revokes it.
 * @throws FileError
 */
export const findUnrevokedMembers = (dir: string, snapshot: SnapshotFields) => {
  const { members, revoked = [], tokenShares } = snapshot;
  const { node, nodes } = clusterPaths(dir);
  const knownKeys = new Set([...members.flatMap(loginKeysOf), ...revoked, ...(tokenShares?.formerKeys ?? [])]);
  const names = new Set(members.map(({ name }) => name));
  return (existsSync(nodes) ? readdirSync(nodes) : []).flatMap((name) => {
    if (names.has(name)) return [];
    const { memberKey, natsKey } = nodePaths(node(name));
    const keys = [memberKey, natsKey]
      .flatMap((file) => (existsSync(file) ? readNkey(file).publicKey : []))
      .filter((key) => !knownKeys.has(key));
    return keys.length === 0 ? [] : [{ name, keys }];
  });
};

/** @param names the former members whose keys are wanted. Default: all. */
export const findUnrevokedKeys = (dir: string, snapshot: SnapshotFields, names?: readonly string[]): string[] =>
  findUnrevokedMembers(dir, snapshot).flatMap(({ keys, name }) => ((names?.includes(name) ?? true) ? keys : []));
