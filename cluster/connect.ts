/** Connects a CLI command to its cluster as the operator, or to applications that run without a cluster. */
import { existsSync } from 'node:fs';
import { hostname, userInfo } from 'node:os';
import type { Bus } from '../bus/bus.ts';
import { BusDeniedError, BusUnavailableError } from '../bus/errors.ts';
import { standaloneClusterName } from '../bus/findProcesses.ts';
import { isLoopback, withoutCredentials } from '../bus/nats/servers.ts';
import { toHex } from '../protocol/bytes.ts';
import { keepAliveMinMs } from '../protocol/intervals.ts';
import { validatorNamesOf } from '../protocol/membership/types.ts';
import { verbs } from '../protocol/verbs.ts';
import { version } from '../runtime/version.ts';
import type { Clock } from '../timing/clock.ts';
import type { ClusterRecord } from './clusterRecords.ts';
import { commandText } from './commandText.ts';
import { ClusterStoppedError, ClusterUnavailableError, FileError } from './errors.ts';
import { clusterPaths, readClusterFiles, readMembership, readNkey, tlsOption } from './files/clusterFiles.ts';
import { withOwnServerFirst } from './files/servers/addresses.ts';
import { readCurrentServers } from './files/servers/currentServers.ts';
import { type Caller, commandFor, type FoundCluster, findCluster } from './findCluster.ts';
import { listApplications } from './serverApplications.ts';
import { resolveServerLogin } from './serverLogin.ts';
import { Gatherer, type MemberView } from './status/gather.ts';
import type { NodeView } from './status/view.ts';
import { isApplication, rejectApplication, type ServerTarget, type TargetCaller, targetOf } from './target.ts';

export interface OperatorConnection {
  /**
   * The bus, authenticated as `operator`. `bus.ask(node, verb)` rejects with errors that `exitCodeOf` maps to exit
   * codes.
   */
  readonly bus: Bus;
  readonly clock: Clock;
  /** Set if the connection leads to applications that run without a cluster. */
  readonly isApplication?: true;
  /** Set if the operator key was unusable. A node's key can deliver a membership, but not request health checks. */
  readonly usesNodeKey?: true;
  readonly cluster: string;
  /** The cluster directory, or empty for applications that run without a cluster. */
  readonly dir: string;
  /** The record of the local `isochron up` process that runs the cluster, if there is one. */
  readonly record: ClusterRecord | undefined;
  /** Members in the membership file, validators first. The processes of applications are listed as clients. */
  readonly nodes: readonly MemberView[];
  /** The hash of the membership file. */
  readonly membershipHash?: string;
  /** The names that several processes use. Each of those processes executes every request to that name. */
  readonly duplicateNames?: readonly string[];
  /** The credentials for commands that open their own NATS connection. `server` is empty without NATS. */
  readonly login: { readonly server: string; readonly seed: string };
  /** Closes the connection. `main` calls it when the command finishes, but it may be called earlier. */
  close(): Promise<void>;
}

/**
 * Connects as the operator to a cluster. The connection is closed when the command finishes.
 * @throws what `findCluster` throws; ClusterUnavailableError if a local cluster is not running; UsageError if the
 * target is an application; BusUnavailableError, BusDeniedError
 */
export const connectOperator = async (caller: TargetCaller): Promise<OperatorConnection> => {
  const target = await targetOf(caller);
  return isApplication(target) ? rejectApplication(caller, target, 'this command') : connectToCluster(caller);
};

/**
 * Connects to the command's target, which may be a cluster or applications that run without one.
 * @throws what `connectOperator` and `listApplications` throw
 */
export const connectTarget = async (caller: TargetCaller): Promise<OperatorConnection> => {
  const target = await targetOf(caller);
  if (target.kind === 'nats') return connectToApplications(caller, target);
  if (target.kind === 'local') {
    const bus = target.hub.connect({ ...standaloneOperator, clock: caller.clock, random: caller.random });
    return standaloneConnection(caller, bus, target.names, '');
  }
  if (target.kind === 'cluster' && target.ambiguity !== undefined) throw target.ambiguity;
  return connectToCluster(caller).catch((error: unknown) => {
    if (target.kind === 'cluster' && target.hint && error instanceof ClusterUnavailableError)
      error.message += ` (${target.hint})`;
    throw error;
  });
};

