/** Pools with real threads and processes, in which a job that kills its worker affects no other job. */
// @module-tag slow
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { AnyStateMachine } from 'xstate';
import {
  type ActorDefinition,
  actor,
  createSystem,
  defineJob,
  defineSupervisor,
  type JobDefinition,
  jobs,
  transfer,
} from '../../../index.ts';
import { isAlive, isolations } from '../../support/runtime/isolated.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

interface Order {
  readonly how?: string;
  readonly bytes?: Uint8Array;
  readonly items?: number[];
}
// The module is JavaScript that imports from dist/, so it has no types.
const file = new URL('../../support/runtime/jobs.mjs', import.meta.url).href;
const { deed } = (await import(file)) as { readonly deed: JobDefinition<Order, unknown> };

describe.each(isolations)('in a %s', (isolation) => {
  test('only the job that exits, exhausts or hangs its worker fails, and its error gives the reason', async () => {
    const limits = { workers: 2, isolation, heapMb: 48 };
    const children = [jobs(deed, limits), jobs(deed, { ...limits, name: 'strict', workers: 1, hungAfterMs: 2_000 })];
    const system = await createSystem({ tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', children }) });
    const pool = system.pool(deed);
    const ended = (how: string, one = pool) => one.run({ how }).catch((error: Error) => error.message);
    const bad = [ended('exit'), ended('fill'), ended('hang', system.pool(deed, 'strict')), ended('function')];
    const good = Array.from({ length: 8 }, () => pool.run({}));
    expect(await Promise.all(bad)).toEqual([
      expect.stringContaining('error(EXIT_3)'),
      expect.stringContaining('outOfMemory'),
      expect.stringContaining('hung'),
      expect.stringContaining('is a function'),
    ]);
    expect(new Set(await Promise.all(good))).toEqual(new Set(['done']));

    const bytes = new Uint8Array(1_000_000);
    const result = (await pool.run(transfer({ bytes }, [bytes.buffer]))) as Uint8Array;
    expect([result.length, result[0]]).toEqual([1_000_000, 2]);
    expect(bytes.length).toBe(isolation === 'thread' ? 0 : 1_000_000);
    await system.stop();
  });

  test('a queued job gets its input as it was', async () => {
    const system = await createSystem({ children: [jobs(deed, { workers: 1, isolation })] });
    const input = { items: [0] };
    const results = [1, 2, 3].map((item) => {
      input.items[0] = item;
      return system.pool(deed).run(input);
    });
    input.items[0] = -1;
    expect(await Promise.all(results)).toEqual([[1], [2], [3]]);
    await system.stop();
  });
});

test('by default, a job may block its thread or process for longer than an actor', async () => {
  const children = isolations.map((isolation) => jobs(deed, { name: isolation, isolation }));
  const system = await createSystem({ children });
  const results = isolations.map((name) => system.pool(deed, name).run({ how: 'block' }));
  expect(await Promise.all(results)).toEqual(['done', 'done']);
  await system.stop();
});

test('a job that its worker had not begun runs in the next worker', async () => {
  const children = [jobs(deed, { workers: 1 })];
  const system = await createSystem({ tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', children }) });
  const pool = system.pool(deed);
  expect(await pool.run({ how: 'end soon' })).toBe('done');
  expect(await pool.run({})).toBe('done');
  expect(pool.status()).toMatchObject({ done: 2, retried: 0, workers: [{ incarnation: 2 }] });
  await system.stop();
});

test('a buffer is transferred to an actor in a thread, and is lost with that thread', async () => {
  const { hole } = (await import(file)) as { readonly hole: ActorDefinition<AnyStateMachine> };
  const tree = defineSupervisor({
    name: 'app',
    strategy: 'one_for_one',
    children: [actor(hole, { isolation: 'thread' })],
  });
  const system = await createSystem({ tree });
  const ref = system.actor(hole);
  const see = (event: object) => {
    const bytes = new Uint8Array(1_000);
    void ref.send(transfer({ type: 'see', bytes, ...event }, [bytes.buffer]));
    return bytes.length;
  };
  expect(see({})).toBe(0);
  await ref.waitFor(({ context }) => (context as { readonly seen: number }).seen === 1_000);
  see({ dies: true });
  see({});
  ref.send({ type: 'see', bytes: new Uint8Array(5) });
  await ref.waitFor(({ context }) => (context as { readonly seen: number }).seen === 5);
  expect(system.deadLetters().letters.map(({ reason }) => reason)).toEqual(['crashed', 'crashed']);
  await system.stop();
});

test('a pool whose job cannot be loaded fails to start, and reports why', async () => {
  const lost = { ...deed, module: new URL('../../integration/nowhere.mjs', import.meta.url).href };
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [jobs(lost, { workers: 2 })] });
  await expect(createSystem({ tree })).rejects.toThrow('nowhere.mjs does not exist');
});

test('stored jobs that exit their workers do not prevent a start', async () => {
  const store = join(temporaryDirectory(), 'jobs.db');
  const keepMs = 600_000;
  const ids = ['a', 'b', 'c'];
  const blocked = defineJob({ name: deed.name, run: (_: Order, signal) => once(signal, 'abort').then(() => 0) });
  const first = await createSystem({ children: [jobs(blocked, { isolation: 'inline', keepMs, workers: 1 })], store });
  for (const id of ids) await first.pool(blocked).submit({ how: 'exit' }, { id });
  await first.stop();

  // With many workers, the first is up long before the last.
  const second = await createSystem({ children: [jobs(deed, { keepMs, workers: 8 })], store });
  for (const id of ids) await expect(second.pool(deed).resultOf(id)).rejects.toMatchObject({ code: 'WORKER_DIED' });
  await second.stop();
});

test('by default, a pool adds a process for a waiting job, and stops it when it is idle', async () => {
  const children = [
    jobs(deed, { isolation: 'process' }),
    jobs(deed, { name: 'fixed', isolation: 'process', workers: 2 }),
  ];
  const system = await createSystem({ children });
  const pidsOf = (name: string) =>
    system
      .pool(deed, name)
      .status()
      .workers.flatMap(({ pid }) => pid ?? []);
  const [firstPids, fixedPids] = [pidsOf('deed'), pidsOf('fixed')];
  expect([firstPids.length, fixedPids.length]).toEqual([1, 2]);
  expect(await Promise.all([system.pool(deed).run({}), system.pool(deed).run({})])).toEqual(['done', 'done']);
  const pids = pidsOf('deed');
  expect(pids).toHaveLength(Math.min(2, availableParallelism()));
  await expect.poll(() => pids.filter(isAlive)).toEqual(firstPids);
  expect(pidsOf('fixed')).toEqual(fixedPids);
  await system.stop();
});

test('a pool that starts its workers on demand still fails to start if its module cannot load', async () => {
  const job = defineJob({ name: 'lost', module: new URL('./missing.mjs', file).href, run: () => 1 });
  await expect(createSystem({ children: [jobs(job)] })).rejects.toThrow('missing.mjs');
});
