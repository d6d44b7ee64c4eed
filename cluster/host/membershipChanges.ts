/**
 * Applies membership changes to `host`, the supervisor process of `isochron up`: it starts the nodes of new members and
 * stops those of removed members. A snapshot is one signed version of the membership.
 */

import { existsSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { handleOffer, handlePush, type SnapshotReceiver } from '../../actors/membership/snapshotUpdates.ts';
import type { Bus, BusRequest } from '../../bus/bus.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { envelopeSchema } from '../../protocol/membership/envelope.ts';
import { assertExtendsSnapshot, isSuccessor } from '../../protocol/membership/successor.ts';
import type { Member, Snapshot } from '../../protocol/membership/types.ts';
import { verifySuccessor } from '../../protocol/membership/verify.ts';
import type { VerbRequest } from '../../protocol/verbs.ts';
import type { ProgramDefinition } from '../../runtime/supervisor/tree.ts';
import type { System } from '../../runtime/system/system.ts';
import type { Log } from '../../runtime/world/world.ts';
import { StoreError } from '../../storage/errors.ts';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { messageOf, systemCodeOf } from '../errors.ts';
import { type ClusterFiles, clusterPaths } from '../files/clusterFiles.ts';
import { prepareMembershipFiles } from '../files/membershipFiles.ts';
import { type NodeFiles, nodePaths } from '../files/nodeFiles.ts';
import { type LoadedCluster, mergeClusterConfig, readNode, saveClusterModules } from '../files/readCluster.ts';
import { writeFilesAtomic } from '../files/write.ts';
import { defineHostChild } from './hostSystem.ts';
import type { StoppedNodes } from './stoppedNodes.ts';

/** Returns the log fields for an error that affects only one member. */
const errorLogFields = (error: unknown) => ({
  code: error instanceof IsochronError ? error.code : systemCodeOf(error) || 'INTERNAL',
  reason: messageOf(error),
});

interface FollowOptions {
  readonly loadedCluster: Pick<LoadedCluster, 'config' | 'dir' | 'snapshot'>;
  readonly bus: Pick<Bus, 'ask' | 'answer'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly log: Log;
  readonly onChange: (snapshot: Snapshot, previous: Snapshot) => void;
}

/**
 * Tracks the membership, and accepts new snapshots from administrators and nodes. `host` is not a member, but its
 * nats-servers must admit exactly the current members.
 */
export const followMembership = ({ loadedCluster, bus, clock, log, onChange }: FollowOptions): void => {
  const expectations = { systemKey: loadedCluster.config.systemKey, clusterId: loadedCluster.config.cluster };
  let currentSnapshot = loadedCluster.snapshot;
  const applySnapshot: SnapshotReceiver['adoptSnapshot'] = (envelope, from) => {
    // A node has checked the snapshot that it offers against the cluster time, whereas this machine's clock may be
    // years behind.
    const time = { atMs: clock.now(), isSynchronized: from === 'admin' };
    const nextSnapshot = verifySuccessor(envelope, { ...expectations, time }, currentSnapshot);
    if (from === 'admin') assertExtendsSnapshot(nextSnapshot, currentSnapshot);
    if (!isSuccessor(nextSnapshot, currentSnapshot)) return false;
    // Persist the snapshot before applying it, because restarts and later membership changes read it from disk.
    storeMembership(loadedCluster.dir, nextSnapshot, envelope);
    const previous = currentSnapshot;
    currentSnapshot = nextSnapshot;
    onChange(nextSnapshot, previous);
    return true;
  };
  const receiver: SnapshotReceiver = {
    bus,
    log,
    getCurrentSnapshot: () => currentSnapshot,
    adoptSnapshot: applySnapshot,
    clock,
    offerQueues: new Map(),
  };
  bus.answer('membership.push', (request) =>
    handlePush(receiver, request as BusRequest<VerbRequest<'membership.push'>>),
  );
  bus.answer('membership.offer', (request) =>
    handleOffer(receiver, request as BusRequest<VerbRequest<'membership.offer'>>),
  );
};

/** @throws StoreError; the old membership then stays in effect, and the nodes offer the new one again */
const storeMembership = (dir: string, nextSnapshot: Snapshot, envelope: unknown): void => {
  try {
    writeFilesAtomic(dir, prepareMembershipFiles(dir, nextSnapshot, envelopeSchema.parse(envelope)));
  } catch (error) {
    throw new StoreError(
      systemCodeOf(error) === 'ENOSPC' ? 'STORE_FULL' : 'STORE_FAILED',
      dir,
      messageOf(error),
      error,
    );
  }
};

type MemberList = Pick<Snapshot, 'members'>;

/** Stops and removes the nodes of former members, which every server now rejects. */
export const stopRemovedNodes = (
  system: System,
  stoppedNodes: StoppedNodes,
  { members }: MemberList,
  previous: MemberList,
): void => {
  const remainingNames = new Set(members.map(({ name }) => name));
  const host = system.supervisor('host');
  for (const { name } of previous.members) {
    if (remainingNames.has(name) || !system.has(system.idOf(name))) continue;
    host.command('command.stop', name, ({ type }) => {
      // Do not record this as an operator's stop, so that the node starts if it becomes a member again.
      stoppedNodes.setStopped(name, false);
      if (type === 'down') host.command('command.delete', name);
    });
  }
};

interface JoinOptions {
  readonly loadedCluster: ClusterFiles;
  readonly system: System;
  readonly log: Log;
  readonly defineProcess: (node: NodeFiles) => ProgramDefinition;
  /** Starts the node's own nats-server, if it has one. */
  readonly startServer: (node: NodeFiles) => Promise<void>;
}

/**
 * Starts or restarts each member whose entry differs from the one that it runs with, if its directory is in the cluster
 * directory. A node that cannot start is logged and does not affect the others. Returns whether all have started.
 * @param runningEntries the entry with which each node was started, which this function keeps up to date
 */
export const startJoinedNodes = async (
  { loadedCluster, system, log, defineProcess, startServer }: JoinOptions,
  { members }: Pick<Snapshot, 'members'>,
  runningEntries: Map<string, Member>,
): Promise<boolean> => {
  let isComplete = true;
  for (const name of runningEntries.keys())
    if (!members.some((member) => member.name === name)) runningEntries.delete(name);
  const host = system.supervisor('host');
  for (const member of members) {
    const { name } = member;
    const dir = clusterPaths(loadedCluster.dir).node(name);
    const isUnchanged = isDeepStrictEqual(runningEntries.get(name), member);
    if (isUnchanged || !existsSync(nodePaths(dir).config)) continue;
    try {
      const configFile = mergeClusterConfig(dir, name, loadedCluster);
      const node = await readNode(loadedCluster, configFile);
      saveClusterModules(configFile);
      await startServer(node);
      if (system.has(system.idOf(name))) host.command('command.restart', name);
      else host.add(defineHostChild(defineProcess(node), loadedCluster.config.preset));
      runningEntries.set(name, member);
      log.info('node_joined', { name });
    } catch (error) {
      isComplete = false;
      log.error('node_not_started', { name, ...errorLogFields(error) });
    }
  }
  return isComplete;
};

const startRetryMs = 10_000;

/** Runs `startJoinedNodes` for one membership at a time, and again until every node of the newest one has started. */
export const keepNodesStarted = (options: JoinOptions & { readonly clock: Clock }, initialMembership: MemberList) => {
  const runningEntries = new Map(initialMembership.members.map((member) => [member.name, member]));
  const retry = new Timeout(options.clock);
  let newestMembership: MemberList | undefined;
  let lastRun = Promise.resolve();
  const follow = (membership: MemberList): void => {
    newestMembership = membership;
    retry.cancel();
    lastRun = lastRun.then(async () => {
      const isComplete = await startJoinedNodes(options, membership, runningEntries);
      if (!isComplete && membership === newestMembership) retry.start(startRetryMs, () => follow(membership));
    });
  };
  const stop = (): void => {
    newestMembership = undefined;
    retry.cancel();
  };
  return { follow, stop };
};
