/**
 * Applies a newly deployed actor definition to keyed actors that are not in memory. A background pass reads the records
 * once, and briefly activates the actors that have a new schedule, or a timer or a task from a migration. It covers the
 * *partitions* (groups of keys) that this process owns, and identifies each actor by its *token* (its escaped key).
 *
 * A finished pass stores the deployment's signature with the partition, so that later starts read nothing. An
 * interrupted pass needs no cursor: the next one finds that the actors updated so far are current, and skips them. It
 * gives the others the deployment time that the partition has stored (storage/rollout.ts).
 */
import type { Placement } from '../../../storage/actorStorage.ts';
import type { FailureReporter } from '../../../storage/retry.ts';
import { isPageToken } from '../../../storage/tokens.ts';
import { backoffMs } from '../../../timing/backoff.ts';
import { Timeout } from '../../../timing/timeout.ts';
import type { AnyDefinition } from '../../core/definition/define.ts';
import { errorCode } from '../../core/errors.ts';
import type { World } from '../../world/world.ts';
import { updateStatusOf } from './outdatedActors.ts';
import { scanSlicesOf } from './queries/scanSlices.ts';

/** The delay lets partitions that are acquired together share a pass. It doubles with each pass that does not finish. */
const passBackoff = { minMs: 1_000, maxMs: 60_000 };
/** This many actors are in memory for the pass at once. */
const concurrentUpdatesMax = 32;
const progressIntervalMs = 10_000;
/** Repeating the pass cannot fix these errors. */
const permanentErrorCodes = ['STATE_UNREADABLE', 'STATE_TOO_LARGE'];

export interface DeploymentPassOptions {
  /** The id of the supervised child. */
  readonly id: string;
  readonly definition: AnyDefinition;
  readonly world: Pick<World, 'clock' | 'log'>;
  readonly reporter: FailureReporter;
  readonly placement: Pick<Placement, 'deployment' | 'owned' | 'records'>;
  /** Whether this process owns any partitions, and none of them is paused or being handed over. */
  readonly isOwnershipSettled: () => boolean;
  /** Activates an actor, and resolves once its new schedules and timers are committed. */
  readonly update: (token: string) => Promise<void>;
}

interface Progress {
  /** The number of records that have been read. */
  read: number;
  updated: number;
  /** The number of actors that this definition cannot run. */
  incompatible: number;
  failed: number;
  /** The actors to update. Undefined while the records are being read. */
  total: number | undefined;
}

export class DeploymentPass {
  readonly #options: DeploymentPassOptions;
  readonly #nextPass: Timeout;
  readonly #nextReport: Timeout;
  #unfinishedPassCount = 0;
  /** Counts the changes of ownership, each of which may hide actors from a running pass. */
  #ownershipChangeCount = 0;
  #hasPartitions = false;
  /** The progress of the running pass. */
  #progress: Progress | undefined;

  constructor(options: DeploymentPassOptions) {
    this.#options = options;
    this.#nextPass = new Timeout(options.world.clock);
    this.#nextReport = new Timeout(options.world.clock);
  }

  /** Describes the running pass, if there is one. */
  get status(): string | undefined {
    if (this.#progress === undefined) return undefined;
    const { read, updated, total } = this.#progress;
    return total === undefined ? `${read} stored actors read` : `${updated} of ${total} idle actors updated`;
  }

  /** Must be called whenever a partition is acquired, paused or given up. */
  onOwnershipChanged(hasPartitions: boolean): void {
    this.#ownershipChangeCount++;
    this.#hasPartitions = hasPartitions;
    if (hasPartitions) this.#schedule();
    else for (const timeout of [this.#nextPass, this.#nextReport]) timeout.cancel();
  }

  #schedule(): void {
    if (!this.#hasPartitions || this.#options.placement.deployment.isApplied) return;
    if (this.#progress === undefined && !this.#nextPass.isPending)
      this.#nextPass.start(backoffMs(this.#unfinishedPassCount, passBackoff), () => void this.#run());
  }

  async #run(): Promise<void> {
    const { placement, reporter, isOwnershipSettled } = this.#options;
    if (placement.deployment.isApplied) return;
    const isFinished =
      isOwnershipSettled() &&
      (await this.#runPass().catch((error: unknown) => {
        if (this.#hasPartitions) reporter.failed('scan', error);
        return false;
      }));
    this.#progress = undefined;
    this.#nextReport.cancel();
    this.#unfinishedPassCount = isFinished ? 0 : this.#unfinishedPassCount + 1;
    if (!isFinished) this.#schedule();
  }

  /** Returns false if the pass has to be repeated. */
  async #runPass(): Promise<boolean> {
    const { id, world, placement, isOwnershipSettled } = this.#options;
    const { deployment } = placement;
    const changeCount = this.#ownershipChangeCount;
    const progress: Progress = { read: 0, updated: 0, incompatible: 0, failed: 0, total: undefined };
    this.#progress = progress;
    this.#reportLater();
    const tokens = await this.#findOutdatedActors(progress);
    progress.total = tokens.size;
    const queue = tokens.values();
    await Promise.all(Array.from({ length: concurrentUpdatesMax }, () => this.#updateAll(queue, progress)));
    if (progress.failed > 0 || changeCount !== this.#ownershipChangeCount || !isOwnershipSettled()) return false;
    const { read, updated, incompatible } = progress;
    world.log.info('deployment_applied', { unit: id, read, updated });
    // If the signature is not stored, the next start checks the incompatible actors again, perhaps after a correction.
    if (incompatible === 0) deployment.markApplied();
    else world.log.warn('deployment_incomplete', { unit: id, count: incompatible });
    return true;
  }

  async #findOutdatedActors(progress: Progress): Promise<ReadonlySet<string>> {
    const { definition, placement } = this.#options;
    const tokens = new Set<string>();
    const incompatibleTokens = new Set<string>();
    const set = (token: string, data: Uint8Array): void => {
      const partition = isPageToken(token) ? undefined : placement.owned(token);
      if (partition === undefined) return;
      progress.read++;
      // A scan may visit a record again after it has changed.
      remove(token);
      const status = updateStatusOf(definition, token, data, partition.clock.now());
      if (status !== 'current') (status === 'outdated' ? tokens : incompatibleTokens).add(token);
    };
    const remove = (token: string): void => {
      tokens.delete(token);
      incompatibleTokens.delete(token);
    };
    await placement.records.scanOnce({ set, remove }, scanSlicesOf(this.#options.world.clock));
    progress.incompatible = incompatibleTokens.size;
    return tokens;
  }

  /** One of the concurrent workers, which all take tokens from the same queue. */
  async #updateAll(queue: Iterator<string>, progress: Progress): Promise<void> {
    for (let next = queue.next(); next.done !== true && this.#hasPartitions; next = queue.next()) {
      try {
        await this.#options.update(next.value);
        progress.updated++;
      } catch (error) {
        // The actor has reported its own failure, or has moved to another process.
        if (permanentErrorCodes.includes(errorCode(error) ?? '')) progress.incompatible++;
        else progress.failed++;
      }
    }
  }

  #reportLater(): void {
    const { id, world } = this.#options;
    this.#nextReport.start(progressIntervalMs, () => {
      world.log.info('deployment_progress', { unit: id, progress: this.status ?? '' });
      this.#reportLater();
    });
  }
}
