/** What an operator sees of waiting work, from any process, and how they end it. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { fromPromise, setup } from 'xstate';
import { askVerb } from '../../../../bus/askVerb.ts';
import {
  type AnyDefinition,
  actor,
  type ChildDefinition,
  defineActor,
  defineJob,
  jobs,
  keyed,
  singleton,
  task,
} from '../../../../index.ts';
import { problemsOf } from '../../../../protocol/supervisor/problems.ts';
import type { Verb, VerbRequest } from '../../../../protocol/verbs.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../support/durable/deployment.ts';
import { connectOperator } from '../../../support/runtime/operator.ts';

const hourMs = 3_600_000;
const backoff = { minMs: hourMs, maxMs: hourMs };
const hang = () => new Promise<never>(() => {});

/** On a broker, the operator asks a process that does not own the work. */
const deploy = async (storage: StorageKind, childOf: (runsHere: boolean) => ChildDefinition) => {
  const { start, settle, clock, server } = createDeployment(storage);
  server.shardCount = 2;
  const other = storage === 'a broker' ? await start([childOf(true)], { name: 'two' }) : undefined;
  await clock.advance(1_000);
  const process = await start([childOf(other === undefined)]);
  const bus = connectOperator(process.hub, clock);
  const ask = <V extends Verb>(verb: V, request: VerbRequest<V>) => settle(askVerb(bus, 'one', verb, request));
  return { system: process.system, owner: other ?? process, ask, settle, clock };
};

describe('jobs', () => {
  const run = (kind: string) => (kind === 'hangs' ? hang() : kind === 'throws' && Promise.reject(new Error('closed')));
  const mail = defineJob({ name: 'mail', retries: 1, retriesErrors: true, run });
  const poolOf = (runsHere: boolean) =>
    jobs(mail, { workers: 1, isolation: 'inline', keepMs: hourMs, backoff, runsHere });
  const id = 'one/mail';

  /** A number cancels the job of that step. */
  const checkJobs = async (storage: StorageKind, steps: readonly (string | number)[]): Promise<void> => {
    const { system, ask, settle, clock } = await deploy(storage, poolOf);
    const pool = system.pool(mail);
    let unfinished: readonly string[] = [];
    for (const [index, step] of steps.entries()) {
      if (typeof step === 'string')
        await settle(pool.submit(step, { id: `job ${index}`, delayMs: step === 'delayed' ? hourMs : 0 }));
      else if (unfinished.includes(`job ${step}`))
        await ask('actor.send', { id, key: `job ${step}`, event: { type: 'cancel' } });
      await clock.advance(2_000);
      unfinished = (await ask('actor.keys', { id, state: 'working' })).keys;
      expect(unfinished).not.toContain(`job ${step}`);
      const { actors = [], jobStates = {} } = await ask('actor.keys', { id, details: true, work: true });
      expect(jobStates.waiting === undefined || jobStates.running === 1).toBe(true);
      for (const { key, work } of actors) {
        const status = await settle(pool.statusOf(key));
        const delayState = 'lastError' in status ? 'retrying' : 'delayed';
        const state = 'dueMs' in status ? delayState : status.state;
        expect(work).toMatchObject([
          { state, ...(state === 'retrying' && { failedAttempts: 1, lastError: 'closed' }) },
        ]);
        expect((await ask('actor.snapshot', { id, key })).pending?.work).toEqual(work);
        const { keys } = await ask('actor.keys', { id, state });
        expect([keys.includes(key), keys.length]).toEqual([true, jobStates[state]]);
      }
    }
  };

  test('cancelling the job that blocks a pool lets the next one run', () =>
    checkJobs('a local store', ['throws', 'delayed', 'hangs', 'works', 2]));

  test('lists, filters, counts and snapshots agree with statusOf', { tags: 'slow' }, () => {
    const steps = fc.array(fc.oneof(fc.constantFrom('works', 'hangs', 'throws', 'delayed'), fc.nat(3)), {
      minLength: 4,
    });
    return fc.assert(fc.asyncProperty(fc.constantFrom(...storageKinds), steps, checkJobs), { numRuns: 30 });
  });

  test('a job whose process has died is not shown as running', async () => {
    const { system, owner, ask, settle } = await deploy('a broker', poolOf);
    await settle(system.pool(mail).submit('hangs', { id: 'a' }));
    owner.kill();
    expect((await ask('actor.snapshot', { id, key: 'a' })).pending?.work).toMatchObject([{ state: 'working' }]);
  });

  test('a pool is reported only while jobs wait and none finishes', async () => {
    const { system, ask, settle, clock } = await deploy('a local store', poolOf);
    const problemsAfter = async (step: Promise<unknown>) => {
      await settle(step);
      await clock.advance(61_000);
      return problemsOf([await ask('supervisor.tree', {})]).map(({ text, isFailure }) => [text, isFailure]);
    };
    const pool = system.pool(mail);
    expect(await problemsAfter(pool.submit('hangs', { id: 'a' }))).toEqual([]);
    expect(await problemsAfter(pool.submit('works', { id: 'b' }))).toEqual([
      ['one/mail has 1 job waiting, and none has finished for 2 min', false],
    ]);
    expect(await problemsAfter(pool.cancel('a'))).toEqual([]);
  });
});

