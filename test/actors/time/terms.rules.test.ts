/** Tests the persistence of terms and the exact limit on their growth. */

import { expect, test } from 'vitest';
import { checkClaimedTerm, claimTerm, knownTerm, canClaimNextTerm, recordTerm } from '../../../actors/time/terms.ts';
import { termOf } from '../../../protocol/messages.ts';
import { labParameters } from '../../../protocol/parameters.ts';
import { startMs, TestNode } from '../../support/cluster/testNode.ts';

const validator = { role: 'validator', rank: 3 } as const;
const check = ({ world }: TestNode, round: number) => checkClaimedTerm(world, validator, termOf(round, 3))?.refused;
/** The credit grows by one round per `answerTimeoutMs`. */
const roundMs = labParameters.answerTimeoutMs;
const dayMs = 86_400_000;

/** Creates a node that knows round 10 and has credit for five more rounds. */
const createNode = (): TestNode => {
  const node = new TestNode();
  node.store.put('election.term', { term: termOf(10, 3), atMs: startMs, credit: 5 });
  return node;
};

test.each([
  [0, 15],
  [roundMs - 1, 15],
  [roundMs, 16],
  [-dayMs, 15],
  [2 * dayMs, 18 + dayMs / roundMs],
])('after %i ms of downtime, the highest acceptable round is %i', (downMs, round) => {
  const node = createNode();
  node.clock.step(downMs);
  expect([check(node, round), check(node, round + 1)]).toEqual([undefined, 'implausible_term']);
});

test('a reported term must leave two rounds of credit', () => {
  const { world } = createNode();
  expect([13, 14].map((round) => canClaimNextTerm(world, termOf(round, 3)))).toEqual([true, false]);
});

test.each([
  ['claimed', claimTerm],
  ['recorded', recordTerm],
])('a %s term consumes credit, never decreases and survives a restart', (_, adopt) => {
  const node = createNode();
  adopt(node.world, termOf(14, 3));
  adopt(node.world, termOf(12, 3));
  for (const one of [node, node.restart()]) {
    expect(knownTerm(one.world)).toBe(termOf(14, 3));
    expect([check(one, 15), check(one, 16)]).toEqual([undefined, 'implausible_term']);
  }
});

test('the credit exceeds its cap only after a rejected leader, and never for reported terms', () => {
  const node = createNode();
  const beyondCap = 19 + dayMs / roundMs;
  expect(check(node, 10)).toBeUndefined();
  node.clock.advanceSync(2 * dayMs);
  expect(check(node, beyondCap)).toBe('implausible_term');
  expect(check(node, beyondCap)).toBe('implausible_term');
  node.clock.advanceSync(10 * roundMs);
  expect(check(node, beyondCap)).toBeUndefined();
  expect(canClaimNextTerm(node.world, termOf(beyondCap, 3))).toBe(false);
});

test('a follower with a full disk remembers a term and stores it later', () => {
  const node = new TestNode();
  node.store.resize(0);
  recordTerm(node.world, termOf(11, 3));
  expect(knownTerm(node.world)).toBe(termOf(11, 3));
  node.store.resize(Number.POSITIVE_INFINITY);
  recordTerm(node.world, termOf(11, 3));
  expect(knownTerm(node.restart().world)).toBe(termOf(11, 3));
});
