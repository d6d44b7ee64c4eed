/**
 * Reads and replaces a cluster's membership (its signed member list) for an administrator. The current version is the
 * newest one among the cluster directory and the running nodes.
 */

import { existsSync } from 'node:fs';
import { IsochronError } from '../../protocol/errors.ts';
import { envelopeSchema } from '../../protocol/membership/envelope.ts';
import { compareSnapshots } from '../../protocol/membership/successor.ts';
import { type Snapshot, validatorNamesOf } from '../../protocol/membership/types.ts';
import type { Verb } from '../../protocol/verbs.ts';
import { delay, pollUntil } from '../../timing/waiting.ts';
import { callerName, type OperatorConnection } from '../connect.ts';
import { type ClusterFiles, clusterPaths, readClusterFiles, readClusterMembership } from '../files/clusterFiles.ts';
import { prepareMembershipFiles, prepareSingleServerFiles, readRouteSecret } from '../files/membershipFiles.ts';
import type { SignedMembership } from '../files/nextMembership.ts';
import { listPlainKeys } from '../files/plainKeys.ts';
import { prepareSealedKeys } from '../files/sealedKeys.ts';
import { prepareUndo, writeFilesAtomic } from '../files/write.ts';
import { type Caller, commandFor, findCluster } from '../findCluster.ts';
import { routeRecoveryMs } from '../host/servers/serverReloader.ts';
import {
  findDeniedMethods,
  reloadSingleServer,
  renewPermissions,
  ServerOutdatedError,
} from '../status/singleServer.ts';
import { connectIfRunning, reconnectWithNewKey } from './adminCredentials.ts';
import { assertValidatorsUnchanged, ConcurrentChangeError, hasWonConflict, writeIfUnchanged } from './conflicts.ts';
import {
  type ClusterTime,
  fetchClusterTime,
  fetchNewestMembership,
  fetchValidatorMemberships,
  isConflict,
  isRejection,
  type MembershipPush,
  type PushResult,
  pushMembership,
  pushToNode,
  type VerifiedMembership,
} from './heldMembership.ts';
import { prepareExposedKeys } from './prepareExposedKeys.ts';
import { isUndelivered, withLateConfirmations } from './undelivered.ts';

export interface Membership {
  readonly files: ClusterFiles;
  /** The newest valid membership. */
  readonly currentMembership: VerifiedMembership;
  /** The membership that the cluster directory had when it was read. */
  readonly stored: Snapshot;
  /** The operator's connection, or undefined if the cluster is not running. */
  readonly connection: OperatorConnection | undefined;
  /** The cluster time, or undefined if no validator reported it. */
  readonly time: ClusterTime | undefined;
}

/**
 * Reads the cluster's files and queries its nodes, if any are running.
 * @throws the errors of `findCluster`; FileError
 */
export const openMembership = async (caller: Caller): Promise<Membership> => {
  const files = { ...readClusterFiles(findCluster(caller).dir), system: caller.system };
  const storedMembership = readClusterMembership(files);
  const connection = await connectIfRunning(caller, files, storedMembership);
  const stored = storedMembership.snapshot;
  if (connection === undefined)
    return { files, currentMembership: storedMembership, stored, connection, time: undefined };
  const expectations = { systemKey: files.config.systemKey, clusterId: files.config.cluster };
  const time = await fetchClusterTime(connection.bus, caller.clock.now());
  return {
    files,
    currentMembership: await fetchNewestMembership(connection, storedMembership, expectations, time),
    stored,
    connection,
    time,
  };
};

/** Whether a validator replies with its membership. A connection proves nothing, because a retired server accepts it. */
export const isConfirmedByNodes = async (membership: Membership): Promise<boolean> =>
  (await countReplyingValidators(membership)) > 0;

export const countReplyingValidators = async ({ connection, currentMembership, files }: Membership) => {
  if (connection === undefined) return 0;
  const expectations = { systemKey: files.config.systemKey, clusterId: files.config.cluster };
  const validators = validatorNamesOf(currentMembership.snapshot);
  return (await fetchValidatorMemberships(connection, validators, currentMembership, expectations)).length;
};

/** Updates the cluster directory if its membership is older than the nodes' membership. Returns whether it did. */
export const saveNewestMembership = ({
  files,
  currentMembership,
}: Pick<Membership, 'files' | 'currentMembership'>): boolean => {
  const { envelope, snapshot } = currentMembership;
  if (compareSnapshots(snapshot, readClusterMembership(files).snapshot) <= 0) return false;
  const pendingFiles = prepareMembershipFiles(files.dir, snapshot, envelopeSchema.parse(envelope));
  writeFilesAtomic(files.dir, [...pendingFiles, ...prepareSingleServerFiles(files, snapshot)]);
  return true;
};

