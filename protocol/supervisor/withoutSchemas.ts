/** Helpers and limits that the CLI and the web UI need without loading the schemas in `verbs.ts`. */
import { isPlainObject } from '../valueTypes.ts';

/** How many dead letters are resent or discarded together, so that they share flushes. */
export const letterBatchSize = 32;

/** Formats a state value on one line: `a.b` for nested states and `a(b | c)` for parallel ones. */
export const stateText = (value: unknown): string => {
  if (typeof value === 'string') return value;
  if (typeof value !== 'object' || value === null) return '?';
  return Object.entries(value).map(formatParallelRegion).join(' | ');
};

const formatParallelRegion = ([region, childValue]: [string, unknown]): string => {
  if (typeof childValue === 'string') return `${region}.${childValue}`;
  const regionCount = Object.keys(childValue as object).length;
  if (regionCount === 0) return region;
  return regionCount === 1 ? `${region}.${stateText(childValue)}` : `${region}(${stateText(childValue)})`;
};

/** Lists the active states of a state value, parents first. Each is a list of keys, because a key may contain dots. */
export const activeKeyPaths = (value: unknown): readonly (readonly string[])[] => {
  if (typeof value === 'string') return [[value]];
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([key, substate]) => [
    [key],
    ...activeKeyPaths(substate).map((keys) => [key, ...keys]),
  ]);
};

/** Whether the state with a path such as `paying.card` is active. Unlike XState's `matches`, it allows dots in keys. */
export const isPathActive = (path: string, value: unknown): boolean => {
  if (typeof value !== 'object' || value === null) return value === path;
  return Object.entries(value).some(
    ([key, substate]) =>
      key === path || (path.startsWith(`${key}.`) && isPathActive(path.slice(key.length + 1), substate)),
  );
};

/** Maximum number of dead letters in one reply, which is also the number that a node retains. */
export const deadLettersMax = 1_000;
/**
 * Function names that carry no information. JavaScript names an anonymous function after the property that holds it.
 */
const genericFunctionNames = new Set(['', 'actions', 'entry', 'exit', 'guard', 'src', 'anonymous']);
const sourceLengthMax = 44;

/**
 * Returns the name of an action or guard. For a short anonymous function, returns its source, such as `event.mode ===
 * 'a'`.
 */
export const describeFunction = (fn: { readonly name: unknown }): string => {
  // A class may define its own static `name`, which need not be a string.
  const name = typeof fn.name === 'string' ? fn.name : '';
  if (!genericFunctionNames.has(name)) return name;
  const source = String(fn).replace(/\s+/g, ' ').trim();
  // Extract the body of `(…) => expression`, or else the expression in `{ return expression }`.
  const expression = /^[^>]*=>(?! ?\{) ?(.+)$/.exec(source)?.[1];
  const text = expression ?? /\{ ?return ([^;{}]+);? ?\}$/.exec(source)?.[1];
  return text === undefined || text.length > sourceLengthMax ? 'inline' : text;
};

/** How many of the actors in one list come with their pending work, for which each record has to be read. */
export const actorsWithWorkMax = 200;

/** The operators of `where`, and those of common database clients, which must be refused. */
const operatorPattern = /^(\$\w+|[gl]te?|eq|neq?|equals|not|in|notIn|between|like|contains|startsWith|endsWith)$/;

export const looksLikeOperators = (value: unknown): boolean => {
  const names = isPlainObject(value) ? Object.keys(value as object) : [];
  return names.length > 0 && names.every((name) => operatorPattern.test(name));
};
