/**
 * The first phase of a graceful stop: the durable tasks and jobs of all children finish while every child still serves
 * calls. No order of stopping the children could achieve this, because they may call each other in both directions.
 */
import type { Clock } from '../../timing/clock.ts';
import { deferred } from '../../timing/promises.ts';
import { settlesWithin } from '../../timing/waiting.ts';
import { whenStalled } from '../clock/virtualClock.ts';
import { drainPollMs, stalledClockTimeoutMs, taskTimeoutMsOf } from '../durable/keyed/draining.ts';
import type { Child } from '../supervisor/child.ts';

export class SystemDrain {
  readonly #clock: Clock;
  readonly #children: ReadonlyMap<string, Child>;
  #deadlineMs = Number.POSITIVE_INFINITY;
  /** Ends the current wait between two checks of the children. */
  #wake = (): void => {};

  constructor(clock: Clock, children: ReadonlyMap<string, Child>) {
    this.#clock = clock;
    this.#children = children;
  }

  /** Ends the drain early enough for the children to stop gracefully within this time. */
  limitTo(withinMs: number): void {
    this.#deadlineMs = Math.min(this.#deadlineMs, this.#clock.elapsed() + taskTimeoutMsOf(withinMs));
    this.#wake();
  }

  /** Calls `onDrained` when no child has running work. If none has any now, that happens synchronously. */
  async run(onDrained: () => void): Promise<void> {
    const clock = this.#clock;
    const stopWatching = whenStalled(clock, stalledClockTimeoutMs, () => this.limitTo(0));
    for (let work = this.#drainAll(); work.length > 0 && clock.elapsed() < this.#deadlineMs; work = this.#drainAll()) {
      const { promise, resolve } = deferred<void>();
      this.#wake = resolve;
      await settlesWithin(clock, drainPollMs, Promise.race([Promise.all(work), promise]));
    }
    stopWatching();
    onDrained();
  }

  #drainAll(): readonly Promise<unknown>[] {
    return [...this.#children.values()].flatMap(({ current }) => current?.unit?.drain?.(this.#deadlineMs) ?? []);
  }
}
