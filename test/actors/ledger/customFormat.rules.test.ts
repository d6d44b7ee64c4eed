/** Tests each check of blocks in an application's own format alone. */

import { expect, test } from 'vitest';
import { parseConsecutiveBlocks, parseTrustedBlock } from '../../../actors/ledger/blockFormat.ts';
import { CustomFormatSync } from '../../../actors/ledger/customFormat.ts';
import { ConflictError, PeerFaultError } from '../../../actors/ledger/errors.ts';
import { type ChainOptions, createContext } from '../../../actors/ledger/sync/context.ts';
import { importBlocks } from '../../../actors/ledger/sync/fill.ts';
import type { BlockFormat } from '../../../ledger.ts';
import { encodeBlocks } from '../../../protocol/ledger/block.ts';
import { createTestNetwork } from '../../../simulation/ledger/testChain.ts';
import { filled, TestNode } from '../../support/cluster/testNode.ts';
import { settled } from '../../support/cluster/tokens.ts';

const { signal } = new AbortController();

/** A block is four bytes: its height, its hash, its parent's hash, and whether it is final. */
const block = (height: number, { hash = height, parent = height - 1, isFinal = true } = {}) =>
  Uint8Array.of(height, hash, parent, Number(isFinal));
const format: BlockFormat = {
  read: ([height, hash, parent]) => ({ height: height!, hash: filled(32, hash!), parent: filled(32, parent!) }),
  isFinal: (blocks) => blocks.at(-1)![3] === 1,
};

/** Creates a node that has block 1, and a peer that answers every request with `served`. */
const createSync = async (served: Uint8Array[] = [], options: Partial<ChainOptions> = {}) => {
  const node = new TestNode();
  const link = createTestNetwork(node.clock, { peer: () => ({ bytes: encodeBlocks(served) }) });
  const context = createContext(
    { chain: 'custom', format, link, config: { blockBatchSize: 1 }, ...options },
    node.world,
  );
  const sync = new CustomFormatSync(context, format);
  sync.apply([block(1)]);
  await context.peers.discoverSyncPeers();
  context.peers.noteRange('peer', { head: 9 });
  return { node, context, sync };
};

test('final blocks are applied once and in order', async () => {
  const { sync } = await createSync();
  expect([1, 3, 2].map((height) => sync.apply([block(height)]))).toEqual(['known', 'ahead', 'applied']);
});

test.each([
  ['are not final', [block(2, { isFinal: false })], PeerFaultError],
  ['are not linked', [block(2, { isFinal: false }), block(3, { parent: 9 })], PeerFaultError],
  ['conflict with the local chain', [block(2, { parent: 9 })], ConflictError],
])('blocks that %s are neither applied nor imported', async (_, blocks, error) => {
  const { node, context, sync } = await createSync();
  expect(() => sync.apply(blocks)).toThrow(error);
  await expect(settled(node, importBlocks(context, sync, blocks))).rejects.toThrow(error);
  expect(context.blocks.height).toBe(1);
});

test.each([
  ['is empty', []],
  ['starts too late', [block(3)]],
  ['skips a height', [block(2), block(4, { parent: 2 })]],
])('a range that %s is rejected', (_, blocks) => {
  expect(() => parseConsecutiveBlocks(format, blocks, 2)).toThrow('expected consecutive blocks');
});

test.each([
  ['is not final', block(2, { isFinal: false }), 'not final'],
  ['conflicts with a local block', block(1, { hash: 9 }), ConflictError],
])('a tip that %s is rejected', async (_, tip, error) => {
  const { sync } = await createSync();
  await expect(sync.verifyChainTip(encodeBlocks([tip]), 'peer', signal)).rejects.toThrow(error);
});

test('a promise from isFinal does not make a block final', async () => {
  const { context } = await createSync();
  const sync = new CustomFormatSync(context, { ...format, isFinal: () => Promise.resolve(false) as never });
  expect(() => sync.apply([block(2)])).toThrow('returned a promise');
});

test('a lost block is not replaced with a different one', async () => {
  const { node, sync } = await createSync([block(1, { hash: 9 })]);
  await expect(settled(node, sync.repair({ from: 1, to: 1 }, signal))).rejects.toThrow('does not belong');
});

test('a node does not resume from its database with a block that is not final', async () => {
  const { node, context, sync } = await createSync([block(6, { isFinal: false })], {
    database: { height: () => 5, apply: () => {} },
  });
  await context.feed!.catchUp();
  await expect(settled(node, sync.skipToDatabase(parseTrustedBlock(format, block(9)), signal))).rejects.toThrow(
    'not final',
  );
});