/** Validators that responded before a change may need this long to reconnect after it. */
const reconnectPolling = { intervalMs: 500, timeoutMs: 20_000 };

export interface ReplaceResult {
  /** How each node responded to the new membership. It is empty if the cluster is not running. */
  readonly nodes: readonly PushResult[];
  /** Whether an `isochron up` process runs this machine's nodes. */
  readonly hasHost: boolean;
  /** Whether the single server runs on another machine and needs the updated `nats.conf`. */
  readonly needsManualServerReload: boolean;
  /** Whether the change is only in the cluster directory, where no validator will find it. */
  readonly isUndelivered: boolean;
  /** The validators that responded just before the change, unless the cluster is not running. */
  readonly runningValidators?: readonly string[] | undefined;
  /** A connection that works after the change, unless the cluster is not running. */
  readonly connection?: OperatorConnection | undefined;
}

/**
 * Ensures that the server permits an RPC method. After an upgrade, a single shared server may still have the
 * previous version's permissions.
 * @throws ServerOutdatedError if that server runs elsewhere
 */
export const ensurePermission = async (
  caller: Caller,
  { connection, files, currentMembership }: Omit<Membership, 'stored' | 'time'>,
  method: Verb,
): Promise<void> => {
  if (connection === undefined || files.config.nats.servers !== undefined) return;
  const { bus } = connection;
  if ((await findDeniedMethods(bus, [method])).length === 0) return;
  if (await renewPermissions({ bus, clock: caller.clock }, files, currentMembership.snapshot)) return;
  throw new ServerOutdatedError(commandFor(caller, files.dir, ['upgrade']));
};

/**
 * Writes the next membership and all related files, and pushes it to the nodes.
 * @throws the errors of `ensurePermission`; ConcurrentChangeError or the nodes' error, after rolling the files back
 */
export const replaceMembership = async (
  caller: Caller,
  { connection, files, currentMembership, stored }: Membership,
  { drafts: pendingFiles, envelope, hostSeed, routeSecret, snapshot }: SignedMembership,
): Promise<ReplaceResult> => {
  await ensurePermission(caller, { connection, files, currentMembership }, 'membership.push');
  const runningValidators =
    connection && (await assertValidatorsUnchanged(connection.bus, currentMembership.snapshot, snapshot));
  const serverConfigFiles = prepareSingleServerFiles(files, snapshot, 'reload', hostSeed);
  const hasNewSecret =
    routeSecret !== undefined && routeSecret !== readRouteSecret(files.dir, currentMembership.snapshot);
  const allPendingFiles = [
    ...pendingFiles,
    ...prepareMembershipFiles(files.dir, snapshot, envelope, pendingFiles, routeSecret),
    ...serverConfigFiles,
    ...prepareSealedKeys(files, listPlainKeys(files, snapshot, pendingFiles), caller.random),
    ...prepareExposedKeys(files, currentMembership.snapshot, snapshot),
  ];
  const undo = await writeIfUnchanged(caller.clock, files, [stored, currentMembership.snapshot], () => {
    const restoreFiles = prepareUndo(files.dir, allPendingFiles);
    writeFilesAtomic(files.dir, allPendingFiles);
    return restoreFiles;
  });
  const resultOf = (nodes: readonly PushResult[]) => ({
    nodes,
    isUndelivered: isUndelivered(files, currentMembership.snapshot, snapshot, nodes),
  });
  if (connection === undefined) {
    const result = resultOf([]);
    return { ...result, hasHost: false, needsManualServerReload: result.isUndelivered && serverConfigFiles.length > 0 };
  }
  const push = { envelope, currentSnapshot: currentMembership.snapshot, next: snapshot, by: callerName() };
  const hasNewOperatorKey = existsSync(clusterPaths(files.dir).formerOperator);
  const retryClock = hasNewOperatorKey ? undefined : caller.clock;
  const { hasHost, ...pushOutcome } = await pushMembership(connection.bus, push, retryClock);
  const nodes = await confirmPush({ bus: connection.bus, clock: caller.clock }, snapshot, pushOutcome, undo);
  const needsManualServerReload = !hasHost && serverConfigFiles.length > 0 && !reloadSingleServer(files.dir);
  const isOperatorKeyReplaced = !needsManualServerReload && hasNewOperatorKey;
  const { servers: serverUrls } = files.config.nats;
  const remainingKeys = new Set(snapshot.members.map(({ natsKey }) => natsKey));
  const hasRemovedUser =
    isOperatorKeyReplaced || currentMembership.snapshot.members.some(({ natsKey }) => !remainingKeys.has(natsKey));
  if (serverUrls !== undefined && (hasRemovedUser || hasNewSecret)) {
    // Waits until the servers have renewed their routes. Validators added later have servers that `serverUrls` omits.
    const serverCount = Math.max(serverUrls.length, validatorNamesOf(currentMembership.snapshot).length);
    await delay(caller.clock, routeRecoveryMs(serverCount));
  }
  // The change may have revoked this connection's key, or cut its server off, before all nodes could reply.
  const hasValidatorLeft = currentMembership.snapshot.members.some(
    ({ natsKey, role }) => role === 'validator' && !remainingKeys.has(natsKey),
  );
  let newConnection: OperatorConnection | undefined;
  if (isOperatorKeyReplaced) newConnection = await connectWithNewKey(caller, files, push, hasHost);
  else if (hasValidatorLeft) newConnection = await connectIfRunning(caller, files, { envelope, snapshot });
  let result = resultOf(nodes);
  const retry = async (): Promise<boolean> => {
    if (newConnection === undefined) return true;
    result = resultOf(await retryFailedPushes(newConnection, push, result.nodes));
    return !result.isUndelivered || !runningValidators?.length;
  };
  await pollUntil(caller.clock, retry, reconnectPolling);
  return {
    ...result,
    connection: newConnection ?? connection,
    runningValidators,
    hasHost,
    needsManualServerReload,
  };
};

