/** Follows the deadlines of a durable actor's timers, which may have started long before the actor was opened. */
import { poll } from '../poll.ts';
import type { ActorDataSource } from '../source.ts';

/** When each timer fires, in Unix ms, keyed by the type of the event that it sends. */
export type Deadlines = ReadonlyMap<string, number>;

const refreshMs = 2_000;

/** Polls the deadlines until the returned function is called. They are undefined while the actor is unreachable. */
export const followDeadlines = (
  source: ActorDataSource,
  id: string,
  onDeadlines: (deadlines: Deadlines | undefined) => void,
): (() => void) => {
  const refresh = async (signal: AbortSignal): Promise<void> => {
    const timers = (await source.pending?.(id))?.timers.filter(({ child }) => child === '') ?? [];
    if (!signal.aborted) onDeadlines(new Map(timers.map(({ event, dueMs }) => [event, dueMs])));
  };
  const stop = poll(refreshMs, refresh, (error) => {
    if (error !== '') onDeadlines(undefined);
  });
  return () => {
    stop();
    onDeadlines(undefined);
  };
};
