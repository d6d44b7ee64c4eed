/** A real cluster for one workload, and the requests that the workloads share. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { askVerb } from '../../bus/askVerb.ts';
import { makeCluster } from '../../cluster/files/makeCluster.ts';
import { findFreePorts } from '../../cluster/host/servers/ports.ts';
import { toHex } from '../../protocol/bytes.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { type RealCluster, startCluster } from '../cluster/realCluster.ts';

export interface Workload extends RealCluster {
  readonly leader: string;
  readonly pids: readonly number[];
  currentEpoch(): Promise<number>;
}

export const callOptions = { timeoutMs: 40_000 };
/** An epoch of this length does not end during a workload. */
export const longEpochs = { epochDurationMs: 3_600_000 };

const random = createRandom();
export const randomHex = (length: number): string => toHex(random.bytes(length));

/** Runs `measure` on a new `lab` cluster of validators, once they all follow the highest-priority one. */
export const withCluster = async <T>(
  validators: number,
  parameters: Partial<Parameters>,
  measure: (workload: Workload) => Promise<T>,
): Promise<T> => {
  const folder = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  const [port = 0, websocketPort = 0] = await findFreePorts(random);
  const nats = { url: `nats://127.0.0.1:${port}`, websocketPort };
  const dir = join(folder, 'lab');
  await makeCluster({ dir, validators, devices: 0, preset: 'lab', parameters, nats }, createClock(), random);
  const cluster = await startCluster(dir);
  try {
    const leader = `validator-${validators}`;
    const isSettled = async () => {
      const replies = await Promise.all(cluster.nodes.map((node) => cluster.epoch(node)));
      return replies.every((reply) => reply?.synchronized && reply.clusterHead === leader) || undefined;
    };
    await cluster.waitFor('a leader', isSettled, callOptions.timeoutMs);
    const pids = await Promise.all(cluster.nodes.map(async (node) => (await cluster.fetchPid(node)) ?? Number.NaN));
    const currentEpoch = async () => (await askVerb(cluster.bus, leader, 'epoch.get', {})).epoch;
    return await measure({ ...cluster, leader, pids, currentEpoch });
  } finally {
    await cluster.stop();
    rmSync(folder, { recursive: true, force: true });
  }
};

/** Calls `call` `count` times, with at most `inFlight` calls at once. */
export const repeat = async (count: number, inFlight: number, call: (n: number) => Promise<unknown>): Promise<void> => {
  let next = 0;
  const runLane = async (): Promise<void> => {
    while (next < count) await call(next++);
  };
  await Promise.all(Array.from({ length: inFlight }, runLane));
};
