/** `isochron explain <id…>` shows what would be restarted or stopped if a node or actor crashed now. */

import { requestForActor, resolveAddress } from '../../../cluster/actorRouting.ts';
import { connectTarget } from '../../../cluster/connect.ts';
import { UnsupervisedProcessError, UsageError } from '../../../cluster/errors.ts';
import { isApplication, targetOf } from '../../../cluster/target.ts';
import type { VerbReply } from '../../../protocol/verbs.ts';
import { isUnlimited } from '../../../runtime/supervisor/views.ts';
import type { Arguments } from '../../arguments.ts';
import { type Context, interactiveTimeout } from '../../context.ts';
import type { Paint } from '../../output.ts';
import { formatCount, plain } from '../../render/text.ts';

export const run = async (context: Context, args: Arguments<'explain'>): Promise<undefined> => {
  if (args.ids.includes('host') && !isApplication(await targetOf(context)))
    throw new UsageError("'host' has no supervisor to restart it: if it crashes, the whole cluster stops");
  const connection = await connectTarget(context);
  const addresses = await Promise.all(args.ids.map((id) => resolveAddress(connection, id)));
  const processNames = addresses.flatMap(({ id, isBare }) => (isBare ? [id] : []));
  if (connection.isApplication && processNames.length > 0) throw new UnsupervisedProcessError('explain', processNames);
  const replies = await Promise.all(
    addresses.map((address) =>
      requestForActor(connection, address, 'supervisor.explain', { id: address.id }, interactiveTimeout),
    ),
  );
  for (const [index, reply] of replies.entries())
    context.output.result(reply, (paint) =>
      [...(index === 0 ? [] : ['']), ...explanationLines(reply, paint)].join('\n'),
    );
};

const labelWidth = 11;
const labelledLine = (label: string, text: string): string => `${label.padEnd(labelWidth)}${text}`;
const formatIds = (ids: readonly string[]): string => (ids.length === 0 ? '-' : ids.map(plain).join(', '));

export const explanationLines = (reply: VerbReply<'supervisor.explain'>, paint: Paint): readonly string[] => {
  const { id, restarts, stops, text } = reply;
  return [
    `${paint('bold', plain(id))}  if it crashed now`,
    labelledLine('restarts', formatIds(restarts)),
    labelledLine('stops', formatIds(stops)),
    labelledLine('budget', formatRestartBudget(reply, paint)),
    '',
    plain(text),
  ];
};

const formatRestartBudget = (
  { restarts, escalates, remaining }: VerbReply<'supervisor.explain'>,
  paint: Paint,
): string => {
  if (escalates) return paint('red', 'exhausted: its supervisor would escalate to its own supervisor');
  if (restarts.length === 0) return '-';
  return isUnlimited(remaining)
    ? 'no limit'
    : `${formatCount(remaining, 'restart')} left before its supervisor escalates`;
};
