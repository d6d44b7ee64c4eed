/** A schema or a handler changes an event in place. The dead letter and every later attempt still get the sent event. */
// @module-tag slow

import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { type AnyEventObject, assign, createMachine, fromPromise, raise } from 'xstate';
import { z } from 'zod';
import { askVerb } from '../../../bus/askVerb.ts';
import { defineActor, keyed, singleton } from '../../../index.ts';
import { checkExternalEvent } from '../../../runtime/durable/external/externalRequest.ts';
import { createDeployment, storageKinds } from '../../support/durable/deployment.ts';
import { wasHandled } from '../../support/durable/sends.ts';
import { connectOperator } from '../../support/runtime/operator.ts';

const schemas = {
  none: undefined,
  passing: z.custom<AnyEventObject>(),
  converting: z.custom<AnyEventObject>().transform((event) => {
    if (event.type === 'pay') event.price.amount *= 100;
    return event;
  }),
};

const stories = fc.record({
  storage: fc.constantFrom(...storageKinds),
  schema: fc.constantFrom(...(Object.keys(schemas) as (keyof typeof schemas)[])),
  isKeyed: fc.boolean(),
  isDeferred: fc.boolean(),
  isHandlerMutating: fc.boolean(),
  route: fc.constantFrom('send', 'request', 'gateway', 'operator'),
  failedResends: fc.nat(2),
});

const createPayment = () => ({ type: 'pay', price: { amount: 2 }, items: ['tea', 'milk'], note: 'gift' });

test('an event is handled as it was sent, however often it has failed', () =>
  fc.assert(
    fc.asyncProperty(
      stories,
      async ({ storage, schema, isKeyed, isDeferred, isHandlerMutating, route, failedResends }) => {
        const received: AnyEventObject[] = [];
        let isBroken = true;
        const book = ({ event }: { event: AnyEventObject }) => {
          received.push(structuredClone(event));
          if (!isBroken) return;
          if (isHandlerMutating) event.note = event.items.shift();
          throw new Error('a bug');
        };
        const machine = createMachine({
          initial: isDeferred ? 'closed' : 'open',
          states: { closed: { on: { open: 'open' } }, open: { on: { pay: { actions: book } } } },
        });
        const accepts = schemas[schema];
        const order = defineActor({
          name: 'order',
          machine,
          ...(accepts && { accepts }),
          defers: ['pay'],
          operable: ['pay'],
          durable: { version: 1 },
        });
        const { start, settle, clock } = createDeployment(storage);
        const children = [isKeyed ? keyed(order) : singleton(order)];
        const { system, hub, stop } = await start(children);
        const ref = isKeyed ? system.actor(order, 'a') : system.actor(order);
        // A `Buffer` does not survive every kind of copy. The operator's events are JSON, so they have none.
        const createEvent = () => ({ ...createPayment(), ...(route !== 'operator' && { receipt: Buffer.from('ok') }) });
        const payment = createEvent();
        // Both gateways check an event in this way before they send it.
        if (route === 'gateway') await checkExternalEvent(order, payment);
        const send = () => {
          if (route === 'send' || (route !== 'operator' && !isKeyed)) return wasHandled(ref.send(payment));
          if (route !== 'operator') return ref.request(payment);
          const request = { id: 'one/order', event: payment, ...(isKeyed && { key: 'a' }) };
          return askVerb(connectOperator(hub, clock), 'one', 'actor.send', request);
        };
        await settle(Promise.allSettled([send()]));
        if (isDeferred) await settle(Promise.resolve(ref.send({ type: 'open' })));

        // On a broker, the letter is resent by a process that may not own the actor.
        const resender = storage === 'a broker' ? await start(children, { name: 'two' }) : undefined;
        const letters = (resender?.system ?? system).deadLettersOf(order);
        for (let resends = 0; resends <= failedResends; resends++) {
          await clock.advance(10_000);
          isBroken = resends < failedResends;
          const [letter] = (await settle(letters.list())).letters;
          const { outcome } = await settle(letters.resend(letter!.number));
          expect(outcome).toBe(isBroken ? 'failed' : 'handled');
        }
        await resender?.stop();
        await stop();

        expect(payment).toEqual(createEvent());
        expect(received.length).toBeGreaterThan(failedResends + 1);
        const price = { amount: schema === 'converting' ? 200 : 2 };
        for (const event of received) expect(event).toEqual(structuredClone({ ...createEvent(), price }));
      },
    ),
    { numRuns: 200 },
  ));

test("the dead letter of a task's result holds the output that the task returned", () =>
  fc.assert(
    fc.asyncProperty(stories, async ({ storage, isKeyed, failedResends }) => {
      const received: string[][] = [];
      let isBroken = true;
      const pack = ({ event }: { event: AnyEventObject }) => {
        received.push([...event.output.items]);
        if (isBroken) throw new Error(`a bug with ${event.output.items.shift()}`);
      };
      const machine = createMachine({
        initial: 'idle',
        states: {
          idle: { on: { pay: 'loading' } },
          loading: {
            invoke: { src: fromPromise(async () => createPayment()), onDone: { target: 'packed', actions: pack } },
          },
          packed: {},
        },
      });
      const order = defineActor({ name: 'order', machine, durable: { version: 1 }, restore: { idempotent: [] } });
      const { start, settle, clock } = createDeployment(storage);
      const { system, stop } = await start([isKeyed ? keyed(order) : singleton(order)]);
      await settle((isKeyed ? system.actor(order, 'a') : system.actor(order)).send({ type: 'pay' }));

      const letters = system.deadLettersOf(order);
      for (let resends = 0; resends <= failedResends; resends++) {
        await clock.advance(10_000);
        isBroken = resends < failedResends;
        const [letter] = (await settle(letters.list())).letters;
        await settle(letters.resend(letter!.number));
      }
      await stop();

      expect(received).toEqual(Array.from({ length: failedResends + 2 }, () => createPayment().items));
    }),
    { numRuns: 30 },
  ));

