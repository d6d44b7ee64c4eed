/**
 * Derives an actor's pending schedules from its state, and carries them over when a deployment or an event changes them.
 *
 * A changed schedule starts at the change. The first occurrence of the new pattern is skipped if it would repeat the last
 * one of the old pattern, as when a monthly invoice moves from 06:00 to 07:00 at half past six. A schedule that was removed
 * and added again counts as changed. After a deployment, an occurrence of the old pattern that was due is still sent.
 */
import {
  checkScheduleFields,
  checkTime,
  type EventSchedules,
  resolveSchedules,
  type ScheduleState,
  withDefinitionErrors,
} from './declared.ts';
import {
  getProcessTimeZone,
  isOneTime,
  lastOccurrenceUntil,
  nextOccurrenceAfter,
  type Occurrence,
  type ZonedSchedule,
} from './occurrences.ts';
import { lastDueMs, nextDueMs, type PendingSchedule } from './pending.ts';

interface Derivation {
  readonly actorName: string;
  readonly state: ScheduleState;
  readonly previous: readonly PendingSchedule[];
  readonly nowMs: number;
  /**
   * When the current definition took over. Pass it if `previous` was stored together with this very state, because any
   * difference is then an edit of the definition.
   */
  readonly deployedAtMs?: number | undefined;
}

const isSameTime = (a: ZonedSchedule, b: ZonedSchedule): boolean => a.at === b.at && a.timeZone === b.timeZone;

/** @throws DefinitionError if the state yields an invalid time */
export const deriveSchedules = (times: EventSchedules, derivation: Derivation): readonly PendingSchedule[] =>
  Object.entries(times).flatMap(([type, time = '']) =>
    withDefinitionErrors(derivation.actorName, type, () => deriveForEvent(type, time, derivation)),
  );

/** Returns one event type's schedules. An unchanged one is kept, and a new one inherits from the one it replaces. */
const deriveForEvent = (
  type: string,
  time: NonNullable<EventSchedules[string]>,
  { actorName, state, previous, nowMs, deployedAtMs }: Derivation,
): readonly PendingSchedule[] => {
  const zonedTimes = resolveSchedules(time, state).filter(
    (zonedTime, index, all) => all.findIndex((other) => isSameTime(other, zonedTime)) === index,
  );
  const stored = previous.filter((schedule) => schedule.type === type);
  const isDeclared = (schedule: PendingSchedule): boolean => zonedTimes.some((other) => isSameTime(schedule, other));
  const replaced = stored.filter((schedule) => !isDeclared(schedule));
  const withoutSuccessor = [...replaced];
  const add = ({ at, timeZone }: ZonedSchedule): PendingSchedule => {
    const zonedTime = { at, ...(timeZone !== undefined && { timeZone }) };
    const isComputedDate = typeof time === 'function' && isOneTime(zonedTime);
    const sinceMs = isComputedDate ? 0 : (deployedAtMs ?? nowMs);
    const schedule = { type, ...zonedTime, sinceMs, ...(!isComputedDate && { startedMs: sinceMs }) };
    const sameIndex = withoutSuccessor.findIndex((candidate) => candidate.at === at);
    const removed = stored.find((candidate) => isSameTime(candidate, zonedTime));
    const ownPredecessor = removed ?? withoutSuccessor.splice(Math.max(0, sameIndex), 1)[0];
    const predecessor = ownPredecessor ?? replaced.at(-1);
    if (predecessor === undefined) return schedule;
    if (deployedAtMs !== undefined)
      return inheritFrom(predecessor, schedule, deployedAtMs, { inheritsMissed: ownPredecessor !== undefined });
    if (isComputedDate) return moveDate(toRemoved(predecessor), schedule);
    const successor = inheritFrom(toRemoved(predecessor), schedule, nowMs, { inheritsMissed: false });
    return ownPredecessor?.at === at ? withOvertakenOccurrence(predecessor, successor, nowMs) : successor;
  };
  const current = zonedTimes.map((zonedTime) => {
    if (typeof time === 'function') checkScheduleFields(actorName, type, zonedTime);
    const kept = stored.find((candidate) => isSameTime(candidate, zonedTime) && candidate.removedMs === undefined);
    // A stored schedule is exempt, because its actor could otherwise never handle an event again.
    if (kept === undefined) checkTime(zonedTime);
    const schedule = kept ?? add(zonedTime);
    // Only the search for an occurrence reveals an unknown time zone.
    nextDueMs(schedule, nowMs);
    return schedule;
  });
  const remembered = typeof time === 'function' ? withoutSuccessor.filter(mayHaveSent).map(toRemoved) : [];
  return [...current, ...remembered];
};

const mayHaveSent = ({ sinceMs, startedMs = 0, inherited }: PendingSchedule): boolean =>
  sinceMs !== startedMs || inherited !== undefined;

/** Returns a schedule that its state has cancelled. It ends at its last event, so an overdue one does not count as sent. */
const toRemoved = (schedule: PendingSchedule): PendingSchedule => ({ removedMs: schedule.sinceMs, ...schedule });

/** An event may move a reminder to any other time, even on the same day. Only the date that was sent is skipped. */
const moveDate = (predecessor: PendingSchedule, schedule: PendingSchedule): PendingSchedule => {
  const last = lastOccurrenceOf(predecessor, predecessor.sinceMs);
  const skippedMs = last?.at === schedule.at ? nextOccurrenceAfter(schedule, 0) : undefined;
  return { ...schedule, ...(last && { inherited: last }), ...(skippedMs !== undefined && { skippedMs }) };
};

