/** Runs the actor storage contract on SQLite and on the in-memory broker. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { PlacementListener } from '../../storage/actorStorage.ts';
import { createSharedActorStorage } from '../../storage/distributed/actorStorage.ts';
import { createLocalActorStorage } from '../../storage/embedded/actorStorage.ts';
import { GroupCommit } from '../../storage/embedded/groupCommit.ts';
import { LocalPartition } from '../../storage/embedded/partition.ts';
import { openStore } from '../../storage/sqlite/store.ts';
import { actorStorageContract } from '../support/contracts/actorStorageContract.ts';
import { memoryNetwork, unobserved } from '../support/durable/memoryBroker.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const historyMs = 3_600_000;

actorStorageContract('SQLite', () => {
  const { clock, random, settled } = memoryNetwork();
  const store = openStore(join(temporaryDirectory(), 'data.sqlite'));
  onTestFinished(() => store.close());
  return {
    open: async (name) => createLocalActorStorage({ store, name, clock, random, historyMs, reporter: unobserved }),
    run: (body) => settled(body()),
  };
});

test('names that differ only in case have separate hang files on a file system that ignores case', () => {
  const { clock } = memoryNetwork();
  const store = openStore(join(temporaryDirectory(), 'data.sqlite'));
  onTestFinished(() => store.close());
  const listener = {} as PlacementListener;
  const files = ['order', 'Order', 'ORDER'].map((name) => {
    const { standIn } = new LocalPartition({
      groupCommit: new GroupCommit(store, clock),
      store,
      clock,
      name,
      processId: 'one',
      reporter: unobserved,
      listener,
    });
    return JSON.stringify(standIn).toLowerCase();
  });
  expect(new Set(files).size).toBe(3);
});

for (const followerLagMs of [0, 30_000])
  actorStorageContract(`the in-memory broker with a follower that lags by ${followerLagMs} ms`, () => {
    const { clock, random, server, connect, settled } = memoryNetwork();
    const options = { clock, random, observer: unobserved, history: { maxAgeMs: historyMs, updates: true } };
    server.faults.followerLagMs = followerLagMs;
    return {
      open: async (name) => {
        const [broker, address] = [connect(), { cluster: 'local', name }];
        return createSharedActorStorage({ ...options, broker, address });
      },
      run: (body) => settled(body()),
    };
  });
