/** `isochron lane` shows, pauses, resumes and cancels the durable jobs of one lane. */
import { requestForActor } from '../../../cluster/actorRouting.ts';
import { callerName, commandOn, connectTarget } from '../../../cluster/connect.ts';
import { resolveKeyedAddress, resolveUnambiguousKeyedAddress } from '../../../cluster/keyedRouting.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { cancelAllPages, laneLimitsText, laneRequestOptions } from '../../../protocol/supervisor/lanes.ts';
import type { Arguments } from '../../arguments.ts';
import { confirmRisk } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { requestKeys } from '../../keyListing.ts';
import { formatCount, plain } from '../../render/text.ts';

export const run = async (context: Context, { action, pool, lane }: Arguments<'lane'>): Promise<ExitCode> => {
  const { output } = context;
  const connection = await connectTarget(context);
  const resolve = action === 'status' ? resolveKeyedAddress : resolveUnambiguousKeyedAddress;
  const address = await resolve(connection, pool, output);
  const target = { id: address.id, lane };
  const change = { ...target, by: callerName() };
  const status = await requestForActor(connection, address, 'lane.status', target, laneRequestOptions);
  const { waiting, running, isPaused } = status;
  const name = plain(`the lane '${lane}' of ${address.id}`);
  const counts = `${waiting} waiting, ${running} running`;
  const commandFor = (next: string): string => plain(commandOn(context, connection, ['lane', next, address.id, lane]));
  // A pool accepts any name, and a lane may be paused before its first job.
  if (waiting + running === 0 && !isPaused) output.warn(`${name} has no waiting or running jobs; check its spelling`);

  if (action === 'status') {
    const text = `${name} is ${isPaused ? 'paused' : 'not paused'}\njobs    ${counts}\nlimits  ${laneLimitsText(status)}`;
    output.result({ ...target, ...status }, () => text);
  } else if (action === 'cancel-all') {
    if (!isPaused)
      throw new IsochronError('LANE_NOT_PAUSED', 409, `${name} is not paused; first run: ${commandFor('pause')}`);
    const { total } = await requestKeys(context, connection, address, { lane, state: 'working', limit: 1 });
    const jobs = `${formatCount(total, 'unfinished job')} of ${name}`;
    if (!(await confirmRisk(context, `${jobs} would be cancelled`, `Cancel ${jobs}?`))) return exitCodes.failure;
    const cancelled = await cancelAllPages((after) => {
      context.signal.throwIfAborted();
      return requestForActor(connection, address, 'lane.cancelAll', { ...change, after }, laneRequestOptions);
    });
    const text = `cancelled ${formatCount(cancelled, 'job')} in ${name}; resume it with: ${commandFor('resume')}`;
    output.confirmation({ ...target, action, done: true, cancelled }, () => text);
  } else {
    await requestForActor(connection, address, `lane.${action}`, change, laneRequestOptions);
    const pauseText = isPaused ? `${name} was already paused` : `paused ${name}`;
    const resumeText = isPaused ? `resumed ${name}` : `${name} was not paused`;
    const text = `${action === 'pause' ? pauseText : resumeText} (${counts})`;
    output.confirmation({ ...target, action, done: true, wasPaused: isPaused }, () => text);
  }
  return exitCodes.ok;
};
