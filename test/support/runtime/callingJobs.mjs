/** A job that calls a pool and a keyed actor, and a singleton with two tasks, for any isolation. */

import { assign, createMachine, setup } from 'xstate';
import { action, defineActor, defineJob, delay, task } from '../../../dist/runtime/actor.js';

const module = import.meta.url;

export const counter = defineActor({
  name: 'counter',
  durable: { version: 1 },
  machine: createMachine({
    context: { count: 0 },
    on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
  }),
  replies: { add: ({ context }) => context.count },
});

export const double = defineJob({
  name: 'double',
  run: (number) => {
    if (number < 0) throw Object.assign(new Error('negative'), { code: 'NEGATIVE' });
    return 2 * number;
  },
});

export const caller = defineJob({
  name: 'caller',
  module,
  retries: 2,
  run: async (input, signal, world) => {
    const pool = world.pool(double);
    const { reply, view } = await world.actor(counter, input).request({ type: 'add' });
    if (input === 'unsendable') return { retry() {} };
    const controller = new AbortController();
    const submitted = await pool.submit(1, { id: 'later', delayMs: 3_600_000 });
    const aborted = pool.resultOf('later', { signal: controller.signal }).catch((reason) => reason);
    controller.abort('enough');
    const lane = pool.lane('acme');
    await lane.pause();
    await lane.submit(2, { id: 'good', priority: 1 });
    const laneStatus = await lane.status();
    await lane.resume();
    return {
      laneStatus,
      laneResult: await lane.resultOf('good'),
      reply,
      count: view.context.count,
      submitted,
      aborted: await aborted,
      result: await pool.run(21, { id: 'good', signal }),
      code: await pool.run(-1, { id: 'bad' }).catch(({ code }) => code),
      storedCode: (await pool.statusOf('bad')).error.code,
      isUrlRefused: await pool.submit(new URL('x:y'), { id: 'url' }).catch(({ message }) => message.includes('URL')),
      isCancelled: await pool.cancel('later'),
    };
  },
});

export const impatient = defineActor({
  name: 'impatient',
  module,
  durable: { version: 1 },
  machine: setup({ actions: { ask: action() } }).createMachine({ on: { ask: { actions: 'ask' } } }),
  effects: ({ actor }) => ({ ask: () => void actor(counter, 'impatient').request({ type: 'add' }) }),
});

export const relay = defineActor({
  name: 'relay',
  module,
  durable: { version: 1 },
  restore: { idempotent: [] },
  machine: setup({ actors: { work: task() } }).createMachine({
    initial: 'first',
    states: {
      first: { invoke: { src: 'work', onDone: 'second', onError: 'failed' } },
      second: { invoke: { src: 'work', onDone: 'finished', onError: 'failed' } },
      finished: {},
      failed: {},
    },
  }),
  effects: ({ clock, actor }) => ({
    work: (_input, signal) => delay(clock, 300, signal).then(() => actor(counter, 'relay').send({ type: 'add' })),
  }),
});
