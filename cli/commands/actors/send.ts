/**
 * `isochron send <id> <EVENT>` sends an event, with a payload from the command line, a file or stdin. The actor must
 * list the event as `operable`, which allows operators to send it.
 */
import {
  type ActorAddress,
  type Connection,
  findInTree,
  requestForActor,
  resolveAddress,
  suggestActorId,
} from '../../../cluster/actorRouting.ts';
import { callerName, connectTarget } from '../../../cluster/connect.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { readInput } from '../../../cluster/files/read.ts';
import { resolveKeyedAddress } from '../../../cluster/keyedRouting.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { reportText } from '../../../protocol/supervisor/reportText.ts';
import { stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import type { VerbReply } from '../../../protocol/verbs.ts';
import type { Arguments } from '../../arguments.ts';
import { confirm } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { parseJsonOption } from '../../manifest/values.ts';
import { withoutStackTrace } from '../../render/stackTraces.ts';
import { plain } from '../../render/text.ts';

type Preview = VerbReply<'actor.preview'>;

/** The payload limit, which is the default maximum size of a NATS message. */
const dataBytesMax = 1_048_576;

/** How long to wait for a busy actor. It leaves time for the reply within the request's timeout. */
const waitMs = 3_500;

export const run = async (context: Context, args: Arguments<'send'>): Promise<ExitCode | undefined> => {
  const { id: text, event: type, key } = args;
  const event = { ...(await readEventData(context, args.data)), type };
  const connection = await connectTarget(context);
  const address =
    key === undefined
      ? await resolveAddress(connection, text)
      : await resolveKeyedAddress(connection, text, context.output);
  const { id } = address;
  if (address.isBare) throw await notAnActorError(connection, id);
  if (args.dryRun) {
    if (key !== undefined) await rejectKeyedDryRun(connection, address);
    return preview(context, connection, address, event);
  }
  const mayAsk = key !== undefined && context.stdin.isTTY === true && !context.globals.yes;
  if (
    mayAsk &&
    (await wouldCreate(connection, address, key)) &&
    !(await confirm(context, `${id} has no actor with the key '${key}'. Create it?`))
  ) {
    context.output.message('cancelled; nothing was sent');
    return exitCodes.failure;
  }
  const reply = await requestForActor(connection, address, 'actor.send', { id, key, event, waitMs, by: callerName() });
  const recipient = key === undefined ? id : `${id} (key ${key})`;
  const outcome = reply.report === undefined ? 'its effect was not reported' : reportText(reply.report);
  const hasNoEffect = reply.ignored === true || reply.report?.effect === 'failed';
  const summary = hasNoEffect ? `${recipient} did not accept ${type}` : `sent ${type} to ${recipient}`;
  context.output.result({ id, ...(key !== undefined && { key }), event, ...reply }, (paint) => {
    const text = plain(`${reply.created ? 'created a new actor, and ' : ''}${summary}: ${withoutStackTrace(outcome)}`);
    return hasNoEffect ? paint('yellow', text) : text;
  });
  return hasNoEffect ? exitCodes.inactive : exitCodes.ok;
};

/** An operator cannot create a job. Any failure other than a missing state is left to the event itself to report. */
const wouldCreate = async (connection: Connection, address: ActorAddress, key: string): Promise<boolean> => {
  const { id } = address;
  const isUnknown = await requestForActor(connection, address, 'actor.snapshot', { id, key, wakes: false }).then(
    () => false,
    (error: unknown) => error instanceof IsochronError && error.code === 'NO_STATE',
  );
  return isUnknown && !findInTree(await requestForActor(connection, address, 'supervisor.tree', {}), id)?.isPool;
};

const notAnActorError = async (connection: Connection, id: string): Promise<UsageError> => {
  if (connection.isApplication)
    return new UsageError(`send needs an actor, not the whole process '${id}'; list the actors with: isochron tree`);
  const suggestion = await suggestActorId(connection, id);
  return new UsageError(suggestion?.message ?? `send needs an actor, such as ${id}/election, not a whole node`);
};

/**
 * Rejects `--dry-run` for keyed actors, which `actor.preview` does not support. Any other actor has no keys.
 * @throws UsageError if the actor exists
 */
const rejectKeyedDryRun = async (connection: Connection, address: ActorAddress): Promise<void> => {
  const tree = await requestForActor(connection, address, 'supervisor.tree', {});
  const actor = findInTree(tree, address.id);
  if (actor?.hasKeys)
    throw new UsageError(
      '--dry-run does not support keyed actors, and nothing was sent; to see the current state, use isochron inspect with --key',
    );
  if (actor !== undefined) throw new UsageError('--key cannot be used with --dry-run');
};

/** Shows what the event would do. Any event can be previewed, even one that is not operable. */
const preview = async (
  { output }: Context,
  connection: Connection,
  address: ActorAddress,
  event: { readonly type: string },
): Promise<undefined> => {
  const { id } = address;
  const reply = await requestForActor(connection, address, 'actor.preview', { id, event });
  output.result({ id, event, ...reply }, () => previewText(id, plain(event.type), reply));
};

const previewText = (id: string, type: string, { value, status, changed, actions }: Preview): string => {
  if (!changed) return `${id} would ignore ${type}`;
  const finalStateSuffix = status === 'done' ? ' and finish' : '';
  const actionsText =
    actions.length === 0 ? '' : `; it would run ${actions.map((action) => plain(action.type)).join(', ')}`;
  return `${type} would move ${id} to '${plain(stateText(value))}'${finalStateSuffix}${actionsText}`;
};

const readEventData = async (
  context: Context,
  data: string | undefined,
): Promise<Readonly<Record<string, unknown>>> => {
  if (data === undefined) return {};
  const fields = await readJsonObject(context, data);
  if ('type' in fields)
    throw new UsageError("--data must not contain a 'type' field, because the <event> argument sets it");
  return fields;
};

/** Reads a JSON object from the command line, a file (`@file`) or stdin (`-`). */
export const readJsonObject = async (context: Context, data: string): Promise<Readonly<Record<string, unknown>>> => {
  const isFileOrStdin = data === '-' || data.startsWith('@');
  const { source, text } = isFileOrStdin
    ? await readInput(context, data.replace(/^@/, ''), dataBytesMax)
    : { source: '--data', text: data };
  const parsed = parseJsonOption(source, text);
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) {
    throw new UsageError(`${source}: expected a JSON object such as {"reason":"test"}`);
  }
  return { ...parsed };
};
