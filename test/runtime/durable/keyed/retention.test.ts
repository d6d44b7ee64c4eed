/** When finished actors expire, after a change of `keepMs` or a jump of the clock. */
import { describe, expect, test, vi } from 'vitest';
import { createMachine } from 'xstate';
import { defineActor, defineJob, delay, jobs, keyed } from '../../../../index.ts';
import { RetentionSweep, retentionOf } from '../../../../runtime/durable/keyed/retention.ts';
import { createDeployment, storageKinds } from '../../../support/durable/deployment.ts';
import { faultySqlite } from '../../../support/durable/lives/stores.ts';

const order = defineActor({
  name: 'order',
  durable: { version: 1 },
  machine: createMachine({ initial: 'open', states: { open: { on: { end: 'closed' } }, closed: { type: 'final' } } }),
});
const forever = Number.POSITIVE_INFINITY;

describe.each(storageKinds)('on %s', { tags: 'slow' }, (kind) => {
  test.each([
    [forever, 20_000, [1, 0]],
    [600_000, 20_000, [1, 0]],
    [10_000, 20_000, [1, 0]],
    [10_000, forever, [1, 1]],
  ])('a retention of %d ms is replaced by %d ms', async (before, after, expected) => {
    const { start, settle, clock, server } = createDeployment(kind);
    server.shardCount = 1;
    const old = await start([keyed(order, { keepMs: before })]);
    await settle(old.system.actor(order, 'a').send({ type: 'end' }));
    await old.stop();
    await clock.advance(8_000);
    const { system } = await start([keyed(order, { keepMs: after, idleMs: 500 })]);
    const countLater = async (): Promise<number> => {
      await clock.advance(8_000);
      return (await settle(system.keys(order, { status: 'done' }))).total;
    };
    expect([await countLater(), await countLater()]).toEqual(expected);
  });
});

test.each([-1, 1])('an actor that finishes just after a clock jump of %i hours expires on time', async (hours) => {
  const { start, settle, clock } = createDeployment('a local store');
  const process = await start([keyed(order, { keepMs: 5_000, idleMs: 500 })]);
  const { system } = process;
  // The actor must be active during the jump.
  await settle(system.actor(order, 'a').snapshot());
  process.clock.step(hours * 3_600_000);
  await settle(system.actor(order, 'a').send({ type: 'end' }));
  const countAfter = async (delayMs: number): Promise<number> => {
    await clock.advance(delayMs);
    return (await settle(system.keys(order, { status: 'done' }))).total;
  };
  expect([await countAfter(4_000), await countAfter(2_000)]).toEqual([1, 0]);
});

test.each([
  ['an unchanged', 200, 100, 200],
  ['a shorter', 200, 10, 160],
  ['a longer', 200, 500, 590],
  ['a new', undefined, 100, 250],
])('a final state of release 0.5 gets its expiry from %s retention', (_, untilMs, keepMs, expected) => {
  expect(retentionOf({ untilMs }, keepMs, 150, 90).untilMs).toBe(expected);
});

test('a takeover during a scan causes one more scan after it', async () => {
  const { clock } = createDeployment();
  const scan = vi.fn(() => new Promise<void>((resolve) => clock.after(20_000, resolve)));
  const sweep = new RetentionSweep({ keepMs: 1, clock, scan, reporter: {} as never, onDue: () => {} });
  sweep.scheduleScan();
  await clock.advance(2_000);
  sweep.scheduleScan();
  await clock.advance(15_000);
  expect(scan).toHaveBeenCalledTimes(1);
  await clock.advance(120_000);
  expect(scan).toHaveBeenCalledTimes(2);
});

test.each([
  ['its own commit fails', 'failing'],
  ['the previous commit runs', 'slow'],
] as const)('a waiting caller gets a result although %s for longer than the retention', async (_, fault) => {
  const { start, settle, clock } = createDeployment('a local store');
  const disk = faultySqlite(clock, () => clock.elapsed(), 0);
  const report = defineJob({
    name: 'report',
    run: async (_input, _signal, _world, tell) => {
      disk[fault](4_000);
      if (fault === 'slow') tell('halfway');
      await delay(clock, 800);
      return 'ready';
    },
  });
  const { system, stop } = await start([jobs(report, { isolation: 'inline', keepMs: 0 })], { store: disk.store });
  expect(await settle(system.pool(report).run({}, { id: 'a' }))).toBe('ready');
  await clock.advance(1_100);
  expect((await settle(system.keys(report))).total).toBe(0);
  await stop();
});

describe.each(storageKinds)('a job id on %s', (kind) => {
  const keepMs = 3_000;

  const deploy = () => {
    const deployment = createDeployment(kind);
    const { clock, settle } = deployment;
    deployment.server.shardCount = 1;
    const stamp = defineJob({ name: 'stamp', run: () => clock.now() });
    const start = () => {
      const { starting, stop } = deployment.launch([jobs(stamp, { isolation: 'inline', keepMs })]);
      const readResultAgeMs = async (): Promise<number> => {
        const finishedMs = await settle(starting.then((system) => system.pool(stamp).run({}, { id: 'a' })));
        return clock.now() - finishedMs;
      };
      return { stop, readResultAgeMs };
    };
    return { clock, start };
  };

  test('expires although it is in constant use', async () => {
    const { clock, start } = deploy();
    const { readResultAgeMs } = start();
    const ages: number[] = [];
    while (ages.length < 60) {
      ages.push(await readResultAgeMs());
      await clock.advance(300);
    }
    expect(Math.max(...ages)).toBeGreaterThan(keepMs - 500);
    expect(Math.max(...ages)).toBeLessThan(keepMs + 200);
  });

  test('is free at once if it has expired while no process was running', async () => {
    const { clock, start } = deploy();
    for (let run = 0; run < 3; run++) {
      const { readResultAgeMs, stop } = start();
      expect(await readResultAgeMs()).toBeLessThan(keepMs);
      await stop();
      await clock.advance(4 * keepMs);
    }
  });
});
