/**
 * Records which process runs one kind of keyed actor on a local store, in the entry `holder.keyed.<actor>`. If the
 * entry still contains a process id at the next start, that process crashed.
 *
 * Its other fields each save a scan of all actors: `keepMs` is the retention period that has been applied to all
 * finished actors, `deployment` is the signature of the schedules and migration that all actors follow, and `rollout`
 * replaces it until they all do.
 *
 * A restore, or an earlier release, may add actors to which neither applies. Each of them also overwrites this entry,
 * which invalidates the fields that it does not know.
 */
import type { Clock } from '../../timing/clock.ts';
import type { ScanMarker } from '../actorStorage.ts';
import type { FailureReporter } from '../retry.ts';
import { appliedMarker, type DeploymentMarker, findResumedRollout, markerForClaim, noSignature } from '../rollout.ts';
import type { Store, StoreValue } from '../store.ts';

const ownerPrefix = 'holder.keyed.';

type AppliedOptions = DeploymentMarker & { readonly keepMs?: number };

/** Without applied options, the entry is just the process id, and a graceful stop deletes it. */
type StoredOwner = string | (AppliedOptions & { readonly processId?: string });

export interface OwnerOptions {
  readonly store: Store;
  readonly clock: Clock;
  /** The name of the kind of actor. */
  readonly name: string;
  readonly processId: string;
  readonly keepMs?: number | undefined;
  readonly deployment?: string | undefined;
  readonly reporter: FailureReporter;
}

export class OwnerEntry {
  readonly hasPreviousOwnerCrashed: boolean;
  /** When an earlier process began to apply this deployment, if it did not finish. */
  readonly resumedRolloutMs: number | undefined;
  /** The owner entry, if writing it failed. The next commit must include it, because the stored one may be outdated. */
  unsavedEntries: Readonly<Record<string, StoreValue>> | undefined;
  readonly #options: OwnerOptions;
  readonly #key: string;
  #applied: AppliedOptions;

  constructor(options: OwnerOptions, hasRecords: boolean) {
    const { store, clock, name, keepMs = Number.POSITIVE_INFINITY, deployment = noSignature } = options;
    this.#options = options;
    this.#key = ownerPrefix + name;
    const previousOwner = store.get(this.#key) as StoredOwner | undefined;
    this.hasPreviousOwnerCrashed = typeof previousOwner === 'string' || previousOwner?.processId !== undefined;
    const previous = typeof previousOwner === 'object' ? previousOwner : {};
    const isRetentionUnchangedOrLonger = previous.keepMs !== undefined && keepMs >= previous.keepMs;
    this.#applied = {
      ...(Number.isFinite(keepMs) && (isRetentionUnchangedOrLonger || !hasRecords) && { keepMs }),
      ...(hasRecords ? markerForClaim(previous, deployment, clock.now()) : appliedMarker(deployment)),
    };
    this.resumedRolloutMs = findResumedRollout(previous, deployment)?.startedMs;
    this.#saveAsRunning();
  }

  /** Whether this process's `keepMs` has been applied to all finished actors, and a function that stores that. */
  get retention(): ScanMarker {
    const { keepMs } = this.#options;
    return {
      isApplied: 'keepMs' in this.#applied,
      markApplied: () => this.#save({ ...this.#applied, ...(keepMs !== undefined && { keepMs }) }),
    };
  }

  /** Whether all actors follow this process's deployment, and a function that stores that. */
  get deployment(): ScanMarker {
    return {
      isApplied: this.#applied.rollout === undefined,
      markApplied: () => {
        const { rollout: _, ...others } = this.#applied;
        this.#save({ ...others, ...appliedMarker(this.#options.deployment ?? noSignature) });
      },
    };
  }

  #save(applied: AppliedOptions): void {
    this.#applied = applied;
    this.#saveAsRunning();
  }

  get #hasAppliedOptions(): boolean {
    return Object.keys(this.#applied).length > 0;
  }

  /** Removes the process id from the entry, which tells the next process that this one stopped gracefully. */
  release(): void {
    const { store } = this.#options;
    this.#tryWrite(() => (this.#hasAppliedOptions ? store.put(this.#key, this.#applied) : store.delete(this.#key)));
  }

  #saveAsRunning(): void {
    const { store, processId } = this.#options;
    const owner: StoredOwner = this.#hasAppliedOptions ? { processId, ...this.#applied } : processId;
    const isSaved = this.#tryWrite(() => store.put(this.#key, owner));
    this.unsavedEntries = isSaved ? undefined : { [this.#key]: owner };
  }

  /** Reports a failed write and returns false, so that a process can start and stop on a full disk. */
  #tryWrite(write: () => void): boolean {
    try {
      write();
      return true;
    } catch (error) {
      this.#options.reporter.failed('write', error);
      return false;
    }
  }
}
