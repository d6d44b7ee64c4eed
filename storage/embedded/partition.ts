/**
 * The partition and placement ports for a single process. The store's file lock makes this process the only owner, so
 * there is one partition, and it never moves. All changes of one event-loop turn share a transaction (group
 * commit).
 */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { LeaseLostError } from '../../bus/errors.ts';
import type { Clock } from '../../timing/clock.ts';
import { atEndOfTurn } from '../../timing/waiting.ts';
import {
  crashWindowMs,
  type HungDispatch,
  type Partition,
  type Placement,
  type PlacementListener,
  type RecordChange,
  type StandIn,
  type StoredRecord,
} from '../actorStorage.ts';
import type { FailureReporter } from '../retry.ts';
import type { Store, StoreEntry, StoreValue } from '../store.ts';
import { LocalRecordReader } from './recordReader.ts';

export const recordPrefix = 'keyed.';
export const duePrefix = 'keyed-due.';
/** This entry exists while a process runs the actors, so finding it at the start means that the last one crashed. */
const ownerPrefix = 'holder.keyed.';
const pageSize = 1_000;

export interface LocalPartitionOptions {
  readonly store: Store;
  readonly clock: Clock;
  /** The name of the definition. */
  readonly name: string;
  readonly processId: string;
  readonly reporter: FailureReporter;
  readonly listener: PlacementListener;
}

interface Transaction {
  /** The last change of each record, by its token. */
  readonly changes: Map<string, RecordChange>;
  readonly committed: Promise<void>;
}

export class LocalPartition implements Partition, Placement {
  readonly isShared = false;
  readonly mayRunElsewhere = false;
  readonly processId: string;
  readonly clock: Clock;
  readonly records: LocalRecordReader;
  readonly standIn: StandIn | undefined;
  hungDispatch: HungDispatch | undefined;
  isHeld = true;
  readonly #options: LocalPartitionOptions;
  readonly #crashSeenMs: number;
  #transaction: Transaction | undefined;
  /** The wall clock minus the monotonic clock, at the time when each record with a due time was written. */
  readonly #clockOffsetsAtWrite = new Map<string, number>();
  /** The tokens whose stored due time may be set, so that a commit need not read it. It is loaded by `dueTimes`. */
  #tokensWithDueTime: Set<string> | undefined;

  constructor(options: LocalPartitionOptions) {
    const { store, clock, name, processId } = options;
    this.#options = options;
    this.processId = processId;
    this.clock = clock;
    this.records = new LocalRecordReader(store, clock, `${recordPrefix}${name}.`);
    this.#crashSeenMs = store.get(ownerPrefix + name) === undefined ? Number.NEGATIVE_INFINITY : clock.elapsed();
    const verdictFile = store.path && `${store.path}-hung-${toFileName(name)}`;
    this.standIn = verdictFile ? { kind: 'local', verdictFile } : undefined;
    this.hungDispatch = verdictFile ? takeHungDispatch(verdictFile) : undefined;
    this.#writeOwner(() => store.put(ownerPrefix + name, processId));
  }

