/** Reads from a block store that has lost an entry. */
import { expect, test } from 'vitest';
import { BlockStore } from '../../../actors/ledger/blockStore.ts';
import { MissingBlockError } from '../../../actors/ledger/errors.ts';
import { TestChain } from '../../../ledger.ts';
import { originOf } from '../../../protocol/ledger/block.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';

test('a lost block is reported as missing even if the entry before it is cached', () => {
  const store = createMemoryStore();
  const chain = new TestChain({ store, validators: 1, hasState: false });
  for (let i = 0; i < 3; i++) chain.extend(1, () => new Uint8Array(20_000));
  store.delete(store.keys('ledger.blocks.')[1]!);
  const blocks = new BlockStore(store, originOf(chain.chain));
  expect([1, 2, 3].map((height) => blocks.isLost(height))).toEqual([false, true, false]);
  expect(() => blocks.headers(1, 3, 3)).toThrow(MissingBlockError);
  expect(() => blocks.payloads(1, 3, 1e6)).toThrow(MissingBlockError);
});
