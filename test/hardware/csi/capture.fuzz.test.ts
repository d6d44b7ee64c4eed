/**
 * Fuzzes the capture parsers: damaged input must yield frames and counts, never an exception. `npm run test:long` runs
 * a million cases per parser.
 */
// @module-tag slow
import { expect, test } from 'vitest';
import { fuzzCaptures, parsers } from '../../support/hardware/captureFuzz.ts';

const seed = Number(process.env.ISOCHRON_SEED ?? 20_261_217);

test.each(parsers)(`%s: 500 damaged captures, from seed ${seed}`, (_, examples) => {
  expect(fuzzCaptures(examples, 500, seed)).toBeUndefined();
});
