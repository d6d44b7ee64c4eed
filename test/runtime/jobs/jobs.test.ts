/** Worker pools and durable jobs, with inline workers in virtual time. */
import { getEventListeners } from 'node:events';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { assign, setup } from 'xstate';
import {
  actor,
  createClock,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineJob,
  defineSupervisor,
  delay,
  type JobsOptions,
  jobs,
  type Overflow,
  task,
  type VirtualWorld,
} from '../../../index.ts';
import type { NodeClock } from '../../../runtime/clock/virtualClock.ts';
import { JobCall } from '../../../runtime/jobs/jobCall.ts';
import { createMemoryStore, type StoreImage } from '../../../storage/memory/store.ts';
import { failDisk } from '../../support/faults/disks.ts';
import { killedAtEachWrite } from '../../support/faults/writes.ts';

interface Order {
  readonly id: number;
  /** The duration in virtual milliseconds. The default is 10. */
  readonly ms?: number;
  readonly fails?: boolean;
  /** The number of attempts that kill their worker. */
  readonly kills?: number;
}

const open = async (options: JobsOptions = {}, retries = 0) => {
  const began: number[] = [];
  const aborted: number[] = [];
  const work = defineJob({
    name: 'work',
    retries,
    run: async ({ id, ms = 10, fails, kills = 0 }: Order, signal, { clock }) => {
      began.push(id);
      signal.addEventListener('abort', () => aborted.push(id));
      await delay(clock, ms);
      if (fails) throw Object.assign(new RangeError(`no ${id}`), { code: 'ENONE' });
      if (began.filter((one) => one === id).length <= kills) {
        clock.after(0, () => {
          throw new Error('a bug');
        });
        await delay(clock, 1_000);
      }
      return id * 2;
    },
  });
  const virtual = createVirtualWorld();
  const children = [jobs(work, { workers: 2, isolation: 'inline', backoff: { minMs: 100, jitter: 0 }, ...options })];
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
  const system = await createSystem({ tree, world: virtual.world, attributeErrors: false });
  const pool = system.pool(work);
  /** Submits jobs, and returns the result or the error code of each. */
  const ends = (ids: readonly number[], order: Partial<Order> = {}) =>
    ids.map((id) => pool.run({ id, ...order }).catch((error: { code: string }) => error.code));
  return { ...virtual, system, pool, began, aborted, ends };
};

