/**
 * Stores the histories of one named kind of actor in a local store. Each segment is an entry
 * `past.<name>.<token>.<time><counter>`, where the token is the actor's encoded key.
 *
 * A segment is a batch of an actor's past steps. An hourly sweep deletes the segments that have expired.
 */

import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import type { HistoryLog } from '../actorStorage.ts';
import { isStoreError } from '../errors.ts';
import { queueWrite, readBetweenCommits } from '../queuedWrites.ts';
import type { FailureReporter } from '../retry.ts';
import type { Store } from '../store.ts';
import type { GroupCommit } from './groupCommit.ts';
import { deleteAll, readKeyBatches } from './storeAccess.ts';

export const historyPrefix = 'past.';
/** The key prefix of the last expiry sweep's cutoff time. All segments older than that time have been deleted. */
const cutoffPrefix = 'past-swept.';
const radix = 36;
const timeDigits = 8;
/** A counter tells apart the segments of one millisecond. Store keys have no room for more digits. */
const counterDigits = 3;
const sweepIntervalMs = 3_600_000;
/** One transaction deletes at most this many segments, and the event loop gets a turn after it. */
const deletionBatchSize = 128;

export interface LocalHistoryOptions {
  readonly store: Store;
  readonly groupCommit: GroupCommit;
  readonly clock: Clock;
  readonly name: string;
  readonly reporter: FailureReporter;
  /** How long segments are retained. Without it, they never expire. */
  readonly historyMs?: number | undefined;
}

const writtenAtMs = (key: string): number =>
  Number.parseInt(key.slice(key.lastIndexOf('.') + 1).slice(0, timeDigits), radix);

/**
 * Whether a key is one of this actor's segments. The prefix alone would also match a longer token that contains a dot.
 */
const belongsTo = (actorPrefix: string, key: string): boolean =>
  key.startsWith(actorPrefix) && !key.includes('.', actorPrefix.length);

export class LocalHistoryLog implements HistoryLog {
  readonly #options: LocalHistoryOptions;
  readonly #prefix: string;
  /**
   * For each running `removeAll`, the keys added since it began. They are kept, because they belong to a new actor with
   * the same key.
   */
  readonly #keysAddedDuringRemoval = new Set<Set<string>>();
  #segmentCount = 0;
  /** When the counter last wrapped. The later segments of that millisecond get the next one, to stay in order. */
  #counterWrappedMs: number | undefined;
  #lastCutoffMs: number | undefined;

  constructor(options: LocalHistoryOptions) {
    this.#options = options;
    this.#prefix = `${historyPrefix}${options.name}.`;
  }

  async add(token: string, segment: Uint8Array): Promise<void> {
    const { clock, groupCommit } = this.#options;
    const [count, nowMs] = [this.#segmentCount++ % radix ** counterDigits, Math.max(0, Math.round(clock.now()))];
    if (count === 0 && this.#segmentCount > 1) this.#counterWrappedMs = nowMs;
    const counter = count.toString(radix).padStart(counterDigits, '0');
    const time = (nowMs === this.#counterWrappedMs ? nowMs + 1 : nowMs).toString(radix).padStart(timeDigits, '0');
    const key = `${this.#prefix}${token}.${time}${counter}`;
    for (const keys of this.#keysAddedDuringRemoval) keys.add(key);
    // Start the sweep first, because the write may fail on a full disk until the sweep has freed space.
    void this.#sweepIfDue();
    await groupCommit.addSegment(key, segment);
  }

  async read(token: string, count = Number.POSITIVE_INFINITY): Promise<readonly Uint8Array[]> {
    return readBetweenCommits(this.#options.store, () => this.#readNewest(`${this.#prefix}${token}.`, count));
  }

  #readNewest(prefix: string, count: number): readonly Uint8Array[] {
    const { store } = this.#options;
    const listedKeys = (Number.isFinite(count) ? store.lastKeys?.(prefix, count) : undefined) ?? store.keys(prefix);
    const keys = listedKeys.slice(-count);
    const segments = keys
      .filter((key) => belongsTo(prefix, key))
      .map((key) => store.get(key))
      .filter((segment) => segment instanceof Uint8Array);
    // A damaged segment, or one of another actor, must not pass for the end of the history.
    const mayHaveMore = segments.length < count && keys.length === count;
    return mayHaveMore ? this.#readNewest(prefix, Number.POSITIVE_INFINITY) : segments;
  }

  async removeAll(token: string): Promise<void> {
    const prefix = `${this.#prefix}${token}.`;
    const newKeys = new Set<string>();
    this.#options.groupCommit.discardSegments((key) => belongsTo(prefix, key));
    this.#keysAddedDuringRemoval.add(newKeys);
    try {
      await this.#deleteInBatches(prefix, (key) => belongsTo(prefix, key) && !newKeys.has(key));
    } finally {
      this.#keysAddedDuringRemoval.delete(newKeys);
    }
  }

  /** Deletes the expired segments of all actors once an hour, however often the process restarts. */
  async #sweepIfDue(): Promise<void> {
    const { store, clock, name, reporter, historyMs = Number.POSITIVE_INFINITY } = this.#options;
    const cutoffMs = clock.now() - historyMs;
    if (!Number.isFinite(cutoffMs)) return;
    try {
      this.#lastCutoffMs ??= Number(store.get(cutoffPrefix + name) ?? Number.NEGATIVE_INFINITY);
      if (Math.abs(cutoffMs - this.#lastCutoffMs) < sweepIntervalMs) return;
      this.#lastCutoffMs = cutoffMs;
      await this.#deleteInBatches(this.#prefix, (key) => writtenAtMs(key) < cutoffMs);
      await queueWrite(store, () => store.put(cutoffPrefix + name, cutoffMs));
      reporter.succeeded('history');
    } catch (error) {
      // If the application has stopped, the next process repeats the sweep.
      if (!isStoreError(error, 'STORE_CLOSED')) reporter.failed('history', error);
    }
  }

  async #deleteInBatches(prefix: string, isObsolete: (key: string) => boolean): Promise<void> {
    const { store, clock } = this.#options;
    const obsoleteKeys: string[] = [];
    const deleteKeys = (keys: readonly string[]): Promise<void> => queueWrite(store, () => deleteAll(store, keys));
    const batches = readKeyBatches(store, prefix, deletionBatchSize)[Symbol.iterator]();
    for (let isLast = false; !isLast; ) {
      const reading = readBetweenCommits(store, (): readonly string[] => batches.next().value ?? []);
      const keys = reading instanceof Promise ? await reading : reading;
      isLast = keys.length < deletionBatchSize;
      obsoleteKeys.push(...keys.filter(isObsolete));
      if (obsoleteKeys.length >= deletionBatchSize) await deleteKeys(obsoleteKeys.splice(0, deletionBatchSize));
      if (!isLast) await delay(clock, 0);
    }
    if (obsoleteKeys.length > 0) await deleteKeys(obsoleteKeys);
  }
}
