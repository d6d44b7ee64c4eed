/** An interrupted snapshot download resumes after a restart, even if peers have a newer snapshot by then. */
import { expect, test } from 'vitest';
import { findSyncTarget } from '../../../../actors/ledger/sync/chainTips.ts';
import { createContext } from '../../../../actors/ledger/sync/context.ts';
import { installBestSnapshot } from '../../../../actors/ledger/sync/snapshots.ts';
import { KeyValueMachine, TestChain, type TestPeer } from '../../../../ledger.ts';
import { utf8 } from '../../../../protocol/bytes.ts';
import { decodeProven, encodeProven } from '../../../../protocol/ledger/certificate.ts';
import { encodeChunk, encodeDelta, groupByBucket } from '../../../../protocol/ledger/state.ts';
import { createTestNetwork } from '../../../../simulation/ledger/testChain.ts';
import { TestNode } from '../../../support/cluster/testNode.ts';
import { settled } from '../../../support/cluster/tokens.ts';

const { signal } = new AbortController();
const stagedBuckets = 64;
const entries = new Map(Array.from({ length: 64 }, (_, i) => [`key-${i}`, utf8('old')]));
const [changedBucket, changedEntries] = [...groupByBucket(entries)].find(([bucket]) => bucket < stagedBuckets)!;
const change = new Map([...changedEntries.keys()].map((key) => [key, utf8('new')]));
const createChain = () => new TestChain().extend(1, () => encodeDelta(entries));
const older = createChain();
const newer = createChain().extend(1, () => encodeDelta(change));

const download = async (node: TestNode, chain: TestChain, { isInterrupted = false, leavesFrom = chain } = {}) => {
  const frozen = chain.state!.freeze();
  const requested: number[] = [];
  const peer: TestPeer = (question) => {
    if (question.want === 'leaves') return { bytes: leavesFrom.state!.freeze().leaves!() };
    if (question.want !== 'chunk') return { bytes: encodeProven(chain.proven()) };
    requested.push(question.bucket);
    const chunk = isInterrupted
      ? frozen.chunk(0, 1e6, stagedBuckets)
      : frozen.chunk(question.bucket, 1e6, question.buckets);
    return { bytes: encodeChunk(chunk) };
  };
  const name = isInterrupted ? 'first' : 'second';
  const link = createTestNetwork(node.clock, { [name]: peer });
  const state = new KeyValueMachine(node.store);
  const context = createContext({ chain: 'test', validators: chain.validators, link, state }, node.world);
  await settled(node, findSyncTarget(context, decodeProven, signal));
  return {
    isInstalled: await settled(node, installBestSnapshot(context, signal)),
    root: state.root,
    fetchedAgain: requested.filter((bucket) => bucket < stagedBuckets),
    health: context.peers.checkPeerHealth(name),
  };
};

const interruptedNode = async (): Promise<TestNode> => {
  const node = new TestNode();
  expect(await download(node, older, { isInterrupted: true })).toMatchObject({ isInstalled: false });
  return node.restart();
};

test.each([
  ['the same', older, []],
  ['a newer', newer, [changedBucket]],
])('for %s snapshot, only staged buckets that differ are fetched again', async (_, chain, fetchedAgain) => {
  const node = await interruptedNode();
  expect(await download(node, chain)).toMatchObject({ isInstalled: true, root: chain.state!.root, fetchedAgain });
  expect(node.store.keys('ledger.staged.')).toEqual([]);
});

test('a peer whose bucket hashes do not match the proven root is banned', async () => {
  const node = await interruptedNode();
  expect(await download(node, newer, { leavesFrom: older })).toMatchObject({ isInstalled: false, health: 'banned' });
});

test('staged chunks that have lost entries are discarded, so that the next attempt succeeds', async () => {
  const node = await interruptedNode();
  for (const key of node.store.keys('ledger.staged.')) node.store.put(key, new Uint8Array());
  expect(await download(node, older)).toMatchObject({ isInstalled: false, health: 'healthy' });
  expect(await download(node, older)).toMatchObject({ isInstalled: true, root: older.state!.root });
});