const mutations = {
  nested: (event: AnyEventObject) => event.items?.shift(),
  added: (event: AnyEventObject) => Object.assign(event, { isBooked: true }),
  overwritten: (event: AnyEventObject) => Object.assign(event, { note: 'seen', atMs: 0 }),
  deleted: (event: AnyEventObject) => ['note', 'lateMs'].map((name) => Reflect.deleteProperty(event, name)),
};

const timerStories = fc.record({
  storage: fc.constantFrom(...storageKinds),
  isKeyed: fc.boolean(),
  isKilled: fc.boolean(),
  origin: fc.constantFrom('raise', 'after', 'schedule'),
  failedAttempts: fc.array(fc.constantFrom(...(Object.keys(mutations) as (keyof typeof mutations)[])), {
    minLength: 2,
    maxLength: 3,
  }),
});

test('every attempt of a timer or schedule gets the same event', () =>
  fc.assert(
    fc.asyncProperty(timerStories, async ({ storage, isKeyed, isKilled, origin, failedAttempts }) => {
      const received: AnyEventObject[] = [];
      let onSecondAttempt = () => {};
      const secondAttempt = new Promise<void>((resolve) => (onSecondAttempt = resolve));
      const book = ({ event }: { event: AnyEventObject }) => {
        const mutation = failedAttempts[received.length];
        received.push(structuredClone(event));
        if (received.length === 2) onSecondAttempt();
        if (mutation === undefined) return;
        mutations[mutation](event);
        throw new Error('a bug');
      };
      const armed = {
        raise: { entry: raise(createPayment, { delay: 100 }) },
        after: { after: { 100: { actions: book } } },
        schedule: {},
      }[origin];
      const machine = createMachine({
        initial: 'idle',
        states: { idle: { on: { arm: 'armed' } }, armed },
        on: { pay: { actions: book } },
      });
      const { start, settle, clock } = createDeployment(storage);
      const order = defineActor({
        name: 'order',
        machine,
        durable: { version: 1 },
        restore: { delays: { '*': 'deadline' } },
        ...(origin === 'schedule' && { every: { pay: new Date(clock.now() + 20_000).toISOString() } }),
      });
      const children = [isKeyed ? keyed(order) : singleton(order)];
      const { system, kill, stop } = await start(children);
      await settle((isKeyed ? system.actor(order, 'a') : system.actor(order)).send({ type: 'arm' }));
      await settle(secondAttempt);
      // The first retry is immediate. The second has a backoff, so it is stored and still pending after this time.
      await clock.advance(20);
      expect(received).toHaveLength(2);
      if (isKilled) kill();
      const successor = isKilled ? await start(children) : undefined;
      await clock.advance(60_000);
      await (successor?.stop ?? stop)();

      if (origin === 'raise') expect(received[0]).toEqual(createPayment());
      expect(received).toEqual(Array.from({ length: failedAttempts.length + 1 }, () => received[0]));
    }),
    { numRuns: 60 },
  ));

test('a resent request creates its actor with the input that was sent', async () => {
  let isBroken = true;
  const machine = createMachine({
    context: ({ input }: { input: { items: string[] } }) => ({ first: input.items.shift() }),
    on: { pay: { actions: assign(() => (isBroken ? expect.unreachable('a bug') : {})) } },
  });
  const order = defineActor({ name: 'order', machine, durable: { version: 1 } });
  const { start, settle } = createDeployment();
  const { system, stop } = await start([keyed(order)]);
  await settle(system.actor(order, 'a').request({ type: 'pay' }, { input: createPayment() }));
  isBroken = false;
  await settle(system.deadLettersOf(order).resendAll());
  expect((await settle(system.peek(order, 'a')))?.context).toEqual({ first: 'tea' });
  await stop();
});

test('the copy of an event keeps the properties that a store would drop', async () => {
  class Items extends Array<string> {}
  const tag = Symbol('tag');
  const sent = { type: 'pay', items: Items.of('tea'), match: /(?<unit>kg)/.exec('2 kg'), price: { [tag]: 'net' } };
  const book = vi.fn();
  const machine = createMachine({ on: { pay: { actions: ({ event }) => book(event) } } });
  const order = defineActor({ name: 'order', machine, durable: { version: 1 } });
  const { start, settle } = createDeployment('a local store');
  const { system, stop } = await start([singleton(order)]);
  await settle(system.actor(order).send(sent));
  await stop();
  const [{ items, match, price }] = book.mock.calls[0]!;
  expect([items instanceof Items, match.groups?.unit, price[tag]]).toEqual([true, 'kg', 'net']);
});

test('a dead letter that holds only a summary of its event is logged', async () => {
  // Only a task can produce an event that cannot be stored, because `send` refuses one.
  const src = fromPromise(async () => new URL('https://example.com'));
  const machine = createMachine({
    invoke: { id: 'link', src, onDone: { actions: () => expect.unreachable('a bug') } },
  });
  const order = defineActor({ name: 'order', machine, durable: { version: 1 }, restore: { idempotent: [] } });
  const { start, clock } = createDeployment('a local store');
  const { stop, logged } = await start([singleton(order)]);
  await clock.advance(60_000);
  await stop();
  expect(logged('event_not_stored')).toMatchObject([{ fields: { event: 'xstate.done.actor.link' } }]);
});
