/**
 * Measures failover with real processes. It repeatedly kills the leader with SIGKILL, and times how long it takes until
 * another node accepts a beacon with a higher term. It also checks safety invariants throughout.
 */

import { labParameters } from '../../protocol/parameters.ts';
import { delay } from '../../timing/waiting.ts';
import {
  type Bench,
  type BenchReport,
  checkThreshold,
  describeMachine,
  figure,
  figureFromSamples,
  parseCountOption,
  quantile,
} from '../report.ts';
import { type RealCluster, startCluster } from './realCluster.ts';

/** Default number of times that the leader is killed, chosen to keep the run under three minutes. */
const killCountDefault = 14;
const failoverTimeoutMs = 30_000;
const settleTimeoutMs = 60_000;

interface Round {
  readonly failoverMs: number;
  readonly restartMs: number;
  readonly leadingAgainMs: number;
}

/** Counts invariant violations: two leaders in one term, or a decreasing epoch. */
class InvariantChecker {
  violations = 0;
  readonly #leaders = new Map<number, string>();
  readonly #epochs = new Map<string, number>();

  observe(
    node: string,
    { term, clusterHead, epoch }: { term: number; clusterHead: string | null; epoch: number },
  ): void {
    const knownLeader = this.#leaders.get(term);
    if (clusterHead !== null && knownLeader !== undefined && knownLeader !== clusterHead) this.violations += 1;
    if (clusterHead !== null) this.#leaders.set(term, clusterHead);
    if (epoch < (this.#epochs.get(node) ?? 0)) this.violations += 1;
    this.#epochs.set(node, epoch);
  }
}

const pollEpochs = async (cluster: RealCluster, checker: InvariantChecker) => {
  const replies = await Promise.all(cluster.nodes.map((node) => cluster.epoch(node)));
  for (const [i, reply] of replies.entries()) {
    if (reply !== undefined) checker.observe(cluster.nodes[i] ?? '', reply);
  }
  return replies;
};

/** Waits until all nodes follow the highest-priority validator, so that no further election is due. */
const waitUntilSettled = (cluster: RealCluster, checker: InvariantChecker, preferredLeader: string) =>
  cluster.waitFor(
    'a settled cluster',
    async () => {
      const replies = await pollEpochs(cluster, checker);
      const hasAgreedLeader = replies.every((reply) => reply?.synchronized && reply.clusterHead === preferredLeader);
      return hasAgreedLeader ? replies[0] : undefined;
    },
    settleTimeoutMs,
  );

/**
 * @param waitMs how long the leader lives on. The cluster settles with a heartbeat, so without a wait, every kill would
 * be at the worst moment of the heartbeat interval.
 */
const killOnce = async (
  cluster: RealCluster,
  checker: InvariantChecker,
  leader: string,
  waitMs: number,
): Promise<Round> => {
  const previousTerm = (await waitUntilSettled(cluster, checker, leader))?.term ?? 0;
  const pid = await cluster.fetchPid(leader);
  if (pid === undefined) throw new Error(`${leader} has no process`);
  await delay(cluster.clock, waitMs);
  const killedAtMs = cluster.clock.elapsed();
  process.kill(pid, 'SIGKILL');
  const msSinceKill = () => cluster.clock.elapsed() - killedAtMs;
  const survivors = cluster.nodes.filter((node) => node !== leader);
  const probeFailover = async () => {
    const replies = await Promise.all(survivors.map((node) => cluster.epoch(node)));
    for (const [i, reply] of replies.entries()) if (reply !== undefined) checker.observe(survivors[i] ?? '', reply);
    return replies.some((reply) => reply?.synchronized && reply.term > previousTerm) ? msSinceKill() : undefined;
  };
  const probeRestart = async () => ((await cluster.epoch(leader)) === undefined ? undefined : msSinceKill());
  const [failoverMs, restartMs] = await Promise.all([
    cluster.waitFor('a beacon of a higher term', probeFailover, failoverTimeoutMs),
    cluster.waitFor('the killed node', probeRestart, failoverTimeoutMs),
  ]);
  await waitUntilSettled(cluster, checker, leader);
  return { failoverMs, restartMs, leadingAgainMs: msSinceKill() };
};

export const failoverBench: Bench = {
  run: async (args, logProgress): Promise<BenchReport> => {
    const kills = parseCountOption(args, '--kills', killCountDefault);
    const cluster = await startCluster();
    const checker = new InvariantChecker();
    const rounds: Round[] = [];
    const leader = cluster.nodes.filter((node) => node.startsWith('validator')).at(-1) ?? '';
    try {
      for (let kill = 1; kill <= kills; kill += 1) {
        const waitMs = (labParameters.heartbeatIntervalMs * (kill - 0.5)) / kills;
        const round = await killOnce(cluster, checker, leader, waitMs);
        rounds.push(round);
        logProgress(
          `kill ${kill}/${kills}: ${Math.round(round.failoverMs)} ms, back after ${Math.round(round.restartMs)} ms`,
        );
      }
    } finally {
      await cluster.stop();
    }
    const failoverTimes = rounds.map(({ failoverMs }) => failoverMs);
    const reelectionTimes = rounds.map(({ leadingAgainMs }) => leadingAgainMs);
    return {
      name: 'failover',
      machine: describeMachine(),
      figures: {
        'kill to accepted beacon': figure('ms', failoverTimes),
        'kill to node back': figureFromSamples('ms', rounds, ({ restartMs }) => restartMs),
        'kill to leading again': figure('ms', reelectionTimes),
      },
      bars: [
        checkThreshold(
          'failover p50',
          quantile(failoverTimes, 0.5),
          'ms',
          '<=',
          1.25 * labParameters.heartbeatIntervalMs,
        ),
        checkThreshold('failover p99', quantile(failoverTimes, 0.99), 'ms', '<=', 5_000),
        checkThreshold('earliest lead again', Math.min(...reelectionTimes), 'ms', '>=', labParameters.holdDownMs),
        checkThreshold('invariant violations', checker.violations, '', '<=', 0),
      ],
    };
  },
};
