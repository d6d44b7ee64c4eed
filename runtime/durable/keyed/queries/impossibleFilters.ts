/** Warns about a `where` filter that finds nothing because of its form, such as a range or a value of the wrong type. */

import { emitWarningOnce } from '../../../../protocol/warnings.ts';
import { isStorable } from '../../../core/state/values.ts';
import { type FieldColumn, typeOf } from './fieldColumn.ts';

/** The comparison operators of common database clients. */
const operatorPattern = /^(\$\w+|[gl]te?|eq|neq?|equals|not|in|notIn|between|like|contains|startsWith|endsWith)$/;

const findMismatch = (expected: unknown, storedTypes: readonly string[]): string | undefined => {
  if (expected === undefined || expected === null) return undefined;
  if (Number.isNaN(expected) || !isStorable(expected)) return 'no stored value can equal it';
  const type = typeOf(expected);
  if (storedTypes.includes(type)) return undefined;
  const operator =
    type === 'Object' ? Object.keys(expected as object).find((name) => operatorPattern.test(name)) : undefined;
  if (operator !== undefined) return `operators such as '${operator}' are not supported`;
  return storedTypes[0] && `its type is ${type}, but the stored values have the type ${storedTypes[0]}`;
};

export const warnAboutImpossibleFilters = (
  name: string,
  where: object,
  fields: ReadonlyMap<string, FieldColumn>,
): void => {
  for (const [field, expected] of Object.entries(where)) {
    const mismatch = findMismatch(expected, fields.get(field)?.types ?? []);
    if (mismatch !== undefined)
      emitWarningOnce(
        'ISOCHRON_FILTER_NEVER_MATCHES',
        `The filter where.${field} for '${name}'`,
        `cannot match, because ${mismatch}. \`where\` tests only for equality, so filter the returned \`fields\` for anything else.`,
      );
  }
};
