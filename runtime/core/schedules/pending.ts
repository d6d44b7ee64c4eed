/**
 * The schedules (cron patterns or dates) that an actor is waiting for, and their stored form. A *fixed* schedule is
 * written in the actor's definition, and a *computed* one comes from a function of its state. The parameter `times` is
 * the definition's `every` option, which maps event types to schedules.
 *
 * Format: the entry `actor.<id>.every` maps the event type of each fixed schedule to its `sinceMs`, and its field
 * `$patterns` holds the rest of each `PendingSchedule`. Releases up to 0.6 drop that field, and a schedule without it is
 * assumed to be unchanged. `actor.<id>.times` lists the computed schedules. A
 * schedule without a time zone is stored with the zone of its process, as `processTimeZone`.
 */
import { isDeepStrictEqual } from 'node:util';
import { ownValue } from '../../../protocol/ownValue.ts';
import type { Store, StoreValue } from '../../../storage/store.ts';
import { type EventSchedules, toZonedSchedule } from './declared.ts';
import {
  getProcessTimeZone,
  lastOccurrenceUntil,
  nextOccurrenceAfter,
  type Occurrence,
  type ZonedSchedule,
} from './occurrences.ts';

export type PendingSchedule = ZonedSchedule & {
  readonly type: string;
  /** When the event was last sent, or when the actor began to wait for it. With 0, even a past date is due. */
  readonly sinceMs: number;
  /** Equals `sinceMs` until this pattern has sent an event. Releases up to 0.6 do not store it. */
  readonly startedMs?: number;
  /** The last occurrence of an earlier pattern, until this pattern has sent an event. */
  readonly inherited?: Occurrence;
  /** An occurrence of the previous pattern that was due before the deployment, and whose event is still to be sent. */
  readonly missedMs?: number;
  /** An occurrence that would repeat the last one of the previous pattern, or the last one before the clock went back. */
  readonly skippedMs?: number;
  /** Earlier values of `sinceMs` that lie in the future because the clock went back, latest first. */
  readonly rewoundFromMs?: readonly number[];
  /** When the schedule was removed. It sends nothing, but stays stored so that its successor repeats nothing. */
  readonly removedMs?: number;
};

type StoredSchedule = PendingSchedule & { readonly processTimeZone?: string };
type ReadableStore = Pick<Store, 'get'>;

/** A last-sent time further in the future than this shows that the clock is wrong, or was wrong when it was stored. */
const clockAheadMaxMs = 600_000;
/** A machine that boots in 1970 adds an entry to `rewoundFromMs` each time, so only the latest times are retained. */
const rewindCountMax = 4;

/**
 * Returns the schedule as it applies at this reading of the clock, or the same object if nothing changes.
 *
 * A last-sent time in the future does not show which of the two readings was wrong. The schedule therefore continues
 * from the current time, so that it cannot stall. It also remembers the last-sent time, and returns to it once the
 * clock has caught up, so that it does not send old occurrences again.
 */
const adjustToClock = (schedule: PendingSchedule, nowMs: number): PendingSchedule => {
  const isFuture = (timeMs: number): boolean => timeMs > nowMs + clockAheadMaxMs;
  if (!isFuture(schedule.sinceMs) && (schedule.rewoundFromMs?.every(isFuture) ?? true)) return schedule;
  const { rewoundFromMs = [], ...rest } = schedule;
  const times = [schedule.sinceMs, ...rewoundFromMs].sort((a, b) => b - a);
  const futureTimes = times.filter(isFuture).slice(0, rewindCountMax);
  const sinceMs = times.find((timeMs) => !isFuture(timeMs)) ?? nowMs;
  const hasSent = schedule.sinceMs !== schedule.startedMs;
  const sentMs = hasSent && isFuture(schedule.sinceMs) ? lastOccurrenceUntil(schedule, schedule.sinceMs) : undefined;
  return {
    ...rest,
    sinceMs,
    ...(!hasSent && { startedMs: sinceMs }),
    ...(sentMs !== undefined && { skippedMs: sentMs }),
    ...(futureTimes.length > 0 && { rewoundFromMs: futureTimes }),
  };
};

/** Adjusts the schedules to a clock that has jumped. Returns the same array if none of them changes. */
export const adjustAllToClock = (schedules: readonly PendingSchedule[], nowMs: number): readonly PendingSchedule[] =>
  schedules.some((schedule) => adjustToClock(schedule, nowMs) !== schedule)
    ? schedules.map((schedule) => adjustToClock(schedule, nowMs))
    : schedules;

