/** The kinds of values that arguments and options take, and their parsers. */

import { messageOf, UsageError } from '../../cluster/errors.ts';
import { checkForRoundedInteger } from '../../protocol/exactNumbers.ts';
import { readMac, validateSenderMac } from '../../protocol/mac.ts';
import { checkForOctalAddress, parseJson } from '../../protocol/text.ts';
import { parseDuration } from '../times.ts';

export type ArgumentValue = string | number | boolean | readonly string[];

/** How a value is parsed and checked; an invalid value is a usage error (exit 2). */
export type ValueSpec =
  | {
      readonly kind: 'text';
      readonly placeholder: string;
      readonly completes?: CompletionKind;
      /** Words with a special meaning, such as subcommand names, which shell completion offers first. */
      readonly words?: readonly string[];
      /** The text is a comma-separated list, which a repeated option extends. */
      readonly isCommaList?: true;
    }
  | { readonly kind: 'count'; readonly min: number; readonly max: number }
  /** A duration such as `500ms`, `30s`, `5m` or `2h`, parsed to milliseconds. */
  | { readonly kind: 'duration'; readonly refusesMinutes?: true }
  /** A size such as `500MB`, parsed to bytes. As in the configuration of nats-server, 1 KB is 1,024 bytes. */
  | { readonly kind: 'size' }
  | { readonly kind: 'choice'; readonly choices: readonly string[] };

/** What shell completion offers for a value. */
export type CompletionKind = 'cluster' | 'directory' | 'file' | 'node';

export const text = (placeholder: string, completes?: CompletionKind) =>
  ({ kind: 'text', placeholder, ...(completes === undefined ? {} : { completes }) }) as const;

export const commaList = (placeholder: string) => ({ kind: 'text', placeholder, isCommaList: true }) as const;

export const integerInRange = (min: number, max: number) => ({ kind: 'count', min, max }) as const;

export const choice = <const Choice extends string>(...choices: readonly Choice[]) =>
  ({ kind: 'choice', choices }) as const;

export const duration = { kind: 'duration' } as const;

/** A duration without the unit `m`, which backup tools such as restic read as months. */
export const retentionPeriod = { kind: 'duration', refusesMinutes: true } as const;

/** Matches the placeholder of an option whose value is a network address, such as `<url>` or `<address:port>`. */
const addressPlaceholder = /\b(?:address|host|url)\b/;

/** Returns the parsed value or, for invalid input, a description of the expected format. */
export const parseValue = (
  spec: ValueSpec | undefined,
  text: string,
): { value: ArgumentValue } | { expected: string } => {
  switch (spec?.kind) {
    case 'count': {
      const value = /^\d{1,9}$/.test(text) ? Number(text) : Number.NaN;
      return value >= spec.min && value <= spec.max
        ? { value }
        : { expected: `a number from ${spec.min} to ${spec.max}` };
    }
    case 'duration': {
      const value = parseDuration(text);
      if (spec.refusesMinutes === true && (value === undefined || text.endsWith('m')))
        return { expected: 'days or hours, such as 180d or 12h (m could mean minutes or months)' };
      return value === undefined ? { expected: 'a duration such as 500ms, 30s, 5m or 2h' } : { value };
    }
    case 'size': {
      const [, amount, unit = ''] = /^(\d{1,15}(?:\.\d+)?) ?(?:([KMGT])i?)?B?$/i.exec(text) ?? [];
      const value = Math.floor(Number(amount) * 1_024 ** ['', 'K', 'M', 'G', 'T'].indexOf(unit.toUpperCase()));
      return Number.isSafeInteger(value) ? { value } : { expected: 'a size such as 500MB or 20GB' };
    }
    case 'choice':
      return spec.choices.includes(text) ? { value: text } : { expected: `one of ${spec.choices.join(', ')}` };
    default: {
      // An empty string is rejected, because it often comes from an unset shell variable, and as a path it would mean
      // the current directory.
      if (text === '') return { expected: 'at least one character' };
      const expected = addressPlaceholder.test(spec?.placeholder ?? '') ? checkForOctalAddress(text) : undefined;
      return expected === undefined ? { value: text } : { expected };
    }
  }
};

/** Encoders are recursive, so a much deeper value would overflow the stack. */
const jsonDepthMax = 1_000;

const isDeeperThan = (depth: number, value: unknown): boolean =>
  typeof value === 'object' &&
  value !== null &&
  (depth === 0 || Object.values(value).some((part) => isDeeperThan(depth - 1, part)));

/**
 * Parses the JSON value of an option. An integer that would be rounded is rejected.
 * @throws UsageError
 */
export const parseJsonOption = (source: string, text: string): unknown => {
  let value: unknown;
  try {
    value = parseJson(text);
  } catch (cause) {
    throw new UsageError(`${source}: ${messageOf(cause)}`, { cause });
  }
  if (isDeeperThan(jsonDepthMax, value))
    throw new UsageError(`${source}: nested more than ${jsonDepthMax} levels deep`);
  const problem = checkForRoundedInteger(text);
  if (problem !== undefined) throw new UsageError(`${source}: ${problem}`);
  return value;
};

/**
 * Parses the value of an option as a unicast MAC address, and returns it as plain hex.
 * @throws UsageError
 */
export const parseMacOption = (option: string, text: string | undefined): string | undefined => {
  if (text === undefined) return undefined;
  const mac = readMac(text);
  if (mac === undefined || validateSenderMac(mac) !== undefined)
    throw new UsageError(`${option}: expected a unicast MAC address, such as 02:00:5e:10:00:01, got '${text}'`);
  return mac;
};
