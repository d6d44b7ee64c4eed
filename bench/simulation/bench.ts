/**
 * `bench -- sim` measures the speed of a simulated cluster relative to real time, on one core with all invariants
 * enabled.
 */

import { runScenario } from '../../simulation/run.ts';
import { parseScenario, type ScenarioInput } from '../../simulation/scenario.ts';
import { type Bench, checkThreshold, describeMachine, figure, median } from '../report.ts';

interface Workload {
  readonly name: string;
  readonly cluster: Pick<ScenarioInput, 'preset' | 'validators' | 'devices'>;
  readonly minutes: number;
  /** Minimum speed as a multiple of real time. */
  readonly minSpeed: number;
}

const workloads: readonly Workload[] = [
  { name: '3 nodes, field', cluster: { preset: 'field' }, minutes: 120, minSpeed: 1_000 },
  { name: '3 nodes, lab', cluster: { preset: 'lab' }, minutes: 20, minSpeed: 200 },
  { name: '30 nodes, field', cluster: { preset: 'field', validators: 5, devices: 25 }, minutes: 12, minSpeed: 100 },
];

const minuteMs = 60_000;
const roundsDefault = 5;

const buildScenario = ({ cluster, minutes, name }: Workload) =>
  parseScenario({
    ...cluster,
    name,
    durationMs: minutes * minuteMs,
    network: { loss: 0.02, delayMs: 1, jitterMs: 20, duplication: 0.01 },
    clocks: { skewMs: 2_000, driftPpm: 40 },
  });

/** Returns the virtual duration of a run divided by its CPU time. */
const measureSpeed = async (workload: Workload): Promise<number> => {
  const cpuBefore = process.cpuUsage();
  const { virtualMs, violations } = await runScenario(buildScenario(workload));
  if (violations.length > 0) throw new Error(`${workload.name}: ${violations[0]?.promise}`);
  const { user, system } = process.cpuUsage(cpuBefore);
  return virtualMs / ((user + system) / 1_000);
};

export const simBench: Bench = {
  run: async (args, logProgress) => {
    const rounds = args.includes('--quick') ? 1 : roundsDefault;
    const speeds = new Map<Workload, number[]>(workloads.map((workload) => [workload, []]));
    for (let round = 0; round < rounds; round++) {
      for (const workload of workloads) speeds.get(workload)?.push(await measureSpeed(workload));
      logProgress(`sim: ${round + 1}/${rounds}`);
    }
    const results = workloads.map((workload) => ({ workload, speeds: speeds.get(workload) ?? [] }));
    return {
      name: 'sim',
      machine: describeMachine(),
      figures: Object.fromEntries(
        results.map(({ workload, speeds }) => [workload.name, figure('× real time', speeds)]),
      ),
      bars: results.map(({ workload, speeds }) =>
        checkThreshold(workload.name, median(speeds), '× real time', '>=', workload.minSpeed),
      ),
    };
  },
};
