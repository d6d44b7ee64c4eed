/** Monitors a simulated cluster by recording its trace and checking all invariants. */

import { errorText } from '../protocol/errors.ts';
import { syncRetryMsMax } from '../protocol/ledger/config.ts';
import type { Parameters } from '../protocol/parameters.ts';
import type { SimulatedCluster } from './cluster.ts';
import { invariants } from './invariants/all.ts';
import { type Invariant, lookEveryMs, type RunView, type Watcher } from './invariants/invariant.ts';
import { SimulatedOperator } from './operator.ts';
import { Trace, type TraceEntry } from './trace.ts';

/** A violation of an invariant. */
export interface Violation {
  /** The invariant, stated as a sentence. */
  readonly promise: string;
  /** A description of what was observed. */
  readonly what: string;
  /** The affected node, or `*` for the whole cluster. */
  readonly node: string;
  /** Time since the start of the run, in ms. */
  readonly atMs: number;
}

export interface WatchOptions {
  /** The invariants to check. Default: all. */
  readonly watched?: readonly Invariant[];
  /** Called for each new trace entry. */
  readonly onEntry?: (entry: TraceEntry) => void;
}

/** Number of recovery cycles to allow: one after a fault, and one after the election that it causes. */
const recoveryCycles = 2;

/** Returns the time allowed for recovery after the last fault, in ms. */
export const settleMs = (parameters: Parameters): number => {
  const { beaconTimeoutMs, electionTimeoutMs, holdDownMs, calibrationIntervalMs } = parameters;
  return recoveryCycles * (beaconTimeoutMs + electionTimeoutMs + holdDownMs + calibrationIntervalMs);
};

/**
 * Number of epochs allowed for the ledger to recover. It runs one consensus round per epoch and may need three: to
 * detect a lagging validator, to finish an interrupted block, and to commit a new block. The fourth epoch covers the
 * wait for the first round.
 */
const ledgerRecoveryEpochs = 4;

/** Returns the deadline for the liveness invariants, in ms after the last fault. */
const recoveryTimeoutMs = (parameters: Parameters): number =>
  settleMs(parameters) + syncRetryMsMax + ledgerRecoveryEpochs * parameters.epochDurationMs;

/** Number of times per epoch that the liveness invariants are checked. */
const checksPerEpoch = 10;

/** Polls a liveness invariant. Its check may send requests, which complete only while virtual time advances. */
class LivenessCheck {
  readonly #watcher: Watcher;
  readonly report: (description: string) => void;
  #isChecking = false;
  missingProgress: string | undefined = 'the first check did not finish';
  /** Number of consecutive checks that failed. */
  consecutiveFailures = 0;

  constructor(watcher: Watcher, report: (description: string) => void) {
    this.#watcher = watcher;
    this.report = report;
  }

  async check(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    try {
      this.missingProgress = await this.#watcher.missing?.();
    } catch (error) {
      this.missingProgress = errorText(error);
    }
    this.consecutiveFailures = this.missingProgress === undefined ? 0 : this.consecutiveFailures + 1;
    this.#isChecking = false;
  }
}

/** The monitor of one run. It starts the nodes, passes their activity to the invariants and collects violations. */
export class Watch {
  /** The trace of this run. */
  readonly trace: Trace;
  /** The simulated operator, which issues and revokes tokens and changes the membership. */
  readonly operator: SimulatedOperator;
  /** The violations found so far. */
  readonly violations: Violation[] = [];
  /** The terms that had a leader. */
  readonly terms = new Set<number>();
  readonly #cluster: SimulatedCluster;
  readonly #watchers: readonly Watcher[];
  readonly #livenessChecks: LivenessCheck[] = [];
  readonly #byzantineNodes = new Set<string>();

