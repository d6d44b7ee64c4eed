/** `isochron stop <id> --key <key> --delete` permanently deletes one keyed actor. */
import { requestForActor } from '../../../cluster/actorRouting.ts';
import { callerName, connectTarget } from '../../../cluster/connect.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { resolveUnambiguousKeyedAddress } from '../../../cluster/keyedRouting.ts';
import { NoStateError } from '../../../runtime/core/errors.ts';
import type { Arguments } from '../../arguments.ts';
import { confirmRisk } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { formatCount } from '../../render/text.ts';

/** The application retries a deletion for 20 seconds during a failover. */
const deleteRequestOptions = { timeoutMs: 30_000 };

export const deleteKeyedActor = async (context: Context, args: Arguments<'stop'>): Promise<ExitCode> => {
  const { key } = args;
  const [name, ...otherNames] = args.ids;
  if (args.task !== undefined) throw new UsageError('--delete and --task cannot be combined');
  if (key === undefined || name === undefined || otherNames.length > 0)
    throw new UsageError('--delete needs one keyed actor and its key, as in: isochron stop order --key A-17 --delete');
  const connection = await connectTarget(context);
  const address = await resolveUnambiguousKeyedAddress(connection, name);
  const { id } = address;
  const actor = `${id} (key ${key})`;
  const risk = `the state, history and dead letters of ${actor} would be deleted permanently`;
  if (!(await confirmRisk(context, risk, `Permanently delete ${actor}?`))) return exitCodes.failure;
  const request = { id, key, by: callerName() };
  const { deleted: hadState, deadLetters } = await requestForActor(
    connection,
    address,
    'actor.delete',
    request,
    deleteRequestOptions,
  );
  if (!hadState && deadLetters === 0) throw new NoStateError(id, key);
  const letters = formatCount(deadLetters, 'dead letter');
  context.output.confirmation({ id, key, action: 'delete', done: true, hadState, deadLetters }, () => {
    if (!hadState) return `deleted ${letters} of ${actor}, which had no state`;
    return deadLetters === 0 ? `deleted ${actor}` : `deleted ${actor} and ${letters}`;
  });
  return exitCodes.ok;
};
