/**
 * Derives reception times for frames. Device clocks wrap around and restart, and PCs write timestamps in many formats.
 */
import type { CsiFrame } from '../ports.ts';

/** Most device clocks are 32-bit microsecond counters. */
const clockWrapUs = 2 ** 32;
/**
 * The range of plausible Unix times in µs (2001 to 2100). Device clocks count from boot, so their values are far
 * smaller.
 */
const unixTimeMinUs = 1e15;
const unixTimeMaxUs = 4.1e15;

/**
 * Tracks the seconds since the first frame. When several files are read in sequence, the gaps between them are not
 * counted.
 */
export class ElapsedTimeTracker {
  #lastUs: number | undefined;
  #lastFile: unknown;
  #elapsedUs = 0;

  /** Returns the elapsed seconds at this frame, or undefined if it has no timestamp. */
  at(frame: CsiFrame): number | undefined {
    const nowUs = frame.timeUs ?? unixUsOf(frame);
    if (nowUs === undefined) return undefined;
    const isSameFile = this.#lastFile === frame.details.file;
    const stepUs = isSameFile ? nowUs - (this.#lastUs ?? nowUs) : 0;
    this.#lastUs = nowUs;
    this.#lastFile = frame.details.file;
    // A large backward step is a wraparound. A smaller one means that the device restarted, so the elapsed time
    // continues from its last value.
    const isWraparound = stepUs < -clockWrapUs / 2 && stepUs > -clockWrapUs;
    if (stepUs >= 0) this.#elapsedUs += stepUs;
    else if (isWraparound) this.#elapsedUs += stepUs + clockWrapUs;
    return this.#elapsedUs / 1e6;
  }
}

const isUnixTimeUs = (timestampUs: number | undefined): timestampUs is number =>
  timestampUs !== undefined && timestampUs > unixTimeMinUs && timestampUs < unixTimeMaxUs;

/** Parses a Unix time in s, ms, µs or ns. The number of digits determines the unit. */
const parseUnixTime = (text: string): number | undefined => {
  const [, integerDigits = '', fraction = ''] = /^(\d{10,19})(?:\.(\d+))?$/.exec(text) ?? [];
  return integerDigits === '' ? undefined : Number(`0.${integerDigits}${fraction}`) * 1e16;
};

/** Parses only dates that start with the year, because 01/02/2026 could be in January or February. */
const parseCalendarTime = (text: string): number | undefined => {
  if (!/^\d{4}[-/.]/.test(text)) return undefined;
  const [, micros = ''] = /\.\d{3}(\d{1,3})/.exec(text) ?? [];
  return 1_000 * Date.parse(text) + Number(micros.padEnd(3, '0'));
};

/** Returns the PC timestamp as Unix time in µs, if the frame has one that includes a date. */
export const unixUsOf = ({ timeUs, details }: CsiFrame): number | undefined => {
  if (isUnixTimeUs(timeUs)) return timeUs;
  // A comma may separate date and time, or precede the milliseconds as in Python's logging output.
  const text = String(details.pcTime ?? '')
    .replace(/^(\d{4}[-/.]\d+[-/.]\d+)[,;]/, '$1 ')
    .replace(',', '.');
  const timestampUs = Math.round(parseUnixTime(text) ?? parseCalendarTime(text) ?? Number.NaN);
  return isUnixTimeUs(timestampUs) ? timestampUs : undefined;
};
