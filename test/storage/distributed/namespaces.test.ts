/** A namespace keeps the data that its service stored without one, as release 0.10 allowed, or is refused. */
// @module-tag slow
import { expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { defineActor, keyed, singleton } from '../../../index.ts';
import { utf8 } from '../../../protocol/bytes.ts';
import { restoreItems } from '../../../runtime/durable/admin/restoreRecords.ts';
import { readServerItems } from '../../../runtime/durable/admin/stores.ts';
import { sharedDefinitionsOf } from '../../../runtime/system/storageOptions.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import type { StoredItem } from '../../../storage/actorStorage.ts';
import { Bucket } from '../../../storage/distributed/bucket.ts';
import { adviseNamespace } from '../../../storage/distributed/namespaces.ts';
import { createDeployment } from '../../support/durable/deployment.ts';

const machine = createMachine({
  context: { sum: 0 },
  on: { add: { actions: assign({ sum: ({ context }) => context.sum + 1 }) } },
});
const counter = (name: string) => defineActor({ name, machine, durable: { version: 1 } });
/** `billing` and `clock` are singletons, and the other actors are keyed. */
const isSingleton = (name: string): boolean => name === 'billing' || name === 'clock';
const childOf = (name: string) => (isSingleton(name) ? singleton(counter(name)) : keyed(counter(name)));

const deploy = () => {
  const { launch, settle, connect, clock } = createDeployment();
  const server = { broker: connect(), clock: clock.clockOf(), cluster: 'local' };
  const bucket = new Bucket(server.broker, 'isochron-local-actors');
  const registrations = new Map<string, object[]>();
  let processCount = 0;

  /** Adds one to each actor in a new process, and returns their sums. */
  const add = async (tree: string, namespace: string | undefined, names: readonly string[]) => {
    const options = { tree, name: `p${++processCount}`, ...(namespace !== undefined && { namespace }) };
    const process = launch(names.map(childOf), options);
    const system = await settle(process.starting);
    const sums: number[] = [];
    for (const name of names) {
      const ref = system.actor(counter(name), isSingleton(name) ? undefined : 'ann');
      await settle(ref.send({ type: 'add' }));
      await clock.advance(100);
      sums.push((await settle(ref.snapshot())).context.sum);
    }
    await process.stop();
    return sums;
  };

  /** Stores a sum of 1 for each actor, and registers the tree, as release 0.10 did without a namespace. */
  const addWithoutNamespace = async (tree: string, names: readonly string[]): Promise<void> => {
    for (const name of names) {
      const others = registrations.get(name) ?? [];
      await add(tree, others.length === 0 ? undefined : tree, [name]);
      if (isSingleton(name)) continue;
      const namespace = others.length === 0 ? '' : tree;
      registrations.set(name, [...others, { namespace, trees: [tree], words: ['add'], owner: tree }]);
      const key = `services.keyed.${name}`;
      const revision = (await settle(bucket.get(key)))?.revision ?? 0;
      await settle(bucket.put(key, utf8(JSON.stringify(registrations.get(name))), revision));
    }
  };

  const advise = (tree: string, names: readonly string[]) =>
    settle(adviseNamespace(server, { tree, definitions: names.map(childOf).flatMap(sharedDefinitionsOf) }));
  return { add, addWithoutNamespace, advise, server, settle };
};

const shop = ['account', 'clock'];
const books = ['billing', 'ledger', 'account'];
const keepWith = (namespace: string) => `To keep it, pass namespace: '${namespace}'`;

const deployTwoServices = async () => {
  const deployment = deploy();
  await deployment.addWithoutNamespace('shop', shop);
  await deployment.addWithoutNamespace('books', books);
  return deployment;
};

test('the advice names the value that keeps all the data of each service', async () => {
  const { add, advise } = await deployTwoServices();
  expect(await advise('shop', shop)).toContain("pass namespace: ''");
  expect(await advise('books', books)).toContain("pass namespace: 'books'");
  expect(await add('books', 'books', books)).toEqual([2, 2, 2]);
  expect(await add('shop', '', shop)).toEqual([2, 2]);
  expect(await add('renamed', 'books', books)).toEqual([3, 3, 3]);
});

test('the advice for an unregistered tree lists the namespaces that have its actors', async () => {
  const { add, advise } = deploy();
  expect(await advise('shop', shop)).toContain('Nothing is stored');
  await add('shop', 'eu', shop);
  expect(await advise('shop', shop)).toMatch(/new application.*namespace: 'eu'$/);
});

test('any other namespace is refused, before and after the upgrade', async () => {
  const { add } = await deployTwoServices();
  for (const sum of [2, 3]) {
    await expect(add('shop', 'shop', shop)).rejects.toThrow(keepWith(''));
    await expect(add('shop', 'books', shop)).rejects.toThrow(keepWith(''));
    await expect(add('books', '', books)).rejects.toThrow(keepWith('books'));
    await expect(add('books', 'library', books)).rejects.toThrow(keepWith('books'));
    expect([await add('shop', '', shop), await add('books', 'books', books)].flat()).toEqual(Array(5).fill(sum));
  }
});

test('a service with only a singleton cannot hide it', async () => {
  const { add, addWithoutNamespace } = deploy();
  await addWithoutNamespace('root', ['billing']);
  await expect(add('root', 'bank', ['billing'])).rejects.toThrow(keepWith(''));
  expect(await add('root', '', ['billing'])).toEqual([2]);
});

test('a new service with the same actor names starts empty, although no other has been upgraded', async () => {
  const { add } = await deployTwoServices();
  expect(await add('toys', 'toys', [...books, 'clock'])).toEqual([1, 1, 1, 1]);
  expect(await add('books', 'books', books)).toEqual([2, 2, 2]);
});

test('a new service with the default tree starts once the former one has claimed its data', async () => {
  const { add, addWithoutNamespace } = deploy();
  await addWithoutNamespace('root', shop);
  await expect(add('root', 'toys', shop)).rejects.toThrow("a name other than 'root'");
  expect(await add('root', '', shop)).toEqual([2, 2]);
  expect(await add('root', 'toys', shop)).toEqual([1, 1]);
});

test('a singleton that two services have shared stays shared, but one that is added later is separate', async () => {
  const { add, addWithoutNamespace } = deploy();
  await addWithoutNamespace('shop', [...shop, 'billing']);
  await addWithoutNamespace('books', ['account']);
  await add('shop', '', [...shop, 'billing']);
  expect(await add('books', 'books', ['account', 'billing'])).toEqual([2, 3]);
  expect(await add('books', 'books', ['account', 'billing', 'clock'])).toEqual([3, 4, 1]);
});

test('a process that has only the singleton of a service adopts it too', async () => {
  const { add } = await deployTwoServices();
  await add('books', 'books', ['account']);
  expect(await add('worker', 'books', ['billing'])).toEqual([2]);
});

test('a service that has already run with its namespace keeps the data that it stored there', async () => {
  const { add, addWithoutNamespace } = deploy();
  await add('shop', 'eu', shop);
  await add('shop', 'eu', shop);
  await addWithoutNamespace('shop', shop);
  expect(await add('shop', 'eu', shop)).toEqual([3, 3]);
});

test('a backup carries the adopted data to another server', async () => {
  const source = await deployTwoServices();
  await source.add('books', 'books', books);
  const items: StoredItem[] = [];
  const backUp = async (): Promise<void> => {
    for await (const item of readServerItems(source.server.broker, 'local', source.server.clock)) items.push(item);
  };
  await source.settle(backUp());
  const { add, server, settle } = deploy();
  const settings = { ...server, location: 'nats://memory', replaces: false, random: createSeededRandom(1) };
  await settle(
    restoreItems(async function* () {
      yield* items;
    }, settings),
  );
  expect([await add('books', 'books', books), await add('shop', '', shop)].flat()).toEqual([3, 3, 3, 2, 2]);
});
