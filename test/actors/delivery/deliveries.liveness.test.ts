/** Deliveries and resharing finish after faults at protocol steps. `npm run test:long` tries every step. */
// @module-tag slow
import { expect, test } from 'vitest';
import { drawStepFaults, playDeliveries } from '../../support/delivery/deliverySteps.ts';

test('a secret is delivered and reshared despite faults between the protocol steps', async () => {
  const steps = await playDeliveries([]);
  expect(steps).toEqual(expect.arrayContaining(['delivery.confirm', 'delivery.contribute:reply', 'transaction']));
  for (let seed = 1; seed <= 3; seed++) await playDeliveries(drawStepFaults(seed, steps.length));
});