describe('a worker pool', () => {
  test('assigns each job to a free worker, and returns its result to the caller', async () => {
    const { clock, pool, ends, system, pending } = await open();
    const results = Promise.all(ends([1, 2, 3]));
    expect(pool.status()).toMatchObject({ running: 2, waiting: 1 });
    expect(system.tree().children[0]).toMatchObject({ state: '2 of 2 busy', mailbox: 1 });
    await clock.advance(20);
    expect(await results).toEqual([2, 4, 6]);
    expect(pool.status()).toMatchObject({ running: 0, waiting: 0, done: 3 });
    await system.stop();
    expect(pending()).toBe(0);
  });

  test('rejects with the error that a job threw, and continues', async () => {
    const { clock, pool, ends } = await open();
    const failed = pool.run({ id: 1, fails: true }).catch((error: unknown) => error);
    const next = Promise.all(ends([2, 3]));
    await clock.advance(20);
    expect(await failed).toMatchObject({ name: 'RangeError', message: 'no 1', code: 'ENONE' });
    expect(await next).toEqual([4, 6]);
  });

  const rules: readonly (readonly [Overflow, readonly unknown[]])[] = [
    ['reject', [2, 4, 6, 8, 'QUEUE_FULL', 'QUEUE_FULL', 'QUEUE_FULL']],
    ['dropOldest', [2, 4, 'QUEUE_FULL', 'QUEUE_FULL', 'QUEUE_FULL', 12, 14]],
    ['backpressure', [2, 4, 6, 8, 10, 12, 'QUEUE_FULL']],
  ];
  test.each(rules)('applies the overflow policy %s when its queue is full', async (overflow, expected) => {
    const { clock, ends } = await open({ queue: { capacity: 2, overflow } });
    const results = Promise.all(ends([1, 2, 3, 4, 5, 6, 7]));
    await clock.advance(100);
    expect(await results).toEqual(expected);
  });

  test('releases one waiting producer for each free slot', async () => {
    const { clock, pool, ends } = await open({ queue: { capacity: 1, overflow: 'backpressure' } });
    const results = ends([1, 2, 3]);
    let entered = 0;
    for (const _ of [1, 2]) void pool.room().then(() => entered++);
    await clock.advance(9);
    expect(entered).toBe(0);
    await clock.advance(1);
    expect(entered).toBe(1);
    await clock.advance(20);
    await Promise.all(results);
  });

  test('cancels a queued or running job at its deadline, or when its signal aborts', async () => {
    const { clock, pool, aborted, began } = await open({ workers: 1 });
    const ended = (promise: Promise<unknown>) => promise.catch((error: { name: string }) => error.name);
    const given = new AbortController();
    const runs = ended(pool.run({ id: 1, ms: 500 }, { withinMs: 50 }));
    const waits = ended(pool.run({ id: 2 }, { withinMs: 20 }));
    const leaves = ended(pool.run({ id: 3 }, { signal: given.signal }));
    const stays = pool.run({ id: 4 });
    given.abort();
    expect(await leaves).toBe('AbortError');
    await clock.advance(50);
    expect([await runs, await waits]).toEqual(['DeadlineError', 'DeadlineError']);
    expect(aborted).toEqual([1]);
    await clock.advance(500);
    expect(await stays).toBe(8);
    expect(began).toEqual([1, 4]);
    await expect(pool.run({ id: 5 }, { signal: given.signal })).rejects.toThrow('aborted');
  });

  test('adds only one listener to a signal that many jobs share', async () => {
    const { clock, pool } = await open({ workers: 1 });
    const shared = new AbortController();
    const endings = Array.from({ length: 50 }, (_, id) =>
      pool.run({ id }, { signal: shared.signal }).catch((error: { name: string }) => error.name),
    );
    expect(getEventListeners(shared.signal, 'abort')).toHaveLength(1);
    await clock.advance(10);
    shared.abort();
    expect(new Set(await Promise.all(endings))).toEqual(new Set([0, 'AbortError']));
    expect(getEventListeners(shared.signal, 'abort')).toHaveLength(0);
  });

  test('assigns the next job at once if the previous one is cancelled before it begins', async () => {
    const { clock, pool, began, ends } = await open({ workers: 1 }, 1);
    const given = new AbortController();
    // This imitates a durable job, whose attempts are committed before they start.
    vi.spyOn(JobCall.prototype, 'beforeStart')
      .mockImplementationOnce(() => Promise.resolve())
      .mockImplementationOnce(() => delay(clock, 1_000));
    onTestFinished(() => void vi.restoreAllMocks());
    const waits = pool.run({ id: 1, kills: 1 }, { signal: given.signal }).catch(() => 'given up');
    await clock.advance(200);
    const [next] = ends([2]);
    given.abort();
    await clock.advance(10);
    expect([await waits, await Promise.race([next, 'waits'])]).toEqual(['given up', 4]);
    await clock.advance(2_000);
    expect(began).toEqual([1, 2]);
  });

  test('continues while its workers can be restarted, and exits when they no longer can', async () => {
    let broken = 0;
    const job = defineJob({ name: 'work', run: (dies: boolean) => (dies ? new Promise(() => {}) : 'done') });
    const { effects } = job as unknown as { readonly effects: (world: object) => object };
    const mayBreak = {
      ...job,
      effects: (world: object) => {
        if (broken-- > 0) throw new Error('no memory');
        return effects(world);
      },
    };
    const { world, clock, pending } = createVirtualWorld();
    const options = { workers: 1, isolation: 'inline', backoff: { minMs: 100, maxMs: 100, jitter: 0 } } as const;
    const children = [jobs(mayBreak, { ...options, restart: 'temporary' })];
    const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
    const system = await createSystem({ tree, world, attributeErrors: false });
    const pool = system.pool(job);
    const breakFor = async (starts: number) => {
      broken = starts;
      // The job ignores its signal, so its worker is replaced.
      void pool.run(true, { withinMs: 1 }).catch(() => {});
      await clock.advance(2_000);
    };
    for (const _ of [1, 2]) {
      await breakFor(4);
      expect(await pool.run(false)).toBe('done');
    }
    const ended = new Promise((resolve) => system.onNotice(resolve));
    await breakFor(9);
    expect(await ended).toMatchObject({ type: 'ended', reason: { message: 'no memory' } });
    await system.stop();
    expect(pending()).toBe(0);
  });

  test('replaces a worker whose job ignores its signal', async () => {
    const { clock, pool, ends } = await open({ workers: 1 });
    const stuck = pool.run({ id: 1, ms: 60_000 }, { withinMs: 10 }).catch(() => 'given up');
    const [next] = ends([2]);
    await clock.advance(1_500);
    expect([await stuck, await next]).toEqual(['given up', 4]);
    expect(pool.status().workers[0]?.incarnation).toBe(2);
  });

  test('retries a job whose worker died only if the job allows retries', async () => {
    const once = await open();
    const died = once.ends([1], { kills: 1 });
    await once.clock.advance(50);
    expect(once.pool.status().workers).toMatchObject([{ state: 'idle', incarnation: 2 }, { state: 'idle' }]);
    expect(await died[0]).toBe('WORKER_DIED');
    expect(once.began).toEqual([1]);

    const again = await open({}, 2);
    const answers = Promise.all([...again.ends([1], { kills: 2 }), ...again.ends([2], { kills: 3 })]);
    await again.clock.advance(109);
    expect(again.began).toEqual([1, 2]);
    await again.clock.advance(1_000);
    expect(await answers).toEqual([2, 'WORKER_DIED']);
    expect(again.began.filter((id) => id === 2)).toHaveLength(3);
    expect(again.pool.status()).toMatchObject({ done: 1, failed: 1, retried: 4 });
  });

  test('lets running jobs finish when it stops, and rejects queued ones', async () => {
    const { clock, system, ends, pool } = await open({ workers: 1 });
    const results = Promise.all(ends([1, 2]));
    const stopped = system.stop();
    await clock.advance(10);
    expect(await results).toEqual([2, 'POOL_STOPPED']);
    expect(await stopped).toEqual({ type: 'shutdown' });
    await expect(pool.run({ id: 3 })).rejects.toMatchObject({ code: 'POOL_STOPPED' });
  });

  test('rejects a job in its backoff when it stops, and leaves no timer behind', async () => {
    const { clock, system, ends, pending } = await open({ workers: 1 }, 1);
    const [waits] = ends([1], { kills: 1 });
    await clock.advance(20);
    const stopped = system.stop();
    expect(await waits).toBe('POOL_STOPPED');
    await stopped;
    expect(pending()).toBe(0);
  });

  test('reports queued, running and finished jobs in its metrics', async () => {
    const { clock, ends, world } = await open({ workers: 1 });
    const results = Promise.all(ends([1, 2, 3]));
    const values = () =>
      Object.fromEntries(
        world.metrics
          .read()
          .filter(({ name }) => name.startsWith('jobs_'))
          .map(({ name, value }) => [name, value]),
      );
    expect(values()).toMatchObject({ jobs_waiting: 2, jobs_running: 1 });
    await clock.advance(100);
    await results;
    expect(values()).toEqual({
      jobs_waiting: 0,
      jobs_oldest_waiting_seconds: 0,
      jobs_running: 0,
      jobs_stalled_seconds: 0,
      jobs_total: 3,
    });
  });

  test('reports all invalid options at once', () => {
    const work = defineJob({ name: 'work', run: () => 1 });
    const options = { workers: 0, queue: { capacity: 0, overflow: 'wait' as Overflow } };
    expect(() => jobs(work, options)).toThrow(
      /workers must be .*; queue.capacity must be .*; queue.overflow must be one of reject, dropOldest, backpressure; module is missing/,
    );
    expect(() => defineJob({ name: 'work', run: 5 as never })).toThrow('run must be a function');
  });
});

