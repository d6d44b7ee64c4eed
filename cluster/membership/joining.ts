/**
 * Fetches the membership (the signed member list) for a node that has none: a new node that is waiting for an
 * administrator to add it, or a device whose copy is damaged.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { BusDeniedError, BusUnavailableError } from '../../bus/errors.ts';
import { downloadMembership, type TransferProgress } from '../../bus/membershipTransfer.ts';
import { splitServerUrls } from '../../bus/nats/servers.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { keepAliveMinMs } from '../../protocol/intervals.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import { verifySuccessor } from '../../protocol/membership/verify.ts';
import { unknownTime } from '../../protocol/validity.ts';
import { verbs } from '../../protocol/verbs.ts';
import type { Random } from '../../runtime/world/world.ts';
import { backoffMs } from '../../timing/backoff.ts';
import type { Clock } from '../../timing/clock.ts';
import { sleepUnlessAborted } from '../../timing/waiting.ts';
import { effectiveParameters, readNkey, tlsOption } from '../files/clusterFiles.ts';
import { type NodeConfigJson, nodeConfigSchema } from '../files/configSchema.ts';
import { isBrokenJson, quarantinePath, restoreMembership } from '../files/emptiedFiles.ts';
import { quarantineLostStore } from '../files/lostStore.ts';
import { nodePaths, serverUrlList, tlsFiles } from '../files/nodeFiles.ts';
import { readText, readValidatedJson } from '../files/read.ts';
import { withoutFormerServers } from '../files/servers/currentServers.ts';
import { applyPendingChange, jsonText, readableFile, writeFilesAtomic } from '../files/write.ts';
import { findServers } from './discovery.ts';
import type { VerifiedMembership } from './heldMembership.ts';

/** The file that holds the join request until the node is a member. */
export const joinRequestFile = (dir: string): string => join(dir, 'join-request.txt');

/** The file with the fingerprints of the server certificates that a joining node accepts, one per line. */
export const fingerprintsFile = (dir: string): string => join(dir, 'server-fingerprints.txt');

/** Checks whether the node in `dir` has keys and is still waiting to become a member. */
export const isAwaitingMembership = (dir: string): boolean => {
  applyPendingChange(dir);
  return existsSync(joinRequestFile(dir)) && !existsSync(nodePaths(dir).membership);
};

/** @throws FileError */
export const readJoinRequest = (dir: string): string => readText(joinRequestFile(dir)).trim();

/** The backoff between join attempts. A node may wait for days until an administrator adds it. */
const joinBackoff = { minMs: 1_000, maxMs: 5_000 };

interface JoinContext {
  /** The node directory. */
  readonly dir: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly signal: AbortSignal;
  /** Called when the reason for waiting changes. */
  readonly onWait: (reason: string) => void;
}

/**
 * Resolves when this node is a member and its directory is complete, or when the signal aborts. It accepts only a
 * membership signed by an administrator of the configured system key.
 * @throws FileError
 */
export const joinCluster = async (context: JoinContext): Promise<void> => {
  const { dir } = context;
  const config = readValidatedJson(nodePaths(dir).config, nodeConfigSchema);
  const fetchedMembership = await awaitMembership(context, config);
  if (fetchedMembership !== undefined) writeMembership(dir, config, fetchedMembership);
};

/**
 * If this node is a device, renames its empty or damaged state files and fetches the membership again if necessary.
 * Returns when the device can start, or when the signal aborts.
 * @param servers comma-separated URLs to use instead of those in the node's configuration
 * @throws FileError
 */
export const recoverDevice = async (context: JoinContext, servers?: string): Promise<void> => {
  const { dir, onWait } = context;
  const { config: file, membership, store } = nodePaths(dir);
  const config = readValidatedJson(file, nodeConfigSchema);
  if (config.role !== 'device') return;
  if (quarantineLostStore(store)) onWait(`${store} was empty or damaged; it was renamed to ${quarantinePath(store)}`);
  if (!isBrokenJson(membership)) return;
  onWait(`${membership} is empty or damaged; fetching it from a validator`);
  const nats = servers === undefined ? config.nats : { ...config.nats, servers: [...splitServerUrls(servers)] };
  const fetchedMembership = await awaitMembership(context, { ...config, nats });
  if (fetchedMembership !== undefined) restoreMembership(membership, fetchedMembership.envelope);
};

/** Retries until a validator sends a membership that lists this node. Returns undefined if the signal aborts. */
const awaitMembership = async (
  context: JoinContext,
  config: NodeConfigJson,
): Promise<VerifiedMembership | undefined> => {
  const { clock, onWait, signal } = context;
  let lastReason = '';
  const progress: TransferProgress = {};
  for (let retries = 0; !signal.aborted; retries++) {
    try {
      return await fetchOwnMembership(context, config, progress);
    } catch (error) {
      if (!(error instanceof IsochronError)) throw error;
      const reason = describeJoinFailure(error);
      if (reason !== lastReason) onWait(reason);
      lastReason = reason;
    }
    await sleepUnlessAborted(clock, backoffMs(retries, joinBackoff), signal);
  }
  return undefined;
};

