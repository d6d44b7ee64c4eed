/**
 * Checks the guarantees of lanes for a range of seeds. It stops after three failures, because each one is shortened.
 *
 * `SEEDS=2001-3000 npm run test:long -- --mode built long/lanes`
 */
import { describe, expect, test } from 'vitest';
import { storageKinds } from '../support/durable/deployment.ts';
import { checkSeed } from '../support/durable/lanes/driver.ts';
import { scaled } from './scale.ts';

const [first = 1, last = first] = (process.env.SEEDS ?? `1-${scaled(2_000)}`).split('-').map(Number);
const failuresMax = 3;

describe.each(storageKinds)('on %s', (kind) => {
  test(`lanes keep their guarantees, with the seeds ${first} to ${last}`, async () => {
    const failures: string[] = [];
    for (let seed = first; seed <= last && failures.length < failuresMax; seed++) {
      const failure = await checkSeed(kind, seed);
      if (failure !== '') failures.push(failure);
    }
    expect(failures.length, failures.join('\n\n')).toBe(0);
  });
});
