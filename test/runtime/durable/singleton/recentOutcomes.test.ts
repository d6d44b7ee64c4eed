/** A `send` to a singleton on a broker gets its event's true outcome, whichever process handles the event. */
import { expect, test, vi } from 'vitest';
import { assign, setup } from 'xstate';
import { defineActor, singleton } from '../../../../index.ts';
import { findOutcome, withOutcome } from '../../../../runtime/durable/singleton/recentOutcomes.ts';
import type { SingletonRecord } from '../../../../storage/distributed/singleton/singletonRecord.ts';
import { SingletonWatcher } from '../../../../storage/distributed/singleton/singletonWatcher.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

const fail = () => {
  throw new Error('failed on purpose');
};
const seats = defineActor({
  name: 'seats',
  durable: { version: 1 },
  defers: ['later'],
  machine: setup({}).createMachine({
    context: { booked: 0 },
    initial: 'open',
    on: {
      book: { actions: assign({ booked: ({ context }) => context.booked + 1 }) },
      refuse: { guard: () => false },
      fail: { actions: fail },
    },
    states: { open: { on: { close: 'closed' } }, other: { on: { later: {} } }, closed: { type: 'final' } },
  }),
});
const results = { book: true, refuse: false, fail: 'SEND_FAILED', later: true, unknown: false };
const typesOf = (count: number) =>
  Array.from({ length: count }, (_, index) => Object.keys(results)[index % 5] as keyof typeof results);

const deploy = async (restart: 'transient' | 'permanent' = 'transient') => {
  const deployment = createDeployment();
  const start = async (name: string) => {
    const process = await deployment.start([singleton(seats, { restart })], { name });
    const ref = process.system.actor(seats);
    await deployment.settle(ref.snapshot());
    const send = (type: string) => Promise.resolve(ref.send({ type })).catch(({ code }) => code as string);
    return { ...process, ref, send, sendAll: (types: readonly string[]) => Promise.all(types.map(send)) };
  };
  return { ...deployment, leader: await start('leader'), follower: await start('follower') };
};

test('1,000 concurrent sends get their outcomes, even if their process sees only the last record', async () => {
  const { follower, settle, clock } = await deploy();
  const report = vi.spyOn(SingletonWatcher.prototype, 'report').mockImplementation(() => {});
  const types = typesOf(1_000);
  const sends = follower.sendAll(types);
  await clock.advance(15_000);
  report.mockRestore();
  await settle(follower.ref.snapshot());
  expect(await settle(sends)).toEqual(types.map((type) => results[type]));
});

test.each([
  ['follower', 'dies'],
  ['follower', 'stops'],
  ['leader', 'stops'],
] as const)("the %s's sends get their outcomes if the leader %s", async (caller, end) => {
  const deployment = await deploy();
  const { leader, follower, settle, clock } = deployment;
  const types = typesOf(50);
  const sends = deployment[caller].sendAll(types);
  await clock.advance(20);
  if (end === 'dies') leader.kill();
  else await leader.stop();
  expect(await settle(sends)).toEqual(types.map((type) => results[type]));
  expect((await settle(follower.ref.snapshot())).context.booked).toBe(10);
});

test.each([
  ['transient', [true, true, false]],
  ['permanent', [true, true, true]],
] as const)('the sends around the final state of a %s singleton get their outcomes', async (restart, expected) => {
  for (const caller of ['leader', 'follower'] as const) {
    const deployment = await deploy(restart);
    expect(await deployment.settle(deployment[caller].sendAll(['book', 'close', 'book']))).toEqual(expected);
  }
});

test('a send outlasts an outage of 15 seconds, and is unconfirmed after 20', async () => {
  const { follower, server, settle, clock } = await deploy();
  server.faults.lostRequestRate = 1;
  const unconfirmed = follower.send('book');
  await clock.advance(10_000);
  const refused = follower.send('refuse');
  await clock.advance(10_100);
  expect(await Promise.race([unconfirmed, 'pending'])).toBe('SEND_UNCONFIRMED');
  await clock.advance(2_000);
  server.faults.lostRequestRate = 0;
  expect(await settle(refused)).toBe(false);
});

test('a send waits beyond 20 seconds while the inbox is advancing', async () => {
  const { follower, server, settle, clock } = await deploy();
  server.faults.latencyMs = 300;
  const startMs = clock.elapsed();
  const types = typesOf(80);
  expect(await settle(follower.sendAll(types))).toEqual(types.map((type) => results[type]));
  expect(clock.elapsed() - startMs).toBeGreaterThan(20_000);
});

test('a record tells nothing about the events that were skipped, are too old, or had a leader without the list', () => {
  let record: SingletonRecord = { handled: 3, entries: {} };
  const commit = (handled: number, outcome: boolean, nowMs: number) => {
    record = withOutcome({ handled, entries: {} }, record, { outcome, nowMs, bytesMax: 1_000 });
    return [3, 4, 5, 6].map((seq) => (seq > handled ? 'queued' : findOutcome(record, seq)));
  };
  expect(commit(4, false, 0)).toEqual([undefined, false, 'queued', 'queued']);
  expect(commit(6, true, 21_000)).toEqual([undefined, false, undefined, true]);
  expect(commit(7, true, 42_000)).toEqual([undefined, undefined, undefined, true]);
  expect(findOutcome({ ...record, handled: 6 }, 6)).toBeUndefined();
});
