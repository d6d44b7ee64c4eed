/**
 * Runs an application's asynchronous callbacks, which may never return. A read is abandoned after a timeout, so that the
 * sync can retry it. A write cannot be abandoned, because it may still commit, so stopping waits for it.
 */
import type { Clock } from '../../../timing/clock.ts';
import { deferred } from '../../../timing/promises.ts';
import { DeadlineError, deadline } from '../../../timing/waiting.ts';
import { SlowCallbackError, SyncEndedError } from '../errors.ts';

/** How long a callback may take before the status reports it. This is also the first timeout of each read. */
const slowCallbackMs = 10_000;
const readTimeoutMsMax = 160_000;

export class CallbackRunner {
  readonly #clock: Clock;
  readonly #openCalls = new Set<{ readonly name: string; readonly startedMs: number }>();
  /** A read's timeout doubles whenever it expires, so that a read that is always slow eventually succeeds. */
  readonly #timeoutsMs = new Map<string, number>();
  #lastWrite: Promise<unknown> | undefined;
  #stopController = new AbortController();
  /** While this is set, no write starts. */
  stopReason: SyncEndedError | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Aborts at the next stop. */
  get signal(): AbortSignal {
    return this.#stopController.signal;
  }

  /** The oldest call that is overdue. */
  get delay(): SlowCallbackError | undefined {
    const [call] = this.#openCalls;
    const openMs = call === undefined ? 0 : this.#clock.elapsed() - call.startedMs;
    return call && openMs >= slowCallbackMs ? new SlowCallbackError(call.name, openMs) : undefined;
  }

  /** @throws DeadlineError, SyncEndedError if the sync stops meanwhile, or the callback's error */
  async read<T>(name: string, call: (signal: AbortSignal) => T | Promise<T>): Promise<T> {
    const limitMs = this.#timeoutsMs.get(name) ?? slowCallbackMs;
    const options = { what: name, signal: this.signal };
    try {
      return await this.#track(name, () => deadline(this.#clock, limitMs, async (signal) => call(signal), options));
    } catch (error) {
      if (error instanceof DeadlineError) this.#timeoutsMs.set(name, Math.min(2 * limitMs, readTimeoutMsMax));
      throw error;
    }
  }

  /**
   * Runs a write. The caller must wait for it before starting another.
   * @throws SyncEndedError while the sync is stopped, or the callback's error
   */
  async write(name: string, call: () => void | Promise<void>): Promise<void> {
    this.throwIfStopped();
    const write = deferred<void>();
    this.#lastWrite = write.promise;
    await this.#track(name, call).finally(write.resolve);
  }

  throwIfStopped(): void {
    if (this.stopReason !== undefined) throw this.stopReason;
  }

  /** Abandons the open reads, refuses further writes, and resolves when the open write has succeeded or failed. */
  async stop(state: 'stopped' | 'closed'): Promise<void> {
    this.stopReason = new SyncEndedError(state, null);
    this.#stopController.abort(this.stopReason);
    this.#stopController = new AbortController();
    await this.#lastWrite;
  }

  async #track<T>(name: string, call: () => T | Promise<T>): Promise<T> {
    const openCall = { name, startedMs: this.#clock.elapsed() };
    this.#openCalls.add(openCall);
    try {
      return await call();
    } finally {
      this.#openCalls.delete(openCall);
    }
  }
}
