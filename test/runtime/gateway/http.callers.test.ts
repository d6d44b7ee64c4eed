/** The identity that `authorize` returns separates idempotency keys, and reaches the machine. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import { z } from 'zod';
import { type Access, action, callerOf, defineActor, keyed, withCaller } from '../../../index.ts';
import { createDeployment } from '../../support/durable/deployment.ts';
import { startGateway } from '../../support/web/gateway.ts';

const claim = { type: 'claim' };
const authorize = ({ request }: Access) => {
  const caller = request.headers.get('x-user');
  return caller === null || { caller };
};
const callers = [{ 'x-user': 'ann' }, { 'x-user': 'bob' }, {}];
const withId = (headers: object) => ({ ...headers, 'idempotency-key': 'claim-1' });

const defineVouchers = (paymentKeys: string[] = []) =>
  defineActor({
    name: 'vouchers',
    machine: setup({ actions: { pay: action() } }).createMachine({
      context: { count: 0, last: '' },
      on: {
        claim: {
          actions: [
            'pay',
            assign(({ context, event }) => ({ count: context.count + 1, last: callerOf(event) ?? 'nobody' })),
          ],
        },
      },
    }),
    effects: (world) => ({ pay: () => void world.idempotencyKey().then((key) => paymentKeys.push(key)) }),
    durable: { version: 1 },
    operable: ['claim'],
    replies: { claim: ({ context }) => `${context.count} ${context.last}` },
  });

test('one id is a separate request for each caller and for the application, even after a restart', async () => {
  const vouchers = { ...defineVouchers(), accepts: z.strictObject({ type: z.string() }) };
  const deployment = createDeployment('a local store');
  for (const attempt of ['first attempt', 'retry']) {
    const { post, system, settle, stop } = await startGateway(vouchers, { authorize }, {}, deployment);
    const replies = [];
    for (const headers of callers) replies.push((await post('a', claim, withId(headers))).reply);
    replies.push((await settle(system.actor(vouchers, 'a').request(claim, { id: 'claim-1' }))).reply);
    expect(replies, attempt).toEqual(['1 ann', '2 bob', '3 nobody', '4 nobody']);
    await stop();
  }
});

test('a subscriber never receives a state that was projected in the request context of another', async () => {
  const users = new AsyncLocalStorage<string>();
  const project = ({ context }: { context: object }) => ({ context: { ...context, viewer: users.getStore() } });
  const { follow, post, deployment } = await startGateway(defineVouchers(), {}, { project });
  await users.run('ann', () => follow('a'));
  const stream = await users.run('bob', () => follow('a'));
  await post('a', claim);
  await deployment.clock.advance(1_000);
  expect(stream.text).toContain('"count":1');
  expect(stream.text).not.toContain('ann');
});

test('concurrent requests keep their callers on the way to another process', { tags: 'slow' }, async () => {
  const vouchers = defineVouchers();
  const { fetch, deployment, settle } = await startGateway(vouchers, { authorize }, { runsHere: false }, 'a broker');
  await deployment.start([keyed(vouchers)], { name: 'two' });
  const send = async (headers: object) => (await fetch('vouchers/a', headers, claim)).json();
  const replies = ['ann', 'bob', 'nobody'].map((name) => ({ reply: expect.stringContaining(name) }));
  expect(await settle(Promise.all([...callers, ...callers.map(withId)].map(send)))).toMatchObject([
    ...replies,
    ...replies,
  ]);
});

test('the idempotency keys of actions differ between callers and between actors', async () => {
  const paymentKeys: string[] = [];
  const vouchers = defineVouchers(paymentKeys);
  const { post, system, settle } = await startGateway(vouchers, { authorize });
  for (const key of ['a', 'b']) for (const headers of callers) await post(key, claim, withId(headers));
  for (const key of ['a', 'b']) await settle(system.actor(vouchers, key).request(claim, { id: 'claim-1' }));
  expect(new Set(paymentKeys).size).toBe(8);
});

test('a machine that spreads an event does not copy its caller, and one that forwards it keeps the caller', async () => {
  const vouchers = defineVouchers();
  const auction = defineActor({
    name: 'auction',
    machine: setup({ actions: { forward: action<typeof claim>() } }).createMachine({
      context: { events: [] as object[] },
      on: {
        claim: {
          actions: [
            assign({ events: ({ event }) => [{ ...event }, event] }),
            { type: 'forward', params: ({ event }) => event },
          ],
        },
      },
    }),
    effects: (world) => ({ forward: (event) => void world.actor(vouchers, 'a').send(event) }),
    durable: { version: 1 },
  });
  const { start, settle, clock } = createDeployment('a local store');
  const { system } = await start([keyed(auction, { historyMs: 60_000 }), keyed(vouchers)]);
  await settle(system.actor(auction, 'lamp').send(withCaller(claim, 'ann')));
  await clock.advance(100);
  expect((await system.peek(auction, 'lamp'))?.context.events).toEqual([claim, claim]);
  expect((await system.peek(vouchers, 'a'))?.context.last).toBe('ann');
  expect(JSON.stringify(await system.history(auction, 'lamp'))).toContain('"isochron.caller":"ann"');
});

test('a schema that moves nested fields up cannot forge a caller', async () => {
  const accepts = z.object({ data: z.looseObject({}) }).transform(({ data }) => ({ ...data, ...claim }));
  const { post } = await startGateway({ ...defineVouchers(), accepts });
  expect((await post('a', { ...claim, data: withCaller(claim, 'admin') })).reply).toBe('1 nobody');
});

test('authorize sees no forged caller, and neither a prototype nor an operator can supply one', async () => {
  const vouchers = defineVouchers();
  const { post, get, system, settle, hub, clock } = await startGateway(vouchers, {
    authorize: ({ event = claim }) => callerOf(event) === undefined,
  });
  const forged = withCaller(claim, 'admin');
  expect((await post('a', forged)).reply).toBe('1 nobody');
  expect(JSON.stringify(await post('a', { ...claim, ['__proto__']: forged }))).not.toContain('admin');
  const { identity, random } = system.internals.world;
  const bus = hub.connect({ cluster: 'local', node: 'operator', clock, random });
  await settle(bus.ask(identity.name, 'actor.send', { id: `${identity.name}/vouchers`, key: 'b', event: forged }));
  expect(await get('b')).toMatchObject({ context: { last: 'nobody' } });
});

test('only the application can put a caller into an event', async () => {
  const vouchers = defineVouchers();
  const { post, system, settle } = await startGateway(vouchers, { authorize });
  const forged = withCaller(claim, 'admin');
  expect((await post('a', forged)).reply).toBe('1 nobody');
  expect((await post('a', forged, { 'x-user': 'ann' })).reply).toBe('2 ann');
  expect((await settle(system.actor(vouchers, 'a').request(forged))).reply).toBe('3 admin');
});

test.each([
  [null, 403],
  [{ id: 'ann' }, 403],
  [{ caller: undefined }, 403],
  [{ caller: '' }, 403],
  [{ caller: 7 }, 500],
  [{ caller: 'ann', audience: ['staff'] }, 500],
])('the result %j of authorize allows nothing', async (result, httpStatus) => {
  const { post } = await startGateway(defineVouchers(), { authorize: () => result as never });
  expect(await post('a', claim)).toMatchObject({ httpStatus });
});
