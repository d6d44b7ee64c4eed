/** Reads metadata from file names, following the conventions of GNU Radio, Gqrx, rtl_433 and SDR#. */

import { type Datatype, parseDatatypeName } from './datatypes.ts';

interface FileNameMetadata {
  readonly datatype: Datatype | undefined;
  readonly rateHz: number | undefined;
  readonly centerHz: number | undefined;
  /** Unix time of the first sample, µs. */
  readonly unixUs: number | undefined;
}

/**
 * Matches a UTC start time such as `HDSDR_20260101_120000Z_…`. Gqrx omits the Z. Other tools write local time in an
 * unknown zone.
 */
const startTimePattern = /_(?<date>\d{8})_(?<time>\d{6})Z|^gqrx_(?<gqrxDate>\d{8})_(?<gqrxTime>\d{6})/i;

const parseStartTime = (name: string): number | undefined => {
  const { date, time, gqrxDate, gqrxTime } = startTimePattern.exec(name)?.groups ?? {};
  const digits = `${date ?? gqrxDate}${time ?? gqrxTime}`;
  return 1_000 * Date.parse(digits.replace(/^(....)(..)(..)(..)(..)(..)$/, '$1-$2-$3T$4:$5:$6Z')) || undefined;
};

/** `gqrx_20260101_120000_97100000_1800000_fc.raw`: date, time, carrier, rate, complex floats. */
const gqrxNamePattern = /^gqrx_\d{8}_\d{6}_(?<center>\d+)_(?<rate>\d+)_(?<type>fc)\b/i;

/** Matches a datatype within a file name. */
const datatypePattern = /(?:^|[^a-z0-9])([csfr][a-z]?\d{1,2}|complex\d\d[su])(?:_?(le|be))?(?=$|[^a-z0-9])/gi;
const complexFloatExtensions = /\.(cfile|complex|fc32|fc)$/i;

const findDatatypeInFileName = (name: string): Datatype | undefined => {
  for (const [, kind = '', order = ''] of name.matchAll(datatypePattern)) {
    const type = parseDatatypeName(`${kind}${order === '' ? '' : `_${order}`}`);
    if (type !== undefined) return type;
  }
  const [, extension] = complexFloatExtensions.exec(name) ?? [];
  return extension === undefined ? undefined : parseDatatypeName(extension);
};

const unitMultipliers: Readonly<Record<string, number>> = { '': 1, k: 1e3, m: 1e6, g: 1e9 };

/**
 * Matches a decimal number. After a hyphen, `_` may be the decimal point, as in Universal Radio Hacker's `-433_92MHz`.
 */
const decimalPattern = String.raw`(?<number>(?<=-)\d+_\d+|\d+(?:\.\d+)?(?:e\d+)?)`;
const numberPattern = (pattern: string, flags = 'gi'): RegExp =>
  new RegExp(pattern.replace('NUMBER', decimalPattern), flags);

/** Patterns for a sample rate, such as `20msps`, `fs_20e6` or rtl_433's `250k`. */
const ratePatterns = [
  numberPattern('NUMBER(?<unit>[kmg]?)sps'),
  numberPattern('(?<![a-z])(?:fs|sr|(?:samp(?:le|ling)?[_-]?)?rate)[_=-]?NUMBER(?<unit>[kmg]?)(?![a-z0-9]|[.]\\d)'),
  numberPattern('(?<=^|_)NUMBER(?<unit>k)(?=$|[_.])', 'g'),
];
/** Patterns for a carrier frequency, such as `97100000Hz`, `868.3MHz`, `fc_2412e6` or rtl_433's `433.92M`. */
const carrierPatterns = [
  numberPattern('NUMBER(?<unit>[kmg]?)hz'),
  numberPattern(
    '(?<![a-z])(?:fc|f|freq(?:uency)?|cent(?:er|re)(?:[_-]?freq(?:uency)?)?)[_=-]?NUMBER(?<unit>[kmg]?)(?![a-z0-9]|[.]\\d)',
  ),
  numberPattern('(?<=^|_)NUMBER(?<unit>M)(?=$|[_.])', 'g'),
];
/** Minimum value for a frequency. Smaller numbers in a file name mean something else, such as the 32 in a datatype. */
const minHz = 10_000;

const extractFrequencies = (name: string, patterns: readonly RegExp[]): readonly number[] =>
  patterns
    .map((pattern) =>
      Array.from(name.matchAll(pattern), ({ groups: { number = '', unit = '' } = {} }) =>
        Math.round(Number(number.replace('_', '.')) * (unitMultipliers[unit.toLowerCase()] ?? 1)),
      ).filter((hz) => hz >= minHz),
    )
    .find((frequencies) => frequencies.length > 0) ?? [];

/**
 * Extracts metadata from a file name.
 * @param name the base name, without a directory
 */
export const parseFileName = (name: string): FileNameMetadata => {
  const { center, rate, type } = gqrxNamePattern.exec(name)?.groups ?? {};
  if (type !== undefined)
    return {
      datatype: parseDatatypeName(type),
      rateHz: Number(rate),
      centerHz: Number(center),
      unixUs: parseStartTime(name),
    };
  // A name may give both carrier and bandwidth in Hz; the larger is the carrier. The bandwidth is the default rate.
  const [centerHz, bandwidthHz] = extractFrequencies(name, carrierPatterns).toSorted((a, b) => b - a);
  return {
    datatype: findDatatypeInFileName(name),
    rateHz: extractFrequencies(name, ratePatterns)[0] ?? bandwidthHz,
    centerHz,
    unixUs: parseStartTime(name),
  };
};
