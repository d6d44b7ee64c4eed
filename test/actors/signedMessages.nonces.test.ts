import { expect, test } from 'vitest';
import { clockFact } from '../../actors/facts.ts';
import { checkNonceReplay } from '../../actors/signedMessages.ts';
import { parseParameters } from '../../protocol/parameters.ts';
import { createVirtualClock } from '../../runtime/clock/virtualClock.ts';
import { FactBoard } from '../../runtime/core/messaging/facts.ts';
import { MemoStore } from '../../runtime/world/memory.ts';
import { SimulatedCluster } from '../../simulation/index.ts';

/** A node with a nonce cache and a controllable epoch. */
const node = (epochTolerance = 1) => {
  const facts = new FactBoard();
  const clock = createVirtualClock();
  const parameters = parseParameters('lab', { epochTolerance });
  const config = { parameters, startedAtMs: 0, genesisMs: 0, systemKey: '', membership: null };
  const world = { clock, config, facts, memory: new MemoStore() };
  const begin = (epoch: number) =>
    facts.state(clockFact, { baseMs: 0, epoch, synchronized: true, term: 1, head: 'validator-2', rttMs: 0 });
  const ask = (id: number, from = 'device-1', topic: 'resync' | 'keys' = 'resync') =>
    checkNonceReplay(world, { topic, from, nonce: new Uint8Array(16).fill(id) })?.refused;
  begin(7);
  return { ask, begin, clock };
};

test('a nonce can be used once per member and topic', () => {
  const { ask } = node();
  expect(ask(1)).toBeUndefined();
  expect(ask(1)).toBe('replayed_nonce');
  expect(ask(2)).toBeUndefined();
  expect(ask(1, 'device-2')).toBeUndefined();
  expect(ask(1, 'device-1', 'keys')).toBeUndefined();
});

test.each([
  [1, 3],
  [2, 5],
])('with a tolerance of %i, a nonce is remembered for %i epochs', (tolerance, epochs) => {
  const { ask, begin } = node(tolerance);
  ask(1);
  begin(7 + epochs);
  expect(ask(1)).toBe('replayed_nonce');
  begin(8 + epochs);
  expect(ask(1)).toBeUndefined();
});

test('a member that floods requests is rejected until the next epoch, without affecting others', () => {
  const { ask, begin } = node();
  const answers = Array.from({ length: 200 }, (_, id) => ask(id));
  expect(answers.filter((answer) => answer === 'too_many_nonces')).toHaveLength(72);
  expect(ask(1, 'device-2')).toBeUndefined();
  begin(8);
  expect(ask(199)).toBeUndefined();
});

test('a member that calibrates regularly is never rejected during an hour-long epoch', async () => {
  const { ask, clock } = node();
  for (let id = 0; id < 3_600 / 2; id++) {
    // This is the rate of the lab preset. Nonce IDs are single bytes, so they wrap around.
    expect(ask(id % 256)).toBeUndefined();
    expect(ask(id % 256)).toBe('replayed_nonce');
    await clock.advance(2_000);
  }
});

test('a replayed SYNC_REQUEST is rejected, counted and not answered', async () => {
  const cluster = await SimulatedCluster.create({ seed: 2, preset: 'lab' });
  cluster.startAll();
  const requests: Uint8Array[] = [];
  const replies: string[] = [];
  cluster.listen(({ subject, data, from }) => {
    if (from === 'device-1' && subject.endsWith('.resync.request')) requests.push(data);
    if (from === 'validator-2' && subject.endsWith('.resync.reply')) replies.push(subject);
  });
  await cluster.clock.advance(20_000);
  const answered = replies.length;
  expect(answered).toBeGreaterThan(0);
  cluster.inject('device-1', 'resync.request', requests.at(-1) as Uint8Array);
  await cluster.clock.settle();
  expect(replies.length).toBe(answered);
  const refused = cluster.metrics('validator-2').filter(({ labels }) => labels.reason === 'replayed_nonce');
  expect(refused.map(({ value }) => value)).toEqual([1]);
});
