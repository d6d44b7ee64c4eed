/** Runs a plan on a new cluster, checks its invariants, waits for it to recover, and cleans up. */

import { askVerb } from '../../../bus/askVerb.ts';
import type { BusMessage } from '../../../bus/bus.ts';
import { ReplyInvalidError } from '../../../bus/errors.ts';
import { Gatherer } from '../../../cluster/status/gather.ts';
import { disagreements } from '../../../cluster/status/view.ts';
import type { IsochronError } from '../../../protocol/errors.ts';
import { Members } from '../../../protocol/membership/types.ts';
import type { TreeNode } from '../../../protocol/supervisor/verbs.ts';
import type { Verb, VerbReply, VerbRequest } from '../../../protocol/verbs.ts';
import { hungAfterMsDefault } from '../../../runtime/watchdog/activityBoard.ts';
import type { TraceEntry } from '../../../simulation/trace.ts';
import { settleMs, type Violation } from '../../../simulation/watch.ts';
import type { Clock } from '../../../timing/clock.ts';
import { delay, every } from '../../../timing/waiting.ts';
import { type ChaosCluster, startChaosCluster } from './cluster.ts';
import { ChaosFaults, type FaultEvent } from './faults.ts';
import { type ChaosView, type ChaosWatcher, chaosInvariants, verifyBroadcast } from './invariants.ts';
import { type ChaosPlan, hashPlan } from './plan.ts';

export type ChaosEvent =
  | { readonly type: 'started'; readonly dir: string }
  | { readonly type: 'fault'; readonly atMs: number; readonly event: FaultEvent }
  | { readonly type: 'violation'; readonly violation: Violation }
  | { readonly type: 'progress'; readonly atMs: number; readonly begun: number; readonly violations: number };

export interface ChaosResult {
  readonly plan: ChaosPlan;
  readonly planHash: string;
  readonly violations: readonly Violation[];
  /** The cluster directory. It is removed unless an invariant was violated or `keep` was set. */
  readonly dir: string;
  /**
   * The time from the end of the plan until all nodes were healthy and in agreement, or null if they did not recover.
   */
  readonly backAfterMs: number | null;
  readonly begun: number;
  readonly answers: number;
  readonly messages: number;
  /** The number of terms that had a leader. */
  readonly elections: number;
  readonly epoch: number;
  readonly restarts: Readonly<Record<string, number>>;
}

interface ChaosOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly onEvent: (event: ChaosEvent) => void;
  /** Keeps the directory and its logs even if all invariants held. */
  readonly keep: boolean;
}

/** The time needed to detect and replace a process that was frozen until the end of the plan. */
const replacementTimeoutMs = hungAfterMsDefault + 5_000;
const recoveryPollMs = 200;
const progressEveryMs = 10_000;

/** @throws ChaosError when the cluster cannot be started, and the signal's reason when it aborts */
export const runChaos = async (plan: ChaosPlan, options: ChaosOptions): Promise<ChaosResult> => {
  const cleanups: (() => Promise<void> | void)[] = [];
  const monitors: ChaosMonitor[] = [];
  const shouldKeepFiles = () => options.keep || monitors.some(({ violations }) => violations.length > 0);
  try {
    const cluster = await startChaosCluster(plan, options.clock, (cleanup) => cleanups.push(cleanup), shouldKeepFiles);
    options.signal.throwIfAborted();
    options.onEvent({ type: 'started', dir: cluster.dir });
    const monitor = new ChaosMonitor(cluster, options.clock, (violation) =>
      options.onEvent({ type: 'violation', violation }),
    );
    monitors.push(monitor);
    return await new ChaosRun(plan, options, cluster, monitor).play();
  } finally {
    for (const cleanup of cleanups.toReversed()) await cleanup();
  }
};

class ChaosRun {
  readonly #plan: ChaosPlan;
  readonly #options: ChaosOptions;
  readonly #cluster: ChaosCluster;
  readonly #monitor: ChaosMonitor;
  #faultsStarted = 0;

  constructor(plan: ChaosPlan, options: ChaosOptions, cluster: ChaosCluster, monitor: ChaosMonitor) {
    this.#plan = plan;
    this.#options = options;
    this.#cluster = cluster;
    this.#monitor = monitor;
  }

