/** The leader overtakes terms that others report, but never goes beyond what the other nodes accept. */
// @module-tag slow
import { beforeEach, expect, test } from 'vitest';
import { clockFact, leaderFact } from '../../../actors/facts.ts';
import { epoch } from '../../../actors/time/epoch.ts';
import { initialRoundCredit } from '../../../actors/time/terms.ts';
import type { AnyDefinition } from '../../../index.ts';
import { termOf } from '../../../protocol/messages.ts';
import { anyDefinition } from '../../../runtime/core/definition/define.ts';
import { SimulatedCluster } from '../../../simulation/index.ts';
import { signedBy } from '../../support/cluster/beacons.ts';

const dayMs = 86_400_000;
const [weak, head, device, liar] = ['validator-1', 'validator-2', 'device-1', 'device-2'] as const;
let cluster: SimulatedCluster;
/** The highest term that all nodes would accept. */
let latest: number;

beforeEach(async () => {
  cluster = await SimulatedCluster.create({ seed: 5, preset: 'field', devices: 2 });
  for (const node of cluster.nodes) {
    cluster.start(node);
    // Simulate two days of uptime, which gives the node the maximum credit.
    const atMs = cluster.clock.now() - 2 * dayMs;
    cluster.store(node).put('election.term', { term: 0, atMs, credit: initialRoundCredit });
    cluster.crash(node);
    cluster.start(node);
  }
  await cluster.clock.advance(60_000);
  expect(cluster.facts(device).get(clockFact)).toMatchObject({ head, term: termOf(1, 2), synchronized: true });
  latest = termOf(1 + initialRoundCredit + dayMs / cluster.parameters.answerTimeoutMs, 1);
});

const expectSynchronized = async (): Promise<void> => {
  await cluster.clock.advance(60_000);
  for (const node of [weak, head, device])
    expect([node, cluster.facts(node).get(clockFact)]).toMatchObject([node, { head, synchronized: true }]);
};

test('a device that reports a false term cannot desynchronise the cluster', async () => {
  cluster.store(liar).put('epoch.record', { epoch: 1, term: latest, seq: 1 });
  cluster.crash(liar);
  cluster.start(liar);
  await expectSynchronized();
});

/** The lower-priority validator sends a candidacy for a term to the leader only. */
const sendCandidacy = (term: number): void => {
  const from = cluster.material.nodes.find(({ name }) => name === weak)?.mac ?? new Uint8Array();
  const candidacy = { type: 'election', from, term, uptimeS: 1, rttMs: 1 } as const;
  cluster.connect(weak).tell(head, 'election.election', signedBy(cluster, weak, candidacy));
};

test('a candidacy for the highest acceptable term cannot desynchronise the cluster', async () => {
  sendCandidacy(latest);
  await expectSynchronized();
});

test('a validator that exceeded the term limit and then waited cannot desynchronise the cluster', async () => {
  sendCandidacy(latest + 256);
  await cluster.clock.advance(20 * 60_000);
  sendCandidacy(latest + 500 * 256);
  await expectSynchronized();
});

test('a node that was off while the term jumped to the limit follows the next leader', async () => {
  cluster.crash(liar);
  for (const node of [weak, head, device]) {
    cluster.store(node).put('election.term', { term: latest, atMs: cluster.clock.now(), credit: 0 });
    cluster.crash(node);
    cluster.start(node);
  }
  await cluster.clock.advance(120_000);
  expect(cluster.facts(device).get(clockFact)?.term).toBeGreaterThan(latest);
  cluster.start(liar);
  await cluster.clock.advance(60_000);
  expect(cluster.facts(liar).get(clockFact)).toMatchObject({ head, synchronized: true });
});

test('a device that sends invalid replies neither delays the election nor crashes the leader', async () => {
  const answers: typeof epoch.answers = (world) => ({
    ...epoch.answers?.(world),
    ...(world.identity.name === liar ? { 'epoch.get': () => ({ term: -1 }) as never } : {}),
  });
  const replace = (definition: AnyDefinition): AnyDefinition =>
    definition.name === 'epoch' ? anyDefinition({ ...epoch, answers }) : definition;
  const other = await SimulatedCluster.create({ seed: 5, preset: 'lab', devices: 2, replace });
  other.startAll();
  await other.clock.advance(2_000);
  expect(other.facts(head).get(leaderFact)).toMatchObject({ name: head, self: true });
  await other.clock.advance(10_000);
});
