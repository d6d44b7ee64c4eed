/** An application whose callbacks hang or fail, or that supplies the blocks of another chain, in virtual time. */
import { describe, expect, test } from 'vitest';
import { createVirtualWorld } from '../../../../index.ts';
import { type Block, type BlockFormat, createSyncManager, type SyncManagerOptions } from '../../../../ledger.ts';
import { delay } from '../../../../timing/waiting.ts';

const hashOf = (chain: number, height: number) => Uint8Array.of(chain, height, ...new Uint8Array(30));

/** A block is three bytes: its height, the number of its chain, and whether it is final. */
const blocksOf = (count: number, chain = 1, isFinal = true) =>
  Array.from({ length: count }, (_, index) => Uint8Array.of(index + 1, chain, Number(isFinal)));
const format: BlockFormat = {
  read: ([height, chain]) => ({ height: height!, hash: hashOf(chain!, height!), parent: hashOf(chain!, height! - 1) }),
  isFinal: (blocks) => blocks.at(-1)![2] === 1,
};
const never = () => new Promise<never>(() => {});

/** Creates a peer with 20 blocks, a database whose transactions take `commitMs`, and a node's store. */
const createSite = async (commitMs = 0) => {
  const { clock, world } = createVirtualWorld();
  const settled = async <T>(work: Promise<T>, withinMs = 1): Promise<T> => {
    await Promise.allSettled([work, clock.advance(withinMs)]);
    return work;
  };
  const peerWorld = { ...createVirtualWorld().world, clock };
  const common = {
    chain: 'own',
    format,
    config: { blockBatchSize: 5, strategySwitchThreshold: 0, progressReportIntervalMs: 1_000 },
  };
  const noPeers = { discover: () => [], ask: never };
  const peer = await settled(createSyncManager({ ...common, link: noPeers, world: peerWorld }));
  await settled(peer.fill(blocksOf(20)));
  const link: SyncManagerOptions['link'] = {
    discover: () => ['peer'],
    ask: async (_, question) => peer.answer('node', question),
  };
  const seen = { heights: [] as number[], started: 0, open: 0, openMax: 0 };
  const database = {
    height: () => seen.heights.length,
    apply: async (blocks: readonly Block[]) => {
      seen.started++;
      seen.openMax = Math.max(seen.openMax, ++seen.open);
      await delay(clock, commitMs);
      seen.heights.push(...blocks.map(({ header }) => header.height));
      seen.open--;
    },
  };
  const open = (options: Partial<SyncManagerOptions> = {}) =>
    settled(createSyncManager({ ...common, link, world, ...options }));
  return { clock, database, link, noPeers, open, peer, seen, settled };
};

const oneToTwenty = blocksOf(20).map(([height]) => height);

describe.each(['stopSync', 'close'] as const)('%s', (method) => {
  test('waits for the open write and starts no other, and each block is still applied once', async () => {
    const { clock, database, open, seen, settled } = await createSite(60_000);
    let manager = await open({ database });
    for (const started of [1, 2]) {
      await clock.advance(1_000);
      expect(seen).toMatchObject({ started, open: 1 });
      const openAtReturn = Promise.all([1, 2].map(() => manager[method]().then(() => seen.open)));
      expect(await settled(openAtReturn, 200_000)).toEqual([0, 0]);
      expect(seen.started).toBe(started);
      if (method === 'close') manager = await open({ database });
      else void manager.startSync().catch((error) => expect(error.code).toBe('SYNC_ENDED'));
    }
    await clock.advance(300_000);
    expect(seen).toMatchObject({ heights: oneToTwenty, openMax: 1 });
  });

  test('leaves a backlog of stored blocks unwritten', async () => {
    const { clock, database, noPeers, open, seen, settled } = await createSite(1_000);
    const large = blocksOf(4).map((block) => Uint8Array.from({ ...block, length: 400_000 }));
    const first = await open({ link: noPeers });
    await settled(first.fill(large));
    await settled(first.close());
    const manager = await open({ link: noPeers, database });
    await settled(manager[method](), 1_000);
    await clock.advance(60_000);
    expect(seen.heights).toEqual([1]);
  });

  test.each([true, false])('ends an unfinished fill (with a database: %s)', async (hasDatabase) => {
    const { clock, database, noPeers, open, settled } = await createSite();
    const manager = await open({ link: noPeers, database: hasDatabase ? database : undefined });
    async function* slowSource() {
      yield* blocksOf(20).slice(0, 6);
      await delay(clock, 1_000);
      yield* blocksOf(20).slice(6);
    }
    const filling = expect(manager.fill(slowSource())).rejects.toMatchObject({ code: 'SYNC_ENDED' });
    await clock.advance(500);
    await settled(Promise.all([manager[method](), filling]), 1_000);
    expect(manager.context.blocks.height).toBe(5);
  });

  test('does not wait for a silent read', async () => {
    const { database, open, seen, settled } = await createSite();
    const manager = await open({ database: { ...database, height: never } });
    await settled(manager[method]());
    expect(seen.started).toBe(0);
  });
});

test('fill works while the sync is stopped, and is refused after close', async () => {
  const { database, noPeers, open, seen, settled } = await createSite();
  const manager = await open({ link: noPeers, database });
  await settled(manager.stopSync());
  await settled(manager.fill(blocksOf(20)));
  expect(seen.heights).toEqual(oneToTwenty);
  await settled(manager.close());
  await expect(manager.fill(blocksOf(21))).rejects.toMatchObject({ code: 'SYNC_ENDED' });
});

