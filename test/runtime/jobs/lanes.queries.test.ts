/** Queries, dead letters and metrics of a pool with lanes. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { createMachine } from 'xstate';
import { defineActor, defineJob, type JobsOptions, jobs, keyed } from '../../../index.ts';
import { ActorTable } from '../../../runtime/durable/keyed/queries/actorTable.ts';
import { createDeployment, storageKinds } from '../../support/durable/deployment.ts';

const order = defineActor({ name: 'order', machine: createMachine({}), durable: { version: 1 } });

describe.each(storageKinds)('on %s', (kind) => {
  const open = async (options: JobsOptions = {}) => {
    const { clock, settle, start } = createDeployment(kind);
    const endpoint = { isDown: false, starts: [] as { input: string; atMs: number }[] };
    const hook = defineJob({
      name: 'hook',
      run: (input: string) => {
        if (endpoint.isDown) throw new Error('the endpoint is down');
        endpoint.starts.push({ input, atMs: clock.now() });
        return input === 'hang' ? new Promise<never>(() => {}) : input;
      },
    });
    const children = [jobs(hook, { workers: 2, isolation: 'inline', keepMs: 3_600_000, ...options }), keyed(order)];
    const { system, metrics } = await start(children);
    const pool = system.pool(hook);
    const submit = async (lane: string, ...ids: readonly string[]) => {
      for (const id of ids) await settle(pool.lane(lane).submit(`${lane} ${id}`, { id }));
    };
    const fail = async (lane: string, ...ids: readonly string[]) => {
      endpoint.isDown = true;
      await submit(lane, ...ids);
      await clock.advance(10_000);
      endpoint.isDown = false;
    };
    return { clock, settle, system, metrics, hook, pool, endpoint, submit, fail, letters: system.deadLettersOf(hook) };
  };

  test('the error for a misspelt state lists the states of unfinished jobs too', async () => {
    const { settle, system, hook } = await open();
    await expect(settle(system.keys(hook, { state: 'wating' }))).rejects.toThrow(/running, retrying, waiting, delayed/);
  });

  test('keys lists the jobs of exactly one lane, and never a lane record', async () => {
    const { settle, system, hook, pool, submit } = await open();
    for (const lane of ['acme', 'idle']) await settle(pool.lane(lane).pause());
    await submit('acme', 'a', 'b', 'c');
    for (const lane of ['Acme', 'acme 2']) await submit(lane, 'a', 'x~acme~y');
    await settle(pool.submit('plain', { id: '~acme~' }));

    const first = await settle(system.keys(hook, { lane: 'acme', limit: 2 }));
    expect(first).toMatchObject({ total: 3, actors: [{ lane: 'acme', id: 'a' }, { id: 'b' }] });
    const rest = await settle(system.keys(hook, { lane: 'acme', after: first.next }));
    expect(rest.actors).toMatchObject([{ key: pool.lane('acme').keyOf('c'), id: 'c' }]);
    const totalOf = async (query: Parameters<typeof system.keys>[1]) => (await settle(system.keys(hook, query))).total;
    expect(await totalOf({ lane: 'acme', state: 'waiting' })).toBe(3);
    expect(await totalOf({ lane: 'acme', state: 'done' })).toBe(0);
    expect(await totalOf({ lane: 'acme 2' })).toBe(2);
    expect(await totalOf({ lane: 'idle' })).toBe(0);
    expect(await totalOf({})).toBe(8);
  });

  test('keys reads only the jobs of its lane, however many that has', { tags: 'slow' }, async () => {
    const { settle, system, hook, pool } = await open();
    const sizes = { a: 700, b: 3, c: 1_100 };
    for (const [name, length] of Object.entries(sizes)) {
      const lane = pool.lane(name);
      await settle(lane.pause());
      await settle(Promise.all(Array.from({ length }, (_, id) => lane.submit('input', { id: `${id}` }))));
    }
    await settle(system.keys(hook));
    const tokenAt = vi.spyOn(ActorTable.prototype, 'tokenAt');
    onTestFinished(() => tokenAt.mockRestore());
    for (const [lane, size] of Object.entries(sizes)) {
      tokenAt.mockClear();
      expect((await settle(system.keys(hook, { lane }))).total).toBe(size);
      expect(tokenAt).toHaveBeenCalledTimes(size);
    }
  });

  test('dead letters are listed by lane, also after removals and new failures', async () => {
    const { settle, letters, fail } = await open();
    const idsOf = async (lane: string) => (await settle(letters.list({ lane }))).letters.map(({ id }) => id);
    await fail('acme', 'a');
    await fail('other', 'x');
    await fail('acme', 'b');
    expect(await settle(letters.list({ lane: 'acme', limit: 1 }))).toMatchObject({
      total: 2,
      letters: [{ number: 1, lane: 'acme', id: 'a' }],
    });
    expect((await settle(letters.list({ lane: 'acme', after: 1 }))).letters).toMatchObject([{ number: 3 }]);
    await settle(letters.remove(1));
    await fail('acme', 'c');
    expect(await idsOf('acme')).toEqual(['b', 'c']);
    await settle(letters.remove(4));
    const pages = await settle(Promise.all(['acme', 'other', 'none'].map((lane) => letters.list({ lane }))));
    expect(pages.map((page) => page.letters.map(({ id }) => id))).toEqual([['b'], ['x'], []]);
  });

  test('resent jobs join the end of their lane, and obey its pause and its rate', async () => {
    const lanes = { ordered: true, rateLimit: { max: 1, perMs: 1_000 } };
    const { clock, settle, pool, endpoint, letters, submit, fail } = await open({ lanes });
    await fail('other', 'x');
    for (const round of [1, 2]) {
      await fail('acme', `a${round}`, `b${round}`);
      await settle(pool.lane('acme').pause());
      await submit('acme', `c${round}`);
      // Each letter is resent only once, even by two operators at once.
      const resend = () => letters.resendAll({ lane: 'acme' });
      await settle(Promise.all([resend(), resend()]));
      await clock.advance(5_000);
      expect(endpoint.starts).toEqual([]);
      await settle(pool.lane('acme').resume());
      await clock.advance(5_000);
      const starts = endpoint.starts.splice(0);
      expect(starts.map(({ input }) => input)).toEqual(['c', 'a', 'b'].map((id) => `acme ${id}${round}`));
      const gapsMs = starts.slice(1).map(({ atMs }, index) => atMs - (starts[index]?.atMs ?? atMs));
      expect(Math.min(...gapsMs)).toBeGreaterThanOrEqual(1_000);
    }
    expect((await settle(letters.list())).letters).toMatchObject([{ lane: 'other' }]);
    expect(await settle(letters.resendAll({ lane: 'other' }))).toEqual({ handled: 1, left: 0 });
  });

  test('a lane filter that could never match is refused', async () => {
    const { settle, system, hook, letters } = await open();
    await expect(settle(system.keys(order, { lane: 'acme' }))).rejects.toThrow('only to the durable jobs');
    await expect(settle(system.deadLettersOf(order).resendAll({ lane: 'a' }))).rejects.toThrow('only to the durable');
    await expect(settle(system.keys(hook, { lane: 'a~b' }))).rejects.toThrow('without the character ~');
    await expect(settle(letters.resendAll({ lane: '' }))).rejects.toThrow('lane');
    await expect(settle(letters.list({ lane: 'acme', key: 'a' }))).rejects.toThrow('cannot be combined');
  });

  test('the metrics can be read at every moment of a restart of the pool', async () => {
    const { clock, settle, system, metrics, submit } = await open();
    await submit('acme', 'a');
    let isRestarted = false;
    await settle(system.terminateChild('hook'));
    const restart = system.restartChild('hook').finally(() => {
      isRestarted = true;
    });
    for (let step = 1; !isRestarted; step++) {
      expect(() => metrics.read()).not.toThrow();
      await (step % 200 === 0 ? clock.advance(1) : undefined);
    }
    await restart;
  });

  test("the metrics show a pool's waiting jobs and the age of the oldest, without a label for its lanes", async () => {
    const { clock, settle, metrics, pool, submit } = await open({ workers: 1 });
    const scrape = async () => {
      metrics.read();
      await clock.advance(100);
      const samples = ['jobs_waiting', 'jobs_oldest_waiting_seconds'].flatMap((wanted) =>
        metrics.read().filter(({ name }) => name === wanted),
      );
      expect(samples.map(({ labels }) => labels)).toEqual([{ pool: 'hook' }, { pool: 'hook' }]);
      return samples.map(({ value }) => Math.round(value / 10) * 10 || Math.trunc(value));
    };
    const lane = pool.lane('acme');
    await settle(lane.pause());
    await settle(lane.submit('delayed', { id: 'delayed', delayMs: 86_400_000 }));
    expect(await scrape()).toEqual([0, 0]);
    await submit('acme', 'old');
    await clock.advance(60_000);
    await settle(lane.submit('urgent', { id: 'urgent', priority: 9 }));
    await clock.advance(30_000);
    expect(await scrape()).toEqual([2, 90]);
    await settle(lane.cancel('old'));
    expect(await scrape()).toEqual([1, 30]);
    await settle(lane.resume());
    await settle(lane.resultOf('urgent'));
    expect(await scrape()).toEqual([0, 0]);

    for (const input of ['hang', 'plain']) void pool.run(input);
    await clock.advance(20_000);
    expect(await scrape()).toEqual([1, 20]);
  });
});
