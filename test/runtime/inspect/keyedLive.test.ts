/** A watched keyed actor publishes each committed event under its own name. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { assign, createMachine, fromPromise } from 'xstate';
import { createSystem, defineActor, defineSupervisor, keyed } from '../../../index.ts';
import { Instance } from '../../../runtime/core/instance/instance.ts';
import { generateTest } from '../../../visualizer/webUi/actor/timeline/generateTest.ts';
import type { InspectionEnvelope } from '../../../visualizer/webUi/source.ts';
import { testWorld } from '../../support/runtime/runtime.ts';
import { runExportedTest } from '../../support/web/exportedTests.ts';
import { stepsOf } from '../../support/web/steps.ts';

const machine = createMachine(
  {
    id: 'meter',
    context: { days: new Set<Date>() },
    initial: 'idle',
    states: {
      idle: { on: { bill: 'waiting' } },
      waiting: { after: { 500: 'billing' } },
      billing: { invoke: { id: 'charge', src: 'charge', onDone: 'billed' } },
      billed: { type: 'final' },
    },
    on: {
      read: {
        actions: assign({ days: ({ context, event }) => new Set([...context.days, new Date(event.at.getTime())]) }),
      },
    },
  },
  { actors: { charge: fromPromise(async () => 1) } },
);
const meter = defineActor({ name: 'meter', machine, durable: { version: 1 }, restore: { idempotent: ['charge'] } });

const start = async (options?: Parameters<typeof keyed>[1]) => {
  const running = testWorld();
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [keyed(meter, options)] });
  const system = await createSystem({ tree, world: running.world, attributeErrors: false });
  const envelopes: InspectionEnvelope[] = [];
  running.operator.watch('node-1', '*', (_, envelope) => void envelopes.push(JSON.parse(JSON.stringify(envelope))));
  /** Sends the event to all these keys at once. */
  const send = async (event: object, keys = ['a']) => {
    const sent = Promise.all(keys.map((key) => system.actor(meter, key).send(event as never)));
    await Promise.allSettled([sent, running.clock.settle()]);
    await sent;
    await running.clock.settle();
  };
  const watch = () => running.ask('live.watch', { actor: 'meter', key: 'a', ttlMs: 5_000 });
  const events = () => envelopes.flatMap(({ type, event }) => (type === '@xstate.snapshot' && event) || []);
  const exportTest = async (steps: readonly InspectionEnvelope[]): Promise<string> => {
    const reply = await running.ask('actor.definition', { id: 'node-1/meter' });
    const { definition, replay } = reply as { definition: object; replay: unknown };
    return generateTest('meter', { definition: { ...definition, replay } }, stepsOf(...steps));
  };
  return { ...running, system, envelopes, send, watch, events, exportTest };
};
const read = { type: 'read', at: new Date(7) };

test('events, timers and task results have their names, and can be exported as a test', async () => {
  const { clock, envelopes, events, exportTest, send, watch } = await start();
  await send(read);
  await send({ type: 'bill' });
  await watch();
  await send(read, ['a', 'a', 'other']);
  await expect(send({ type: 'read' })).rejects.toThrow('crashed');
  await clock.advance(2_000);
  const types = ['read', 'read', 'read', 'xstate.after.500.meter.waiting', 'xstate.done.actor.charge'];
  // The crash changes the record, which is published with the same state. That does not end the exported series.
  expect(events().map(({ type }) => type)).toEqual(types.toSpliced(3, 0, 'stored'));
  const code = await exportTest(
    envelopes.map((envelope) =>
      envelope.event?.type === 'stored' ? { ...envelope, type: '@xstate.actor' } : envelope,
    ),
  );
  for (const type of types) expect(code).toContain(type);
  runExportedTest(code, machine);
});

test.each([{}, { historyMs: 60_000 }])('a crashed event is published in its place, with %j', async (options) => {
  const { clock, envelopes, system, send, watch } = await start(options);
  await send(read);
  await watch();
  const events = [read, { type: 'read', day: 1 }, read, { type: 'read', day: 2 }, read];
  const sent = Promise.allSettled(events.map((event) => system.actor(meter, 'a').send(event as never)));
  await clock.advance(2_000);
  await sent;
  const steps = envelopes.filter(({ type, event }) => type === '@xstate.snapshot' && event?.type === 'read');
  const success = { snapshot: { status: 'active' } };
  const snapshot = { status: 'error', value: 'idle', error: expect.stringMatching(/^error\(CRASH\).*getTime/) };
  expect(steps).toMatchObject(events.map((event) => (event === read ? success : { event, snapshot })));
});

test('a stored history can be exported as a test', async () => {
  const { ask, exportTest, send } = await start({ historyMs: 60_000 });
  for (const event of [read, read, { type: 'bill' }]) await send(event);
  const { steps } = (await ask('actor.history', { id: 'node-1/meter', key: 'a' })) as { steps: InspectionEnvelope[] };
  runExportedTest(await exportTest(steps), machine);
});

test('the event that creates the actor is published, but no payload gets past `sanitize`', async () => {
  const { envelopes, events, exportTest, send, watch } = await start({
    historyMs: 60_000,
    sanitize: (value) => ({ ...(value as object), iban: '' }),
  });
  await watch();
  await send({ type: 'bill', iban: 'DE02' });
  expect(events()).toEqual([{ type: 'bill', cut: true }]);
  await expect(send({ type: 'read', iban: 'DE02' })).rejects.toThrow('crashed');
  expect(events()).toContainEqual({ type: 'read', cut: true });
  expect(JSON.stringify(envelopes)).not.toContain('DE02');
  await send(read);
  await expect(exportTest(envelopes)).rejects.toThrow('`sanitize`');
});

test('an actor is observed only while its key is watched', async () => {
  const { clock, send, watch } = await start();
  const observe = vi.spyOn(Instance.prototype, 'observe');
  onTestFinished(() => observe.mockRestore());
  await send(read);
  await watch();
  await send(read, ['other']);
  expect(observe).not.toHaveBeenCalled();
  await send(read);
  await clock.advance(5_000);
  await send(read);
  expect(observe).toHaveBeenCalledTimes(1);
});
