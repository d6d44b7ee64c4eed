/** Failure modes that block sync has had in other systems, each reproduced in virtual time. */

import { describe, expect, test } from 'vitest';
import { PendingHeaders } from '../../../../actors/ledger/sync/pendingHeaders.ts';
import {
  createTestSyncManager,
  honest,
  liar,
  type PeerId,
  TestChain,
  type TestPeer,
  type TestSyncManager,
  type TestSyncOptions,
} from '../../../../ledger.ts';
import { encodeBlock } from '../../../../protocol/ledger/block.ts';
import { encodeProven } from '../../../../protocol/ledger/certificate.ts';
import { encodeChunk, encodeDelta, KeyValueState } from '../../../../protocol/ledger/state.ts';
import { replyBytesMax, type SyncPeerReply } from '../../../../protocol/ledger/verbs.ts';
import { rawDeflate } from '../../../../runtime/rawDeflate.ts';
import { createMemoryStore } from '../../../../storage/memory/store.ts';
import { type Line, recordingLog } from '../../../support/runtime/runtime.ts';

const small = { strategySwitchThreshold: 0, blockBatchSize: 20 } as const;
const honestPeers = (chain: TestChain, ...names: readonly PeerId[]) =>
  Object.fromEntries((names.length === 0 ? ['a', 'b', 'c'] : names).map((name) => [name, honest(chain)]));
const start = (chain: TestChain, options: Partial<TestSyncOptions> = {}): Promise<TestSyncManager> =>
  createTestSyncManager(chain, { peers: honestPeers(chain), config: small, ...options });
const healthOf = ({ manager }: TestSyncManager, peer: PeerId) => manager.context.peers.checkPeerHealth(peer);
const reasonOf = ({ manager }: TestSyncManager, peer: PeerId) => manager.context.peers.bannedFor(peer);
const stateOf = async ({ manager }: TestSyncManager) => (await manager.getSyncStatus()).state;

test('incremental sync requests a block only after the previous one has arrived', { tags: 'slow' }, async () => {
  const chain = new TestChain().extend(100);
  const sync = await start(chain, { config: { defaultStrategy: 'incremental', strategySwitchThreshold: 0 } });
  await sync.settle(100);
  const asked = sync.network.asked.filter(({ question }) => question.want === 'payloads');
  const times = new Set(asked.map(({ atMs }) => atMs));
  expect([asked.length, times.size]).toEqual([100, 100]);
});

test('ranges start at multiples of the batch size, whatever the chain length', { tags: 'slow' }, async () => {
  const sync = await start(new TestChain({ hasState: false }).extend(4_000), { config: { blockBatchSize: 1_024 } });
  await sync.settle(4_000);
  const starts = sync.network.asked.flatMap(({ question }) => (question.want === 'payloads' ? question.from : []));
  expect(starts).toEqual([1, 1_025, 2_049, 3_073]);
});

