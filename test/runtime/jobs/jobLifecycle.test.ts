/** The order of an actor's calls for one job. `../durable/lives.test.ts` compares generated sequences with a model. */
import { describe, expect, test } from 'vitest';
import { type AnyEventObject, setup } from 'xstate';
import { action, defineActor, defineJob, jobs, keyed, type Pool, singleton, task } from '../../../index.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../support/durable/deployment.ts';

const latenessMaxMs = 500;

interface Call {
  readonly type: string;
  readonly id: string;
  readonly delayMs?: number;
}

const ignoreEndedId = (error: { code?: string }): void => {
  if (error.code !== 'JOB_ID_ENDED') throw error;
};

const deploy = async (kind: StorageKind, sender: string) => {
  const { start, settle, clock } = createDeployment(kind);
  const runs: { id: string; atMs: number }[] = [];
  const mail = defineJob({ name: 'mail', run: (id: string) => void runs.push({ id, atMs: clock.elapsed() }) });
  const perform = (pool: Pool<string, undefined>, { type, id, delayMs = 0 }: Call): Promise<unknown> =>
    type === 'submit' ? pool.submit(id, { id, delayMs }).catch(ignoreEndedId) : pool[type as 'cancel'](id);
  const results: unknown[] = [];
  const note = (values: unknown[]) => void results.push(...values);
  const throwIfAsked = ({ event }: { event: AnyEventObject }) => {
    if (event.fails) throw new Error('bug');
  };
  const order = defineActor({
    name: 'order',
    durable: { version: 1 },
    restore: { idempotent: [] },
    machine: setup({
      actions: { call: action<Call[]>() },
      actors: { callAndWait: task<unknown, Call[]>() },
    }).createMachine({
      initial: 'idle',
      on: {
        act: { actions: [{ type: 'call', params: ({ event }) => event.calls }, throwIfAsked] },
        work: { target: '.working', actions: { type: 'call', params: ({ event }) => event.calls } },
      },
      states: {
        idle: {},
        working: { invoke: { src: 'callAndWait', input: ({ event }) => event.taskCalls, onDone: 'idle' } },
      },
    }),
    effects: (world) => {
      const performAll = (calls: Call[]) =>
        Promise.all(calls.map((step) => perform(world.pool(mail), step))).then(note);
      return { call: (calls) => void performAll(calls), callAndWait: performAll };
    },
  });
  const children = [
    sender === 'singleton' ? singleton(order) : keyed(order),
    jobs(mail, { isolation: 'inline', keepMs: 86_400_000 }),
  ];
  const { system } = await start(children);
  const ref = sender === 'singleton' ? system.actor(order) : system.actor(order, 'a');
  return {
    clock,
    runs,
    results,
    system,
    settle,
    pool: system.pool(mail),
    call: (step: Call) => settle(perform(system.pool(mail), step)),
    // Sending the event of a handler that fails rejects.
    send: (event: AnyEventObject) =>
      settle<unknown>(event.fails ? Promise.allSettled([ref.send(event)]) : ref.send(event)),
  };
};

const setups = storageKinds.flatMap((kind) => ['keyed actor', 'singleton'].map((sender) => [sender, kind] as const));

describe.each(setups)('with a %s on %s', (sender, kind) => {
  const open = () => deploy(kind, sender);

  const submitA = { type: 'submit', id: 'a', delayMs: 2_000 };

  test('a job that is forgotten and submitted again runs at its new time', async () => {
    const { clock, runs, call } = await open();
    await call({ ...submitA, delayMs: 3_600_000 });
    for (const count of [1, 2]) {
      await call({ type: 'forget', id: 'a' });
      await call(submitA);
      await clock.advance(2_000 + latenessMaxMs);
      expect(runs).toHaveLength(count);
    }
  });

  test('an action learns whether its cancellation had an effect, and one without is no failure', async () => {
    const { clock, runs, results, send, system } = await open();
    const cancelA = { type: 'cancel', id: 'a' };
    await send({ type: 'act', calls: [cancelA, submitA, cancelA, cancelA] });
    await clock.advance(3_000);
    expect([results, runs, system.deadLetters().letters]).toEqual([[false, { state: 'waiting' }, true, false], [], []]);
  });

  test("an action's cancellation waits for a submission that is under way", async () => {
    const { clock, runs, pool, send } = await open();
    await send({ type: 'act', calls: [] });
    const submission = pool.submit('a', { id: 'a', delayMs: 2_000 });
    await send({ type: 'act', calls: [{ type: 'cancel', id: 'a' }] });
    await clock.advance(3_000);
    await submission;
    expect(runs).toEqual([]);
  });

  test.each([
    ['cancel', true],
    ['forget', true],
    ['statusOf', expect.objectContaining({ state: 'waiting' })],
    ['resultOf', undefined],
  ])("a task's %s does not overtake the submission by an action", async (type, result) => {
    const { clock, results, send } = await open();
    await send({ type: 'work', calls: [submitA], taskCalls: [{ type, id: 'a' }] });
    await clock.advance(3_000);
    expect(results).toEqual([{ state: 'waiting' }, result]);
  });

  test('a deletion that is waiting for the outbox ends with its actor', async () => {
    const { clock, runs, call, send, settle, system } = await open();
    await call({ ...submitA, delayMs: 60_000 });
    await settle(system.terminateChild('mail'));
    await send({ type: 'work', calls: [submitA], taskCalls: [{ type: 'forget', id: 'a' }] });
    await settle(system.terminateChild('order'));
    await settle(system.restartChild('mail'));
    await clock.advance(61_000);
    expect(runs).toHaveLength(1);
  });

  test('the calls of a handler that fails never settle', async () => {
    const { clock, results, send } = await open();
    await send({ type: 'act', calls: [submitA, { type: 'statusOf', id: 'a' }], fails: true });
    await clock.advance(3_000);
    expect(results).toEqual([]);
  });
});