/** Returns when the schedule's next event is due, or `Infinity` if it has no further occurrence. */
export const nextDueMs = (schedule: PendingSchedule, nowMs: number): number => {
  if (schedule.removedMs !== undefined) return Number.POSITIVE_INFINITY;
  if (schedule.missedMs !== undefined) return Math.min(schedule.missedMs, nowMs);
  const { sinceMs, skippedMs } = adjustToClock(schedule, nowMs);
  const nextAfter = (afterMs: number): number => nextOccurrenceAfter(schedule, afterMs) ?? Number.POSITIVE_INFINITY;
  const nextMs = nextAfter(sinceMs);
  return nextMs === skippedMs ? nextAfter(nextMs) : nextMs;
};

const isDue = (schedule: PendingSchedule, nowMs: number): boolean => nextDueMs(schedule, nowMs) <= nowMs;

export const earliestDueMs = (schedules: readonly PendingSchedule[], nowMs: number): number =>
  Math.min(...schedules.map((schedule) => nextDueMs(schedule, nowMs)));

/** Returns the latest occurrence of the schedule's own pattern that is due at `nowMs`, if there is one. */
export const lastDueMs = ({ missedMs: _, ...schedule }: PendingSchedule, nowMs: number): number | undefined => {
  const firstMs = nextDueMs(schedule, nowMs);
  return firstMs <= nowMs ? Math.max(firstMs, lastOccurrenceUntil(schedule, nowMs) ?? 0) : undefined;
};

/** If several occurrences were missed, `atMs` is the earliest, and `lateMs` is the time since the latest. */
export type ScheduledEvent = { readonly type: string; readonly atMs: number; readonly lateMs: number };

export const scheduledEventOf = (dueSchedule: PendingSchedule, nowMs: number): ScheduledEvent => {
  const atMs = nextDueMs(dueSchedule, nowMs);
  return { type: dueSchedule.type, atMs, lateMs: Math.floor(nowMs - (lastDueMs(dueSchedule, nowMs) ?? atMs)) };
};

/** Returns a due schedule as it is once its event has been sent. */
export const afterSending = ({ missedMs: _, ...schedule }: PendingSchedule, nowMs: number): PendingSchedule => {
  // The event was due only under the previous pattern.
  if (!isDue(schedule, nowMs)) return schedule;
  const { type, at, timeZone, rewoundFromMs } = adjustToClock(schedule, nowMs);
  return {
    type,
    at,
    ...(timeZone !== undefined && { timeZone }),
    sinceMs: Math.max(nowMs, nextDueMs(schedule, nowMs)),
    ...(rewoundFromMs !== undefined && { rewoundFromMs }),
  };
};

const fixedKey = (id: string): string => `actor.${id}.every`;
const computedKey = (id: string): string => `actor.${id}.times`;

export const scheduleKeysOf = (id: string): readonly string[] => [fixedKey(id), computedKey(id)];

type FixedEntry = Readonly<Record<string, number>> & {
  readonly $patterns?: Readonly<Record<string, Omit<StoredSchedule, 'type' | 'sinceMs'>>>;
};

const readFixed = (store: ReadableStore, id: string) => (store.get(fixedKey(id)) ?? {}) as FixedEntry;
const readComputed = (store: ReadableStore, id: string) =>
  (store.get(computedKey(id)) ?? []) as readonly StoredSchedule[];

const toStored = (schedule: PendingSchedule): StoredSchedule =>
  schedule.timeZone === undefined ? { ...schedule, processTimeZone: getProcessTimeZone() } : schedule;

const fromStored = ({ processTimeZone, removedMs, ...schedule }: StoredSchedule): PendingSchedule => ({
  ...schedule,
  // A schedule that followed another default time zone keeps that zone, so that it counts as edited.
  ...(processTimeZone && processTimeZone !== getProcessTimeZone() && { timeZone: processTimeZone }),
  // Release 0.6 keeps `removedMs` when it sends the event of a computed schedule.
  ...(removedMs !== undefined && removedMs >= schedule.sinceMs && { removedMs }),
});

/** Returns the stored schedules of event types that `times` lacks. A fixed one without its pattern is left out. */
const readUndeclared = (times: EventSchedules, store: ReadableStore, id: string) => {
  const fixedEntry = readFixed(store, id);
  const fixed = Object.entries(fixedEntry.$patterns ?? {}).map(
    ([type, pattern]): StoredSchedule => ({ ...pattern, type, sinceMs: ownValue<number>(fixedEntry, type) ?? 0 }),
  );
  const isUndeclared = ({ type }: StoredSchedule): boolean => !Object.hasOwn(times, type);
  return { fixed: fixed.filter(isUndeclared), computed: readComputed(store, id).filter(isUndeclared) };
};