describe('durable jobs', () => {
  /** Starts a pool whose job runs in steps, and reports each step as progress. */
  const openLoads = async (run = createVirtualWorld()) => {
    const load = defineJob({
      name: 'load',
      run: async ({ steps, fails = false }: { steps: number; fails?: boolean }, signal, { clock }, tell) => {
        for (let step = 1; step <= steps; step++) {
          await delay(clock, 1_000, signal);
          tell(step);
        }
        if (fails) throw Object.assign(new Error('gone'), { code: 'ENOENT' });
        return `${steps} steps`;
      },
    });
    const children = [jobs(load, { workers: 2, isolation: 'inline', keepMs: 60_000, shutdown: 500 })];
    const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
    const system = await createSystem({ tree, world: run.world, attributeErrors: false });
    return { run, system, pool: system.pool(load) };
  };

  test('resume after a restart, and return their result to every caller with the same id', async () => {
    const { run, system, pool } = await openLoads();
    const lost = pool.run({ steps: 5 }, { id: 'a' }).catch(({ code }) => code);
    await run.clock.advance(2_000);
    const stopped = system.stop();
    await run.clock.advance(6_000);
    await stopped;
    expect(await lost).toBe('POOL_STOPPED');

    const again = await openLoads(run);
    const progress: unknown[] = [];
    const result = again.pool.run({ steps: 5 }, { id: 'a', onProgress: (step) => void progress.push(step) });
    await run.clock.advance(5_500);
    expect([await result, progress]).toEqual(['5 steps', [2, 1, 2, 3, 4, 5]]);
    const known = again.pool.run({ steps: 5 }, { id: 'a' });
    await run.clock.advance(100);
    expect(await known).toBe('5 steps');
    await run.clock.advance(61_000);
    expect(run.store.keys('keyed.')).toEqual([]);
  });

  test('return their result only once it is stored, even if the disk was full or failing', async () => {
    const { run, pool } = await openLoads();
    let result: unknown;
    run.store.resize(0);
    void pool.run({ steps: 2 }, { id: 'a' }).then((answer) => {
      result = answer;
    });
    await run.clock.advance(5_000);
    run.store.resize(Number.POSITIVE_INFINITY);
    await run.clock.advance(1_000);
    expect(pool.status().running).toBe(1);
    const repair = failDisk(run.store, 'putAll');
    await run.clock.advance(5_000);
    expect(result).toBe(undefined);
    repair();
    await run.clock.advance(20_000);
    expect(result).toBe('2 steps');
  });

  test('are not quarantined while the store is failing, however often they run', { tags: 'slow' }, async () => {
    const { run, pool } = await openLoads();
    const end = pool.run({ steps: 2 }, { id: 'a' });
    await run.clock.advance(1_500);
    for (let time = 0; time < 4; time++) {
      const repair = failDisk(run.store, 'putAll');
      await run.clock.advance(22_000);
      repair();
      await run.clock.advance(1_200);
    }
    await run.clock.advance(20_000);
    expect(await Promise.race([end, 'nothing'])).toBe('2 steps');
  });

  test('do not run again once acknowledged, at whichever write their process is killed', async () => {
    let isAcknowledged = false;
    const live = async (run: VirtualWorld, isDead: () => boolean): Promise<void> => {
      isAcknowledged = false;
      const { pool } = await openLoads(run);
      void pool.run({ steps: 2 }, { id: 'a' }).then(
        () => (isAcknowledged = !isDead()),
        () => {},
      );
      await run.clock.advance(3_000);
    };
    const check = async (run: VirtualWorld): Promise<void> => {
      const { pool } = await openLoads(run);
      const result = pool.run({ steps: 2 }, { id: 'a' });
      await run.clock.advance(isAcknowledged ? 100 : 5_000);
      expect(await Promise.race([result, 'nothing'])).toBe('2 steps');
    };
    expect(await killedAtEachWrite(live, check)).toBeGreaterThan(1);
    expect(isAcknowledged).toBe(true);
  });

  test('retain their result for keepMs, even if the clock is set ahead', async () => {
    const { run, pool } = await openLoads();
    const result = pool.run({ steps: 1 }, { id: 'a' });
    await run.clock.advance(2_500);
    expect(await result).toBe('1 steps');
    (run.world.clock as NodeClock).step(3_600_000);
    await run.clock.advance(50_000);
    const known = pool.run({ steps: 1 }, { id: 'a' });
    await run.clock.advance(100);
    expect([pool.status().done, await known]).toEqual([1, '1 steps']);
    await run.clock.advance(20_000);
    expect(run.store.keys('keyed.')).toEqual([]);
  });

  test('reject with their own error, and can be cancelled', async () => {
    const { run, pool } = await openLoads();
    const failed = pool.run({ steps: 1, fails: true }, { id: 'b' }).catch((error) => error);
    const cancelled = pool.run({ steps: 9 }, { id: 'c' }).catch((error) => error);
    await run.clock.advance(1_500);
    expect(await failed).toMatchObject({ message: 'gone', code: 'ENOENT' });
    const cancel = pool.cancel('c');
    await run.clock.advance(100);
    expect([await cancel, (await cancelled).name]).toEqual([true, 'AbortError']);
    expect(pool.status().running).toBe(0);
  });

  test('fail if their input or result cannot be stored', async () => {
    const run = createVirtualWorld();
    const results: Readonly<Record<string, unknown>> = {
      pattern: /a/,
      large: new Uint8Array(1_100_000),
      none: undefined,
    };
    let runs = 0;
    const make = defineJob({
      name: 'make',
      run: ({ what }: { what: unknown }) => {
        runs++;
        return results[String(what)];
      },
    });
    const children = [jobs(make, { workers: 1, isolation: 'inline', keepMs: 60_000 })];
    const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
    const system = await createSystem({ tree, world: run.world, attributeErrors: false });
    const endOf = async (id: string, what: unknown) => {
      const end = system
        .pool(make)
        .run({ what }, { id })
        .catch(({ message }) => message);
      await run.clock.advance(10_000);
      return Promise.race([end, 'nothing']);
    };
    expect(await endOf('a', 'pattern')).toBe('result is an instance of RegExp');
    expect(await endOf('b', 'large')).toContain('exceed');
    expect(await endOf('c', 'none')).toBe(undefined);
    expect(runs).toBe(3);
    expect(await endOf('d', /a/)).toBe('input.what is an instance of RegExp');
    expect(await endOf('e', new Uint8Array(1_100_000))).toContain('exceed');
    await run.clock.advance(70_000);
    expect(run.store.keys('keyed.')).toEqual([]);
  });

  test('run again after their result has been deleted', async () => {
    const { run, system, pool } = await openLoads();
    const soon = async <T>(result: Promise<T>) => {
      await run.clock.advance(1_500);
      return result;
    };
    const failed = pool.run({ steps: 1, fails: true }, { id: 'a' }).catch(({ message }) => message);
    expect(await soon(failed)).toBe('gone');
    expect(await soon(pool.forget('a'))).toBe(true);
    expect(await soon(pool.run({ steps: 1 }, { id: 'a' }))).toBe('1 steps');
    const running = pool.run({ steps: 9 }, { id: 'b' }).catch(({ name }) => name);
    await soon(Promise.resolve());
    expect(await soon(pool.forget('b'))).toBe(true);
    expect([await running, pool.status().running]).toEqual(['AbortError', 0]);
    expect(await soon(pool.cancel('b'))).toBe(false);
    expect(system.deadLetters().total).toBe(0);
  });

  test('do not keep their pool alive if its workers cannot start', async () => {
    const run = createVirtualWorld();
    const broken = defineJob({ name: 'broken', module: 'file:///nowhere.mjs', run: () => 1 });
    const children = [jobs(broken, { workers: 1, keepMs: 60_000 })];
    const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
    const system = createSystem({ tree, world: { ...run.world, clock: createClock() }, attributeErrors: false });
    await expect(system).rejects.toThrow('exited during startup');
  });

  test('report progress in a named pool, and are not shared between two pools', async () => {
    const run = createVirtualWorld();
    const work = defineJob({
      name: 'work',
      run: async (what: string, signal, { clock }, tell) => {
        tell({ what });
        // Progress is throttled, so a report that follows at once is replaced by the next one.
        tell('too soon');
        tell('latest');
        await delay(clock, 1_000, signal);
        return what;
      },
    });
    const pools = ['fast', 'slow'];
    const children = pools.map((name) => jobs(work, { name, workers: 1, isolation: 'inline', keepMs: 60_000 }));
    const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
    const system = await createSystem({ tree, world: run.world, attributeErrors: false });
    for (const name of pools) {
      const reports: unknown[] = [];
      const end = system.pool(work, name).run(name, { id: 'a', onProgress: (progress) => void reports.push(progress) });
      await run.clock.advance(900);
      expect(reports).toEqual([{ what: name }, 'latest']);
      await run.clock.advance(1_000);
      expect([await end, reports.length]).toEqual([name, 2]);
    }
  });

  describe('when their process dies', () => {
    /** Each process starts with the store that the previous one left behind. */
    const openLives = () => {
      const stored: { image: StoreImage } = { image: new Map() };
      const began: string[][] = [];
      return {
        began,
        live: async (ids: readonly string[], withinMs = 20_000, isKilled = true) => {
          const run = createVirtualWorld({ seed: began.length + 1 });
          const store = createMemoryStore({ image: stored.image });
          const mine: string[] = [];
          began.push(mine);
          const work = defineJob({
            name: 'work',
            run: async (what: string, signal, { clock }) => {
              mine.push(what);
              if (what !== 'bad') return delay(clock, 5_000, signal).then(() => what);
              stored.image = store.image();
              return new Promise<string>(() => {});
            },
          });
          const children = [jobs(work, { workers: 2, isolation: 'inline', keepMs: 3_600_000, shutdown: 500 })];
          const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
          const system = await createSystem({ tree, world: { ...run.world, store }, attributeErrors: false });
          const ends = ids.map((id) =>
            system
              .pool(work)
              .run(id.slice(0, -2), { id, withinMs })
              .catch(({ code }) => code),
          );
          await run.clock.advance(withinMs + 1_000);
          if (!isKilled) {
            void system.stop();
            await run.clock.advance(6_000);
            stored.image = store.image();
          }
          return Promise.all(ends);
        },
      };
    };

    test('a poison job is quarantined after three deaths, and the jobs that ran beside it are not', async () => {
      const { began, live } = openLives();
      const ids = ['good 1', 'bad 2', 'good 3'];
      // The process dies when the bad job begins.
      for (let life = 0; life < 3; life++) await live(ids, 11_000);
      expect(began.map((names) => names.filter((name) => name === 'bad').length)).toEqual([1, 1, 1]);
      expect(await live(ids)).toEqual(['good', 'PROGRAM_DIED', 'good']);
    });

    test('graceful stops do not count as attempts', async () => {
      const { began, live } = openLives();
      for (let life = 0; life < 5; life++) expect(await live(['good 1'], 1_000, false)).toEqual(['DEADLINE_EXCEEDED']);
      expect(await live(['good 1'])).toEqual(['good']);
      expect(began.flat()).toHaveLength(6);
    });
  });

  test('time out even if their actor does not reply', async () => {
    const { run, pool } = await openLoads();
    failDisk(run.store, 'get');
    const late = pool.run({ steps: 1 }, { id: 'a', withinMs: 1_000 }).catch(({ code }) => code);
    await run.clock.advance(1_100);
    expect(await Promise.race([late, 'nothing'])).toBe('DEADLINE_EXCEEDED');
  });

  test('require a pool with keepMs', async () => {
    const { pool } = await open();
    await expect(pool.run({ id: 1 }, { id: 'a' })).rejects.toThrow(
      'keeps no jobs: a job with an id needs the pool option keepMs',
    );
  });
});

