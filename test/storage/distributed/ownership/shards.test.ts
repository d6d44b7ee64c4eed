/** Shard ownership, reads and erasure on the in-memory broker. */
import { expect, test, vi } from 'vitest';
import { utf8 } from '../../../../protocol/bytes.ts';
import type { PlacementListener, RecordChange } from '../../../../storage/actorStorage.ts';
import { shardNames } from '../../../../storage/commitLog/names.ts';
import { claimSubject, hashSlotCount, heartbeatSubject, shardOf } from '../../../../storage/distributed/layout.ts';
import type { Shard } from '../../../../storage/distributed/ownership/shard.ts';
import { Shards } from '../../../../storage/distributed/ownership/shards.ts';
import { memoryNetwork, unobserved } from '../../../support/durable/memoryBroker.ts';
import { appendClaim } from '../../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'counter', storedShardCount: hashSlotCount };

/** Starts one process, and waits until it owns all shards. */
const start = async (overrides: Partial<PlacementListener> = {}) => {
  const network = memoryNetwork();
  const { clock, random, server, connect, settled } = network;
  const own = clock.clockOf();
  const broker = connect(own);
  const listener = {
    acquired: vi.fn(),
    releasing: async () => {},
    lost: vi.fn(),
    paused: vi.fn(),
    resumed: vi.fn(),
    requested: vi.fn(),
  };
  const options = {
    broker,
    address,
    clock: own,
    random,
    observer: unobserved,
    version: 1,
    ownsPartitions: true,
  };
  const shards = await settled(Shards.join({ ...options, listener: { ...listener, ...overrides } }));
  await clock.advance(800);
  const shardFor = (token: string) => shards.owned(token) as Shard;
  const commit = (token: string, data: Uint8Array | undefined, more: Partial<RecordChange> = {}) =>
    settled(Promise.all(shardFor(token).commit([{ token, data, dueMs: undefined, ...more }])));
  const claimElsewhere = (token: string) => appendClaim(server, address, shardOf(token), 'another');
  return { ...network, own, broker, listener, shards, shardFor, commit, claimElsewhere };
};

test('a record that a watcher cannot decode does not hide the next one', async () => {
  const { clock, shards, commit } = await start();
  const onChange = vi.fn().mockImplementationOnce(() => {
    throw new Error('written by a later version');
  });
  shards.records.watch('a', onChange);
  for (const number of [1, 2]) {
    await commit('a', Uint8Array.of(number));
    await clock.advance(100);
  }
  expect(onChange.mock.calls).toEqual([[Uint8Array.of(1)], [Uint8Array.of(2)]]);
});

test('a record is deleted only after the marker for its erasure has been stored', async () => {
  const { server, shardFor, settled, commit, broker } = await start();
  await commit('b', Uint8Array.of(1));
  server.faults.isFull = true;
  await expect(commit('b', undefined, { erases: true })).rejects.toThrow('insufficient resources');
  expect(await settled(shardFor('b').get('b'))).toBeDefined();
  server.faults.isFull = false;
  const written: string[] = [];
  const { erasure, log } = shardNames(address, shardOf('b'));
  for (const subject of [erasure, log]) broker.subscribe(subject, () => written.push(subject));
  await commit('b', undefined, { erases: true });
  expect(written.slice(0, 2)).toEqual([erasure, log]);
});

test("a jump of the server's clock does not shift the timers in a process's own records", async () => {
  const { server, own, shardFor, settled, commit } = await start();
  const shard = shardFor('b');
  const aheadMs = async () => (await settled(shard.get('b')))?.aheadMs;
  const within5Ms = -1;
  server.stepClock(3_600_000);
  await commit('b', new Uint8Array(1), { dueMs: shard.clock.now() + 60_000 });
  expect(await aheadMs()).toBeCloseTo(0, within5Ms);
  own.step(-10_000);
  expect(await aheadMs()).toBeCloseTo(0, within5Ms);
  await settled(shard.measureClock());
  expect(shard.clock.now()).toBeCloseTo(server.now(), within5Ms);
  expect(await aheadMs()).toBeCloseTo(-3_600_000, within5Ms);
});

