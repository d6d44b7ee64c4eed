/** `isochron dead-letters [id]` lists the unresolved dead letters of all nodes in time order. */

import { askVerb } from '../../../bus/askVerb.ts';
import {
  type Connection,
  findInTree,
  requestForActor,
  resolveAddress,
  unknownIdError,
} from '../../../cluster/actorRouting.ts';
import { commandOn, connectTarget } from '../../../cluster/connect.ts';
import { gatherStoredLetters, type UnresolvedLetter } from '../../../cluster/status/storedLetters.ts';
import { IsochronError, ignoreIsochronError } from '../../../protocol/errors.ts';
import type { DeadLetter, TreeNode } from '../../../protocol/supervisor/verbs.ts';
import type { VerbReply, VerbRequest } from '../../../protocol/verbs.ts';
import type { Arguments } from '../../arguments.ts';
import { type Context, interactiveTimeout } from '../../context.ts';
import type { ExitCode } from '../../exitCodes.ts';
import { distinctStackLines, eventJson, withoutStackTrace } from '../../render/stackTraces.ts';
import { type TableColumn, tableLines } from '../../render/table.ts';
import { formatCount, plain } from '../../render/text.ts';
import { formatDuration, timeText } from '../../times.ts';

export const run = async (context: Context, args: Arguments<'dead-letters'>): Promise<ExitCode | undefined> => {
  if (args.kept || [args.key, args.lane, args.resend, args.data, args.discard].some((value) => value !== undefined))
    return (await import('./storedDeadLetters.ts')).run(context, args);
  const { clock, output } = context;
  const connection = await connectTarget(context);
  const { id } = args;
  const fullId = id && (await resolveAddress(connection, id)).id;
  const [{ silent: _, ...recent }, unstored, stored] = await Promise.all([
    gatherDeadLetters(connection, id, { limit: args.limit }),
    gatherDeadLetters(connection, id, { limit: args.limit, unstored: true }),
    fetchTrees(connection, fullId).then((trees) => gatherStoredLetters(connection.bus, trees, args.limit)),
  ]);
  if (id !== undefined && recent.total === 0) await assertKnownId(connection, id);
  const unresolved = [...unstored.letters, ...stored.letters].sort((a, b) => a.atMs - b.atMs);
  const [example] = stored.letters;
  output.result({ cluster: connection.cluster, ...recent, unresolved }, (paint) => {
    if (unresolved.length === 0)
      return stored.notes.length === 0 ? 'no dead letters' : 'no dead letters could be listed';
    const columns = [...deadLetterColumns(clock.now()), ...(example === undefined ? [] : storedColumns)];
    return [
      ...tableLines(columns, unresolved, output),
      ...distinctStackLines(unresolved, receiverText, paint, output.width),
    ].join('\n');
  });
  if (!output.json) for (const line of truncationNotes(unstored)) output.message(line);
  for (const line of [...stored.notes, ...unstored.silent]) output.message(line);
  if (!output.json && example !== undefined) {
    const command = commandOn(context, connection, ['dead-letters', example.to, '--resend', String(example.number)]);
    output.message(`a dead letter with a number is stored; resend it with: ${command}`);
  }
  return undefined;
};

/** Returns the tree of a process or an actor, or of all processes. `gatherDeadLetters` reports those that are down. */
const fetchTrees = async ({ bus, nodes }: Connection, id: string | undefined): Promise<readonly TreeNode[]> => {
  const requests = nodes
    .filter(({ name }) => id === undefined || name === id.split('/')[0])
    .map(({ name }) => askVerb(bus, name, 'supervisor.tree', { background: true }, interactiveTimeout));
  const trees = await Promise.all(requests.map((request) => request.catch(ignoreIsochronError)));
  return trees.flatMap((tree) => (tree && id !== undefined ? findInTree(tree, id) : tree) ?? []);
};

/**
 * Checks that the id exists. Call it only if no dead letters were found, because a child that has been removed can
 * still have dead letters.
 * @throws UnknownIdError if the supervisor has no child with this id
 */
const assertKnownId = async (connection: Connection, text: string): Promise<void> => {
  const address = await resolveAddress(connection, text);
  const { id } = address;
  if (connection.nodes.some(({ name }) => name === id)) return;
  // If the node does not respond, the id cannot be checked and is accepted.
  const tree = await requestForActor(connection, address, 'supervisor.tree', {}, interactiveTimeout).catch(
    () => undefined,
  );
  if (tree === undefined || findInTree(tree, id) !== undefined) return;
  throw unknownIdError(tree, id);
};

/** Returns a note that says how many dead letters the table omits. */
export const truncationNotes = ({ total, dropped, letters }: ClusterDeadLetters): readonly string[] => {
  if (letters.length === 0 || letters.length >= total) return [];
  const droppedText = dropped === 0 ? '' : `; ${dropped} no longer retained`;
  return [`showing ${formatCount(letters.length, 'dead letter')} of ${total}${droppedText}`];
};