/** After a move to the east, the time that was still to come may have passed in the new zone. Its event is sent late. */
const withOvertakenOccurrence = (predecessor: PendingSchedule, successor: PendingSchedule, nowMs: number) => {
  const { at, timeZone, inherited } = successor;
  const dueMs = nextDueMs(predecessor, nowMs);
  const atMs = lastOccurrenceUntil(successor, nowMs);
  if (atMs === undefined || !Number.isFinite(dueMs)) return successor;
  const passed = { at, ...(timeZone !== undefined && { timeZone }), atMs };
  const isRepeat = inherited !== undefined && isSamePeriod(inherited, passed);
  if (isRepeat || !isSamePeriod(passed, { ...predecessor, atMs: dueMs })) return successor;
  return { ...successor, missedMs: atMs, inherited: passed };
};

/** Returns `schedule` with the missed and skipped occurrences that follow from the schedule that it replaces. */
const inheritFrom = (
  { removedMs, ...predecessor }: PendingSchedule,
  schedule: PendingSchedule,
  changedMs: number,
  { inheritsMissed }: { readonly inheritsMissed: boolean },
): PendingSchedule => {
  const sinceMs = Math.max(changedMs, predecessor.sinceMs);
  const endMs = removedMs ?? changedMs;
  const last = lastOccurrenceOf(predecessor, endMs);
  const { rewoundFromMs } = predecessor;
  const successor = { ...schedule, ...(rewoundFromMs !== undefined && { rewoundFromMs }) };
  if (last === undefined) return successor;
  const dueMs = nextDueMs(predecessor, sinceMs);
  const firstMs = nextOccurrenceAfter(schedule, sinceMs);
  const isRepeat = firstMs !== undefined && isSamePeriod(last, { ...schedule, atMs: firstMs });
  return {
    ...successor,
    sinceMs,
    startedMs: sinceMs,
    inherited: last,
    ...(dueMs <= endMs && inheritsMissed && { missedMs: dueMs }),
    ...(isRepeat && { skippedMs: firstMs }),
  };
};

/**
 * Returns the last occurrence whose event was sent, or is due at `endMs`. It keeps its own pattern and time zone through
 * any number of edits, because they define its period.
 *
 * Releases up to 0.6 did not record whether a schedule had sent anything, so their schedules are assumed to have.
 */
const lastOccurrenceOf = (schedule: PendingSchedule, endMs: number): Occurrence | undefined => {
  const { at, timeZone = getProcessTimeZone(), sinceMs, startedMs, inherited } = schedule;
  const hasSent = sinceMs !== startedMs;
  const atMs = lastDueMs(schedule, endMs) ?? (hasSent ? lastOccurrenceUntil(schedule, sinceMs) : undefined);
  return atMs === undefined ? inherited : { at, ...(timeZone !== '' && { timeZone }), atMs };
};

const minuteMs = 60_000;
const dayMs = 24 * 60 * minuteMs;

/** This many intervals include the shortest one of a pattern such as `0 6 * * 1-5`. */
const sampledIntervalCount = 4;

/** Returns the shortest time between the next occurrences. A date counts as daily. */
const shortestIntervalMs = (occurrence: Occurrence): number => {
  if (isOneTime(occurrence)) return dayMs;
  let shortestMs = Number.POSITIVE_INFINITY;
  for (let count = 0, { atMs } = occurrence; count < sampledIntervalCount; count++) {
    const nextMs = nextOccurrenceAfter(occurrence, atMs);
    if (nextMs === undefined) break;
    shortestMs = Math.min(shortestMs, nextMs - atMs);
    atMs = nextMs;
  }
  return shortestMs;
};

const dateFormats = new Map<string | undefined, Intl.DateTimeFormat>();

/** Returns the calendar date of an occurrence in its own time zone, as midnight in UTC. */
const localDateOf = ({ atMs, timeZone }: Occurrence): Date => {
  const format = dateFormats.get(timeZone) ?? new Intl.DateTimeFormat('en-US', { timeZone });
  dateFormats.set(timeZone, format);
  const parts = format.formatToParts(atMs);
  const numberOf = (name: string): number => Number(parts.find(({ type }) => type === name)?.value);
  return new Date(Date.UTC(numberOf('year'), numberOf('month') - 1, numberOf('day')));
};

/** Day 0 of the Unix epoch was a Thursday, and weeks begin on Monday. */
const epochWeekday = 3;

/** The calendar periods, longest first. Daylight saving time can make each of them an hour shorter. */
const periods: readonly { readonly daysMin: number; readonly numberOf: (date: Date) => number }[] = [
  { daysMin: 365, numberOf: (date) => date.getUTCFullYear() },
  { daysMin: 28, numberOf: (date) => 12 * date.getUTCFullYear() + date.getUTCMonth() },
  { daysMin: 7, numberOf: (date) => Math.floor((date.getTime() / dayMs + epochWeekday) / 7) },
  { daysMin: 1, numberOf: (date) => date.getTime() },
];

/**
 * Whether two occurrences belong to the longest calendar period in which both patterns fire at most once. For patterns
 * that fire several times a day, they must be at most half an interval apart.
 */
const isSamePeriod = (sent: Occurrence, next: Occurrence): boolean => {
  const intervalMs = Math.min(shortestIntervalMs(sent), shortestIntervalMs(next));
  const period = periods.find(({ daysMin }) => intervalMs >= daysMin * dayMs - 60 * minuteMs);
  if (period === undefined) return next.atMs - sent.atMs <= intervalMs / 2;
  return period.numberOf(localDateOf(next)) <= period.numberOf(localDateOf(sent));
};
