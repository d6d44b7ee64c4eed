/** Tests how far a validator whose epoch is ahead may move the cluster clock. */

import { expect, test } from 'vitest';
import type { ClockFact } from '../../../actors/facts.ts';
import { loadSnapshot } from '../../../actors/membership/currentSnapshot.ts';
import { measureEpochsAhead } from '../../../actors/time/epochAhead.ts';
import { termOf } from '../../../protocol/messages.ts';
import { nextMembership, startMs, TestNode } from '../../support/cluster/testNode.ts';

const term = termOf(2, 3);

test.each<[Partial<ClockFact>, boolean | undefined]>([
  [{ epoch: 11 }, undefined],
  [{ epoch: 12 }, true],
  [{ epoch: 12, synchronized: false }, undefined],
  [{ epoch: 12, term: termOf(1, 3) }, undefined],
  // A day has 17,280 epochs.
  [{ epoch: 17_290 }, true],
  [{ epoch: 17_291 }, false],
])('in epoch 10, a clock with %o may step: %s', (clock, mayStep) => {
  const node = new TestNode();
  node.setClock(clock);
  expect(measureEpochsAhead(node.world, term)?.mayStep).toBe(mayStep);
});

test.each([
  [16_000, true],
  [15_999, false],
])('with a membership that expires in %i ms, a step of 8 s is allowed: %s', (lifetimeMs, mayStep) => {
  const node = new TestNode('validator-2', {
    membership: nextMembership({ expiresAtNs: BigInt(startMs + lifetimeMs) * 1_000_000n }),
  });
  loadSnapshot(node.world);
  node.setClock({ epoch: 12 });
  expect(measureEpochsAhead(node.world, term)?.mayStep).toBe(mayStep);
});
