/** The building blocks of the option validation rules in table.ts. */
import type { OptionRule, OptionRules } from './check.ts';

export const rule = (expected: string, isValid: OptionRule['isValid']): OptionRule => ({ expected, isValid });

export const required = (base: OptionRule): OptionRule => ({ ...base, isRequired: true });

export const withSynonyms = (base: OptionRule, ...synonyms: readonly string[]): OptionRule => ({ ...base, synonyms });

export const numberMatching = (expected: string, predicate: (value: number) => boolean): OptionRule =>
  rule(expected, (value) => typeof value === 'number' && predicate(value));

export const integerAtLeast = (min: number): OptionRule =>
  numberMatching(`must be a whole number, ${min} or more`, (value) => Number.isSafeInteger(value) && value >= min);

export const oneOf = (...choices: readonly string[]): OptionRule =>
  rule(`must be one of ${choices.join(', ')}`, (value) => choices.includes(value as string));

export const duration = numberMatching(
  'must be a finite number of milliseconds, 0 or more',
  (ms) => Number.isFinite(ms) && ms >= 0,
);
export const flag = rule('must be true or false', (value) => typeof value === 'boolean');
export const text = rule('must be a string', (value) => typeof value === 'string');
export const callback = rule('must be a function', (value) => typeof value === 'function');
export const object = rule('must be an object', (value) => typeof value === 'object' && value !== null);
export const stringList = rule(
  'must be a list of strings',
  (value) => Array.isArray(value) && value.every(text.isValid),
);
export const schema = rule('must be a Standard Schema, such as one from Zod', (value) => '~standard' in Object(value));

/** Accepts every value. It is used for application data, and for options that are validated where they are used. */
export const anything = rule('may be any value', () => true);

/** Returns the rule for an option that is an object with these fields. */
export const group = <Fields extends OptionRules>(fields: Fields): OptionRule & { readonly fields: Fields } => ({
  ...object,
  fields,
});
