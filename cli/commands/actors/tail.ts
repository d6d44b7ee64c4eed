/**
 * `isochron tail [subject]` streams broadcasts or actor events, one per line. In a NATS subject, `say` marks a
 * broadcast, `tell` a message to one node, `ask` a request, and `live` an actor's event stream. A topic consists of a
 * concern (a feature area) and a message name.
 */

import type { BusMessage } from '../../../bus/bus.ts';
import { type ClusterObserver, connectObserver } from '../../../cluster/connect.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { type LiveTarget, watchActors } from '../../../cluster/logs/liveStream.ts';
import { isApplication, rejectApplication, targetOf } from '../../../cluster/target.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { events } from '../../../protocol/events.ts';
import { isName } from '../../../protocol/roles.ts';
import { topics } from '../../../protocol/topics.ts';
import { decodeMessage } from '../../../protocol/wire.ts';
import { deferred } from '../../../timing/promises.ts';
import { eventText } from '../../../visualizer/chart/wording.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { clip, plain } from '../../render/text.ts';
import { waitForAbort } from '../../terminal.ts';
import { timeText } from '../../times.ts';

export const run = async (context: Context, args: Arguments<'tail'>): Promise<undefined> => {
  const { subject } = args;
  const selection = parseTailSubject(subject);
  const target = await targetOf(context);
  if (isApplication(target) && subject !== undefined && selection.mode === 'say') {
    const isPublished = target.kind === 'nats' && selection.topics.some((topic) => topic.startsWith('event.actor'));
    if (!isPublished)
      await rejectApplication(context, target, `tail ${subject}`, 'to follow its actors, omit the subject');
  }
  const observer = await connectObserver({ ...context, target });
  context.output.beginStream();
  const printer = new LinePrinter(context, args.count);
  reportConnectionStatus(context, observer);
  if (selection.mode === 'live') await tailActorEvents(context, observer, selection, printer);
  else if (isApplication(target) && subject === undefined)
    await Promise.all(
      observer.connection.nodes.map(({ name }) =>
        tailActorEvents(context, observer, { node: name, actor: undefined }, printer),
      ),
    );
  else await tailBroadcasts(observer, selection, printer);
  await Promise.race([printer.finished, waitForAbort(context.signal)]);
};

// ── Parsing the subject ─────────────────────────────────────────────────────

/**
 * Parses `say.<from>.<concern>.<message>` (with NATS wildcards), `<concern>`, `<concern>.<message>`,
 * `live.<node>[.<actor>]`, or an id such as `validator-1/election`. The prefix `iso.v1.<cluster>.` is optional.
 * @throws UsageError, or `NOT_AUDIBLE` for messages addressed to a single node
 */
export const parseTailSubject = (subject = 'say'): BroadcastTarget | (LiveTarget & { readonly mode: 'live' }) => {
  const tokens = subject.replace(/^iso\.v1\.[^.]+\./, '').split('.');
  const [mode = '', ...rest] = tokens;
  switch (mode) {
    case 'say':
      return parseBroadcastTarget(rest, subject);
    case 'live':
      return parseLiveTarget(rest, subject);
    case 'tell':
    case 'ask':
      throw unicastSubjectError(mode);
    default:
      if (subject.includes('/')) return parseLiveTarget(subject.split('/'), subject);
      return parseBroadcastTarget(['*', ...tokens], subject);
  }
};

interface BroadcastTarget {
  readonly mode: 'say';
  /** The sending node, or undefined for all nodes. */
  readonly from: string | undefined;
  /** At least one topic of the form `<concern>.<message>`. */
  readonly topics: readonly string[];
}

const broadcastTopics: readonly string[] = Object.entries(topics)
  .filter(([, { mode }]) => mode === 'say')
  .map(([topic]) => topic);