/** Whether an actor has stored schedules whose removal it has not recorded yet. */
export const hasActiveSchedules = (store: ReadableStore, id: string): boolean => {
  const { $patterns = {}, ...sinceMsByType } = readFixed(store, id);
  const fixed = Object.keys(sinceMsByType).map((type) => ownValue($patterns, type));
  return [...fixed, ...readComputed(store, id)].some((schedule) => schedule?.removedMs === undefined);
};

/** Returns the stored schedules for the event types in `times`, with the patterns under which they were stored. */
export const readPendingSchedules = (
  times: EventSchedules,
  store: ReadableStore,
  id: string,
): readonly PendingSchedule[] => {
  const fixedEntry = readFixed(store, id);
  const computedEntry = readComputed(store, id);
  return Object.entries(times).flatMap(([type, time = '']) => {
    const computed = computedEntry.filter((schedule) => schedule.type === type);
    const sinceMs = ownValue<number>(fixedEntry, type);
    const assumedPattern = typeof time === 'function' ? undefined : toZonedSchedule(time);
    const pattern = ownValue(fixedEntry.$patterns ?? {}, type) ?? assumedPattern;
    const isFixed = sinceMs !== undefined && pattern !== undefined;
    return (isFixed ? [{ ...pattern, type, sinceMs }] : computed).map(fromStored);
  });
};

/** Whether release 0.6 or earlier stored this fixed schedule, without its pattern. */
export const lacksStoredPattern = (store: ReadableStore, id: string, type: string): boolean => {
  const fixedEntry = readFixed(store, id);
  return Object.hasOwn(fixedEntry, type) && fixedEntry.$patterns === undefined;
};

/**
 * Returns the entries that must be written to store these schedules, or undefined if they are stored already. Stored
 * schedules that `times` lacks are marked as removed at `deployedAtMs`.
 */
export const findChangedEntries = (
  times: EventSchedules,
  store: ReadableStore,
  id: string,
  schedules: readonly PendingSchedule[],
  deployedAtMs: number,
): Readonly<Record<string, StoreValue>> | undefined => {
  const isComputed = ({ type }: PendingSchedule): boolean => typeof times[type] === 'function';
  const undeclared = readUndeclared(times, store, id);
  const markRemoved = (schedule: StoredSchedule): StoredSchedule => ({
    ...schedule,
    removedMs: Math.max(schedule.removedMs ?? deployedAtMs, schedule.sinceMs),
  });
  const fixed = [
    ...undeclared.fixed.map(markRemoved),
    ...schedules.filter((schedule) => !isComputed(schedule)).map(toStored),
  ];
  const $patterns = Object.fromEntries(fixed.map(({ type, sinceMs: _, ...pattern }) => [type, pattern]));
  const fixedEntry = {
    ...Object.fromEntries(fixed.map(({ type, sinceMs }) => [type, sinceMs])),
    ...(fixed.length > 0 && { $patterns }),
  };
  const computedEntry = [...undeclared.computed.map(markRemoved), ...schedules.filter(isComputed).map(toStored)];
  const entries = {
    ...(!isDeepStrictEqual(fixedEntry, readFixed(store, id)) && { [fixedKey(id)]: fixedEntry }),
    ...(!isDeepStrictEqual(computedEntry, readComputed(store, id)) && { [computedKey(id)]: computedEntry }),
  };
  return Object.keys(entries).length === 0 ? undefined : entries;
};

/** Returns when a passivated actor's next scheduled event is due, if it has one. */
export const nextScheduledMs = (
  times: EventSchedules,
  store: ReadableStore,
  id: string,
  nowMs: number,
): number | undefined => {
  const dueMs = earliestDueMs(readPendingSchedules(times, store, id), nowMs);
  return Number.isFinite(dueMs) ? dueMs : undefined;
};

/** Returns the scheduled event that has been due for the longest time, and a function that records it as sent. */
export const findDueScheduledEvent = (
  times: EventSchedules,
  store: Pick<Store, 'get' | 'putAll'>,
  id: string,
  nowMs: number,
): { readonly event: ScheduledEvent; readonly skip: () => void } | undefined => {
  const schedules = readPendingSchedules(times, store, id);
  const [dueSchedule] = schedules
    .filter((schedule) => isDue(schedule, nowMs))
    .sort((a, b) => nextDueMs(a, nowMs) - nextDueMs(b, nowMs));
  if (dueSchedule === undefined) return undefined;
  const skip = (): void => {
    const remaining = schedules.map((schedule) =>
      schedule === dueSchedule ? afterSending(schedule, nowMs) : schedule,
    );
    store.putAll(findChangedEntries(times, store, id, remaining, nowMs) ?? {});
  };
  return { event: scheduledEventOf(dueSchedule, nowMs), skip };
};
