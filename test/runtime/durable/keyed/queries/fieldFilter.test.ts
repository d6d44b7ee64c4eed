/** `where` finds exactly the actors that meet its conditions, and refuses a condition that could never be met. */
import { expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { defineActor, keyed } from '../../../../../index.ts';
import { listKeysAfterScan } from '../../../../../protocol/supervisor/keyListing.ts';
import type { VerbReply } from '../../../../../protocol/verbs.ts';
import { createDeployment } from '../../../../support/durable/deployment.ts';
import { connectOperator } from '../../../../support/runtime/operator.ts';

const item = defineActor({
  name: 'item',
  durable: { version: 1, index: ['tag'] },
  machine: createMachine({
    context: { tag: undefined as unknown },
    on: { set: { actions: assign(({ event }) => ({ tag: event.tag })) } },
  }),
});

/** Stores one actor for each value, under the value's position. */
const setUp = async (tags: readonly unknown[]) => {
  const { start, settle, clock } = createDeployment();
  const { system, hub } = await start([keyed(item)]);
  await settle(Promise.all(tags.map((tag, index) => system.actor(item, `${index}`).send({ type: 'set', tag }))));
  const bus = connectOperator(hub, clock);
  const ask = (request: object) => settle(bus.ask('one', 'actor.keys', request)) as Promise<VerbReply<'actor.keys'>>;
  return {
    find: async (tag: unknown) =>
      (await settle(system.keys(item, { where: { tag } }))).actors.map(({ fields }) => fields.tag),
    findRemotely: async (tag: unknown, send = ask) =>
      (await listKeysAfterScan(send, { id: 'one/item', where: { tag } }, () => {})).keys,
    ask,
  };
};

const day = (number: number): Date => new Date(Date.UTC(2027, 0, number));
const large = 2n ** 70n;

test('each operator matches only values of its own type', async () => {
  const others = [null, undefined, true, Number.NaN, [5], { id: 1 }];
  const { find } = await setUp([-3, 9, 100, large, '', 'In', 'in', 'info', day(1), day(2), ...others]);
  const expectations: readonly (readonly [unknown, readonly unknown[]])[] = [
    [{ gt: 9 }, [100, large]],
    [{ gte: 9, lte: 100 }, [9, 100]],
    [{ lt: 9 }, [-3]],
    [{ gt: large - 1n }, [large]],
    [{ gt: large }, []],
    [{ lt: 'in' }, ['', 'In']],
    [{ startsWith: 'in' }, ['in', 'info']],
    [{ startsWith: 'in', gt: 'in' }, ['info']],
    [{ lte: day(1) }, [day(1)]],
    [{ gt: day(1) }, [day(2)]],
    [{ in: [9, '100', large, day(2)] }, [9, large, day(2)]],
    [{ in: [null, { id: 1 }, [5]] }, [null, [5], { id: 1 }]],
    [{ in: [undefined] }, [undefined]],
    [{ in: [] }, []],
  ];
  for (const [condition, expected] of expectations)
    expect([condition, await find(condition)]).toEqual([condition, expected]);
});

test('an unknown operator, or an operand of the wrong type, is an error', async () => {
  const { find } = await setUp([1, null]);
  const refusals: readonly (readonly [unknown, string])[] = [
    [{ greaterThan: 1 }, 'item: where.tag.greaterThan is not an operator: use gt, gte, lt, lte, in, startsWith'],
    [{ gt: 0, constructor: 1 }, 'where.tag.constructor is not an operator'],
    [{}, 'where.tag has no operator'],
    [{ gt: '0' }, 'where.tag.gt has the type String, but the stored values have the type Number'],
    [{ lt: day(1) }, 'has the type Date'],
    [{ startsWith: '1' }, 'has the type String'],
    [{ startsWith: 1 }, 'must be a string'],
    [{ in: 1 }, 'must be an array'],
    [{ in: ['1'] }, 'lists a value that has the type String'],
    ...[undefined, null, true, Number.NaN, new Date(Number.NaN), [1]].map(
      (lt) => [{ lt }, 'must be a number'] as const,
    ),
  ];
  for (const [condition, message] of refusals) await expect(find(condition)).rejects.toThrow(message);
});

test('without stored values, valid conditions find nothing, and invalid operators are still refused', async () => {
  const { find } = await setUp([null]);
  for (const condition of [{ gt: 1 }, { startsWith: 'a' }, { id: 'pro' }, { in: 1, out: 2 }, {}])
    expect(await find(condition)).toEqual([]);
  for (const condition of [{ $gt: 1 }, { ne: 1 }, { gt: null }])
    await expect(find(condition)).rejects.toMatchObject({ code: 'DEFINITION_INVALID' });
});

test('a field that holds objects is found by equality, even if their keys are the names of operators', async () => {
  const objects = [{ id: 'pro' }, { in: 1, out: 2 }, {}, { gte: 1, lte: 5 }, { in: [1] }, { not: true }];
  const { find } = await setUp(objects);
  for (const object of objects) expect(await find(object)).toEqual([object]);
  expect(await find({ gte: 2, lte: 5 })).toEqual([]);
  expect(await find({ in: [{ gte: 1, lte: 5 }, { id: 'pro' }] })).toEqual([{ id: 'pro' }, { gte: 1, lte: 5 }]);
  await expect((await setUp([{ id: 'pro' }])).find({ startsWith: 'pro' })).rejects.toThrow('have the type Object');
});

test('an equality with a value that no stored value could equal is an error', async () => {
  const { find, findRemotely } = await setUp([1, day(1), null]);
  for (const query of [find, findRemotely]) {
    await expect(query('1')).rejects.toThrow('where.tag has the type String, but the stored values have the type');
    await expect(query([1, 2])).rejects.toThrow('where.tag has the type Array');
    await expect(query('2027-02-31')).rejects.toThrow('an invalid Date');
  }
  for (const value of [Number.NaN, () => 1]) await expect(find(value)).rejects.toThrow('not storable');
  expect([await find(2), await find(null), await find({ in: ['1', 1] })]).toEqual([[], [null], [1]]);
});

test('a caller that sends JSON can name dates and bigints, and receives the errors', async () => {
  const dates = await setUp([day(1), day(2), null]);
  expect(await dates.findRemotely({ gte: '2027-01-02' })).toEqual(['1']);
  expect(await dates.findRemotely({ lt: '2027-01-02T01:00+01:00' })).toEqual(['0']);
  expect(await dates.findRemotely({ in: ['2027-01-01', day(2).toISOString()] })).toEqual(['0', '1']);
  expect(await dates.findRemotely(day(2).toISOString())).toEqual(['1']);
  await expect(dates.findRemotely({ gt: '2027-01-01T12:00' })).rejects.toThrow('has the type String');
  for (const gt of ['2027-13-01', '2027-02-31'])
    await expect(dates.findRemotely({ gt })).rejects.toThrow('a valid Date');
  const bigints = await setUp([5n, large, large + 1n]);
  expect(await bigints.findRemotely({ gt: `${large}` })).toEqual(['2']);
  expect(await bigints.findRemotely({ in: [5, `${large}`] })).toEqual(['0', '1']);
  expect(await bigints.findRemotely({ lt: 5 })).toEqual([]);
});

test('a process without operators causes an error instead of an empty list', async () => {
  const { findRemotely, ask } = await setUp([{ gt: 1 }]);
  const askOldProcess = async (request: object) => ({ ...(await ask(request)), hasOperators: undefined });
  await expect(findRemotely({ gt: 2 }, askOldProcess)).rejects.toThrow('a release without query operators');
  expect(await findRemotely({ gt: 1 }, askOldProcess)).toEqual(['0']);
  expect(await findRemotely({ id: 'pro' }, askOldProcess)).toEqual([]);
});

test('an index is refused for a path, and for a field that a literal initial context lacks', () => {
  const define = (context: object | undefined, field: string) => () =>
    defineActor({ name: 'a', machine: createMachine({ context } as never), durable: { version: 1, index: [field] } });
  for (const context of [{ plan: { id: 1 } }, () => ({ plan: { id: 1 } }), undefined])
    expect(define(context, 'plan.id')).toThrow("a: durable.index lists 'plan.id', which is a path");
  for (const field of ['note', 'constructor'])
    expect(define({ plan: 1 }, field)).toThrow(`list an optional field there as \`${field}: undefined\``);
  for (const context of [{ note: undefined }, () => ({}), undefined]) expect(define(context, 'note')).not.toThrow();
  expect(define({ 'plan.id': 1 }, 'plan.id')).not.toThrow();
});
