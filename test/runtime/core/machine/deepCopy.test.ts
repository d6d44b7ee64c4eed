import { expect, test } from 'vitest';
import { deepCopy } from '../../../../runtime/core/machine/deepCopy.ts';

test('a field with an inherited name is copied as data, and does not change the prototype', () => {
  const original = JSON.parse('{ "__proto__": { "isAdmin": true }, "toString": { "count": 1 }, "name": "a" }');
  const copy = deepCopy(original) as object;
  expect(Object.getPrototypeOf(copy)).toBe(Object.prototype);
  expect(Object.entries(copy)).toEqual(Object.entries(original));
  expect(Object.values(copy)[0]).not.toBe(Object.values(original)[0]);
});
