/** Connects a CLI command to its cluster as the operator, or to applications that run without a cluster. */
import { existsSync } from 'node:fs';
import { hostname, userInfo } from 'node:os';
import type { Bus } from '../bus/bus.ts';
import { BusDeniedError, BusUnavailableError } from '../bus/errors.ts';
import { findProcesses, standaloneClusterName } from '../bus/findProcesses.ts';
import { isLoopback, withoutCredentials } from '../bus/nats/servers.ts';
import { errorText } from '../protocol/errors.ts';
import { validatorNamesOf } from '../protocol/membership/types.ts';
import type { MemberRole } from '../protocol/roles.ts';
import { version } from '../runtime/version.ts';
import { type ClusterRecord, ClusterRecords } from './clusterRecords.ts';
import { commandText } from './commandText.ts';
import { ClusterStoppedError, ClusterUnavailableError, FileError } from './errors.ts';
import { clusterPaths, readClusterFiles, readMembership, readNkey, tlsOption } from './files/clusterFiles.ts';
import { withOwnServerFirst } from './files/servers/addresses.ts';
import { withServerOrApplications } from './findApplications.ts';
import { type Caller, type FoundCluster, findCluster, InMemoryClusterError, NoClusterError } from './findCluster.ts';
import { loginFailureText, resolveServerLogin } from './serverLogin.ts';
import { Gatherer } from './status/gather.ts';
import type { NodeView } from './status/view.ts';

export interface OperatorConnection {
  /**
   * The bus, authenticated as `operator`. `bus.ask(node, verb)` rejects with errors that `exitCodeOf` maps to exit
   * codes.
   */
  readonly bus: Bus;
  readonly cluster: string;
  /** The cluster directory, or empty for applications that run without a cluster. */
  readonly dir: string;
  readonly record: ClusterRecord | undefined;
  /** Members in the membership file, validators first. */
  readonly nodes: readonly { readonly name: string; readonly role: MemberRole }[];
  /** The credentials for commands that open their own NATS connection. `server` is empty without NATS. */
  readonly login: { readonly server: string; readonly seed: string };
  /** Closes the connection. `main` calls it when the command finishes, but it may be called earlier. */
  close(): Promise<void>;
}

/**
 * Connects as the operator to a cluster, or to applications that run without one.
 * The connection is closed when the command finishes.
 * @throws what `findCluster` throws; ClusterUnavailableError if a local cluster is not running; BusUnavailableError,
 * BusDeniedError
 */
export const connectOperator = (caller: Caller): Promise<OperatorConnection> =>
  withServerOrApplications(
    caller,
    () => connectOverNats(caller),
    ({ hub, names }) => {
      const bus = hub.connect({ ...standaloneOperator, clock: caller.clock, random: caller.random });
      return standaloneConnection(caller, bus, names, '');
    },
  );

const connectOverNats = async (caller: Caller): Promise<OperatorConnection> => {
  const location = tryFindCluster(caller);
  if (location instanceof NoClusterError) return connectToApplications(caller, location);
  const { config } = readClusterFiles(location.dir);
  const { members } = readMembership(clusterPaths(location.dir).membership, config).snapshot;
  const { bus, seed } = await authenticate(caller, location, validatorNamesOf({ members })).catch(
    async (error: unknown) => {
      const isLocalServer = location.nats === config.nats.url && isLoopback(new URL(location.nats).hostname);
      if (location.record !== undefined || !isLocalServer || !(error instanceof BusUnavailableError)) throw error;
      // The module is loaded lazily, because commands that connect successfully do not need SQLite.
      const hiddenCluster = (await import('./status/localNode.ts')).findHiddenCluster(location.dir);
      if (hiddenCluster !== undefined) throw hiddenCluster;
      throw new ClusterStoppedError(error.message, {
        cluster: config.cluster,
        start: commandText(['up', location.dir]),
      });
    },
  );
  const close = (): Promise<void> => bus.drain();
  caller.onExit(close);
  return {
    bus,
    cluster: config.cluster,
    dir: location.dir,
    record: location.record,
    nodes: members
      .map(({ name, role }) => ({ name, role }))
      .sort((a, b) => Number(b.role === 'validator') - Number(a.role === 'validator')),
    login: { server: connectedServerUrl(bus, location.nats), seed },
    close,
  };
};

/**
 * Finds the cluster. If the user specified a NATS server that belongs to no known cluster, it returns (rather than
 * throws) a `NoClusterError` with that server's URL.
 * @throws what `findCluster` throws
 */
export const tryFindCluster = (caller: Caller): FoundCluster | NoClusterError => {
  try {
    return findCluster(caller);
  } catch (error) {
    if (error instanceof NoClusterError) return error;
    const { NATS_URL: url } = caller.env;
    const hasDir = caller.globals.dir !== undefined || Boolean(caller.env.ISOCHRON_DIR);
    if (url && !hasDir && error instanceof ClusterUnavailableError) return new NoClusterError(url);
    throw error;
  }
};

/** Connects to applications that run actors on a NATS server without a cluster or its keys. */
const connectToApplications = async (caller: Caller, noClusterError: NoClusterError): Promise<OperatorConnection> => {
  const { clock, random } = caller;
  const { connectNats } = await import('../bus/nats/transport.ts');
  const names = await listApplications(caller, noClusterError);
  const bus = await connectNats({
    ...resolveServerLogin(caller, noClusterError.url),
    ...standaloneOperator,
    clock,
    random,
  });
  return standaloneConnection(caller, bus, names, noClusterError.url);
};