describe('finding the chain tip', () => {
  test('a peer that claims the maximum height does not prevent the node from syncing', async () => {
    const chain = new TestChain().extend(100);
    const sync = await start(chain, { peers: { ...honestPeers(chain), liar: liar(chain, 'highHead') } });
    await sync.settle(100);
    expect(reasonOf(sync, 'liar')).toBe('bad_proof');
  });

  test('a peer that claims a very high first block is not asked for blocks', async () => {
    const chain = new TestChain().extend(100);
    const late: TestPeer = (question, from) => ({ ...chain.supplier.answer(from, question), first: 2 ** 50 });
    const sync = await start(chain, { peers: { ...honestPeers(chain), late } });
    await sync.settle(100);
    expect(sync.network.asked.filter(({ peer, question }) => peer === 'late' && question.want !== 'head')).toEqual([]);
  });

  test('a peer that retracts its height does not lower the sync target', async () => {
    const [short, long] = [new TestChain().extend(50), new TestChain().extend(50).extend(10)];
    const sync = await start(short, {
      peers: {
        ...honestPeers(short),
        a: (question, from) => (question.want === 'head' ? long : short).supplier.answer(from, question),
      },
    });
    await sync.clock.advance(5_000);
    sync.network.peers.set('a', honest(short));
    await sync.clock.advance(60_000);
    expect(sync.manager.isInStep).toBe(false);
    sync.network.peers.set('b', honest(long));
    await sync.settle(60);
  });

  test.each(['nobody', 'silent', 'empty'] as const)(
    'the node does not report being in sync without a usable peer (%s)',
    async (who) => {
      const chain = new TestChain().extend(10);
      const peers: Record<string, TestPeer> = who === 'nobody' ? {} : { a: liar(chain, who), b: liar(chain, who) };
      const sync = await start(chain, { peers });
      await sync.clock.advance(30_000);
      expect([sync.manager.isInStep, sync.manager.context.blocks.height]).toEqual([false, 0]);
    },
  );

  test('a node that falls behind repeatedly catches up each time', async () => {
    const chain = new TestChain().extend(20);
    const sync = await start(chain);
    for (const height of [20, 70, 71, 150]) {
      chain.extend(height - chain.blocks.height);
      await sync.settle(height);
    }
  });

  test('consensus resumes only at the newest block, however fast the chain grows', async () => {
    const chain = new TestChain().extend(100);
    const resumed: (readonly [number, number])[] = [];
    const consensus = { pause: () => {}, resume: (height: number) => void resumed.push([height, chain.blocks.height]) };
    const sync = await start(chain, { consensus });
    for (let i = 0; i < 50; i++) {
      chain.extend(1);
      await sync.clock.advance(100);
    }
    await sync.settle(150);
    // One more block may be finalised while the replies are in transit.
    expect(resumed.length).toBeGreaterThan(0);
    expect(resumed.every(([height, network]) => network - height <= 1)).toBe(true);
  });

  test('a peer that invents a validator set number is banned without crashing the node', async () => {
    const chain = new TestChain().extend(30);
    const { header, proof } = chain.proven();
    const invented: TestPeer = (question, from) =>
      question.want === 'head'
        ? { bytes: encodeProven({ header: { ...header, set: 0xffff_ffff }, proof }) }
        : chain.supplier.answer(from, question);
    const sync = await start(chain, { peers: { ...honestPeers(chain), invented } });
    await sync.settle(30);
    expect(reasonOf(sync, 'invented')).toBe('bad_proof');
  });

  test('peers that joined with a later validator set are used too', async () => {
    const chain = new TestChain().extend(40).changeValidators(7).extend(40).changeValidators(4).extend(40);
    const sync = await start(chain, { peers: honestPeers(chain, 'old') });
    sync.network.cut.add('old');
    sync.network.peers.set('new', honest(chain));
    await sync.settle(122);
    expect(sync.manager.context.sets.newest.number).toBe(2);
  });

  test('a tip certified in non-consecutive views is not final', async () => {
    const chain = new TestChain().extend(30);
    const { header, proof } = chain.proven(undefined, 'consecutive');
    if (proof.kind !== 'consecutive') return expect.fail();
    const child = { ...proof.child, view: header.view + 2 };
    const forged = encodeProven({
      header,
      proof: { ...proof, child, childPrepared: chain.certificate(child, 'prepare') },
    });
    const sync = await start(chain, {
      peers: {
        ...honestPeers(chain),
        forked: (question, from) =>
          question.want === 'head' ? { bytes: forged } : chain.supplier.answer(from, question),
      },
    });
    await sync.settle(30);
    expect(reasonOf(sync, 'forked')).toBe('bad_proof');
  });
});

