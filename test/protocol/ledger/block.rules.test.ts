/** Tests each rule that links a header to its parent alone. All hashes are correct, so they mask nothing. */

import { expect, test } from 'vitest';
import { TestChain } from '../../../ledger.ts';
import { concatBytes, utf8 } from '../../../protocol/bytes.ts';
import {
  type BlockHeader,
  blockHash,
  type ChainFault,
  encodeHeader,
  findHeaderChainFault,
  findLinkFault,
  findPayloadFault,
  HeaderBatch,
} from '../../../protocol/ledger/block.ts';
import { isChunkValid, KeyValueState, readLeaves, totalBuckets } from '../../../protocol/ledger/state.ts';
import { blockAt } from '../../../simulation/ledger/testChain.ts';

const chain = new TestChain({ hasState: false }).extend(2).changeValidators(1).changeValidators(1);
const parent = chain.blocks.headerAt(1)!;
const child = chain.blocks.headerAt(2)!;

test.each<[ChainFault | undefined, Partial<BlockHeader>, Partial<BlockHeader>]>([
  [undefined, {}, {}],
  ['wrong_height', { height: 0 }, {}],
  ['wrong_view', {}, { view: parent.view }],
  ['wrong_set', {}, { set: 1 }],
  ['wrong_set', { nextSet: chain.sets.newest.hash }, { set: 2 }],
  ['unknown_set', { set: 2 }, { set: 3 }],
])('two headers have the fault %s (%#)', (fault, parentChange, childChange) => {
  const first = encodeHeader({ ...parent, ...parentChange });
  const second = encodeHeader({ ...child, parent: blockHash(first), ...childChange });
  const batch = new HeaderBatch(concatBytes(first, second));
  expect(findHeaderChainFault(batch, { height: 2, hash: blockHash(second) }, chain.sets.lookup)?.reason).toBe(fault);
});

test.each<[ChainFault | undefined, Partial<BlockHeader>]>([
  [undefined, {}],
  ['wrong_height', { height: 3 }],
  ['wrong_view', { view: parent.view }],
  ['wrong_parent', { parent: child.parent.with(0, child.parent[0]! ^ 1) }],
  ['wrong_parent', { parent: child.parent.with(31, child.parent[31]! ^ 1) }],
])('a header that follows the local tip has the fault %s (%#)', (fault, change) => {
  expect(
    findLinkFault(new HeaderBatch(encodeHeader({ ...child, ...change })), { ...parent, hash: blockHash(parent) })
      ?.reason,
  ).toBe(fault);
});

test('payloads with trailing bytes are rejected', () => {
  const padded = Uint8Array.of(...blockAt(chain, 1).payload, 0);
  expect(findPayloadFault(new HeaderBatch(encodeHeader(parent)), padded)?.reason).toBe('wrong_length');
});

test('a state chunk verifies only at its own position and with exactly its own entries', () => {
  const state = new KeyValueState();
  state.apply(new Map([...'abcdefgh'].map((key) => [key, utf8(key)])));
  const lower = state.chunk(0, 1e6, 512);
  const upper = state.chunk(512, 1e6, 512);
  expect(isChunkValid(state.root, lower)).toBe(true);
  expect(isChunkValid(state.root, { ...lower, entries: new Map([...lower.entries, ...upper.entries]) })).toBe(false);
  expect(isChunkValid(state.root, { ...upper, entries: new Map([...lower.entries, ...upper.entries]) })).toBe(false);
  expect(isChunkValid(state.root, { ...lower, siblings: upper.siblings })).toBe(false);
  expect(isChunkValid(state.root, { ...lower, firstBucket: 512 })).toBe(false);
  expect(readLeaves(state.root, new Uint8Array(32 * totalBuckets))).toBeUndefined();
});
