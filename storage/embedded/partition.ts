/**
 * Reads and commits the records (states) of one kind of keyed actor in a local store. A partition is a set of records
 * that one process owns. The store's file lock makes this process the only owner, so there is one partition, and it
 * never moves.
 *
 * A record is addressed by its token, which is the actor's encoded key. Pages hold its rarely changing parts, and its
 * due time is when the actor must next be activated.
 */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { LeaseLostError } from '../../bus/errors.ts';
import type { Clock } from '../../timing/clock.ts';
import {
  crashWindowMs,
  type HungDispatch,
  type Partition,
  type Placement,
  type PlacementListener,
  type RecordChange,
  type ScanMarker,
  type StoredRecord,
  type WatchdogReportSettings,
} from '../actorStorage.ts';
import { allDueTimes } from '../dueTimes.ts';
import { readBetweenCommits } from '../queuedWrites.ts';
import type { StoreValue, WriteOutcome } from '../store.ts';
import { expandPageChanges, isPageToken } from '../tokens.ts';
import { DueEntries } from './dueEntries.ts';
import type { GroupCommit } from './groupCommit.ts';
import { OwnerEntry, type OwnerOptions } from './ownerEntry.ts';
import { LocalRecordReader, readRecord } from './recordReader.ts';
import { deleteAll, readKeyBatches, writeAll } from './storeAccess.ts';

export const recordPrefix = 'keyed.';
const pagePrefix = 'pg.';

/** Returns the store key of a record or of a page. */
export const toStoreKey = (name: string, token: string): string =>
  `${isPageToken(token) ? pagePrefix : recordPrefix}${name}.${token}`;

type Entries = Readonly<Record<string, StoreValue>>;

export interface LocalPartitionOptions extends OwnerOptions {
  readonly groupCommit: GroupCommit;
  readonly listener: PlacementListener;
}

export class LocalPartition implements Partition, Placement {
  readonly isShared = false;
  readonly mayPreviousOwnerBeRunning = false;
  readonly hasPages: boolean;
  readonly processId: string;
  readonly clock: Clock;
  readonly records: LocalRecordReader;
  /** Tells a watchdog thread in which file to record a handler that hangs. */
  readonly standIn: WatchdogReportSettings | undefined;
  /** The event that hung the previous process, if its watchdog recorded one. */
  hungDispatch: HungDispatch | undefined;
  isHeld = true;
  readonly #options: LocalPartitionOptions;
  readonly #ownerEntry: OwnerEntry;
  readonly #crashSeenMs: number;
  readonly #dueEntries: DueEntries;

