/**
 * The invariants of chaos runs. They include the simulation invariants that can be checked from outside, plus checks of
 * broadcasts and supervisor reports.
 */
import type { BusMessage } from '../../../bus/bus.ts';
import { hostRestartBudget } from '../../../cluster/host/hostSystem.ts';
import { natsServerName } from '../../../cluster/status/view.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { Members, type Snapshot } from '../../../protocol/membership/types.ts';
import { type Beacon, type CoordinatorMessage, type Heartbeat, rankOf } from '../../../protocol/messages.ts';
import type { TreeNode } from '../../../protocol/supervisor/verbs.ts';
import { decodeMessage, verifyMessage } from '../../../protocol/wire.ts';
import { defineSupervisor } from '../../../runtime/supervisor/defineSupervisor.ts';
import { boundedMailboxes } from '../../../simulation/invariants/actors.ts';
import type { OutsideView, Watcher } from '../../../simulation/invariants/invariant.ts';
import { oneHeadATerm } from '../../../simulation/invariants/leaders.ts';
import { epochsNeverGoBack, followersAgree, termsPersist } from '../../../simulation/invariants/time.ts';
import type { FaultEvent } from './faults.ts';

/** What can be observed of a cluster of processes. */
export interface ChaosView extends OutsideView {
  readonly snapshot: Snapshot;
  readonly hungAfterMs: number;
  /** Returns the last known tree of `host`, or undefined before its first reply. */
  readonly host: () => TreeNode | undefined;
}

export interface ChaosWatcher extends Watcher {
  broadcast?(message: BusMessage): void;
  fault?(event: FaultEvent): void;
}

export interface ChaosInvariant {
  readonly promise: string;
  readonly watch: (run: ChaosView, reportViolation: (detail: string, node?: string) => void) => ChaosWatcher;
}

type LeaderMessage = Beacon | CoordinatorMessage | Heartbeat;

/** Decodes and verifies a broadcast as every node does. Returns the message, or the reason for rejecting it. */
export const verifyBroadcast = (
  { payload, from }: Pick<BusMessage, 'payload' | 'from'>,
  clusterId: string,
  members: Members,
): LeaderMessage | string => {
  if (!(payload instanceof Uint8Array)) return 'is not a radio message';
  let message: ReturnType<typeof decodeMessage>;
  try {
    message = decodeMessage(payload);
  } catch (error) {
    return `cannot be decoded: ${String(error)}`;
  }
  if (message.type !== 'beacon' && message.type !== 'coordinator' && message.type !== 'heartbeat')
    return `is a ${message.type}`;
  const mac = message.type === 'heartbeat' ? message.from : message.clusterHead;
  const member = members.byMac(mac);
  if (member?.name !== from) return `names ${member?.name ?? toHex(mac)} as its sender`;
  if (!verifyMessage(message, clusterId, member.peerKey)) return 'is not signed by its sender';
  return rankOf(message.term) === member.rank
    ? message
    : `claims term ${message.term}, which belongs to another validator`;
};

/** A leader signs its broadcasts, and numbers its beacons and heartbeats in ascending order. */
const broadcastsAreSignedAndNewer: ChaosInvariant = {
  promise: 'every received beacon and heartbeat is signed and newer than the last',
  watch: ({ snapshot }, reportViolation) => {
    const members = new Members(snapshot);
    const lastBySenderAndType = new Map<string, { readonly term: number; readonly seq: number }>();
    return {
      broadcast: (message) => {
        const verified = verifyBroadcast(message, snapshot.clusterId, members);
        if (typeof verified === 'string') return reportViolation(`a ${message.topic} ${verified}`, message.from);
        if (verified.type === 'coordinator') return;
        const { term } = verified;
        const seq = verified.type === 'beacon' ? verified.beaconSeq : verified.seq;
        const key = `${message.from} ${verified.type}`;
        const before = lastBySenderAndType.get(key) ?? { term: 0, seq: 0 };
        if (term < before.term || (term === before.term && seq <= before.seq))
          reportViolation(`${verified.type} ${term}/${seq} came after ${before.term}/${before.seq}`, message.from);
        lastBySenderAndType.set(key, { term, seq });
      },
    };
  },
};

/** A validator stores a term before it claims it, so its next claim is always a later one. */
const leaderTermsIncrease: ChaosInvariant = {
  promise: 'a validator never leads in an earlier term than one that it has already led',
  watch: (_run, reportViolation) => {
    const lastTermByLeader = new Map<string, number>();
    return {
      entry: (entry) => {
        if (entry.type !== 'head' || entry.value?.self !== true) return;
        const before = lastTermByLeader.get(entry.node) ?? 0;
        const { term } = entry.value;
        if (term < before) reportViolation(`leads in term ${term}, after ${before}`, entry.node);
        lastTermByLeader.set(entry.node, Math.max(before, term));
      },
    };
  },
};

