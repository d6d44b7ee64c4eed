/**
 * Restarts the machine of a keyed actor or singleton after a crash. Its supervisor is not involved: the work that caused
 * the crash is retried a limited number of times or has become a dead letter, so escalating would only stop other actors.
 */
import { type ExitReason, exitFields } from '../../core/child/exitReason.ts';
import { countRestart } from '../../observability/metrics/metricsActor.ts';
import { type Backoff, backoffDelayMs } from '../../options/backoff.ts';
import type { World } from '../../world/world.ts';

/**
 * How often a machine is restarted to get past its overdue work before it receives a waiting event. Failed work backs
 * off after two attempts, so this limit is only a backstop.
 */
export const catchUpRestartsMax = 16;

interface RestartHost {
  readonly name: string;
  readonly world: Pick<World, 'clock' | 'log' | 'metrics' | 'random'>;
}

export class Restarts {
  /** The number of crashes since the machine last handled an event or ran for `resetAfterMs`. */
  failureCount = 0;
  #restartAtMs = 0;

  /** Reports a crash, and returns how long the machine stays down unless an event or a read needs it earlier. */
  onCrashed({ name, world }: RestartHost, id: string, reason: ExitReason, backoff: Backoff): number {
    const nowMs = world.clock.elapsed();
    world.log.warn('unit_exited', exitFields(id, reason, 'restart'));
    countRestart(world.metrics, name);
    if (nowMs - this.#restartAtMs > backoff.resetAfterMs) this.failureCount = 0;
    const delayMs = backoffDelayMs(backoff, ++this.failureCount, world.random.fraction());
    this.#restartAtMs = nowMs + delayMs;
    return delayMs;
  }

  reset(): void {
    this.failureCount = 0;
  }
}
