/**
 * Tracks the nodes whose plain keys were in the cluster directory at a hand-over. The former administrator may have a
 * copy, so deleting the files does not help: each node counts as exposed until `replace` has given it new keys.
 *
 * The format, added after 0.11, is `exposed-keys.txt`, with one member's public key (`peer_id`) per line.
 */
import { existsSync } from 'node:fs';
import type { Finding } from '../../protocol/health.ts';
import { generationOf } from '../../protocol/membership/rebuild.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import { type ClusterFiles, clusterPaths } from '../files/clusterFiles.ts';
import { identityFiles } from '../files/plainKeys.ts';
import { readTextIfExists } from '../files/read.ts';
import { readLocalKey } from '../files/servers/currentCertificates.ts';
import { type PendingFile, readableFile } from '../files/write.ts';
import { readSnapshotIfValid, runsFromDirectory } from './undelivered.ts';

const readExposedIds = (dir: string): ReadonlySet<string> =>
  new Set(readTextIfExists(clusterPaths(dir).exposedKeys)?.match(/\w+/g));

/** Prepares the record if the change is a hand-over. A rebuild is exempt, because it follows a loss and not a theft. */
export const prepareExposedKeys = (files: ClusterFiles, before: Snapshot, after: Snapshot): readonly PendingFile[] => {
  const isHandOver = generationOf(after) > generationOf(before);
  const isRebuild = after.rebuild?.generation !== before.rebuild?.generation;
  if (!isHandOver || isRebuild || runsFromDirectory(files, after)) return [];
  const members = after.members.filter(
    ({ name, natsKey }) =>
      identityFiles(files, after, name).some((file) => existsSync(file)) &&
      // An outdated copy of the directory can hold keys that have been replaced since.
      (readLocalKey(files, name, 'natsKey') ?? natsKey) === natsKey,
  );
  if (members.length === 0) return [];
  const peerIds = new Set([...readExposedIds(files.dir), ...members.map(({ peerId }) => peerId)]);
  return [readableFile(clusterPaths(files.dir).exposedKeys, `${[...peerIds].join('\n')}\n`)];
};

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
