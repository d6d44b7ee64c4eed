/**
 * Connects an administrator with a key from the directory that the servers still accept. It tries the operator key,
 * then the previous operator key (in case its replacement was interrupted), and then a node's key, which
 * may be sealed for the system key.
 */
import { existsSync, rmSync } from 'node:fs';
import { BusDeniedError } from '../../bus/errors.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { verbs } from '../../protocol/verbs.ts';
import { pollUntil } from '../../timing/waiting.ts';
import { callerName, connectedServerUrl, connectOperator, type OperatorConnection, serversToTry } from '../connect.ts';
import { type ClusterFiles, clusterPaths, readNkey, tlsOption } from '../files/clusterFiles.ts';
import { hasSystemKey } from '../files/nextMembership.ts';
import { findNodeSeed } from '../files/sealedKeys.ts';
import { type Caller, findCluster } from '../findCluster.ts';
import { pushMembership, type VerifiedMembership } from './heldMembership.ts';

/** Error codes that only mean that the cluster is not running. */
const notRunningCodes: ReadonlySet<string> = new Set(['BUS_UNAVAILABLE', 'CLUSTER_UNAVAILABLE']);
const isNotRunning = (error: unknown): boolean => error instanceof IsochronError && notRunningCodes.has(error.code);

/**
 * Connects, or returns undefined if the cluster is not running.
 * @throws the errors of `connectOperator`
 */
export const connectIfRunning = (
  caller: Caller,
  files: ClusterFiles,
  storedMembership: VerifiedMembership,
): Promise<OperatorConnection | undefined> =>
  connectOperator(caller).then(
    (connection) =>
      deletePreviousOperatorKey(connection) ? connection : pushNewKey(caller, files, storedMembership, connection),
    (error: unknown) => {
      if (isNotRunning(error)) return undefined;
      const isKeyMissing = !existsSync(clusterPaths(files.dir).key('operator'));
      if (isKeyMissing || error instanceof BusDeniedError) return connectAsNode(caller, files, storedMembership, error);
      throw error;
    },
  );

// ── Connecting after the operator key was replaced ──

/** Deletes the previous operator key if this connection uses the new key, and returns whether it does. */
const deletePreviousOperatorKey = ({ dir, login }: OperatorConnection): boolean => {
  const { formerOperator, key } = clusterPaths(dir);
  const usesNewKey = login.seed === readNkey(key('operator')).seed;
  if (usesNewKey) rmSync(formerOperator, { force: true });
  return usesNewKey;
};

/**
 * Pushes the membership with the new key again.
 * @param connection a connection that uses the previous key
 */
const pushNewKey = async (
  caller: Caller,
  { config }: ClusterFiles,
  { envelope, snapshot }: VerifiedMembership,
  connection: OperatorConnection,
): Promise<OperatorConnection> => {
  const push = { envelope, currentSnapshot: snapshot, next: snapshot, by: callerName() };
  const { hasHost } = await pushMembership(connection.bus, push);
  // A single server that runs without `up` does not learn the new key from a push, so the old connection is kept.
  if (!hasHost && config.nats.servers === undefined) return connection;
  await connection.close();
  return reconnectWithNewKey(caller);
};

/** How long to wait for the servers to learn a new key, and the interval between attempts. */
const keyChangeTimeoutMs = 15_000;
const retryIntervalMs = 200;

/**
 * Reconnects with a new key, retrying until the servers accept it.
 * @throws the errors of `connectOperator`
 */
export const reconnectWithNewKey = async (caller: Caller): Promise<OperatorConnection> => {
  let lastError: unknown;
  const tryConnect = async (): Promise<OperatorConnection | undefined> => {
    const connection = await connectOperator(caller).catch((error: unknown): undefined => {
      const isRetryable = error instanceof BusDeniedError || isNotRunning(error);
      if (!isRetryable) throw error;
      lastError = error;
    });
    if (connection === undefined || deletePreviousOperatorKey(connection)) return connection;
    await connection.close();
    lastError = new BusDeniedError('the servers do not accept the new operator key');
    return undefined;
  };
  const connection = await pollUntil(caller.clock, tryConnect, {
    intervalMs: retryIntervalMs,
    timeoutMs: keyChangeTimeoutMs,
  });
  if (connection === undefined) throw lastError;
  return connection;
};

// ── Connecting as a node ──

/** Explains why a command that connects as a node gets no reports. */
export const nodeKeyNotice =
  "this directory's operator key is missing or has been replaced, so the validators cannot be checked. Use the current cluster directory. If it is lost, run isochron membership new-logins";

/**
 * Connects with a node's key. This is needed if the operator key is lost, or was replaced after the backup that this
 * directory came from. A node's key is enough to change the members, because nodes check a membership's signature, not
 * its sender.
 * @returns undefined if the cluster is not running
 * @throws `operatorError` if the servers accept none of the keys
 */
const connectAsNode = async (
  caller: Caller,
  files: ClusterFiles,
  { snapshot }: VerifiedMembership,
  operatorError: unknown,
): Promise<OperatorConnection | undefined> => {
  const { connectNats } = await import('../../bus/nats/transport.ts');
  const { clock, random } = caller;
  const { config, dir } = files;
  const { cluster, nats: natsConfig } = config;
  const location = findCluster(caller);
  const { nats, record } = location;
  const nodes = snapshot.members.map(({ name, role }) => ({ name, role }));
  // Prefer device keys. A connection that logs in as a node cannot send requests to that node, and all validators
  // should stay reachable.
  for (const { name, role } of nodes.toSorted((a, b) => Number(a.role !== 'device') - Number(b.role !== 'device'))) {
    const seed = findNodeSeed(files, name, 'natsKey');
    if (seed === undefined) continue;
    const login = { servers: caller.onlyServer ?? serversToTry(location), seed, ...tlsOption(dir, natsConfig.tls) };
    try {
      const bus = await connectNats({ ...login, cluster, node: name, role, clock, random, verbs });
      const close = (): Promise<void> => bus.drain();
      caller.onExit(close);
      return {
        bus,
        clock,
        cluster,
        dir,
        record,
        nodes,
        login: { server: connectedServerUrl(bus, nats), seed },
        usesNodeKey: true,
        close,
      };
    } catch (error) {
      // A server that has rejected the operator key is running, whatever the other servers do.
      if (isNotRunning(error) && !(operatorError instanceof BusDeniedError)) return undefined;
      if (!isNotRunning(error) && !(error instanceof BusDeniedError)) throw error;
    }
  }
  if (operatorError instanceof IsochronError && !hasSystemKey(files) && existsSync(clusterPaths(dir).sealedKeys))
    operatorError.message +=
      ". To log in with a validator's sealed key, put keys/system.nk back, or pass --deputy files if the command accepts them";
  throw operatorError;
};
