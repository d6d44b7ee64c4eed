/** Two keys never share a mutable initial context. */

import { expect, test } from 'vitest';
import {
  type AnyEventObject,
  type AnyStateMachine,
  assign,
  createMachine,
  enqueueActions,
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

type Team = { context: { roles: { members: string[] }[] } };
const teamWith = (config: object): AnyStateMachine => createMachine({ context: { roles: [] }, ...config });

test.each<[string, (addRole: (args: Team) => void, join: (args: Team) => void) => object]>([
  ['an action', (addRole, join) => ({ on: { go: { actions: [addRole, join] } } })],
  ['an entry action', (addRole, join) => ({ entry: addRole, on: { go: { actions: join } } })],
  ['`enqueueActions`', (addRole, join) => ({ on: { go: { actions: [enqueueActions(addRole), join] } } })],
  [
    'an `assign` function',
    (addRole, join) => ({ on: { go: { actions: [assign((args) => ({ count: addRole(args as never) })), join] } } }),
  ],
  [
    'a field of `assign`',
    (addRole, join) => {
      const roles = (args: Team) => {
        addRole(args);
        return [...args.context.roles];
      };
      return { on: { go: { actions: [assign({ roles } as never), join] } } };
    },
  ],
  ["a child's action", (addRole, join) => ({ invoke: { src: teamWith({ entry: [addRole, join] }) }, on: { go: {} } })],
])('a constant that %s puts into the context in place is copied before the next action', async (_, createConfig) => {
  const role = { members: [] };
  const sizes: unknown[] = [];
  const machine = teamWith(
    createConfig(
      ({ context }) => void context.roles.push(role),
      ({ context }) => void sizes.push(context.roles[0]?.members.push('lead')),
    ),
  );
  const team = defineActor({ name: 'team', machine, durable: { version: 1 } });
  const { start, settle } = createDeployment('a local store');
  const { system } = await start([keyed(team)]);
  for (const key of ['red', 'blue']) await settle(system.actor(team, key).send({ type: 'go' }));
  expect([sizes, role]).toEqual([[1, 1], { members: [] }]);
});

test('a change that `errors` makes in place does not outlast the refusal', async () => {
  const machine = teamWith({ on: { go: {}, leave: { guard: () => false } } });
  const leave = ({ context }: Team) => ({ code: 'NO', message: String(context.roles.push({ members: [] })) });
  const team = defineActor({ name: 'team', machine, durable: { version: 1 }, errors: { leave } });
  const { start, settle } = createDeployment('a local store');
  const { system } = await start([keyed(team)]);
  const ref = system.actor(team, 'red');
  await settle(ref.send({ type: 'go' }));
  expect(await settle(ref.request({ type: 'leave' }))).toMatchObject({ error: { code: 'NO' } });
  expect((await settle(ref.snapshot())).context).toEqual({ roles: [] });
});
