/** Durable children need a `store`, whenever they are added. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { createMachine } from 'xstate';
import {
  actor,
  type ChildDefinition,
  createSystem,
  defineActor,
  defineJob,
  defineSupervisor,
  jobs,
  keyed,
  singleton,
  supervisor,
} from '../../../index.ts';

const machine = createMachine({});
const order = defineActor({ name: 'order', machine, durable: { version: 1 } });
const job = defineJob({ name: 'order', run: () => {} });
const treeOf = (name: string, ...children: ChildDefinition[]) =>
  defineSupervisor({ name, strategy: 'one_for_one', children });
const refusal = /store is missing, but 'order' is durable.*store: ':memory:'/;

describe.each([
  ['a plain durable actor', actor(order)],
  ['a keyed actor', keyed(order)],
  ['a singleton', singleton(order)],
  ['a pool of durable jobs', jobs(job, { keepMs: 1_000, isolation: 'inline' })],
  ['a nested actor', supervisor(treeOf('inner', actor(order)))],
  ['a template', supervisor(defineSupervisor({ name: 'inner', strategy: 'dynamic', template: actor(order) }))],
])('%s', (_, child) => {
  test.each([undefined, ''])('is refused with store: %j', async (store) => {
    await expect(createSystem({ children: [child], store: store as string })).rejects.toThrow(refusal);
  });

  test('cannot be added to a system without a store', async () => {
    const system = await createSystem({ children: [], attributeErrors: false });
    onTestFinished(async () => void (await system.stop()));
    await expect(system.startChild('root', child)).rejects.toThrow(refusal);
    expect(() => system.changeChildren('root', treeOf('root', child))).toThrow(refusal);
    expect(system.whichChildren()).toEqual([]);
  });

  test("starts with store: ':memory:'", async () => {
    const system = await createSystem({ children: [child], store: ':memory:', attributeErrors: false });
    expect(await system.stop()).toEqual({ type: 'shutdown' });
  });
});

test('NATS does not replace the store of a plain durable actor', async () => {
  const starting = createSystem({ children: [actor(order)], nats: { servers: 'nats://127.0.0.1:1' } });
  await expect(starting).rejects.toThrow(refusal);
});

test.each([null, 7])('the namespace %j is refused, instead of being read as text', async (namespace) => {
  const starting = async () => createSystem({ children: [], namespace: namespace as never });
  await expect(starting()).rejects.toThrow('must be a string');
});

test('children that store nothing need no store', async () => {
  const children = [actor(defineActor({ name: 'plain', machine })), jobs(job, { isolation: 'inline' })];
  const system = await createSystem({ children, attributeErrors: false });
  expect(await system.stop()).toEqual({ type: 'shutdown' });
});
