/** When frames were received: device clocks wrap and restart, and PCs write their time in many formats. */
import type { CsiFrame } from '../ports.ts';

/** Most clocks of devices count 32 bits of microseconds. */
const wrapUs = 2 ** 32;
/** Plausible Unix times, µs: 2001 to 2100. A device counts from its start, so its times are far smaller. */
const [unixUsMin, unixUsMax] = [1e15, 4.1e15];

/** Seconds since the first frame. With several files in a row, the gaps between them do not count. */
export class Elapsed {
  #last: number | undefined;
  #file: unknown;
  #elapsedUs = 0;

  /** Undefined for a frame without a time. */
  at(frame: CsiFrame): number | undefined {
    const now = frame.timeUs ?? unixUsOf(frame);
    if (now === undefined) return undefined;
    const isSameFile = this.#file === frame.details.file;
    const step = isSameFile ? now - (this.#last ?? now) : 0;
    this.#last = now;
    this.#file = frame.details.file;
    // A large step back is a wrap. After any other, the device has restarted, and time continues where it stopped.
    this.#elapsedUs += step >= 0 ? step : step < -wrapUs / 2 && step > -wrapUs ? step + wrapUs : 0;
    return this.#elapsedUs / 1e6;
  }
}

const isUnix = (us: number | undefined): us is number => us !== undefined && us > unixUsMin && us < unixUsMax;

/** Seconds, milliseconds, microseconds or nanoseconds since 1970, by the number of digits. */
const unixIn = (text: string): number | undefined => {
  const [, whole = '', fraction = ''] = /^(\d{10,19})(?:\.(\d+))?$/.exec(text) ?? [];
  return whole === '' ? undefined : Number(`0.${whole}${fraction}`) * 1e16;
};

/** Only dates that begin with the year: 01/02/2026 may be in January or in February. */
const calendarIn = (text: string): number | undefined => {
  if (!/^\d{4}[-/.]/.test(text)) return undefined;
  const [, micros = ''] = /\.\d{3}(\d{1,3})/.exec(text) ?? [];
  return 1_000 * Date.parse(text) + Number(micros.padEnd(3, '0'));
};

/** The time of the PC as Unix time, µs, if the frame has one with a date. */
export const unixUsOf = ({ timeUs, details }: CsiFrame): number | undefined => {
  if (isUnix(timeUs)) return timeUs;
  // A comma may stand between date and time, or before the milliseconds, as in the log of Python.
  const text = String(details.pcTime ?? '')
    .replace(/^(\d{4}[-/.]\d+[-/.]\d+)[,;]/, '$1 ')
    .replace(',', '.');
  const us = Math.round(unixIn(text) ?? calendarIn(text) ?? Number.NaN);
  return isUnix(us) ? us : undefined;
};