test('a job can be retried after its own error, and an actor can submit it', async () => {
  let tries = 0;
  const ask = defineJob({
    name: 'ask',
    retries: 2,
    retriesErrors: true,
    run: () => {
      if (++tries < 3) throw new Error('busy');
      return tries;
    },
  });
  const clerk = defineActor({
    name: 'clerk',
    machine: setup({ actors: { work: task<number>() }, types: { context: {} as { found: number } } }).createMachine({
      context: { found: 0 },
      initial: 'asking',
      states: {
        asking: {
          invoke: { src: 'work', onDone: { target: 'done', actions: assign({ found: ({ event }) => event.output }) } },
        },
        done: {},
      },
    }),
    effects: (world) => ({ work: () => world.pool(ask).run(undefined) }),
  });
  const { world, clock } = createVirtualWorld();
  const children = [jobs(ask, { workers: 1, isolation: 'inline' }), actor(clerk)];
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
  const system = await createSystem({ tree, world, attributeErrors: false });
  await clock.advance(10_000);
  expect((await system.actor(clerk).snapshot()).context).toEqual({ found: 3 });
});

test.each(['reject', 'dropOldest', 'backpressure'] as const)(
  'durable jobs wait for queue capacity and are never rejected or dropped (%s)',
  async (overflow) => {
    const { world, clock } = createVirtualWorld();
    const mail = defineJob({
      name: 'mail',
      run: async (n: number, _signal, job) => {
        await delay(job.clock, 10);
        return n;
      },
    });
    const pool = jobs(mail, { isolation: 'inline', workers: 2, keepMs: 60_000, queue: { capacity: 3, overflow } });
    const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [pool] });
    const system = await createSystem({ tree, world, attributeErrors: false });
    const numbers = Array.from({ length: 30 }, (_, n) => n);
    const durable = Promise.all(numbers.map((n) => system.pool(mail).run(n, { id: `mail-${n}` })));
    await clock.advance(15);
    const ordinary = Promise.allSettled(numbers.map((n) => system.pool(mail).run(n)));
    await clock.advance(5_000);
    expect(await durable).toEqual(numbers);
    expect(await ordinary).toContainEqual({
      status: 'rejected',
      reason: expect.objectContaining({ code: 'QUEUE_FULL' }),
    });
  },
);
