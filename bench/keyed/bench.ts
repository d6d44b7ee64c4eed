/** `bench -- keyed` measures keyed actors and durable jobs. Each part is described in its own file. */
import { defineBench } from '../report.ts';
import { benchmarkCatchUp, benchmarkPass } from './feed.ts';
import { benchmarkFollowedRate } from './followedRate.ts';
import { benchmarkBacklog, benchmarkLanes } from './lanes.ts';
import { benchmarkListing } from './listing.ts';
import { benchmarkNeighbour } from './neighbour.ts';
import { benchmarkOverload } from './overload.ts';
import type { Plan, WorkloadSize } from './plan.ts';
import { benchmarkRealisticLoads } from './realistic.ts';
import { benchmarkCompetitors } from './rivals.ts';
import { scale } from './scale.ts';
import { benchmarkSmallHeap } from './smallHeap.ts';
import { benchmarkFlushes, benchmarkSustainedJobs } from './sustained.ts';
import { benchmarkWorkflows } from './workflows.ts';

const fullSize: WorkloadSize = {
  rounds: 3,
  warmUpMs: 1_000,
  measureMs: 3_000,
  timers: 5_000,
  keyCounts: [100_000, 1_000_000],
  scatteredEvents: 20_000,
  overloadMs: 30_000,
  sustainedMs: 80_000,
  listedKeys: 100_000,
  checkpointWaitMs: 12_000,
};

/** The workload for `--quick`: a smoke test that is too short to give reliable results. */
const quickSize: WorkloadSize = {
  rounds: 1,
  warmUpMs: 100,
  measureMs: 300,
  timers: 200,
  keyCounts: [1_000, 4_000],
  scatteredEvents: 500,
  overloadMs: 1_000,
  sustainedMs: 1_000,
  listedKeys: 2_000,
  checkpointWaitMs: 0,
};

const parts = {
  rivals: benchmarkCompetitors,
  realistic: benchmarkRealisticLoads,
  workflows: benchmarkWorkflows,
  scale,
  overload: (plan: Plan) => benchmarkOverload('overload', plan),
  capacity: (plan: Plan) => benchmarkOverload('capacity', plan),
  listing: benchmarkListing,
  sustained: benchmarkSustainedJobs,
  flushes: benchmarkFlushes,
  neighbour: benchmarkNeighbour,
  heap: benchmarkSmallHeap,
  lanes: benchmarkLanes,
  backlog: benchmarkBacklog,
  catchUp: benchmarkCatchUp,
  pass: benchmarkPass,
  followed: benchmarkFollowedRate,
};

export const keyedBench = defineBench<Plan>('keyed', parts, (isQuick, logProgress) => ({
  size: isQuick ? quickSize : fullSize,
  logProgress,
}));
