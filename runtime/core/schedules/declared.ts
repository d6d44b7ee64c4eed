/** The schedules that a definition declares in `every`, and their evaluation for a state. */
import { errorText } from '../../../protocol/errors.ts';
import { findUnknownOptions } from '../../../protocol/optionNames.ts';
import { DefinitionError } from '../../options/definitionError.ts';
import { isOneTime, nextOccurrenceAfter, type ZonedSchedule } from './occurrences.ts';

/** A cron pattern such as `0 7 * * 1`, or an ISO 8601 date. The default time zone is that of the process. */
export type ScheduleTime = string | { readonly at: string; readonly timeZone: string };

/** Computes times from the state. The event for a date in the past is sent at once. */
export type TimesIn<State> = (state: State) => ScheduleTime | readonly ScheduleTime[] | undefined | false;

/** The part of a snapshot from which times are computed. */
export interface ScheduleState {
  readonly value: unknown;
  readonly context: unknown;
}

/** An actor's schedules by event type. Each is a fixed time, or a function that computes times from the state. */
export type EventSchedules = Readonly<Record<string, ScheduleTime | TimesIn<ScheduleState> | undefined>>;

/** The maximum number of schedules for one event type. It is limited because every activation evaluates all of them. */
const schedulesPerEventMax = 100;

export const toZonedSchedule = (time: ScheduleTime): ZonedSchedule => (typeof time === 'string' ? { at: time } : time);

const scheduleFields = { at: { synonyms: ['cron', 'pattern', 'date'] }, timeZone: { synonyms: ['tz', 'zone'] } };

/** A misspelt `timeZone` would silently move an event by hours. */
export const checkScheduleFields = (actor: string, type: string, schedule: ZonedSchedule): void => {
  const faults = findUnknownOptions(schedule, scheduleFields, `every.${type}.`);
  if (faults.length > 0) throw DefinitionError.of(actor, faults);
};

/** @throws unless the time is a date, which may have passed, or a pattern with an occurrence */
export const checkTime = (schedule: ZonedSchedule): void => {
  if (nextOccurrenceAfter(schedule, 0) === undefined && !isOneTime(schedule))
    throw new RangeError(`the pattern '${schedule.at}' never occurs`);
};

/** @throws DefinitionError for an unknown event type, or an invalid time */
export const checkSchedules = (actor: string, times: EventSchedules | undefined, events: readonly string[]): void => {
  for (const [type, time] of Object.entries(times ?? {})) {
    if (!events.includes(type)) throw new DefinitionError(actor, 'every', `'${type}' is not an event of its machine`);
    if (typeof time === 'function') continue;
    const schedule = toZonedSchedule(time ?? '');
    checkScheduleFields(actor, type, schedule);
    withDefinitionErrors(actor, type, () => checkTime(schedule));
  }
};

export const withDefinitionErrors = <T>(actor: string, type: string, run: () => T): T => {
  try {
    return run();
  } catch (error) {
    throw new DefinitionError(actor, 'every', `${type}: ${errorText(error)}`);
  }
};

export const resolveSchedules = (
  time: ScheduleTime | TimesIn<ScheduleState>,
  state: ScheduleState,
): readonly ZonedSchedule[] => {
  const times = typeof time === 'function' ? time(state) : time;
  const schedules = [times || []].flat().filter(Boolean).map(toZonedSchedule);
  if (schedules.length > schedulesPerEventMax)
    throw new RangeError(`${schedules.length} times exceed the limit of ${schedulesPerEventMax}`);
  return schedules;
};
