/** Notes what the plain copies of a step's event and context do not show, so that an exported test can rebuild them. */
import { isDate, isError, isMap, isPlainObject, isSet } from '../../protocol/valueTypes.ts';
import { isActorRef } from '../core/machine/xstatePrivate.ts';

type Fields = Readonly<Record<string, unknown>>;
type StepData = { readonly event?: unknown; readonly context?: unknown };

const errorClasses: readonly unknown[] = [Error, RangeError, SyntaxError, TypeError];

/** Returns a snapshot's `types` field, such as `{ 'event.at': 'Date', 'context.password': 'lost' }`. It never throws. */
export const originalTypesOf = (original: StepData, copy: StepData): { readonly types?: Record<string, string> } => {
  const entries = (['event', 'context'] as const).flatMap((root) => comparePart(original, copy, root, root));
  return entries.length === 0 ? {} : { types: Object.fromEntries(entries) };
};

const comparePart = (original: object, copy: object, key: string, path: string): string[][] => {
  try {
    return compare((original as Fields)[key], (copy as Fields)[key], path);
  } catch {
    // A getter has thrown, or the copy has another shape than the original.
    return [[path, 'lost']];
  }
};

const compare = (original: unknown, copy: unknown, path: string): string[][] => {
  // JSON turns -0 into 0, and an undefined item into null.
  if (Object.is(original, -0)) return [[path, '-0']];
  if (original === undefined && /\.\d+$/.test(path)) return [[path, 'undefined']];
  // A stored history holds text that was redacted or truncated earlier.
  if (original === copy) return typeof copy === 'string' && /\[redacted\]|…$/.test(copy) ? [[path, 'lost']] : [];
  if (/^(bigint|number)$/.test(typeof original) && copy === String(original)) return [[path, typeof original]];
  if (typeof original !== 'object' || original === null) return [[path, 'lost']];
  if (isDate(original)) return [[path, copy === original.toJSON() ? 'Date' : 'lost']];
  if (isActorRef(original)) return [[path, 'actor']];
  if (isError(original)) {
    // The copy has neither the class of an error, nor its own fields.
    const isBuiltIn = errorClasses.includes(original.constructor) && !('cause' in original);
    const isWhole = isBuiltIn && Object.keys(original).length === 0 && original.message === (copy as Error).message;
    return [[path, isWhole ? 'Error' : 'lost']];
  }
  if ((isSet(original) || isMap(original)) && original.size === (copy as unknown[]).length)
    return [[path, isSet(original) ? 'Set' : 'Map'], ...compare([...original], copy, path)];
  const keys = Array.isArray(original) || isPlainObject(original) ? Object.keys(original) : undefined;
  if (!keys?.every((key) => Object.hasOwn(copy as object, key))) return [[path, 'lost']];
  return keys.flatMap((key) => comparePart(original, copy as object, key, `${path}.${key}`));
};
