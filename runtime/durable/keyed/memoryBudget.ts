/**
 * Limits the memory of the keyed actors and durable jobs in a process. Beyond the budget, the least recently used idle
 * actors are passivated (LRU eviction). Sizes are estimates, because V8 cannot cheaply measure a group of objects, and
 * its heap statistics include both garbage and the application's own data.
 */
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import type { Clock } from '../../../timing/clock.ts';
import type { World } from '../../world/world.ts';
import { readCgroupLimit } from './cgroupLimit.ts';

/** The rest of the heap belongs to the application, and covers estimates that are too low. */
const heapShare = 1 / 5;
/** A process needs several times as much memory as its live objects, because V8 lets garbage accumulate. */
const containerShare = 1 / 10;
/** An eviction frees this much more than necessary, so that it does not run after every event. */
const marginBytesMax = 1_000_000;
const marginShareMax = 1 / 10;
const overrunFactor = 2;

export interface Evictable {
  /** Passivates the actor, unless it is busy. */
  evict(): void;
}

export class MemoryBudget {
  readonly #clock: Pick<Clock, 'soon'>;
  readonly bytesMax: number;
  /** The actors that were idle after their last use, least recently used first. */
  readonly #candidates = new Set<Evictable>();
  #bytes = 0;
  #isEvictionScheduled = false;

  constructor(clock: Pick<Clock, 'soon'>, bytesMax: number) {
    this.#clock = clock;
    this.bytesMax = bytesMax;
  }

  /** Whether busy actors, which cannot be evicted, take so much memory that the heap is in danger. */
  get isOverrun(): boolean {
    return this.#bytes > overrunFactor * this.bytesMax;
  }

  /** Makes an actor the most recently used one. @param addedBytes the change of its size since the previous call */
  use(actor: Evictable, addedBytes: number): void {
    this.#bytes += addedBytes;
    this.#candidates.delete(actor);
    this.offer(actor);
  }

  /** Makes an actor a candidate again if it was busy at its last turn. */
  offer(actor: Evictable): void {
    this.#candidates.add(actor);
    if (this.#bytes <= this.bytesMax || this.#isEvictionScheduled) return;
    this.#isEvictionScheduled = true;
    // The eviction is deferred, because the caller may be inside another actor's dispatch.
    this.#clock.soon(() => this.#evict());
  }

  release(actor: Evictable, bytes: number): void {
    this.#bytes -= bytes;
    this.#candidates.delete(actor);
  }

  /** A busy actor stops being a candidate, so that thousands of running tasks are not visited again and again. */
  #evict(): void {
    this.#isEvictionScheduled = false;
    const targetBytes = this.bytesMax - Math.min(marginBytesMax, this.bytesMax * marginShareMax);
    for (const actor of this.#candidates) {
      if (this.#bytes <= targetBytes) return;
      this.#candidates.delete(actor);
      actor.evict();
    }
  }
}

export interface MemoryLimits {
  /** V8's limit, which includes the young generation. */
  readonly heapBytes: number;
  /** The memory of the container or the machine. */
  readonly totalBytes: number;
  /** The options with which Node.js was started. A later one overrides an earlier one. */
  readonly nodeOptions: string;
}

const oldSpacePattern = /--max[-_]old[-_]space[-_]size[= ](\d+)/g;

/** Resident actors live in the old generation. V8's limit adds up to 192 MB to it, which matters for a small heap. */
export const budgetBytesOf = ({ heapBytes, totalBytes, nodeOptions }: MemoryLimits): number => {
  const oldSpaceBytes = Number([...nodeOptions.matchAll(oldSpacePattern)].at(-1)?.[1]) * 2 ** 20 || heapBytes;
  return Math.min(Math.min(heapBytes, oldSpaceBytes) * heapShare, totalBytes * containerShare);
};

const readMemoryLimits = (): MemoryLimits => ({
  heapBytes: getHeapStatistics().heap_size_limit,
  // Without a container's limit, Node.js reports 0, undefined or a huge number, depending on its version.
  totalBytes: Math.min(totalmem(), process.constrainedMemory?.() || Number.POSITIVE_INFINITY, readCgroupLimit()),
  nodeOptions: [process.env.NODE_OPTIONS, ...process.execArgv].join(' '),
});

let processBudget: MemoryBudget | undefined;
const simulatedBudgets = new WeakMap<Clock, MemoryBudget>();

/** All systems that run in real time share one budget, because they share a heap. A simulated process has its own. */
export const getMemoryBudget = ({ clock, residentBytesMax }: World): MemoryBudget => {
  const create = () => new MemoryBudget(clock, residentBytesMax ?? budgetBytesOf(readMemoryLimits()));
  if (clock.immediate !== undefined && residentBytesMax === undefined) {
    processBudget ??= create();
    return processBudget;
  }
  const budget = simulatedBudgets.get(clock) ?? create();
  simulatedBudgets.set(clock, budget);
  return budget;
};
