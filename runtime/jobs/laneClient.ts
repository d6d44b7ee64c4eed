/** Carries out the commands for one lane, whichever process owns it. */
import { IsochronError } from '../../protocol/errors.ts';
import type { LaneCommand, LaneStatus } from '../core/definition/job.ts';
import { UnitStateError } from '../core/errors.ts';
import { isHandled } from '../core/messaging/envelope.ts';
import { parseLaneKey } from '../durable/keyed/laneKeys.ts';
import { checkOptions } from '../options/check.ts';
import { DefinitionError } from '../options/definitionError.ts';
import { optionTable } from '../options/table.ts';
import type { JobClientOptions } from './jobClient.ts';

/** The lane's record. */
interface LaneTarget extends JobClientOptions {
  readonly cancel: (key: string) => Promise<boolean>;
}

export const orderedConcurrencyMessage = 'cannot be combined with `ordered`, which runs one job of a lane at a time';
const earlierOwnerText = 'is owned by a process of release 0.10, which has no lanes';

export const runLaneCommand = async (target: LaneTarget, command: LaneCommand): Promise<unknown> => {
  const { id, actors, token, key, localJobs } = target;
  if (command.type === 'status') return readStatus(target);
  if (command.type === 'cancelAll') return cancelAll(target, command.after, command.isOnePage);
  if (command.type === 'setLimits') {
    checkOptions('setLimits', { limits: command.limits }, optionTable.setLimits);
    if (localJobs.lanes.ordered === true && command.limits.concurrency !== undefined)
      throw new DefinitionError(localJobs.poolId, 'limits.concurrency', orderedConcurrencyMessage);
  }
  // A call from a thread or process adds a signal to the command, which cannot be sent.
  const event = command.type === 'setLimits' ? { type: command.type, limits: command.limits } : { type: command.type };
  const outcome = await actors.post(token, key, event);
  if (isHandled(outcome)) return undefined;
  const reason = outcome.type === 'ignored' ? earlierOwnerText : `has not confirmed the change (${outcome.reason})`;
  throw new UnitStateError(id, reason);
};

const readStatus = async ({ id, actors, token, key }: LaneTarget): Promise<LaneStatus> => {
  const status = (await actors.lookAt(token, key)).context as LaneStatus;
  if (status.isPaused === undefined) throw new UnitStateError(id, earlierOwnerText);
  return status;
};

/**
 * Without a pause, each cancellation would let the lane's next job start. The jobs are listed from the store, because
 * the owner does not keep delayed jobs in memory.
 */
const cancelAll = async (target: LaneTarget, start: string | undefined, isOnePage = false) => {
  const { actors, key, cancel } = target;
  const lane = parseLaneKey(key)?.lane;
  let cancelled = 0;
  const requirePause = async (): Promise<void> => {
    if ((await readStatus(target)).isPaused) return;
    const reason = cancelled === 0 ? 'must be paused first' : `was resumed after ${cancelled} jobs had been cancelled`;
    throw new IsochronError('LANE_NOT_PAUSED', 409, `the lane '${lane}' ${reason}`, { details: { cancelled } });
  };
  await requirePause();
  for (let after = start; ; ) {
    const page = await actors.reading.keys({ state: 'working', lane, after });
    cancelled += (await Promise.all(page.actors.map((job) => cancel(job.key)))).filter(Boolean).length;
    await requirePause();
    if (page.next === undefined) return { cancelled };
    if (isOnePage) return { cancelled, next: page.next };
    after = page.next;
  }
};
