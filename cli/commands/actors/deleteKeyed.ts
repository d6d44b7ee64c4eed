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

/** The application retries a deletion for 20 seconds during a failover. */
const deleteRequestOptions = { timeoutMs: 30_000 };

export const deleteKeyedActor = async (context: Context, args: Arguments<'stop'>): Promise<ExitCode> => {
  const { key } = args;
  const [name, ...otherNames] = args.ids;
  if (!args.delete)
    throw new UsageError(
      'a keyed actor cannot be stopped, because its next event activates it; to delete it, add --delete',
    );
  if (key === undefined || name === undefined || otherNames.length > 0)
    throw new UsageError('--delete needs one keyed actor and its key, as in: isochron stop order --key A-17 --delete');
  const connection = await connectTarget(context);
  const address = await resolveUnambiguousKeyedAddress(connection, name);
  const { id } = address;
  const actor = `${id} (key ${key})`;
  const risk = `the state, history and dead letters of ${actor} would be deleted permanently`;
  if (!(await confirmRisk(context, risk, `Permanently delete ${actor}?`))) return exitCodes.failure;
  const request = { id, key, by: callerName() };
  const { deleted } = await requestForActor(connection, address, 'actor.delete', request, deleteRequestOptions);
  if (!deleted) throw new NoStateError(id, key);
  context.output.confirmation({ id, key, action: 'delete', done: true }, () => `deleted ${actor}`);
  return exitCodes.ok;
};
