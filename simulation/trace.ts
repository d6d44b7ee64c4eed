/**
 * The trace of a simulation run, which records each node's leader (`head`) and clock, and the faults, over time. The
 * same seed gives the same trace.
 */
import { type ClockFact, clockFact, type LeaderFact, leaderFact } from '../actors/facts.ts';
import { toHex, utf8 } from '../protocol/bytes.ts';
import { sha256 } from '../protocol/crypto.ts';
import type { SimulatedCluster } from './cluster.ts';
import { type Fault, named } from './scenario.ts';

/** One observation of a run: a node's start, its leader or clock, or a fault. */
export type TraceEntry = {
  /** The time since the start of the run, in ms. */
  readonly atMs: number;
  /** The node that the entry is about. */
  readonly node: string;
} & (
  | { readonly type: 'started' }
  | { readonly type: 'head'; readonly value: LeaderFact | null }
  | { readonly type: 'clock'; readonly value: ClockFact }
  /** The node is not responding, so its previous entries no longer apply. This occurs only with real processes. */
  | { readonly type: 'silent' }
  /** `node` is `*` if the fault affects more than one node. */
  | { readonly type: 'fault'; readonly phase: 'begins' | 'ends'; readonly value: Fault }
);

/** Called for each new entry. */
export type TraceWatcher = (entry: TraceEntry) => void;

export class Trace {
  readonly #cluster: SimulatedCluster;
  readonly #startMs: number;
  readonly #watchers: readonly TraceWatcher[];
  /** A running hash of all entries, so that runs can be compared without keeping their traces in memory. */
  #hash = sha256(utf8('isochron/trace'));
  /** The number of entries so far. */
  length = 0;

  constructor(cluster: SimulatedCluster, watchers: readonly TraceWatcher[]) {
    this.#cluster = cluster;
    this.#startMs = cluster.clock.elapsed();
    this.#watchers = watchers;
  }

  /** Starts recording a node's leader and clock. It must be called after every start of the node. */
  follow(node: string): void {
    this.#add({ atMs: this.nowMs(), node, type: 'started' });
    const facts = this.#cluster.facts(node);
    facts.hear(leaderFact, (value) => this.#add({ atMs: this.nowMs(), node, type: 'head', value }));
    facts.hear(clockFact, (value) => this.#add({ atMs: this.nowMs(), node, type: 'clock', value }));
  }

  /** Records that a fault begins or ends. */
  fault(value: Fault, phase: 'begins' | 'ends'): void {
    const affectedNodes = named(value);
    this.#add({
      atMs: this.nowMs(),
      node: (affectedNodes.length === 1 && affectedNodes[0]) || '*',
      type: 'fault',
      phase,
      value,
    });
  }

  /** Returns the hash of all entries so far, in hex. */
  hash(): string {
    return toHex(this.#hash);
  }

  /** Returns the time since the start of the run, in ms. */
  nowMs(): number {
    return this.#cluster.clock.elapsed() - this.#startMs;
  }

  #add(entry: TraceEntry): void {
    this.length += 1;
    this.#hash = sha256(this.#hash, utf8(JSON.stringify(entry)));
    for (const watcher of this.#watchers) watcher(entry);
  }
}
