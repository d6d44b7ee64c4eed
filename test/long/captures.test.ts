/**
 * Fuzzes every capture parser with corrupt inputs, and checks for crashes, hangs and excessive memory use.
 */
import { expect, test } from 'vitest';
import { fuzzCaptures, parsers } from '../support/hardware/captureFuzz.ts';
import { scaled } from './scale.ts';

const seed = Number(process.env.ISOCHRON_SEED ?? 1);

test.each(parsers)(`the %s parser survives corrupt captures (seed ${seed})`, (_, examples) => {
  expect(fuzzCaptures(examples, scaled(20_000), seed)).toBeUndefined();
});
