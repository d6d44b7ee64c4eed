/**
 * `bench -- actors` compares the runtime with raw XState and a plain function call. It also measures large actor
 * populations, restarts and the overhead of a viewer. `--part <name>` runs one part, and `--quick` shortens the run.
 */
import { defineBench, findComparisonManifest } from '../report.ts';
import { measureViewerOverhead } from './observation.ts';
import { measureSpawnCosts, restart, throughput } from './throughput.ts';

/**
 * Performance varies between processes, so the benchmark starts fresh processes `generations` times and measures each
 * set `rounds` times. A full run takes two minutes.
 */
const fullRun = { generations: 3, rounds: 3 };
const quickRun = { generations: 1, rounds: 2 };

export const actorsBench = defineBench(
  'actors',
  { throughput, population: measureSpawnCosts, restart, observation: measureViewerOverhead },
  (isQuick, logProgress) => ({
    comparisonManifest: findComparisonManifest(),
    logProgress,
    ...(isQuick ? quickRun : fullRun),
  }),
);
