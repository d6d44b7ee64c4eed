/** Parses and formats times and durations for the command line. */
import { UsageError } from '../cluster/errors.ts';

const secondMs = 1_000;
const minuteMs = 60 * secondMs;
const hourMs = 60 * minuteMs;
const dayMs = 24 * hourMs;
const msPerUnit = { ms: 1, s: secondMs, m: minuteMs, h: hourMs, d: dayMs };

const twoDigits = (n: number): string => String(n).padStart(2, '0');

// ── Parsing ─────────────────────────────────────────────────────────────────

/** Parses `500ms`, `30s` or `1.5h` to milliseconds. Returns undefined for invalid text. */
export const parseDuration = (text: string): number | undefined => {
  const [, amount, unit] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(text) ?? [];
  if (amount === undefined || unit === undefined) return undefined;
  return Math.round(Number(amount) * msPerUnit[unit as keyof typeof msPerUnit]);
};

/**
 * Parses `07:30`, `2026-03-01`, `2026-03-01 07:30` or ISO 8601 to Unix ms. The zone defaults to local time and the date
 * to today. Returns undefined for invalid text.
 */
export const parseTime = (text: string, nowMs: number): number | undefined => {
  const [, date, time, zone = ''] =
    /^(\d{4}-\d\d-\d\d)?(?:(?:^|[T ])(\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:\d\d)?)?$/i.exec(text.trim()) ?? [];
  if (date === undefined && time === undefined) return undefined;
  const timeMs = Date.parse(`${date ?? localDate(nowMs)}T${time ?? '00:00'}${zone}`);
  // The date is checked separately, because `Date.parse` would roll 30 February over into March.
  const isValidDate = date === undefined || new Date(`${date}T00:00Z`).toJSON()?.startsWith(date) === true;
  return Number.isNaN(timeMs) || !isValidDate ? undefined : timeMs;
};

/** Examples of what `parsePastTime` accepts, for error messages. */
export const timeFormats = "2h, 'yesterday 10:30', 'tuesday 18:00', 07:30 or '2026-03-01 07:30'";

const weekdays = ['sunday', 'monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday'];

/**
 * Parses a time in the past to Unix ms. It accepts the formats of `parseTime`, `2h`, `2 hours ago`, `today` (midnight),
 * `yesterday` (at this time of day) and `yesterday 10:30`. Returns undefined for invalid text.
 */
export const parsePastTime = (text: string, nowMs: number): number | undefined => {
  const normalisedText = text.trim().toLowerCase();
  const [, amount, unit = ''] =
    /^(\d+(?:\.\d+)?) ?(ms|[smhd]|sec|min|seconds?|minutes?|hours?|days?)(?: ago)?$/.exec(normalisedText) ?? [];
  if (amount !== undefined) return nowMs - (parseDuration(`${amount}${unit === 'ms' ? unit : unit.slice(0, 1)}`) ?? 0);
  const [, day, time] =
    /^(today|yesterday|(?:sun|mon|tues|wednes|thurs|fri|satur)day)(?: (?:at )?(.+))?$/.exec(normalisedText) ?? [];
  if (day === undefined) {
    const timeMs = parseTime(text, nowMs);
    // A time of day that is still in the future refers to yesterday.
    return timeMs !== undefined && timeMs > nowMs && /^\d\d:/.test(normalisedText) ? timeMs - dayMs : timeMs;
  }
  const targetDate = new Date(nowMs);
  if (day === 'today') targetDate.setHours(0, 0, 0, 0);
  else targetDate.setDate(targetDate.getDate() - daysSince(day, targetDate));
  return time === undefined ? targetDate.getTime() : parseTime(`${localDate(targetDate.getTime())} ${time}`, nowMs);
};

/** Returns how many days ago `day` was. A weekday name never means today, because the user would then say `today`. */
const daysSince = (day: string, now: Date): number =>
  day === 'yesterday' ? 1 : ((now.getDay() - weekdays.indexOf(day) + 6) % 7) + 1;

/**
 * Parses the value of `--since`.
 * @throws UsageError
 */
export const parseSince = (text: string, nowMs: number): number => {
  const timeMs = parsePastTime(text, nowMs);
  if (timeMs === undefined) throw new UsageError(`--since: expected a time such as ${timeFormats}, got '${text}'`);
  return timeMs;
};

