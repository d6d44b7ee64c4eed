/** The encoder for stored values must produce the bytes that earlier releases produced with cbor-x. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeCbor } from '../../bus/codec.ts';
import { encodeValue } from '../../runtime/core/state/values.ts';
import { encodeIfPlain, encodePlain } from '../../storage/cborWriter.ts';

const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const expectSameBytes = (value: unknown): void => {
  expect(hexOf(encodePlain(value))).toBe(hexOf(encodeCbor(value)));
};

test('values at the boundaries of each width are encoded like cbor-x encodes them', () => {
  const sizes = [0, 23, 24, 63, 64, 255, 256, 65_535, 65_536];
  const numbers = [...sizes, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 32 + 1, 2 ** 53, 1e-20, 0.5, Number.POSITIVE_INFINITY];
  for (const number of numbers) expectSameBytes([number, -number, -number - 1]);
  for (const size of sizes)
    expectSameBytes(['x'.repeat(size), 'é'.repeat(size), new Uint8Array(size), Array(size).fill(null)]);
  expectSameBytes([Number.NaN, 1n, -(2n ** 70n), undefined, '😀', 'a\ud800', 'Ā', Buffer.from('bytes')]);
});

test('arbitrary plain data is encoded like cbor-x encodes it', { tags: 'slow' }, () => {
  const text = fc.string({ unit: 'binary', maxLength: 80 });
  const values = [text, fc.string(), fc.double(), fc.integer(), fc.boolean(), fc.uint8Array(), fc.constant(null)];
  fc.assert(fc.property(fc.anything({ key: text, values, withNullPrototype: true }), expectSameBytes), { seed: 1 });
});

test('a result stays intact when later values outgrow the buffer', () => {
  const first = encodePlain('first', 2);
  expect(encodePlain(['a', new Uint8Array(3_000_000), 'b'])).toHaveLength(3_000_010);
  expect([hexOf(first), hexOf(encodePlain(1))]).toEqual(['0000656669727374', '01']);
});

test.each([23, 24, 255, 256])('an object with %d fields is encoded like cbor-x encodes it', (length) => {
  expectSameBytes([Object.fromEntries(Array.from({ length }, (_, i) => [`field${i}`, { i }])), 'next']);
});

test('the single pass encodes plain data like its validated copy, and refuses everything else', () => {
  const plain = {
    list: [1, -1.5, null, true, '😀', 'x'.repeat(99)],
    bytes: Uint8Array.of(1),
    bare: Object.create(null),
  };
  expect(encodeIfPlain(plain)).toEqual(encodePlain(encodeValue(plain, '')));
  const cycle: unknown[] = [];
  cycle.push(cycle);
  const primitives = [undefined, -0, 1n, 'a\ud800', Symbol(), () => {}];
  const containers = [new Date(), new Map(), new Error(), Buffer.of(1), Array(1), cycle];
  const fields = [{ $isochron: 1 }, { '\ud800': 1 }, JSON.parse('{"__proto__":1}')];
  for (const value of [...primitives, ...containers, ...fields]) expect(encodeIfPlain([{ value }, 1])).toBeUndefined();
});