  async play(): Promise<ChaosResult> {
    const { clock, signal } = this.#options;
    const finished = new AbortController();
    const stop = (): void => finished.abort(signal.reason);
    signal.addEventListener('abort', stop, { once: true });
    const watching = this.#monitor.run(finished.signal);
    let recoveredAfterMs: number | null = null;
    const ended = this.#cluster.ended.then((code) => {
      if (finished.signal.aborted) return;
      this.#monitor.report('up keeps running whatever happens to its processes', `it exited with code ${code}`);
      finished.abort(new Error('up has exited'));
    });
    try {
      this.#reportProgress(finished.signal);
      await new ChaosFaults(this.#cluster, clock, (event) => this.#onFault(event)).play(this.#plan, finished.signal);
      recoveredAfterMs = await this.#waitForRecovery(finished.signal);
    } catch (error) {
      // If the cluster exited, there is still a result to report. After an interruption there is none.
      if (signal.aborted || !finished.signal.aborted) throw error;
    } finally {
      finished.abort();
      signal.removeEventListener('abort', stop);
      await watching;
    }
    const leftovers = await this.#cluster.stop();
    if (leftovers.length > 0) this.#monitor.report('up leaves nothing running', leftovers.join('; '));
    await ended;
    return this.#result(recoveredAfterMs);
  }

  #onFault(event: FaultEvent): void {
    if (event.phase === 'begins') this.#faultsStarted++;
    this.#monitor.fault(event);
    this.#options.onEvent({ type: 'fault', atMs: this.#monitor.nowMs(), event });
  }

  #reportProgress(signal: AbortSignal): void {
    const { clock, onEvent } = this.#options;
    const show = (): void => {
      const violations = this.#monitor.violations.length;
      onEvent({ type: 'progress', atMs: this.#monitor.nowMs(), begun: this.#faultsStarted, violations });
    };
    every(clock, progressEveryMs, show, signal);
  }

  /** Returns how long it took until all nodes were healthy and in agreement, and reports a violation on timeout. */
  async #waitForRecovery(signal: AbortSignal): Promise<number | null> {
    const { clock } = this.#options;
    const { bus, parameters } = this.#cluster;
    const limitMs = settleMs(parameters) + replacementTimeoutMs;
    const startMs = clock.elapsed();
    const gatherer = new Gatherer({ bus, clock });
    for (;;) {
      const problems = await gatherProblems(gatherer);
      const elapsedMs = Math.round(clock.elapsed() - startMs);
      if (problems.length === 0) return elapsedMs;
      if (elapsedMs > limitMs) {
        this.#monitor.report('every node is healthy and in agreement soon after the last fault', problems.join('; '));
        return null;
      }
      await delay(clock, recoveryPollMs, signal);
    }
  }

  #result(recoveredAfterMs: number | null): ChaosResult {
    const { violations, seen } = this.#monitor;
    return {
      plan: this.#plan,
      planHash: hashPlan(this.#plan),
      violations,
      dir: this.#cluster.dir,
      backAfterMs: recoveredAfterMs,
      begun: this.#faultsStarted,
      answers: seen.answers,
      messages: seen.messages,
      elections: seen.terms.size,
      epoch: seen.epoch,
      restarts: Object.fromEntries(this.#monitor.restarts()),
    };
  }
}

/** Returns the reasons why the cluster is unhealthy, or an empty list. */
const gatherProblems = async (gatherer: Gatherer): Promise<readonly string[]> => {
  try {
    const view = await gatherer.gather();
    const processes = view.host?.children ?? [];
    const down = processes.filter(({ status }) => status !== 'running').map(({ id, status }) => `${id} is ${status}`);
    return [...(processes.length === 0 ? ['host is not responding'] : []), ...down, ...disagreements(view)];
  } catch (error) {
    return [(error as IsochronError).message];
  }
};

// ── Observing the cluster from outside ──────────────────────────────────────

/** The polling interval, which is a fortieth of the shortest epoch. */
const pollIntervalMs = 125;
/** The timeout is short, because the replies of one round are compared with each other. */
const replyTimeoutMs = 600;
/** Supervision trees are polled less often, because they are large and rarely change. */
const treePollIntervalMs = 1_000;
/** In these `election` states, the reported term belongs to the reported leader. */
const statesWithLeader: ReadonlySet<string> = new Set(['following', 'leading']);
const watchedTopics = ['beacon.beacon', 'election.coordinator', 'election.heartbeat'] as const;

export interface ObservationStats {
  answers: number;
  messages: number;
  readonly terms: Set<number>;
  epoch: number;
}

/** Feeds node replies and leader broadcasts to the invariants. An unresponsive node is a violation only at the end. */
class ChaosMonitor {
  readonly violations: Violation[] = [];
  readonly seen: ObservationStats = { answers: 0, messages: 0, terms: new Set(), epoch: 0 };
  readonly #cluster: ChaosCluster;
  readonly #clock: Clock;
  readonly #members: Members;
  readonly #startMs: number;
  readonly #onViolation: (violation: Violation) => void;
  readonly #watchers: readonly ChaosWatcher[];
  readonly #trees = new Map<string, TreeNode>();
  readonly #reported = new Set<string>();
  #host: TreeNode | undefined;

