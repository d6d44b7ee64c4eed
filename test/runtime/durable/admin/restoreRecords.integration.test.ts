/** A backup moves singletons between SQLite and NATS, with their dead letters and their queued events. */
// @module-tag slow
import { join } from 'node:path';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { assign, setup } from 'xstate';
import {
  actor,
  createClock,
  createSystem,
  defineActor,
  defineSupervisor,
  keyed,
  singleton,
} from '../../../../index.ts';
import { openServer } from '../../../../runtime/durable/admin/stores.ts';
import { LayoutRegistry } from '../../../../storage/commitLog/registry.ts';
import { encodeEntry } from '../../../../storage/entries.ts';
import { connectJetStream } from '../../../../storage/jetstream/connection.ts';
import { createSharedCli } from '../../../support/cli.ts';
import { testWorld } from '../../../support/runtime/runtime.ts';
import { startJetStream } from '../../../support/servers/jetStreamServer.ts';
import { sharedDirectory } from '../../../support/temporary.ts';

const cli = createSharedCli();
const server = await startJetStream(join(sharedDirectory(), 'server'));
afterAll(() => server.down('SIGKILL'));

const clerk = defineActor({
  name: 'clerk',
  durable: { version: 1 },
  machine: setup({
    types: { context: {} as { readonly sum: number }, events: {} as { type: 'add' | 'fail' } },
    actions: {
      add: assign({ sum: ({ context }) => context.sum + 1 }),
      fail: () => {
        throw new Error('a bug');
      },
    },
  }).createMachine({ context: { sum: 0 }, on: { add: { actions: 'add' }, fail: { actions: 'fail' } } }),
});
const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [singleton(clerk)] });

/** Starts a system, and expects the sum to be `sum` after one more event. */
const expectSumAfterAdding = async (
  location: string,
  sum: number,
  { failsFirst = false, ...options }: { failsFirst?: boolean; namespace?: string } = {},
): Promise<void> => {
  const storage = location === server.url ? { nats: { servers: location } } : { store: location };
  const system = await createSystem({
    tree,
    namespace: '',
    ...storage,
    ...options,
    log: testWorld().world.log,
    attributeErrors: false,
  });
  onTestFinished(async () => void (await system.stop()));
  const ref = system.actor(clerk);
  if (failsFirst) await expect(ref.send({ type: 'fail' })).rejects.toThrow('crashed');
  await ref.send({ type: 'add' });
  await expect.poll(async () => (await ref.snapshot()).context.sum).toBe(sum);
  expect((await system.deadLettersOf(clerk).list()).letters).toMatchObject([{ event: { type: 'fail' } }]);
  await system.stop();
};

const move = async (from: string, to: string): Promise<void> => {
  const file = join(cli.root, 'clerk.backup');
  expect((await cli.call('backup', file, '--from', from)).code).toBe(0);
  expect(await cli.call('restore', file, to)).toMatchObject({ code: 0, stderr: '' });
  expect(await cli.call('restore', file, to)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('already has'),
  });
};

test('a singleton moves from SQLite to NATS and back, and handles the events that were still in its inbox', async () => {
  const [first, second] = [join(cli.root, 'first.db'), join(cli.root, 'second.db')];
  await expectSumAfterAdding(first, 1, { failsFirst: true });
  await move(first, server.url);
  await expectSumAfterAdding(server.url, 2);

  const connection = await connectJetStream({ servers: server.url, node: 'sender' });
  await connection.request('iso.v1.local.actor.clerk', encodeEntry('', 'event', { type: 'add' }));
  await connection.close();
  await move(server.url, second);
  await expectSumAfterAdding(second, 4);
});

test('--namespace moves the actors of a database into a namespace', async () => {
  const [database, file] = [join(cli.root, 'shop.db'), join(cli.root, 'shop.backup')];
  await expectSumAfterAdding(database, 1, { failsFirst: true });
  expect((await cli.call('backup', file, '--from', database)).code).toBe(0);
  expect(await cli.call('restore', file, server.url, '--namespace', 'a.b')).toMatchObject({ code: 2 });
  expect(await cli.call('restore', file, server.url, '--namespace', 'shop')).toMatchObject({ code: 0, stderr: '' });
  await expectSumAfterAdding(server.url, 2, { namespace: 'shop' });

  expect((await cli.call('backup', file, '--from', server.url)).code).toBe(0);
  expect(await cli.call('restore', file, server.url, '--namespace', 'staging', '--replace')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('restored to their own: shop'),
  });
});

test('a restore sets the shard count, and names the actors that may not find their state', async () => {
  const define = (name: string) => defineActor({ name, durable: { version: 1 }, machine: clerk.machine });
  const [order, tally] = [define('order'), define('tally')];
  const [store, file] = [join(cli.root, 'orders.db'), join(cli.root, 'orders.backup')];
  const system = await createSystem({ children: [keyed(order), actor(tally)], store, attributeErrors: false });
  await system.actor(order, 'a').send({ type: 'add' });
  await system.actor(tally).send({ type: 'add' });
  await system.stop();
  await cli.call('backup', file, '--from', store);
  const restoreWith = async (...options: readonly string[]) => {
    const { stdout } = await cli.call('restore', file, server.url, '--namespace', 'sharded', '--json', ...options);
    const { broker, close } = await openServer(server.url, undefined, 'test', createClock());
    const registry = new LayoutRegistry(broker, { cluster: 'local', name: 'sharded=order' }, createClock());
    return { ...JSON.parse(stdout), shards: await registry.storedShardCount().finally(close) };
  };
  expect(await restoreWith('--shards', '8')).toMatchObject({ actors: 2, shards: 8, needSingleton: ['tally'] });
  expect(await restoreWith('--shards', '2', '--replace')).toMatchObject({ actors: 2, shards: 2 });
  expect((await cli.call('restore', file, server.url)).stdout).toMatch(
    /no namespace: order\..*as singletons: tally\./s,
  );
  expect((await cli.call('restore', file, join(cli.root, 'new.db'), '--shards', '8')).code).toBe(2);
  const misspelt = await cli.call('migrate', server.url, '--namespace', 'shardet', '--shards', '16');
  expect(misspelt.stderr).toMatch(/'shardet'.*'sharded'/s);
});