describe('downloads', () => {
  test('an unresponsive peer with the lowest blocks delays the sync only until its timeout', async () => {
    const chain = new TestChain().extend(400);
    const sync = await start(chain, {
      peers: { silent: () => new Promise<SyncPeerReply>(() => {}), ...honestPeers(chain) },
      config: { ...small, peerTimeoutMs: 500 },
    });
    expect(await sync.settle(400)).toBeLessThan(5_000);
  });

  test('requests for large blocks are limited by size rather than by count', { tags: 'slow' }, async () => {
    const chain = new TestChain({ hasState: false }).extend(40, () => new Uint8Array(400_000));
    const sync = await start(chain, { config: { strategySwitchThreshold: 0 } });
    await sync.settle(40);
    const ranges = sync.network.asked.flatMap(({ question }) => (question.want === 'payloads' ? [question] : []));
    expect(ranges.every(({ from, to }) => (to - from + 1) * 400_000 <= replyBytesMax)).toBe(true);
  });

  test('consensus is paused before the first block is requested and resumed after the last', async () => {
    const chain = new TestChain().extend(100);
    const seen: string[] = [];
    const note = (what: string) => (height: number) => void seen.push(`${what} ${height}`);
    const watched: TestPeer = (question, from) => {
      if (question.want === 'payloads' && seen.at(-1) !== 'block') seen.push('block');
      return chain.supplier.answer(from, question);
    };
    const sync = await start(chain, {
      peers: { a: watched },
      consensus: { pause: () => note('pause')(0), resume: note('resume') },
    });
    await sync.settle(100);
    expect(seen).toEqual(['pause 0', 'block', 'resume 100']);
  });

  test('honest replies that arrive after a strategy change are not penalised', async () => {
    const chain = new TestChain().extend(300);
    const sync = await start(chain);
    sync.network.delayMs = 50;
    await sync.clock.advance(130);
    void sync.manager.startSync(undefined, 'incremental');
    await sync.clock.advance(200);
    void sync.manager.startSync(undefined, 'parallel');
    await sync.settle(300);
    expect(['a', 'b', 'c'].map((peer) => healthOf(sync, peer))).toEqual(['healthy', 'healthy', 'healthy']);
  });

  test('an empty reply is not accepted as a block', async () => {
    const chain = new TestChain().extend(100);
    const hollow: TestPeer = (question, from) =>
      question.want === 'payloads' ? { bytes: new Uint8Array() } : chain.supplier.answer(from, question);
    const sync = await start(chain, { peers: { ...honestPeers(chain), hollow } });
    await sync.settle(100);
  });

  test('a peer that failed a range is not asked for it again', async () => {
    const chain = new TestChain().extend(100);
    const sync = await start(chain, { peers: { ...honestPeers(chain, 'a'), half: liar(chain, 'half') } });
    await sync.settle(100);
    const asked = sync.network.asked.flatMap(({ peer, question }) =>
      peer === 'half' && question.want === 'payloads' ? [question.from] : [],
    );
    expect(new Set(asked).size).toBe(asked.length);
  });

  test('requests shrink when a full reply would exceed the timeout', { tags: 'slow' }, async () => {
    const value = (height: number) => encodeDelta(new Map([[`k${height % 50}`, new Uint8Array(1_000)]]));
    const chain = new TestChain().extend(1_500, value);
    const sync = await start(chain, { config: {}, bytesPerSecond: 20_000 });
    expect(await sync.settle(1_500)).toBeLessThan(120_000);
  });

  test('a busy peer is skipped for the time it requests, and is not banned', async () => {
    const chain = new TestChain().extend(100);
    const sync = await start(chain, { peers: { busy: liar(chain, 'busy'), ...honestPeers(chain) } });
    await sync.settle(100);
    const times = sync.network.asked.filter(({ peer }) => peer === 'busy').map(({ atMs }) => atMs);
    expect(times.every((atMs, i) => i === 0 || atMs - (times[i - 1] ?? 0) >= 200)).toBe(true);
    expect(reasonOf(sync, 'busy')).toBeUndefined();
  });

  test('a full disk is not blamed on the peers and causes no request storm', async () => {
    const chain = new TestChain().extend(200);
    const store = createMemoryStore({ bytesMax: 12_000 });
    const sync = await start(chain, { store });
    await sync.clock.advance(60_000);
    expect(['a', 'b', 'c'].map((peer) => reasonOf(sync, peer))).toEqual([undefined, undefined, undefined]);
    expect(sync.network.asked.length).toBeLessThan(400);
    store.resize(Number.POSITIVE_INFINITY);
    await sync.settle(200);
  });

  test('if all peers fail in the same way, the node suspects its own configuration and keeps trying', async () => {
    const chain = new TestChain().extend(50);
    const other = new TestChain({ seed: 2 }).extend(50);
    const lines: Line[] = [];
    const sync = await start(chain, { peers: honestPeers(other), log: recordingLog(lines) });
    await sync.clock.advance(20_000);
    expect(lines.some(({ action }) => action === 'sync_suspects_itself')).toBe(true);
    for (const name of ['a', 'b', 'c']) sync.network.peers.set(name, honest(chain));
    await sync.settle(50);
  });

  test('the sync finishes with the smallest batch size and concurrency', async () => {
    const chain = new TestChain().extend(60);
    const config = {
      ...small,
      blockBatchSize: 1,
      parallelDownloadLimit: 1,
      validationPipelineSize: 1,
      maxSyncPeers: 1,
    };
    await (await start(chain, { config })).settle(60);
  });
});

