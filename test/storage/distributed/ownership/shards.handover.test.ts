/** Handovers from an owner whose event loop is blocked, in virtual time. A lost shard would run the slow handler again. */
import { expect, test, vi } from 'vitest';
import { utf8 } from '../../../../protocol/bytes.ts';
import type { PlacementListener } from '../../../../storage/actorStorage.ts';
import { hashSlotCount, heartbeatSubject } from '../../../../storage/distributed/layout.ts';
import { watchdogHeartbeat } from '../../../../storage/distributed/ownership/heartbeats.ts';
import { Shards } from '../../../../storage/distributed/ownership/shards.ts';
import { memoryNetwork, unobserved } from '../../../support/durable/memoryBroker.ts';
import { appendClaim } from '../../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'counter', storedShardCount: hashSlotCount };
const watchdogIntervalMs = 300;

const setUp = () => {
  const network = memoryNetwork();
  const { clock, random, connect, settled } = network;
  const watchdog = connect();

  const join = async (overrides: Partial<PlacementListener> = {}) => {
    const own = clock.clockOf();
    const [acquired, lost, paused, resumed, requested] = [vi.fn(), vi.fn(), vi.fn(), vi.fn(), vi.fn()];
    const listener = { acquired, lost, paused, resumed, requested, releasing: vi.fn(async () => {}) };
    const options = { address, random, observer: unobserved, version: 1, ownsPartitions: true };
    const shards = await settled(
      Shards.join({ ...options, broker: connect(own), clock: own, listener: { ...listener, ...overrides } }),
    );
    /** Blocks the event loop, while the watchdog thread sends heartbeats. */
    const block = (ms: number): void => {
      own.stall(ms);
      const heartbeat = watchdogHeartbeat(shards.processId, 1);
      for (let afterMs = watchdogIntervalMs; afterMs < ms; afterMs += watchdogIntervalMs)
        clock.after(afterMs, () => watchdog.publish(heartbeatSubject(address), heartbeat));
    };
    return { ...listener, shards, block };
  };
  return { ...network, join };
};

test.each([-2_000, -100, 0, 400])(
  'a process that joins waits for an owner that blocks %i ms later',
  async (offsetMs) => {
    const { clock, join } = setUp();
    const owner = await join();
    await clock.advance(1_000);
    if (offsetMs < 0) {
      owner.block(7_000);
      await clock.advance(-offsetMs);
    } else clock.after(offsetMs, () => owner.block(7_000));
    const joiner = await join();
    await clock.advance(12_000);
    expect(owner.lost).not.toHaveBeenCalled();
    expect(joiner.acquired).toHaveBeenCalled();
    expect(joiner.acquired).toHaveBeenCalledTimes(owner.releasing.mock.calls.length);
  },
);

test('the shards that an owner holds for its running tasks stay held while it is blocked', async () => {
  const { clock, join } = setUp();
  const tasks: (() => void)[] = [];
  const owner = await join({ finishTasks: () => new Promise((resolve) => tasks.push(() => resolve(true))) });
  await clock.advance(1_000);
  const joiner = await join();
  await clock.advance(3_000);
  owner.block(1_400);
  await clock.advance(1_600);
  expect(joiner.acquired).not.toHaveBeenCalled();
  for (const done of tasks) done();
  await clock.advance(1_000);
  expect(joiner.acquired).toHaveBeenCalled();
  expect(joiner.acquired).toHaveBeenCalledTimes(tasks.length);
  expect(owner.lost).not.toHaveBeenCalled();
});

test('a process that joins takes over at once from a dead owner, and after the timeout from a frozen one', async () => {
  const takeoverMsAfter = async (failure: 'dies' | 'freezes'): Promise<number> => {
    const { clock, join, connect } = setUp();
    const owner = await join();
    await clock.advance(1_000);
    owner.shards.kill();
    // The server keeps the subscriptions of a frozen process.
    if (failure === 'freezes') connect().subscribe('iso.v1.local.keyed.counter.>', () => {});
    const startMs = clock.elapsed();
    const { acquired } = await join();
    await clock.runUntil(() => acquired.mock.calls.length === hashSlotCount, 4_000);
    return clock.elapsed() - startMs;
  };
  expect(await takeoverMsAfter('dies')).toBeLessThan(1_000);
  expect(await takeoverMsAfter('freezes')).toBeGreaterThan(2_500);
});

test.each([500, 2_000])(
  'a shard that a live peer has dropped without a release is claimed, if that peer ticks every %i ms',
  async (tickMs) => {
    const { clock, join, connect, server } = setUp();
    const first = await join();
    await clock.advance(1_000);
    first.shards.kill();
    for (let number = 0; number < hashSlotCount; number++) appendClaim(server, address, number, 'peer');
    const peer = connect();
    const beat = (): void => {
      peer.publish(heartbeatSubject(address), utf8(`retires peer ${clock.elapsed()} 1 `));
      clock.after(tickMs, beat);
    };
    beat();
    const { acquired } = await join();
    await clock.advance(6 * tickMs);
    expect(acquired).toHaveBeenCalledTimes(hashSlotCount);
  },
);
