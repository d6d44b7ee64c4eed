/** Queries, histories, backups and checks of stored actors behave the same on SQLite and on NATS. */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import { createSystem, defineActor, defineSupervisor, type KeyedOptions, keyed } from '../../../../index.ts';
import { createSharedCli } from '../../../support/cli.ts';
import { startJetStream } from '../../../support/servers/jetStreamServer.ts';
import { sharedDirectory } from '../../../support/temporary.ts';

const cli = createSharedCli();
const server = await startJetStream(join(sharedDirectory(), 'server'));
afterAll(() => server.down('SIGKILL'));

interface Context {
  readonly customer: string;
  readonly total: number;
}
type Event = { type: 'add'; customer: string; amount: number } | { type: 'pay' | 'cancel' | 'spoil' };

const definitionOf = (name: string) =>
  defineActor({
    name,
    machine: setup({
      types: { context: {} as Context, events: {} as Event },
      actions: {
        add: assign(({ context, event }) =>
          event.type === 'add' ? { customer: event.customer, total: context.total + event.amount } : {},
        ),
        spoil: assign(() => {
          throw new Error('no such article');
        }),
      },
    }).createMachine({
      context: { customer: '', total: 0 },
      initial: 'open',
      on: { spoil: { actions: 'spoil' } },
      states: {
        open: { on: { add: { actions: 'add' }, pay: 'paid.card', cancel: 'cancelled' } },
        paid: { initial: 'card', states: { card: {} } },
        cancelled: { type: 'final' },
      },
    }),
    durable: { version: 1, index: ['customer'] },
  });

const storages = {
  'a database': () => ({ store: join(databaseFolder, `${number}.db`) }),
  'a NATS server': () => ({ nats: { servers: server.url } }),
};
const databaseFolder = sharedDirectory();
let number = 0;

