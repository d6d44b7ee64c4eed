/** Tests that the simulator is deterministic, applies each fault as documented, and detects bugs. */
// @module-tag slow
import { expect, test } from 'vitest';
import { clockFact, leaderFact } from '../../actors/facts.ts';
import { epoch } from '../../actors/time/epoch.ts';
import type { AnyDefinition } from '../../index.ts';
import { anyDefinition } from '../../runtime/core/definition/define.ts';
import { drawScenario, shrink } from '../../simulation/fuzz.ts';
import {
  type Fault,
  parseScenario,
  runScenario,
  type Scenario,
  SimulatedCluster,
  type TraceEntry,
} from '../../simulation/index.ts';
import { Faults } from '../../simulation/run.ts';
import { Watch } from '../../simulation/watch.ts';

const seed = Number(process.env.ISOCHRON_SEED ?? 20_261_121);
const minuteMs = 60_000;

test(`the same seed gives the same trace, and a different seed a different one (seed ${seed})`, async () => {
  const runOf = (of: number) => runScenario(drawScenario(of, { durationMs: minuteMs, validators: 2, devices: 1 }));
  const [first, again, other] = [await runOf(seed), await runOf(seed), await runOf(seed + 1)];
  expect(again.traceHash).toBe(first.traceHash);
  expect(other.traceHash).not.toBe(first.traceHash);
});

// ── Effects of faults ──

type Look = (cluster: SimulatedCluster, entries: readonly TraceEntry[]) => void;

/** Applies faults to a cluster of two validators and a device, and runs assertions at the given times in ms. */
const during = async (faults: readonly Fault[], looks: Readonly<Record<number, Look>>): Promise<void> => {
  const scenario = parseScenario({ seed, durationMs: minuteMs, faults: [...faults] });
  const entries: TraceEntry[] = [];
  const cluster = await SimulatedCluster.create(scenario);
  const watch = new Watch(cluster, { onEntry: (entry) => entries.push(entry) });
  watch.startAll();
  const times = Object.keys(looks).map(Number);
  const errors: unknown[] = [];
  for (const atMs of times)
    cluster.clock.after(atMs, () => {
      try {
        looks[atMs]?.(cluster, entries);
      } catch (error) {
        errors.push(error);
      }
    });
  await new Faults(cluster, watch, scenario).play(Math.max(...times));
  if (errors.length > 0) throw errors[0];
  expect(watch.violations).toEqual([]);
};

const leaderOf = (cluster: SimulatedCluster, node: string): string | undefined =>
  cluster.facts(node).get(leaderFact)?.name;
const startsOf = (entries: readonly TraceEntry[], node: string): number =>
  entries.filter((entry) => entry.type === 'started' && entry.node === node).length;

const crash = (node: string, atMs: number, forMs: number, disk: 'keep' | 'lose' | 'tear' = 'keep'): Fault => ({
  type: 'crash',
  atMs,
  node,
  forMs,
  disk,
});

test('a crashed node stays down for the duration of the fault, and restarts with its stored state', () =>
  during([crash('validator-2', 30_000, 20_000)], {
    49000: (cluster) => expect(cluster.isRunning('validator-2')).toBe(false),
    70000: (cluster, entries) => {
      expect(startsOf(entries, 'validator-2')).toBe(2);
      expect(cluster.facts('validator-2').get(leaderFact)?.term).toBeGreaterThan(256);
    },
  }));

test('overlapping crashes keep a node down until both have ended', () =>
  during([crash('device-1', 20_000, 30_000), crash('device-1', 30_000, 5_000)], {
    40000: (cluster) => expect(cluster.isRunning('device-1')).toBe(false),
    51000: (cluster) => expect(cluster.isRunning('device-1')).toBe(true),
  }));

test.each(['lose', 'tear'] as const)(
  'a node recovers from a crash during a disk write, with disk set to "%s"',
  (disk) =>
    during([crash('device-1', 31_000, 9_000, disk)], {
      39999: (cluster) => expect(cluster.isRunning('device-1')).toBe(false),
      70000: (cluster, entries) => {
        expect(startsOf(entries, 'device-1')).toBe(2);
        expect(cluster.isSynchronized('device-1')).toBe(true);
      },
    }),
);

test('a killed actor is restarted by its supervisor while its node stays up', () =>
  during([{ type: 'killActor', atMs: 30_000, node: 'device-1', actor: 'epoch' }], {
    31000: (cluster, entries) => {
      const time = cluster.tree('device-1')?.children.find(({ id }) => id.endsWith('/time'));
      expect(time?.children.map(({ incarnation }) => incarnation)).toEqual([2, 2]);
      expect(startsOf(entries, 'device-1')).toBe(1);
    },
  }));

test('each side of a partition elects a leader, and one leader remains after it heals', () =>
  during([{ type: 'partition', atMs: 20_000, groups: [['validator-1'], ['validator-2', 'device-1']], forMs: 30_000 }], {
    49000: (cluster) =>
      expect(['validator-1', 'validator-2'].map((node) => leaderOf(cluster, node))).toEqual([
        'validator-1',
        'validator-2',
      ]),
    90000: (cluster) => expect(leaderOf(cluster, 'validator-1')).toBe('validator-2'),
  }));