const parseBroadcastTarget = (
  [from, concern, message, ...extraTokens]: readonly string[],
  subject: string,
): BroadcastTarget => {
  if (extraTokens.length > 0 || (!isWildcard(from) && !isName(from ?? ''))) throw badSubjectError(subject);
  // The JSON events repeat what the binary broadcasts say, so a wildcard omits them.
  const matchingTopics = (concern === 'event' ? Object.keys(events) : broadcastTopics).filter((topic) => {
    const [topicPrefix, topicMessageName] = topic.split('.');
    return (isWildcard(concern) || concern === topicPrefix) && (isWildcard(message) || message === topicMessageName);
  });
  if (matchingTopics.length === 0) throw badSubjectError(subject);
  return { mode: 'say', from: isWildcard(from) ? undefined : from, topics: matchingTopics };
};

const parseLiveTarget = (
  [node, ...path]: readonly string[],
  subject: string,
): LiveTarget & { readonly mode: 'live' } => {
  if (node === undefined || !isName(node)) throw badSubjectError(subject);
  const actor = path.filter((token) => !isWildcard(token)).join('/');
  return { mode: 'live', node, actor: actor === '' ? undefined : actor };
};

const isWildcard = (token: string | undefined): boolean => token === undefined || token === '*' || token === '>';

const badSubjectError = (subject: string): UsageError =>
  new UsageError(
    `cannot subscribe to '${subject}': expected event, say, ${broadcastTopics.join(', ')}, live.<node> or live.<node>.<actor>`,
  );

const unicastSubjectError = (mode: string): IsochronError => {
  const reason =
    "messages reach only the node they are sent to; tail supports only broadcasts ('say') and actor events ('live')";
  return new IsochronError('NOT_AUDIBLE', 403, `'${mode}' ${reason}`);
};

// ── Lines ───────────────────────────────────────────────────────────────────

/** Prints up to `--count` lines. */
class LinePrinter {
  readonly context: Context;
  readonly #completion = deferred<void>();
  /** Resolves after the last line. */
  readonly finished = this.#completion.promise;
  #remainingLines: number;

  constructor(context: Context, linesMax: number | undefined) {
    this.context = context;
    this.#remainingLines = linesMax ?? Number.POSITIVE_INFINITY;
  }