test('a sync that is restarted during a write waits for that write', async () => {
  const { database, open, seen, settled } = await createSite(1_000);
  const manager = await open({ database });
  await settled(Promise.all([manager.stopSync(), manager.startSync()]), 10_000);
  expect(seen).toMatchObject({ heights: oneToTwenty, openMax: 1 });
});

test('a slow write shows in the status, and is neither abandoned nor overlapped', async () => {
  const { clock, database, open, seen } = await createSite(600_000);
  const manager = await open({ database });
  await clock.advance(9_000);
  expect((await manager.getSyncStatus()).reason).toBeNull();
  await clock.advance(500_000);
  const message = '`database.apply` has not returned for 509 s';
  expect(await manager.getSyncStatus()).toMatchObject({ reason: 'SYNC_CALLBACK_SLOW', message });
  await clock.advance(2_000_000);
  expect(seen).toMatchObject({ heights: oneToTwenty, openMax: 1 });
  expect((await manager.getSyncStatus()).reason).toBeNull();
});

describe.each(['link.discover', 'database.height', 'prepare'] as const)('%s', (name) => {
  /** Opens a node whose callback first waits for `pause`. */
  const openWith = ({ database, link, open }: Awaited<ReturnType<typeof createSite>>, pause: () => Promise<void>) =>
    open(
      {
        'link.discover': { database, link: { ...link, discover: () => pause().then(link.discover) } },
        'database.height': { database: { ...database, height: () => pause().then(database.height) } },
        prepare: { database, prepare: pause },
      }[name],
    );

  test('times out, shows in the status and is retried, even twice', async () => {
    const site = await createSite();
    let calls = 0;
    const manager = await openWith(site, async () => (++calls <= 2 ? never() : undefined));
    for (const waitMs of [10_100, 15_000]) {
      await site.clock.advance(waitMs);
      const status = await manager.getSyncStatus();
      expect([status.reason, status.message]).toEqual([expect.any(String), expect.stringContaining(name)]);
    }
    await site.clock.advance(10_000);
    expect(await manager.getSyncStatus()).toMatchObject({ height: 20, reason: null });
  });

  test('succeeds although every call takes longer than the first timeout', async () => {
    const site = await createSite();
    await openWith(site, () => delay(site.clock, 25_000));
    await site.clock.advance(600_000);
    expect(site.seen.heights).toEqual(oneToTwenty);
  });
});

test('a notification that rejects does not become an unhandled rejection', async () => {
  const { open, settled } = await createSite();
  const manager = await open({ onApplied: () => Promise.reject(new Error('the queue is full')) });
  await settled(manager.startSync());
  expect(manager.context.blocks.height).toBe(20);
});

describe('a block of another chain at a known height', () => {
  const conflict = { state: 'halted', reason: 'LEDGER_CONFLICT' };

  test.each([3, 20, 23])('halts the sync and rejects a fill of %i blocks', async (count) => {
    const { clock, peer } = await createSite();
    await expect(peer.fill(blocksOf(count, 2).slice(-4))).rejects.toMatchObject({ code: 'LEDGER_CONFLICT' });
    await clock.settle();
    expect(await peer.getSyncStatus()).toMatchObject({ ...conflict, height: 20 });
  });

  test.each([0, 5_000])('halts the sync if it is announced during a write of %i ms', async (commitMs) => {
    const { clock, database, open } = await createSite(commitMs);
    const manager = await open({ database });
    await clock.advance(100);
    manager.noteNewBlock({ from: 'other', block: blocksOf(3, 2)[2]! });
    await clock.advance(60_000);
    expect(await manager.getSyncStatus()).toMatchObject(conflict);
  });

  test('is refused without a halt if it is not final', async () => {
    const { database, open, settled } = await createSite();
    const manager = await open({ database });
    await settled(manager.startSync());
    const forged = blocksOf(3, 2, false);
    await expect(manager.fill(forged)).rejects.toThrow('block 3 differs');
    manager.noteNewBlock({ from: 'liar', block: forged[2]! });
    expect(manager.context.peers.bannedFor('liar')).toBe('bad_blocks');
    await settled(manager.fill(blocksOf(20)));
    expect((await manager.getSyncStatus()).state).toBe('inStep');
  });

  test.each([false, true])('is not taken for the trusted block (with later blocks: %s)', async (hasLaterBlocks) => {
    const { noPeers, open, settled } = await createSite();
    const options = { link: noPeers, after: blocksOf(5)[4] };
    const first = await open(options);
    if (hasLaterBlocks) await settled(first.fill(blocksOf(9)));
    await settled(first.close());
    await expect(open({ ...options, after: blocksOf(5, 2)[4] })).rejects.toMatchObject({ details: { field: 'after' } });
    const manager = await open(options);
    await expect(manager.fill(blocksOf(5, 2))).rejects.toMatchObject({ code: 'LEDGER_CONFLICT' });
  });

  test("is not taken for the trusted block if it is a peer's chain tip", async () => {
    const { open } = await createSite();
    const manager = await open({ after: blocksOf(20, 2)[19] });
    expect(await manager.getSyncStatus()).toMatchObject(conflict);
  });
});
