/**
 * A seeded virtual network with loss, delay, jitter, duplication, slow links and partitions between named nodes. Faults
 * can overlap and can end in any order.
 */

import type { Link } from '../bus/memory.ts';
import type { SeededRandom } from '../runtime/world/random.ts';

export interface NetworkConditions {
  /** Probability that a frame is lost, from 0 to 1. */
  readonly loss: number;
  /** Minimum delay of a frame, in ms. */
  readonly delayMs: number;
  /** Maximum additional delay in ms. The delay is uniformly distributed, and causes reordering. */
  readonly jitterMs: number;
  /** Probability that a frame arrives twice, from 0 to 1. */
  readonly duplication: number;
}

/** A network that neither loses, delays nor duplicates messages. */
export const perfectNetwork: NetworkConditions = { loss: 0, delayMs: 0, jitterMs: 0, duplication: 0 };

/** The name of the operator, whose traffic bypasses the virtual network. */
export const operatorName = 'operator';

/** A function that ends a fault. */
export type EndFault = () => void;

interface SlowLink {
  readonly from: string;
  readonly to: string;
  readonly delayMs: number;
}

/** Messages from `from` do not reach `to`. */
interface BlockedLinks {
  readonly from: ReadonlySet<string>;
  readonly to: ReadonlySet<string>;
}

export class VirtualNetwork {
  readonly #random: SeededRandom;
  #baseline: NetworkConditions;
  readonly #blockedLinks = new Set<BlockedLinks>();
  readonly #slowLinks = new Set<SlowLink>();
  readonly #degradations = new Set<NetworkConditions>();
  #conditions: NetworkConditions;

  constructor(random: SeededRandom, conditions: NetworkConditions = perfectNetwork) {
    this.#random = random;
    this.#baseline = conditions;
    this.#conditions = conditions;
  }

  /** Splits nodes into groups that cannot reach each other. Unlisted nodes can still reach every node. */
  partition(...groups: readonly (readonly string[])[]): EndFault {
    const sets = groups.map((group) => new Set(group));
    const blockedLinks = sets.flatMap((from) => sets.filter((to) => to !== from).map((to) => ({ from, to })));
    return addWithUndo(this.#blockedLinks, blockedLinks);
  }

  /** Blocks messages in one direction, from `from` to `to`. */
  cut(from: readonly string[], to: readonly string[]): EndFault {
    return addWithUndo(this.#blockedLinks, [{ from: new Set(from), to: new Set(to) }]);
  }

  /** Delays messages from `from` to `to`. */
  slow(from: string, to: string, delayMs: number): EndFault {
    return addWithUndo(this.#slowLinks, [{ from, to, delayMs }]);
  }

  /** Degrades the network, so that each condition is at least as bad as the given value. */
  worsen(conditions: Partial<NetworkConditions>): EndFault {
    const undo = addWithUndo(this.#degradations, [{ ...perfectNetwork, ...conditions }]);
    this.#updateConditions();
    return () => {
      undo();
      this.#updateConditions();
    };
  }

  /** Disables the network's baseline loss and duplication. Delays are unchanged. */
  makeReliable(): EndFault {
    const baseline = this.#baseline;
    const set = (conditions: NetworkConditions): void => {
      this.#baseline = conditions;
      this.#updateConditions();
    };
    set({ ...baseline, loss: 0, duplication: 0 });
    return () => set(baseline);
  }

  /** Current probability that a frame is lost. */
  get loss(): number {
    return this.#conditions.loss;
  }

  /** Removes all partitions and one-way cuts. */
  heal(): void {
    this.#blockedLinks.clear();
  }

  /** The link function for a `MemoryHub`. Returns the delay of each copy of a frame, or an empty list if it is lost. */
  readonly link: Link = (from, to) => {
    if (from === operatorName || to === operatorName) return [0];
    const { loss, duplication } = this.#conditions;
    if (!this.connects(from, to) || this.#random.fraction() < loss) return [];
    const isDuplicated = this.#random.fraction() < duplication;
    return isDuplicated ? [this.#drawDelayMs(from, to), this.#drawDelayMs(from, to)] : [this.#drawDelayMs(from, to)];
  };

  /** Checks whether messages from `from` can reach `to`. */
  connects(from: string, to: string): boolean {
    for (const cut of this.#blockedLinks) if (cut.from.has(from) && cut.to.has(to)) return false;
    return true;
  }

  #drawDelayMs(from: string, to: string): number {
    const { delayMs, jitterMs } = this.#conditions;
    let totalMs = delayMs + this.#random.fraction() * jitterMs;
    for (const link of this.#slowLinks) if (link.from === from && link.to === to) totalMs += link.delayMs;
    return totalMs;
  }

  #updateConditions(): void {
    const allConditions = [this.#baseline, ...this.#degradations];
    const worstValue = (field: keyof NetworkConditions): number =>
      Math.max(...allConditions.map((conditions) => conditions[field]));
    this.#conditions = {
      loss: worstValue('loss'),
      delayMs: worstValue('delayMs'),
      jitterMs: worstValue('jitterMs'),
      duplication: worstValue('duplication'),
    };
  }
}

const addWithUndo = <T>(set: Set<T>, items: readonly T[]): EndFault => {
  for (const item of items) set.add(item);
  return () => {
    for (const item of items) set.delete(item);
  };
};