describe('snapshots', () => {
  const fast = { defaultStrategy: 'fast', strategySwitchThreshold: 5 } as const;
  const wide = (height: number): Uint8Array => encodeDelta(new Map([[`k${height}`, new Uint8Array(3_000)]]));

  test('a bad first chunk does not prevent installing the snapshot from another peer', async () => {
    const chain = new TestChain().extend(100);
    const sync = await start(chain, {
      config: fast,
      peers: { liar: liar(chain, 'badSnapshot'), ...honestPeers(chain, 'a') },
    });
    await sync.settle(100);
    expect(sync.manager.context.blocks.first).toBe(101);
  });

  test('an empty chunk is rejected', async () => {
    const chain = new TestChain().extend(100);
    const nothing = encodeChunk(new KeyValueState().chunk(0, 1));
    const hollow: TestPeer = (question, from) =>
      question.want === 'chunk' ? { bytes: nothing } : chain.supplier.answer(from, question);
    const sync = await start(chain, { config: fast, peers: { hollow } });
    await sync.clock.advance(3_000);
    expect(reasonOf(sync, 'hollow')).toBe('bad_snapshot');
    expect(sync.manager.context.blocks.height).toBe(0);
  });

  test('the sync finishes even if the chain outgrows its snapshots', { tags: 'slow' }, async () => {
    const chain = new TestChain().extend(600, wide);
    const sync = await start(chain, { config: fast });
    sync.network.delayMs = 100;
    for (let i = 0; i < 4; i++) {
      await sync.clock.advance(250);
      chain.extend(1_000);
    }
    await sync.settle(4_600);
  });

  test('a snapshot of the last block needs no further blocks', async () => {
    const chain = new TestChain().extend(100);
    const sync = await start(chain, { config: fast });
    await sync.settle(100);
    expect(sync.network.asked.some(({ question }) => question.want === 'payloads')).toBe(false);
  });

  test('a restored state applies later blocks like the original', async () => {
    const chain = new TestChain().extend(100);
    const sync = await start(chain, { config: fast });
    await sync.settle(100);
    chain.extend(100);
    await sync.settle(200);
    expect(sync.manager.context.state?.root).toEqual(chain.state?.root);
  });
});

