/**
 * The actors that wait for a free worker, which are durable jobs. A waiting actor is passivated, and only its token and
 * its queue position stay in memory. The position is stored as its due time (storage/dueTimes.ts), so a new owner
 * restores the backlog from the index of due times without reading any record.
 *
 * To *admit* an actor is to activate it because its turn has come.
 */
import type { Partition } from '../../../storage/actorStorage.ts';
import { queuePositions } from '../../../storage/dueTimes.ts';
import type { Clock } from '../../../timing/clock.ts';
import { type QueuedTimer, TimerQueue } from '../../clock/timerQueue.ts';

/** Positions follow the clock, so that those of different processes are comparable. They last until the year 2096. */
const msPerPosition = 16;

export const queuePositionAt = (timeMs: number): number =>
  Math.min(queuePositions.max, queuePositions.min + Math.floor(Math.max(0, timeMs) / msPerPosition));

interface Entry extends QueuedTimer {
  readonly token: string;
}

/** How the backlog reaches the actors of one partition. */
export interface BacklogPartition {
  /** Whether the partition may start work now. */
  readonly mayStart: () => boolean;
  /** Activates an actor, and resolves when it has had the chance to call `enter`. It never rejects. */
  readonly wake: (token: string) => Promise<void>;
}

interface PartitionQueue extends BacklogPartition {
  readonly entries: Map<string, Entry>;
  readonly byPosition: TimerQueue<Entry>;
  readonly admitted: Set<string>;
}

export interface BacklogOptions {
  readonly clock: Clock;
  /** Returns how many more actors may start. Call `advance` when that number has grown. */
  readonly countFreeSlots: () => number;
  /** Called when an actor has left the backlog without starting. */
  readonly onLeft: (token: string) => void;
}

export class Backlog {
  readonly #options: BacklogOptions;
  readonly #queues = new Map<Partition, PartitionQueue>();
  #waitingCount = 0;
  #admittedCount = 0;
  #lastPosition = 0;
  #addedCount = 0;
  #isAdvanceScheduled = false;

  constructor(options: BacklogOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#waitingCount + this.#admittedCount;
  }

  has(token: string): boolean {
    if (this.size === 0) return false;
    return [...this.#queues.values()].some(({ entries, admitted }) => entries.has(token) || admitted.has(token));
  }

  open(partition: Partition, access: BacklogPartition): void {
    this.#queues.set(partition, { ...access, entries: new Map(), byPosition: new TimerQueue(), admitted: new Set() });
  }

  /** Forgets the actors of a partition that this process no longer owns. */
  close(partition: Partition): void {
    const queue = this.#queues.get(partition);
    if (queue === undefined) return;
    this.#queues.delete(partition);
    this.#waitingCount -= queue.entries.size;
    this.#admittedCount -= queue.admitted.size;
    for (const token of [...queue.entries.keys(), ...queue.admitted]) this.#options.onLeft(token);
    queue.admitted.clear();
    this.advance();
  }

  /** Returns the position for a new actor, which is behind all others. */
  nextPosition(nowMs: number): number {
    this.#lastPosition = Math.min(queuePositions.max, Math.max(this.#lastPosition + 1, queuePositionAt(nowMs)));
    return this.#lastPosition;
  }

  /** Returns true if the actor may start now. Otherwise it is queued, and is woken when its turn has come. */
  enter(partition: Partition, token: string, position: number): boolean {
    if (this.#queues.get(partition)?.admitted.delete(token) === true) {
      this.#admittedCount--;
      this.advance();
      return true;
    }
    if (this.#waitingCount === 0 && this.#hasFreeSlot) return true;
    this.add(partition, token, position);
    return false;
  }

  add(partition: Partition, token: string, position: number): void {
    const queue = this.#queues.get(partition);
    if (queue === undefined || queue.entries.has(token) || queue.admitted.has(token)) return;
    const entry = { token, dueMs: position, order: this.#addedCount++, heapIndex: -1 };
    queue.entries.set(token, entry);
    queue.byPosition.add(entry);
    this.#waitingCount++;
    this.#lastPosition = Math.max(this.#lastPosition, position);
    this.advance();
  }

  /** Removes an actor that has been cancelled or deleted, or that starts out of turn. */
  remove(partition: Partition, token: string): void {
    const queue = this.#queues.get(partition);
    const entry = queue?.entries.get(token);
    if (queue === undefined || entry === undefined) return;
    this.#take(queue, entry);
    this.#options.onLeft(token);
  }

  /** Admits the oldest actors while slots are free. That is deferred, because the caller may be inside a dispatch. */
  advance(): void {
    if (this.#isAdvanceScheduled || this.#waitingCount === 0 || !this.#hasFreeSlot) return;
    this.#isAdvanceScheduled = true;
    this.#options.clock.soon(() => {
      this.#isAdvanceScheduled = false;
      while (this.#hasFreeSlot) {
        const oldest = this.#findOldest();
        if (oldest === undefined) return;
        void this.#admit(oldest.queue, oldest.entry);
      }
    });
  }

  get #hasFreeSlot(): boolean {
    return this.#options.countFreeSlots() > this.#admittedCount;
  }

  #findOldest(): { readonly queue: PartitionQueue; readonly entry: Entry } | undefined {
    let oldest: { readonly queue: PartitionQueue; readonly entry: Entry } | undefined;
    for (const queue of this.#queues.values()) {
      const entry = queue.byPosition.peek();
      const isOlder = entry !== undefined && (oldest === undefined || entry.dueMs < oldest.entry.dueMs);
      if (isOlder && queue.mayStart()) oldest = { queue, entry };
    }
    return oldest;
  }

  #take(queue: PartitionQueue, entry: Entry): void {
    queue.entries.delete(entry.token);
    queue.byPosition.remove(entry);
    this.#waitingCount--;
  }

  async #admit(queue: PartitionQueue, entry: Entry): Promise<void> {
    const { token } = entry;
    this.#take(queue, entry);
    queue.admitted.add(token);
    this.#admittedCount++;
    await queue.wake(token);
    // The actor has not started if it has ended meanwhile, or could not be loaded.
    if (!queue.admitted.delete(token)) return;
    this.#admittedCount--;
    this.#options.onLeft(token);
    this.advance();
  }
}
