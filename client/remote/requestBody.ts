/** Encodes an event or an input as JSON, and refuses the values that `JSON.stringify` would empty, replace or omit. */

const jsonTypes = ['String', 'Boolean', 'Null', 'Array', 'Object'];

const typeOf = (value: unknown): string => Object.prototype.toString.call(value).slice('[object '.length, -1);

/**
 * Returns a description of a value that would not arrive, or undefined if it would.
 * @param converted the result of the value's `toJSON` method, if it has one
 */
const findLoss = (value: unknown, converted: unknown, isListItem: boolean): string | undefined => {
  if (typeof converted === 'number') return Number.isFinite(converted) ? undefined : String(converted);
  if (converted === undefined) return isListItem ? 'undefined' : undefined;
  if (converted === null && typeOf(value) === 'Date') return 'an invalid Date';
  // The `toJSON` method of a `Buffer` returns an object, which the server would not convert back to bytes.
  const type = typeOf(ArrayBuffer.isView(value) ? value : converted);
  return jsonTypes.includes(type) ? undefined : `of the type ${type}`;
};

function refuseLoss(this: Readonly<Record<string, unknown>>, name: string, converted: unknown): unknown {
  const loss = findLoss(this[name], converted, Array.isArray(this));
  if (loss === undefined) return converted;
  throw new TypeError(`the value at '${name}' is ${loss}, which JSON cannot carry: convert it before you send it`);
}

/** @throws TypeError */
export const toRequestBody = (payload: object): string => JSON.stringify(payload, refuseLoss);
