/** The oracle of test/runtime/core/state/xstateOracle.test.ts on further machines. */
import { beforeEach, expect, test } from 'vitest';
import { compareWithXState, muteWarnings } from '../support/durable/xstateOracle.ts';
import { scaled } from './scale.ts';

beforeEach(muteWarnings);

const batchSize = 500;
const firstSeeds = Array.from({ length: scaled(1) }, (_, batch) => 1_000 + batch * batchSize);

test.each(firstSeeds)(`${batchSize} machines from seed %i agree with plain XState`, async (first) => {
  let steps = 0;
  for (let seed = first; seed < first + batchSize; seed++) steps += await compareWithXState(seed);
  expect(steps).toBeGreaterThan(10 * batchSize);
});