test('replies are compressed for peers that support it, and a decompression bomb is rejected', async () => {
  const chain = new TestChain({ deflate: rawDeflate.deflate }).extend(500);
  const bomb = rawDeflate.deflate(new Uint8Array(9_000_000));
  const peers = { a: honest(chain), bomb: honest(chain) };
  const config = { strategySwitchThreshold: 0, blockBatchSize: 50 };
  const sync = await createTestSyncManager(chain, { peers, config, compression: rawDeflate });
  sync.network.peers.set('bomb', (question, from) =>
    question.want === 'payloads' ? { bytes: bomb, deflated: true } : chain.supplier.answer(from, question),
  );
  await sync.settle(500);
  const { peers: known, downloads } = sync.manager.context;
  expect(known.bannedFor('bomb')).toBe('malformed');
  expect(downloads.getDownloadStatistics().doneBytes).toBeGreaterThan(500 * 164);
  const { bytes, deflated } = chain.supplier.answer('me', { want: 'headers', from: 1, to: 500, deflate: true });
  expect([deflated, (bytes?.length ?? 0) < 500 * 164]).toEqual([true, true]);
});

describe('fetched data', () => {
  test('headers are fetched once, even if the block download keeps restarting', { tags: 'slow' }, async () => {
    const chain = new TestChain().extend(9_000);
    let isAway = true;
    const asked: number[] = [];
    const peer: TestPeer = (question, from) => {
      if (question.want === 'headers') asked.push(question.from);
      return question.want === 'payloads' && isAway ? { refused: 'unknown' } : chain.supplier.answer(from, question);
    };
    const sync = await start(chain, { peers: { a: peer, b: peer }, config: { peerTimeoutMs: 500 } });
    await sync.clock.advance(20_000);
    isAway = false;
    chain.extend(100);
    await sync.settle(9_100);
    expect(asked.toSorted((a, b) => a - b)).toEqual([1, 3_585, 7_169, 9_001]);
  });

  test('headers that do not fit in memory are spilled to disk', { tags: 'slow' }, async () => {
    const chain = new TestChain().extend(9_000);
    const sync = await start(chain, { config: { progressReportIntervalMs: 60_000 }, peers: {} });
    const stopping = sync.manager.stopSync();
    await sync.clock.advance(1_000);
    await stopping;
    for (const name of ['a', 'b']) sync.network.peers.set(name, honest(chain));
    await sync.manager.context.peers.discoverSyncPeers();
    for (const name of ['a', 'b']) sync.manager.context.peers.noteRange(name, { head: 9_000 });
    const headers = new PendingHeaders(sync.manager.context, 0);
    const linking = headers.link(chain.proven(), new AbortController().signal);
    await sync.clock.advance(1_000);
    await linking;
    expect(sync.store.keys('ledger.headers.').length).toBeGreaterThan(1);
    expect([1, 5_000, 9_000].map((height) => headers.from(height).height(0))).toEqual([1, 5_000, 9_000]);
  });

  test('a block that is lost while the node is running is fetched again', { tags: 'slow' }, async () => {
    const chain = new TestChain().extend(2_000);
    const before = await start(chain, { config: {} });
    await before.settle(2_000);
    const { store } = before;
    const sync = await start(chain, { config: {}, store });
    await sync.clock.advance(5_000);
    store.delete(store.keys('ledger.blocks.')[0] ?? '');
    expect([sync.manager.isInStep, sync.manager.block(1)]).toEqual([true, undefined]);
    await sync.clock.advance(120_000);
    expect(sync.manager.block(1)?.header.height).toBe(1);
  });

  test('blocks are fetched again if all were lost, even if none is read', async () => {
    const chain = new TestChain().extend(100);
    const before = await start(chain, { config: {} });
    await before.settle(100);
    const { store } = before;
    for (const key of store.keys('ledger.blocks.')) store.delete(key);
    const sync = await start(chain, { config: {}, store });
    await sync.clock.advance(5_000);
    expect(store.keys('ledger.blocks.')).not.toEqual([]);
  });

  test('lost blocks are reported as pruned to peers until they have been fetched again', { tags: 'slow' }, async () => {
    const chain = new TestChain().extend(2_000);
    const before = await start(chain, { config: {} });
    await before.settle(2_000);
    const { store } = before;
    const keys = store.keys('ledger.blocks.');
    for (const key of [keys[0], keys[2], keys.at(-1)]) store.delete(key ?? '');
    const sync = await start(chain, { config: {}, store });
    expect(sync.manager.answer('b', { want: 'payloads', from: 1, to: 9 })).toMatchObject({ refused: 'pruned' });
    await sync.settle(2_000);
    expect(store.keys('ledger.blocks.')).toEqual(keys);
  });

  test('lost blocks that no peer has are pruned, and the sync continues', { tags: 'slow' }, async () => {
    const chain = new TestChain().extend(2_000);
    const before = await start(chain, { config: {} });
    await before.settle(2_000);
    before.store.delete(before.store.keys('ledger.blocks.')[1] ?? '');
    const pruned: TestPeer = (question, from) =>
      'from' in question && question.from < 1_900
        ? { refused: 'pruned', first: 1_900 }
        : { ...chain.supplier.answer(from, question), first: 1_900 };
    const sync = await start(chain, { config: {}, store: before.store, peers: { a: pruned, b: pruned } });
    await sync.settle(2_000);
    expect(sync.manager.context.blocks.first).toBeGreaterThan(500);
  });

  test('a proof that all peers send is verified once', async () => {
    const chain = new TestChain().extend(100);
    const names = Array.from({ length: 60 }, (_, i) => `peer-${i}`);
    const sync = await start(chain, { peers: honestPeers(chain, ...names) });
    await sync.settle(100);
    let lookups = 0;
    const { lookup } = sync.manager.context.sets;
    Object.assign(sync.manager.context.sets, {
      lookup: (number: number) => {
        lookups++;
        return lookup(number);
      },
    });
    chain.extend(1);
    sync.manager.noteNewBlock();
    await sync.clock.advance(5_000);
    expect(sync.manager.context.blocks.height).toBe(101);
    // Only two certificates and the header that they prove are looked up.
    expect(lookups).toBeLessThan(10);
  });
});