test('a one-way cut does not block the opposite direction', () =>
  during([{ type: 'oneWay', atMs: 20_000, from: ['validator-1', 'validator-2'], to: ['device-1'], forMs: 40_000 }], {
    59000: (cluster) => {
      expect(cluster.isSynchronized('device-1')).toBe(false);
      expect(cluster.network.connects('device-1', 'validator-2')).toBe(true);
    },
  }));

test('a slow link delays messages and a network fault drops them, until the faults end', async () => {
  const faults: readonly Fault[] = [
    { type: 'slowLink', atMs: 20_000, from: 'validator-2', to: 'device-1', delayMs: 700, forMs: 10_000 },
    { type: 'network', atMs: 40_000, loss: 1, forMs: 10_000 },
  ];
  const scenario = parseScenario({ seed, durationMs: minuteMs, faults: [...faults] });
  const cluster = await SimulatedCluster.create(scenario);
  const watch = new Watch(cluster);
  const copies: { readonly atMs: number; readonly delaysMs: readonly number[] }[] = [];
  cluster.listen(({ from, to }, delaysMs) => {
    if (from === 'validator-2' && to === 'device-1') copies.push({ atMs: watch.trace.nowMs(), delaysMs });
  });
  watch.startAll();
  await new Faults(cluster, watch, scenario).play(minuteMs);
  const within = (fromMs: number, toMs: number) => copies.filter(({ atMs }) => atMs > fromMs && atMs < toMs);
  expect(within(20_000, 30_000).every(({ delaysMs }) => delaysMs[0] === 700)).toBe(true);
  expect(within(40_000, 50_000).every(({ delaysMs }) => delaysMs.length === 0)).toBe(true);
  expect(within(50_000, minuteMs).every(({ delaysMs }) => delaysMs[0] === 0)).toBe(true);
  expect(Math.min(...[within(20_000, 30_000), within(40_000, 50_000)].map(({ length }) => length))).toBeGreaterThan(0);
});

test('a suspended leader is replaced, and resynchronises when it wakes up', () =>
  during([{ type: 'suspend', atMs: 20_000, node: 'validator-2', forMs: 60_000 }], {
    79000: (cluster) => expect(leaderOf(cluster, 'validator-1')).toBe('validator-1'),
    130000: (cluster) => {
      const epochs = cluster.nodes.map((node) => cluster.facts(node).get(clockFact)?.epoch);
      expect(new Set(epochs).size).toBe(1);
    },
  }));

test('the cluster survives a server outage, a disconnection, a full disk and a clock step', async () => {
  const faults: readonly Fault[] = [
    { type: 'serverDown', atMs: 20_000, forMs: 20_000 },
    { type: 'disconnect', atMs: 50_000, node: 'validator-2', forMs: 20_000 },
    { type: 'fullDisk', atMs: 80_000, node: 'device-1', forMs: 10_000 },
    { type: 'stepClock', atMs: 85_000, node: 'validator-1', byMs: 3_600_000 },
  ];
  const entries: TraceEntry[] = [];
  const result = await runScenario(parseScenario({ seed, durationMs: minuteMs, faults: [...faults] }), {
    onEntry: (entry) => entries.push(entry),
  });
  expect(result.violations).toEqual([]);
  expect(result.elections).toBeGreaterThan(1);
  expect(
    entries.some((entry) => entry.type === 'clock' && entry.node === 'device-1' && !entry.value.synchronized),
  ).toBe(true);
});

// ── Bug detection ──

/** Injects a bug: the epoch actor ignores the term of a beacon. */
const withEpochBug = (definition: AnyDefinition): AnyDefinition => {
  if (definition.name !== 'epoch') return definition;
  const machine = epoch.machine.provide({ guards: { isNewerBeacon: () => true } });
  const receives: typeof epoch.receives = (world) => {
    const original = epoch.receives?.(world) ?? {};
    const hear = original['beacon.beacon'];
    if (hear === undefined) return original;
    return {
      ...original,
      'beacon.beacon': (message, snapshot) => {
        const record = { ...snapshot.context.record, term: 0, seq: 0 };
        const context = { ...snapshot.context, record };
        return hear(message, Object.assign(Object.create(snapshot), { context }));
      },
    };
  };
  return anyDefinition({ ...epoch, machine, receives });
};

const foundWithin = 1_000;
const stepsMax = 10;

test(`an injected bug is found, and its scenario is shrunk to a few faults (seeds from ${seed})`, {
  timeout: 120_000,
}, async () => {
  const broken = async (scenario: Scenario): Promise<readonly string[]> =>
    (await runScenario(scenario, { replace: withEpochBug })).violations.map(({ promise }) => promise);
  let found: { readonly scenario: Scenario; readonly promises: readonly string[] } | undefined;
  for (let i = 0; i < foundWithin && found === undefined; i++) {
    const scenario = drawScenario(seed + i, { durationMs: 2 * minuteMs, validators: 2, devices: 1 });
    const promises = await broken(scenario);
    if (promises.length > 0) found = { scenario, promises };
  }
  expect(found).toBeDefined();
  const { scenario, promises } = found as NonNullable<typeof found>;
  const smallest = await shrink(scenario, async (one) =>
    (await broken(one)).some((promise) => promises.includes(promise)),
  );
  expect(smallest.faults.length).toBeLessThanOrEqual(stepsMax);
  expect(smallest.faults.length).toBeLessThanOrEqual(scenario.faults.length);
  expect(await broken(smallest)).toEqual(expect.arrayContaining([expect.stringMatching(/./)]));
});
