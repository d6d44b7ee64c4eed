/** Tests that the cluster's ledger takes its leader from the election. */

import { expect, test } from 'vitest';
import { leaderFact } from '../../../actors/facts.ts';
import { type RoundReply, viewsPerTerm } from '../../../protocol/ledger/verbs.ts';
import { settled, startSimulatedCluster } from '../../support/cluster/tokens.ts';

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
