/** Tests that the cluster's ledger takes its leader from the election. */

import { expect, test } from 'vitest';
import { leaderFact } from '../../../actors/facts.ts';
import { type BlockSummary, type RoundReply, termOfView, viewsPerTerm } from '../../../protocol/ledger/verbs.ts';
import { nextTerm, rankOf } from '../../../protocol/messages.ts';
import { ask, settled, startSimulatedCluster } from '../../support/cluster/tokens.ts';

test('a validator makes promises only to the elected leader, for a view of its term', async () => {
  const cluster = await startSimulatedCluster({ ledger: true, devices: 0 }, 3_000);
  const { name, term } = cluster.facts('validator-1').get(leaderFact)!;
  const refusalOf = async (from: string, to: string, viewTerm: number) => {
    const request = { step: 'lock', view: viewTerm * viewsPerTerm + 100 };
    return (await settled<RoundReply>(cluster, cluster.ask(to, 'ledger.round', request, from))).refused;
  };
  expect(await refusalOf('validator-1', name, term)).toBe('not_the_head');
  expect(await refusalOf(name, 'validator-1', term - 1)).toBe('not_the_head');
  expect(await refusalOf(name, 'validator-1', term + 1)).toBe('not_the_head');
  expect(await refusalOf(name, 'validator-1', term)).toBeUndefined();
});

test('a leader without views left claims one new term and finalises pending changes', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ ledger: true, devices: 0, validators: 2 }, 3_000);
  const { name, term } = cluster.facts('validator-1').get(leaderFact)!;
  const lastRound = { step: 'lock', view: (term + 1) * viewsPerTerm - 1 };
  for (const node of cluster.nodes) {
    const reply = await settled<RoundReply>(cluster, cluster.ask(node, 'ledger.round', lastRound, name));
    expect(reply.refused).toBeUndefined();
  }
  const matId = 'ab'.repeat(16);
  await ask(cluster, name, 'mat.revoke', { matId });
  await cluster.clock.advance(8_000);

  const { view, entries } = await ask<BlockSummary>(cluster, 'validator-1', 'ledger.show', {});
  expect(entries.map(({ key }) => key)).toContain(`revoked.${matId}`);
  const newTerm = nextTerm({ term, rank: rankOf(term) });
  expect(termOfView(view)).toBe(newTerm);
  expect(cluster.facts('validator-1').get(leaderFact)).toMatchObject({ name, term: newTerm });
});
