/** When idle owners replace their writes with reads, and when they must not. */
import { expect, test } from 'vitest';
import { SingletonStore } from '../../../../storage/distributed/singleton/singletonStore.ts';
import { findRunningActors } from '../../../../storage/distributed/storedItems.ts';
import { memoryNetwork, unobserved } from '../../../support/durable/memoryBroker.ts';
import { joinStorage } from '../../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'auditor' };

const startIdle = async (kind: 'singleton' | 'shard') => {
  const network = memoryNetwork();
  const { clock, random, connect, server, settled } = network;
  const listeners = { onAcquired: () => {}, onLost: () => {}, onCommitted: () => {}, observer: unobserved };
  const options = { ...listeners, address, processName: 'a', capacity: 1, clock, random };
  const open = () => settled(SingletonStore.open({ ...options, broker: connect() }));
  server.shardCount = 1;
  const owner =
    kind === 'singleton' ? await open() : await settled((await settled(joinStorage(network))).partitionOf('a'));
  const countWrites = async (forMs: number): Promise<number> => {
    const { writes } = server.disk;
    await clock.advance(forMs);
    return server.disk.writes - writes;
  };
  await clock.advance(6_000);
  expect(await countWrites(5_000)).toBe(0);
  return { ...network, owner, open, countWrites };
};

test.each(['singleton', 'shard'] as const)('an idle %s is unaffected by a stalled disk', async (kind) => {
  const { clock, owner, server } = await startIdle(kind);
  server.stalledUntilMs = server.elapsed() + 10_000;
  await clock.advance(9_000);
  expect(owner.isHeld).toBe(true);
});

test.each(['singleton', 'shard'] as const)('a %s writes if its reads may be stale', async (kind) => {
  const { countWrites, server } = await startIdle(kind);
  server.provesReads = false;
  expect(await countWrites(5_000)).toBeGreaterThan(1);
  server.provesReads = true;
  for (const [name, log] of server.streams) server.cutOffLeaders.set(name, log.snapshot());
  await countWrites(6_000);
  expect(await countWrites(5_000)).toBeGreaterThan(1);
});

test('a singleton renews with writes after a standby has joined or left, and then stops writing again', async () => {
  const { countWrites, open } = await startIdle('singleton');
  const expectWritesToEnd = async (): Promise<void> => {
    expect(await countWrites(6_000)).toBeGreaterThan(1);
    expect(await countWrites(5_000)).toBe(0);
  };
  const standby = await open();
  await expectWritesToEnd();
  void standby.close();
  await expectWritesToEnd();
});

test('an idle singleton is released although a new process has just rewritten its claim', async () => {
  const { clock, open, owner, settled } = await startIdle('singleton');
  const successor = await open();
  await clock.advance(20);
  await settled((owner as SingletonStore).close());
  await clock.advance(600);
  expect(successor.isHeld).toBe(true);
});

test('a restore notices an idle singleton', async () => {
  const { clock, connect, settled } = await startIdle('singleton');
  expect(await settled(findRunningActors(connect(), [address], clock))).toEqual(['auditor']);
});
