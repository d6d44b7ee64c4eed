/** Warns about a `where` filter that finds nothing because of its form, such as a range or a value of the wrong type. */
import type { KeyedActorSummary } from '../../../core/messaging/keyedActors.ts';
import { isStorable } from '../../../core/state/values.ts';
import { warnOnce } from '../../../options/warnings.ts';

/** The comparison operators of common database clients. */
const operatorPattern = /^(\$\w+|[gl]te?|eq|neq?|equals|not|in|notIn|between|like|contains|startsWith|endsWith)$/;

const typeOf = (value: unknown): string => Object.prototype.toString.call(value).slice('[object '.length, -1);
const isPresent = (value: unknown): boolean => value !== undefined && value !== null;

const findMismatch = (field: string, expected: unknown, actors: readonly KeyedActorSummary[]): string | undefined => {
  if (!isPresent(expected)) return undefined;
  if (Number.isNaN(expected) || !isStorable(expected)) return 'no stored value can equal it';
  const type = typeOf(expected);
  if (actors.some(({ fields }) => typeOf(fields[field]) === type)) return undefined;
  const operator =
    type === 'Object' ? Object.keys(expected as object).find((name) => operatorPattern.test(name)) : undefined;
  if (operator !== undefined) return `operators such as '${operator}' are not supported`;
  const example = actors.find(({ fields }) => isPresent(fields[field]));
  return example && `its type is ${type}, but the stored values have the type ${typeOf(example.fields[field])}`;
};

export const warnAboutImpossibleFilters = (name: string, where: object, actors: readonly KeyedActorSummary[]): void => {
  for (const [field, expected] of Object.entries(where)) {
    const mismatch = findMismatch(field, expected, actors);
    if (mismatch !== undefined)
      warnOnce(
        'ISOCHRON_FILTER_NEVER_MATCHES',
        `The filter where.${field} for '${name}'`,
        `cannot match, because ${mismatch}. \`where\` tests only for equality, so filter the returned \`fields\` for anything else.`,
      );
  }
};
