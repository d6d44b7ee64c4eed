/** Connects a CLI command to its cluster as the operator, or to applications that run without a cluster. */
import { existsSync } from 'node:fs';
import { hostname, userInfo } from 'node:os';
import type { AskOptions, Bus } from '../bus/bus.ts';
import { BusDeniedError, BusUnavailableError } from '../bus/errors.ts';
import { findProcesses, standaloneClusterName } from '../bus/findProcesses.ts';
import { isLoopback, withoutCredentials } from '../bus/nats/servers.ts';
import { askVerb } from '../bus/requester.ts';
import { errorText, IsochronError } from '../protocol/errors.ts';
import { validatorNamesOf } from '../protocol/membership/types.ts';
import { isName, type MemberRole, reservedNames } from '../protocol/roles.ts';
import type { TreeNode } from '../protocol/supervisor/verbs.ts';
import type { Verb, VerbReply, VerbRequest } from '../protocol/verbs.ts';
import { version } from '../runtime/version.ts';
import { commandText, type ServiceAction } from './commandText.ts';
import {
  AboveInactiveError,
  ClusterStoppedError,
  ClusterUnavailableError,
  ElsewhereError,
  FileError,
  UnknownIdError,
} from './errors.ts';
import {
  clusterPaths,
  readClusterFiles,
  readMembership,
  readNkey,
  tlsOption,
  withOwnServerFirst,
} from './files/clusterFiles.ts';
import { withServerOrApplications } from './findApplications.ts';
import {
  type Caller,
  type ClusterRecord,
  ClusterRecords,
  type FoundCluster,
  findCluster,
  InMemoryClusterError,
  NoClusterError,
} from './findCluster.ts';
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
  const { bus, seed } = await authenticate(caller, location, validatorNamesOf({ members })).catch((error: unknown) => {
    const isLocalServer = location.nats === config.nats.url && isLoopback(new URL(location.nats).hostname);
    if (location.record !== undefined || !isLocalServer || !(error instanceof BusUnavailableError)) throw error;
    throw new ClusterStoppedError(error.message, { cluster: config.cluster, start: commandText(['up', location.dir]) });
  });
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
 * Finds the cluster. If there is none but a server was named, it returns an error that contains the server's URL.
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
  // If the URL belongs to one of the cluster's servers, the others serve as fallbacks. The URL in the record of `up`
  // counts too, because it is not updated when that server moves.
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

// ── Routing requests by ID ──

export interface ActorAddress {
  readonly id: string;
  /** The node that handles the request, or `host`. */
  readonly to: string;
  /** Whether the ID has no slash, such as `validator-1`, and thus refers to a process that `host` supervises. */
  readonly isBare: boolean;
}

const pathSegmentPattern = /^[\w:-]{1,128}$/;

/**
 * Resolves an ID. Names are unique within a node, so a full path as printed by `tree` is also accepted.
 * @throws UnknownIdError for a malformed ID
 */
export const parseActorAddress = (id: string): ActorAddress => {
  const [node = '', ...path] = id.split('/');
  const isWellFormed = isName(node) && path.every((part) => pathSegmentPattern.test(part));
  if (!isWellFormed || (path.length > 0 && node !== 'host' && reservedNames.has(node))) throw new UnknownIdError(id);
  return path.length === 0
    ? { id, to: 'host', isBare: true }
    : { id: `${node}/${path.at(-1)}`, to: node, isBare: false };
};

export type Connection = Pick<OperatorConnection, 'bus' | 'nodes'>;

/**
 * Sends a request to the node, or `host`, that is responsible for an ID.
 * @throws UnknownIdError; AboveInactiveError if its node or supervisor is not running; ClusterUnavailableError if
 * `host` does not reply; bus errors
 */
export const requestForActor = async <V extends Verb>(
  connection: Connection,
  address: ActorAddress,
  verb: V,
  request: VerbRequest<V>,
  options?: AskOptions,
): Promise<VerbReply<V>> => {
  try {
    return await askVerb(connection.bus, address.to, verb, request, options);
  } catch (error) {
    throw await explainError(connection, address, error, verb);
  }
};

