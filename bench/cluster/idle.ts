/**
 * Measures the memory and CPU usage of the nodes in an idle `lab` cluster, as reported by the operating system, and the
 * skew between their cluster clocks.
 */
import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { delay } from '../../timing/waiting.ts';
import {
  type Bench,
  BenchError,
  type BenchReport,
  checkThreshold,
  describeMachine,
  figure,
  quantile,
} from '../report.ts';
import { type RealCluster, startCluster } from './realCluster.ts';

const measureMsDefault = 60_000;
/** This delay lets start-up, JIT compilation and the first epochs finish. */
const settleMs = 10_000;
const pollIntervalMs = 250;
const bytesPerKib = 1_024;
const bytesPerMb = 1e6;
/** `sysconf(_SC_CLK_TCK)` on Linux. */
const ticksPerSecond = 100;

/** Returns the resident memory and total CPU time of a process. It works only on Linux. */
const readUsage = (pid: number): { readonly rssMb: number; readonly cpuS: number } => {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    // These are the fields utime and stime of proc(5), counted from the field after the command name.
    const ticks = Number(fields[11]) + Number(fields[12]);
    const rssKib = Number(/^VmRSS:\s+(\d+)/m.exec(status)?.[1]);
    return { rssMb: (rssKib * bytesPerKib) / bytesPerMb, cpuS: ticks / ticksPerSecond };
  } catch (cause) {
    throw new BenchError(`cannot read /proc/${pid}: this benchmark needs Linux`, { cause });
  }
};

const fetchNodePids = async (cluster: RealCluster): Promise<readonly number[]> => {
  const pids = await Promise.all(cluster.nodes.map((node) => cluster.fetchPid(node)));
  return pids.map((pid) => pid ?? Number.NaN);
};

/**
 * Returns the largest difference between cluster clocks. The offsets are comparable because all nodes share one
 * machine.
 */
const measureSkew = async (cluster: RealCluster): Promise<number | undefined> => {
  const replies = await Promise.all(cluster.nodes.map((node) => cluster.epoch(node)));
  const offsets = replies.flatMap((reply) => (reply?.synchronized ? [reply.offsetMs] : []));
  return offsets.length === cluster.nodes.length ? Math.max(...offsets) - Math.min(...offsets) : undefined;
};

export const idleBench: Bench = {
  run: async (args, logProgress): Promise<BenchReport> => {
    const measureMs = Number(args[0] ?? measureMsDefault / 1_000) * 1_000;
    const cluster = await startCluster();
    try {
      await delay(cluster.clock, settleMs);
      const pids = await fetchNodePids(cluster);
      const usageBefore = pids.map(readUsage);
      const startMs = cluster.clock.elapsed();
      logProgress(`measuring ${cluster.nodes.length} nodes for ${measureMs / 1_000} s`);
      await delay(cluster.clock, measureMs);
      const seconds = (cluster.clock.elapsed() - startMs) / 1_000;
      const usageAfter = pids.map(readUsage);
      const cpuPercentages = usageAfter.map(({ cpuS }, i) => (100 * (cpuS - (usageBefore[i]?.cpuS ?? 0))) / seconds);
      const rss = usageAfter.map(({ rssMb }) => rssMb);
      // Skew is measured afterwards, because its requests use CPU time.
      logProgress('measuring skew');
      const skews: number[] = [];
      const endMs = cluster.clock.elapsed() + measureMs;
      while (cluster.clock.elapsed() < endMs) {
        const skew = await measureSkew(cluster);
        if (skew !== undefined) skews.push(skew);
        await delay(cluster.clock, pollIntervalMs);
      }
      return {
        name: 'idle',
        machine: describeMachine({ parallelism: String(availableParallelism()) }),
        figures: {
          'memory per node': figure('MB', rss),
          'CPU time per node': figure('%', cpuPercentages),
          'clock skew': figure('ms', skews),
        },
        bars: [
          checkThreshold('memory of the largest node', Math.max(...rss), 'MB', '<=', 110),
          checkThreshold('CPU time of the busiest node', Math.max(...cpuPercentages), '%', '<=', 2),
          checkThreshold('skew p99', quantile(skews, 0.99), 'ms', '<=', 5),
        ],
      };
    } finally {
      await cluster.stop();
    }
  },
};
