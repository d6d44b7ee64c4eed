/** Turns a condition of `where` into a test of the index's rows. Operands are checked against the stored values. */
import { isDeepStrictEqual } from 'node:util';
import { ownValue } from '../../../../protocol/ownValue.ts';
import { looksLikeOperators } from '../../../../protocol/supervisor/withoutSchemas.ts';
import { isDate, isPlainObject } from '../../../../protocol/valueTypes.ts';
import { isStorable } from '../../../core/state/values.ts';
import { DefinitionError } from '../../../options/definitionError.ts';
import { type FieldColumn, typeOf } from './fieldColumn.ts';

type Types = readonly string[];
/** A test of a stored value, or else what is wrong with the operand. */
type Test = ((value: unknown) => boolean) | string;
type Ordered = number | bigint | string | Date;

/** JSON has neither dates nor bigints, so their text is accepted too. A time needs a zone, which differs between hosts. */
const toStoredType = (value: unknown, types: Types): unknown => {
  if ((typeof value !== 'string' && !Number.isSafeInteger(value)) || types.includes(typeOf(value))) return value;
  const text = String(value);
  const [, date, day] = /^(\d{4}-\d\d-(\d\d))(?:T[\d:.]+(?:Z|[+-]\d\d:\d\d))?$/.exec(text) ?? [];
  // `Date` would move a day such as 31 February into the next month.
  if (types.includes('Date') && date) return new Date(new Date(date).getUTCDate() === Number(day) ? text : Number.NaN);
  return types.includes('BigInt') && /^-?\d+$/.test(text) ? BigInt(text) : value;
};

const findMismatch = (value: unknown, types: Types): string | undefined => {
  if (value === undefined || value === null || types.length === 0 || types.includes(typeOf(value))) return undefined;
  return `has the type ${typeOf(value)}, but the stored values have the type ${types.join(' or ')}`;
};

const orderedTypeOf = (value: unknown): string => (typeof value === 'bigint' ? 'Number' : typeOf(value));

const comparison = (compare: (value: Ordered, bound: Ordered) => boolean) => (operand: unknown, types: Types) => {
  const bound = toStoredType(operand, types) as Ordered;
  const type = orderedTypeOf(bound);
  if (!['Number', 'String', 'Date'].includes(type) || Number.isNaN(bound.valueOf()))
    return 'must be a number, a bigint, a string or a valid Date';
  const test = (value: unknown) => orderedTypeOf(value) === type && compare(value as Ordered, bound);
  return findMismatch(bound, types) ?? test;
};

const operators: Readonly<Record<string, (operand: unknown, types: Types) => Test>> = {
  gt: comparison((value, bound) => value > bound),
  gte: comparison((value, bound) => value >= bound),
  lt: comparison((value, bound) => value < bound),
  lte: comparison((value, bound) => value <= bound),
  in: (operand, types) => {
    if (!Array.isArray(operand)) return 'must be an array';
    const items = new Set(operand.map((item) => toStoredType(item, types)));
    const objects = [...items].filter((item) => typeof item === 'object');
    // One item of a stored type is enough, because the field may have further types that no actor holds at present.
    const mismatches = [...items].map((item) => findMismatch(item, types));
    if (items.size > 0 && !mismatches.includes(undefined)) return `lists a value that ${mismatches[0]}`;
    return (value) => items.has(value) || objects.some((item) => isDeepStrictEqual(value, item));
  },
  startsWith: (prefix, types) => {
    if (typeof prefix !== 'string') return 'must be a string';
    return findMismatch(prefix, types) ?? ((value) => typeof value === 'string' && value.startsWith(prefix));
  },
};
const hint = `use ${Object.keys(operators).join(', ')}`;

/** @throws DefinitionError for an unknown operator, or a value or an operand of the wrong type */
export const rowTestOf = (actor: string, path: string, condition: unknown, column: FieldColumn) => {
  const { types } = column;
  const expected = toStoredType(condition, types);
  const isEqual = column.matcherOf(expected);
  if (
    !isPlainObject(condition) ||
    ((types.length === 0 || types.includes('Object')) && !looksLikeOperators(condition))
  ) {
    const isInvalid = Number.isNaN(isDate(expected) ? expected.getTime() : expected) || !isStorable(expected);
    const problem = isInvalid ? 'is NaN, an invalid Date or not storable' : findMismatch(expected, types);
    if (problem !== undefined) throw new DefinitionError(actor, path, problem);
    return isEqual;
  }
  const tests: Exclude<Test, string>[] = [];
  for (const [name, operand] of Object.entries(condition as object)) {
    const test = ownValue(operators, name)?.(operand, types) ?? `is not an operator: ${hint}`;
    if (typeof test !== 'string') tests.push(test);
    else if (column.holdsOperatorLikeObjects) return isEqual;
    else throw new DefinitionError(actor, `${path}.${name}`, test);
  }
  if (tests.length === 0) throw new DefinitionError(actor, path, `has no operator: ${hint}`);
  return (row: number): boolean => tests.every((test) => test(column.get(row))) || isEqual(row);
};
