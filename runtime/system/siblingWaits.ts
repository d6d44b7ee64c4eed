/**
 * Queues the calls of durable tasks and jobs while their receiver is starting, restarting or stopped, so that a step in
 * its lifecycle never becomes the outcome of a call. A call that is still queued when the system exits never settles,
 * because its caller has been interrupted and continues in another process.
 */
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { DeadlineError } from '../../timing/waiting.ts';
import type { Child } from '../supervisor/child.ts';
import type { Directory } from '../supervisor/directory.ts';

interface WaitOptions {
  readonly signal?: AbortSignal;
  readonly withinMs?: number | undefined;
}

interface QueuedCall {
  readonly run: () => void;
  readonly release: () => void;
}

interface CallQueue {
  readonly calls: Set<QueuedCall>;
  readonly unsubscribe: () => void;
}

export class SiblingWaits {
  readonly #directory: Directory<Child>;
  readonly #clock: Clock;
  readonly #queuesByChild = new Map<string, CallQueue>();
  #isClosed = false;

  constructor(directory: Directory<Child>, clock: Clock) {
    this.#directory = directory;
    this.#clock = clock;
  }

  /** Whether a child serves no calls now, but may do so later in this process or in the next one. */
  isUnavailable(childId: string): boolean {
    if (!this.#directory.awaitableIds.has(childId)) return false;
    const child = this.#directory.children.get(childId);
    const state = child?.supervisor.childState(child.name);
    if (child === undefined || state === undefined) return true;
    if (state.status === 'stopping') return child.current?.unit?.acceptsCalls !== true;
    if (state.status === 'up') return child.hasKeys && child.current?.unit?.acceptsCalls === false;
    const hasFinished = !state.wanted && (child.finalView !== undefined || child.lastExit?.type === 'normal');
    return !hasFinished;
  }

  mustWait(childId: string): boolean {
    return this.#queuesByChild.has(childId) || this.isUnavailable(childId);
  }

  /**
   * Makes a call once the child serves calls, and after the calls that are already queued for it.
   * @throws DeadlineError, or the reason of `signal`
   */
  whenAvailable<T>(childId: string, call: () => T, options: WaitOptions = {}): T | Promise<Awaited<T>> {
    if (!this.mustWait(childId)) return call();
    const { signal, withinMs = Number.POSITIVE_INFINITY } = options;
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      if (this.#isClosed) return;
      const { calls } = this.#openQueue(childId);
      const timeout = new Timeout(this.#clock);
      const release = (): void => {
        calls.delete(queuedCall);
        timeout.cancel();
        signal?.removeEventListener('abort', abort);
      };
      const fail = (error: unknown): void => {
        release();
        reject(error);
      };
      const abort = (): void => fail(signal?.reason);
      const run = async (): Promise<Awaited<T>> => await call();
      const queuedCall = { run: () => resolve(run()), release };
      calls.add(queuedCall);
      signal?.addEventListener('abort', abort);
      if (Number.isFinite(withinMs))
        timeout.start(withinMs, () => fail(new DeadlineError(`waiting for '${childId}' to start`, withinMs)));
    });
  }

  #openQueue(childId: string): CallQueue {
    const queue = this.#queuesByChild.get(childId) ?? {
      calls: new Set(),
      unsubscribe: this.#directory.notices.hear(childId, () => this.recheck(childId)),
    };
    this.#queuesByChild.set(childId, queue);
    return queue;
  }

  /** Makes the queued calls if the child has started, has finished or has been removed. */
  recheck(childId: string): void {
    const queue = this.#queuesByChild.get(childId);
    if (queue === undefined || this.isUnavailable(childId)) return;
    this.#queuesByChild.delete(childId);
    queue.unsubscribe();
    for (const { run, release } of queue.calls) {
      release();
      run();
    }
  }

  /** Drops the queued calls, whose timers would keep the process alive. */
  close(): void {
    this.#isClosed = true;
    for (const { calls } of this.#queuesByChild.values()) for (const { release } of calls) release();
  }
}
