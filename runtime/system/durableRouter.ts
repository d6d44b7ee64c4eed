/** Routes the calls of durable tasks and jobs, so that the start or stop of a receiver is never their outcome. */
import type { AnyEventObject } from 'xstate';
import type { Clock } from '../../timing/clock.ts';
import { markHandled } from '../../timing/promises.ts';
import { DeadlineError } from '../../timing/waiting.ts';
import type { RequestOptions, RequestOutcome } from '../core/definition/replies.ts';
import { copyQueuedEvent } from '../core/messaging/copyEvent.ts';
import type { DurableRouter, PoolFinder } from '../core/messaging/recipient.ts';
import { withRemainingTime } from '../core/messaging/remainingTime.ts';
import type { Child } from '../supervisor/child.ts';
import type { Directory } from '../supervisor/directory.ts';
import type { SiblingWaits } from './siblingWaits.ts';

interface DurableRouterOptions {
  readonly directory: Directory<Child>;
  readonly waits: SiblingWaits;
  readonly clock: Clock;
  readonly pool: PoolFinder;
  readonly isStopping: () => boolean;
}

export const createDurableRouter = ({
  directory,
  waits,
  clock,
  pool,
  isStopping,
}: DurableRouterOptions): DurableRouter => {
  /** A call that the system's stop has cut short gets no outcome, because that stop interrupts its caller too. */
  const unlessInterrupted = <T>(childId: string, failure: T): T | Promise<never> =>
    isStopping() && waits.isUnavailable(childId) ? new Promise(() => {}) : failure;

  const send: DurableRouter['send'] = (id, event, definition) => {
    const childId = directory.hostIdOf(id);
    const sent = waits.mustWait(childId) ? copyQueuedEvent(event) : event;
    const result = waits.whenAvailable(childId, () => directory.send(id, sent, definition));
    if (typeof result === 'boolean') return result;
    return markHandled(result.catch(() => unlessInterrupted(childId, result)));
  };

  const request = async (id: string, event: AnyEventObject, options: RequestOptions = {}): Promise<RequestOutcome> => {
    const childId = directory.hostIdOf(id);
    const getOptions = withRemainingTime(clock, options);
    let isQueued = true;
    const call = (): Promise<RequestOutcome> => {
      isQueued = false;
      return directory.request(id, event, getOptions());
    };
    try {
      const result = await waits.whenAvailable(childId, call, options);
      if (result.outcome !== 'unknown' || !waits.isUnavailable(childId)) return result;
      // Only a request with an id can be repeated safely.
      return options.id === undefined ? unlessInterrupted(childId, result) : request(id, event, getOptions());
    } catch (error) {
      if (isQueued && error instanceof DeadlineError) return { outcome: 'unknown' };
      throw error;
    }
  };

  const expedite = (id: string, depth: number): void => {
    const target = directory.resolve(id)?.keyed;
    target?.actors.expedite?.(target.token, target.key, depth);
  };

  const findUnavailableHost = (id: string): string | undefined =>
    waits.isUnavailable(directory.hostIdOf(id)) ? directory.hostIdOf(id) : undefined;

  return { send, request, pool, expedite, findUnavailableHost };
};
