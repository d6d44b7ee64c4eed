/**
 * Types for invariants. An invariant pairs a guarantee (`promise`) with the code that checks it. See
 * docs/simulation.md.
 */
import type { Parameters } from '../../protocol/parameters.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import type { HandledEvent, SimulatedCluster } from '../cluster.ts';
import type { MessageListener } from '../interceptor.ts';
import type { SimulatedOperator } from '../operator.ts';
import type { TraceEntry } from '../trace.ts';

/**
 * The externally observable state of a run. Invariants that need only this view also work on clusters of real
 * processes.
 */
export interface OutsideView {
  /** The cluster's parameters and nodes, as far as they can be observed from outside. */
  readonly cluster: {
    readonly parameters: Parameters;
    readonly nodes: readonly string[];
    /** The largest wall clock error of any node so far, in ms. */
    readonly clockErrorMs: number;
    /**
     * Whether a node is running. It is absent for real processes, where a `silent` trace entry marks an unresponsive
     * node.
     */
    readonly isRunning?: (node: string) => boolean;
    /** Returns the supervision tree of a running node. */
    tree(node: string): TreeNode | undefined;
  };
  /** Returns the time since the start of the run, in ms. */
  readonly nowMs: () => number;
  /** The time allowed for recovery after the last fault, in ms. */
  readonly settleMs: number;
  /** Nodes that have been Byzantine at any time in this run. No guarantee covers their messages. */
  readonly traitors: ReadonlySet<string>;
}

/** The state of a simulated run that an invariant can observe. */
export interface RunView extends OutsideView {
  /** The simulated cluster, with access to the internals of every node. */
  readonly cluster: SimulatedCluster;
  /** The simulated operator, which issues and revokes tokens and changes the membership. */
  readonly operator: SimulatedOperator;
}

/** The callbacks of an invariant. All are optional. */
export interface Watcher {
  /** Called for each new trace entry. */
  entry?(entry: TraceEntry): void;
  /** Called for every event that an actor handles. */
  handled?(handled: HandledEvent): void;
  /** Called for every sent message, with the delay of each delivered copy. */
  heard?: MessageListener;
  /** The periodic check, which is called every five seconds of virtual time. */
  look?(): void;
  /** Called when the last fault has ended, in scenarios that set `liveness`. */
  healed?(): void;
  /**
   * Called repeatedly after `healed`. Returns a description of the progress that is still missing, or undefined if
   * there is none. A thrown error counts as missing progress. The invariant is violated if progress is still missing at
   * the deadline (see docs/simulation.md).
   */
  missing?(): string | undefined | Promise<string | undefined>;
  /** Called at the end of the run, some time after the last fault. */
  end?(): void;
}

/** A guarantee and the code that checks it. @typeParam View The state that the invariant needs to observe. */
export interface Invariant<View = RunView> {
  /** The guarantee, stated as a sentence. */
  readonly promise: string;
  /** Starts monitoring a run. On a violation, call `reportViolation` with a description of what was observed. */
  readonly watch: (run: View, reportViolation: (description: string, node?: string) => void) => Watcher;
}

/** Interval between an invariant's periodic checks (`Watcher.look`), in virtual ms. */
export const lookEveryMs = 5_000;