  constructor(options: LocalPartitionOptions) {
    const { store, clock, name, processId } = options;
    this.#options = options;
    this.processId = processId;
    this.clock = clock;
    this.records = new LocalRecordReader(store, `${recordPrefix}${name}.`);
    this.hasPages = store.writeAll !== undefined;
    this.#dueEntries = new DueEntries(store, name, clock);
    const [firstKeys] = readKeyBatches(store, `${recordPrefix}${name}.`, 1);
    this.#ownerEntry = new OwnerEntry(options, firstKeys !== undefined);
    this.#crashSeenMs = this.#ownerEntry.hasPreviousOwnerCrashed ? clock.elapsed() : Number.NEGATIVE_INFINITY;
    // The crash may have interrupted an erasure.
    if (this.#ownerEntry.hasPreviousOwnerCrashed) store.purgeLogSoon?.();
    // A watchdog writes the event that hangs to this file before it kills the process.
    const verdictFile = store.path && `${store.path}-hung-${toFileName(name)}`;
    this.standIn = verdictFile ? { kind: 'local', verdictFile } : undefined;
    this.hungDispatch = verdictFile ? takeHungDispatch(verdictFile) : undefined;
  }

  /** Whether this process's retention period has been applied to all finished actors. */
  get retention(): ScanMarker {
    return this.#ownerEntry.retention;
  }

  /** Whether all actors follow this process's schedules and state migration. */
  get deployment(): ScanMarker {
    return this.#ownerEntry.deployment;
  }

  /** When an earlier process began to apply those schedules and that migration, if it did not finish. */
  get resumedRolloutMs(): number | undefined {
    return this.#ownerEntry.resumedRolloutMs;
  }

  get hasDueIndex(): boolean {
    return this.#options.store.dueIndex !== undefined;
  }

  leaveToScan(token: string, dueMs: number): boolean {
    return this.#dueEntries.leaveToScan(token, dueMs);
  }

  get hasUnreadDueTimes(): boolean {
    return this.#dueEntries.hasUnreadDueTimes;
  }

  get followsCrash(): boolean {
    return this.clock.elapsed() < this.#crashSeenMs + crashWindowMs;
  }

  /** Any other process must have exited, because this one holds the store's lock. */
  hasDied(processId: string): boolean {
    return processId !== this.processId;
  }

  async get(token: string): Promise<StoredRecord | undefined> {
    const { store, name } = this.#options;
    return readBetweenCommits(store, () => {
      const data = readRecord(store, toStoreKey(name, token));
      if (data !== undefined && !isPageToken(token)) this.#dueEntries.onLoaded(token);
      return data && { data, aheadMs: 0 };
    });
  }

  commit(changes: readonly RecordChange[]): readonly Promise<void>[] {
    return changes.map((change) => this.#options.groupCommit.addChange(change, this.#write));
  }

  /** Stores the changes of one group commit. `otherEntries` are history segments, which join the last transaction. */
  readonly #write = (changes: readonly RecordChange[], otherEntries: Entries, outcome: WriteOutcome): void => {
    const { store, name, reporter } = this.#options;
    if (!this.isHeld) throw new LeaseLostError(name);
    // Deletions are written first and separately, because they may free the space that the other changes need.
    const deletions = changes.filter(({ data }) => data === undefined);
    deleteAll(
      store,
      deletions.flatMap((change) => this.#storeKeysOf(change)),
    );
    outcome.afterCommit(() => this.#onCommitted(deletions));
    // A remnant is the small record that a deleted actor leaves behind, so writing it frees space too.
    const remnants = changes.filter(({ data, erases }) => data !== undefined && erases);
    if (remnants.length > 0) this.#writeUpdates(remnants, {}, outcome);
    outcome.afterCommit(() => this.#onCommitted(remnants));
    const updates = changes.filter(({ data, erases }) => data !== undefined && !erases);
    if (updates.length > 0 || Object.keys(otherEntries).length > 0) this.#writeUpdates(updates, otherEntries, outcome);
    outcome.afterCommit(() => {
      reporter.succeeded('write');
      this.#onCommitted(updates);
    });
  };

  #storeKeysOf(change: RecordChange): readonly string[] {
    const keys = expandPageChanges(change).map(({ token }) => toStoreKey(this.#options.name, token));
    return [...keys, this.#dueEntries.keyOf(change.token)];
  }

  #writeUpdates(updates: readonly RecordChange[], otherEntries: Entries, outcome: WriteOutcome): void {
    const { store, name } = this.#options;
    // Without a prototype, V8 uses a hash table instead of creating a hidden class for every set of keys.
    const entries: Record<string, StoreValue> = Object.create(null);
    const nowMs = this.clock.now();
    // The clock mark is a stored time, by which a later scan notices that the clock has been set back.
    const clockMark = updates.some(({ dueMs }) => dueMs !== undefined) && this.#dueEntries.clockMarkEntry(nowMs);
    const { unsavedEntries } = this.#ownerEntry;
    Object.assign(entries, otherEntries, unsavedEntries, clockMark);
    const deletedKeys: string[] = [];
    if (updates.some(({ pages }) => pages !== undefined)) store.markAsPaged?.();
    for (const update of updates) {
      for (const { token, data } of expandPageChanges(update)) {
        if (data === undefined) deletedKeys.push(toStoreKey(name, token));
        else entries[toStoreKey(name, token)] = data;
      }
      // The due time is committed with the record, because a timer that was lost would never fire.
      const { token, dueMs } = update;
      if (this.#dueEntries.prepareWrite(token, dueMs)) entries[this.#dueEntries.keyOf(token)] = dueMs ?? null;
    }
    writeAll(store, entries, deletedKeys);
    outcome.afterCommit(() => {
      if (this.#ownerEntry.unsavedEntries === unsavedEntries) this.#ownerEntry.unsavedEntries = undefined;
      if (clockMark) this.#dueEntries.onClockMarkWritten(nowMs);
    });
  }

  #onCommitted(changes: readonly RecordChange[]): void {
    for (const { token, data, dueMs } of changes) {
      this.#dueEntries.onCommitted(token, dueMs);
      this.records.onCommitted(token, data);
    }
  }

  async dueTimes(range = allDueTimes): Promise<ReadonlyMap<string, number>> {
    return readBetweenCommits(this.#options.store, () => this.#dueEntries.scan(range));
  }

  findDueBatchEnd(afterMs: number, untilMs: number): number | undefined {
    return this.#dueEntries.findBatchEnd(afterMs, untilMs);
  }

  /** SQLite has overwritten the record, but its write-ahead log still has earlier versions. */
  async erased(): Promise<void> {
    this.#options.store.purgeLogSoon?.();
  }

  /** Does nothing, because a local store has no other process with a newer version that could take over. */
  requireVersion(): void {}

  /** Returns the partition of any record, which is this one until it is closed. */
  owned(): Partition | undefined {
    return this.isHeld ? this : undefined;
  }

  /** The only partition has an empty name. */
  partitionOf(): string {
    return '';
  }

  /** Always fails, because there is no other process to forward a request to. */
  forward(): Promise<never> {
    return Promise.reject(new LeaseLostError(this.#options.name));
  }

  /** Does nothing, because there are no writes of other processes to wait for. */
  async committed(): Promise<void> {}

  async close(): Promise<void> {
    await this.#options.listener.releasing(this);
    if (!this.isHeld) return;
    this.isHeld = false;
    this.#ownerEntry.release();
  }

  /** Stops as if the process had died, so that the next process detects a crash. */
  kill(): void {
    this.isHeld = false;
    this.#options.listener.lost(this);
  }
}

/** Windows and macOS ignore case in file names, so the positions of any capitals are appended as a bit mask. */
const toFileName = (name: string): string => {
  const uppercaseBitMask = [...name].reduce((mask, char) => 2n * mask + (/[A-Z]/.test(char) ? 1n : 0n), 0n);
  return encodeURIComponent(name) + (uppercaseBitMask === 0n ? '' : `.${uppercaseBitMask.toString(16)}`);
};

/** Reads and deletes the file in which a watchdog wrote `<token> <event id>` before it killed the last process. */
const takeHungDispatch = (file: string): HungDispatch | undefined => {
  if (!existsSync(file)) return undefined;
  const [token = '', eventId = ''] = readFileSync(file, 'utf8').split(' ');
  rmSync(file);
  return { token, eventId };
};
