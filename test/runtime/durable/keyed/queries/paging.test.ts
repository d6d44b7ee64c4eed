/** Paging lists every unchanged actor exactly once, in every order, while other actors change, vanish or appear. */
// @module-tag slow
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { assign, createMachine } from 'xstate';
import { defineActor, type KeysPage, type KeysQuery, keyed } from '../../../../../index.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../../support/durable/deployment.ts';

const order = defineActor({
  name: 'order',
  durable: { version: 1, index: ['isRush'] },
  machine: createMachine({
    context: { isRush: false },
    initial: 'open',
    on: { touch: {}, pay: '.paid', rush: { actions: assign({ isRush: true }) } },
    states: { open: {}, paid: {} },
  }),
});

/** Plain, escaped and hashed keys. The last two sort differently in UTF-16 and UTF-8. */
const keys = ['a', 'a b', 'a.b', 'ab', 'B', 'k1', 'k10', 'k2', '~', '€'.repeat(128), 'é', '\u{1f600}', '\uff5e'];

const change = fc.record({
  // `last` is the actor at the end of the page, on which a cursor is based.
  key: fc.oneof(fc.constant('last'), fc.constantFrom(...keys)),
  type: fc.constantFrom('touch', 'pay', 'rush', 'forget'),
});
const story = fc.record({
  // The events of one group are handled at the same time.
  groups: fc.array(fc.array(change, { maxLength: 6 }), { minLength: 2, maxLength: 8, size: 'max' }),
  order: fc.constantFrom(undefined, 'oldest' as const, 'newest' as const),
  filter: fc.constantFrom<KeysQuery>({}, { state: 'open' }, { where: { isRush: false } }, { abandoned: false }),
  limit: fc.integer({ min: 1, max: 4 }),
  betweenPages: fc.array(fc.array(change, { maxLength: 3 }), { maxLength: 8, size: 'max' }),
  restarts: fc.boolean(),
});
type Story = typeof story extends fc.Arbitrary<infer Value> ? Value : never;

const play = async (kind: StorageKind, { groups, filter, limit, betweenPages, restarts, ...sort }: Story) => {
  const { start, settle, clock } = createDeployment(kind);
  let process = await start([keyed(order)]);
  const changedKeys = new Set<string>();
  const apply = async (changes: Story['groups'][number], lastKey = 'a'): Promise<void> => {
    const results = changes.map(({ key: name, type }) => {
      const key = name === 'last' ? lastKey : name;
      changedKeys.add(key);
      return type === 'forget' ? process.system.forget(order, key) : process.system.actor(order, key).send({ type });
    });
    await settle(Promise.all(results));
    await clock.advance(5);
  };
  const query = (more: KeysQuery): Promise<KeysPage> =>
    settle(process.system.keys(order, { ...filter, order: sort.order, ...more } as object));
  for (const group of groups) await apply(group);
  const before = await query({});
  expect(before.next).toBeUndefined();
  changedKeys.clear();

  const listed: string[] = [];
  for (let after: string | undefined, pages = 0; pages === 0 || after !== undefined; pages++) {
    expect(pages).toBeLessThan(50);
    const page = await query({ after, limit });
    const pageKeys = page.actors.map(({ key }) => key);
    listed.push(...pageKeys);
    await apply(betweenPages[pages] ?? [], pageKeys.at(-1));
    after = page.next;
    if (!restarts || pages > 1) continue;
    await process.stop();
    process = await start([keyed(order)]);
  }
  await process.stop();
  const isUnchanged = (key: string): boolean => !changedKeys.has(key);
  expect(listed.filter(isUnchanged)).toEqual(before.actors.map(({ key }) => key).filter(isUnchanged));
};

describe.each(storageKinds)('on %s', (kind) => {
  it('paging lists every unchanged actor exactly once', () =>
    fc.assert(
      fc.asyncProperty(story, (generated) => play(kind, generated)),
      { numRuns: kind === 'a broker' ? 30 : 150, endOnFailure: true },
    ));
});
