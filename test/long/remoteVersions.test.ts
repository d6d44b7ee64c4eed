/** The clients, handlers and owners of the previous release and of this version, in every combination. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import type * as Remote from '../../client/remote/index.ts';
import type * as Isochron from '../../index.ts';
import { buildRelease, previousRelease } from '../support/release.ts';
import { root } from '../support/repository.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const folders = {
  '0.5': join(buildRelease('8415c66b'), '../..'),
  old: join(buildRelease(previousRelease.commit), '../..'),
  new: join(root, 'dist'),
};
type Version = keyof typeof folders;
const mixed = [
  ['old', 'new'],
  ['new', 'old'],
] as const;
const add = { type: 'add' };

const start = async (version: Version, options: Omit<Isochron.CreateSystemOptions, 'tree'>, runsHere = true) => {
  const library: typeof Isochron = await import(join(folders[version], 'index.js'));
  const counter = library.defineActor({
    name: 'counter',
    machine: createMachine({
      context: { count: 0 },
      on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
    }),
    durable: { version: 1 },
    operable: ['add'],
    replies: { add: ({ context }) => context.count },
  });
  const tree = library.defineSupervisor({
    name: 'app',
    strategy: 'one_for_one',
    children: [library.keyed(counter, { runsHere, project: (view: { context: unknown }) => view })],
  });
  const system = await library.createSystem({ namespace: '', ...options, tree, attributeErrors: false });
  onTestFinished(async () => void (await system.stop()));
  const handler = library.httpHandler(system, { counter }, { authorize: ({ key }) => key !== 'private' });
  const connect = async (clientVersion = version) => {
    const remote: typeof Remote = await import(join(folders[clientVersion], 'client/remote/index.js'));
    return remote.connect('http://app/actors', { fetch: (url, init) => handler(new Request(url, init)) });
  };
  const ref = (await connect()).actor('counter', 'a');
  return {
    system,
    connect,
    remote: async (id: string) => (await ref.request(add, { id })).reply,
    local: async (id: string) => (await system.actor(counter, 'a').request(add, { id })).reply,
  };
};

test.each(mixed)('the %s client works against the %s handler', async (client, handler) => {
  const app = await (await start(handler, { store: ':memory:' })).connect(client);
  const errors: unknown[] = [];
  onTestFinished(app.actor('counter', 'private').subscribe({ error: (error) => errors.push(error) }).unsubscribe);
  for (const key of ['a', 'ä/b']) {
    const ref = app.actor('counter', key);
    onTestFinished(ref.subscribe({}).unsubscribe);
    await expect.poll(ref.getSnapshot).toBeNull();
    const view = { context: { count: 1 } };
    for (const _ of ['first attempt', 'retry'])
      expect(await ref.request(add, { id: 'x' })).toMatchObject({ reply: 1, view });
    await expect.poll(ref.getSnapshot).toMatchObject(view);
    expect(await ref.peek()).toMatchObject(view);
    await expect(ref.send({ type: 'reset' })).rejects.toMatchObject({ code: 'NOT_OPERABLE' });
  }
  expect(errors).toMatchObject([{ code: 'FORBIDDEN' }]);
});

test.each<Version[]>([
  ['old', 'new', 'old', 'new'],
  ['0.5', 'new'],
])('a retry is applied once if its store is opened by the version %s and then by others', async (...versions) => {
  const store = join(temporaryDirectory(), 'app.db');
  for (const [step, version] of versions.entries()) {
    const { remote, local, system } = await start(version, { store });
    for (let round = 0; round <= step; round++)
      expect([await remote(`remote-${round}`), await local(`local-${round}`)]).toEqual([2 * round + 1, 2 * round + 2]);
    await system.stop();
  }
});

test.each(mixed)('a retry is applied once if the owner is %s and another process is %s', async (first, second) => {
  const server = await startJetStream(temporaryDirectory());
  onTestFinished(() => server.down());
  const nats = { servers: server.url };
  // As in a real upgrade, the old version creates the definition.
  await (await start('old', { nats, name: 'owner' })).system.stop();
  const owner = await start(first, { nats, name: 'owner' });
  const other = await start(second, { nats, name: 'other' }, false);
  expect([await owner.remote('a'), await other.remote('a'), await other.remote('b'), await owner.remote('b')]).toEqual([
    1, 1, 2, 2,
  ]);
  expect([await owner.local('c'), await other.local('c'), await other.local('d'), await owner.local('d')]).toEqual([
    3, 3, 4, 4,
  ]);
});
