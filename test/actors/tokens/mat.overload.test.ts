/** Tests bursts of token requests. A slow network stands in for the signing time, which takes no virtual time. */
// @module-tag slow
import { expect, test } from 'vitest';
import { claimOf, installKeys, keysOf, startSimulatedCluster } from '../../support/cluster/tokens.ts';

const burst = async (to: string, length: number, timeoutMs: number, delayMs = 60) => {
  const cluster = await startSimulatedCluster({ validators: 3 }, 10_500);
  cluster.network.worsen({ loss: 0, delayMs, jitterMs: 0, duplication: 0 });
  const keys = keysOf(2);
  installKeys(keys, ...cluster.nodes.map((node) => cluster.world(node)));
  let rounds = 0;
  let messages = 0;
  cluster.listen(({ subject }) => {
    if (subject.endsWith('.signer.sign')) rounds++;
    if (subject.includes('.signer.')) messages++;
  });
  const bus = cluster.connect('device-1');
  const issue = () =>
    bus.ask(to, 'mat.issue', claimOf(keys), { timeoutMs }).then(
      () => 'signed',
      ({ code }) => code,
    );
  const requests = Array.from({ length }, issue);
  await cluster.clock.advance(5_000);
  const outcomes = await Promise.all(requests);
  return { messages, rounds, count: (outcome: string) => outcomes.filter((found) => found === outcome).length };
};

test('each request in a burst is signed once, in one round per validator', async () => {
  const { count, rounds } = await burst('any', 9, 5_000);
  expect([count('signed'), rounds]).toEqual([9, 3]);
});

test('a large burst takes less than one signing request per eight tokens', async () => {
  const { count, messages } = await burst('validator-1', 144, 5_000);
  expect(count('signed')).toBe(144);
  expect(messages).toBeLessThan(144 / 8);
});

test('a validator refuses requests that it cannot sign in time, and drops those that have timed out', async () => {
  const { count, rounds } = await burst('validator-1', 200, 1_000, 150);
  // The 128 accepted requests would take four rounds.
  expect([count('signed'), count('MAT_NOT_SIGNED'), rounds]).toEqual([32, 72, 2]);
});
