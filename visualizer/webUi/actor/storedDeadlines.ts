/** Follows the deadlines of a durable actor's timers, which may have started long before the actor was opened. */
import { poll } from '../poll.ts';
import type { ActorDataSource } from '../source.ts';

/** Unix ms, by the type of the delayed event. */
export type Deadlines = ReadonlyMap<string, number>;

const refreshMs = 2_000;

/** Returns a function that stops following. While the actor is unreachable, no deadlines are shown. */
export const followDeadlines = (
  source: ActorDataSource,
  id: string,
  show: (deadlines: Deadlines | undefined) => void,
): (() => void) => {
  let isFollowing = true;
  const refresh = async (): Promise<void> => {
    const timers = (await source.pending?.(id))?.timers.filter(({ child }) => child === '') ?? [];
    if (isFollowing) show(new Map(timers.map(({ event, dueMs }) => [event, dueMs])));
  };
  const stop = poll(refreshMs, refresh, (error) => {
    if (isFollowing && error !== '') show(undefined);
  });
  return () => {
    isFollowing = false;
    stop();
    show(undefined);
  };
};