/** All supervisors of a node use the default budget. */
const defaultRestartBudget = defineSupervisor({ name: 'node', strategy: 'one_for_one' });

interface RestartCount {
  readonly sum: number;
  /** Restarts between two polls. `sinceMs` is the time of the earlier poll. */
  readonly restarts: readonly { readonly sinceMs: number; readonly count: number }[];
}

/** One incarnation of a process. */
interface ProcessRun {
  /** The tree as of the last poll. */
  readonly tree: TreeNode;
  readonly lastMs: number;
  readonly counts: Map<string, RestartCount>;
}

/** As in OTP, a supervisor escalates instead of restarting more than `intensity` times within `periodMs`. */
const restartsWithinBudget: ChaosInvariant = {
  promise: 'a supervisor never exceeds its restart budget',
  watch: ({ cluster, host, nowMs }, reportViolation) => {
    const runs = new Map<string, ProcessRun>();
    const count = (node: string, tree: TreeNode, { lastMs, counts }: ProcessRun): void => {
      if (tree.children.length === 0) return;
      const { intensity, periodMs } = tree.id === 'host' ? hostRestartBudget : defaultRestartBudget;
      const sum = tree.children.reduce((total, { restarts }) => total + restarts, 0);
      const key = `${tree.id}#${tree.incarnation}`;
      const before = counts.get(key) ?? { sum, restarts: [] };
      const latestInterval = { sinceMs: lastMs, count: Math.max(0, sum - before.sum) };
      const restarts = [...before.restarts, latestInterval].filter(({ sinceMs }) => nowMs() - sinceMs <= periodMs);
      const recentRestarts = restarts.reduce((total, interval) => total + interval.count, 0);
      if (recentRestarts > intensity)
        reportViolation(`${tree.id} restarted ${recentRestarts} times in ${periodMs} ms`, node);
      counts.set(key, { sum, restarts });
      for (const child of tree.children) count(node, child, { tree: child, lastMs, counts });
    };
    const checkTree = (node: string, tree: TreeNode | undefined): void => {
      const previousRun = runs.get(node);
      if (tree === undefined || tree === previousRun?.tree) return;
      // A lower uptime means that the process has been replaced.
      const isSameProcess = previousRun !== undefined && previousRun.tree.uptimeMs <= tree.uptimeMs;
      const run = isSameProcess ? previousRun : { tree, lastMs: nowMs(), counts: new Map<string, RestartCount>() };
      count(node, tree, run);
      runs.set(node, { ...run, tree, lastMs: nowMs() });
    };
    return {
      look: () => {
        checkTree('host', host());
        for (const node of cluster.nodes) checkTree(node, cluster.tree(node));
      },
    };
  },
};

/**
 * A freeze this much shorter than `hungAfterMs` can still be reported as a hang, because a watchdog reports only every
 * second.
 */
const hungMarginMs = 1_500;

/** Processes exit only because a fault has killed or frozen them. */
const processesEndOnlyByFaults: ChaosInvariant = {
  promise: 'no process exits by itself, and only frozen processes are reported as hung',
  watch: ({ host, hungAfterMs }, reportViolation) => {
    const frozen = new Set<string>();
    const checkedIncarnations = new Map<string, number>();
    return {
      fault: ({ fault, phase }) => {
        if (phase !== 'begins' || !('forMs' in fault) || fault.forMs < hungAfterMs - hungMarginMs) return;
        if (fault.type === 'freezeNode') frozen.add(fault.node);
        if (fault.type === 'freezeServer') frozen.add(natsServerName);
      },
      look: () => {
        for (const { id, incarnation, lastExit } of host()?.children ?? []) {
          if (checkedIncarnations.get(id) === incarnation || lastExit === undefined) continue;
          checkedIncarnations.set(id, incarnation);
          if (lastExit.type === 'hung' && frozen.has(id)) continue;
          if (lastExit.type !== 'killed') reportViolation(`${id} exited: ${JSON.stringify(lastExit)}`, id);
        }
      },
    };
  },
};

export const chaosInvariants: readonly ChaosInvariant[] = [
  // These simulation invariants need only an outside view.
  oneHeadATerm,
  epochsNeverGoBack,
  termsPersist,
  followersAgree,
  boundedMailboxes,
  broadcastsAreSignedAndNewer,
  leaderTermsIncrease,
  restartsWithinBudget,
  processesEndOnlyByFaults,
];
