/**
 * Detects a membership that exists only in the cluster directory. Nodes fetch a change from each other, so at least one
 * of them must receive it from a command, unless the whole cluster runs from that directory.
 */
import { existsSync, readdirSync } from 'node:fs';
import { isLoopback } from '../../bus/nats/servers.ts';
import { toHex } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Finding } from '../../protocol/health.ts';
import { isLocalCluster, type Site } from '../../protocol/membership/observation.ts';
import { mayBeNewer } from '../../protocol/membership/successor.ts';
import { type Snapshot, validatorNamesOf } from '../../protocol/membership/types.ts';
import type { OperatorConnection } from '../connect.ts';
import { type ClusterFiles, clusterPaths, readClusterFiles, readClusterMembership } from '../files/clusterFiles.ts';
import { nodePaths } from '../files/nodeFiles.ts';
import { hostAndPort } from '../files/servers/addresses.ts';
import { configuredServerNames } from '../files/servers/serverFile.ts';
import { fetchSummaries } from './conflicts.ts';
import type { PushResult } from './heldMembership.ts';

/** Returns the arguments of the command that sends the directory's membership to the nodes. */
export const pushCommandWords = (dir: string): string[] => ['membership', 'push', clusterPaths(dir).membership];

export const readSite = (files: Pick<ClusterFiles, 'config' | 'dir'>): Site => {
  const { node, nodes } = clusterPaths(files.dir);
  const urls = files.config.nats.servers ?? [files.config.nats.url];
  return {
    configuredServers: configuredServerNames(files).map((name, index) => ({ name, url: urls[index] ?? '' })),
    localNames: (existsSync(nodes) ? readdirSync(nodes) : []).filter((name) => existsSync(nodePaths(node(name)).store)),
    isLoopback: urls.every((url) => isLoopback(hostAndPort(url).host)),
  };
};

/** Checks whether a validator has run from the cluster directory. It may have been deployed elsewhere since. */
export const runsFromDirectory = (files: ClusterFiles, snapshot: Snapshot): boolean =>
  isLocalCluster(readSite(files), validatorNamesOf(snapshot));

/**
 * Checks whether a change has no way to reach the validators. A node that is removed or gets new keys cannot pass the
 * change on. If all validators get new keys or are rebuilt, they receive the change with their new directories.
 */
export const isUndelivered = (
  files: ClusterFiles,
  before: Snapshot,
  after: Snapshot,
  pushResults: readonly PushResult[],
): boolean => {
  if (after.rebuild?.generation !== before.rebuild?.generation) return false;
  const previousPeerIds = new Set(before.members.map(({ peerId }) => peerId));
  const remaining = after.members.filter(({ peerId }) => previousPeerIds.has(peerId));
  const confirmedNames = new Set(pushResults.flatMap(({ error, node }) => (error === null ? [node] : [])));
  return (
    remaining.some(({ role }) => role === 'validator') &&
    !remaining.some(({ name }) => confirmedNames.has(name)) &&
    !readSite(files).isLoopback
  );
};

/** Corrects the results of the validators that have adopted a membership although their replies were lost. */
export const withLateConfirmations = (
  bus: Parameters<typeof fetchSummaries>[0],
  snapshot: Snapshot,
  pushResults: readonly PushResult[],
): Promise<readonly PushResult[]> => {
  const confirm = async (result: PushResult): Promise<PushResult> => {
    if (result.error === null || !validatorNamesOf(snapshot).includes(result.node)) return result;
    const [summary] = await fetchSummaries(bus, [result.node]);
    return summary?.hash === toHex(snapshot.hash) ? { ...result, taken: true, error: null } : result;
  };
  return Promise.all(pushResults.map(confirm));
};

/** Returns a finding if every validator that replies has an older membership than the cluster directory. */
export const findUndeliveredMembership = async ({
  bus,
  dir,
}: Pick<OperatorConnection, 'bus' | 'dir'>): Promise<Finding | undefined> => {
  const snapshot = readSnapshotIfValid(dir);
  if (snapshot === undefined) return undefined;
  const summaries = await fetchSummaries(bus, validatorNamesOf(snapshot));
  const hash = toHex(snapshot.hash);
  if (summaries.length === 0 || summaries.some((summary) => summary.hash === hash || mayBeNewer(summary, snapshot)))
    return undefined;
  return {
    status: 'failed',
    cause: `membership version ${snapshot.seq} is in the cluster directory, but has not reached the validators`,
    fix: { advice: 'send it to them, and finish the change', command: ['membership', 'apply'] },
  };
};

/** `status` also works without a valid membership file, which `doctor` reports with a check of its own. */
export const readSnapshotIfValid = (dir: string): Snapshot | undefined => {
  try {
    return readClusterMembership(readClusterFiles(dir)).snapshot;
  } catch (error) {
    if (error instanceof IsochronError) return undefined;
    throw error;
  }
};
