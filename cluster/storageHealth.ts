/**
 * Collects the storage faults of a node's durable actors for its health check, and moves its JetStream connection if
 * other nodes keep taking over its actors.
 *
 * If the route between two servers is broken, both still reach a quorum, but their clients do not receive each other's
 * heartbeats. Each then takes the other for dead and claims its actors. Fencing keeps the data safe, but no event
 * is handled until one of them uses another server.
 */
import { lossAgeMaxMs } from '../protocol/supervisor/problems.ts';
import type { StorageFault, StorageHealthObserver } from '../runtime/world/world.ts';
import type { Clock } from '../timing/clock.ts';

/** Takeovers that are closer together than this have one cause, such as a pause of this process. */
const incidentMs = 2_000;
/** Takeovers that are further apart than this are unrelated. */
const streakGapMaxMs = 15_000;
/** Number of consecutive takeovers after which the connection moves. */
const streakMax = 2;
/** A failed operation is retried within this time. An older failure belongs to work that has been abandoned. */
const failureAgeMaxMs = 30_000;

export class StorageHealth implements StorageHealthObserver {
  readonly #clock: Clock;
  readonly #leaveServer: () => void;
  readonly #faults = new Map<string, StorageFault & { readonly atMs: number }>();
  #streak = 0;
  #fencedAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, leaveServer: () => void) {
    this.#clock = clock;
    this.#leaveServer = leaveServer;
  }

  failed(childId: string, fault: StorageFault): void {
    // A loss causes other failures, which must not hide it.
    if (!fault.isLoss && this.faultOf(childId)?.isLoss) return;
    this.#faults.set(childId, { ...fault, atMs: this.#clock.elapsed() });
  }

  recovered(childId: string): void {
    this.#faults.delete(childId);
  }

  /** Records a takeover: another node has claimed actors that this node was running. */
  fenced(): void {
    const gapMs = this.#clock.elapsed() - this.#fencedAtMs;
    if (gapMs < incidentMs) return;
    this.#fencedAtMs = this.#clock.elapsed();
    this.#streak = gapMs > streakGapMaxMs ? 1 : this.#streak + 1;
    if (this.#streak < streakMax) return;
    this.#streak = 0;
    this.#leaveServer();
  }

  /** Returns the current fault of a keyed actor definition or a singleton. */
  faultOf(childId: string): StorageFault | undefined {
    const fault = this.#faults.get(childId);
    const ageMaxMs = fault?.isLoss ? lossAgeMaxMs : failureAgeMaxMs;
    return fault !== undefined && this.#clock.elapsed() - fault.atMs <= ageMaxMs ? fault : undefined;
  }
}
