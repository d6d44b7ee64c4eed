/**
 * Compares keyed actors, a singleton and durable jobs with their model for a range of seeds.
 *
 * `SEEDS=1-2000 npm run test:long -- --mode built long/lives`
 */
import { describe, expect, test } from 'vitest';
import { storageKinds } from '../support/durable/deployment.ts';
import { checkSeed, checkSeedAtLimits } from '../support/durable/lives/seeds.ts';
import { scaled } from './scale.ts';

const [first = 1, last = first] = (process.env.SEEDS ?? `1-${scaled(250)}`).split('-').map(Number);

describe.each(storageKinds)('on %s', (kind) => {
  test(`every call and read fits the model, with the seeds ${first} to ${last}`, async () => {
    for (let seed = first; seed <= last; seed++) expect.soft(await checkSeed(kind, seed), `seed ${seed}`).toBe('');
  });

  test(`nothing that was acknowledged is lost at a limit, with the seeds ${first} to ${last}`, async () => {
    for (let seed = first; seed <= last; seed++)
      expect.soft(await checkSeedAtLimits(kind, seed), `seed ${seed}`).toBe('');
  });
});
