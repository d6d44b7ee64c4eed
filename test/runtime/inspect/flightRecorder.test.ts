/** The flight recorder, as operators see it through `actor.history`. */
import { expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import { actor, defineActor, type HistoryStep } from '../../../index.ts';
import { FlightRecorder, recordedStepsMax } from '../../../runtime/inspect/flightRecorder.ts';
import { startSystem } from '../../support/runtime/counter.ts';
import { atOnce } from '../../support/web/programs.ts';

const id = 'node-1/lamp';
const machine = setup({
  types: { context: {} as { note: unknown } },
  actions: { store: assign({ note: ({ event }) => event.note }) },
}).createMachine({
  context: { note: null },
  initial: 'off',
  on: {
    ping: {},
    crash: {
      actions: () => {
        throw new Error('cannot reach nats://alice:hunter2@example.com');
      },
    },
  },
  states: {
    off: { on: { flip: { target: 'on', actions: 'store' } } },
    on: { on: { flip: { target: 'off', actions: 'store' } } },
  },
});

const start = async () => {
  const running = await startSystem([actor(defineActor({ name: 'lamp', machine }), { backoff: atOnce })]);
  const send = async (type: string, note?: unknown) => {
    await running.system.send(id, { type, note });
    await running.clock.settle();
  };
  const history = async (range = {}) =>
    ((await running.ask('actor.history', { id, ...range })) as { steps: HistoryStep[] }).steps;
  return { ...running, send, history };
};

test('records state changes with their events and contexts while the actor is not being watched', async () => {
  const { send, history } = await start();
  await send('flip', 'first');
  await send('ping');
  await send('flip', 'second');
  expect(await history()).toMatchObject([
    { type: '@xstate.actor', number: 1, snapshot: { value: 'off', context: { note: null } } },
    { number: 2, event: { type: 'flip', note: 'first' }, snapshot: { value: 'on', context: { note: 'first' } } },
    { number: 3, event: { type: 'flip', note: 'second' }, snapshot: { value: 'off', context: { note: 'second' } } },
  ]);
});

test('keeps the most recent steps, and pages through them', async () => {
  const { send, history } = await start();
  for (let i = 0; i < recordedStepsMax + 9; i++) await send('flip');
  const numbers = async (range = {}) => (await history(range)).map(({ number }) => number);
  expect(await numbers()).toEqual([1, ...Array.from({ length: recordedStepsMax }, (_, i) => i + 11)]);
  expect(await numbers({ before: 20, limit: 2 })).toEqual([18, 19]);
});

test('routine state changes do not push an incident out of the history', async () => {
  const { send, history } = await start();
  await send('flip');
  await send('crash');
  for (let i = 0; i < 10 * recordedStepsMax; i++) await send('flip');
  const steps = await history();
  expect(steps).toHaveLength(recordedStepsMax + 3);
  expect(steps[1]).toMatchObject({ number: 3, event: { type: 'crash' }, snapshot: { status: 'error' } });
});

test('stays bounded when no transition repeats', () => {
  const recorder = new FlightRecorder();
  for (let i = 0; i < 1_000; i++) recorder.add({ atMs: i, type: `event-${i}`, state: 'on', value: 'on' });
  expect(recorder.history().map(({ number }) => number)).toEqual(Array.from({ length: 75 }, (_, i) => i + 926));
});

test('omits payloads during a burst, and copies them again afterwards', async () => {
  const { send, history, clock } = await start();
  for (let i = 0; i < 2 * recordedStepsMax; i++) await send('flip', i);
  expect((await history()).at(-1)).toMatchObject({ event: { type: 'flip', cut: true }, snapshot: { cut: true } });
  await clock.advance(1_000);
  await send('flip', 'later');
  expect((await history()).at(-1)?.snapshot.context).toEqual({ note: 'later' });
});

test('truncates large events, omits large contexts, and is not affected by later mutations', async () => {
  const { send, history } = await start();
  const note = { text: 'before' };
  await send('flip', note);
  note.text = 'after';
  await send('flip', 'x'.repeat(1_000_000));
  const steps = await history();
  expect(steps[1]?.snapshot.context).toEqual({ note: { text: 'before' } });
  expect(steps[2]).toMatchObject({ event: { type: 'flip', cut: true }, snapshot: { value: 'off', cut: true } });
  expect(JSON.stringify(steps).length).toBeLessThan(3_000);
});

test('keeps the steps before a crash, and redacts credentials in events, contexts and errors', async () => {
  const { send, history } = await start();
  await send('flip', 'nats://alice:hunter2@example.com');
  await send('crash');
  const steps = await history();
  expect(steps.map(({ event, snapshot }) => [event?.type, snapshot.value, snapshot.status])).toEqual([
    [undefined, 'off', 'active'],
    ['flip', 'on', 'active'],
    ['crash', 'on', 'error'],
    [undefined, 'off', 'active'],
  ]);
  expect(steps[2]?.snapshot.error).toContain('cannot reach');
  expect(JSON.stringify(steps)).not.toContain('hunter2');
});

test('names who requested a kill, until the actor exits for another reason', async () => {
  const { ask, clock, history, send, tree } = await start();
  await ask('supervisor.kill', { id, by: 'alice' });
  await clock.settle();
  expect((await history())[1]?.snapshot.error).toBe('killed manually by alice');
  expect((await tree()).children[0]).toMatchObject({ status: 'running', killedBy: 'alice' });
  await send('crash');
  expect((await tree()).children[0]).not.toHaveProperty('killedBy');
});

test('serves the history and the statechart of a stopped actor', async () => {
  const { ask, clock, history, send } = await start();
  await send('flip');
  await ask('supervisor.stop', { id });
  await clock.settle();
  expect((await history()).at(-1)?.snapshot).toMatchObject({ value: 'on', status: 'stopped' });
  expect(await ask('actor.definition', { id })).toMatchObject({ actor: 'lamp', definition: { initial: 'off' } });
});