describe.each(Object.entries(storages))('in %s', (_, storage) => {
  /** Starts a system with an actor name that is unique to the test. */
  const open = async (options: KeyedOptions = {}) => {
    const order = definitionOf(`order-${++number}`);
    const where = storage();
    const children = [keyed(order, { idleMs: 50, ...options })];
    const tree = defineSupervisor({ name: 'shop', strategy: 'one_for_one', children });
    const start = () => createSystem({ tree, namespace: '', ...where });
    const system = await start();
    const send = (key: string, event: Event) => system.actor(order, key).send(event);
    const against = 'store' in where ? where.store : where.nats.servers;
    return { order, system, start, send, against, tree };
  };

  test('actors can be queried by state and by indexed fields, page by page', async () => {
    const { order, system, send, start } = await open();
    const keys = Array.from({ length: 25 }, (_, i) => `A ${String(i).padStart(2, '0')}`);
    await Promise.all(
      keys.map((key, i) => send(key, { type: 'add', customer: i % 2 === 0 ? 'Ann' : 'Ben', amount: i })),
    );
    await Promise.all(keys.slice(0, 5).map((key) => send(key, { type: 'pay' })));
    await send('A 24', { type: 'cancel' });

    const first = await system.keys(order, { limit: 10 });
    expect([first.total, first.actors.map(({ key }) => key)]).toEqual([25, keys.slice(0, 10)]);
    const rest = await system.keys(order, { after: 'A 09' });
    expect(rest.actors.map(({ key }) => key)).toEqual(keys.slice(10));
    const paid = await system.keys(order, { state: 'paid', where: { customer: 'Ann' } });
    expect(paid.actors).toMatchObject([
      { key: 'A 00', value: { paid: 'card' }, fields: { customer: 'Ann' } },
      { key: 'A 02' },
      { key: 'A 04' },
    ]);
    expect((await system.keys(order, { state: 'cancelled' })).actors).toMatchObject([{ key: 'A 24' }]);
    expect((await system.keys(order, { search: 'a 1' })).total).toBe(10);
    const newest = await system.keys(order, { order: 'newest', limit: 1 });
    expect(newest.actors).toMatchObject([{ key: 'A 24' }]);
    const next = await system.keys(order, { order: 'newest', after: newest.next });
    expect([next.actors.length, next.actors.some(({ key }) => key === 'A 24')]).toEqual([24, false]);
    await expect(system.keys(order, { where: { total: 3 } })).rejects.toThrow("has customer: add 'total'");
    await expect(system.keys(order, { state: 'payed' as string })).rejects.toThrow(
      'its states are open, paid, paid.card, cancelled',
    );

    // The next query reflects later changes.
    expect(await system.forget(order, 'A 00')).toBe(true);
    await send('A 06', { type: 'cancel' });
    await send('B', { type: 'add', customer: 'Ann', amount: 1 });
    const now = await system.keys(order, { where: { customer: 'Ann' } });
    expect([now.total, now.actors.at(0)?.key, now.actors.at(-1)?.key]).toEqual([13, 'A 02', 'B']);
    const latest = await system.keys(order, { order: 'newest', limit: 2 });
    expect(latest.actors.map(({ key }) => key)).toEqual(['B', 'A 06']);
    expect((await system.keys(order, { order: 'newest', after: latest.next })).actors).toHaveLength(23);
    await system.stop();

    const later = await start();
    expect((await later.keys(order, { state: 'paid' })).total).toBe(4);
    expect(later.tree().children[0]?.state).toBe('0 awake');
    await later.stop();
  });

  test('peek returns the stored state of a key without activating its actor', async () => {
    const { order, system, send, start } = await open();
    await send('a', { type: 'add', customer: 'Ann', amount: 3 });
    await system.stop();
    const later = await start();
    expect(await later.peek(order, 'a')).toMatchObject({ status: 'active', value: 'open', context: { total: 3 } });
    expect(await later.peek(order, 'b')).toBeUndefined();
    expect(later.tree().children[0]?.state).toBe('0 awake');
    expect((await later.keys(order)).total).toBe(1);
    await later.stop();
  });

  test('the history includes failures, survives a restart, and is deleted with its actor', async () => {
    const sanitize = (value: unknown) => JSON.parse(JSON.stringify(value).replaceAll('4111', '…'));
    const { order, system, send, start } = await open({ historyMs: 3_600_000, sanitize });
    const adds = Array.from(
      { length: 45 },
      (_, i) => ({ type: 'add', customer: `Ann 4111 ${i % 2}`, amount: 1 }) as const,
    );
    for (const event of adds) expect(await send('a', event)).toBe(true);
    await expect(send('a', { type: 'spoil' })).rejects.toThrow('crashed');
    expect(await send('a', { type: 'pay' })).toBe(true);
    expect(await send('a', { type: 'add', customer: 'Eve', amount: 9 })).toBe(false);
    await system.stop();

    const later = await start();
    await later.actor(order, 'a').send({ type: 'cancel' });
    const steps = await later.history(order, 'a');
    expect(steps.map(({ number }) => number)).toEqual(Array.from({ length: 50 }, (_, i) => i + 1));
    expect(steps[0]).toMatchObject({ type: '@xstate.actor', snapshot: { value: 'open', context: { total: 0 } } });
    expect(steps[30]).toMatchObject({
      event: { type: 'add', customer: 'Ann … 1', amount: 1 },
      taken: [{ from: 'open', to: [], event: 'add' }],
      snapshot: { value: 'open', context: { customer: 'Ann … 1', total: 30 } },
    });
    const [spoilt, paid, refused, ignored] = steps.slice(46);
    expect(spoilt).toMatchObject({
      event: { type: 'spoil' },
      snapshot: { value: 'open', status: 'error', error: expect.stringContaining('no such article') },
    });
    expect(paid?.snapshot).toMatchObject({ value: { paid: 'card' }, context: { total: 45 } });
    expect(refused).toMatchObject({ event: { customer: 'Eve' }, taken: [], snapshot: { context: { total: 45 } } });
    expect(ignored).toMatchObject({ event: { type: 'cancel' }, taken: [] });
    expect((await later.history(order, 'a', { before: 31, limit: 2 })).map(({ number }) => number)).toEqual([29, 30]);

    // The history does not reduce the space for the state.
    const customer = 'x'.repeat(950_000);
    expect(await later.actor(order, 'large').send({ type: 'add', customer, amount: 1 })).toBe(true);
    expect((await later.peek(order, 'large'))?.context.customer.length).toBe(customer.length);

    expect(await later.forget(order, 'a')).toBe(true);
    expect(await later.history(order, 'a')).toEqual([]);
    await later.actor(order, 'a').send({ type: 'pay' });
    expect((await later.history(order, 'a')).map(({ event }) => event?.type)).toEqual([undefined, 'pay']);
    await later.stop();
  });

  test('a backup of a running system can be restored into the other kind of storage', async () => {
    const { order, system, send, against, tree } = await open({ historyMs: 3_600_000 });
    for (let i = 0; i < 25; i++) await send('a', { type: 'add', customer: 'Ann', amount: 1 });
    await send('b 7', { type: 'pay' });
    const file = `${order.name}.backup`;
    expect((await cli.call('backup', file, '--from', against)).stdout).toMatch(/^Wrote \d+ actors? to /);
    await system.stop();

    const isServer = against.startsWith('nats');
    const to = isServer ? join(cli.root, `${order.name}.db`) : server.url;
    const restore = (...more: readonly string[]) => cli.call('restore', file, to, ...more);
    expect((await restore()).stderr).toBe('');
    expect(await restore()).toMatchObject({ code: 1, stderr: expect.stringContaining('already has a state') });
    expect((await restore('--replace', '--delete-extra')).code).toBe(0);
    const there = await createSystem({
      tree,
      namespace: '',
      ...(isServer ? { store: to } : { nats: { servers: to } }),
    });
    expect((await there.keys(order)).actors.map(({ key }) => key)).toEqual(['a', 'b 7']);
    await there.actor(order, 'a').send({ type: 'add', customer: 'Ben', amount: 1 });
    expect((await there.peek(order, 'a'))?.context).toEqual({ customer: 'Ben', total: 26 });
    expect((await there.history(order, 'a')).map(({ number }) => number)).toEqual(
      Array.from({ length: 27 }, (_, i) => i + 1),
    );
    expect(await restore('--replace')).toMatchObject({ code: 1 });
    await there.stop();
  });

  test('a new version can be checked against the stored states while the old one is running', async () => {
    const { order, system, send, against } = await open();
    await send('a', { type: 'add', customer: 'Ann', amount: 3 });
    await send('b', { type: 'pay' });
    const source = (states: string, version = 1) => `
      import { createSystem, defineActor, defineSupervisor, keyed } from ${JSON.stringify(packageUrl)};
      import { createMachine } from ${JSON.stringify(xstateUrl)};
      export const order = defineActor({ name: '${order.name}', durable: { version: ${version} },
        machine: createMachine({ initial: 'open', states: ${states} }) });`;
    const check = async (title: string, text: string) => {
      const name = `${order.name}-${title}`;
      writeFileSync(join(cli.root, name), text);
      return cli.call('check', name, '--against', against, '--json');
    };
    const same = await check('same.mjs', source(`{ open: {}, paid: { initial: 'card', states: { card: {} } } }`));
    expect([same.code, same.stderr]).toEqual([0, '']);
    const renamed = await check('renamed.mjs', source('{ open: {}, settled: {} }'));
    expect(renamed.code).toBe(1);
    expect(JSON.parse(renamed.stdout).actors).toMatchObject([
      {
        actor: order.name,
        total: 2,
        stuck: [{ why: 'the machine has no state {"paid":"card"}', count: 1, keys: ['b'] }],
      },
    ]);
    const raised = await check('raised.mjs', source('{ open: {}, paid: {} }', 2));
    expect(JSON.parse(raised.stdout).actors[0].stuck).toMatchObject([
      { count: 2, why: expect.stringContaining('migrate') },
    ]);
    const slow = `{ open: { after: { 5: 'paid' } }, paid: { initial: 'card', states: { card: {} } } }`;
    const delayed = await check('delayed.mjs', source(slow));
    expect(JSON.parse(delayed.stdout).actors[0].stuck).toMatchObject([
      { keys: ['a'], why: expect.stringContaining("the delay '5' of the state 'open' would never end") },
    ]);
    expect(await send('b', { type: 'cancel' })).toBe(false);
    expect((await system.peek(order, 'b'))?.value).toEqual({ paid: 'card' });
    await system.stop();
  });
});

const packageUrl = new URL('../../../../dist/index.js', import.meta.url).href;
const xstateUrl = import.meta.resolve('xstate');