const connectToCluster = async (caller: Caller): Promise<OperatorConnection> => {
  const location = findCluster(caller);
  const files = readClusterFiles(location.dir);
  const { config } = files;
  const { hash, members } = readMembership(clusterPaths(location.dir).membership, config).snapshot;
  const { bus, seed } = await connectWithOperatorKey(caller, location, validatorNamesOf({ members })).catch(
    async (error: unknown) => {
      const defaultUrl = readCurrentServers(files).url;
      const isLocalServer = location.nats === defaultUrl && isLoopback(new URL(defaultUrl).hostname);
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
    clock: caller.clock,
    cluster: config.cluster,
    dir: location.dir,
    record: location.record,
    membershipHash: toHex(hash),
    nodes: members
      .map(({ mac, name, role }) => ({ name, role, mac: toHex(mac) }))
      .sort((a, b) => Number(b.role === 'validator') - Number(a.role === 'validator')),
    login: { server: connectedServerUrl(bus, location.nats), seed },
    close,
  };
};

/** Connects to applications that run actors on a NATS server without a cluster or its keys. */
const connectToApplications = async (caller: Caller, target: ServerTarget): Promise<OperatorConnection> => {
  const { clock, random } = caller;
  const { connectNats } = await import('../bus/nats/transport.ts');
  const names = await listApplications(caller, target);
  const bus = await connectNats({
    ...resolveServerLogin(caller, target.url),
    ...standaloneOperator,
    verbs,
    clock,
    random,
  });
  return standaloneConnection(caller, bus, names, target.url);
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
  const nodes = [...new Set(names)].map((name) => ({ name, role: 'client' }) as const);
  return {
    bus,
    clock: caller.clock,
    isApplication: true,
    cluster: standaloneClusterName,
    dir: '',
    record: undefined,
    nodes,
    duplicateNames: names.filter((name, i) => names.indexOf(name) !== i),
    login: { server, seed: '' },
    close,
  };
};

/**
 * If the URL is one of the cluster's servers, the other servers are used as fallbacks. The URL that `up` recorded also
 * counts as a cluster server, because it may be the old address of a server that has moved.
 */
export const serversToTry = ({ dir, nats, record }: FoundCluster): string | readonly string[] => {
  const { servers = [] } = readCurrentServers(readClusterFiles(dir));
  const isClusterServer = servers.includes(nats) || (servers.length > 0 && nats === record?.nats);
  return isClusterServer ? withOwnServerFirst(servers, nats) : nats;
};

/** Opens a NATS connection with the operator key from the cluster directory. */
const connectWithOperatorKey = async (
  { clock, onlyServer, random }: Caller,
  location: FoundCluster,
  validators: readonly string[],
) => {
  const { dir } = location;
  // Loaded lazily because most commands only read files.
  const { connectNats } = await import('../bus/nats/transport.ts');
  const { config } = readClusterFiles(dir);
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
      servers: onlyServer ?? serversToTry(location),
      seed,
      ...tlsOption(dir, config.nats.tls),
      cluster: config.cluster,
      node: 'operator',
      role: 'operator',
      verbs,
      clock,
      random,
      validators,
      service: { version },
      keepAliveMs: keepAliveMinMs,
    });
    return { bus, seed };
  };
  return connectWith(key('operator')).catch((error: unknown) => {
    // Fall back to the previous key, in case a key rotation was interrupted before it updated the servers.
    if (error instanceof BusDeniedError && existsSync(formerOperator)) return connectWith(formerOperator);
    throw error;
  });
};

/** Builds a command line that addresses the same target as this connection, ready to paste. */
export const commandOn = (
  caller: Caller,
  { dir, isApplication }: OperatorConnection,
  words: readonly string[],
): string => {
  if (!isApplication) return commandFor(caller, dir, words);
  const { nats } = caller.globals;
  return commandText(nats === undefined ? words : [...words, '--nats', withoutCredentials(nats)]);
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

/** @throws what `connectTarget` throws */
export const connectObserver = async (caller: TargetCaller): Promise<ClusterObserver> => {
  const connection = await connectTarget(caller);
  const { bus, isApplication, membershipHash, nodes } = connection;
  const probeOtherServers = async (missingNodes: readonly NodeView[], ownRoundTripMs: number) =>
    (await import('./status/partitions.ts')).probeOtherServers(caller, connection, missingNodes, ownRoundTripMs);
  const gathererOptions = isApplication ? { isApplication } : { membershipHash, probeOtherServers };
  return { connection, gatherer: new Gatherer({ bus, clock: caller.clock, members: nodes, ...gathererOptions }) };
};
