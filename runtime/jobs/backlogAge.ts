/** Measures the age of the oldest job in a backlog. Queue positions run ahead of the clock, so the record is read. */
import type { Clock } from '../../timing/clock.ts';
import type { KeyedActors } from '../core/messaging/keyedActors.ts';
import type { Backlog } from '../durable/keyed/backlog.ts';
import type { Submission } from './jobRun.ts';

/** Returns a function that starts a measurement, and returns the previous one, because a scrape cannot wait. */
export const createBacklogAgeReader = (backlog: Backlog, clock: Clock): ((jobs?: KeyedActors) => number) => {
  let measurement = { ageMs: 0 };
  return (jobs) => {
    const token = backlog.findOldest();
    if (token === undefined) measurement = { ageMs: 0 };
    const current = measurement;
    const note = (entry: unknown): void => {
      const atMs = (entry as { submission?: Submission } | undefined)?.submission?.atMs;
      if (atMs) current.ageMs = Math.max(0, clock.now() - atMs);
    };
    // While the storage is unreachable or not open yet, the gauge keeps its last value.
    if (token !== undefined && jobs?.storageId !== undefined)
      jobs.reading.readStateEntry(token).then(note, () => undefined);
    return current.ageMs;
  };
};
