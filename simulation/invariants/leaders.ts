/**
 * Leader invariants: there is one leader per election term, one on each side of a partition, and one after all faults
 * end. In names and trace entries, the leader is called `head`.
 */
import { leaderFact } from '../../actors/facts.ts';
import type { SimulatedCluster } from '../cluster.ts';
import type { TraceEntry } from '../trace.ts';
import type { Invariant, OutsideView } from './invariant.ts';

const acceptedLeader = (entry: TraceEntry): { readonly name: string; readonly term: number } | undefined => {
  if (entry.type === 'head') return entry.value ?? undefined;
  if (entry.type !== 'clock' || entry.value.head === null) return undefined;
  return { name: entry.value.head, term: entry.value.term };
};

/** Election safety: each term has at most one leader (cluster head). */
export const oneHeadATerm: Invariant<OutsideView> = {
  promise: 'no two heads are accepted in one term',
  watch: (_run, reportViolation) => {
    const leaders = new Map<number, string>();
    return {
      entry: (entry) => {
        const leader = acceptedLeader(entry);
        if (leader === undefined) return;
        const firstLeader = leaders.get(leader.term);
        if (firstLeader === undefined) leaders.set(leader.term, leader.name);
        else if (firstLeader !== leader.name)
          reportViolation(`${firstLeader} and ${leader.name} in term ${leader.term}`, entry.node);
      },
    };
  },
};

type PartitionGroups = readonly (readonly string[])[];

/** Describes each side of a partition whose running validators do not agree on a leader from that side. */
const findLeaderDisagreements = (cluster: SimulatedCluster, groups: PartitionGroups): readonly string[] => {
  const validatorNames = new Set(
    cluster.material.nodes.flatMap(({ role, name }) => (role === 'validator' ? [name] : [])),
  );
  return groups.flatMap((group) => {
    const validators = group.filter((name) => validatorNames.has(name) && cluster.isRunning(name));
    const leaders = new Set(validators.map((name) => cluster.facts(name).get(leaderFact)?.name ?? 'nobody'));
    const [leader = ''] = leaders;
    if (validators.length === 0 || (leaders.size === 1 && validators.includes(leader))) return [];
    return [`${validators.join(' and ')}, cut off from the others, follow ${[...leaders].join(' and ')}`];
  });
};

/**
 * Each side of a partition elects one leader. This is checked at the end of each partition that was the only active
 * fault for at least `settleMs`.
 */
export const oneHeadASide: Invariant = {
  promise: 'some time after a partition there is one head among the validators that reach each other',
  watch: ({ cluster, nowMs, settleMs, traitors }, reportViolation) => {
    const { beaconTimeoutMs, electionTimeoutMs } = cluster.parameters;
    /** A disagreement shorter than this is tolerated, because packet loss alone can trigger an election. */
    const toleratedOutageMs = beaconTimeoutMs + electionTimeoutMs;
    let activeFaults = 0;
    let lastFaultChangeMs = 0;
    let groups: PartitionGroups = [];
    let agreedAtMs = Number.NEGATIVE_INFINITY;
    const check = (): void => {
      const isSettled = activeFaults === 1 && traitors.size === 0 && nowMs() - lastFaultChangeMs >= settleMs;
      if (!isSettled || nowMs() - agreedAtMs < toleratedOutageMs) return;
      for (const description of findLeaderDisagreements(cluster, groups)) reportViolation(description);
    };
    return {
      look: () => {
        if (findLeaderDisagreements(cluster, groups).length === 0) agreedAtMs = nowMs();
      },
      entry: (entry) => {
        if (entry.type !== 'fault') return;
        const { phase, value } = entry;
        if (phase === 'ends' && value.type === 'partition') check();
        if (phase === 'ends') activeFaults--;
        else if ('forMs' in value) activeFaults++;
        groups = phase === 'begins' && value.type === 'partition' ? value.groups : [];
        lastFaultChangeMs = nowMs();
      },
    };
  },
};

interface RecoveryProblem {
  readonly description: string;
  readonly node?: string;
  /** Additional time for which this problem is tolerated. */
  readonly graceMs?: number;
}

/**
 * Number of additional attempts that a node may need to resynchronise on a lossy network. Each beacon starts one
 * attempt, which fails if the beacon, the time request or the reply is lost.
 */
const resyncRetriesMax = 5;

/** Lists the reasons why the cluster has not fully recovered yet. */
const recoveryProblems = (cluster: SimulatedCluster): readonly RecoveryProblem[] => {
  const { nodes } = cluster.material;
  const validators = nodes.filter(({ role, name }) => role === 'validator' && cluster.isRunning(name));
  const leaders = new Set(validators.map(({ name }) => cluster.facts(name).get(leaderFact)?.name ?? 'nobody'));
  const resyncGraceMs = cluster.network.loss > 0 ? resyncRetriesMax * cluster.parameters.beaconIntervalMs : 0;
  const problems: RecoveryProblem[] = [];
  if (leaders.size !== 1 || leaders.has('nobody'))
    problems.push({ description: `the validators follow ${[...leaders].join(' and ')}` });
  for (const { name } of nodes) {
    if (!cluster.isRunning(name)) problems.push({ description: 'is not running', node: name });
    else if (!cluster.isSynchronized(name))
      problems.push({ description: 'is not synchronised', node: name, graceMs: resyncGraceMs });
  }
  return problems;
};

/**
 * The cluster recovers fully: all nodes are running and synchronised under one leader. This is checked before each
 * fault and at the end of the run.
 */
export const everyoneIsBack: Invariant = {
  promise: 'some time after all faults there is one head, and everybody knows the time',
  watch: ({ cluster, nowMs, settleMs }, reportViolation) => {
    const { beaconTimeoutMs, electionTimeoutMs } = cluster.parameters;
    /** An outage shorter than this is tolerated, because packet loss alone can trigger an election. */
    const toleratedOutageMs = beaconTimeoutMs + electionTimeoutMs;
    let activeFaults = 0;
    let faultFreeSinceMs = 0;
    let lastHealthyAtMs = Number.NEGATIVE_INFINITY;
    const check = (): void => {
      if (activeFaults > 0 || nowMs() - faultFreeSinceMs < settleMs) return;
      const outageMs = nowMs() - lastHealthyAtMs;
      for (const { description, node, graceMs = 0 } of recoveryProblems(cluster))
        if (outageMs >= toleratedOutageMs + graceMs) reportViolation(description, node);
    };
    return {
      look: () => {
        if (recoveryProblems(cluster).length === 0) lastHealthyAtMs = nowMs();
      },
      entry: (entry) => {
        if (entry.type !== 'fault') return;
        const hasDuration = 'forMs' in entry.value;
        if (entry.phase === 'begins') check();
        if (entry.phase === 'begins' && hasDuration) activeFaults++;
        if (entry.phase === 'ends') activeFaults--;
        faultFreeSinceMs = nowMs();
      },
      end: check,
    };
  },
};
