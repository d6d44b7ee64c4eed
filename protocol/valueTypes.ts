/**
 * Type checks that also hold for values from another realm, where `instanceof` fails. Under Jest, for example, the
 * application runs in a `vm` context, while `response.json()`, `structuredClone` and Node's errors create their values
 * outside it. This file also runs in the browser.
 */

const hasTag = (value: unknown, tag: string): boolean =>
  typeof value === 'object' && value !== null && Object.prototype.toString.call(value) === tag;

/** Whether this is the `Object.prototype` of any realm. */
export const isObjectPrototype = (prototype: object): boolean =>
  Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, 'isPrototypeOf');

/** Whether a value is an object literal, or an object without a prototype. */
export const isPlainObject = (value: unknown): boolean => {
  if (typeof value !== 'object' || value === null) return false;
  const prototype = Object.getPrototypeOf(value) as object | null;
  return prototype === Object.prototype || prototype === null || isObjectPrototype(prototype);
};

/** Whether a value is a `Uint8Array`, which includes a `Buffer`. */
export const isBytes = (value: unknown): value is Uint8Array =>
  value instanceof Uint8Array || (ArrayBuffer.isView(value) && hasTag(value, '[object Uint8Array]'));

export const isDate = (value: unknown): value is Date => hasTag(value, '[object Date]');

const isFromOtherRealm = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && !(value instanceof Object);

export const isMap = (value: unknown): value is Map<unknown, unknown> =>
  value instanceof Map || (isFromOtherRealm(value) && hasTag(value, '[object Map]'));

export const isSet = (value: unknown): value is Set<unknown> =>
  value instanceof Set || (isFromOtherRealm(value) && hasTag(value, '[object Set]'));

/** Whether a value inherits from the built-in error class with this name, in any realm. */
export const extendsErrorClass = (value: object, className: string): boolean => {
  for (let prototype = Object.getPrototypeOf(value); prototype !== null; prototype = Object.getPrototypeOf(prototype))
    if (Object.hasOwn(prototype, 'constructor') && prototype.constructor?.name === className) return true;
  return false;
};

/** The prototypes decide, because some libraries build their errors without the `Error` constructor. */
export const isError = (value: unknown): value is Error =>
  value instanceof Error || (isFromOtherRealm(value) && extendsErrorClass(value, 'Error'));
