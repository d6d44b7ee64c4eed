/** Calls from jobs and singletons in real threads and processes. */
// @module-tag slow
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { createSystem, jobs, keyed, singleton } from '../../../index.ts';
import { recordingLog } from '../../support/runtime/runtime.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const { caller, counter, double, impatient, relay } = await import(
  new URL('../../support/runtime/callingJobs.mjs', import.meta.url).href
);
const isolations = ['inline', 'thread', 'process'] as const;
const keepMs = 600_000;
const hungAfterMs = Number.POSITIVE_INFINITY;

test.each(isolations)(
  'a job calls pools and keyed actors, and is not repeated for its result: %s',
  async (isolation) => {
    const children = [
      jobs(caller, { isolation, workers: 1, keepMs }),
      jobs(double, { isolation: 'inline', keepMs }),
      keyed(counter),
    ];
    const system = await createSystem({ children, store: ':memory:', log: recordingLog([]) });
    onTestFinished(async () => void (await system.stop()));
    expect(await system.pool(caller).run('a', { id: 'a' })).toEqual({
      laneStatus: { waiting: 1, running: 0, isPaused: true, limits: {} },
      laneResult: 4,
      reply: 1,
      count: 1,
      submitted: { state: 'waiting' },
      aborted: 'enough',
      result: 42,
      code: 'NEGATIVE',
      storedCode: 'NEGATIVE',
      isUrlRefused: true,
      isCancelled: true,
    });
    await expect(system.pool(caller).run('unsendable', { id: 'b' })).rejects.toThrow('retry');
    expect((await system.peek(counter, 'unsendable'))?.context).toEqual({ count: 1 });
  },
);

test.each(isolations)("a request in a singleton's action fails its event: %s", async (isolation) => {
  const children = [singleton(impatient, { isolation, hungAfterMs }), keyed(counter)];
  const system = await createSystem({ children, store: ':memory:', log: recordingLog([]) });
  onTestFinished(async () => void (await system.stop()));
  await expect(system.actor(impatient).send({ type: 'ask' })).rejects.toThrow('crashed');
  await expect
    .poll(async () => (await system.deadLettersOf(impatient).list()).letters)
    .toMatchObject([{ error: expect.stringContaining('`request` is not allowed in an action') }]);
});

test.each(isolations)('a graceful restart interrupts no task of a singleton: %s', async (isolation) => {
  const children = [singleton(relay, { isolation, hungAfterMs, shutdown: 'infinity' }), keyed(counter)];
  const options = { children, store: join(temporaryDirectory(), 'app.db'), log: recordingLog([]) };
  await (await createSystem(options)).stop();
  const system = await createSystem(options);
  onTestFinished(async () => void (await system.stop()));
  const view = await system
    .actor('relay')
    .waitFor(({ value }) => value === 'finished' || value === 'failed', { withinMs: 120_000 });
  expect([view.value, (await system.peek(counter, 'relay'))?.context]).toEqual(['finished', { count: 2 }]);
});
