/**
 * Reports the committed versions of watched records, whichever process writes them. A subscriber sees a write before
 * the server has accepted it, so the write only triggers a read. Triggers are coalesced: a busy record has at most one
 * read in flight, and only the newest write is remembered.
 *
 * A record is one actor's stored state, addressed by its token (its encoded key).
 */

import { compareBytes } from '../../protocol/bytes.ts';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { delay } from '../../timing/waiting.ts';
import type { Broker } from '../broker.ts';
import { type FailureReporter, retry } from '../retry.ts';
import { waitForLeaderStepDown } from './deposedLeader.ts';

/**
 * How often a record is polled after a write to it was published. If the write is not stored by then, it counts as
 * rejected.
 */
const pollsMax = 10;
const pollMs = 50;
/** Writes on the other side of a network partition are never seen, so every record is also read at this interval. */
const refreshMs = 10_000;

interface Watcher {
  readonly token: string;
  readonly onChange: (data: Uint8Array) => void;
  reportedVersion?: number;
  /** The newest write that has not been seen in the stream yet. */
  pendingWrite: Uint8Array | undefined;
  pollsLeft: number;
  isPolling: boolean;
}

export interface RecordVersion {
  readonly data: Uint8Array;
  /** A number that increases whenever the record changes. */
  readonly version: number;
}

interface WatchOptions {
  readonly broker: Pick<Broker, 'onReconnect' | 'provesReads'>;
  readonly clock: Clock;
  readonly reporter: FailureReporter;
  /** Reads a record, given the last version that was reported. It may return undefined if that is still current. */
  readonly read: (token: string, seenVersion: number, needsProof: boolean) => Promise<RecordVersion | undefined>;
  /** Reports the writes of a record as they are sent, and returns a function that stops that. */
  readonly subscribe: (token: string, onWrite: (data: Uint8Array) => void) => () => void;
}

export class RecordWatchers {
  readonly #options: WatchOptions;
  /** The watchers by token. */
  readonly #watchers = new Map<string, Set<Watcher>>();
  readonly #unsubscribeReconnect: () => void;
  readonly #refreshTimeout: Timeout;

  constructor(options: WatchOptions) {
    this.#options = options;
    this.#refreshTimeout = new Timeout(options.clock);
    this.#unsubscribeReconnect = options.broker.onReconnect(() => this.#pollAll());
  }

  watch(token: string, onChange: (data: Uint8Array) => void): () => void {
    const watcher: Watcher = { token, onChange, pendingWrite: undefined, pollsLeft: 0, isPolling: false };
    const unsubscribe = this.#options.subscribe(token, (data) => {
      watcher.pendingWrite = data;
      void this.#poll(watcher, pollsMax);
    });
    const watchers = this.#watchers.get(token) ?? new Set();
    this.#watchers.set(token, watchers.add(watcher));
    this.#scheduleRefresh();
    return () => {
      if (watchers.delete(watcher) && watchers.size === 0) this.#watchers.delete(token);
      unsubscribe();
    };
  }

  /** Reports a version that this process has committed, which needs no read. */
  report(token: string, version: RecordVersion): void {
    for (const watcher of [...(this.#watchers.get(token) ?? [])]) this.#notify(watcher, version);
  }

  /** Reads a record whose writes may have gone unseen. */
  refresh(token: string): void {
    for (const watcher of this.#watchers.get(token) ?? []) void this.#poll(watcher, 1);
  }

  close(): void {
    this.#refreshTimeout.cancel();
    this.#unsubscribeReconnect();
    this.#watchers.clear();
  }

  #scheduleRefresh(): void {
    if (this.#refreshTimeout.isPending) return;
    this.#refreshTimeout.start(refreshMs, () => {
      this.#pollAll();
      if (this.#watchers.size > 0) this.#scheduleRefresh();
    });
  }

  #pollAll(): void {
    for (const token of this.#watchers.keys()) this.refresh(token);
  }

  #isActive(watcher: Watcher): boolean {
    return this.#watchers.get(watcher.token)?.has(watcher) === true;
  }

  #notify(watcher: Watcher, { data, version }: RecordVersion): void {
    if (version === watcher.reportedVersion || !this.#isActive(watcher)) return;
    watcher.reportedVersion = version;
    try {
      watcher.onChange(data);
    } catch (error) {
      // Report the error and keep watching: a later release may have written a record that this release cannot decode.
      this.#options.reporter.failed('watch', error);
    }
  }

  /**
   * Reads a record cheaply, because a stale result only delays a notification. If the version is older than the one
   * already reported, the read is repeated with a proof that it is current.
   */
  async #read({ token, reportedVersion = 0 }: Watcher): Promise<RecordVersion | undefined> {
    const { read } = this.#options;
    const storedVersion = await read(token, reportedVersion, /* needsProof */ false);
    if (storedVersion === undefined || storedVersion.version >= reportedVersion) return storedVersion;
    await waitForLeaderStepDown(this.#options);
    return read(token, reportedVersion, /* needsProof */ true);
  }

  /** Reads a record up to `polls` times and reports new versions. It stops early once it finds the pending write. */
  async #poll(watcher: Watcher, polls: number): Promise<void> {
    const { clock, reporter } = this.#options;
    const isWanted = (): boolean => this.#isActive(watcher);
    watcher.pollsLeft = Math.max(watcher.pollsLeft, polls);
    if (watcher.isPolling) return;
    watcher.isPolling = true;
    try {
      while (watcher.pollsLeft > 0 && isWanted()) {
        const { pendingWrite, reportedVersion } = watcher;
        watcher.pollsLeft--;
        const storedVersion = await retry(() => this.#read(watcher), { clock, isWanted, reporter, operation: 'watch' });
        // Discard the result if a local commit has reported a newer version during the read.
        const isSuperseded =
          watcher.reportedVersion !== reportedVersion && (storedVersion?.version ?? 0) < (watcher.reportedVersion ?? 0);
        if (storedVersion !== undefined && !isSuperseded) this.#notify(watcher, storedVersion);
        if (storedVersion && watcher.pendingWrite && compareBytes(storedVersion.data, watcher.pendingWrite) === 0)
          watcher.pollsLeft = 0;
        else if (watcher.pendingWrite === pendingWrite && watcher.pollsLeft > 0) await delay(clock, pollMs);
      }
    } catch (error) {
      if (isWanted()) reporter.failed('watch', error);
    } finally {
      watcher.isPolling = false;
      watcher.pendingWrite = undefined;
    }
  }
}
