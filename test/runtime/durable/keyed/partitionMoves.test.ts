/** A process that joins interrupts nothing, and still gets its shards. */

import { expect, test } from 'vitest';
import { setup } from 'xstate';
import { defineActor, defineJob, delay, jobs, keyed, task } from '../../../../index.ts';
import { problemsOf } from '../../../../protocol/supervisor/problems.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';
import type { Untyped } from '../../../support/durable/randomMachines.ts';

interface Options {
  readonly isJob?: boolean;
  readonly shutdown?: number;
  readonly timeoutMs?: number;
  readonly isUnstorable?: boolean;
  readonly shardCount?: number;
}

/** Starts one process. `work` runs a task or a job under a key of its own, and `join` adds a second process. */
const setUp = async ({ isJob = false, shutdown, timeoutMs, isUnstorable, shardCount = 4 }: Options = {}) => {
  const { clock, start, launch, server } = createDeployment();
  server.shardCount = shardCount;
  const runs: { process: string; sentMs: number; waitMs: number; isAborted?: boolean }[] = [];
  const run = async ({ ms, sentMs }: Untyped, signal: AbortSignal, process: string) => {
    const entry = { process, sentMs, waitMs: clock.elapsed() - sentMs };
    runs.push(entry);
    await delay(clock, ms, signal).finally(() => Object.assign(entry, { isAborted: signal.aborted }));
  };
  const input = ({ event }: Untyped) => (isUnstorable ? { ...event, callback: () => {} } : event);
  const machine = setup({ actors: { work: task() } }).createMachine({
    initial: 'idle',
    states: {
      idle: { on: { go: 'busy' } },
      busy: {
        invoke: { src: 'work', input, onDone: 'done', onError: 'done' },
        after: timeoutMs && { [timeoutMs]: 'done' },
      },
      done: { type: 'final' },
    },
  } as Untyped);
  const effects = ({ identity }: Untyped) => ({
    work: (input: Untyped, signal: Untyped) => run(input, signal, identity.name),
  });
  const chat: Untyped = defineActor({
    name: 'chat',
    durable: { version: 1 },
    restore: { idempotent: [] },
    machine,
    effects,
  } as Untyped);
  const job = defineJob({
    name: 'job',
    run: (input: Untyped, signal, world) => run(input, signal, world.identity.name),
  });
  const options = shutdown === undefined ? {} : { shutdown };
  const children = () => [
    isJob ? jobs(job, { ...options, keepMs: 60_000, isolation: 'inline', workers: 4 }) : keyed(chat, options),
  ];
  const first = await start(children());
  await clock.advance(2_000);
  let count = 0;
  const work = (ms: number): void => {
    const event = { type: 'go', ms, sentMs: clock.elapsed() };
    const key = `key-${++count}`;
    void (isJob
      ? first.system.pool(job).submit(event, { id: key })
      : (first.system.actor(chat, key) as Untyped).send(event));
  };
  const workFor = async (totalMs: number, ms: number, everyMs: number): Promise<void> => {
    for (const endMs = clock.elapsed() + totalMs; clock.elapsed() < endMs; await clock.advance(everyMs)) work(ms);
  };
  return {
    clock,
    server,
    first,
    runs,
    work,
    workFor,
    sentCount: () => count,
    launch: () => launch(children(), { name: 'two' }),
    join: () => start(children(), { name: 'two' }),
    movedCount: () => first.logged('ownership_changed').filter(({ fields }) => fields.change === 'released').length,
    abortedCount: () => runs.filter(({ isAborted }) => isAborted).length,
    longestWaitMs: () => Math.max(...runs.map(({ waitMs }) => waitMs)),
    warnings: () => problemsOf([first.system.tree()]).map(({ text, isFailure }) => (isFailure ? '' : text)),
  };
};

/** Starts enough work to keep every shard busy. */
const busyCount = 24;

test.each([false, true])('shards move as soon as their work has ended, and hold nothing (jobs: %s)', async (isJob) => {
  const { clock, work, workFor, join, movedCount, abortedCount, longestWaitMs } = await setUp({ isJob });
  for (let count = 0; count < (isJob ? 3 : busyCount); count++) work(15_000);
  await clock.advance(100);
  await join();
  await workFor(10_000, 10, 500);
  await clock.advance(7_000);
  expect([movedCount(), abortedCount()]).toEqual([2, 0]);
  expect(longestWaitMs()).toBeLessThan(1_500);
});

