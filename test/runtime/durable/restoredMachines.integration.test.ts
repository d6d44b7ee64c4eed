/** Unchanged XState machines move between processes on a real nats-server. The tests in state/ cover the details. */
// @module-tag slow
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import {
  type AnyStateMachine,
  assign,
  createMachine,
  fromCallback,
  fromPromise,
  sendParent,
  sendTo,
  setup,
} from 'xstate';
import { type ChildDefinition, createSystem, defineActor, defineSupervisor, keyed, singleton } from '../../../index.ts';
import { testWorld } from '../../support/runtime/runtime.ts';
import { type PlainServer, startJetStream } from '../../support/servers/jetStreamServer.ts';
import { sharedDirectory } from '../../support/temporary.ts';

const folder = sharedDirectory();
let server: PlainServer;
beforeAll(async () => {
  server = await startJetStream(folder);
});
afterAll(() => server.down());

const open = async (name: string, child: ChildDefinition) => {
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [child] });
  const system = await createSystem({
    name,
    namespace: '',
    tree,
    nats: { servers: server.url },
    log: testWorld().world.log,
  });
  onTestFinished(async () => void (await system.stop()));
  return system;
};
const longTimeout = { withinMs: 120_000 };

/** It keeps a ticker and a spawned tally, invokes a two-step child machine, survives a rejection, and ends with an output. */
const workflow = (steps: string[]): AnyStateMachine => {
  const step = (name: string, result: () => Promise<unknown>) =>
    fromPromise(() => {
      steps.push(name);
      return result();
    });
  const isFirstShipment = (): boolean => steps.filter((name) => name === 'ship').length === 1;
  const ship = step('ship', async () => isFirstShipment() && new Promise(() => {}));
  const checkout = createMachine({
    initial: 'charging',
    states: {
      charging: { invoke: { src: step('charge', async () => {}), onDone: 'shipping' } },
      shipping: {
        entry: sendParent({ type: 'charged' }),
        invoke: { src: 'ship', onDone: 'done' },
      },
      done: { type: 'final' },
    },
  }).provide({ actors: { ship } });
  const tally = createMachine({
    context: { n: 0 },
    on: { count: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
  });
  return setup({ actors: { checkout, tally, ticker: fromCallback(() => {}) } }).createMachine({
    context: ({ spawn }) => ({ tally: spawn('tally', { systemId: 'tally' }) }),
    invoke: { src: 'ticker' },
    entry: sendTo(({ context }) => context.tally, { type: 'count' }),
    initial: 'open',
    on: {
      charged: {
        actions: [assign({ isCharged: true }), sendTo(({ system }) => system.get('tally'), { type: 'count' })],
      },
    },
    states: {
      open: { on: { buy: { target: 'busy', actions: assign({ at: ({ event }) => event.at }) } } },
      busy: { invoke: { src: 'checkout', onDone: 'mailing' } },
      mailing: {
        invoke: { src: step('mail', () => Promise.reject(new Error('no such address'))) },
        on: { skip: 'closed' },
      },
      closed: { type: 'final' },
    },
    output: ({ context }) => ({ at: context.at, counted: context.tally.getSnapshot().context.n }),
  });
};

test.each(['keyed', 'singleton'] as const)(
  'a %s workflow continues in another process and stays finished',
  async (kind) => {
    const steps: string[] = [];
    const order = defineActor({
      name: `order-${kind}`,
      machine: workflow(steps),
      durable: { version: 1 },
      restore: { idempotent: ['ship'] },
    });
    // The first shipment never finishes, so the stop waits for all of this time.
    const shutdown = 1_000;
    const child = kind === 'keyed' ? keyed(order, { shutdown }) : singleton(order, { restart: 'transient', shutdown });
    const key = kind === 'keyed' ? 'A' : undefined;
    const first = await open('one', child);
    await first.actor(order, key).send({ type: 'buy', at: new Date(5) });
    await first.actor(order, key).waitFor(({ context }) => context.isCharged, longTimeout);
    await first.stop();

    const second = await open('two', child);
    await expect
      .poll(() => second.deadLetters().letters)
      .toMatchObject([{ event: { error: 'Error: no such address' } }]);
    expect(await second.actor(order, key).send({ type: 'skip' })).toBe(true);
    await second.actor(order, key).waitFor(({ status }) => status === 'done', longTimeout);
    await second.stop();

    const third = await open('three', child);
    const { output } = await third.actor(order, key).waitFor(({ status }) => status === 'done', longTimeout);
    expect([output, steps]).toEqual([{ at: new Date(5), counted: 2 }, ['charge', 'ship', 'ship', 'mail']]);
  },
);

test('concurrent callers of ask in two processes each get their own ticket', async () => {
  const desk = defineActor({
    name: 'desk',
    machine: createMachine({
      context: { ticket: 0 },
      on: { next: { actions: assign({ ticket: ({ context }) => context.ticket + 1 }) } },
    }),
    durable: { version: 1 },
  });
  const systems = [await open('one', keyed(desk)), await open('two', keyed(desk, { runsHere: false }))];
  const draws = systems.flatMap((system) =>
    Array.from({ length: 10 }, () =>
      system.actor(desk, 'A').ask({ type: 'next' }, ({ context }) => context.ticket, longTimeout),
    ),
  );
  expect((await Promise.all(draws)).sort((a, b) => a - b)).toEqual(Array.from({ length: 20 }, (_, index) => index + 1));
});
