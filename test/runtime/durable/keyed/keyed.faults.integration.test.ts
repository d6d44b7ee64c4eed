/** Keyed actors on a real server that fails, or whose stored data is changed. */
// @module-tag slow
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect as connectNats } from 'nats';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import {
  type ActorSystem,
  createClock,
  createSystem,
  defineActor,
  defineSupervisor,
  delay,
  keyed,
  task,
} from '../../../../index.ts';
import { createCli } from '../../../support/cli.ts';
import { type PlainServer, startJetStream, startRouted } from '../../../support/servers/jetStreamServer.ts';
import { sharedDirectory, temporaryDirectory } from '../../../support/temporary.ts';
import { until } from '../../../support/until.ts';

const clock = createClock();

const counter = defineActor({
  name: 'counter',
  durable: { version: 1 },
  restore: { idempotent: [] },
  machine: setup({
    types: {
      context: {} as { readonly sum: number },
      events: {} as { type: 'add'; amount: number; more?: string } | { type: 'wait' | 'work' },
    },
    actors: { work: task() },
    actions: { add: assign({ sum: ({ context, event }) => context.sum + (event.type === 'add' ? event.amount : 1) }) },
  }).createMachine({
    context: { sum: 0 },
    initial: 'idle',
    on: { add: { actions: 'add' } },
    states: {
      idle: { on: { wait: 'waiting', work: 'working' } },
      waiting: { after: { 1500: { target: 'idle', actions: 'add' } } },
      working: { invoke: { src: 'work', onDone: { target: 'idle', actions: 'add' }, onError: 'failed' } },
      failed: {},
    },
  }),
  effects: () => ({ work: () => delay(clock, 1_000) }),
});

const folder = sharedDirectory();
let server: PlainServer;
let system: ActorSystem;
const open = (name: string, servers: string | string[] = server.url, runsHere = true, definition = counter) =>
  createSystem({
    name,
    namespace: '',
    nats: { servers },
    tree: defineSupervisor({
      name: 'app',
      strategy: 'one_for_one',
      children: [keyed(definition, { runsHere, idleMs: 300 })],
    }),
  });
const add = (key: string, amount = 1, from = system) => from.actor(counter, key).send({ type: 'add', amount });
const sumOf = async (key: string, from = system) => (await from.actor(counter, key).snapshot()).context.sum;
const shards = Array.from({ length: 32 }, (_, number) => number);

beforeAll(async () => {
  server = await startJetStream(folder);
  system = await open('one');
});
afterAll(async () => {
  await system.stop();
  await server.down();
});

test('a process reclaims shards that another process has briefly claimed', async () => {
  expect(await add('claimed')).toBe(true);
  const other = await connectNats({ servers: server.url });
  for (const number of shards) other.publish(`iso.v1.local.keyed.counter.${number}.claim`, 'another');
  await other.drain();
  expect(await add('claimed')).toBe(true);
  expect(await sumOf('claimed')).toBe(2);
});

test('a batch that is too large for one message is split', async () => {
  const more = 'x'.repeat(40_000);
  const sent = Array.from({ length: 100 }, () => system.actor(counter, 'large').send({ type: 'add', amount: 1, more }));
  expect(new Set(await Promise.all(sent))).toEqual(new Set([true]));
  const office = await open('office', server.url, false);
  const far = Array.from({ length: 100 }, () => office.actor(counter, 'large').send({ type: 'add', amount: 1, more }));
  expect(new Set(await Promise.all(far))).toEqual(new Set([true]));
  const oversized = { type: 'add', amount: 1, more: more.repeat(30) } as const;
  await expect(office.actor(counter, 'large').send(oversized)).rejects.toThrow('unsendable');
  expect(office.deadLetters().letters).toMatchObject([{ reason: 'unsendable' }]);
  expect(await sumOf('large')).toBe(200);
  await office.stop();
});

test('a process starts with more servers than the one that created the streams', { tags: 'nats-2-10' }, async () => {
  const servers = await startRouted(temporaryDirectory());
  const urls = servers.map(({ url }) => url);
  const one = await until('the servers have found each other', () => open('small', urls[0]));
  expect(await add('copies', 1, one)).toBe(true);
  await one.stop();
  const three = await open('three', urls);
  expect(await add('copies', 1, three)).toBe(true);
  await three.stop();
  await Promise.all(servers.map((one) => one.down()));
});

test('states, timers, tasks and subscribers survive a server restart', async () => {
  expect(await add('restart')).toBe(true);
  expect(await system.actor(counter, 'delay').send({ type: 'wait' })).toBe(true);
  const waited = system.actor(counter, 'delay').waitFor(({ context }) => context.sum === 1, { withinMs: 60_000 });
  expect(await system.actor(counter, 'work').send({ type: 'work' })).toBe(true);
  await server.down('SIGKILL');
  const sent = add('restart');
  // This is longer than a process keeps its shards without reaching the server.
  await delay(clock, 3_000);
  await server.up();
  expect(await sent).toBe(true);
  expect(await sumOf('restart')).toBe(2);
  expect((await waited).context.sum).toBe(1);
  const worked = await system.actor(counter, 'work').waitFor(({ value }) => value !== 'working');
  expect([worked.value, worked.context.sum]).toEqual(['idle', 1]);
});