describe('snapshots that are not delivered', () => {
  const old = new TestChain().extend(3_000).extend(900);
  const newer = new TestChain().extend(3_900);
  const config = { defaultStrategy: 'fast', peerTimeoutMs: 500 } as const;
  /** A peer that has pruned the blocks up to 3,000, so a snapshot is required. */
  const pruned =
    (peer: TestPeer): TestPeer =>
    async (question, from) => {
      if ('from' in question && question.from <= 3_000) return { refused: 'pruned', first: 3_001 };
      const reply = await peer(question, from);
      return reply.first === undefined ? reply : { ...reply, first: 3_001 };
    };
  const withParts =
    (chain: TestChain, part: TestPeer): TestPeer =>
    (question, from) =>
      question.want === 'chunk' || question.want === 'leaves' ? part(question, from) : honest(chain)(question, from);

  test.each<readonly [string, TestPeer]>([
    ['silence', () => new Promise<SyncPeerReply>(() => {})],
    ['a refusal', () => ({ refused: 'pruned' })],
    ['half of it', (question, from) => ({ bytes: newer.supplier.answer(from, question).bytes?.subarray(0, 90) })],
  ])('peers that offer a newer snapshot but reply with %s do not block the sync', async (_, part) => {
    const liar = pruned(withParts(newer, part));
    const sync = await start(old, { config, peers: { liar, other: liar, a: pruned(honest(old)) } });
    await sync.settle(3_900);
    expect(healthOf(sync, 'a')).toBe('healthy');
  });

  test('a pruned block or an impossible strategy does not block the sync', async () => {
    const sync = await start(old, { peers: { a: pruned(honest(old)), b: pruned(honest(old)) } });
    const asked = sync.manager.syncSingleBlock(5);
    await sync.settle(3_900);
    expect(await asked).toBeUndefined();
    const other = await start(old, { peers: { a: pruned(honest(old)), b: pruned(honest(old)) } });
    void other.manager.startSync(undefined, 'parallel');
    await other.settle(3_900);
  });

  test('the sync falls back to blocks if no snapshot is delivered', { tags: 'slow' }, async () => {
    const away = withParts(old, () => ({ refused: 'pruned' }));
    const sync = await start(old, { config, peers: { a: away, b: away } });
    expect(await sync.settle(3_900)).toBeLessThan(5_000);
  });

  test('blocks added during a slow snapshot download are fetched without another snapshot', {
    tags: 'slow',
  }, async () => {
    const value = (height: number): Uint8Array => encodeDelta(new Map([[`k${height}`, new Uint8Array(50_000)]]));
    const chain = new TestChain().extend(100, value);
    const growing = withParts(chain, (question, from) => {
      chain.extend(400);
      return chain.supplier.answer(from, question);
    });
    const sync = await start(chain, { config, peers: { a: growing, b: growing } });
    await sync.clock.runUntil(() => sync.manager.isInStep, 20_000, 'the end');
    expect(sync.network.asked.filter(({ question }) => question.want === 'chunk').length).toBeLessThan(40);
  });

  test('chunks of an expired snapshot are reused for the next one where they are identical', {
    tags: 'slow',
  }, async () => {
    const value = (height: number): Uint8Array => encodeDelta(new Map([[`k${height}`, new Uint8Array(50_000)]]));
    const chain = new TestChain().extend(200, value);
    let [chunks, bytes] = [0, 0];
    const expiring = withParts(chain, (question, from) => {
      // The peers drop the first snapshot when half of it has been fetched.
      if (question.want === 'chunk' && ++chunks === 10) for (let i = 0; i < 4; i++) chain.extend(1_000);
      if ('height' in question && question.height === 200 && chunks >= 10) return { refused: 'pruned' };
      const reply = chain.supplier.answer(from, question);
      bytes += reply.bytes?.length ?? 0;
      return reply;
    });
    const dropped: TestPeer = async (question, from) => {
      if ('from' in question && question.from <= 200) return { refused: 'pruned', first: 201 };
      const reply = await expiring(question, from);
      return reply.first === undefined ? reply : { ...reply, first: 201 };
    };
    const sync = await start(chain, { config, peers: { a: dropped, b: dropped } });
    await sync.settle(4_200);
    expect(bytes / (200 * 50_000)).toBeLessThan(1.2);
  });
});

