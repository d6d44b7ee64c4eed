/** The crashes that once lost state. test/long/actorCrashes.test.ts crashes every actor in every state. */
// @module-tag slow
import { expect, test, vi } from 'vitest';
import { isDeliveringSharesFact } from '../../actors/facts.ts';
import { crashAt } from '../support/cluster/crashes/crashes.ts';
import { situations } from '../support/cluster/crashes/situations.ts';
import { ask, startSimulatedCluster } from '../support/cluster/tokens.ts';

test.each([
  ['holdover', 'device-1', 'epoch', 'clock.progressing'],
  ['conflicting blocks', 'validator-1', 'sync', 'halted'],
  ["an operator's commands", 'validator-1', 'fastSync', 'idle'],
  ["an operator's commands", 'validator-1', 'deliveries', 'draining'],
  ["an operator's commands", 'validator-1', 'resync', 'synchronized'],
])('with %s, nothing is forgotten when %s/%s crashes in %s', async (situation, node, actor, state) => {
  await crashAt(situations.find(({ name }) => name === situation)!, { node, actor, state });
});

test('a token request is pending, and then answered, when mat crashes while signing', async () => {
  const situation = situations.find(({ name }) => name === 'threshold signing')!;
  const pending = await crashAt(situation, { node: 'validator-1', actor: 'mat', state: 'signing' });
  expect(pending).toContainEqual(expect.stringContaining('mat.issue'));
});

test('a drain does not cause a crash loop if share delivery cannot be loaded', async () => {
  // This node has no storage for deliveries.
  const cluster = await startSimulatedCluster({ validators: 1, devices: 0 }, 100);
  await import('../../actors/delivery/service.ts');
  const node = 'validator-1';
  const id = `${node}/deliveries`;
  await ask(cluster, node, 'actor.send', { id, event: { type: 'operator.drain' } });
  await vi.dynamicImportSettled();
  await cluster.clock.advance(5_000);
  expect(cluster.system(node).child(id).incarnation).toBe(1);
  expect(cluster.facts(node).get(isDeliveringSharesFact)).toBe(false);
});