test('during an upgrade, an old process never resumes from a newer state, and its events wait for a new process', async () => {
  const versionOf = (version: number) => ({ ...counter, name: 'updated', durable: { version } });
  const [old, next] = [versionOf(1), versionOf(2)];
  const first = await open('next-1', server.url, true, next);
  expect(await first.actor(next, 'a').send({ type: 'add', amount: 1 })).toBe(true);
  await first.stop();
  const late = await open('old', server.url, true, old);
  const sent = late.actor(old, 'a').send({ type: 'add', amount: 1 });
  await expect(late.actor(old, 'b').send({ type: 'add', amount: 1 })).resolves.toBe(true);
  const second = await open('next-2', server.url, true, next);
  const answered = second.actor(next, 'a').send({ type: 'add', amount: 1 });
  await late.stop();
  expect([await answered, await sent].includes(true)).toBe(true);
  expect((await second.actor(next, 'a').snapshot()).context.sum).toBeGreaterThan(1);
  await second.stop();
});

test('forget erases all versions of a record from the files of the server', async () => {
  const secret = 'Rosalinde Quarz';
  const named = defineActor({
    name: 'named',
    durable: { version: 1 },
    machine: setup({
      types: { context: {} as { readonly name: string }, events: {} as { type: 'set'; name: string } },
      actions: { set: assign({ name: ({ event }) => event.name }) },
    }).createMachine({ context: { name: '' }, on: { set: { actions: 'set' } } }),
  });
  const children = [keyed(named)];
  const tree = defineSupervisor({ name: 'people', strategy: 'one_for_one', children });
  const people = await createSystem({ name: 'people', namespace: '', nats: { servers: server.url }, tree });
  for (let i = 0; i < 5; i++) await people.actor(named, 'a').send({ type: 'set', name: `${secret} ${i}` });
  await people.actor(named, 'b').send({ type: 'set', name: 'stays' });
  const filesWith = () =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter(
      (file) => file.endsWith('.blk') && readFileSync(join(folder, file)).includes(secret),
    );
  expect(filesWith().length).toBeGreaterThan(0);
  expect(await people.forget(named, 'a')).toBe(true);
  await until('the name to be gone', () => filesWith().length === 0 || undefined);
  expect((await people.actor(named, 'b').snapshot()).context.name).toBe('stays');
  await people.stop();
});

test('unrelated services keep their actors of the same name apart', async () => {
  const machine = setup({}).createMachine({
    initial: 'printing',
    states: { printing: { on: { print: 'printed' } }, printed: {} },
  });
  const book = defineActor({ name: 'counter', machine, durable: { version: 1 } });
  const openBooks = () => {
    const tree = defineSupervisor({ name: 'books', strategy: 'one_for_one', children: [keyed(book)] });
    return createSystem({
      name: 'books',
      nats: { servers: server.url },
      tree,
      namespace: 'books',
    });
  };
  expect(await add('shared')).toBe(true);
  const books = await openBooks();
  expect(await books.actor(book, 'shared').send({ type: 'print' })).toBe(true);
  expect([await add('shared'), await sumOf('shared')]).toEqual([true, 2]);
  await books.stop();
  const again = await openBooks();
  expect((await again.actor(book, 'shared').snapshot()).value).toBe('printed');
  await again.stop();
});

test('deleted streams stay missing until accept-loss has run', async () => {
  const access = await system.actor(counter, 'gone').send({ type: 'add', amount: 1 });
  expect(access).toBe(true);
  const other = await connectNats({ servers: server.url });
  for (const part of ['log-0', 'log-1', 'records-0', 'records-1'])
    await other.request(`$JS.API.STREAM.DELETE.isochron-local-store-${part}`);
  await other.drain();
  const { outcome } = await system.actor(counter, 'gone').request({ type: 'add', amount: 1 }, { withinMs: 1_000 });
  expect(outcome).not.toBe('handled');
  await expect.poll(() => system.keys(counter).catch((error) => error.code)).toBe('STORAGE_LOST');
  const cli = createCli();
  expect(await cli.call('accept-loss', server.url)).toMatchObject({ code: 2 });
  const { stdout } = await cli.call('accept-loss', server.url, 'counter', '--yes', '--json');
  expect(JSON.parse(stdout).accepted).toContainEqual(expect.objectContaining({ actor: 'counter', found: 0 }));
  expect(await until('an event is handled', async () => (await add('gone')) || undefined)).toBe(true);
});
