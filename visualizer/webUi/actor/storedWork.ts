/** Follows the stored work of a durable actor or job. Its timers may have started long before the actor was opened. */
import { poll } from '../poll.ts';
import type { ActorDataSource } from '../source.ts';

/** When each timer fires, in Unix ms, keyed by the type of the event that it sends. */
export type Deadlines = ReadonlyMap<string, number>;

export interface StoredWork {
  readonly deadlines: Deadlines;
  /** The state of a job, such as `waiting` or `retrying`, which its statechart does not distinguish. */
  readonly jobState: string | undefined;
}

const refreshMs = 2_000;

/** Polls the work until the returned function is called. It is undefined while the actor is unreachable. */
export const followStoredWork = (
  source: ActorDataSource,
  id: string,
  onWork: (work: StoredWork | undefined) => void,
): (() => void) => {
  const refresh = async (signal: AbortSignal): Promise<void> => {
    const pending = await source.pending?.(id);
    const timers = pending?.timers.filter(({ child }) => child === '') ?? [];
    const jobState = pending?.work?.find(({ kind }) => kind === 'job')?.state;
    if (!signal.aborted) onWork({ deadlines: new Map(timers.map(({ event, dueMs }) => [event, dueMs])), jobState });
  };
  const stop = poll(refreshMs, refresh, (error) => {
    if (error !== '') onWork(undefined);
  });
  return () => {
    stop();
    onWork(undefined);
  };
};
