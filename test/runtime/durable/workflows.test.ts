/** What the steps of a workflow cost, and that a caller who waits for it sees only committed states. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { assign, setup } from 'xstate';
import { defineActor, defineJob, delay, fromJob, jobs, keyed, task } from '../../../index.ts';
import { createDeployment, storageKinds } from '../../support/durable/deployment.ts';

const stepMs = 100;

const machine = setup({
  types: { context: {} as { done: number[] } },
  actors: { step: task() },
  actions: { note: assign({ done: ({ context: { done } }) => [...done, done.length] }) },
}).createMachine({
  context: { done: [] },
  initial: 'new',
  states: {
    new: { on: { start: 'first' } },
    first: { invoke: { src: 'step', onDone: { target: 'second', actions: 'note' } } },
    second: { tags: 'busy', invoke: { src: 'step', onDone: { target: 'third', actions: 'note' } } },
    third: { invoke: { src: 'step', onDone: { target: 'finished', actions: 'note' } } },
    finished: { type: 'final' },
  },
});

const job = defineJob({ name: 'step', run: () => {} });
const jobFlow = defineActor({
  name: 'jobFlow',
  durable: { version: 1 },
  machine: setup({ actors: { step: fromJob(job) } }).createMachine({
    initial: 'new',
    states: {
      new: { on: { start: 'working' } },
      working: { invoke: { src: 'step', onDone: 'finished' } },
      finished: { type: 'final' },
    },
  }),
});

const flow = defineActor({
  name: 'flow',
  machine,
  durable: { version: 1 },
  restore: { idempotent: true },
  effects: (world) => ({
    step: async () => {
      await world.idempotencyKey();
      await delay(world.clock, stepMs);
    },
  }),
});

const start = { type: 'start' } as const;
const hasGetters = (view?: object) => Object.values(Object.getOwnPropertyDescriptors(view)).some(({ get }) => get);

describe.each(storageKinds)('on %s', (kind) => {
  const open = async () => {
    const deployment = createDeployment(kind);
    const { system } = await deployment.start([keyed(flow)]);
    return { ...deployment, system, actor: system.actor(flow, 'a') };
  };

  test('a request decodes only the state that it waits for', async () => {
    const { actor, settle } = await open();
    const resolveState = vi.spyOn(flow.machine, 'resolveState');
    onTestFinished(() => resolveState.mockRestore());
    const { view } = await settle(actor.request(start, { until: 'finished' }));
    expect(view).toMatchObject({ status: 'done', context: { done: [0, 1, 2] } });
    expect(resolveState.mock.calls.map(([{ value }]) => value)).toEqual(['finished']);
  });

  test('a caller that changes its view does not change the view of another caller', async () => {
    const { actor, settle } = await open();
    const waits = [1, 2].map(async () =>
      (await actor.waitFor(({ value }) => value === 'third')).context.done.splice(0),
    );
    actor.subscribe(({ context }) => context.done.push(9));
    const [{ view }, first, second] = await settle(Promise.all([actor.request(start, { until: 'third' }), ...waits]));
    expect([first, second, view?.context.done]).toEqual(Array(3).fill([0, 1]));
  });

  test('every kind of wait returns plain data that equals what a subscriber sees', async () => {
    const { actor, system, settle } = await open();
    const seen = new Map();
    system.actor(flow, 'b').subscribe((view) => seen.set(view.value, view));
    const [waited, reached, timedOut] = await settle(
      Promise.all([
        actor.waitFor(({ context, tags }) => context.done.length === 1 && tags.has('busy')),
        system.actor(flow, 'c').request(start, { until: 'third' }),
        system.actor(flow, 'd').request(start, { until: 'finished', withinMs: 1.8 * stepMs }),
        actor.send(start),
        system.actor(flow, 'b').request(start, { until: 'finished' }),
      ]),
    );
    const views = [waited, reached.view, timedOut.view];
    expect(timedOut.outcome).toBe('unknown');
    expect(views.map(hasGetters)).toEqual([false, false, false]);
    expect(views).toEqual([seen.get('second'), seen.get('third'), seen.get('second')]);
  });

  test('changing the result of a request does not change the finished actor', async () => {
    const { actor, settle } = await open();
    const { view } = await settle(actor.request(start, { until: 'finished' }));
    expect(view?.context.done.splice(0)).toHaveLength(3);
    expect((await settle(actor.snapshot())).context.done).toHaveLength(3);
  });

  test('the ids of jobs grow with time, so that they share the pages of an index', async () => {
    const { start: startProcess, settle, clock } = createDeployment(kind);
    const { system } = await startProcess([jobs(job, { keepMs: 3_600_000, isolation: 'inline' }), keyed(jobFlow)]);
    let earlierIds: string[] = [];
    for (const key of 'abcdefgh') {
      await settle(system.actor(jobFlow, key).request(start, { until: 'finished' }));
      const ids = (await settle(system.keys(job))).actors.map((actor) => actor.key).sort();
      expect(ids).toEqual([...earlierIds, expect.any(String)]);
      earlierIds = ids;
      await clock.advance(1);
    }
  });
});

test('a wait does not see a state whose commit has failed', async () => {
  const { start: startProcess, clock, settle } = createDeployment('a local store');
  const { system, store } = await startProcess([keyed(flow)]);
  const result = system.actor(flow, 'a').request(start, { until: 'second', withinMs: 5 * stepMs });
  await clock.advance(stepMs / 2);
  const putAll = vi.spyOn(store, 'putAll').mockImplementation(() => {
    throw new Error('the disk has failed');
  });
  const { outcome, view } = await settle(result);
  expect([outcome, view?.value, putAll.mock.calls.length > 0]).toEqual(['unknown', 'first', true]);
});

test('the steps of a workflow share one write of its due time, also after its key is used again', async () => {
  const { start: startProcess, settle } = createDeployment('a local store');
  const { system, store } = await startProcess([keyed(flow)]);
  const putAll = vi.spyOn(store, 'putAll');
  const countWrites = () => putAll.mock.calls.filter(([entries]) => entries['keyed-due.flow.a'] === 0).length;
  for (const run of [1, 2]) {
    await settle(
      system
        .actor(flow, 'a')
        .request(start, { until: 'third' })
        .then(() => {
          expect([countWrites(), store.get('keyed-due.flow.a')]).toEqual([run, 0]);
          return system.forget(flow, 'a');
        }),
    );
  }
});
