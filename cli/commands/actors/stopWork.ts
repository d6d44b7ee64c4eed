/** `isochron stop <pool> --key <job>` cancels a durable job, and `isochron stop <id> --task <task>` interrupts a task. */
import { findInTree, requestForActor, resolveAddress, unknownIdError } from '../../../cluster/actorRouting.ts';
import { callerName, connectTarget } from '../../../cluster/connect.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { resolveUnambiguousKeyedAddress } from '../../../cluster/keyedRouting.ts';
import { stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import { interruptionText } from '../../../protocol/supervisor/workText.ts';
import { UnitStateError } from '../../../runtime/core/errors.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { plain } from '../../render/text.ts';

/** The application retries for 20 seconds during a failover. */
const requestOptions = { timeoutMs: 30_000 };

export const stopWork = async (context: Context, { ids, key, task }: Arguments<'stop'>): Promise<ExitCode> => {
  const [name, ...otherNames] = ids;
  if (name === undefined || otherNames.length > 0)
    throw new UsageError('--key and --task need exactly one actor or job pool');
  const connection = await connectTarget(context);
  const address = await (key === undefined ? resolveAddress : resolveUnambiguousKeyedAddress)(connection, name);
  const { id } = address;
  const request = { id, key, by: callerName() };
  if (task !== undefined) {
    const reply = await requestForActor(connection, address, 'actor.interrupt', { ...request, task }, requestOptions);
    const actor = key === undefined ? id : `${id} (key ${key})`;
    context.output.confirmation({ id, key, task, action: 'interrupt', ...reply }, () =>
      plain(`interrupted the task ${task} of ${actor}: ${interruptionText(reply)}`),
    );
    return exitCodes.ok;
  }
  const tree = await requestForActor(connection, address, 'supervisor.tree', {});
  const child = findInTree(tree, id);
  if (child === undefined) throw unknownIdError(tree, id);
  if (child.isPool !== true)
    throw new UsageError(
      'a keyed actor cannot be stopped, because its next event activates it; to delete it, add --delete, and to interrupt one of its tasks, add --task',
    );
  const { value } = await requestForActor(connection, address, 'actor.snapshot', { id, key, wakes: false });
  if (value !== 'working')
    throw new UnitStateError(id, `cannot cancel the job '${key}', which has already ended (${stateText(value)})`);
  await requestForActor(connection, address, 'actor.send', { ...request, event: { type: 'cancel' } }, requestOptions);
  context.output.confirmation({ id, key, action: 'cancel', done: true }, () =>
    plain(`cancelled the job ${key} of ${id}`),
  );
  return exitCodes.ok;
};