const standaloneOperator = { cluster: standaloneClusterName, node: 'operator', role: 'operator' } as const;

const standaloneConnection = (
  caller: Caller,
  bus: Bus,
  names: readonly string[],
  server: string,
): OperatorConnection => {
  const close = (): Promise<void> => bus.drain();
  caller.onExit(close);
  const nodes = names.map((name) => ({ name, role: 'validator' }) as const);
  return {
    bus,
    cluster: standaloneClusterName,
    dir: '',
    record: undefined,
    nodes,
    login: { server, seed: '' },
    close,
  };
};

/**
 * Lists the applications that run actors on a NATS server without a cluster.
 * @throws NoClusterError or ClusterUnavailableError, with the reason, if there are none
 */
export const listApplications = async (caller: Caller, { url }: NoClusterError): Promise<readonly string[]> => {
  const { createConnector } = await import('../bus/nats/credentials.ts');
  const login = resolveServerLogin(caller, url);
  let reason = `no application is running actors at ${withoutCredentials(url)}`;
  try {
    const connection = await createConnector({ ...login, node: 'operator', echo: false }, () => retryMs)();
    const names = await findProcesses(connection).finally(() => connection.close());
    if (names.length > 0) return names;
  } catch (error) {
    // "No responders" only means that the server has no applications, which the default reason already says.
    if (!/no responders/i.test(errorText(error))) reason = loginFailureText(error);
  }
  // Only `--nats` and ISOCHRON_NATS make a missing cluster a usage error. NATS_URL may be set for other tools.
  if (caller.globals.nats !== undefined || caller.env.ISOCHRON_NATS) throw new NoClusterError(url, reason);
  const [inMemoryRecord] = new ClusterRecords(caller.env).inMemory();
  const localProblem =
    inMemoryRecord === undefined
      ? `no cluster is running here; start one with: ${commandText(['up'])}`
      : new InMemoryClusterError(inMemoryRecord).message;
  throw new ClusterUnavailableError(`${reason}. Also, ${localProblem}`);
};

const retryMs = 300;

const authenticate = async (
  { clock, random }: Caller,
  { dir, nats, record }: FoundCluster,
  validators: readonly string[],
) => {
  // Loaded lazily because most commands only read files.
  const { connectNats } = await import('../bus/nats/transport.ts');
  const { config } = readClusterFiles(dir);
  const { servers = [], tls: tlsFiles } = config.nats;
  // If the URL is one of the cluster's servers, the other servers are used as fallbacks. The URL that `up` recorded
  // also counts as a cluster server, because it may be the old address of a server that has moved.
  const isClusterServer = servers.includes(nats) || (servers.length > 0 && nats === record?.nats);
  const { formerOperator, key, sealed: sealedKeysFile } = clusterPaths(dir);
  if (existsSync(sealedKeysFile) && !existsSync(key('operator')))
    throw new FileError(
      sealedKeysFile,
      '',
      'the keys in this directory are sealed; open them with two deputy files: --deputy FILE --deputy FILE',
    );
  const connectWith = async (file: string) => {
    const { seed } = readNkey(file);
    const bus = await connectNats({
      servers: isClusterServer ? withOwnServerFirst(servers, nats) : nats,
      seed,
      ...tlsOption(dir, tlsFiles),

      cluster: config.cluster,
      node: 'operator',
      role: 'operator',
      clock,
      random,
      validators,
      service: { version },
    });
    return { bus, seed };
  };
  return connectWith(key('operator')).catch((error: unknown) => {
    // Fall back to the previous key, in case a key rotation was interrupted before it updated the servers.
    if (error instanceof BusDeniedError && existsSync(formerOperator)) return connectWith(formerOperator);
    throw error;
  });
};

export const validatorNames = ({ nodes }: Pick<OperatorConnection, 'nodes'>): readonly string[] =>
  nodes.flatMap(({ name, role }) => (role === 'validator' ? [name] : []));

/** Returns the URL of the server that a bus is connected to. `url` is the configured server list. */
export const connectedServerUrl = (bus: Bus, url: string): string => {
  const status = bus.status();
  return status.type === 'connected' ? `${url.includes('tls://') ? 'tls' : 'nats'}://${status.server}` : url;
};

/**
 * Returns the caller as `user@host/pid`. It is sent, unverified, in the `by` field of control requests for the audit
 * log.
 */
export const callerName = (): string => `${userName()}@${hostname()}/${process.pid}`.slice(0, callerCharsMax);

/** The maximum length of the `by` field. */
const callerCharsMax = 128;

/** Returns the user name, or `unknown` if the user has no entry in the system's user database. */
const userName = (): string => {
  try {
    return userInfo().username;
  } catch {
    return 'unknown';
  }
};

/** An operator connection, and a `Gatherer` that collects the cluster state through it. */
export interface ClusterObserver {
  readonly connection: OperatorConnection;
  readonly gatherer: Gatherer;
}

/** @throws what `connectOperator` throws */
export const connectObserver = async (caller: Caller): Promise<ClusterObserver> => {
  const connection = await connectOperator(caller);
  const { bus, dir, nodes } = connection;
  const findMissingNodes = async (missingNodes: readonly NodeView[]) =>
    (await import('./status/partitions.ts')).probeOtherServers(caller, connection, missingNodes);
  const gathererOptions = dir === '' ? {} : { probeOtherServers: findMissingNodes };
  return { connection, gatherer: new Gatherer({ bus, clock: caller.clock, members: nodes, ...gathererOptions }) };
};
