/** Tests request handlers that send an event to the machine and reply from a later state. */
import { expect, test } from 'vitest';
import { type AnyStateMachine, assign, setup } from 'xstate';
import {
  type ActorDefinition,
  actor,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineSupervisor,
  type IsochronError,
  task,
} from '../../../../index.ts';

const machine = setup({
  types: {
    context: {} as { readonly asked: number; readonly valid: boolean | null },
    events: {} as { type: 'check'; epoch: number } | { type: 'break' },
  },
  actors: { check: task<boolean, number>() },
  actions: {
    fail: () => {
      throw new Error('boom');
    },
    know: assign((_, valid: boolean) => ({ valid })),
    ask: assign((_, asked: number) => ({ asked, valid: null })),
  },
}).createMachine({
  context: { asked: 0, valid: null },
  initial: 'idle',
  on: { break: { actions: 'fail' } },
  states: {
    idle: { on: { check: { target: 'checking', actions: { type: 'ask', params: ({ event }) => event.epoch } } } },
    checking: {
      invoke: {
        src: 'check',
        input: ({ context }) => context.asked,
        onDone: { target: 'idle', actions: { type: 'know', params: ({ event }) => event.output } },
        onError: 'idle',
      },
    },
  },
});

/** Starts an actor that takes `takesMs` to check an epoch. Even epochs are valid, and epoch 13 throws. */
const start = (takesMs: number) => {
  const oracle = defineActor({
    name: 'oracle',
    machine,
    input: () => undefined,
    effects: ({ clock }) => ({
      check: (epoch) => new Promise((resolve) => void clock.after(takesMs, () => resolve(epoch % 2 === 0))),
    }),
    answers: () => ({
      'log.read': {
        event: ({ payload }) => ({ type: 'check', epoch: (payload as { from: number }).from }),
        reply: ({ context }) => {
          if (context.asked === 13) throw new Error('not that one');
          return context.valid === null ? undefined : { valid: context.valid };
        },
        withinMs: 500,
      },
    }),
  });
  return startWith(oracle);
};

const startWith = async <M extends AnyStateMachine>(oracle: ActorDefinition<M>) => {
  const virtual = createVirtualWorld();
  const backoff = { minMs: 0, maxMs: 0, jitter: 0, resetAfterMs: 1_000 };
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [actor(oracle, { backoff })] });
  const system = await createSystem({ tree, world: virtual.world, attributeErrors: false });
  const { clock, hub } = virtual;
  const about = { cluster: 'local', node: 'asker', role: 'validator', clock, random: virtual.world.random } as const;
  const asker = hub.connect(about);
  const ask = (epoch: number) =>
    asker.ask('node-1', 'log.read', { from: epoch }).catch(({ code }: IsochronError) => ({ code }));
  return { ...virtual, system, oracle, ask };
};

test('the caller receives the reply from the first state that provides one', async () => {
  const { ask, clock } = await start(100);
  const reply = ask(4);
  await clock.advance(100);
  await clock.settle();
  expect(await reply).toEqual({ valid: true });
});

test('the caller gets a timeout if no state replies in time, and nothing leaks', async () => {
  const { ask, clock, system, pending } = await start(10_000);
  const reply = ask(4);
  await clock.advance(500);
  await clock.settle();
  expect(await reply).toEqual({ code: 'DEADLINE_EXCEEDED' });
  const stopping = system.stop();
  await clock.advance(10_000);
  expect(await stopping).toEqual({ type: 'shutdown' });
  expect(pending()).toBe(0);
});

test('the caller gets an error immediately if the actor crashes first', async () => {
  const { ask, clock, system, oracle } = await start(100);
  const reply = ask(4);
  await clock.settle();
  system.actor(oracle).send({ type: 'break' });
  await clock.settle();
  expect(await reply).toEqual({ code: 'UNIT_STATE' });
});

test('a reply function that throws produces an error reply without crashing the actor', async () => {
  const { ask, clock, system } = await start(0);
  const reply = ask(13);
  await clock.advance(1);
  expect(await reply).toEqual({ code: 'INTERNAL' });
  expect(system.whichChildren()).toMatchObject([{ status: 'running', incarnation: 1 }]);
});

test('no reply is sent from a state that could not be stored', async () => {
  const forgetful = setup({ types: { context: {} as { valid?: boolean; how?: () => void } } }).createMachine({
    context: {},
    on: { check: { actions: assign({ valid: true, how: () => () => undefined }) } },
  });
  const oracle = defineActor({
    name: 'oracle',
    machine: forgetful,
    durable: { version: 1 },
    answers: () => ({
      'log.read': {
        event: () => ({ type: 'check' }),
        reply: ({ context: { valid } }) => (valid === undefined ? undefined : { valid }),
        withinMs: 500,
      },
    }),
  });
  const { ask, clock } = await startWith(oracle);
  const reply = ask(4);
  await clock.settle();
  expect(await reply).toEqual({ code: 'UNIT_STATE' });
});
