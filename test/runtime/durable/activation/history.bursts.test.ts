/** A history lists every stored event, and only contexts that the actor has had. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { assign, createMachine } from 'xstate';
import { defineActor, keyed } from '../../../../index.ts';
import { LocalHistoryLog } from '../../../../storage/embedded/historyLog.ts';
import { StoreError } from '../../../../storage/errors.ts';
import { deferred } from '../../../../timing/promises.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../support/durable/deployment.ts';

const page = defineActor({
  name: 'page',
  durable: { version: 1 },
  machine: createMachine({
    context: { title: 'a page', count: 0, text: '' },
    on: {
      edit: {
        actions: assign(({ context, event }) => ({
          count: context.count + 1,
          text: `${context.count}`.padEnd(event.length),
        })),
      },
      rename: { actions: assign({ title: ({ event }) => event.title }) },
    },
  }),
});
/** Together, these steps exceed the size limit of a record. */
const burstLength = 40;
const countsUpTo = (last: number) => Array.from({ length: last + 1 }, (_, count) => count);

const open = async (kind: StorageKind) => {
  const deployment = createDeployment(kind);
  const { settle } = deployment;
  deployment.server.shardCount = 1;
  const process = await deployment.start([keyed(page, { historyMs: 86_400_000 })]);
  const { system, store } = process;
  const ref = system.actor(page, 'a');
  const edit = (count: number, length = 30_000) =>
    Promise.all(Array.from({ length: count }, () => ref.send({ type: 'edit', length })));
  const readSteps = async () => (await settle(system.history(page, 'a', { limit: 1_000 }))) ?? [];
  const readCounts = async () =>
    (await readSteps()).map(({ snapshot }) => {
      const { title, count, text } = snapshot.context as { title: string; count: number; text: string };
      expect([title, text.trim()]).toEqual(['a page', count === 0 ? '' : `${count - 1}`]);
      return count;
    });
  /** Makes the local store refuse each write that has a key with this prefix. Returns a function that repairs it. */
  const refuse = (prefix: string) => {
    const putAll = store.putAll.bind(store);
    store.putAll = (entries) => {
      if (Object.keys(entries).some((key) => key.startsWith(prefix)))
        throw new StoreError('STORE_FULL', 'app.db', 'full');
      putAll(entries);
    };
    return () => Object.assign(store, { putAll });
  };
  await settle(edit(1));
  return { ...process, ...deployment, ref, edit, readSteps, readCounts, refuse };
};

describe.each(storageKinds)('on %s', (kind) => {
  test('a burst that exceeds the record is listed as soon as it is acknowledged', async () => {
    const { settle, edit, readCounts } = await open(kind);
    await settle(edit(burstLength));
    expect(await readCounts()).toEqual(countsUpTo(1 + burstLength));
  });

  test('a burst is complete after its commit has failed for a while', async () => {
    const { settle, clock, server, edit, readCounts, refuse } = await open(kind);
    // This event is sent alone, and the others follow as one batch.
    const first = edit(1);
    const burst = edit(burstLength);
    await settle(first);
    const repair = refuse('');
    server.faults.isFull = true;
    await clock.advance(1_000);
    repair();
    server.faults.isFull = false;
    await settle(burst);
    expect(await readCounts()).toEqual(countsUpTo(2 + burstLength));
  });
});

test('the steps of a burst that is never committed do not appear, and later steps replace them', async () => {
  const { settle, clock, store, edit, readCounts } = await open('a local store');
  const putAll = store.putAll.bind(store);
  store.putAll = (entries) => {
    if (store.keys('past.').length > 1 && 'keyed.page.a' in entries)
      throw new StoreError('STORE_FULL', 'app.db', 'full');
    putAll(entries);
  };
  await expect(settle(edit(burstLength))).rejects.toThrow();
  await clock.advance(60_000);
  store.putAll = putAll;
  expect(await readCounts()).toEqual(countsUpTo(2));
  await settle(edit(3, 10));
  expect(await readCounts()).toEqual(countsUpTo(5));
});

test('while only segments fail, that is logged, and no step builds on a lost one', async () => {
  const { settle, edit, readCounts, refuse, logged } = await open('a local store');
  const repair = refuse('past.');
  await settle(edit(burstLength));
  await readCounts();
  repair();
  await settle(edit(2));
  expect((await readCounts()).slice(-2)).toEqual([burstLength + 2, burstLength + 3]);
  expect(logged('storage_failed')).toMatchObject([{ fields: { operation: 'history' } }]);
});

test('a burst is complete if it is committed while a failed segment is being written again', async () => {
  const { settle, clock, edit, readCounts, refuse } = await open('a local store');
  const repair = refuse('past.');
  await settle(edit(1));
  repair();
  const { add } = LocalHistoryLog.prototype;
  const released = deferred<void>();
  const slowAdd = vi.spyOn(LocalHistoryLog.prototype, 'add');
  onTestFinished(() => slowAdd.mockRestore());
  slowAdd.mockImplementation(function (this: LocalHistoryLog, ...segment) {
    return released.promise.then(() => add.apply(this, segment));
  });
  await settle(edit(1));
  const burst = edit(burstLength);
  await clock.advance(100);
  released.resolve();
  await settle(burst);
  expect(await readCounts()).toEqual(countsUpTo(3 + burstLength));
});

test('a step that inherits a truncated field is marked too', async () => {
  const { settle, ref, edit, readSteps } = await open('a local store');
  await settle(Promise.all([edit(1), edit(1, 100_000), ref.send({ type: 'rename', title: 'long' })]));
  expect((await readSteps()).slice(-3).map(({ snapshot }) => snapshot.cut)).toEqual([undefined, true, true]);
});

test('a step has the event as it was received, and the context with its changes in place', async () => {
  const cart = defineActor({
    name: 'cart',
    durable: { version: 1 },
    machine: createMachine({
      context: { count: 0, items: [] as string[], tags: new Set<string>() },
      on: {
        count: { actions: ({ context }) => void context.count++ },
        add: { actions: ({ context, event }) => void context.items.push(event.items.pop()) },
        tag: { actions: assign({ tags: ({ context }) => context.tags.add('gift') }) },
      },
    }),
  });
  const { start, settle } = createDeployment('a local store');
  const { system } = await start([keyed(cart, { historyMs: 86_400_000 })]);
  const contexts: unknown[] = [];
  for (const type of ['count', 'add', 'tag', 'add', 'count']) {
    await settle(system.actor(cart, 'a').send({ type, items: ['tea'] }));
    contexts.push(structuredClone((await settle(system.peek(cart, 'a')))?.context));
  }
  const steps = (await settle(system.history(cart, 'a'))) ?? [];
  expect(contexts.at(-1)).toEqual({ count: 2, items: ['tea', 'tea'], tags: new Set(['gift']) });
  expect(steps.slice(1).map(({ snapshot }) => snapshot.context)).toEqual(contexts);
  for (const { event } of steps.slice(1)) expect(event).toMatchObject({ items: ['tea'] });
});