test.each<[number, Options]>([
  [2_000, {}],
  [20_000, {}],
  [20_000, { timeoutMs: 60_000 }],
  [55_000, {}],
  [90_000, { shutdown: 100_000 }],
])(
  'busy shards move one at a time after a minute, with tasks of %i ms and %j',
  { tags: 'slow' },
  async (ms, options) => {
    const { workFor, join, runs, movedCount, abortedCount, longestWaitMs } = await setUp(options);
    const everyMs = ms / 50;
    await workFor(ms, ms, everyMs);
    await join();
    await workFor(58_000, ms, everyMs);
    expect([movedCount(), longestWaitMs() < 100]).toEqual([0, true]);
    await workFor(ms + 3_000, ms, everyMs);
    if (ms > 2_000) expect(movedCount()).toBe(1);
    await workFor(ms + 3_000, ms, everyMs);
    expect([movedCount(), abortedCount(), runs.at(-1)?.isAborted]).toEqual([2, 0, undefined]);
    expect(longestWaitMs()).toBeLessThan(ms + 1_000);
  },
);

test.each([false, true])('a move is called off, reported and repeated (jobs: %s)', { tags: 'slow' }, async (isJob) => {
  const { clock, first, work, workFor, join, runs, sentCount, movedCount, abortedCount, longestWaitMs, warnings } =
    await setUp({ isJob, shardCount: 2 });
  // With these keys, both shards run long work, and a pool has a free worker.
  for (let count = 0; count < 3; count++) work(400_000);
  await clock.advance(100);
  await join();
  await workFor(380_000, 10, 1_000);
  const name = isJob
    ? 'job has postponed the move of shard \\d, because the job'
    : 'chat has postponed the move of shard \\d, because the task of';
  expect(warnings()).toEqual([expect.stringMatching(`${name} 'key-\\d' was still running after a drain of 60 s`)]);
  expect([movedCount(), runs.length, first.logged('move_postponed').length]).toEqual([0, sentCount(), 1]);
  expect(longestWaitMs()).toBeLessThanOrEqual(61_000);
  await clock.advance(22_000);
  expect([movedCount(), abortedCount(), warnings()]).toEqual([1, 0, []]);
});

test('no task is held for so long that its state would time out', { tags: 'slow' }, async () => {
  const { workFor, join, abortedCount, warnings } = await setUp({ timeoutMs: 30_000 });
  await workFor(20_000, 20_000, 400);
  await join();
  await workFor(200_000, 20_000, 400);
  expect([abortedCount(), warnings().length]).toEqual([0, 1]);
});

test('a pool with a backlog gives a new process work without waiting for a minute', { tags: 'slow' }, async () => {
  const { clock, work, join, runs, abortedCount } = await setUp({ isJob: true });
  for (let count = 0; count < 100; count++) work(20_000);
  await clock.advance(1_000);
  await join();
  await clock.advance(23_000);
  expect([runs.some(({ process }) => process === 'two'), abortedCount()]).toEqual([true, 0]);
});

test('a move ends and holds nothing once the process that joined has left, twice', { tags: 'slow' }, async () => {
  const { clock, workFor, join, runs, sentCount, movedCount, abortedCount } = await setUp();
  for (const _ of [1, 2]) {
    await workFor(10_000, 30_000, 400);
    const second = await join();
    await workFor(70_000, 30_000, 400);
    expect(runs.length).toBeLessThan(sentCount());
    await second.stop();
    await clock.advance(1_000);
    expect([runs.length, movedCount(), abortedCount()]).toEqual([sentCount(), 0, 0]);
  }
});

test('a stop during the drain of a move keeps its own deadline', { tags: 'slow' }, async () => {
  const { clock, first, workFor, join } = await setUp();
  await workFor(10_000, 50_000, 400);
  await join();
  await workFor(70_000, 50_000, 400);
  const startMs = clock.elapsed();
  await first.stop();
  expect(clock.elapsed() - startMs).toBeLessThan(5_000);
});

test('a task that cannot be held is not interrupted, however close to the handover it arrives', {
  tags: 'slow',
}, async () => {
  const processes = new Set<string>();
  for (let offsetMs = 0; offsetMs < 200; offsetMs += 2) {
    const { clock, server, launch, work, runs } = await setUp({ isUnstorable: true, shardCount: 2 });
    server.faults.latencyMs = 2;
    launch();
    await clock.advance(offsetMs);
    for (let count = 0; count < 3; count++) work(5_000);
    await clock.advance(8_000);
    expect(
      runs.map(({ isAborted }) => isAborted),
      `after ${offsetMs} ms`,
    ).toEqual([false, false, false]);
    for (const { process } of runs) processes.add(process);
  }
  expect([...processes].sort()).toEqual(['one', 'two']);
});
