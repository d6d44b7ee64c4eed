/** Tests application-defined verbs and messages on an in-memory bus. */
import { describe, expect, test, vi } from 'vitest';
import { assign, setup } from 'xstate';
import { z } from 'zod';
import {
  type ActorDefinition,
  actor,
  ask,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineMessage,
  defineSupervisor,
  defineVerb,
  refuse,
  type Schema,
  say,
} from '../../../../index.ts';

const item = z.object({ item: z.string(), count: z.number().default(1) });
const price = defineVerb('shop.price', { subject: 'prices', request: item, reply: z.object({ price: z.number() }) });
const order = defineVerb<{ readonly item: string }, { readonly sold: number }>('shop.order');
const closing = defineMessage('shop.closing', { subject: 'closing', payload: z.object({ at: z.number() }) });
const note = defineMessage<{ readonly text: string }>('shop.note');

const machine = setup({
  types: {
    context: {} as { readonly sold: number; readonly at: number; readonly notes: readonly string[] },
    events: {} as { type: 'order'; item: string } | { type: 'closing'; at: number } | { type: 'note'; text: string },
  },
}).createMachine({
  context: { sold: 0, at: 0, notes: [] },
  on: {
    order: { guard: ({ event }) => event.item === 'tea', actions: assign({ sold: ({ context }) => context.sold + 1 }) },
    closing: { actions: assign({ at: ({ event }) => event.at }) },
    note: { actions: assign({ notes: ({ context, event }) => [...context.notes, event.text] }) },
  },
});

const shop = defineActor({
  name: 'shop',
  machine,
  serves: ({ answer, hear }) => [
    answer(price, (_, { payload }) => ({ price: payload.item === 'tea' ? 5 * payload.count : Number.NaN })),
    answer(order, {
      event: ({ payload }) => ({ type: 'order', item: payload.item }),
      reply: ({ context }) => (context.sold > 0 ? { sold: context.sold } : undefined),
      withinMs: 100,
    }),
    hear(closing, ({ payload }) => ({ type: 'closing', at: payload.at })),
    hear(note, ({ payload, from }) => (from === 'other' ? { type: 'note', text: payload.text } : refuse('stranger'))),
  ],
});

const open = async <M extends typeof machine>(definition: ActorDefinition<M>) => {
  const first = createVirtualWorld({ name: 'till' });
  const { clock, hub } = first;
  const other = createVirtualWorld({ name: 'other', clock, hub });
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [actor(definition)] });
  const system = await createSystem({ tree, world: first.world, attributeErrors: false });
  /** Advances time and returns the reply, or the error's code and message. */
  const settled = async (asked: Promise<unknown>) => {
    const outcome = asked.catch((error: { code: string; message: string }) => `${error.code}: ${error.message}`);
    await clock.advance(10_000);
    return outcome;
  };
  return { system, clock, bus: other.world.bus, settled, metrics: first.world.metrics, store: first.store };
};

describe('an application-defined verb', () => {
  test('can be called by node or by subject, and the handler receives the parsed request', async () => {
    const { bus, settled } = await open(shop);
    expect(await settled(ask(bus, price, { item: 'tea' }))).toEqual({ price: 5 });
    expect(await settled(ask(bus, price, { item: 'tea', count: 3 }, { to: 'till', format: 'cbor' }))).toEqual({
      price: 15,
    });
  });

  test('validates both the request and the reply', async () => {
    const { bus, settled } = await open(shop);
    expect(await settled(ask(bus, price, { item: 5 } as never))).toMatch(/^BAD_REQUEST: item: /);
    expect(await settled(ask(bus, price, { item: 'salt' }))).toMatch(
      /^REPLY_INVALID: the reply from a responder to shop.price/,
    );
  });

  test('does not reply from a state that could not be stored', async () => {
    const { bus, settled, store } = await open({ ...shop, durable: { version: 1 } });
    vi.spyOn(store, 'put').mockImplementationOnce(() => {
      throw new Error('disk full');
    });
    expect(await settled(ask(bus, order, { item: 'tea' }, { to: 'till' }))).toMatch(/^UNIT_STATE: /);
    expect(await settled(ask(bus, order, { item: 'tea' }, { to: 'till' }))).toEqual({ sold: 1 });
  });

  test('can wait for a later state until its timeout', async () => {
    const { bus, settled } = await open(shop);
    expect(await settled(ask(bus, order, { item: 'salt' }, { to: 'till' }))).toMatch(/^DEADLINE_EXCEEDED/);
    expect(await settled(ask(bus, order, { item: 'tea' }, { to: 'till' }))).toEqual({ sold: 1 });
  });

  test('reports a missing address or a missing responder', async () => {
    const { bus, settled, system } = await open(shop);
    expect(await settled(ask(bus, order, { item: 'tea' }))).toBe(
      'BUS_OPTION_INVALID: to: expected the name of a node that serves shop.order',
    );
    await system.stop();
    expect(await settled(ask(bus, price, { item: 'tea' }))).toBe('NO_RESPONDERS: no process answers shop.price');
  });

  test('supports an asynchronous schema', async () => {
    const later: Schema<string, string> = {
      '~standard': {
        version: 1,
        vendor: 'test',
        validate: async (value) => (value === 'me' ? { value: 'you' } : { issues: [{ message: 'who?' }] }),
      },
    };
    const greet = defineVerb('shop.greet', { subject: 'greet', request: later });
    const { bus, settled } = await open({
      ...shop,
      serves: ({ answer }) => [answer(greet, (_, { payload }) => [payload])],
    });
    expect(await settled(ask(bus, greet, 'me'))).toEqual(['you']);
    expect(await settled(ask(bus, greet, 'them'))).toBe('BAD_REQUEST: (root): who?');
  });

  test.each(['shop.*', '$JS.API', 'iso.v1.local.say.x.y', '_INBOX.x', 'a b', ''])(
    'rejects the subject %j',
    async (subject) => {
      const { bus } = await open(shop);
      expect(() => bus.answer('shop.other', () => 1, { subject })).toThrow('a subject such as shop.price');
    },
  );
});

test('an application-defined message becomes an event, unless it fails its schema', async () => {
  const { bus, settled, system, metrics } = await open(shop);
  say(bus, closing, { at: 18 });
  say(bus, closing, { at: 'six' } as never);
  say(bus, note, { text: 'to all' });
  say(bus, note, { text: 'to one' }, { to: 'till' });
  await settled(Promise.resolve());
  expect((await system.actor(shop).snapshot()).context).toEqual({ sold: 0, at: 18, notes: ['to all', 'to one'] });
  const refused = metrics.read().filter(({ name }) => name === 'messages_refused_total');
  expect(refused).toMatchObject([{ labels: { topic: 'shop.closing', reason: 'BAD_REQUEST' }, value: 1 }]);
});

test('two messages on one subject keep their own topics', async () => {
  const words = ['shop.opened', 'shop.closed'].map((name) => defineMessage<string>(name, { subject: 'doors' }));
  const door = defineActor({
    name: 'door',
    machine,
    serves: ({ hear }) =>
      words.map((word) => hear(word, ({ topic, payload }) => ({ type: 'note', text: topic + payload }))),
  });
  const { bus, settled, system } = await open(door);
  say(bus, words[1]!, '!');
  await settled(Promise.resolve());
  expect((await system.actor(door).snapshot()).context.notes).toEqual(['shop.opened!', 'shop.closed!']);
});
