/**
 * Checks that running tasks and jobs are interrupted only for a cause of their own, for a range of seeds.
 *
 * `SEEDS=1-2000 npm run test:long -- --mode built long/runningWork`
 */
import { describe, expect, test } from 'vitest';
import { storageKinds } from '../support/durable/deployment.ts';
import { checkSeed } from '../support/durable/runningWork/model.ts';
import { scaled } from './scale.ts';

const [first = 1, last = first] = (process.env.SEEDS ?? `1-${scaled(100)}`).split('-').map(Number);

describe.each(storageKinds)('on %s', (kind) => {
  test(`no work is interrupted without a cause, with the seeds ${first} to ${last}`, async () => {
    for (let seed = first; seed <= last; seed++) expect.soft(await checkSeed(kind, seed), `seed ${seed}`).toBe('');
  });
});
