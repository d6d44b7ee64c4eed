/**
 * Submits, cancels and forgets a few job ids in any order, from outside and from an actor's actions, and compares the runs
 * with a model. Nothing reads a job in between, because a read would wake one that has missed its time.
 */
import fc from 'fast-check';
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

interface ModelJob {
  readonly id: string;
  readonly dueMs: number;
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
  const { system, stop } = await start(children);
  const ref = sender === 'singleton' ? system.actor(order) : system.actor(order, 'a');
  return {
    clock,
    runs,
    results,
    system,
    stop,
    settle,
    pool: system.pool(mail),
    call: (step: Call) => settle(perform(system.pool(mail), step)),
    // Sending the event of a handler that fails rejects.
    send: (event: AnyEventObject) =>
      settle<unknown>(event.fails ? Promise.allSettled([ref.send(event)]) : ref.send(event)),
  };
};

const id = fc.constantFrom('a', 'b');
const submit = fc.record({ type: fc.constant('submit'), id, delayMs: fc.constantFrom(2_000, 20_000, 400_000) });
const cancel = fc.record({ type: fc.constant('cancel'), id });
const forget = fc.record({ type: fc.constant('forget'), id });
const steps = fc.array(
  fc.oneof(
    submit,
    cancel,
    forget,
    fc.record({ type: fc.constant('wait'), ms: fc.constantFrom(100, 3_000, 30_000) }),
    fc.record({
      type: fc.constant('act'),
      calls: fc.array(fc.oneof(submit, cancel), { minLength: 1, maxLength: 4 }),
      fails: fc.boolean(),
    }),
  ),
  { minLength: 6, maxLength: 14 },
);

const setups = storageKinds.flatMap((kind) => ['keyed actor', 'singleton'].map((sender) => [sender, kind] as const));

describe.each(setups)('with a %s on %s', (sender, kind) => {
  const open = () => deploy(kind, sender);

  test('each job runs at its time, unless it was cancelled or forgotten', { tags: 'slow' }, async () => {
    const property = fc.asyncProperty(steps, async (steps) => {
      const { clock, runs, call, send, stop } = await open();
      const model = new Map<string, ModelJob>();
      const expected = new Set<ModelJob>();
      const apply = ({ type, id, delayMs = 0 }: Call) => {
        const job = model.get(id);
        if (type === 'submit' && job === undefined) {
          const newJob = { id, dueMs: clock.elapsed() + delayMs };
          model.set(id, newJob);
          expected.add(newJob);
        }
        if (type !== 'submit' && job !== undefined && job.dueMs > clock.elapsed()) expected.delete(job);
        if (type === 'forget') model.delete(id);
      };
      for (const step of steps) {
        // A call that races with a due time has two correct results.
        while ([...expected].some(({ dueMs }) => Math.abs(dueMs - clock.elapsed()) < latenessMaxMs))
          await clock.advance(latenessMaxMs);
        if (step.type === 'wait') await clock.advance(step.ms);
        else if (step.type === 'act') {
          if (!step.fails) step.calls.forEach(apply);
          await send(step);
          await clock.advance(200);
        } else {
          apply(step);
          await call(step);
        }
      }
      await clock.advance(401_000);
      for (const id of ['a', 'b']) {
        const dueTimes = [...expected].filter((job) => job.id === id).map(({ dueMs }) => dueMs);
        const lateness = runs
          .filter((run) => run.id === id)
          .map(({ atMs }, index) => atMs - (dueTimes[index] ?? Number.NaN));
        expect(lateness.map((ms) => ms > -1 && ms < latenessMaxMs)).toEqual(dueTimes.map(() => true));
      }
      await stop();
    });
    await fc.assert(property, { numRuns: 30 });
  });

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
