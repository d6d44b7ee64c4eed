/** A singleton on SQLite, whose commits wait for a slow or failing disk. */
// @module-tag slow
import { expect, onTestFinished, test, vi } from 'vitest';
import { assign, setup } from 'xstate';
import { createSystem, defineActor, defineSupervisor, keyed, singleton } from '../../../../index.ts';
import { silentLog } from '../../../../runtime/observability/log/log.ts';
import { openWorld } from '../../../../runtime/system/libraryWorld.ts';
import { StoreError } from '../../../../storage/errors.ts';
import { failDisk } from '../../../support/faults/disks.ts';
import { openQueuedStore } from '../../../support/storage/queuedStore.ts';

const machine = setup({ types: { context: {} as { count: number } } }).createMachine({
  context: { count: 0 },
  on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) }, nothing: { actions: () => {} } },
});
const till = defineActor({ name: 'till', machine, durable: { version: 1 } });
const order = defineActor({ name: 'order', machine, durable: { version: 1 } });
const add = { type: 'add' };

const open = async (isDiskSlow: boolean) => {
  const { store, commitQueue, setDiskSlow } = openQueuedStore();
  const { world, close } = await openWorld({ log: silentLog });
  onTestFinished(close);
  const tree = defineSupervisor({ name: 'shop', strategy: 'one_for_one', children: [singleton(till), keyed(order)] });
  const system = await createSystem({ tree, world: { ...world, store } });
  onTestFinished(async () => void (await system.stop()));
  setDiskSlow(isDiskSlow);
  const ref = system.actor(till);
  await ref.send(add);
  const storedCount = () =>
    (store.get('actor.local/till') as { state: { context: { count: number } } }).state.context.count;
  return { system, store, commitQueue, ref, storedCount };
};

test('on a fast disk, `send` returns once the state is stored and its listeners have been called', async () => {
  const { ref, storedCount } = await open(false);
  const seen: number[][] = [];
  ref.subscribe(({ context }) => seen.push([context.count, storedCount()]));
  expect(ref.send(add)).toBe(true);
  expect(seen).toEqual([[2, 2]]);
});

test('on a slow disk, a singleton shares the commit of a keyed actor', async () => {
  const { system, store, commitQueue, ref } = await open(true);
  await system.actor(order, 'a').send(add);
  await ref.snapshot();
  const sent = Promise.all([ref.send(add), system.actor(order, 'a').send(add)]);
  const before = store.get('keyed.order.a');
  await commitQueue.queuedWrites;
  expect(store.get('keyed.order.a')).not.toEqual(before);
  expect(await sent).toEqual([true, true]);
});

test('a slow disk does not make a burst overflow the mailbox', async () => {
  const { ref, storedCount } = await open(true);
  const results = await Promise.all(Array.from({ length: 3_000 }, () => ref.send(add)));
  expect([results.includes(false), storedCount()]).toEqual([false, 3_001]);
});

test('concurrent calls of `ask` each get the state that their own event has produced', async () => {
  const { ref } = await open(true);
  const replies = await Promise.all([1, 2, 3, 4].map(() => ref.ask(add, ({ context }) => context.count)));
  expect(replies).toEqual([2, 3, 4, 5]);
  expect(await ref.ask({ type: 'nothing' }, ({ context }) => context.count)).toBe(5);
});

test('a listener is not called after it has unsubscribed', async () => {
  const { ref } = await open(true);
  const listener = vi.fn();
  const unsubscribe = ref.subscribe(listener);
  const sent = ref.send(add);
  unsubscribe();
  await sent;
  expect(listener).not.toHaveBeenCalled();
});

test.each([false, true])('a state that cannot be stored stays hidden until it is (slow disk: %s)', async (isSlow) => {
  const { store, commitQueue, ref } = await open(isSlow);
  for (const count of [1, 2]) {
    const seen: number[] = [];
    const unsubscribe = ref.subscribe(({ context }) => seen.push(context.count));
    const repair = failDisk(store, 'putAll', new StoreError('STORE_FAILED', 'app.db', 'the flush failed'));
    const sent = ref.send(add);
    await commitQueue.queuedWrites;
    expect([(await ref.snapshot()).context.count, seen]).toEqual([count, []]);
    unsubscribe();
    const waiting = ref.waitFor(({ context }) => context.count > count);
    repair();
    expect([await sent, (await waiting).context.count]).toEqual([true, count + 1]);
  }
});
