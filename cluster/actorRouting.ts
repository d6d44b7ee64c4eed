/**
 * Resolves an actor ID to the process that runs the actor, and sends operator requests there. That is a node, or
 * `host`: the `isochron up` process, which supervises the nodes of this machine. A verb is the name of an RPC method.
 */

import { askVerb } from '../bus/askVerb.ts';
import type { AskOptions } from '../bus/bus.ts';
import { NoRespondersError } from '../bus/errors.ts';
import { IsochronError } from '../protocol/errors.ts';
import { isName, reservedNames } from '../protocol/roles.ts';
import type { TreeNode } from '../protocol/supervisor/verbs.ts';
import type { Verb, VerbReply, VerbRequest } from '../protocol/verbs.ts';
import { delay } from '../timing/waiting.ts';
import type { ServiceAction } from './commandText.ts';
import type { OperatorConnection } from './connect.ts';
import {
  AncestorInactiveError,
  ClusterUnavailableError,
  UnknownIdError,
  UnmanagedNodeError,
  UsageError,
} from './errors.ts';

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

export type Connection = Pick<OperatorConnection, 'bus' | 'clock' | 'isApplication' | 'nodes' | 'duplicateNames'>;

/**
 * Resolves an ID as the user typed it. In an application, a bare ID is a process, or the name of an actor that only one
 * process runs.
 * @throws UnknownIdError; UsageError if several processes run the actor
 */
export const resolveAddress = async (connection: Connection, text: string): Promise<ActorAddress> => {
  if (!connection.isApplication) return parseActorAddress(text);
  const names = connection.nodes.map(({ name }) => name);
  if (names.includes(text)) return { id: text, to: text, isBare: true };
  if (text.includes('/')) {
    const address = parseActorAddress(text);
    if (!names.includes(address.to)) throw new UnknownIdError(address.id, names);
    return address;
  }
  const [id = '', ...otherIds] = (await findActors(connection, text)).actors.map((actor) => actor.id);
  if (otherIds.length > 0)
    throw new UsageError(`several processes run '${text}'; specify one of ${[id, ...otherIds].join(', ')}`);
  return parseActorAddress(id);
};

const lookupRequestOptions = { timeoutMs: 2_000 };

/**
 * Returns the actors with this name, and the names of the processes that did not respond.
 * @throws UnknownIdError if there are no such actors; the bus error if no process responds
 */
export const findActors = async (
  { bus, nodes }: Connection,
  name: string,
): Promise<{ readonly actors: readonly [TreeNode, ...TreeNode[]]; readonly silentNames: readonly string[] }> => {
  const results = await Promise.allSettled(
    nodes.map((node) => askVerb(bus, node.name, 'supervisor.tree', {}, lookupRequestOptions)),
  );
  const trees = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  const [actor, ...otherActors] = trees.flatMap((tree) => findInTree(tree, `${tree.id}/${name}`) ?? []);
  const silentNames = nodes.flatMap((node, i) => (results[i]?.status === 'rejected' ? [node.name] : []));
  if (actor !== undefined) return { actors: [actor, ...otherActors], silentNames };
  const [firstResult] = results;
  if (trees.length === 0 && firstResult?.status === 'rejected') throw firstResult.reason;
  const names = trees.flatMap(flattenTree).map(({ id }) => id.slice(id.indexOf('/') + 1));
  throw new UnknownIdError(name, [...new Set(names)]);
};

/** A healthy node is unreachable for about 100 ms whenever it moves to another server, and for longer under load. */
const reconnectWaitMs = 1_500;
const retryIntervalMs = 100;

/**
 * Sends a request to the node, or `host`, that is responsible for an ID. The request is retried while the node may be
 * reconnecting. That is safe for every method, because "no responders" means that the server delivered it to nobody.
 * @throws UnknownIdError; AncestorInactiveError if its node or supervisor is not running; ClusterUnavailableError if
 * `host` does not reply; bus errors
 */
export const requestForActor = async <V extends Verb>(
  connection: Connection,
  address: ActorAddress,
  verb: V,
  request: VerbRequest<V>,
  options?: AskOptions,
): Promise<VerbReply<V>> => {
  const { bus, clock } = connection;
  const deadlineMs = clock.elapsed() + reconnectWaitMs;
  for (;;) {
    try {
      return await askVerb(bus, address.to, verb, request, options);
    } catch (error) {
      const explainedError = await explainError(connection, address, error, verb);
      if (!(explainedError instanceof NoRespondersError) || clock.elapsed() >= deadlineMs) throw explainedError;
    }
    await delay(clock, retryIntervalMs);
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
    ? new UnmanagedNodeError(ids, serviceActions[verb] ?? 'status')
    : new UnknownIdError(unknownId, names);
};

/** Replaces a bare "not found" or "no responders" error with one that names the cause, if it can be determined. */
const explainError = async (
  { bus, nodes }: Pick<Connection, 'bus' | 'nodes'>,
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
  return node === undefined || node.status === 'running' ? error : new AncestorInactiveError(id, to, node.status);
};

/** The tree is fetched only to explain an error, so the timeout is short. */
const treeRequestOptions = { timeoutMs: 1_000 };

/** Fetches a process's supervision tree. Returns undefined without a reply, for example when `up` is not running. */
const fetchTree = (bus: Connection['bus'], to: string): Promise<TreeNode | undefined> =>
  askVerb(bus, to, 'supervisor.tree', {}, treeRequestOptions).catch(() => undefined);

/** Explains a NOT_FOUND error using the tree, which lists even the children of a stopped supervisor. */
const explainNotFound = (tree: TreeNode | undefined, id: string): IsochronError | undefined => {
  if (tree === undefined) return undefined;
  if (findInTree(tree, id) === undefined) return unknownIdError(tree, id);
  const ancestor = flattenTree(tree).find((child) => child.status !== 'running' && findInTree(child, id) !== undefined);
  return ancestor && new AncestorInactiveError(id, ancestor.id, ancestor.status);
};

/** Builds the error for an ID that is not in the tree. It lists the known IDs. */
export const unknownIdError = (tree: TreeNode, id: string): UnknownIdError => {
  const [, ...descendants] = flattenTree(tree).map((child) => child.id);
  return new UnknownIdError(id, descendants);
};

/** If an unknown ID is an actor's name without its node, returns an error that suggests the complete ID. */
export const suggestActorId = async (
  { bus, nodes }: Pick<Connection, 'bus' | 'nodes'>,
  id: string,
): Promise<UnknownIdError | undefined> => {
  const node = id.includes('/') ? undefined : nodes[0]?.name;
  const actor = node === undefined ? undefined : findInTree(await fetchTree(bus, node), `${node}/${id}`);
  return actor && new UnknownIdError(id, [actor.id]);
};

export const findInTree = (tree: TreeNode | undefined, id: string): TreeNode | undefined =>
  tree && flattenTree(tree).find((child) => child.id === id);

/** Flattens a tree in pre-order. */
export const flattenTree = (tree: TreeNode): readonly TreeNode[] => [tree, ...tree.children.flatMap(flattenTree)];
