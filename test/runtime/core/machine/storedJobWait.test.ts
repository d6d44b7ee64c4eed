/** A task that release 0.10 has stored as waiting for its job continues that wait, and never submits another job. */
import { describe, expect, test } from 'vitest';
import { type AnyActorLogic, fromPromise, setup } from 'xstate';
import { defineActor, defineJob, delay, fromJob, jobs, keyed, task } from '../../../../index.ts';
import type { AwaitedJob } from '../../../../runtime/core/machine/persistedState.ts';
import { recordOf } from '../../../../runtime/core/machine/taskRecord.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

const defineParcel = (wait: AnyActorLogic, effects = {}) =>
  defineActor({
    name: 'parcel',
    durable: { version: 1 },
    restore: { idempotent: [] },
    machine: setup({ actors: { wait } }).createMachine({
      initial: 'open',
      states: {
        open: { on: { pack: 'waiting' } },
        waiting: { invoke: { src: 'wait', onDone: 'packed', onError: 'failed' }, on: { save: {} } },
        packed: {},
        failed: {},
      },
    }),
    effects: () => effects as never,
  });

describe.each(['a task', 'fromJob'])('if the machine now invokes %s', (form) => {
  /** Stores an actor that waits for a job of ten seconds, restarts it twice, and returns its state after that time. */
  const continueWait = async (createWait: (nowMs: number) => Partial<AwaitedJob>) => {
    const { start, settle, clock } = createDeployment('a local store');
    const pack = defineJob({
      name: 'pack',
      run: (_input: unknown, signal, world) => delay(world.clock, 10_000, signal),
    });
    const pool = jobs(pack, { isolation: 'inline', keepMs: 60_000, shutdown: 100 });
    const wait = { pool: 'pack', id: 'job', ...createWait(clock.now()) };
    const original = defineParcel(
      fromPromise(({ self }) => {
        recordOf(self).savedJob = wait;
        return new Promise(() => {});
      }),
    );
    const first = await start([keyed(original), pool]);
    if (wait.submission === undefined) await settle(first.system.pool(pack).submit(null, { id: wait.id }));
    for (const type of ['pack', 'save']) await settle(first.system.actor(original, 'a').send({ type }));
    await first.stop();

    const parcel =
      form === 'fromJob'
        ? defineParcel(fromJob(pack))
        : defineParcel(task(), { wait: () => Promise.reject(new Error('the task has run again')) });
    const second = await start([keyed(parcel), pool]);
    expect((await settle(second.system.actor(parcel, 'a').snapshot())).value).toBe('waiting');
    await second.stop();
    const { system } = await start([keyed(parcel), pool]);
    await clock.advance(12_000);
    const { done, running, waiting } = system.pool(pack).status();
    return { state: (await settle(system.actor(parcel, 'a').snapshot())).value, jobCount: done + running + waiting };
  };

  test('the wait ends with the stored job', async () => {
    expect(await continueWait(() => ({}))).toEqual({ state: 'packed', jobCount: 1 });
  });

  test('a job that was not stored yet is submitted once', async () => {
    expect(await continueWait(() => ({ submission: { input: null } }))).toEqual({ state: 'packed', jobCount: 1 });
  });

  test('the wait keeps its timeout', async () => {
    expect(await continueWait((nowMs) => ({ untilMs: nowMs + 8_000 }))).toEqual({ state: 'failed', jobCount: 1 });
  });
});