/** The systemd equivalent of each method, for nodes that run without `host`. */
const serviceActions: { readonly [V in Verb]?: ServiceAction } = {
  'supervisor.restart': 'restart',
  'supervisor.stop': 'stop',
  'supervisor.start': 'start',
  'supervisor.kill': 'kill -s KILL',
  'supervisor.explain': 'show -p Restart -p NRestarts',
};

/** Builds the error for a request that only `host` can handle when no `host` is running. */
export const hostRequiredError = (nodes: Connection['nodes'], ids: readonly string[], verb: Verb): IsochronError => {
  if (ids.includes('host')) return new ClusterUnavailableError("this cluster is not run by 'isochron up'");
  const names = nodes.map(({ name }) => name);
  const unknownId = ids.find((id) => !names.includes(id));
  return unknownId === undefined
    ? new ElsewhereError(ids, serviceActions[verb] ?? 'status')
    : new UnknownIdError(unknownId, names);
};

const explainError = async (
  { bus, nodes }: Connection,
  { id, to }: ActorAddress,
  error: unknown,
  verb: Verb,
): Promise<unknown> => {
  if (!(error instanceof IsochronError)) return error;
  if (error.code === 'NOT_FOUND')
    return (await suggestActorId({ bus, nodes }, id)) ?? explainNotFound(await fetchTree(bus, to), id) ?? error;
  if (error.code !== 'NO_RESPONDERS') return error;
  if (to === 'host') return (await suggestActorId({ bus, nodes }, id)) ?? hostRequiredError(nodes, [id], verb);
  const names = nodes.map(({ name }) => name);
  if (!names.includes(to)) return new UnknownIdError(id, names);
  const node = findInTree(await fetchTree(bus, 'host'), to);
  return node === undefined || node.status === 'running' ? error : new AboveInactiveError(id, to, node.status);
};

/** The tree is fetched only to explain an error, so the timeout is short. */
const treeTimeout = { timeoutMs: 1_000 };

/** Fetches a process's supervision tree. Returns undefined without a reply, for example when `up` is not running. */
const fetchTree = (bus: Connection['bus'], to: string): Promise<TreeNode | undefined> =>
  askVerb(bus, to, 'supervisor.tree', {}, treeTimeout).catch(() => undefined);

/** Explains a NOT_FOUND error using the tree, which lists even the children of a stopped supervisor. */
const explainNotFound = (tree: TreeNode | undefined, id: string): IsochronError | undefined => {
  if (tree === undefined) return undefined;
  if (findInTree(tree, id) === undefined) return unknownIdError(tree, id);
  const ancestor = flattenTree(tree).find((child) => child.status !== 'running' && findInTree(child, id) !== undefined);
  return ancestor && new AboveInactiveError(id, ancestor.id, ancestor.status);
};

/** Builds the error for an ID that is not in the tree. It lists the known IDs. */
export const unknownIdError = (tree: TreeNode, id: string): UnknownIdError => {
  const [, ...descendants] = flattenTree(tree).map((child) => child.id);
  return new UnknownIdError(id, descendants);
};

/** If an unknown ID is an actor's name without its node, returns an error that suggests the complete ID. */
export const suggestActorId = async ({ bus, nodes }: Connection, id: string): Promise<UnknownIdError | undefined> => {
  const node = id.includes('/') ? undefined : nodes[0]?.name;
  const actor = node === undefined ? undefined : findInTree(await fetchTree(bus, node), `${node}/${id}`);
  return actor && new UnknownIdError(id, [actor.id]);
};

export const findInTree = (tree: TreeNode | undefined, id: string): TreeNode | undefined =>
  tree && flattenTree(tree).find((child) => child.id === id);

/** Flattens a tree in pre-order. */
export const flattenTree = (tree: TreeNode): readonly TreeNode[] => [tree, ...tree.children.flatMap(flattenTree)];
