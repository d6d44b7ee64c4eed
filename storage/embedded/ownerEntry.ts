/**
 * The store entry `holder.keyed.<actor>`, which the next process reads at its start. If it still contains a process id,
 * that process crashed. Its `keepMs` is the retention period that has been applied to all finished actors, which saves
 * a scan.
 *
 * A restore, or release 0.4 or 0.5, may add actors with a longer retention. Each of them also overwrites this entry,
 * which invalidates `keepMs`.
 */
import type { RetentionMarker } from '../actorStorage.ts';
import type { FailureReporter } from '../retry.ts';
import type { Store, StoreValue } from '../store.ts';

const ownerPrefix = 'holder.keyed.';

/** Without a retention, the entry is just the process id, and a graceful stop deletes it. */
type StoredOwner = string | { readonly processId?: string; readonly keepMs: number };

export interface OwnerOptions {
  readonly store: Store;
  /** The name of the definition. */
  readonly name: string;
  readonly processId: string;
  readonly keepMs?: number | undefined;
  readonly reporter: FailureReporter;
}

export class OwnerEntry implements RetentionMarker {
  readonly hasPreviousOwnerCrashed: boolean;
  isApplied: boolean;
  /**
   * The owner entry, if writing it failed. The next commit must include it, because the stored `keepMs` may be too low.
   */
  unsavedEntries: Readonly<Record<string, StoreValue>> | undefined;
  readonly #options: OwnerOptions;
  readonly #key: string;
  readonly #keepMs: number;

  constructor(options: OwnerOptions, hasRecords: boolean) {
    const { store, name, keepMs = Number.POSITIVE_INFINITY } = options;
    this.#options = options;
    this.#key = ownerPrefix + name;
    this.#keepMs = keepMs;
    const previousOwner = store.get(this.#key) as StoredOwner | undefined;
    this.hasPreviousOwnerCrashed = typeof previousOwner === 'string' || previousOwner?.processId !== undefined;
    const isRetentionUnchangedOrLonger = typeof previousOwner === 'object' && keepMs >= previousOwner.keepMs;
    this.isApplied = Number.isFinite(keepMs) && (isRetentionUnchangedOrLonger || !hasRecords);
    this.#saveAsRunning();
  }

  markApplied(): void {
    this.isApplied = true;
    this.#saveAsRunning();
  }

  release(): void {
    const { store } = this.#options;
    this.#tryWrite(() => (this.isApplied ? store.put(this.#key, { keepMs: this.#keepMs }) : store.delete(this.#key)));
  }

  #saveAsRunning(): void {
    const { store, processId } = this.#options;
    const owner: StoredOwner = this.isApplied ? { processId, keepMs: this.#keepMs } : processId;
    const isSaved = this.#tryWrite(() => store.put(this.#key, owner));
    this.unsavedEntries = isSaved ? undefined : { [this.#key]: owner };
  }

  /** Reports a failed write instead of throwing, so that a process can start and stop on a full disk. */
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