const describeJoinFailure = (error: IsochronError): string => {
  if (error instanceof BusDeniedError) return 'the servers do not recognise this node yet';
  if (error.code === 'NO_RESPONDERS') return 'no validator is ready';
  return error.message;
};

/** A node that joins by fingerprint gets the CA with the signed membership. */
const readFingerprints = (dir: string): readonly string[] => readText(fingerprintsFile(dir)).trim().split(/\s+/);

const fetchOwnMembership = async (
  { clock, dir, random }: JoinContext,
  config: NodeConfigJson,
  progress: TransferProgress,
): Promise<VerifiedMembership> => {
  const problems: string[] = [];
  const servers = await resolveServers(config, undefined, (problem) => problems.push(problem));
  const { seed, publicKey } = readNkey(nodePaths(dir).natsKey);
  const { cluster, name, role, systemKey } = config;
  const lacksCa = isAwaitingMembership(dir) && config.nats.tls === undefined && existsSync(fingerprintsFile(dir));
  const tlsOptions = lacksCa ? { tls: { fingerprints: readFingerprints(dir) } } : tlsOption(dir, config.nats.tls);
  const busOptions = { cluster, node: name, role, clock, random, verbs, ...tlsOptions };
  const { connectNats } = await import('../../bus/nats/transport.ts');
  const linkOptions = { keepAliveMs: keepAliveMinMs, whenRefused: 'fail', knownTime: () => unknownTime } as const;
  const bus = await connectNats({ ...busOptions, ...linkOptions, servers, seed }).catch((error: unknown) => {
    if (!(error instanceof BusUnavailableError) || problems.length === 0) throw error;
    throw new BusUnavailableError([error.message, ...problems].join('; '), { cause: error });
  });
  try {
    const envelope = await downloadMembership({ bus, clock }, 'any', progress);
    const snapshot = verifySuccessor(envelope, { systemKey, clusterId: cluster, time: unknownTime });
    const isMember = snapshot.members.some((member) => member.name === name && member.natsKey === publicKey);
    if (!isMember) throw new BusDeniedError('not a member yet');
    return { envelope, snapshot };
  } finally {
    await bus.drain();
  }
};

/** Writes the membership and applies its settings to the node's configuration. */
const writeMembership = (dir: string, nodeConfig: NodeConfigJson, { envelope, snapshot }: VerifiedMembership): void => {
  const { config: file, membership, tls } = nodePaths(dir);
  const { deltaTMs, settings } = snapshot;
  const ca =
    nodeConfig.nats.tls === undefined && serverUrlList(nodeConfig).startsWith('tls:') ? settings?.ca : undefined;
  const config = {
    ...nodeConfig,
    preset: (['lab', 'field'] as const).find((preset) => preset === settings?.preset) ?? nodeConfig.preset,
    parameters: { ...settings?.parameters, ...nodeConfig.parameters },
    nats: { ...nodeConfig.nats, ...(ca === undefined ? {} : { tls: { caFile: tlsFiles.caFile } }) },
  };
  const hasSameEpochDuration = effectiveParameters(file, config).epochDurationMs === deltaTMs;
  const parameters = hasSameEpochDuration ? config.parameters : { ...config.parameters, epochDurationMs: deltaTMs };
  writeFilesAtomic(dir, [
    ...(ca === undefined ? [] : [readableFile(tls('caFile'), ca)]),
    readableFile(file, jsonText({ ...config, parameters })),
    readableFile(membership, jsonText(envelope)),
  ]);
};

/**
 * Returns a node's servers in the order in which it tries them: configured servers, then those discovered through
 * `bootstrap`, then those in the membership. Configured servers of former validators are left out.
 * @param onProblem called for each failed lookup
 */
export const resolveServers = async (
  config: NodeConfigJson,
  snapshot: Pick<Snapshot, 'members'> | undefined,
  onProblem: (problem: string) => void,
): Promise<readonly string[]> => {
  const configuredUrls = config.nats.servers ?? [config.nats.url];
  const { bootstrap = [], dnsServers } = config;
  const bootstrapResult = await findServers({ from: bootstrap, dnsServers });
  const membershipResult = await findServers({ from: (snapshot?.members ?? []).flatMap(({ addresses }) => addresses) });
  for (const problem of bootstrapResult.problems) onProblem(problem);
  const discoveredUrls = [...bootstrapResult.nodes, ...membershipResult.nodes].flatMap(({ servers }) => servers);
  // A connection uses TLS for either all of its servers or none.
  const isTls = configuredUrls.some((url) => url.startsWith('tls:'));
  const retainedUrls = withoutFormerServers(config, snapshot, configuredUrls);
  return [...new Set([...retainedUrls, ...discoveredUrls.filter((url) => url.startsWith('tls:') === isTls)])];
};
