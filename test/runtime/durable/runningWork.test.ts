/** The generative test of running work, with a few seeds. `test/long/runningWork.test.ts` runs more. */
// @module-tag slow
import { describe, expect, test } from 'vitest';
import { storageKinds } from '../../support/durable/deployment.ts';
import { checkSeed } from '../../support/durable/runningWork/model.ts';

const seeds = Array.from({ length: 15 }, (_, index) => index + 1);

describe.each(storageKinds)('on %s', (kind) => {
  test.each(seeds)('no work is interrupted without a cause, with seed %i', async (seed) =>
    expect(await checkSeed(kind, seed)).toBe(''),
  );
});
