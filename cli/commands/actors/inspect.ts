/** `isochron inspect <id>` shows an actor's status, snapshot and statechart, or a node's process and actors. */

import { inspect } from 'node:util';
import { askVerb } from '../../../bus/askVerb.ts';
import { AskTimeoutError } from '../../../bus/errors.ts';
import {
  type ActorAddress,
  type Connection,
  findInTree,
  requestForActor,
  resolveAddress,
  suggestActorId,
  unknownIdError,
} from '../../../cluster/actorRouting.ts';
import { commandOn, connectTarget, type OperatorConnection } from '../../../cluster/connect.ts';
import { UnknownIdError } from '../../../cluster/errors.ts';
import { resolveKeyedAddress } from '../../../cluster/keyedRouting.ts';
import { applicationRootName, asApplicationRoot } from '../../../cluster/status/view.ts';
import { errorText, ignoreIsochronError } from '../../../protocol/errors.ts';
import type { HistoryStep, TreeNode } from '../../../protocol/supervisor/verbs.ts';
import { stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import type { VerbReply } from '../../../protocol/verbs.ts';
import type { Arguments } from '../../arguments.ts';
import { type Context, interactiveTimeout } from '../../context.ts';
import { requestKeys } from '../../keyListing.ts';
import { type Output, type Paint, withAllowedColours } from '../../output.ts';
import { lastExitText, nodeActivity, statusColour } from '../../render/cluster.ts';
import { distinctStackLines, stackLines } from '../../render/stackTraces.ts';
import { bytesText, plain } from '../../render/text.ts';
import { renderTree, type TreeItem } from '../../render/tree.ts';
import { formatDuration } from '../../times.ts';
import { historyLines } from './historyLines.ts';
import { fetchJobs, workSectionLines } from './inspectWork.ts';
import { splitKeyedId } from './keyedId.ts';
import { isObject, stateLines } from './stateOutline.ts';

export const run = async (context: Context, args: Arguments<'inspect'>): Promise<undefined> => {
  const connection = await connectTarget(context);
  const { id: text, key } = args.key === undefined ? await splitKeyedId(connection, args.id) : args;
  const address =
    key === undefined
      ? await resolveAddress(connection, text)
      : await resolveKeyedAddress(connection, text, context.output);
  if (address.isBare) await inspectNode(context.output, connection, address);
  else await inspectActor(context, connection, address, key);
};

// ── A node ──────────────────────────────────────────────────────────────────

const inspectNode = async (output: Output, connection: Connection, address: ActorAddress): Promise<void> => {
  const { id } = address;
  const nodeTree = await fetchNodeTree(connection, id);
  const root = await fetchProcessNode(connection, address, nodeTree);
  const processNode = connection.isApplication ? asApplicationRoot(root) : root;
  const tree = nodeTree ?? processNode;
  const extraFields = await fetchNodeFields(connection, id, nodeTree);
  output.result({ unit: { ...processNode, ...extraFields, children: [] }, tree: nodeTree ?? null }, (paint) => {
    const actors = renderTree({ ...toTreeItem(tree), label: id }, (branch) => paint('dim', branch), output.width).slice(
      1,
    );
    return [
      ...statusLines(processNode, paint),
      ...(actors.length === 0 ? [] : [heading('actors', paint), ...actors]),
    ].join('\n');
  });
};

/** Returns the `role` and `activity` fields, as `ps` reports them. */
const fetchNodeFields = async ({ bus, isApplication, nodes }: Connection, name: string, tree: TreeNode | undefined) => {
  if (isApplication) return { role: applicationRootName, activity: '' };
  const role = nodes.find((node) => node.name === name)?.role ?? null;
  if (tree === undefined) return { role, activity: '' };
  // The epoch only adds detail to the activity, so a failed request is ignored.
  const reply = await askVerb(bus, name, 'epoch.get', {}, interactiveTimeout).catch(ignoreIsochronError);
  return { role, activity: nodeActivity({ name, tree, process: undefined, epoch: reply && { ...reply, atMs: 0 } }) };
};

/** Returns the node's supervision tree, or undefined if the node does not respond. */
const fetchNodeTree = async ({ bus, nodes }: Connection, id: string): Promise<TreeNode | undefined> => {
  if (!nodes.some(({ name }) => name === id)) return undefined;
  return askVerb(bus, id, 'supervisor.tree', { usage: true }, interactiveTimeout).catch(ignoreIsochronError);
};

/** Returns the node's entry in the `host` tree, or the node's own root if it runs without a `host`. */
const fetchProcessNode = async (
  connection: Connection,
  address: ActorAddress,
  nodeTree: TreeNode | undefined,
): Promise<TreeNode> => {
  try {
    const processNode = findInTree(
      await requestForActor(connection, address, 'supervisor.tree', { usage: true }, interactiveTimeout),
      address.id,
    );
    if (processNode !== undefined) return processNode;
  } catch (error) {
    // If `host` is absent or fails to reply, the node's own tree is enough.
    if (nodeTree === undefined) throw error;
  }
  if (nodeTree !== undefined) return nodeTree;
  const names = connection.nodes.map(({ name }) => name);
  throw (await suggestActorId(connection, address.id)) ?? new UnknownIdError(address.id, names);
};

const toTreeItem = ({ id, status, state, children }: TreeNode): TreeItem => ({
  label: [id.slice(id.lastIndexOf('/') + 1), status, state]
    .filter((text) => text !== '')
    .map(plain)
    .join('  '),
  children: children.map(toTreeItem),
});

// ── An actor ────────────────────────────────────────────────────────────────

const inspectActor = async (
  context: Context,
  connection: OperatorConnection,
  address: ActorAddress,
  key: string | undefined,
): Promise<void> => {
  const { output } = context;
  const { id } = address;
  const request = { usage: true, stackOf: id };
  const tree = await requestForActor(connection, address, 'supervisor.tree', request, interactiveTimeout);
  const actor = findInTree(tree, id);
  if (actor === undefined) throw unknownIdError(tree, id);
  // A stopped actor has no snapshot or statechart, and a set of keyed actors has no single state.
  // A pool without durable jobs has neither.
  const hasMachine = actor.status === 'running' && (actor.isPool !== true || actor.hasKeys === true);
  const isKeyed = hasMachine && key === undefined && actor.hasKeys === true;
  const keysPage = isKeyed ? await requestKeys(context, connection, address, { limit: 1 }) : undefined;
  const hasState = hasMachine && keysPage === undefined;
  const snapshot = hasState ? await fetchSnapshot(connection, address, key) : null;
  const history = keysPage === undefined ? await fetchHistory(output, connection, address, key) : [];
  const storesDeadLetters = hasMachine && (actor.hasKeys === true || actor.isSingleton === true);
  const deadLetters = storesDeadLetters ? await fetchDeadLetters(output, connection, address, key) : undefined;
  const definition = hasMachine
    ? await requestForActor(connection, address, 'actor.definition', { id }, interactiveTimeout)
    : null;
  const { children, ...actorFields } = actor;
  const jobs = isKeyed && actor.isPool ? await fetchJobs(context, connection, address) : undefined;
  const commandOf = (words: string[]): string => commandOn(context, connection, words);
  const work = { id, key, pending: snapshot?.pending, jobs, nowMs: tree.nowMs ?? context.clock.now(), commandOf };
  const document = {
    unit: { ...actorFields, role: null, activity: actor.state, children: children.map((child) => child.id) },
    ...(key !== undefined && { key }),
    snapshot,
    definition: definition?.definition ?? null,
    ...(jobs && { jobs }),
    ...(history.length > 0 && { history }),
    ...(deadLetters && { deadLetters }),
  };
  output.result(document, (paint) =>
    [
      ...(key !== undefined && snapshot !== null ? keyLines(key, snapshot, paint) : statusLines(actor, paint, key)),
      ...(keysPage === undefined
        ? []
        : [labelledLine('keys', `${keysPage.total}; list them with: ${commandOf(['ps', '--keyed', id])}`)]),
      ...(snapshot === null ? [] : snapshotLines(snapshot, paint)),
      ...workSectionLines(work, paint),
      ...(snapshot === null ? [] : contextLines(snapshot.context, output, paint)),
      ...(snapshot !== null && actor.actor === 'keyRotation' ? keySourceLines(snapshot.context) : []),
      ...(deadLetters === undefined
        ? []
        : deadLetterLines(
            deadLetters,
            commandOf(['dead-letters', id, ...(key === undefined ? ['--kept'] : ['--key', key])]),
            paint,
          )),
      ...(history.length === 0 ? [] : [heading('history', paint), ...historyLines(history, key !== undefined, paint)]),
      ...(definition === null
        ? []
        : [heading('statechart', paint), ...stateLines(definition.definition, snapshot?.value, paint, output.width)]),
    ].join('\n'),
  );
};

/** Reads the state without activating a keyed actor. @throws `NO_STATE` for a key without a stored state */
const fetchSnapshot = (connection: Connection, address: ActorAddress, key: string | undefined) =>
  requestForActor(
    connection,
    address,
    'actor.snapshot',
    { id: address.id, ...(key !== undefined && { key, wakes: false }) },
    interactiveTimeout,
  );

/** A long history is stored in many segments, so reading it gets a longer timeout. */
const historyRequestOptions = { timeoutMs: 10_000 };

/** Returns the history of a keyed actor. */
const fetchHistory = async (
  output: Output,
  connection: Connection,
  address: ActorAddress,
  key: string | undefined,
): Promise<readonly HistoryStep[]> => {
  try {
    const history = await requestForActor(
      connection,
      address,
      'actor.history',
      { id: address.id, key },
      historyRequestOptions,
    );
    return history.steps ?? [];
  } catch (error) {
    // The history is optional, and the rest is still worth showing.
    if (error instanceof AskTimeoutError) output.warn(`the history could not be read: ${error.message}`);
    return [];
  }
};

const deadLettersMax = 20;

/** Returns the oldest stored dead letters, or undefined if there are none. */
const fetchDeadLetters = async (
  output: Output,
  connection: Connection,
  address: ActorAddress,
  key: string | undefined,
): Promise<VerbReply<'actor.letters'> | undefined> => {
  try {
    const request = { id: address.id, key, limit: deadLettersMax };
    const page = await requestForActor(connection, address, 'actor.letters', request, historyRequestOptions);
    return page.total === 0 ? undefined : page;
  } catch (error) {
    // The rest is still worth showing.
    output.warn(`the dead letters could not be read: ${errorText(error)}`);
    return undefined;
  }
};

const deadLetterLines = (
  { total, letters }: VerbReply<'actor.letters'>,
  listCommand: string,
  paint: Paint,
): readonly string[] => [
  heading('dead letters', paint),
  `${total} stored; list them with: ${plain(listCommand)}`,
  ...distinctStackLines(letters, ({ number }) => `#${number}`, paint),
];

/**
 * Explains the `channel`, `reason` and `entropy` fields of `keyRotation`, whose normal values could be mistaken for
 * faults.
 */
const keySourceLines = (context: unknown): readonly string[] => {
  if (!isObject(context) || context.channel !== 'test') return [];
  const cause =
    context.reason === 'NO_WINDOW'
      ? 'No radio measurements are available (NO_WINDOW), which is normal for a node without a radio.'
      : 'The reason field says why the radio measurements were not used; see docs/hardware-reference.md.';
  return ['', "Keys are derived from the link secret only (channel: 'test'), so no entropy is estimated.", cause];
};

const heading = (text: string, paint: Paint): string => `\n${paint('bold', text)}`;

const labelWidth = 10;

const labelledLine = (label: string, text: string): string => `${label.padEnd(labelWidth)}${text}`;

const statusLines = (child: TreeNode, paint: Paint, key?: string): readonly string[] => {
  const { id, actor, status, state, restarts, incarnation, uptimeMs, pid, mailbox, isolation, usage } = child;
  const lastExit = lastExitText(child);
  const uptimeText = status === 'running' ? ` for ${formatDuration(uptimeMs)}` : '';
  return [
    paint('bold', plain(id)),
    labelledLine('actor', plain(actor)),
    ...(key === undefined ? [] : [labelledLine('key', plain(key))]),
    labelledLine('status', `${paint(statusColour(status), status)}${uptimeText}`),
    ...(state === '' ? [] : [labelledLine('state', plain(state))]),
    labelledLine('restarts', `${restarts} (incarnation ${incarnation})`),
    ...(lastExit === undefined ? [] : [labelledLine('last exit', plain(lastExit))]),
    ...(child.lastExit?.stack === undefined ? [] : stackLines(child.lastExit.stack, ' '.repeat(labelWidth))),
    labelledLine('isolation', pid === null ? isolation : `${isolation}, pid ${pid}`),
    labelledLine('mailbox', String(mailbox)),
    ...(usage === undefined
      ? []
      : [labelledLine('memory', bytesText(usage.memoryBytes)), labelledLine('CPU time', formatDuration(usage.cpuMs))]),
  ];
};

/** Maximum depth of a printed context. It is sufficient for all built-in actors. */
const depthMax = 6;
const arrayItemsMax = 50;
const textCharsMax = 100;

/** The uptime and the restarts of a keyed definition say nothing about one of its actors. */
const keyLines = (key: string, snapshot: VerbReply<'actor.snapshot'>, paint: Paint): readonly string[] => {
  const { id, actor, value, status = 'active', pending } = snapshot;
  const job = pending?.work?.find(({ kind }) => kind === 'job');
  return [
    paint('bold', plain(id)),
    labelledLine('actor', plain(actor)),
    labelledLine('key', plain(key)),
    ...(job === undefined ? [labelledLine('status', status)] : []),
    labelledLine('state', plain(job?.state ?? stateText(value)) || '-'),
  ];
};

const snapshotLines = (
  { tags, operable: sendableEvents, unreadable: unreadableReason }: VerbReply<'actor.snapshot'>,
  paint: Paint,
): readonly string[] => [
  labelledLine('tags', tags.length === 0 ? '-' : tags.map(plain).join(', ')),
  labelledLine('accepts', sendableEvents.length === 0 ? 'no external events' : sendableEvents.map(plain).join(', ')),
  ...(unreadableReason === undefined
    ? []
    : [labelledLine('problem', paint('yellow', `unreadable: ${plain(unreadableReason)}`))]),
];

const contextLines = (context: unknown, output: Output, paint: Paint): readonly string[] => [
  heading('context', paint),
  withAllowedColours(
    inspect(context, {
      depth: depthMax,
      maxArrayLength: arrayItemsMax,
      maxStringLength: textCharsMax,
      breakLength: Math.max(40, output.columns),
      // `paint` returns its text unchanged when colours are disabled.
      colors: paint('dim', 'x') !== 'x',
      sorted: false,
    }),
  ),
];
