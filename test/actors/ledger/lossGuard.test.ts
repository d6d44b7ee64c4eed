/** When a validator must stop because its ledger is lost, and what an operator's acceptance deletes. */
import { expect, test, vi } from 'vitest';
import { LossGuard } from '../../../actors/ledger/lossGuard.ts';
import { silentLog } from '../../../runtime/observability/log/log.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import type { Store } from '../../../storage/store.ts';

const setUp = (height: number, damage?: string) => {
  const world = { store: createMemoryStore(), log: { ...silentLog, warn: vi.fn() } };
  world.store.putAll({ 'ledger.block': 1, other: 2 });
  const record = { read: () => height, write: vi.fn() };
  return { ...world, record, guard: new LossGuard(world, record, damage) };
};

test('only a sole validator that lacks a committed block is stopped', () => {
  const { guard } = setUp(5);
  expect([guard.findLoss(5, true), guard.findLoss(4, false)]).toEqual([undefined, undefined]);
  expect(guard.findLoss(4, true)?.message).toContain('block 5 was committed, but the store has 4 blocks');
});

test('the recorded height never falls until a loss is accepted, which deletes no intact block', () => {
  const { guard, record, store, log } = setUp(5);
  for (const height of [4, 5, 6, 6]) guard.noteCommitted(height);
  expect(guard.findLoss(5, true)).toBeDefined();
  guard.accept(3);
  expect(record.write.mock.calls).toEqual([[6], [3]]);
  expect([guard.findLoss(3, true), store.get('ledger.block')]).toEqual([undefined, 1]);
  expect(log.warn).toHaveBeenCalledWith('ledger_loss_accepted', { height: 3 });
});

test('without a record, the heights of this run still count', () => {
  const guard = new LossGuard(setUp(0), undefined);
  guard.noteCommitted(2);
  expect(guard.findLoss(1, true)).toBeDefined();
  guard.accept(1);
  expect(guard.findLoss(1, true)).toBeUndefined();
});

test('a damaged ledger is hidden but not deleted until the loss is accepted', () => {
  const { guard, store } = setUp(0, 'a torn block');
  expect(guard.findLoss(9, false)?.message).toContain('a torn block');
  expect([guard.store.keys(''), guard.store.get('ledger.block'), guard.store.get('other')]).toEqual([
    ['other'],
    undefined,
    2,
  ]);
  expect(store.get('ledger.block')).toBe(1);
  guard.accept(0);
  expect([guard.findLoss(0, true), store.keys('')]).toEqual([undefined, ['other']]);
  guard.store.put('ledger.first', 3);
  guard.store.putAll({ 'ledger.second': 4 });
  guard.store.delete('other');
  expect(guard.store.keys('')).toEqual(['ledger.first', 'ledger.second']);
});

test('the store that hides a damaged ledger keeps the bulk file, and closes the real store', () => {
  const world = setUp(0);
  const store = { ...world.store, bulk: {} as NonNullable<Store['bulk']>, close: vi.fn() };
  const guard = new LossGuard({ ...world, store }, undefined, 'a torn block');
  expect(guard.store.bulk).toBe(store.bulk);
  guard.store.close();
  expect(store.close).toHaveBeenCalledOnce();
});