// ── Querying the nodes ──────────────────────────────────────────────────────

/**
 * Returns the newest `limit` dead letters of a node or actor. Without `id`, it queries `host` and every node.
 * @throws UnknownIdError
 * @throws the bus error if the named node, or every node, fails to respond
 */
export const gatherDeadLetters = async (
  connection: Connection,
  id: string | undefined,
  query: LetterQuery,
): Promise<ClusterDeadLetters> => {
  if (id !== undefined) return mergeReplies([await queryTarget(connection, id, query)], []);
  const targets = [...(connection.isApplication ? [] : ['host']), ...connection.nodes.map(({ name }) => name)];
  const results = await Promise.allSettled(targets.map((node) => queryNode(connection, node, query)));
  const replies = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []));
  const failures = results.flatMap((result, i) =>
    result.status === 'rejected' ? { node: targets[i] ?? '', error: result.reason as unknown } : [],
  );
  // Only `isochron up` runs a `host` process, so its absence is not a failure.
  const unexpectedFailures = failures.filter(
    ({ node, error }) => node !== 'host' || errorCode(error) !== 'NO_RESPONDERS',
  );
  if (replies.length === 0) throw failures.at(-1)?.error;
  return mergeReplies(
    replies,
    unexpectedFailures.map(({ node, error }) => `${node} is not responding (${errorCode(error)})`),
  );
};

export interface ClusterDeadLetters {
  /** The number of dead letters since the nodes started. */
  readonly total: number;
  /** The number of dead letters that are no longer retained. */
  readonly dropped: number;
  /** The retained dead letters, oldest first. */
  readonly letters: readonly NodeDeadLetter[];
  /** One message for each node that did not respond. */
  readonly silent: readonly string[];
}

interface NodeDeadLetter extends DeadLetter {
  readonly node: string;
}

type DeadLettersReply = VerbReply<'supervisor.deadLetters'>;

type LetterQuery = Omit<VerbRequest<'supervisor.deadLetters'>, 'id'>;

type NodeReply = { readonly node: string; readonly reply: DeadLettersReply };

const errorCode = (error: unknown): string => (error instanceof IsochronError ? error.code : String(error));

const queryNode = async ({ bus }: Connection, node: string, query: LetterQuery): Promise<NodeReply> => ({
  node,
  reply: await askVerb(bus, node, 'supervisor.deadLetters', query, interactiveTimeout),
});

/**
 * Returns the dead letters for one id. The request goes to the actor's node or, for a process such as a nats-server, to
 * the `host` supervisor.
 */
const queryTarget = async (connection: Connection, text: string, query: LetterQuery): Promise<NodeReply> => {
  const address = await resolveAddress(connection, text);
  const { id } = address;
  const isNode = address.isBare && (id === 'host' || connection.nodes.some(({ name }) => name === id));
  const targetNode = isNode ? id : address.to;
  const request = isNode ? query : { ...query, id };
  return {
    node: targetNode,
    reply: await requestForActor(
      connection,
      { ...address, to: targetNode },
      'supervisor.deadLetters',
      request,
      interactiveTimeout,
    ),
  };
};

const mergeReplies = (replies: readonly NodeReply[], unresponsiveWarnings: readonly string[]): ClusterDeadLetters => ({
  total: replies.reduce((sum, { reply }) => sum + reply.total, 0),
  dropped: replies.reduce((sum, { reply }) => sum + reply.dropped, 0),
  letters: replies
    .flatMap(({ node, reply }) => reply.letters.map((deadLetter) => ({ node, ...deadLetter })))
    .sort((a, b) => a.atMs - b.atMs),
  silent: unresponsiveWarnings,
});

const receiverText = ({ to, key }: UnresolvedLetter): string => (key === undefined ? to : `${to} (key ${key})`);

/** Returns the table columns. Ages are relative to `nowMs`. */
export const deadLetterColumns = (nowMs: number): readonly TableColumn<UnresolvedLetter>[] => [
  { title: 'TIME', text: ({ atMs }) => timeText(atMs) },
  { title: 'AGO', text: ({ atMs }) => formatDuration(Math.max(0, nowMs - atMs)), align: 'right', dropPriority: 2 },
  { title: 'TO', text: (letter) => plain(receiverText(letter)), minWidth: 16 },
  { title: 'INCARNATION', text: ({ incarnation }) => String(incarnation ?? '-'), align: 'right', dropPriority: 1 },
  { title: 'REASON', text: ({ reason }) => plain(reason), colour: () => 'yellow' },
  { title: 'EVENT', text: ({ event }) => plain(eventJson(event)), minWidth: 20 },
];

const storedColumns: readonly TableColumn<UnresolvedLetter>[] = [
  { title: 'NUMBER', text: ({ number }) => String(number ?? '-'), align: 'right' },
  { title: 'ERROR', text: ({ error = '' }) => plain(withoutStackTrace(error)), minWidth: 12, dropPriority: 3 },
];