test('closing waits for the shards that are already being released', async () => {
  const releases: (() => void)[] = [];
  const { clock, broker, shards } = await start({ releasing: () => new Promise((resolve) => releases.push(resolve)) });
  broker.publish(heartbeatSubject(address), utf8('joins another 0 1'));
  await clock.advance(10);
  expect(releases.length).toBeGreaterThan(0);
  const closed = vi.fn();
  void shards.close().then(closed);
  await clock.advance(10);
  for (const release of releases.slice(1)) release();
  await clock.advance(10);
  expect(closed).not.toHaveBeenCalled();
  releases[0]?.();
  await clock.advance(10);
  expect(closed).toHaveBeenCalled();
});

test('an erasure that is still due at a release is left to the next owner, and leaves no timer', async () => {
  const { clock, own, shards, server, settled, commit } = await start();
  await commit('b', undefined, { erases: true });
  await clock.advance(100);
  await commit('b', undefined, { erases: true });
  await settled(shards.close());
  expect(own.pending()).toBe(0);
  expect(Object.keys(server.log(shardNames(address, shardOf('b')).records.name).state('>').subjects)).toContainEqual(
    expect.stringMatching(/forgotten$/),
  );
});

test('after a short outage, a process resumes the shards that no peer has claimed', async () => {
  const { clock, broker, listener, shards, claimElsewhere } = await start();
  const counts = () => [listener.paused, listener.resumed, listener.lost].map(({ mock }) => mock.calls.length);
  broker.link = 'down';
  await clock.advance(3_000);
  expect([shards.owned('a'), counts()]).toEqual([undefined, [32, 0, 0]]);
  claimElsewhere('a');
  broker.link = 'majority';
  await clock.runUntil(() => counts().join() === '32,31,1', 5_000);
  await clock.runUntil(() => shards.owned('a') !== undefined, 2_500);
  // A probe from before the outage may time out only now, which pauses the shards once more.
  await clock.advance(2_000);
  listener.paused.mockClear();
  listener.resumed.mockClear();
  broker.link = 'down';
  await clock.advance(16_000);
  expect(counts()).toEqual([32, 0, 1]);
  await clock.advance(2_000);
  expect(counts()).toEqual([32, 0, 33]);
});

test('a process on the minority side pauses its shards although its heartbeats are echoed', async () => {
  const { clock, broker, shards } = await start();
  broker.link = 'minority';
  await clock.runUntil(() => shards.owned('a') === undefined, 5_000);
  broker.link = 'majority';
  await clock.runUntil(() => shards.owned('a') !== undefined, 5_000);
  expect(shards.owned('a')?.isHeld).toBe(true);
});

test('an owner notices at once that a peer has claimed one of its shards', async () => {
  const { clock, connect, listener, shardFor, claimElsewhere } = await start();
  const shard = shardFor('a');
  claimElsewhere('a');
  connect().publish(claimSubject(address, shardOf('a')), utf8('another'));
  await clock.advance(100);
  expect(listener.lost.mock.calls).toEqual([[shard]]);
});

test('an owner that missed a claim finds it while another shard stays busy', async () => {
  const { clock, listener, shardFor, commit, claimElsewhere } = await start();
  const shard = shardFor('a');
  claimElsewhere('a');
  while (listener.lost.mock.calls.length === 0 && clock.elapsed() < 90_000) {
    await commit('b', Uint8Array.of(1));
    await clock.advance(1_000);
  }
  expect(listener.lost.mock.calls).toEqual([[shard]]);
});

test('state is served from memory only while a recent write proves ownership', async () => {
  const { clock, shardFor, settled, commit, claimElsewhere } = await start();
  const shard = shardFor('a');
  await settled(Promise.all([shard.confirmed(), shard.confirmed()]));
  await commit('a', Uint8Array.of(1));
  expect(shard.confirmed()).toBeUndefined();
  claimElsewhere('a');
  await clock.advance(1_500);
  await expect(settled(Promise.resolve(shard.confirmed()))).rejects.toMatchObject({ code: 'LEASE_LOST' });
});
