/**
 * A seeded virtual network with loss, delay, jitter, duplication, rate limits and partitions between named nodes.
 * Faults can overlap and can end in any order.
 */

import type { Link } from '../bus/memory.ts';
import type { SeededRandom } from '../runtime/world/random.ts';
import { AccessLink } from './accessLink.ts';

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
  readonly #nowMs: () => number;
  readonly #rateLimits = new Set<{ readonly node: string; readonly kbit: number }>();
  readonly #accessLinks = new Map<string, { readonly up: AccessLink; readonly down: AccessLink }>();
  /** A broadcast crosses its sender's link only once, however many nodes receive it. */
  #lastUpload: { readonly message: object | undefined; readonly doneAtMs: number | undefined } | undefined;

  /** @param nowMs returns the virtual time, without which the queue of a throttled link never drains */
  constructor(random: SeededRandom, conditions: NetworkConditions = perfectNetwork, nowMs = (): number => 0) {
    this.#nowMs = nowMs;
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

  /** Limits a node's link to `kbit` kbit/s in each direction, so that its messages queue behind each other. */
  throttle(node: string, kbit: number): EndFault {
    return addWithUndo(this.#rateLimits, [{ node, kbit }]);
  }

  /** Returns the bytes that a node has exchanged with other nodes, including an estimate of the protocol headers. */
  bytesOf(node: string): number {
    const { up, down } = this.#accessLinksOf(node);
    return up.bytes + down.bytes;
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
  readonly link: Link = (from, to, bytes, message) => {
    if (from === operatorName || to === operatorName) return [0];
    const { loss, duplication } = this.#conditions;
    if (!this.connects(from, to) || this.#random.fraction() < loss) return [];
    const isDuplicated = this.#random.fraction() < duplication;
    const transferMs = this.#transfer(from, to, bytes, message);
    if (transferMs === undefined) return [];
    const drawDelayMs = (): number => transferMs + this.#drawDelayMs(from, to);
    return isDuplicated ? [drawDelayMs(), drawDelayMs()] : [drawDelayMs()];
  };

  /** Checks whether messages from `from` can reach `to`. */
  connects(from: string, to: string): boolean {
    for (const cut of this.#blockedLinks) if (cut.from.has(from) && cut.to.has(to)) return false;
    return true;
  }

  /** Returns the time that a message spends on the links of both nodes, or undefined if a queue drops it. */
  #transfer(from: string, to: string, bytes: number, message: object | undefined): number | undefined {
    const nowMs = this.#nowMs();
    if (message === undefined || message !== this.#lastUpload?.message)
      this.#lastUpload = { message, doneAtMs: this.#accessLinksOf(from).up.carry(bytes, nowMs, this.#kbitOf(from)) };
    const { doneAtMs } = this.#lastUpload;
    if (doneAtMs === undefined) return undefined;
    const arrivalMs = this.#accessLinksOf(to).down.carry(bytes, doneAtMs, this.#kbitOf(to));
    return arrivalMs === undefined ? undefined : arrivalMs - nowMs;
  }

  #accessLinksOf(node: string) {
    const links = this.#accessLinks.get(node) ?? { up: new AccessLink(), down: new AccessLink() };
    this.#accessLinks.set(node, links);
    return links;
  }

  #kbitOf(node: string): number {
    let kbit = Number.POSITIVE_INFINITY;
    for (const limit of this.#rateLimits) if (limit.node === node) kbit = Math.min(kbit, limit.kbit);
    return kbit;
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
