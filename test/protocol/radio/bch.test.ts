/** Tests the secure sketch that corrects a single-bit error. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { leakedBitCount, makeSketch, recoverFromSketch, sketchBitsMax } from '../../../protocol/radio/bch.ts';

/** `npm run test:long` raises this to thousands of runs. */
const numRuns = Number(process.env.RUNS ?? 200);

const bitsOf = (count: number) =>
  fc.array(fc.nat(1), { minLength: count, maxLength: count }).map((bits) => Uint8Array.from(bits));
const words = fc.integer({ min: 16, max: sketchBitsMax }).chain((count) =>
  fc.record({
    bits: bitsOf(count),
    seed: fc.uint8Array({ minLength: 128, maxLength: 128 }),
    place: fc.nat(count - 1),
    other: fc.integer({ min: 1, max: count - 1 }),
  }),
);
const flipped = (bits: Uint8Array, place: number): Uint8Array => bits.with(place, 1 - (bits[place] ?? 0));

test('the bits are recovered if at most one differs', { tags: 'slow' }, () => {
  fc.assert(
    fc.property(words, ({ bits, seed, place }) => {
      const sketch = makeSketch(bits, (length) => seed.slice(0, length));
      expect(recoverFromSketch(sketch, bits)).toEqual(bits);
      expect(recoverFromSketch(sketch, flipped(bits, place))).toEqual(bits);
    }),
    { numRuns },
  );
});

test('the bits are never recovered if two differ', { tags: 'slow' }, () => {
  fc.assert(
    fc.property(words, ({ bits, seed, place, other }) => {
      const sketch = makeSketch(bits, (length) => seed.slice(0, length));
      const received = flipped(flipped(bits, place), (place + other) % bits.length);
      expect(recoverFromSketch(sketch, received)).not.toEqual(bits);
    }),
    { numRuns },
  );
});

/** The (n, k) of the single-error codes in Lin & Costello, Error Control Coding, Appendix C. */
const published = [
  [7, 4],
  [15, 11],
  [31, 26],
  [63, 57],
  [127, 120],
  [255, 247],
  [511, 502],
  [1023, 1013],
] as const;

test.each(published)('a sketch of %i bits hides %i of them', (n, k) => {
  expect(leakedBitCount(n)).toBe(n - k);
  expect(leakedBitCount(n - 1)).toBe(n - k);
});

/** Appendix C gives the generator polynomial of the 127-bit code as octal 211. */
test('the code word is a multiple of the published polynomial', () => {
  const last = Uint8Array.of(0x01);
  const word = makeSketch(new Uint8Array(127), (length) =>
    new Uint8Array(length).fill(0, 0, -1).with(length - 1, last[0] ?? 0),
  );
  expect(Number.parseInt(word.join(''), 2)).toBe(0o211);
});

test('a word that is too long for any code is rejected', () => {
  expect(() => leakedBitCount(sketchBitsMax + 1)).toThrow(RangeError);
});
