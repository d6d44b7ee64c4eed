/** Permission × route × outcome: each secret has a marker, and a response contains exactly the markers that its caller may see. */
import { describe, expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { type Access, type AccessGrant, defineActor, IsochronError, type Projection } from '../../../../index.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import { startGateway } from '../../../support/web/gateway.ts';

const throwing = (error: Error) => (): never => {
  throw error;
};

const shop = defineActor({
  name: 'shop',
  machine: createMachine({
    context: { title: '<public>', margin: '<staff>', client: '<excepted>', count: 0 },
    initial: 'open',
    states: { open: { on: { finish: 'closed' } }, closed: { type: 'final' } },
    on: {
      claim: { actions: assign({ count: ({ context }) => context.count + 1 }) },
      decline: { guard: () => false },
      object: { actions: throwing(new IsochronError('SOLD_OUT', 409, 'sold out')) },
      crash: { actions: throwing(new Error('<internal>')) },
    },
    output: () => '<staff>',
  }),
  durable: { version: 1, except: ['client'] },
  operable: ['claim', 'decline', 'object', 'crash', 'finish'],
  replies: { claim: ({ context }) => (context.count === 1 ? '<first-voucher>' : 'a later voucher') },
  errors: { decline: () => ({ code: 'DECLINED' }) },
});

const project: Projection = (view, audience) =>
  audience === 'staff' ? view : { context: { title: view.context.title } };
const markersIn = (text: string): string[] => [...new Set(text.match(/(?<=<)[\w-]+(?=>)/g))].sort();

const outcomes = [
  ['claim', 'handled'],
  ['decline', 'refused'],
  ['object', 'refused'],
  ['crash', 'failed'],
  ['finish', 'handled'],
] as const;

type Result = boolean | AccessGrant;
const bob = { caller: 'bob' };
const staff = { caller: 'eve', audience: 'staff' };
const permissions: readonly (readonly [name: string, send: Result, read: Result, sees: readonly string[]])[] = [
  ['no access', false, false, []],
  ['anonymous sending', true, false, []],
  ['sending', bob, false, []],
  ['sending as staff', staff, false, []],
  ['sending as staff and reading as a customer', staff, bob, ['public']],
  ['reading', false, bob, ['public']],
  ['anonymous access', true, true, ['public']],
  ['staff access', staff, staff, ['public', 'staff']],
];

describe.each([
  ['a projection', { project }],
  ['the default projection', {}],
])('with %s', (_, options) => {
  const visible = (sees: readonly string[]) => ('project' in options ? sees : []);

  test.each(permissions)('%s reveals nothing else on any HTTP route', async (_name, send, read, sees) => {
    const authorize = ({ request, action }: Access) =>
      request.headers.has('x-user') ? { caller: 'ann', audience: 'staff' } : { send, read }[action as 'send' | 'read'];
    const { post, get, follow, followMany } = await startGateway(shop, { authorize }, options);
    const asAnn = { 'x-user': 'ann' };
    expect((await post('a', { type: 'claim' }, { ...asAnn, 'idempotency-key': 'claim' })).reply).toBe(
      '<first-voucher>',
    );
    // This subscriber has each state encoded for the staff first.
    await follow('a', asAnn);
    const streams = [await follow('a'), await followMany(['a'])];
    for (const [type, outcome] of outcomes) {
      for (const attempt of ['first attempt', 'retry']) {
        const body = await post('a', { type }, { 'idempotency-key': type });
        expect(body.outcome).toBe(send ? outcome : undefined);
        const expected = send && outcome !== 'failed' ? visible(sees) : [];
        expect(markersIn(JSON.stringify(body)), `${type}, ${attempt}`).toEqual(expected);
      }
      expect(markersIn(JSON.stringify(await get('a'))), `GET after ${type}`).toEqual(visible(sees));
    }
    for (const stream of streams) {
      const hasStates = stream === streams[0] || read !== true;
      expect(markersIn(stream.text)).toEqual(hasStates ? visible(sees) : []);
      expect(stream.text.includes('closed')).toBe(Boolean(hasStates && send && read));
    }
  });

  test('every NATS subject shows the view without an audience', async () => {
    const { hub, clock, settle, system } = await startGateway(shop, {}, { ...options, subject: 'shop' });
    const bus = hub.connect({ cluster: 'local', node: 'client', clock, random: createSeededRandom(7) });
    const call = (method: string, request: object) =>
      settle(bus.ask('', `shop.${method}`, request, { subject: `shop.${method}` }));
    const messages: unknown[] = [];
    bus.hear('shop.changed', ({ payload }) => messages.push(payload), { subject: 'shop.changed.a' });
    await settle(system.actor(shop, 'a').request({ type: 'claim' }, { id: 'claim' }));
    for (const [type, outcome] of outcomes) {
      const reply = await call('send', { key: 'a', id: type, event: { type } });
      expect(reply).toMatchObject({ outcome });
      expect(markersIn(JSON.stringify(reply))).toEqual(outcome === 'failed' ? [] : visible(['public']));
      messages.push(await call('get', { key: 'a' }));
    }
    expect(messages.length).toBeGreaterThan(outcomes.length);
    for (const message of messages) expect(markersIn(JSON.stringify(message))).toEqual(visible(['public']));
  });
});

test.each([
  ['throws', throwing(new Error('<internal>'))],
  ['is asynchronous', async (view: object) => view],
  ['returns nothing', () => undefined],
])('a projection that %s reveals nothing, and does not hide that an event was handled', async (_, broken) => {
  const { post, get, follow, followMany, logged } = await startGateway(shop, {}, { project: broken as never });
  const early = await followMany(['a']);
  expect(await post('a', { type: 'finish' })).toEqual({ httpStatus: 200, outcome: 'handled' });
  expect(logged('callback_failed')).toHaveLength(1);
  for (const text of [JSON.stringify(await get('a')), (await follow('a')).text, early.text]) {
    expect(text).toContain('"error"');
    expect(markersIn(text)).toEqual([]);
  }
});

test('an unknown outcome carries no state', { tags: 'slow' }, async () => {
  const { post } = await startGateway(shop, {}, { runsHere: false }, 'a broker');
  expect(await post('a', { type: 'claim' })).toEqual({ httpStatus: 504, outcome: 'unknown' });
});
