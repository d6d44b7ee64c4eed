/**
 * The scans over all stored actors of a definition. One applies a shortened retention period (`keepMs`) to actors that
 * have already finished. The other gives passivated actors their new schedules and migrated timers.
 */
import type { Placement } from '../../../storage/actorStorage.ts';
import type { FailureReporter } from '../../../storage/retry.ts';
import { DeploymentPass } from './deploymentPass.ts';
import type { KeyedHost } from './keyedActor.ts';
import { scanSlicesOf } from './queries/scanSlices.ts';
import { RetentionSweep } from './retention.ts';

/** What the scans need from the actors of this process. */
interface PassHooks {
  readonly onExpired: (token: string, dueMs: number) => void;
  readonly isOwnershipSettled: () => boolean;
  readonly update: (token: string) => Promise<void>;
}

export class BackgroundPasses {
  readonly #retentionSweep: RetentionSweep | undefined;
  readonly #deploymentPass: DeploymentPass;

  constructor(host: KeyedHost, placement: Placement, reporter: FailureReporter, { onExpired, ...hooks }: PassHooks) {
    const { id, definition, world, settings } = host;
    const { keepMs = Number.POSITIVE_INFINITY } = settings;
    if (keepMs !== Number.POSITIVE_INFINITY)
      this.#retentionSweep = new RetentionSweep({
        keepMs,
        clock: world.clock,
        reporter,
        getRetention: () => placement.retention,
        scan: (visitor) => placement.records.scanOnce(visitor, scanSlicesOf(world.clock)),
        onDue: onExpired,
      });
    this.#deploymentPass = new DeploymentPass({ id, definition, world, placement, reporter, ...hooks });
  }

  get status(): string | undefined {
    return this.#deploymentPass.status;
  }

  /** @param change whether this process has acquired a partition, has lost or paused one, or owns none */
  onOwnershipChanged(change: 'acquired' | 'reduced' | 'none'): void {
    this.#deploymentPass.onOwnershipChanged(change !== 'none');
    if (change === 'acquired') this.#retentionSweep?.scheduleScan();
    else if (change === 'none') this.#retentionSweep?.cancel();
  }
}
