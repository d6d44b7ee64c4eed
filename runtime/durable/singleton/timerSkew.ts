/**
 * Keeps a singleton's timers from firing early in a process whose clock is ahead of the previous holder's clock. Each
 * record states how far its writer's clock was ahead of the server's clock.
 *
 * Trade-off: timers are only ever postponed, because the difference may also come from the server's clock. A restored
 * timer never waits longer than its full delay.
 */
import type { SingletonRecord } from '../../../storage/distributed/singleton/singletonRecord.ts';
import { decodeEntry, encodeEntry } from '../../../storage/entries.ts';
import type { StoreValue } from '../../../storage/store.ts';
import type { StateEntry } from '../../core/evolution/matchStored.ts';
import { findInvalidStateField } from '../../core/state/restore.ts';
import { mapTimers } from '../../core/state/storedTree.ts';

/** Clocks that differ by less than this count as equal. */
const skewMinMs = 1_000;

/** Converts the record's timers to the clock of this process, which is `clockAheadMs` ahead of the server's clock. */
export const withTimersOnOwnClock = (name: string, record: SingletonRecord, clockAheadMs: number): SingletonRecord => {
  const key = `actor.${name}`;
  const skewMs = clockAheadMs - (record.clockAheadMs ?? clockAheadMs);
  const data = skewMs < skewMinMs ? undefined : record.entries[key];
  const { state, ...rest } = ((data && decodeEntry(key, data, () => {})) ?? {}) as Partial<StateEntry>;
  if (state === undefined || findInvalidStateField(state) !== undefined) return record;
  const entry = { ...rest, state: mapTimers(state, (timer) => ({ ...timer, dueMs: timer.dueMs + skewMs })) };
  const entries = { ...record.entries, [key]: encodeEntry(name, key, entry as unknown as StoreValue) };
  return { ...record, entries, clockAheadMs };
};

/** Adds the clock's difference to a record. An unchanged state keeps the difference with which its timers were set. */
export const withClockAhead = (
  name: string,
  next: SingletonRecord,
  previous: SingletonRecord,
  clockAheadMs: number,
): SingletonRecord => {
  const key = `actor.${name}`;
  return { ...next, clockAheadMs: next.entries[key] === previous.entries[key] ? previous.clockAheadMs : clockAheadMs };
};
