/** Measures the skew between the cluster clocks of the nodes in an idle `lab` cluster. */
import { delay } from '../../timing/waiting.ts';
import { type Bench, type BenchReport, checkThreshold, describeMachine, figure, quantile } from '../report.ts';
import { type RealCluster, startCluster } from './realCluster.ts';

const measureSecondsDefault = 60;
/** This delay lets start-up and the first calibrations finish. */
const settleMs = 10_000;
const pollIntervalMs = 250;

/**
 * Returns the largest difference between cluster clocks. The offsets are comparable because all nodes share one
 * machine.
 */
const measureSkew = async (cluster: RealCluster): Promise<number | undefined> => {
  const replies = await Promise.all(cluster.nodes.map((node) => cluster.epoch(node)));
  const offsets = replies.flatMap((reply) => (reply?.synchronized ? [reply.offsetMs] : []));
  return offsets.length === cluster.nodes.length ? Math.max(...offsets) - Math.min(...offsets) : undefined;
};

export const skewBench: Bench = {
  run: async (args): Promise<BenchReport> => {
    const cluster = await startCluster();
    try {
      await delay(cluster.clock, settleMs);
      const skews: number[] = [];
      const endMs = cluster.clock.elapsed() + Number(args[0] ?? measureSecondsDefault) * 1_000;
      while (cluster.clock.elapsed() < endMs) {
        const skew = await measureSkew(cluster);
        if (skew !== undefined) skews.push(skew);
        await delay(cluster.clock, pollIntervalMs);
      }
      return {
        name: 'skew',
        machine: describeMachine(),
        figures: { 'clock skew': figure('ms', skews) },
        bars: [checkThreshold('skew p99', quantile(skews, 0.99), 'ms', '<=', 5)],
      };
    } finally {
      await cluster.stop();
    }
  },
};
