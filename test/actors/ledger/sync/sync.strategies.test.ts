/** The failure paths of each sync strategy, with its real effects. test/machines/models/ covers the statecharts alone. */
import { describe, expect, test } from 'vitest';
import { createTestSyncManager, honest, liar, TestChain, type TestPeer } from '../../../../ledger.ts';
import { KeyValueState } from '../../../../protocol/ledger/state.ts';
import { strategies } from '../../../../protocol/ledger/syncStrategies.ts';
import type { SyncPeerReply } from '../../../../protocol/ledger/verbs.ts';
import { createMemoryStore } from '../../../../storage/memory/store.ts';

const height = 6;
/** Its only snapshot is at block 2, so fast sync has to fetch blocks too. */
const chain = new TestChain({ validators: 1 }).extend(2).extend(height - 2);
const silent: TestPeer = () => new Promise<SyncPeerReply>(() => {});

describe.each(strategies)('%s sync', (defaultStrategy) => {
  /** Starts a sync whose first requests for block 5 go to the faulty handlers, whichever peers receive them. */
  const start = async (faults: readonly TestPeer[], store = createMemoryStore()) => {
    const askedPeers: string[] = [];
    const createPeer =
      (name: string): TestPeer =>
      (request, from) => {
        if (request.want !== 'payloads' || request.from !== 5) return honest(chain)(request, from);
        const handler = faults[askedPeers.length] ?? honest(chain);
        askedPeers.push(name);
        return handler(request, from);
      };
    const peers = Object.fromEntries(['a', 'b', 'c', 'd'].map((name) => [name, createPeer(name)]));
    const config = {
      defaultStrategy,
      strategySwitchThreshold: 0,
      blockBatchSize: 2,
      peerTimeoutMs: 100,
      retryAttempts: 3,
    };
    return { ...(await createTestSyncManager(chain, { peers, config, store })), askedPeers };
  };

  test('replaces a stalled peer and a lying peer without backing off', async () => {
    const { settle, askedPeers } = await start([silent, liar(chain, 'corrupt')]);
    expect(await settle(height)).toBeLessThan(200);
    expect(new Set(askedPeers).size).toBe(3);
  });

  test('applies the earlier blocks, and fails when the attempts for a block are used up', async () => {
    const { clock, manager, askedPeers } = await start([silent, silent, silent]);
    await clock.advance(400);
    expect(await manager.getSyncStatus()).toMatchObject({ state: 'waiting', reason: 'NO_SYNC_PEER', height: 4 });
    expect(askedPeers).toHaveLength(3);
  });

  test('sends no further request after it is stopped', async () => {
    const { clock, manager, askedPeers } = await start([silent]);
    await clock.advance(50);
    await Promise.all([manager.stopSync(), clock.advance(1_000)]);
    expect(askedPeers).toHaveLength(1);
    expect(manager.context.downloads.getDownloadProgress().active).toBe(0);
  });

  test('rolls back a block that cannot be stored, and asks no other peer for it', async () => {
    const store = createMemoryStore();
    const fillDisk: TestPeer = (request, from) => {
      store.resize(0);
      return honest(chain)(request, from);
    };
    const { clock, manager, askedPeers, settle } = await start([fillDisk], store);
    await clock.advance(50);
    expect(await manager.getSyncStatus()).toMatchObject({ state: 'waiting', reason: 'SYNC_LOCAL_FAULT' });
    const { state, blocks } = manager.context;
    expect(state!.root).toEqual(blocks.last?.stateRoot ?? new KeyValueState().root);
    expect(askedPeers).toHaveLength(1);
    store.resize(Number.POSITIVE_INFINITY);
    await settle(height);
  });
});