  /** @param cluster a cluster whose nodes have not been started */
  constructor(
    cluster: SimulatedCluster,
    { watched: checkedInvariants = invariants, onEntry = () => {} }: WatchOptions = {},
  ) {
    this.#cluster = cluster;
    this.trace = new Trace(cluster, [(entry) => this.#onEntry(entry), onEntry]);
    this.operator = new SimulatedOperator(cluster);
    const view: RunView = {
      cluster,
      operator: this.operator,
      nowMs: () => this.trace.nowMs(),
      settleMs: settleMs(cluster.parameters),
      traitors: this.#byzantineNodes,
    };
    this.#watchers = checkedInvariants.map(({ promise: guarantee, watch }) => {
      const report = this.#createReporter(guarantee);
      const watcher = watch(view, report);
      if (watcher.missing !== undefined) this.#livenessChecks.push(new LivenessCheck(watcher, report));
      return watcher;
    });
    for (const { heard: onMessage } of this.#watchers) if (onMessage !== undefined) cluster.listen(onMessage);
  }

  /** Starts and monitors every node, and begins the periodic checks. */
  startAll(): void {
    for (const node of this.#cluster.nodes) this.start(node);
    this.#schedulePeriodicCheck();
  }

  /** Starts or restarts a node and monitors it. */
  start(node: string): void {
    this.#cluster.start(node);
    // A fault can crash the node in its first write. The end of that fault starts it again.
    if (this.#cluster.isRunning(node)) this.trace.follow(node);
  }

  /**
   * Advances the clock until all liveness invariants hold at the same time, and reports those that do not hold by the
   * deadline. Call this method after all faults have ended.
   */
  async awaitRecovery(): Promise<void> {
    const { clock, parameters } = this.#cluster;
    const deadlineMs = clock.elapsed() + recoveryTimeoutMs(parameters);
    const isRecovered = (): boolean =>
      this.#livenessChecks.every(({ missingProgress }) => missingProgress === undefined);
    for (const watcher of this.#watchers) watcher.healed?.();
    while (!isRecovered() && clock.elapsed() < deadlineMs) {
      for (const livenessCheck of this.#livenessChecks) void livenessCheck.check();
      await clock.advance(parameters.epochDurationMs / checksPerEpoch);
    }
    // Prefer to report the invariants that have been failing for a whole epoch. The other failures may be transient
    // effects of an epoch change.
    const stuckChecks = this.#livenessChecks.filter(({ consecutiveFailures }) => consecutiveFailures >= checksPerEpoch);
    for (const { missingProgress, report } of stuckChecks.length > 0 ? stuckChecks : this.#livenessChecks)
      if (missingProgress !== undefined) report(missingProgress);
  }

  /** Runs the end-of-run checks. */
  end(): void {
    for (const watcher of this.#watchers) watcher.end?.();
  }

  #createReporter(guarantee: string): (description: string, node?: string) => void {
    return (description, node = '*') =>
      this.violations.push({ promise: guarantee, what: description, node, atMs: this.trace.nowMs() });
  }

  #onEntry(entry: TraceEntry): void {
    if (entry.type === 'started') this.#observe(entry.node);
    if (entry.type === 'head' && entry.value !== null) this.terms.add(entry.value.term);
    if (entry.type === 'fault' && entry.value.type === 'traitor') this.#byzantineNodes.add(entry.value.node);
    for (const watcher of this.#watchers) watcher.entry?.(entry);
  }

  /** Passes the events of a node's actors to the watchers that need them. */
  #observe(node: string): void {
    const eventWatchers = this.#watchers.filter(({ handled }) => handled !== undefined);
    if (eventWatchers.length === 0) return;
    this.#cluster.observe(node, (handled) => {
      for (const watcher of eventWatchers) watcher.handled?.(handled);
    });
  }

  #schedulePeriodicCheck(): void {
    this.#cluster.clock.after(lookEveryMs, () => {
      for (const watcher of this.#watchers) watcher.look?.();
      this.#schedulePeriodicCheck();
    });
  }
}
