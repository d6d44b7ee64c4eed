/**
 * The `rivals` part runs the same statechart on Isochron, workerd, Restate and hand-written SQLite code, and the same
 * job on Isochron and BullMQ. Every system syncs to disk before it acknowledges. Each bar is the median of ratios
 * between figures of the same round. A rival that is not installed is reported as not measured.
 */
import { type Bar, bar, type Figure, median, type Part } from '../report.ts';
import type { Plan, Results, Size } from './plan.ts';
import { bullMqQueue, missingBullMq } from './systems/bullmq.ts';
import { openHandWritten } from './systems/handWritten.ts';
import {
  cartsOf,
  cartsWithIds,
  countStreams,
  isochronQueue,
  openShop,
  type Storage,
  sleepyCart,
} from './systems/isochron.ts';
import { missingRestate, openRestate } from './systems/restate.ts';
import { openWorkerd } from './systems/workerd.ts';
import { missingFsync, missingPeer } from './testbed.ts';
import { runTrials } from './trials.ts';
import { durableJobs, events, recovery, throughput, timerLateness } from './workloads.ts';

interface Contestant {
  /** Returns the reason why the system cannot run on this machine, if there is one. */
  readonly missing?: () => string | undefined;
  readonly isOffline?: boolean;
  readonly run: (directory: string, size: Size) => Promise<Results>;
}

const actorKinds = 20;
const streamsMax = 8;

const isochron = async (directory: string, storage: Storage, size: Size): Promise<Results> => {
  const { system, restart } = await openShop(directory, storage);
  const carts = cartsOf(system);
  return {
    ...(await events(carts, size)),
    ...(await throughput(cartsWithIds(system), size, ' with IDs')),
    'active timers p99': [await timerLateness(carts, size), 'ms'],
    'passivated timers p99': [await timerLateness(cartsOf(system, sleepyCart), size), 'ms'],
    ...(storage === 'NATS' && (await recovery(carts, restart))),
  };
};

export const contestants: Readonly<Record<string, Contestant>> = {
  'Isochron SQLite': { run: (directory, size) => isochron(directory, 'SQLite', size) },
  'Isochron NATS': { missing: missingFsync, run: (directory, size) => isochron(directory, 'NATS', size) },
  'hand-written': { run: (directory, size) => events(openHandWritten(directory), size) },
  workerd: {
    missing: () => missingPeer('workerd'),
    run: async (directory, size) => events(await openWorkerd(directory), size),
  },
  Restate: {
    missing: missingRestate,
    isOffline: true,
    run: async (directory, size) => {
      const carts = await openRestate(directory);
      return { ...(await events(carts, size)), ...(await recovery(carts, carts.restart)) };
    },
  },
  'Isochron SQLite pool': { run: (directory, size) => durableJobs(isochronQueue(directory, 'SQLite'), size) },
  'Isochron NATS pool': {
    missing: missingFsync,
    run: (directory, size) => durableJobs(isochronQueue(directory, 'NATS'), size),
  },
  BullMQ: { missing: missingBullMq, run: (directory, size) => durableJobs(bullMqQueue(directory), size) },
  [`${actorKinds} actor kinds`]: {
    run: async (directory) => ({ streams: [await countStreams(directory, actorKinds), 'streams'] }),
  },
};

/** A limit for the ratio of a figure to the best of its baselines. */
type Target = readonly [figure: string, baselines: readonly string[], op: Bar['op'], limit: number];

const bestRival = (measurement: string): readonly string[] => [`workerd: ${measurement}`, `Restate: ${measurement}`];

const targetsOf = (system: string, warmLimit: number): readonly Target[] => [
  [`${system}: warm keys`, bestRival('warm keys'), '>=', warmLimit],
  [`${system}: hot key`, bestRival('hot key'), '>=', 12],
  [`${system}: new keys`, bestRival('new keys'), '>=', 6],
  [`${system}: warm keys with IDs`, [`${system}: warm keys`], '>=', 0.8],
  [`${system}: hot key with IDs`, [`${system}: hot key`], '>=', 0.8],
  [`${system}: passivated timers p99`, [`${system}: active timers p99`], '<=', 1.5],
];

const targets: readonly Target[] = [
  ['Isochron SQLite: sequential p50', ['workerd: sequential p50'], '<=', 0.7],
  ['Isochron SQLite: warm keys', ['hand-written: warm keys'], '>=', 0.33],
  ...targetsOf('Isochron SQLite', 10),
  ...targetsOf('Isochron NATS', 8),
  ['Isochron NATS: recovery', ['Restate: recovery'], '<=', 1],
  ['Isochron SQLite pool: jobs', ['BullMQ: jobs'], '>=', 2],
  ['Isochron NATS pool: jobs', ['BullMQ: jobs'], '>=', 1.5],
];

/** Returns the bar against the strongest baseline that was measured. Its name says which one that was. */
const barOf = (figures: Readonly<Record<string, Figure>>, [name, baselines, op, limit]: Target): Bar | undefined => {
  const candidates = baselines.flatMap((baseline) => {
    const ours = figures[name];
    const theirs = figures[baseline];
    if (ours === undefined || theirs === undefined) return [];
    const ratio = median(ours.samples.map((value, round) => value / theirs.samples[round]!));
    return [bar(`${name} / ${baseline}`, ratio, '×', op, limit)];
  });
  return candidates.sort((a, b) => (op === '>=' ? a.value - b.value : b.value - a.value))[0];
};

export const rivals = async (plan: Plan): Promise<Part> => {
  const notMeasured: Record<string, string> = {};
  for (const [system, { missing }] of Object.entries(contestants)) {
    const reason = missing?.();
    if (reason !== undefined) notMeasured[system] = reason;
  }
  const trials = Object.entries(contestants)
    .filter(([system]) => !(system in notMeasured))
    .map(([system, { isOffline = false }]) => ({ part: 'rivals' as const, system, isOffline }));
  const figures = await runTrials(trials, plan.size.rounds, plan);
  const streams = `${actorKinds} actor kinds: streams`;
  const bars = [bar(streams, figures[streams]!.median, 'streams', '<=', streamsMax)];
  for (const target of targets) {
    const [name, baselines] = target;
    const ratioBar = barOf(figures, target);
    if (ratioBar !== undefined) bars.push(ratioBar);
    else notMeasured[`${name} / ${baselines.join(' or ')}`] = 'one side of the ratio is missing';
  }
  return { figures, bars, notMeasured };
};
