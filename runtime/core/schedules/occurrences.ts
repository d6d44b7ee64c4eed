/** Finds the occurrences of a cron pattern or a date. */
import { Cron } from 'croner';

// This is a type alias, because an interface is not assignable to `StoreValue`.
export type ZonedSchedule = { readonly at: string; readonly timeZone?: string };

export type Occurrence = ZonedSchedule & { readonly atMs: number };

const parseCron = ({ at, timeZone }: ZonedSchedule): Cron =>
  // croner accepts a date only with a time of day, so a bare date means the start of that day.
  new Cron(/^\d{4}-\d\d-\d\d$/.test(at) ? `${at}T00:00:00` : at, timeZone === undefined ? {} : { timezone: timeZone });

/** A cache of next occurrences. Each search takes a third of a millisecond, and one event needs it several times. */
const nextOccurrences = new Map<string, number | undefined>();
const cacheSizeMax = 10_000;

/**
 * Returns the next occurrence after `afterMs`, if there is one.
 * @throws if the time is neither a pattern nor a date
 */
export const nextOccurrenceAfter = (zonedTime: ZonedSchedule, afterMs: number): number | undefined => {
  const key = `${zonedTime.at}|${zonedTime.timeZone}|${afterMs}`;
  if (nextOccurrences.has(key)) return nextOccurrences.get(key);
  if (nextOccurrences.size >= cacheSizeMax) nextOccurrences.clear();
  const next = computeNextOccurrence(zonedTime, afterMs);
  nextOccurrences.set(key, next);
  return next;
};

const computeNextOccurrence = (zonedTime: ZonedSchedule, afterMs: number): number | undefined => {
  const cron = parseCron(zonedTime);
  const date = cron.getOnce();
  if (date === null) return cron.nextRun(new Date(afterMs))?.getTime();
  // With a time zone, croner drops fractions of a second, which would make the event fire early.
  const [, fraction = '0'] = /:\d\d(\.\d+)/.exec(zonedTime.at) ?? [];
  const atMs = date.getTime() - date.getUTCMilliseconds() + Math.ceil(Number(`${fraction}e3`));
  return atMs > afterMs ? atMs : undefined;
};

export const isOneTime = (zonedTime: ZonedSchedule): boolean => parseCron(zonedTime).getOnce() !== null;

/** Returns the most recent occurrence up to and including `untilMs`, if there is one. */
export const lastOccurrenceUntil = (zonedTime: ZonedSchedule, untilMs: number): number | undefined => {
  const isDate = isOneTime(zonedTime);
  // croner's backward search leaves out the current second.
  const recentMs = nextOccurrenceAfter(zonedTime, isDate ? 0 : untilMs - 1_000);
  if (recentMs !== undefined && recentMs <= untilMs) return recentMs;
  return isDate ? undefined : parseCron(zonedTime).previousRuns(1, new Date(untilMs))[0]?.getTime();
};

let processTimeZone: string | undefined;

/** Returns the name of the default time zone, or '' if `TZ` holds a value that has no such name. */
export const getProcessTimeZone = (): string => {
  if (processTimeZone === undefined) {
    const { timeZone = '' } = new Intl.DateTimeFormat().resolvedOptions();
    processTimeZone = timeZone === 'Etc/Unknown' ? '' : timeZone;
  }
  return processTimeZone;
};