  print(document: unknown, text: () => string): void {
    if (this.#remainingLines <= 0) return;
    this.context.output.result(document, text);
    this.#remainingLines--;
    if (this.#remainingLines <= 0) this.#completion.resolve();
  }
}

const reportConnectionStatus = ({ output, onExit }: Context, { connection }: ClusterObserver): void => {
  const unsubscribe = connection.bus.onStatus((status) => {
    if (status.type === 'reconnecting') output.warn('the NATS server is unreachable; reconnecting');
    if (status.type === 'connected') output.message('reconnected to the NATS server');
    if (status.type === 'slowConsumer')
      output.warn(`messages are arriving faster than they can be printed: ${status.pending} are queued`);
  });
  // The listener is removed first, so that closing the connection on exit prints nothing.
  onExit(unsubscribe);
};

// ── Broadcasts ──────────────────────────────────────────────────────────────

const tailBroadcasts = async (
  { connection, gatherer }: ClusterObserver,
  target: BroadcastTarget,
  printer: LinePrinter,
): Promise<void> => {
  const members = connection.isApplication ? [] : await gatherer.members();
  const names = new Map(members.flatMap(({ mac, name }) => (mac === undefined ? [] : [[mac, name] as const])));
  for (const topic of target.topics) {
    connection.bus.hear(topic, (message) => {
      if (target.from === undefined || target.from === message.from)
        printBroadcast(printer, message, (mac) => names.get(mac));
    });
  }
  await connection.bus.flush();
};

const printBroadcast = (printer: LinePrinter, message: BusMessage, findNodeName: NodeNameLookup): void => {
  const { from, topic, format } = message;
  const atMs = printer.context.clock.now();
  const { paint } = printer.context.output;
  const content = decodeContent(message);
  const prefix = `${paint('dim', timeText(atMs))} ${paint('cyan', from)} ${paint('bold', topic)}`;
  if (content.error !== undefined) {
    const { code, message: reason } = content.error;
    printer.print(
      { atMs, mode: 'say', from, topic, format, error: content.error },
      () => `${prefix} ${paint('red', `${code}: ${plain(reason)}`)}`,
    );
    return;
  }
  printer.print(
    { atMs, mode: 'say', from, topic, format, message: content.json },
    () => `${prefix} ${fieldsText(content.value, findNodeName)}`,
  );
};

type DecodedContent =
  | { readonly value: unknown; readonly json: unknown; readonly error?: undefined }
  | { readonly error: { readonly code: string; readonly message: string } };

/**
 * Decodes a message. A decoding error is returned instead of thrown, because it may be what the user is looking for.
 */
const decodeContent = ({ payload }: BusMessage): DecodedContent => {
  if (!(payload instanceof Uint8Array)) return { value: payload, json: payload };
  try {
    const message = decodeMessage(payload);
    return { value: message, json: messageJson(message) };
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    return { error: { code: error.code, message: error.message } };
  }
};

// ── Actor events ────────────────────────────────────────────────────────────

const tailActorEvents = async (
  context: Context,
  { connection }: ClusterObserver,
  target: LiveTarget,
  printer: LinePrinter,
): Promise<void> => {
  const { output } = context;
  const { paint } = output;
  await watchActors(connection, context, target, ({ id, atMs, type, event, state, envelope }) => {
    const text = () => {
      const cause =
        event === undefined
          ? paint('bold', type.replace('@xstate.actor', 'snapshot'))
          : `${paint('bold', plain(eventText(event)))} ${fieldsText(event)}`;
      const stateSuffix = state === undefined ? '' : ` ${paint('green', `→ ${plain(state)}`)}`;
      return `${paint('dim', timeText(atMs))} ${paint('cyan', plain(id))} ${cause.trimEnd()}${stateSuffix}`;
    };
    // Text output skips XState's event records, because the following snapshot record includes the same event.
    if (output.json || type !== '@xstate.event') printer.print(envelope, text);
  });
};

// ── Messages as text ────────────────────────────────────────────────────────

/** Returns the name of the node with this MAC (twelve hex digits), or undefined if there is none. */
type NodeNameLookup = (mac: string) => string | undefined;

/** Converts a decoded radio message to JSON, omitting its raw bytes. */
export const messageJson = (value: unknown): unknown => {
  if (value instanceof Uint8Array) return toHex(value);
  if (Array.isArray(value)) return value.map(messageJson);
  if (typeof value !== 'object' || value === null) return value;
  const entries = Object.entries(value).filter(([name]) => name !== 'bytes');
  return Object.fromEntries(entries.map(([name, fieldValue]) => [name, messageJson(fieldValue)]));
};

/** Formats an object as `epoch=5 term=513 clusterHead=validator-2 …`. Nested objects are shown as JSON. */
export const fieldsText = (value: unknown, findNodeName: NodeNameLookup = () => undefined): string => {
  if (typeof value !== 'object' || value === null) return clippedValue(value);
  return Object.entries(value)
    .filter(([name, fieldValue]) => !hiddenFields.has(name) && fieldValue !== undefined)
    .map(([name, fieldValue]) => `${plain(name)}=${fieldText(name, fieldValue, findNodeName)}`)
    .join(' ');
};

const fieldText = (name: string, value: unknown, findNodeName: NodeNameLookup): string => {
  if (value instanceof Uint8Array)
    return (value.length === macBytes ? findNodeName(toHex(value)) : undefined) ?? clippedValue(toHex(value));
  // A whole configuration is too long for one line, so only its version is shown.
  if (name === 'featureConfig') return `v${String((value as { version?: unknown }).version)}`;
  return clippedValue(typeof value === 'object' ? JSON.stringify(messageJson(value)) : value);
};

const clippedValue = (value: unknown): string => clip(plain(String(value)), valueWidthMax);

const macBytes = 6;
/** Maximum width of a field value, in columns. */
const valueWidthMax = 60;

/** Fields that every message has and that would only clutter the output. */
const hiddenFields: ReadonlySet<string> = new Set(['type', 'bytes', 'signature']);