const clockPattern = /^(?:(\d+):)?(\d+):(\d+(?:\.\d+)?)$/;
const durationPattern = /\d+(?:\.\d+)?(?:ms|s|m|h|d)/g;

/**
 * Parses `0:02:31.250`, `2:31`, `2m31s`, `90s` or `90` to ms since the start of a simulation. Returns undefined for
 * invalid text.
 */
export const parseSimulationTime = (text: string): number | undefined => {
  const [, hours = '0', minutes, seconds] = clockPattern.exec(text) ?? [];
  if (minutes !== undefined && seconds !== undefined)
    return Number(hours) * hourMs + Number(minutes) * minuteMs + Math.round(Number(seconds) * secondMs);
  if (/^\d+(\.\d+)?$/.test(text)) return Math.round(Number(text) * secondMs);
  const parts = text.match(durationPattern) ?? [];
  if (parts.length === 0 || parts.join('') !== text) return undefined;
  return parts.reduce((sum, part) => sum + (parseDuration(part) ?? 0), 0);
};

// ── Formatting ──────────────────────────────────────────────────────────────

/** Formats a duration with at most two units: `850ms`, `3.2s`, `42s`, `3m12s`, `2h05m`, `3d04h`. */
export const formatDuration = (ms: number): string => {
  if (!Number.isFinite(ms)) return '-';
  if (ms < 0) return `-${formatDuration(-ms)}`;
  if (ms < secondMs) return `${Math.floor(ms)}ms`;
  if (ms < 10 * secondMs) return `${(Math.floor(ms / 100) / 10).toFixed(1)}s`;
  if (ms < minuteMs) return `${Math.floor(ms / secondMs)}s`;
  if (ms < hourMs) return `${Math.floor(ms / minuteMs)}m${twoDigits(Math.floor((ms % minuteMs) / secondMs))}s`;
  if (ms < dayMs) return `${Math.floor(ms / hourMs)}h${twoDigits(Math.floor((ms % hourMs) / minuteMs))}m`;
  return `${Math.floor(ms / dayMs)}d${twoDigits(Math.floor((ms % dayMs) / hourMs))}h`;
};

/** Formats signed milliseconds, with more decimals for small values: `+0.31`, `-12.4`, `+1234`. */
export const formatSignedMs = (ms: number): string => {
  const magnitude = Math.abs(ms);
  let digits = 0;
  if (magnitude < 10) digits = 2;
  else if (magnitude < 1_000) digits = 1;
  const text = magnitude.toFixed(digits);
  return `${ms < 0 && Number(text) !== 0 ? '-' : '+'}${text}`;
};

/** Formats a local date as `2026-03-01`. */
export const localDate = (timeMs: number): string => {
  const date = new Date(timeMs);
  return `${date.getFullYear()}-${twoDigits(date.getMonth() + 1)}-${twoDigits(date.getDate())}`;
};

/** Formats a local time as `2026-03-01 07:30:05`. */
export const dateTimeText = (timeMs: number): string =>
  `${localDate(timeMs)} ${timeText(timeMs).slice(0, 'HH:MM:SS'.length)}`;

/** Formats a local time as `2026-03-01 07:30`. */
export const dateMinuteText = (timeMs: number): string => dateTimeText(timeMs).slice(0, -':SS'.length);

/** Formats a local time as `HH:MM:SS.mmm`, or as dashes if it is invalid. */
export const timeText = (atMs: number): string => {
  const date = new Date(atMs);
  if (Number.isNaN(date.getTime())) return '--:--:--.---';
  const millis = String(date.getMilliseconds()).padStart(3, '0');
  return `${twoDigits(date.getHours())}:${twoDigits(date.getMinutes())}:${twoDigits(date.getSeconds())}.${millis}`;
};

/** Formats the time since the start of a simulation as `0:02:31.250`. */
export const formatSimulationTime = (atMs: number): string => {
  const ms = Math.floor(atMs);
  const seconds = `${twoDigits(Math.floor((ms % minuteMs) / secondMs))}.${String(ms % secondMs).padStart(3, '0')}`;
  return `${Math.floor(ms / hourMs)}:${twoDigits(Math.floor((ms % hourMs) / minuteMs))}:${seconds}`;
};
