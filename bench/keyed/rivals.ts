/**
 * The `rivals` part runs the same statechart on Isochron, workerd, Restate and hand-written SQLite code, and the same
 * job on Isochron and BullMQ. Every system syncs to disk before it acknowledges.
 */
import { checkThreshold, type PartResult } from '../report.ts';
import { type Contestant, compareContestants, type Target } from './comparison.ts';
import type { Plan, TrialResults, WorkloadSize } from './plan.ts';
import { bullMqQueue, whyBullMqUnavailable } from './systems/bullmq.ts';
import { openHandWritten } from './systems/handWritten.ts';
import {
  countStreams,
  createCartClient,
  createIdempotentCartClient,
  isochronQueue,
  openShop,
  passivatingCart,
  type Storage,
} from './systems/isochron.ts';
import { openRestate, whyRestateUnavailable } from './systems/restate.ts';
import { openWorkerd } from './systems/workerd.ts';
import { whyFsyncUnavailable, whyPackageUnavailable } from './testbed.ts';
import {
  measureDurableJobs,
  measureEvents,
  measureRecovery,
  measureThroughput,
  measureTimerLateness,
} from './workloads.ts';

const actorKindCount = 20;
const streamsMax = 8;

const measureIsochron = async (directory: string, storage: Storage, size: WorkloadSize): Promise<TrialResults> => {
  const { system, restart } = await openShop(directory, storage);
  const carts = createCartClient(system);
  return {
    ...(await measureEvents(carts, size)),
    ...(await measureThroughput(createIdempotentCartClient(system), size, ' with IDs')),
    'active timers p99': [await measureTimerLateness(carts, size), 'ms'],
    'passivated timers p99': [await measureTimerLateness(createCartClient(system, passivatingCart), size), 'ms'],
    ...(storage === 'NATS' && (await measureRecovery(carts, restart))),
  };
};

export const contestants: Readonly<Record<string, Contestant>> = {
  'Isochron SQLite': { run: (directory, size) => measureIsochron(directory, 'SQLite', size) },
  'Isochron NATS': {
    whyUnavailable: whyFsyncUnavailable,
    run: (directory, size) => measureIsochron(directory, 'NATS', size),
  },
  'hand-written': { run: (directory, size) => measureEvents(openHandWritten(directory), size) },
  workerd: {
    whyUnavailable: () => whyPackageUnavailable('workerd'),
    run: async (directory, size) => measureEvents(await openWorkerd(directory), size),
  },
  Restate: {
    whyUnavailable: whyRestateUnavailable,
    isOffline: true,
    run: async (directory, size) => {
      const carts = await openRestate(directory);
      return { ...(await measureEvents(carts, size)), ...(await measureRecovery(carts, carts.restart)) };
    },
  },
  'Isochron SQLite pool': { run: (directory, size) => measureDurableJobs(isochronQueue(directory, 'SQLite'), size) },
  'Isochron NATS pool': {
    whyUnavailable: whyFsyncUnavailable,
    run: (directory, size) => measureDurableJobs(isochronQueue(directory, 'NATS'), size),
  },
  BullMQ: {
    whyUnavailable: whyBullMqUnavailable,
    run: (directory, size) => measureDurableJobs(bullMqQueue(directory), size),
  },
  [`${actorKindCount} actor kinds`]: {
    run: async (directory) => ({ streams: [await countStreams(directory, actorKindCount), 'streams'] }),
  },
};

const competitorMetricNames = (measurement: string): readonly string[] => [
  `workerd: ${measurement}`,
  `Restate: ${measurement}`,
];

const commonTargets = (system: string): readonly Target[] => [
  { name: `${system}: warm keys`, baselines: competitorMetricNames('warm keys'), op: '>=', limit: 'release' },
  { name: `${system}: hot key`, baselines: competitorMetricNames('hot key'), op: '>=', limit: 12 },
  { name: `${system}: new keys`, baselines: competitorMetricNames('new keys'), op: '>=', limit: 6 },
  { name: `${system}: warm keys with IDs`, baselines: [`${system}: warm keys`], op: '>=', limit: 'release' },
  { name: `${system}: hot key with IDs`, baselines: [`${system}: hot key`], op: '>=', limit: 'release' },
  { name: `${system}: passivated timers p99`, baselines: [`${system}: active timers p99`], op: '<=', limit: 1.5 },
];

const targets: readonly Target[] = [
  { name: 'Isochron SQLite: sequential p50', baselines: ['workerd: sequential p50'], op: '<=', limit: 0.7 },
  { name: 'Isochron SQLite: warm keys', baselines: ['hand-written: warm keys'], op: '>=', limit: 'release' },
  ...commonTargets('Isochron SQLite'),
  ...commonTargets('Isochron NATS'),
  { name: 'Isochron NATS: recovery', baselines: ['Restate: recovery'], op: '<=', limit: 1 },
  { name: 'Isochron SQLite pool: jobs', baselines: ['BullMQ: jobs'], op: '>=', limit: 2 },
  { name: 'Isochron NATS pool: jobs', baselines: ['BullMQ: jobs'], op: '>=', limit: 1.2 },
];

export const benchmarkCompetitors = async (plan: Plan): Promise<PartResult> => {
  const result = await compareContestants('rivals', contestants, targets, plan);
  const streamCountLabel = `${actorKindCount} actor kinds: streams`;
  const { median } = result.figures[streamCountLabel]!;
  return { ...result, bars: [checkThreshold(streamCountLabel, median, 'streams', '<=', streamsMax), ...result.bars] };
};
