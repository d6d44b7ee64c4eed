/** `bench -- keyed` measures keyed actors and durable jobs. Each part is described in its own file. */
import { defineBench } from '../report.ts';
import { listing } from './listing.ts';
import { overload } from './overload.ts';
import type { Plan, WorkloadSize } from './plan.ts';
import { realistic } from './realistic.ts';
import { rivals } from './rivals.ts';
import { scale } from './scale.ts';

const fullSize: WorkloadSize = {
  rounds: 3,
  warmUpMs: 1_000,
  measureMs: 3_000,
  timers: 5_000,
  keyCounts: [100_000, 1_000_000],
  scatteredEvents: 20_000,
  overloadMs: 30_000,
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
  listedKeys: 2_000,
  checkpointWaitMs: 0,
};

const parts = {
  rivals,
  realistic,
  scale,
  overload: (plan: Plan) => overload('overload', plan),
  capacity: (plan: Plan) => overload('capacity', plan),
  listing,
};

export const keyedBench = defineBench<Plan>('keyed', parts, (isQuick, logProgress) => ({
  size: isQuick ? quickSize : fullSize,
  logProgress,
}));
