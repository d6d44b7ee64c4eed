/** `isochron dead-letters [id]` lists undelivered and failed events from all nodes in time order. */

import { askVerb } from '../../../bus/askVerb.ts';
import {
  type Connection,
  findInTree,
  requestForActor,
  resolveAddress,
  unknownIdError,
} from '../../../cluster/actorRouting.ts';
import { connectTarget } from '../../../cluster/connect.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { DeadLetter } from '../../../protocol/supervisor/verbs.ts';
import type { VerbReply } from '../../../protocol/verbs.ts';
import type { Arguments } from '../../arguments.ts';
import { type Context, interactiveTimeout } from '../../context.ts';
import type { ExitCode } from '../../exitCodes.ts';
import { distinctStackLines, eventJson } from '../../render/stackTraces.ts';
import { type TableColumn, tableLines } from '../../render/table.ts';
import { formatCount, plain } from '../../render/text.ts';
import { formatDuration, timeText } from '../../times.ts';

export const run = async (context: Context, args: Arguments<'dead-letters'>): Promise<ExitCode | undefined> => {
  if (args.kept || [args.key, args.resend, args.data, args.discard].some((value) => value !== undefined))
    return (await import('./storedDeadLetters.ts')).run(context, args);
  const { clock, output } = context;
  const connection = await connectTarget(context);
  // `dead-letters list` lists everything, unless a node happens to be called `list`.
  const isListAlias = args.id === 'list' && connection.nodes.every(({ name }) => name !== 'list');
  const id = isListAlias ? undefined : args.id;
  const deadLetters = await gatherDeadLetters(connection, id, args.limit);
  if (id !== undefined && deadLetters.total === 0) await assertKnownId(connection, id);
  const { silent: unresponsiveWarnings, ...document } = deadLetters;
  output.result({ cluster: connection.cluster, ...document }, (paint) =>
    deadLetters.letters.length === 0
      ? 'no dead letters'
      : [
          ...tableLines(deadLetterColumns(clock.now()), deadLetters.letters, output),
          ...distinctStackLines(deadLetters.letters, receiverText, paint, output.width),
        ].join('\n'),
  );
  if (!output.json) for (const line of truncationNotes(deadLetters)) output.message(line);
  for (const line of unresponsiveWarnings) output.message(line);
  return undefined;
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
  limit: number,
): Promise<ClusterDeadLetters> => {
  if (id !== undefined) return mergeReplies([await queryTarget(connection, id, limit)], []);
  const targets = [...(connection.isApplication ? [] : ['host']), ...connection.nodes.map(({ name }) => name)];
  const results = await Promise.allSettled(targets.map((node) => queryNode(connection, node, limit)));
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

type NodeReply = { readonly node: string; readonly reply: DeadLettersReply };

const errorCode = (error: unknown): string => (error instanceof IsochronError ? error.code : String(error));

const queryNode = async ({ bus }: Connection, node: string, limit: number): Promise<NodeReply> => ({
  node,
  reply: await askVerb(bus, node, 'supervisor.deadLetters', { limit }, interactiveTimeout),
});

/**
 * Returns the dead letters for one id. The request goes to the actor's node or, for a process such as a nats-server, to
 * the `host` supervisor.
 */
const queryTarget = async (connection: Connection, text: string, limit: number): Promise<NodeReply> => {
  const address = await resolveAddress(connection, text);
  const { id } = address;
  const isNode = address.isBare && (id === 'host' || connection.nodes.some(({ name }) => name === id));
  const targetNode = isNode ? id : address.to;
  const request = isNode ? { limit } : { limit, id };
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

const receiverText = ({ to, key }: DeadLetter): string => (key === undefined ? to : `${to} (key ${key})`);

/** Returns the table columns. Ages are relative to `nowMs`. */
export const deadLetterColumns = (nowMs: number): readonly TableColumn<NodeDeadLetter>[] => [
  { title: 'TIME', text: ({ atMs }) => timeText(atMs) },
  { title: 'AGO', text: ({ atMs }) => formatDuration(Math.max(0, nowMs - atMs)), align: 'right', dropPriority: 2 },
  { title: 'TO', text: (letter) => plain(receiverText(letter)), minWidth: 16 },
  { title: 'INCARNATION', text: ({ incarnation }) => String(incarnation), align: 'right', dropPriority: 1 },
  { title: 'REASON', text: ({ reason }) => plain(reason), colour: () => 'yellow' },
  { title: 'EVENT', text: ({ event }) => plain(eventJson(event)), minWidth: 20 },
];