/** Asks the validators again, because a revocation can cut the route on which the only reply would have arrived. */
export const recheckDelivery = async (
  { currentMembership, files }: Pick<Membership, 'currentMembership' | 'files'>,
  next: Snapshot,
  result: ReplaceResult,
): Promise<ReplaceResult> => {
  if (!result.isUndelivered || result.connection === undefined) return result;
  const nodes = await withLateConfirmations(result.connection.bus, next, result.nodes);
  return { ...result, nodes, isUndelivered: isUndelivered(files, currentMembership.snapshot, next, nodes) };
};

/**
 * Returns the results of a push that has taken effect.
 * @throws ConcurrentChangeError, or the nodes' error if none accepted it
 */
const confirmPush = async (
  { bus, clock }: Pick<OperatorConnection, 'bus'> & Pick<Caller, 'clock'>,
  next: Snapshot,
  { isRefused, nodes }: { readonly isRefused: boolean; readonly nodes: readonly PushResult[] },
  undo: () => void,
): Promise<readonly PushResult[]> => {
  if (isRefused) {
    undo();
    const { code = 'MEMBERSHIP_REFUSED', message = '' } = nodes.find(isRejection)?.error ?? {};
    throw new IsochronError(code, 409, `the nodes rejected this change: ${message}; nothing has changed`);
  }
  if (!nodes.some(isConflict)) return nodes;
  if (await hasWonConflict(bus, clock, next, nodes))
    return nodes.map((result) => (isConflict(result) ? { ...result, error: null } : result));
  undo();
  throw new ConcurrentChangeError();
};

/** Also waits for `host`, which reconnects with a new key too, because the next command may need it. */
const connectWithNewKey = async (caller: Caller, files: ClusterFiles, push: MembershipPush, hasHost: boolean) => {
  const connection = await reconnectWithNewKey(caller).catch(async (error: unknown) => {
    // The servers may have missed the push while they renewed their routes. This sends it again with the previous key.
    const retried = await connectIfRunning(caller, files, { envelope: push.envelope, snapshot: push.next });
    if (retried === undefined || existsSync(clusterPaths(files.dir).formerOperator)) throw error;
    return retried;
  });
  const isHostConnected = async (): Promise<boolean> => (await pushToNode(connection.bus, 'host', push)).error === null;
  if (hasHost) await pollUntil(caller.clock, isHostConnected, { intervalMs: 100, timeoutMs: 5_000 });
  return connection;
};

const retryFailedPushes = ({ bus }: OperatorConnection, push: MembershipPush, nodes: readonly PushResult[]) => {
  const needsRetry = ({ error, node }: PushResult): boolean =>
    error !== null && push.next.members.some(({ name }) => name === node);
  return Promise.all(nodes.map((result) => (needsRetry(result) ? pushToNode(bus, result.node, push) : result)));
};
