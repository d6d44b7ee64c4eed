/** The priority queue of a virtual clock's timers. */

export interface QueuedTimer {
  /** The due time on the timeline. */
  readonly dueMs: number;
  /** The insertion order, which breaks ties between equal due times. */
  readonly order: number;
  /** The timer's index in the heap, or -1 if it is not queued. Only the queue sets it. */
  heapIndex: number;
}

export const isBefore = (a: QueuedTimer, b: QueuedTimer): boolean =>
  a.dueMs < b.dueMs || (a.dueMs === b.dueMs && a.order < b.order);

/**
 * An indexed binary heap of timers, ordered by due time and then by insertion. Cancelling a timer removes it in
 * O(log n).
 */
export class TimerQueue<T extends QueuedTimer> {
  readonly #heap: T[] = [];

  get size(): number {
    return this.#heap.length;
  }

  peek(): T | undefined {
    return this.#heap[0];
  }

  add(timer: T): void {
    this.#heap.push(timer);
    this.#siftUp(timer, this.#heap.length - 1);
  }

  /** Removes and returns the next timer. */
  shift(): T | undefined {
    const firstTimer = this.#heap[0];
    if (firstTimer) this.remove(firstTimer);
    return firstTimer;
  }

  /** Does nothing when `timer` is not queued. */
  remove(timer: T): void {
    const { heapIndex } = timer;
    if (heapIndex < 0) return;
    timer.heapIndex = -1;
    const lastTimer = this.#heap.pop();
    if (lastTimer === undefined || lastTimer === timer) return;
    this.#siftUp(lastTimer, heapIndex);
    this.#siftDown(lastTimer, lastTimer.heapIndex);
  }

  /** Removes every timer that `matches` and returns them by due time. */
  removeWhere(matches: (timer: T) => boolean): readonly T[] {
    const matchingTimers = this.#heap.filter(matches).sort((a, b) => (isBefore(a, b) ? -1 : 1));
    for (const timer of matchingTimers) this.remove(timer);
    return matchingTimers;
  }

  #put(timer: T, heapIndex: number): void {
    this.#heap[heapIndex] = timer;
    timer.heapIndex = heapIndex;
  }

  #siftUp(timer: T, startIndex: number): void {
    let heapIndex = startIndex;
    while (heapIndex > 0) {
      const parentIndex = (heapIndex - 1) >> 1;
      const parent = this.#heap[parentIndex];
      if (parent === undefined || !isBefore(timer, parent)) break;
      this.#put(parent, heapIndex);
      heapIndex = parentIndex;
    }
    this.#put(timer, heapIndex);
  }

  #siftDown(timer: T, startIndex: number): void {
    let heapIndex = startIndex;
    for (;;) {
      const childIndex = this.#earlierChildIndex(heapIndex);
      const child = this.#heap[childIndex];
      if (child === undefined || !isBefore(child, timer)) break;
      this.#put(child, heapIndex);
      heapIndex = childIndex;
    }
    this.#put(timer, heapIndex);
  }

  #earlierChildIndex(heapIndex: number): number {
    const leftIndex = 2 * heapIndex + 1;
    const left = this.#heap[leftIndex];
    const right = this.#heap[leftIndex + 1];
    return left !== undefined && right !== undefined && isBefore(right, left) ? leftIndex + 1 : leftIndex;
  }
}
