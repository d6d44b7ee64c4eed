/** Tests the reproducibility and uniformity of the random generators. */

import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createVirtualWorld } from '../../../index.ts';
import { createRandom, createSeededRandom, integerBelow, jitter } from '../../../runtime/world/random.ts';

const draw = (seed: number, count = 8) => {
  const random = createSeededRandom(seed);
  return Array.from({ length: count }, () => random.fraction());
};

describe('seeded randomness', () => {
  it('produces fixed values, which must never change because printed seeds depend on them', () => {
    const random = createSeededRandom(42);
    expect(Buffer.from(random.bytes(12)).toString('hex')).toMatchInlineSnapshot(`"304dc2239dd4af9b30be55e7"`);
    expect(random.fraction()).toMatchInlineSnapshot(`0.5103580993273814`);
    expect(random.fork('validator-1').fraction()).toMatchInlineSnapshot(`0.15902474198793937`);
  });

  it('is reproducible for any seed and differs between seeds', () => {
    fc.assert(
      fc.property(fc.maxSafeNat(), fc.maxSafeNat(), (a, b) => {
        expect(draw(a)).toEqual(draw(a));
        if (a !== b) expect(draw(a)).not.toEqual(draw(b));
      }),
    );
  });

  it('exposes its seed', () => {
    expect(createSeededRandom(7).seed).toBe(7);
  });

  it('forks depend only on the seed and the name', () => {
    const quiet = createSeededRandom(1);
    const busy = createSeededRandom(1);
    for (let i = 0; i < 100; i++) busy.fraction();
    busy.fork('other').fraction();
    expect(busy.fork('loss').fraction()).toBe(quiet.fork('loss').fraction());
    expect(quiet.fork('loss').fraction()).not.toBe(quiet.fork('jitter').fraction());
    expect(quiet.fork('a').fork('b').seed).not.toBe(quiet.fork('b').fork('a').seed);
    expect(createSeededRandom(quiet.fork('loss').seed).fraction()).toBe(quiet.fork('loss').fraction());
  });

  it.each([-1, 0.5, 2 ** 53, Number.NaN])('rejects the seed %s', (seed) => {
    expect(() => createSeededRandom(seed)).toThrow(RangeError);
  });
});

describe.each([
  ['seeded', () => createSeededRandom(20_261_121)],
  ['real', createRandom],
] as const)('%s randomness', (_, create) => {
  it('returns the requested number of bytes', () => {
    const random = create();
    for (const length of [0, 1, 3, 4, 5, 16, 1_000]) {
      const bytes = random.bytes(length);
      expect([bytes.length, bytes.constructor]).toEqual([length, Uint8Array]);
    }
    expect(() => random.bytes(-1)).toThrow(RangeError);
  });

  it('never returns the same bytes twice', () => {
    const random = create();
    const seen = new Set<string>();
    for (let i = 0; i < 2_000; i++) {
      seen.add(Buffer.from(random.bytes(12 + (i % 60))).toString('hex', 0, 12));
      if (i % 7 === 0) random.fraction();
    }
    expect(seen.size).toBe(2_000);
  });

  it('produces uniform fractions and unbiased bits', () => {
    const random = create();
    const draws = 50_000;
    const bins = new Array(20).fill(0);
    for (let i = 0; i < draws; i++) bins[Math.floor(random.fraction() * bins.length)]++;
    // Chi-squared with 19 degrees of freedom is above 70 once in 10^8 runs.
    const expected = draws / bins.length;
    expect(bins.reduce((sum, n) => sum + (n - expected) ** 2 / expected, 0)).toBeLessThan(70);
    const bytes = random.bytes(draws);
    for (let bit = 0; bit < 8; bit++) {
      const set = bytes.reduce((sum, byte) => sum + ((byte >> bit) & 1), 0);
      expect(Math.abs(set / draws - 0.5)).toBeLessThan(0.015);
    }
  });

  it('keeps integers below their bound and jitter within its range', () => {
    const random = create();
    const seen = new Set<number>();
    for (let i = 0; i < 1_000; i++) {
      seen.add(integerBelow(random, 5));
      expect(Math.abs(jitter(random, 200, 0.1) - 200)).toBeLessThanOrEqual(20);
    }
    expect([...seen].sort()).toEqual([0, 1, 2, 3, 4]);
    for (const bound of [0, -1, 1.5, Number.NaN]) expect(() => integerBelow(random, bound)).toThrow(RangeError);
  });
});

it('a seed gives a virtual World the same keys as in the previous release', () => {
  const { peerId } = createVirtualWorld({ seed: 7 }).world.identity;
  expect(peerId).toBe('UCGLXL22IIK53TTC7ZLUKV5WENANII6N3XDROPIXEQX3Y6XW6FDQSB7H');
});