  constructor(cluster: ChaosCluster, clock: Clock, onViolation: (violation: Violation) => void) {
    this.#cluster = cluster;
    this.#clock = clock;
    this.#onViolation = onViolation;
    this.#members = new Members(cluster.snapshot);
    this.#startMs = clock.elapsed();
    const view: ChaosView = {
      cluster: {
        parameters: cluster.parameters,
        nodes: cluster.nodes,
        // All processes use the clock of this machine.
        clockErrorMs: 0,
        tree: (node) => this.#trees.get(node),
      },
      nowMs: () => this.nowMs(),
      settleMs: settleMs(cluster.parameters),
      traitors: new Set(),
      snapshot: cluster.snapshot,
      hungAfterMs: hungAfterMsDefault,
      host: () => this.#host,
    };
    this.#watchers = chaosInvariants.map(({ promise, watch }) =>
      watch(view, (detail, node) => this.report(promise, detail, node)),
    );
  }

  /** Returns the time since the start of the run. */
  nowMs(): number {
    return Math.round(this.#clock.elapsed() - this.#startMs);
  }

  /** Reports a violation, at most once per invariant and node. */
  report(promise: string, detail: string, node = '*'): void {
    const key = `${promise}\0${node}`;
    if (this.#reported.has(key)) return;
    this.#reported.add(key);
    const violation = { promise, what: detail, node, atMs: this.nowMs() };
    this.violations.push(violation);
    this.#onViolation(violation);
  }

  fault(event: FaultEvent): void {
    for (const watcher of this.#watchers) watcher.fault?.(event);
  }

  /** Returns the restart count of each process, as reported by `host`. */
  restarts(): ReadonlyMap<string, number> {
    return new Map(this.#host?.children.map(({ id, restarts }) => [id, restarts]));
  }

  /** Watches until the signal aborts, and resolves once no request is pending. */
  async run(signal: AbortSignal): Promise<void> {
    const { bus } = this.#cluster;
    const subscriptions = watchedTopics.map((topic) => bus.hear(topic, (message) => this.#onBroadcast(message)));
    const pollRepeatedly = async (everyMs: number, poll: () => Promise<void>): Promise<void> => {
      while (!signal.aborted) {
        await poll();
        await delay(this.#clock, everyMs, signal).catch(() => undefined);
      }
    };
    await Promise.all([
      pollRepeatedly(pollIntervalMs, () => this.#pollNodes()),
      pollRepeatedly(treePollIntervalMs, () => this.#pollTrees()),
    ]);
    for (const stop of subscriptions) stop();
  }

  async #pollNodes(): Promise<void> {
    const replies = await Promise.all(
      this.#cluster.nodes.map(async (node) => {
        const isValidator = this.#members.byName(node)?.role === 'validator';
        const [epoch, election] = await Promise.all([
          this.#request(node, 'epoch.get'),
          isValidator ? this.#request(node, 'election.get') : undefined,
        ]);
        return { node, epoch, election };
      }),
    );
    const atMs = this.nowMs();
    // The previous round's replies are discarded first, so that new replies are not compared with old ones.
    for (const { node } of replies) this.#record({ atMs, node, type: 'silent' });
    for (const { node, epoch, election } of replies) {
      if (epoch !== undefined) {
        const { epoch: epochNumber, synchronized, term, clusterHead: head, offsetMs: baseMs } = epoch;
        this.seen.epoch = Math.max(this.seen.epoch, epochNumber);
        this.#record({
          atMs,
          node,
          type: 'clock',
          value: { baseMs, epoch: epochNumber, synchronized, term, head, rttMs: 0 },
        });
      }
      if (election?.clusterHead == null || !statesWithLeader.has(election.state)) continue;
      const { clusterHead: name, term } = election;
      // `self` is set only for broadcasts, which arrive in order. This reply is recorded later, at the end of the
      // round.
      this.#record({ atMs, node, type: 'head', value: { name, term, self: false } });
    }
  }

  async #pollTrees(): Promise<void> {
    const [host, ...trees] = await Promise.all(
      ['host', ...this.#cluster.nodes].map((node) => this.#request(node, 'supervisor.tree')),
    );
    this.#host = host ?? this.#host;
    for (const [i, node] of this.#cluster.nodes.entries()) {
      const tree = trees[i];
      if (tree === undefined) this.#trees.delete(node);
      else this.#trees.set(node, tree);
    }
    for (const watcher of this.#watchers) watcher.look?.();
  }

  /** Returns undefined if there is no reply in time, because the node was killed, frozen or cut off. */
  async #request<V extends Verb>(node: string, verb: V): Promise<VerbReply<V> | undefined> {
    const emptyRequest = {} as VerbRequest<V>;
    try {
      const reply = await askVerb(this.#cluster.bus, node, verb, emptyRequest, { timeoutMs: replyTimeoutMs });
      this.seen.answers++;
      return reply;
    } catch (error) {
      if (error instanceof ReplyInvalidError)
        this.report('every reply matches the schema of its RPC method', error.message, node);
      return undefined;
    }
  }

  #onBroadcast(message: BusMessage): void {
    this.seen.messages++;
    for (const watcher of this.#watchers) watcher.broadcast?.(message);
    const verified = verifyBroadcast(message, this.#cluster.snapshot.clusterId, this.#members);
    if (typeof verified === 'string') return;
    const value = { name: message.from, term: verified.term, self: true };
    this.#record({ atMs: this.nowMs(), node: message.from, type: 'head', value });
  }

  #record(entry: TraceEntry): void {
    if (entry.type === 'head' && entry.value !== null) this.seen.terms.add(entry.value.term);
    for (const watcher of this.#watchers) watcher.entry?.(entry);
  }
}