describe.each([
  ['plain actor', 'a local store'],
  ...storageKinds.flatMap((storage) => [['keyed actor', storage] as const, ['singleton', storage] as const]),
] as const)('a %s on %s', { tags: 'slow' }, (kind, storage) => {
  const address = { id: 'one/order', key: kind === 'keyed actor' ? 'A 1' : undefined };
  const start = async (busy: object, options: object = {}, charge?: unknown) => {
    const machine = setup({ actors: (charge === undefined ? {} : { charge }) as never }).createMachine({
      initial: 'idle',
      states: { idle: { on: { go: 'busy', tick: {} } }, busy, declined: {} },
    } as never);
    const order: AnyDefinition = defineActor({
      name: 'order',
      machine,
      durable: { version: 1 },
      operable: ['go'],
      ...options,
    } as never);
    const single = kind === 'singleton' ? singleton(order) : actor(order);
    const app = await deploy(storage, (runsHere) => (kind === 'keyed actor' ? keyed(order, { runsHere }) : single));
    expect((await app.ask('actor.send', { ...address, event: { type: 'go' } })).created).toBe(address.key && true);
    const workAfter = async (ms: number) => {
      await app.clock.advance(ms);
      return (await app.ask('actor.snapshot', address)).pending?.work;
    };
    return { ...app, workAfter };
  };

  test("shows a schedule's last and next run, and logs an occurrence that was ignored", async () => {
    const { workAfter, clock, owner } = await start(
      {},
      { every: { tick: { at: '* * * * *', timeZone: 'Asia/Tokyo' } } },
    );
    const dueMs = Math.ceil(clock.now() / 60_000) * 60_000;
    const schedule = { kind: 'schedule', name: 'tick', state: 'waiting', pattern: '* * * * *', timeZone: 'Asia/Tokyo' };
    expect(await workAfter(100)).toEqual([{ ...schedule, dueMs }]);
    expect(await workAfter(60_000)).toEqual([
      { ...schedule, dueMs: dueMs + 60_000, lastRunMs: expect.closeTo(dueMs, -3) },
    ]);
    expect(owner.logged('schedule_ignored')).toHaveLength(1);
  });

  test.each([true, false])("shows a task's attempts and error (retriesErrors: %s)", async (retriesErrors) => {
    const restore = { idempotent: true, attempts: 2, retriesErrors, backoff: { minMs: 10_000 } };
    const charge = fromPromise(() => Promise.reject(new Error('closed')));
    const { workAfter, owner } = await start({ invoke: { src: 'charge' } }, { restore }, charge);
    const item = { kind: 'task', name: 'charge', lastError: 'closed' };
    expect(await workAfter(2_000)).toMatchObject([{ ...item, state: 'retrying', failedAttempts: 1 }]);
    expect(await workAfter(20_000)).toMatchObject([{ ...item, state: 'failed', failedAttempts: 2 }]);
    expect(owner.logged('retries_ended')).toHaveLength(1);
  });

  test('shows a task without a concurrency slot as waiting, until the slot is freed', async () => {
    const invoke = ['first', 'second'].map((id) => ({ id, src: 'charge', onError: {} }));
    const { ask, workAfter } = await start(
      { invoke },
      { restore: { idempotent: true, concurrency: 1 } },
      fromPromise(hang),
    );
    expect(await workAfter(100)).toMatchObject([{ state: 'running' }, { state: 'waiting' }]);
    await ask('actor.interrupt', { ...address, task: 'first' });
    expect(await workAfter(100)).toContainEqual(expect.objectContaining({ id: 'second', state: 'running' }));
  });

  describe.each(['promise', 'task'])('with a hanging %s', (logic) => {
    test.each([
      ['handled', 'declined', { idempotent: true, retriesErrors: true }, [], [true]],
      ['retried', undefined, { idempotent: true }, [{ state: 'running', failedAttempts: 1 }], [true, false]],
      [
        'abandoned',
        undefined,
        { idempotent: [] },
        [{ state: 'failed', lastError: expect.stringContaining('by an operator') }],
        [true],
      ],
    ])('an interruption has the result %s', async (result, onError, restore, work, aborts) => {
      const signals: AbortSignal[] = [];
      const charge = (_input: unknown, signal: AbortSignal) => {
        signals.push(signal);
        return hang();
      };
      const options = { restore, ...(logic === 'task' && { effects: () => ({ charge }) }) };
      const source = logic === 'task' ? task() : fromPromise(({ input, signal }) => charge(input, signal));
      const { ask, workAfter, owner } = await start({ invoke: { src: 'charge', onError } }, options, source);
      await expect(ask('actor.interrupt', { ...address, task: 'chrage' })).rejects.toThrow('has no running task');
      expect((await ask('actor.interrupt', { ...address, task: 'charge' })).result).toBe(result);
      expect(await workAfter(3_000)).toMatchObject(work);
      expect(signals.map(({ aborted }) => aborted)).toEqual(aborts);
      expect(owner.system.deadLetters().total).toBe(Number(result === 'abandoned'));
    });
  });
});
