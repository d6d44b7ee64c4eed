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
/** While the NATS servers are unreachable, an attempt is cheap, and the health check should recover with them. */
const outageRetryMs = 1_000;

/** Another validator may be able to serve despite a broken log, so clients get an error that they retry. */
const toRequestError = (error: unknown): unknown =>
  error instanceof BrokenLogError
    ? new DeliveryError(
        'DELIVERY_AWAY',
        `this validator is waiting for a snapshot from the last primary, because it cannot replay ${error.message}`,
      )
    : error;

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
      throw toRequestError(error);
    }
  }

  /** @throws the error of the last catch-up, if it failed */
  assertCaughtUp(): void {
    if (this.#failure !== undefined) throw toRequestError(this.#failure);
  }

  async #recover(): Promise<void> {
    const { clock } = this.#options;
    this.#isRecovering = true;
    for (let attempt = 1; this.#failure !== undefined; attempt++) {
      const isOutage = this.#failure instanceof DeliveryError;
      await delay(clock, isOutage ? outageRetryMs : backoffMs(attempt, retryBackoff));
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
