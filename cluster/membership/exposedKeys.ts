/**
 * Tracks the nodes whose plain keys were in the cluster directory at a hand-over. The former administrator may have a
 * copy, so deleting the files does not help: each node counts as exposed until `replace` has given it new keys.
 *
 * The format, added after 0.11, is `exposed-keys.txt`, with one member's public key (`peer_id`) per line.
 */
import type { Finding } from '../../protocol/health.ts';
import { clusterPaths } from '../files/clusterFiles.ts';
import { readTextIfExists } from '../files/read.ts';
import { readSnapshotIfValid } from './undelivered.ts';

export const readExposedIds = (dir: string): ReadonlySet<string> =>
  new Set(readTextIfExists(clusterPaths(dir).exposedKeys)?.match(/\w+/g));

/** Returns a finding that names the nodes that have yet to be replaced. */
export const findExposedKeys = (dir: string): Finding | undefined => {
  const peerIds = readExposedIds(dir);
  const names =
    readSnapshotIfValid(dir)?.members.flatMap(({ name, peerId }) => (peerIds.has(peerId) ? name : [])) ?? [];
  const [firstName] = names;
  if (firstName === undefined) return undefined;
  return {
    status: 'failed',
    cause: `the private keys of ${names.join(', ')} were in the cluster directory at a hand-over, so an earlier copy of it can still act as these nodes`,
    fix: { advice: 'replace one node at a time, and install its new directory', command: ['replace', firstName] },
  };
};
