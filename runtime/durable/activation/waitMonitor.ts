/**
 * Reports events that have to wait: for a receiver, for a dead-letter queue, or for space in the store. They wait
 * without a time limit, so the log, the metrics and `isochron status` must show that.
 */
import { Timeout } from '../../../timing/timeout.ts';
import type { World } from '../../world/world.ts';
import { waitingStatusText } from '../record.ts';

/** A failover takes less time than this, and is not worth a report. */
const reportAfterMs = 10_000;
const checkIntervalMs = 2_500;

export interface Wait {
  /** What the events are waiting for. It names no key, because one reason may apply to thousands of actors. */
  reason: string;
  sinceMs: number;
}

export class WaitMonitor {
  readonly #world: Pick<World, 'clock' | 'log' | 'metrics'>;
  readonly #childId: string;
  readonly #actorName: string;
  readonly #waits = new Set<Wait>();
  readonly #loggedReasons = new Set<string>();
  readonly #nextCheck: Timeout;

  constructor(world: Pick<World, 'clock' | 'log' | 'metrics'>, childId: string, actorName: string) {
    this.#world = world;
    this.#childId = childId;
    this.#actorName = actorName;
    this.#nextCheck = new Timeout(world.clock);
  }

  begin(reason: string): Wait {
    const wait = { reason, sinceMs: this.#world.clock.elapsed() };
    this.#waits.add(wait);
    if (!this.#nextCheck.isPending) this.#nextCheck.start(reportAfterMs, () => this.#check());
    return wait;
  }

  end(wait: Wait): void {
    if (!this.#waits.delete(wait) || this.#waits.size > 0) return;
    this.#nextCheck.cancel();
    this.#check();
  }

  /** Appends the long waits, if there are any, to the state that a supervised child shows. */
  describe(state: string): string {
    const [first, ...others] = this.#findLongWaits();
    if (first === undefined) return state;
    const waits = waitingStatusText(1 + others.length, first.reason);
    return state === '' ? waits : `${state}; ${waits}`;
  }

  #findLongWaits(): readonly Wait[] {
    const latestMs = this.#world.clock.elapsed() - reportAfterMs;
    return [...this.#waits].filter(({ sinceMs }) => sinceMs <= latestMs);
  }

  #check(): void {
    const { log, metrics } = this.#world;
    if (this.#waits.size > 0) this.#nextCheck.start(checkIntervalMs, () => this.#check());
    const longWaits = this.#findLongWaits();
    if (longWaits.length + this.#loggedReasons.size === 0) return;
    metrics.gauge('actors_waiting', longWaits.length, { actor: this.#actorName });
    for (const { reason } of longWaits) {
      if (!this.#loggedReasons.has(reason)) log.warn('events_waiting', { unit: this.#childId, reason });
      this.#loggedReasons.add(reason);
    }
    if (longWaits.length === 0) this.#loggedReasons.clear();
  }
}
