/** The exact times at which heartbeats expire and shards may be taken, on a network without latency. */
import { expect, test } from 'vitest';
import { utf8 } from '../../../../protocol/bytes.ts';
import { hashSlotCount, heartbeatSubject } from '../../../../storage/distributed/layout.ts';
import { deathNotice, Heartbeats, watchdogHeartbeat } from '../../../../storage/distributed/ownership/heartbeats.ts';
import { memoryNetwork } from '../../../support/durable/memoryBroker.ts';

const address = { cluster: 'local', name: 'order' };

const join = async () => {
  const { clock, server, connect } = memoryNetwork();
  server.faults.latencyMs = 0;
  // This peer says only what a test makes it say.
  connect().subscribe(heartbeatSubject(address), () => {});
  const ownClock = clock.clockOf();
  const broker = connect(ownClock);
  const heartbeats = new Heartbeats({
    broker,
    address,
    processId: 'own',
    version: 1,
    clock: ownClock,
    onChange: () => {},
  });
  heartbeats.join();
  await clock.advance(0);
  const receive = async (data: Uint8Array): Promise<void> => {
    server.route({ link: 'majority' }, heartbeatSubject(address), data);
    await clock.advance(0);
  };
  /** Reads a value one millisecond before the given time, and at that time. */
  const around = async <T>(elapsedMs: number, read: () => T): Promise<T[]> => {
    await clock.advance(elapsedMs - 1 - clock.elapsed());
    const before = read();
    await clock.advance(1);
    return [before, read()];
  };
  return { clock, broker, heartbeats, receive, around };
};
const peerHeartbeat = utf8('lives peer 1 1 ');

test('ownership expires 2 s after the last echoed heartbeat was sent, however late the echo was', async () => {
  const { clock, broker, heartbeats, receive, around } = await join();
  await clock.advance(100);
  await receive(utf8('lives own 10 1 '));
  await receive(watchdogHeartbeat('own', 1));
  broker.link = 'down';
  expect(await around(2_010, () => heartbeats.isValid)).toEqual([true, false]);
  expect(await around(16_650, () => heartbeats.isCutOff)).toEqual([false, true]);
});

test.each([
  ['itself', peerHeartbeat],
  ['its watchdog', watchdogHeartbeat('peer', 1)],
])('a peer keeps its shards for 2.5 s after a heartbeat from %s', async (_, heartbeat) => {
  const { clock, heartbeats, receive, around } = await join();
  await receive(peerHeartbeat);
  await clock.advance(1_000);
  await receive(heartbeat);
  expect(heartbeats.hasDied('peer')).toBe(false);
  expect(await around(3_501, () => heartbeats.assignedShards().size === hashSlotCount)).toEqual([false, true]);
  expect([heartbeats.hasDied('peer'), heartbeats.hasDied('own')]).toEqual([true, false]);
});

test.each([
  ['dies', deathNotice('peer', 1), true],
  ['leaves', utf8('leaves peer 2 1 '), false],
  ['retires', utf8('retires peer 2 1 '), false],
])('a peer that %s is assigned no more shards', async (_, notice, hasDied) => {
  const { heartbeats, receive } = await join();
  await receive(peerHeartbeat);
  await receive(notice);
  expect([heartbeats.assignedShards().size, heartbeats.hasDied('peer')]).toEqual([hashSlotCount, hasDied]);
});

test.each([
  ['beside a silent peer', 150],
  ['beside a peer', 500],
])('a process that starts %s may claim shards after %i ms', async (situation, waitMs) => {
  const { heartbeats, receive, around } = await join();
  if (situation !== 'beside a silent peer') await receive(peerHeartbeat);
  expect(await around(waitMs, () => heartbeats.mayClaim)).toEqual([false, true]);
});

test('a silent owner gets 2.5 s if it is still connected, and no time otherwise', async () => {
  const { heartbeats, around } = await join();
  expect(heartbeats.mayTakeOverFrom('peer', false)).toBe(true);
  expect(await around(2_500, () => heartbeats.mayTakeOverFrom('peer', true))).toEqual([false, true]);
});

test("a live owner gets three of its own heartbeats to release a shard, and its watchdog's do not count", async () => {
  const { clock, heartbeats, receive } = await join();
  for (const mayTake of [false, false, false, true]) {
    await receive(peerHeartbeat);
    await clock.advance(1_000);
    await receive(watchdogHeartbeat('peer', 1));
    expect(heartbeats.mayTakeOverFrom('peer', true)).toBe(mayTake);
  }
});
