/** What keyed actors read from a SQLite file when they start, and what happens if the file is damaged. */
// @module-tag slow

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createMachine } from 'xstate';
import { checkStore, createSystem, createVirtualWorld, defineActor, defineSupervisor, keyed } from '../../../index.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { openApplicationStore } from '../../../storage/sqlite/store.ts';
import type { Store } from '../../../storage/store.ts';
import { wasHandled } from '../../support/durable/sends.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const order = defineActor({
  name: 'order',
  durable: { version: 1, index: ['item'] },
  machine: createMachine({
    context: { item: 'green tea' },
    initial: 'open',
    on: { end: '.closed', reopen: '.open' },
    states: {
      open: { on: { wait: 'waiting' } },
      waiting: { after: { 200000: 'late' } },
      late: {},
      closed: { type: 'final' },
    },
  }),
});

const createApplication = () => {
  const file = join(temporaryDirectory(), 'app.db');
  const clock = createVirtualClock({ startMs: 1_800_000_000_000 });
  const settle = async <T>(result: T | Promise<T>): Promise<T> =>
    (await Promise.all([result, clock.advance(2_000)]))[0];
  let seed = 0;
  const start = async (keepMs = 300_000) => {
    const store = openApplicationStore(file) as Required<Store>;
    onTestFinished(() => store.close());
    const spies = [vi.spyOn(store, 'getOr'), vi.spyOn(store, 'next')];
    const { world } = createVirtualWorld({ name: 'app', clock, seed: ++seed });
    const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [keyed(order, { keepMs })] });
    const system = await settle(createSystem({ tree, world: { ...world, store }, attributeErrors: false }));
    return {
      store,
      system,
      /** The keys and prefixes of the records and due times that have been read. */
      reads: () => spies.flatMap(({ mock }) => mock.calls.map(([key]) => key)).filter((key) => key.startsWith('keyed')),
      send: (key: string, type: string) => settle(wasHandled(system.actor(order, key).send({ type }))),
      stop: () => settle(system.stop()).then(() => store.close()),
    };
  };
  return { file, clock, start };
};

test('a start reads no idle actor, and distant timers and expiries still happen on time', async () => {
  const { clock, start } = createApplication();
  const first = await start();
  const dueMs = clock.now() + 200_000;
  await first.send('timer', 'wait');
  await first.send('cancelled', 'wait');
  await first.send('finished', 'end');
  await first.stop();
  const { reads, send, system, store } = await start();
  expect(reads()).toEqual([]);
  await send('cancelled', 'reopen');
  expect(store.get('keyed-due.order.cancelled')).toBeNull();
  await clock.advance(dueMs + 10 - clock.now());
  expect((await system.peek(order, 'timer'))?.value).toBe('late');
  expect((await system.peek(order, 'finished'))?.value).toBe('closed');
  await clock.advance(110_000);
  expect(await system.peek(order, 'finished')).toBeUndefined();
});

test('the records are scanned once after `keepMs` has become shorter', async () => {
  const { start } = createApplication();
  const scans: boolean[] = [];
  for (const keepMs of [2_000, 3_000, 2_000, 2_000, Number.POSITIVE_INFINITY, 2_000]) {
    const { reads, send, stop } = await start(keepMs);
    scans.push(reads().includes('keyed.order.'));
    await send('a', 'reopen');
    await stop();
  }
  expect(scans).toEqual([false, false, true, false, false, true]);
});

test('an actor whose record has a wrong checksum is unreadable, and `check` finds it', async () => {
  const { file, start } = createApplication();
  const first = await start();
  await first.send('a', 'wait');
  await first.stop();
  writeFileSync(file, readFileSync(file, 'latin1').replaceAll('green tea', 'black tea'), 'latin1');
  expect((await checkStore([order], file)).checked).toMatchObject([{ stuck: [{ keys: ['a'] }] }]);
  const { send } = await start();
  expect([await send('a', 'end'), await send('b', 'end')]).toEqual([false, true]);
});

test('the first page of request ids marks the file, so that release 0.5 refuses it', async () => {
  const { clock, start } = createApplication();
  const { store, system } = await start();
  const markAsPaged = vi.spyOn(store, 'markAsPaged');
  for (let count = 1; count <= 24; count++) {
    expect(markAsPaged).not.toHaveBeenCalled();
    await Promise.all([system.actor(order, 'a').request({ type: 'reopen' }, { id: `${count}` }), clock.advance(10)]);
  }
  expect(markAsPaged).toHaveBeenCalledOnce();
});
