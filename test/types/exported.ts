/**
 * Exports everything that an application would, without type annotations. declarations.integration.test.ts compiles this
 * file against an installed copy of the package, where each inferred type must have a public name.
 */
import { assign, setup } from 'xstate';
import { z } from 'zod';
import * as isochron from '../../index.ts';

export const payment = setup({ actors: { pay: isochron.task<string, number>() } }).createMachine({});

export const machine = setup({
  types: { context: {} as { total: number }, events: {} as { type: 'add'; amount: number } | { type: 'remind' } },
  actors: { pay: isochron.task<string, number>(), watch: isochron.activity(), payment },
  actions: { note: isochron.action<string>() },
}).createMachine({
  context: { total: 0 },
  on: { add: { actions: assign({ total: ({ context, event }) => context.total + event.amount }) }, remind: {} },
});

export const build = isochron.defineJob({ name: 'build', module: import.meta.url, run: (size: number) => `${size}` });
export const price = isochron.defineVerb('price', { request: z.string(), reply: z.number() });
export const total = isochron.fact<number>('total');
export const onTotal = isochron.hears(total, (amount) => ({ type: 'add', amount }));

export const order = isochron.defineActor({
  name: 'order',
  machine,
  durable: { version: 1 },
  restore: { idempotent: [] },
  every: { remind: '0 7 * * *' },
  replies: { add: ({ context }) => context.total },
  errors: { add: () => ({ code: 'FULL' }) },
  effects: ({ pool }) => ({ pay: (size) => pool(build).run(size), watch: () => {}, note: () => {} }),
});
export const copy = { ...order, name: 'north' };

export const children = [isochron.keyed(order), isochron.jobs(build), isochron.singleton(copy), isochron.actor(copy)];
export const tree = isochron.defineSupervisor({ name: 'shop', strategy: 'one_for_one', children });
export const log = isochron.createLog({ node: 'shop', clock: isochron.createClock() });
export const system = await isochron.createSystem({ tree });
export const ref = system.actor(order, 'a');
export const outcome = await ref.request({ type: 'add', amount: 1 });
export const snapshot = await ref.snapshot();
export const check = await isochron.checkStore([order], 'shop.db');
