/** A few seeds of the storage simulations. test/long/durableSimulation.test.ts runs more. */
import { expect, test } from 'vitest';
import { simulateDeliveryLog } from '../support/storage/deliveryLogSimulation.ts';
import { simulateLease } from '../support/storage/leaseSimulation.ts';
import { simulateLinks } from '../support/storage/linkSimulation.ts';
import { simulateYear } from '../support/storage/yearSimulation.ts';

test.each([1, 2, 3, 4, 5, 6])('a lease has one holder, which stops writing when idle, with seed %i', async (seed) => {
  expect(await simulateLease(seed)).toEqual([]);
});

test.each([1, 2, 3, 4])('ownership settles whichever link fails, with seed %i', { tags: 'slow' }, async (seed) => {
  expect(await simulateLinks(seed)).toEqual([]);
});

test.each([1, 2])('overlapping operations keep the delivery log intact, with seed %i', async (seed) => {
  expect(await simulateDeliveryLog(seed)).toEqual([]);
});

test.each([1, 2, 3])('weekly deployments leave no garbage, with seed %i', { tags: 'slow' }, async (seed) => {
  expect(await simulateYear(seed)).toEqual([]);
});