  /** A full disk is no reason not to start or stop. It only makes the crash detection less exact. */
  #writeOwner(write: () => void): void {
    try {
      write();
    } catch (error) {
      this.#options.reporter.failed('write', error);
    }
  }

  get followsCrash(): boolean {
    return this.clock.elapsed() < this.#crashSeenMs + crashWindowMs;
  }

  hasDied(processId: string): boolean {
    return processId !== this.processId;
  }

  get #clockOffsetMs(): number {
    return this.clock.now() - this.clock.elapsed();
  }

  async get(token: string): Promise<StoredRecord | undefined> {
    const data = await this.records.get(token);
    const offsetMs = this.#clockOffsetMs;
    return data && { data, aheadMs: (this.#clockOffsetsAtWrite.get(token) ?? offsetMs) - offsetMs };
  }

  commit(changes: readonly RecordChange[]): readonly Promise<void>[] {
    return changes.map((change) => {
      this.#transaction ??= this.#beginTransaction();
      this.#transaction.changes.set(change.token, change);
      if (change.dueMs === undefined) this.#clockOffsetsAtWrite.delete(change.token);
      else this.#clockOffsetsAtWrite.set(change.token, this.#clockOffsetMs);
      return this.#transaction.committed;
    });
  }

  #beginTransaction(): Transaction {
    const changes = new Map<string, RecordChange>();
    const committed = new Promise<void>((resolve) => atEndOfTurn(this.clock, resolve)).then(() => {
      this.#transaction = undefined;
      this.#write([...changes.values()]);
    });
    return { changes, committed };
  }

  #write(changes: readonly RecordChange[]): void {
    const { store, name, reporter } = this.#options;
    if (!this.isHeld) throw new LeaseLostError(name);
    // Without a prototype, V8 uses a hash table instead of creating a hidden class for every set of keys.
    const entries: Record<string, StoreValue> = Object.create(null);
    const deleted: string[] = [];
    for (const { token, data, dueMs } of changes) {
      const [record, due] = [`${recordPrefix}${name}.${token}`, `${duePrefix}${name}.${token}`];
      if (data === undefined) {
        deleted.push(record, due);
        continue;
      }
      entries[record] = data;
      // The due time is committed with the record, because a timer that was lost would never fire.
      if (dueMs !== undefined) this.#tokensWithDueTime?.add(token);
      if (this.#tokensWithDueTime?.has(token) !== false) entries[due] = dueMs ?? null;
    }
    // Deletions come first, because they may free the space that the other changes need.
    if (store.deleteAll !== undefined) store.deleteAll(deleted);
    else for (const key of deleted) store.delete(key);
    for (const { token, data } of changes) if (data === undefined) this.records.changed(token, data);
    if (changes.some(({ data }) => data !== undefined)) store.putAll(entries);
    reporter.succeeded('write');
    for (const { token, data, dueMs } of changes) {
      if (dueMs === undefined) this.#tokensWithDueTime?.delete(token);
      if (data !== undefined) this.records.changed(token, data);
    }
  }

  async dueTimes(): Promise<ReadonlyMap<string, number>> {
    const { store, name } = this.#options;
    const prefix = `${duePrefix}${name}.`;
    const due = new Map<string, number>();
    for (const [key, dueMs] of readEntries(store, prefix))
      if (typeof dueMs === 'number') due.set(key.slice(prefix.length), dueMs);
    this.#tokensWithDueTime = new Set(due.keys());
    return due;
  }

  /** The store overwrites deleted entries as part of the commit. */
  async erased(): Promise<void> {}

  /** No other process could take over. */
  requireVersion(): void {}

  owned(): Partition | undefined {
    return this.isHeld ? this : undefined;
  }

  partitionOf(): string {
    return '';
  }

  forward(): Promise<never> {
    return Promise.reject(new LeaseLostError(this.#options.name));
  }

  async committed(): Promise<void> {}

  async close(): Promise<void> {
    const { store, name, listener } = this.#options;
    await listener.releasing(this);
    if (!this.isHeld) return;
    this.isHeld = false;
    this.#writeOwner(() => store.delete(ownerPrefix + name));
  }

  kill(): void {
    this.isHeld = false;
    this.#options.listener.lost(this);
  }
}

function* readEntries(store: Store, prefix: string): Iterable<StoreEntry> {
  if (store.next === undefined) {
    for (const key of store.keys(prefix)) yield [key, store.get(key)];
    return;
  }
  for (let after: string | undefined = ''; after !== undefined; ) {
    const page = store.next(prefix, after, pageSize);
    yield* page;
    after = page.at(-1)?.[0];
  }
}

/** Windows and macOS ignore case in file names, so the positions of any capitals are appended as a bit mask. */
const toFileName = (name: string): string => {
  const capitals = [...name].reduce((mask, char) => 2n * mask + (/[A-Z]/.test(char) ? 1n : 0n), 0n);
  return encodeURIComponent(name) + (capitals === 0n ? '' : `.${capitals.toString(16)}`);
};

/** Reads and deletes the file in which a watchdog wrote `<token> <event id>` before it killed the last process. */
const takeHungDispatch = (file: string): HungDispatch | undefined => {
  if (!existsSync(file)) return undefined;
  const [token = '', eventId = ''] = readFileSync(file, 'utf8').split(' ');
  rmSync(file);
  return { token, eventId };
};
