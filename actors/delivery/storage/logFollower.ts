/**
 * Keeps a validator's tables in step with the delivery log. If the log cannot be replayed, it has another validator
 * upload a snapshot, like Raft's InstallSnapshot. A validator that is behind could not take over, so it counts as
 * unhealthy until it has caught up.
 */
import { DeliveryError } from '../../../protocol/delivery/limits.ts';
import { errorText } from '../../../protocol/errors.ts';
import type { LogPosition } from '../../../storage/replicatedTables/logPosition.ts';
import { BrokenLogError, type ReplicatedTables } from '../../../storage/replicatedTables/tables.ts';
import { backoffMs } from '../../../timing/backoff.ts';
import { delay } from '../../../timing/waiting.ts';
import type { NodeActorWorld } from '../../world.ts';
import type { Replicas } from './replicas.ts';

/** An attempt may copy the whole database, so a lasting failure is retried slowly. */
const retryBackoff = { minMs: 500, maxMs: 30_000 };

interface LogFollowerOptions extends Pick<NodeActorWorld, 'clock' | 'log'> {
  readonly tables: ReplicatedTables;
  readonly replicas: Pick<Replicas, 'requestSnapshot'>;
}

export class LogFollower {
  readonly #options: LogFollowerOptions;
  /** The error of the last catch-up, if it failed. */
  #failure: unknown;
  #isRecovering = false;

  constructor(options: LogFollowerOptions) {
    this.#options = options;
  }

  /** Like `ReplicatedTables.catchUp`. The recovery runs in the background, because its source may be the caller. */
  async catchUp(target?: LogPosition): Promise<boolean> {
    try {
      const hasEntries = await this.#options.tables.catchUp(target);
      this.#failure = undefined;
      return hasEntries;
    } catch (error) {
      this.#failure = error;
      if (!this.#isRecovering) void this.#recover();
      throw error;
    }
  }

  /** @throws DeliveryError if the last catch-up failed. An outage of the log is left to the primary to report. */
  assertCaughtUp(): void {
    const failure = this.#failure;
    if (failure === undefined || (failure instanceof DeliveryError && failure.code === 'DELIVERY_AWAY')) return;
    // Other errors keep their codes, from which the health check derives its advice.
    if (!(failure instanceof BrokenLogError)) throw failure;
    throw new DeliveryError(
      'DELIVERY_AWAY',
      'this validator cannot replay the delivery log, and is waiting for a snapshot from the last primary',
    );
  }

  async #recover(): Promise<void> {
    const { clock } = this.#options;
    this.#isRecovering = true;
    for (let attempt = 1; this.#failure !== undefined; attempt++) {
      await delay(clock, backoffMs(attempt, retryBackoff));
      // Another standby's request may have repaired the log meanwhile.
      await this.#retry();
      if (this.#failure instanceof BrokenLogError && (await this.#requestSnapshot())) await this.#retry();
    }
    this.#isRecovering = false;
  }

  /** `catchUp` keeps the error for the health check. */
  async #retry(): Promise<void> {
    if (this.#failure !== undefined) await this.catchUp().catch(() => undefined);
  }

  async #requestSnapshot(): Promise<boolean> {
    const { log, replicas } = this.#options;
    try {
      const source = await replicas.requestSnapshot();
      if (source !== undefined) log.warn('delivery_log_repaired', { source });
      return source !== undefined;
    } catch (error) {
      log.error('delivery_upkeep_failed', { error: errorText(error) });
      return false;
    }
  }
}
