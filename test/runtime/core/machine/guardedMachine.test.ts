/** Two keys never share a mutable initial context. */

import { expect, test } from 'vitest';
import {
  type AnyEventObject,
  type AnyStateMachine,
  assign,
  createMachine,
  sendParent,
  setup,
  spawnChild,
} from 'xstate';
import { actor, defineActor, keyed } from '../../../../index.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

const cartWith = (context: object, ...entry: never[]): AnyStateMachine =>
  createMachine({ context, entry: [assign(({ context }) => ({ size: context.cart.items.push('lamp') })), ...entry] });
const emptyCart = () => ({ cart: { items: [] } });
const childCart = () =>
  cartWith(emptyCart(), sendParent(({ context }) => ({ type: 'size', size: context.size })) as never);
const on = { size: { actions: assign({ size: ({ event }: { event: AnyEventObject }) => event.size }) as never } };
const spawnedCart = childCart();
const defaults = emptyCart();

test.each<[string, AnyStateMachine]>([
  ['an object', cartWith(emptyCart())],
  ['a factory that spreads shared defaults', cartWith(() => ({ ...defaults }))],
  ['a named child machine', setup({ actors: { cart: childCart() } }).createMachine({ invoke: { src: 'cart' }, on })],
  ['an inline child machine', createMachine({ invoke: { src: childCart() }, on })],
  ['the machine of a spawnChild action', createMachine({ entry: spawnChild(childCart()), on })],
  [
    'a machine that is spawned as an object',
    setup({ actors: { spawnedCart } }).createMachine({ context: ({ spawn }) => ({ cart: spawn(spawnedCart) }), on }),
  ],
])('each key gets its own copy of the context of %s', async (_, machine) => {
  const { start, settle } = createDeployment('a local store');
  const cart = defineActor({ name: 'cart', machine, durable: { version: 1 } });
  const { system } = await start([keyed(cart)]);
  for (const key of ['a', 'b']) expect((await settle(system.create(cart, key))).context.size).toBe(1);
});

test('a cache that a factory puts into an unstored field stays shared', async () => {
  const cache = new Map();
  const machine = createMachine({ context: () => ({ cache }) });
  const cached = defineActor({ name: 'cached', machine, durable: { version: 1, except: ['cache'] } });
  const { system } = await createDeployment('a local store').start([actor(cached)]);
  expect((await system.actor(cached).snapshot()).context.cache).toBe(cache);
});