test('an announced block at a known height is compared with the stored one', async () => {
  const chain = new TestChain({ hasState: false }).extend(20);
  const fork = new TestChain({ hasState: false }).extend(10, () => Uint8Array.of(7));
  const forgery = new TestChain({ hasState: false, seed: 2 }).extend(10, () => Uint8Array.of(7));
  const sync = await start(chain);
  await sync.settle(20);
  const announce = async (from: PeerId, source: TestChain) => {
    const block = encodeBlock(source.blocks.read(10, 10)[0]!);
    sync.manager.noteNewBlock({ from, block, proof: encodeProven(source.proven(source.blocks.headerAt(10))) });
    await sync.clock.settle();
    return [await stateOf(sync), reasonOf(sync, from)];
  };
  expect(await announce('a', chain)).toEqual(['inStep', undefined]);
  expect(await announce('b', forgery)).toEqual(['inStep', 'bad_proof']);
  expect(await announce('c', fork)).toEqual(['halted', undefined]);
});

test('two final blocks at one height halt the sync and store both proofs, until it is restarted', async () => {
  const [one, other] = [
    new TestChain().extend(50),
    new TestChain().extend(49).extend(1, () => encodeDelta(new Map([['x', null]]))),
  ];
  const sync = await start(one, { peers: { ...honestPeers(one), other: honest(other) } });
  await sync.clock.advance(5_000);
  expect(await stateOf(sync)).toBe('halted');
  expect(sync.store.get('ledger.conflict')).toMatchObject({ height: 50 });
  sync.network.peers.delete('other');
  void sync.manager.startSync();
  await sync.settle(50);
});
