/**
 * The interface of a cluster that `isochron up` runs, on NATS or in memory, and the wait for its nodes to agree on a
 * leader. `host` is the supervisor of all its processes.
 */
import { setMaxListeners } from 'node:events';
import { askVerb } from '../../bus/askVerb.ts';
import type { Bus } from '../../bus/bus.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import type { EpochReply } from '../../protocol/time/verbs.ts';
import type { ExitReason } from '../../runtime/core/child/exitReason.ts';
import type { Log } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';

export interface RunningCluster {
  readonly dir: string;
  readonly cluster: string;
  /** `nats://host:port`, or null on the in-memory bus. */
  readonly nats: string | null;
  /** The names of the nodes that were started, validators first. */
  readonly nodes: readonly string[];
  /** The names of the nodes that were not started because an operator had stopped them. */
  readonly stopped?: readonly string[];
  /** The connection of `host`. */
  readonly bus: Bus;
  readonly log: Log;
  tree(): TreeNode;
  /** Resolves when every node has been ready once. */
  readonly started: Promise<void>;
  /** Resolves with the exit reason if the first start of a node fails. The other nodes keep running. */
  readonly failed: Promise<ExitReason>;
  /** Resolves with the exit reason when the whole tree has ended. */
  readonly ended: Promise<ExitReason>;
  /** Stops the nodes and then the servers. Resolves when all have exited and the logs are written. */
  stop(): Promise<void>;
}

// ── Readiness: all nodes are synchronised, with the same leader and epoch ───

/** The polling interval while the nodes do not agree. */
const pollMs = 100;
/** Request timeout. It allows for a slow node. A node that is still starting does not reply at all. */
const requestTimeoutMs = 1_000;

export interface Agreement {
  readonly epoch: number;
  readonly term: number;
  readonly leader: string;
}

/** Returns the leader, term and epoch that all replies agree on, or undefined if one differs or is missing. */
export const findAgreement = (replies: readonly (EpochReply | undefined)[]): Agreement | undefined => {
  const [firstReply] = replies;
  if (firstReply === undefined || firstReply.clusterHead === null) return undefined;
  const agrees = (reply: EpochReply | undefined): boolean =>
    reply?.synchronized === true && reply.clusterHead === firstReply.clusterHead && reply.epoch === firstReply.epoch;
  return replies.every(agrees)
    ? { epoch: firstReply.epoch, term: firstReply.term, leader: firstReply.clusterHead }
    : undefined;
};

const queryEpoch = (bus: Bus, node: string, signal: AbortSignal): Promise<EpochReply | undefined> =>
  askVerb(bus, node, 'epoch.get', {}, { timeoutMs: requestTimeoutMs, signal }).catch(() => undefined);

/**
 * Polls the nodes until they agree.
 * @throws the signal's reason if it aborts first
 */
export const waitForAgreement = async (
  bus: Bus,
  nodes: readonly string[],
  clock: Clock,
  signal: AbortSignal,
): Promise<Agreement> => {
  // Lifts the listener limit, because each request adds an abort listener and Node warns about a leak above ten.
  setMaxListeners(0, signal);
  for (;;) {
    signal.throwIfAborted();
    const agreement = findAgreement(await Promise.all(nodes.map((node) => queryEpoch(bus, node, signal))));
    if (agreement !== undefined) return agreement;
    await delay(clock, pollMs, signal);
  }
};
