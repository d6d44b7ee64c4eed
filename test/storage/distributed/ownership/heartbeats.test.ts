/** The assignment of shards to processes, in virtual time. */
import { beforeEach, expect, test } from 'vitest';
import type { NodeClock, VirtualClock } from '../../../../runtime/clock/virtualClock.ts';
import { hashSlotCount } from '../../../../storage/distributed/layout.ts';
import { Heartbeats } from '../../../../storage/distributed/ownership/heartbeats.ts';
import type { MemoryBroker } from '../../../support/broker/broker.ts';
import { memoryNetwork } from '../../../support/durable/memoryBroker.ts';

const address = { cluster: 'local', name: 'order' };

interface Process {
  readonly own: NodeClock;
  readonly broker: MemoryBroker;
  readonly heartbeats: Heartbeats;
  /** The shards that it has claimed. */
  readonly held: Set<number>;
}

const releaseMs = 300;

let clock: VirtualClock;
let connect: (own: NodeClock) => MemoryBroker;
let processes: Process[];
beforeEach(() => {
  ({ clock, connect } = memoryNetwork());
  processes = [];
});

const start = (processId: string, version = 1): Process => {
  const own = clock.clockOf();
  const broker = connect(own);
  const held = new Set<number>();
  /** Like shards.ts, it claims shards at once, and releases them after their actors have committed. */
  const onChange = (): void => {
    if (!heartbeats.isValid) held.clear();
    const wanted = heartbeats.isValid ? heartbeats.assignedShards() : new Set<number>();
    for (const number of held) if (!wanted.has(number)) own.after(releaseMs, () => held.delete(number));
    if (heartbeats.mayClaim) for (const number of wanted) held.add(number);
  };
  const heartbeats = new Heartbeats({ broker, address, processId, version, clock: own, onChange });
  const process = { own, broker, heartbeats, held };
  processes.push(process);
  heartbeats.join();
  return process;
};

/** Counts the owners of each shard. A process whose heartbeats have expired may not use its shards. */
const holders = (): readonly number[] =>
  Array.from(
    { length: hashSlotCount },
    (_, number) => processes.filter(({ held, heartbeats }) => heartbeats.isValid && held.has(number)).length,
  );
const one = Array.from({ length: hashSlotCount }, () => 1);

test('no shard has two owners while processes join, leave, pause and lose the server', async () => {
  const pass = async (ms: number): Promise<void> => {
    for (let passedMs = 0; passedMs < ms; passedMs += 50) {
      await clock.advance(50);
      expect(Math.max(...holders())).toBeLessThanOrEqual(1);
    }
  };
  const [a, b] = [start('a'), start('b')];
  await pass(2_250);
  expect(holders()).toEqual(one);
  const c = start('c');
  await pass(2_000);
  expect(holders()).toEqual(one);
  expect(processes.map(({ held }) => held.size > 0)).toEqual([true, true, true]);
  a.own.stall(4_000);
  b.broker.link = 'down';
  await pass(5_000);
  b.broker.link = 'majority';
  await clock.runUntil(() => b.heartbeats.isValid, 1_000);
  // Its peers must announce themselves first.
  expect(b.heartbeats.mayClaim).toBe(false);
  await pass(3_000);
  expect(holders()).toEqual(one);
  c.held.clear();
  c.heartbeats.leave(true);
  await pass(1_000);
  expect([a.heartbeats.hasDied('c'), a.heartbeats.hasDied('d')]).toEqual([false, true]);
  expect(holders()).toEqual(one);
});

test('a shard goes to a process that can read its records', async () => {
  const [old, updated] = [start('a', 1), start('b', 2)];
  await clock.advance(2_000);
  expect(updated.held.size).toBeLessThan(hashSlotCount);
  for (let number = 0; number < hashSlotCount; number++) updated.heartbeats.announceRequiredVersion(number, 2);
  await clock.advance(1_000);
  expect([old.held.size, updated.held.size]).toEqual([0, hashSlotCount]);
});
