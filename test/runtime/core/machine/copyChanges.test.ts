/** What the application puts into a context belongs to that actor alone. */
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { assign, createMachine, enqueueActions } from 'xstate';
import { defineActor, keyed, type PersistedState } from '../../../../index.ts';
import { copyChanges, mayInsertInPlace, trackInsertions } from '../../../../runtime/core/machine/copyChanges.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';
import { kinds, restartable } from '../../../support/durable/restarts.ts';

interface Team {
  readonly access: { readonly admins: string[] };
}

const promote = ({ context }: { context: Team }): void => void context.access.admins.push('ann');

const assignments: readonly [string, (access: Team['access']) => unknown][] = [
  ['a constant', (access) => assign({ access })],
  ['the result of a field function', (access) => assign({ access: () => access })],
  ['the result of an assign function', (access) => assign(() => ({ access }))],
  ['part of a new object', (access) => assign({ access: () => ({ ...access }) })],
  ['an enqueued assignment', (access) => enqueueActions(({ enqueue }) => enqueue.assign({ access }))],
];

test.each(kinds.flatMap((kind) => assignments.map(([name, assignTo]) => ({ kind, name, assignTo }))))(
  'a $kind actor changes only its own copy of $name',
  async ({ kind, assignTo }) => {
    const shared = { admins: ['support'] };
    const on = { create: { actions: [assignTo(shared), promote] } };
    const it = await restartable(kind, createMachine({ context: { access: null }, on } as never));
    await it.send('create');
    expect([shared.admins, (await it.view()).context.access.admins]).toEqual([['support'], ['support', 'ann']]);
  },
);

test.each(['migrate', 'renew'])('two actors do not share a constant that `%s` returns', async (source) => {
  const access = { admins: ['support'] };
  const machine = createMachine({
    context: { access: { admins: [] } },
    on: { create: {}, promote: { actions: promote } },
  } as never);
  const migrate = (old: PersistedState) => (source === 'migrate' ? { ...old, context: { access } } : old);
  const restore = source === 'renew' ? { renew: () => ({ access }) } : {};
  const { start, settle } = createDeployment('a local store');
  for (const [version, type] of [
    [1, 'create'],
    [2, 'promote'],
  ] as const) {
    const team = defineActor({ name: 'team', machine, durable: { version, migrate }, restore });
    const { system, stop } = await start([keyed(team)]);
    await settle(system.actor(team, 'acme').send({ type }));
    await stop();
  }
  expect(access.admins).toEqual(['support']);
});

test('a cache that is assigned to an unstored field stays shared', async () => {
  const cache = new Map();
  const machine = createMachine({ context: { cache: new Map() }, entry: assign({ cache }) });
  const it = await restartable('durable', machine, { durable: { version: 1, except: ['cache'] } });
  expect((await it.view()).context.cache).toBe(cache);
});

test('new parts of every storable type are copied', () => {
  const leaf = { at: new Date(5), bytes: Buffer.of(1), bare: Object.assign(Object.create(null), { a: [1] }) };
  const value = { list: [leaf], map: new Map([[{ id: 1 }, leaf]]), set: new Set([leaf]), match: /(?<a>a)/.exec('a') };
  const copy = copyChanges(value);
  expect(copy).toStrictEqual(value);
  expect(copy.match?.groups?.a).toBe('a');
  const leaves = [...copy.list, ...copy.map.values(), ...copy.set];
  for (const name of ['at', 'bytes', 'bare'] as const)
    for (const item of leaves) expect(item[name]).not.toBe(leaf[name]);
  expect([...copy.map.keys()][0]).not.toBe([...value.map.keys()][0]);
});

test('parts that the actor already owns are not copied, even if they have moved', () => {
  const [a, b, added] = [{ id: 'a' }, { id: 'b' }, { id: 'added' }];
  const previous = { list: [a, b], byId: { a }, map: new Map([['a', a]]), set: new Set([a]) };
  const value = { list: [added, b, a], byId: { a, added }, map: new Map(previous.map), set: new Set([a, added]) };
  const copy = copyChanges(value, previous);
  expect(copy).toEqual(value);
  for (const owned of [copy.list[2], copy.byId.a, copy.map.get('a'), [...copy.set][0]]) expect(owned).toBe(a);
  for (const fresh of [copy.list[0], copy.byId.added, [...copy.set][1]]) expect(fresh).not.toBe(added);
});

test('clients stay shared, and a circular value stays circular', () => {
  class Cache extends Map {}
  const clients = [new Cache(), new WeakSet(), { get: () => 1 }];
  for (const [index, client] of copyChanges(clients).entries()) expect(client).toBe(clients[index]);
  const ring: { next?: object } = {};
  ring.next = ring;
  const copy = copyChanges(ring);
  expect([copy === ring, copy.next === copy]).toEqual([false, true]);
});

test('a value that replaces a class instance neither runs its getters nor shares its fields', () => {
  const previous = Object.assign(new Error('declined'), { details: { attempts: 1 } });
  Object.defineProperty(previous, 'response', { get: () => expect.unreachable('the getter ran') });
  const value = { response: { status: 200 }, details: previous.details };
  const copy = copyChanges(value, previous);
  expect(copy).toEqual(value);
  expect(copy.details).not.toBe(previous.details);
});

test('objects that are put into a context in place are copied, and the others keep their identity', () => {
  const [owned, constant] = [Object.freeze({ parts: Object.freeze([{}]) }), { members: ['ann'] }];
  const context = {
    field: {} as object,
    nested: { list: [owned] as object[] },
    map: new Map<unknown, unknown>([['owned', owned]]),
    set: new Set<unknown>(),
    cache: [] as object[],
  };
  const copyInsertions = trackInsertions(context, ['cache']);
  context.field = { owned, constant };
  context.nested.list.unshift(constant);
  context.map.set(constant, constant).set('last', 1);
  context.set.add(constant).add(Number.NaN);
  context.cache.push(constant);
  const expected = structuredClone(context);
  copyInsertions();
  expect(context).toEqual(expected);
  const nameOf = (value: unknown): unknown =>
    new Map<unknown, string>([
      [owned, 'same'],
      [constant, 'shared'],
      [context.nested.list[0], 'copy'],
    ]).get(value) ?? value;
  const { field, nested, map, set, cache } = context;
  expect([Object.values(field), nested.list, [...map].flat(), [...set], cache].map((list) => list.map(nameOf))).toEqual(
    [
      ['same', 'copy'],
      ['copy', 'same'],
      ['owned', 'same', 'copy', 'copy', 'last', 1],
      ['copy', Number.NaN],
      ['shared'],
    ],
  );
});

test('tracking the insertions into a circular context ends', () => {
  const children: object[] = [];
  for (let count = 0; count < 10_000; count++) children.push(children);
  expect(trackInsertions({ children }, [])).not.toThrow();
});

test.each([
  ['({ context, event }) => [...context.items, { item: event.item }]', false],
  ['({ context }) => ({ ...context, isFull: context.count >= 3 && (context.a === 1 || context.b !== 2) })', false],
  ['({ context }) => context.items.push(constant)', true],
  ['({ context }) => context.items.push?.(constant)', true],
  ['({ context }) => context.items["push"] (constant)', true],
  ['(args) => (0, insert)(args)', true],
  ['({ context }) => insert`role`', true],
  ['({context})=>context.items[0]=constant', true],
  ['({ context }) => (context.role ??= constant)', true],
])('whether the assignment %s may insert in place is %s', (source, expected) => {
  const compute = runInNewContext(source);
  expect([mayInsertInPlace(compute), mayInsertInPlace({ count: 0, compute })]).toEqual([expected, expected]);
});
