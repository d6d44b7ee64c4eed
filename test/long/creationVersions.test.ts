/** Creation, refusals and added fields of keyed actors, between release 0.10 and this version. */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { createMachine, type MachineContext } from 'xstate';
import type * as Isochron from '../../index.ts';
import { buildRelease } from '../support/release.ts';
import { root } from '../support/repository.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const folders = { old: join(buildRelease('8c5221d4d'), '../..'), new: join(root, 'dist') };

interface Options extends Pick<Isochron.CreateSystemOptions, 'store' | 'nats' | 'namespace' | 'name'> {
  readonly runsHere?: boolean;
  readonly context?: (args: { input: unknown }) => MachineContext;
}

const start = async (version: keyof typeof folders, { runsHere = true, context = () => ({}), ...options }: Options) => {
  const library: typeof Isochron = await import(join(folders[version], 'index.js'));
  const machine = createMachine({
    context,
    initial: 'trial',
    states: {
      trial: { after: { 86400000: 'expired' }, on: { pay: { guard: () => false }, touch: { actions: () => {} } } },
      expired: {},
    },
  });
  const tenant = library.defineActor({ name: 'tenant', machine, durable: { version: 1 } });
  const children = [library.keyed(tenant, { runsHere })];
  const system = await library.createSystem({ ...options, children, attributeErrors: false });
  onTestFinished(async () => void (await system.stop()));
  return { system, tenant, ref: system.actor(tenant, 'a') };
};

test('`create` starts a self-starting actor whose owner runs 0.10', async () => {
  const server = await startJetStream(temporaryDirectory());
  onTestFinished(() => server.down());
  const options: Options = { nats: { servers: server.url }, namespace: 'shop', context: ({ input }) => ({ input }) };
  const owner = await start('old', { ...options, name: 'owner' });
  const { system, tenant } = await start('new', { ...options, name: 'other', runsHere: false });
  for (const plan of ['pro', 'free'])
    expect((await system.create(tenant, 'a', plan)).context).toEqual({ input: 'pro' });
  expect((await owner.system.peek(owner.tenant, 'a'))?.context).toEqual({ input: 'pro' });
  expect((await system.deadLettersOf(tenant).list()).letters).toEqual([]);
});

test('a request that 0.10 has stored as handled, although its guard failed, keeps that outcome', async () => {
  const store = join(temporaryDirectory(), 'app.db');
  const old = await start('old', { store });
  expect(await old.ref.request({ type: 'pay' }, { id: 'first' })).toEqual({ outcome: 'handled', ignored: true });
  await old.system.stop();
  const { ref } = await start('new', { store });
  expect(await ref.request({ type: 'pay' }, { id: 'first' })).toEqual({ outcome: 'handled' });
  expect(await ref.request({ type: 'pay' }, { id: 'second' })).toEqual({ outcome: 'refused' });
});

test('0.10 runs an actor after a read has stored a computed field', async () => {
  const store = join(temporaryDirectory(), 'app.db');
  const old = await start('old', { store });
  await old.ref.send({ type: 'touch' });
  await old.system.stop();
  const { system, tenant } = await start('new', { store, context: () => ({ code: randomUUID() }) });
  expect((await system.peek(tenant, 'a'))?.context.code).toBeTypeOf('string');
  await system.stop();
  const { outcome, view } = await (await start('old', { store })).ref.request({ type: 'touch' });
  expect([outcome, view?.context]).toEqual(['handled', {}]);
});
