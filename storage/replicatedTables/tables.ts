/**
 * SQLite tables replicated through a shared log (state machine replication with a single writer). The writer first
 * dry-runs a change in a transaction that it rolls back, which yields the change's commands (commands.ts). It appends
 * them to the log, and every node, including the writer, then applies them. The next writer therefore has every
 * acknowledged change.
 *
 * After a power cut, the log may lack its newest entries, because nats-servers acknowledge them before they are on
 * disk. If a node that still has them becomes the next writer, it puts a snapshot of its tables into the log. If other
 * nodes have written in the meantime, its extra entries are lost: it reports that (`onLost`) and adopts the others'
 * tables.
 *
 * Appends, snapshots and catch-ups run in one queue, because each of them reads the position and then changes it.
 *
 * A *snapshot* is a copy of the whole database file, and the `Tables` interface calls it a `copy`.
 *
 * Trade-off: each change runs twice in SQLite and needs a round trip to a quorum, and a restore replaces every node's
 * tables.
 */

import type { BusRandom } from '../../bus/bus.ts';
import { StoreError } from '../errors.ts';
import type { Row, SqlValue, Tables } from '../store.ts';
import type { SqlCommand } from './commands.ts';
import { LogEntries, type LogEntriesOptions } from './logEntries.ts';
import {
  countEntriesAhead,
  formatPosition,
  hasAllEntries,
  isSibling,
  type LogPosition,
  nextPosition,
  parsePosition,
} from './logPosition.ts';

/**
 * A location in the log. `at` is the stream sequence number, which restarts if the stream is recreated. `position` is
 * the formatted `LogPosition`, which does not depend on the stream.
 */
export interface LogLocation {
  readonly at: number;
  readonly position?: string | undefined;
}
export interface LogEntry extends LogLocation {
  readonly bytes: Uint8Array;
}
/** A snapshot of the tables after the entry `at`. */
export interface LogSnapshot extends LogLocation {
  readonly pieces: () => AsyncIterable<Uint8Array>;
}
export interface LogState {
  /** The newest snapshot in the log, if any. */
  readonly copy?: LogSnapshot;
  /** The newest entry, or the snapshot if no entry follows it. Undefined if the log is empty. */
  readonly newest?: LogLocation;
}

/** The cluster's replicated log. */
export interface ChangeLog {
  /** Reads the log's state. After that, this node may append entries until another node writes. */
  readState(): Promise<LogState>;
  /**
   * Appends an entry and returns its sequence number.
   * @throws if another node has written, or on a timeout, in which case the entry may or may not be stored
   */
  append(entry: Uint8Array, position: string): Promise<number>;
  /**
   * Reads the entries after a sequence number. If a replica lags, the read may end early, but not before `knownSeq`.
   * @param knownSeq the sequence number of an entry that `readState` has reported
   */
  read(after: number, knownSeq?: number): AsyncIterable<LogEntry>;
  /**
   * Stores a snapshot and deletes the entries before it.
   * @throws the errors of `append`
   */
  writeSnapshot(copy: LogSnapshot): Promise<void>;
}

interface PendingWrite {
  readonly run: () => unknown;
  readonly resolve: (value: never) => void;
  readonly reject: (error: unknown) => void;
}

/** The log does not lead from its snapshot to its newest entry. Only a new snapshot lets a node catch up. */
export class BrokenLogError extends StoreError {
  constructor(reason: string) {
    super('STORE_UNREADABLE', 'the log', reason);
  }
}

/** Thrown to roll back a dry run. */
const dryRunRollback = new Error('rehearsed');

/** The number of log entries applied per transaction. */
const applyBatchSize = 500;
/** A snapshot is taken when the entries since the last one exceed both this size and the size of the tables. */
const logBytesMax = 16_777_216;

export interface ReplicatedTablesOptions extends LogEntriesOptions {
  readonly log: ChangeLog;
  readonly random: Pick<BusRandom, 'bytes'>;
  /**
   * Called before each append.
   * @throws if this node may not write now
   */
  readonly assertWriter: () => void;
  /** Resolves when enough other nodes have reached this position. Changes are acknowledged only then. */
  readonly onStored?: (position: LogPosition) => Promise<void>;
  /** Called before this node appends commands to the log. */
  readonly onAppend?: (commands: readonly SqlCommand[]) => void;
  /** Called when this node has recovered entries that the log had lost. */
  readonly onEntriesRecovered?: (entries: number) => void;
  /**
   * Called before the local tables are replaced. `entries` is the number of local entries that will be lost, if it is
   * known.
   */
  readonly onLost?: (entries: number | undefined) => Promise<void>;
}

/**
 * How the local tables relate to the log before the next write. `inSync`: an entry can be appended. `behind`: the
 * tables must catch up first. `{ lost }`: the log is empty or has lost that many entries, so a snapshot must be written
 * first.
 */
type SyncState = 'inSync' | 'behind' | { readonly lost: number };

export class ReplicatedTables implements Tables {
  readonly #options: ReplicatedTablesOptions;
  readonly #pendingWrites: PendingWrite[] = [];
  readonly #entries: LogEntries;
  /** The commands of the write that is being dry-run, and the checks to run at its end. */
  #dryRunCommands: SqlCommand[] = [];
  #deferredChecks: (() => void)[] = [];
  /** The end of the last queued operation, or undefined if none is running. */
  #queueEnd: Promise<void> | undefined;
  /** The catch-up that is queued or running. Callers share it, so that an outage builds no backlog. */
  #currentCatchUp: Promise<boolean> | undefined;
  #syncState: SyncState = { lost: 0 };
  /** The id of this node's term: as in Raft, a period in which one node writes. */
  #term: string | undefined;
  #bytesSinceSnapshot = 0;

  constructor(options: ReplicatedTablesOptions) {
    this.#options = options;
    this.#entries = new LogEntries(options);
  }

  /**
   * The position of the local tables. Undefined before they are first replicated, and after a write by release 0.2
   * or earlier.
   */
  get position(): LogPosition | undefined {
    const text = this.row("SELECT value FROM meta WHERE name = 'log_position'")?.[0];
    const [at, ...position] = String(text ?? '').split(' ');
    return Number(at) === this.#appliedSeq() ? parsePosition(position.join(' ')) : undefined;
  }

  /** The size of the database file. */
  get bytes(): number {
    return Number(this.row('PRAGMA page_count')?.[0]) * Number(this.row('PRAGMA page_size')?.[0]);
  }

  rows(sql: string, ...parameters: readonly SqlValue[]): readonly Row[] {
    return this.#options.localTables.rows(sql, ...parameters);
  }

  row(sql: string, ...parameters: readonly SqlValue[]): Row | undefined {
    return this.#options.localTables.row(sql, ...parameters);
  }

  /** Runs a statement in the dry run of `write`, and notes it for the log. Returns the number of changed rows. */
  change(sql: string, ...parameters: readonly SqlValue[]): number {
    const command = this.#entries.resolveCommand(sql, parameters);
    this.#dryRunCommands.push(command);
    return this.#entries.run(command, this.#deferredChecks);
  }

  /** Dry-runs `run`, appends its commands to the log, and resolves with its result once they are replicated. */
  async write<T>(run: () => T): Promise<T> {
    return await new Promise((resolve, reject) => {
      if (this.#pendingWrites.push({ run, resolve, reject }) === 1) void this.#enqueue(() => this.#flushWrites());
    });
  }

  #enqueue<T>(operation: () => Promise<T>): Promise<T> {
    const result = this.#queueEnd?.then(operation) ?? operation();
    const onSettled = (): void => {
      if (this.#queueEnd === end) this.#queueEnd = undefined;
    };
    // The caller receives the error through `result`.
    const end = result.then(onSettled, onSettled);
    this.#queueEnd = end;
    return result;
  }

  copy(): AsyncIterable<Uint8Array> {
    return this.#options.localTables.copy();
  }

  /** Writes a snapshot to the log, from which all nodes, including this one, restore their tables. */
  async restore(copy: () => AsyncIterable<Uint8Array>): Promise<void> {
    // Validate the snapshot first, because every node will adopt it.
    await this.checkCopy(copy());
    const { assertWriter, log, random } = this.#options;
    await this.#enqueue(async () => {
      if (this.#syncState === 'behind') await this.#catchUp();
      assertWriter();
      const position = formatPosition(nextPosition(this.position, random));
      this.#syncState = 'behind';
      // The fractional sequence number places the snapshot between the last entry and the next one.
      await log.writeSnapshot({ at: this.#appliedSeq() + 0.5, position, pieces: copy });
      await this.#catchUp();
    });
    if (this.position !== undefined) await this.#options.onStored?.(this.position);
  }

  checkCopy(copy: AsyncIterable<Uint8Array>): Promise<void> {
    return this.#options.localTables.checkCopy(copy);
  }

  findDamage(): Promise<string | undefined> {
    return this.#options.localTables.findDamage();
  }

  close(): void {
    this.#options.localTables.close();
  }

  /**
   * Catches up to the end of the log, or to a position that another node has just written. Returns false if the log is
   * empty.
   * @throws BrokenLogError if the log no longer has the missing entries
   */
  async catchUp(target?: LogPosition): Promise<boolean> {
    // A running catch-up may have started before the target entry was written, so wait for it and then start another.
    if (target !== undefined) await this.#currentCatchUp?.catch(() => false);
    this.#currentCatchUp ??= this.#enqueue(() => this.#catchUp(target)).finally(() => {
      this.#currentCatchUp = undefined;
    });
    return this.#currentCatchUp;
  }

  async #catchUp(target?: LogPosition): Promise<boolean> {
    if (target !== undefined && (await this.#replayTo(target))) return true;
    // Reading the state renews the right to append, which must not be used if the tables then fail to catch up.
    this.#syncState = 'behind';
    const { copy: snapshot, newest } = await this.#options.log.readState();
    let lostCount = 0;
    if (newest === undefined || this.#hasApplied(newest)) lostCount = await this.#reconcileWhenAhead(newest);
    else await this.#syncFromLog(newest, snapshot);
    const isInSync = snapshot !== undefined && this.position !== undefined && lostCount === 0;
    this.#syncState = isInSync ? 'inSync' : { lost: lostCount };
    return newest !== undefined;
  }

  /** Counts direct writes as one entry that the log has lost, so that the next writer recovers them from this node. */
  async adoptDirectWrites(): Promise<void> {
    const { localTables, random } = this.#options;
    const { position } = this;
    await localTables.write(() => this.#setAppliedSeq(this.#appliedSeq(), position && nextPosition(position, random)));
  }

  /** Applies the next entries without reading the log's state. Returns whether the tables have reached `target`. */
  async #replayTo(target: LogPosition): Promise<boolean> {
    const local = this.position;
    if (local === undefined || hasAllEntries(local, target)) return local !== undefined;
    return hasAllEntries(target, local) && this.#applyUpTo({ at: 0, position: formatPosition(target) });
  }

  /** Returns whether the local tables have everything up to this location. */
  #hasApplied({ at, position }: LogLocation): boolean {
    const local = this.position;
    const logPosition = parsePosition(position);
    if (logPosition === undefined) return this.#appliedSeq() >= at;
    return local !== undefined && hasAllEntries(local, logPosition);
  }

  /**
   * Handles the case in which the local tables are up to date or ahead of the log. Returns how many entries the log has
   * lost. If the log's sequence numbers were reset, the tables adopt the new ones.
   */
  async #reconcileWhenAhead(newest: LogLocation | undefined): Promise<number> {
    const local = this.position;
    const at = newest?.at ?? 0;
    if (this.#appliedSeq() > at) await this.#options.localTables.write(() => this.#setAppliedSeq(at, local));
    return local === undefined
      ? 0
      : countEntriesAhead(local, parsePosition(newest?.position) ?? { entry: 0, terms: [] });
  }

  /** Brings the tables up to `newest` by replaying entries. If that is impossible, it restores the snapshot first. */
  async #syncFromLog(newest: LogLocation, snapshot: LogSnapshot | undefined): Promise<void> {
    const { onLost, localTables } = this.#options;
    const localPosition = this.position;
    const logPosition = parsePosition(newest.position);
    const isPrefixOfLog =
      logPosition === undefined || (localPosition !== undefined && hasAllEntries(logPosition, localPosition));
    if (!isPrefixOfLog) await onLost?.(localPosition && countEntriesAhead(localPosition, logPosition));
    const canReplay = isPrefixOfLog && (snapshot === undefined || snapshot.at <= this.#appliedSeq());
    if (!(canReplay && (await this.#applyUpTo(newest)))) {
      if (snapshot !== undefined) {
        await localTables.restore(snapshot.pieces);
        await localTables.write(() => this.#setAppliedSeq(snapshot.at, parsePosition(snapshot.position)));
        this.#bytesSinceSnapshot = 0;
      }
      if (!this.#hasApplied(newest) && !(await this.#applyUpTo(newest)))
        throw new BrokenLogError('entries are missing');
    }
  }

  /** Applies the missing entries. Returns false if the log does not continue from the local position. */
  async #applyUpTo(newest: LogLocation): Promise<boolean> {
    const end = parsePosition(newest.position);
    let last = this.position;
    let previousEntry: LogEntry | undefined;
    let entries: LogEntry[] = [];
    for await (const entry of this.#options.log.read(this.#appliedSeq(), newest.at)) {
      const position = parsePosition(entry.position);
      if (position !== undefined) {
        if (last !== undefined && hasAllEntries(last, position)) continue;
        const isNext = last !== undefined && position.entry === last.entry + 1 && hasAllEntries(position, last);
        if (!isNext && !this.#isOverlappingTakeover(previousEntry, entry)) return false;
      }
      previousEntry = entry;
      last = position;
      entries.push(entry);
      if (entries.length === applyBatchSize) {
        await this.#apply(entries);
        entries = [];
      }
      if (end !== undefined && last !== undefined && hasAllEntries(last, end)) break;
    }
    await this.#apply(entries);
    return this.#hasApplied(newest);
  }

  /**
   * Up to 0.8, the empty entry of a takeover could get the same number as its neighbour. Their writer applied both in
   * the log's order, so a replay that does the same has its tables, even if that writer is gone.
   */
  #isOverlappingTakeover(first: LogEntry | undefined, second: LogEntry): boolean {
    if (first === undefined || !isSibling(parsePosition(first.position), parsePosition(second.position))) return false;
    return this.#entries.isEmpty(first.bytes) || this.#entries.isEmpty(second.bytes);
  }

  /** Makes this node the writer by appending an empty entry, which fences off former writers. */
  takeOver(): Promise<void> {
    return this.#enqueue(async () => {
      if (this.#syncState === 'behind') await this.#catchUp();
      this.#term = undefined;
      await this.#append([]);
    });
  }

  /** Writes a snapshot to the log, for nodes that are new or far behind. An empty log starts with a snapshot. */
  writeSnapshot(): Promise<void> {
    return this.#enqueue(async () => {
      if (this.#syncState === 'behind') await this.#catchUp();
      await this.#writeSnapshot();
    });
  }

  async #writeSnapshot(): Promise<void> {
    const { log, onEntriesRecovered, localTables, random } = this.#options;
    const position = this.position ?? nextPosition(undefined, random);
    if (this.position === undefined)
      await localTables.write(() => this.#setAppliedSeq(Math.max(0, this.#appliedSeq()), position));
    const copy = this.copy();
    const lostCount = typeof this.#syncState === 'object' ? this.#syncState.lost : 0;
    // If the write fails, it may have been stored anyway, or another node may have written.
    this.#syncState = 'behind';
    await log.writeSnapshot({ at: this.#appliedSeq(), position: formatPosition(position), pieces: () => copy });
    if (lostCount > 0) onEntriesRecovered?.(lostCount);
    this.#syncState = 'inSync';
    this.#bytesSinceSnapshot = 0;
  }

  /** Compacts the log by taking a snapshot if it has grown too large. */
  async compactIfLarge(): Promise<void> {
    if (this.#bytesSinceSnapshot > Math.max(logBytesMax, this.bytes)) await this.writeSnapshot();
  }

  /**
   * Replaces the log with one that contains only a snapshot. If this is interrupted, the next writer finds
   * an empty log and fills it, as after a power cut.
   * @param removeLog deletes the log, so that the next `readState` finds it empty
   */
  restartLog(removeLog: () => Promise<void>): Promise<void> {
    const { assertWriter } = this.#options;
    return this.#enqueue(async () => {
      await this.#catchUp();
      assertWriter();
      this.#syncState = 'behind';
      await removeLog();
      await this.#catchUp();
      assertWriter();
      // The entries were removed on purpose, so they are not reported as lost.
      this.#syncState = { lost: 0 };
      await this.#writeSnapshot();
    });
  }

  /** Stores all pending writes as one log entry. */
  async #flushWrites(): Promise<void> {
    const writes = this.#pendingWrites.splice(0);
    try {
      if (this.#syncState === 'behind') await this.#catchUp();
      const { settleCallbacks, changes } = await this.#dryRun(writes);
      if (changes.length > 0) await this.#append(changes);
      void this.#waitUntilReplicated(changes).then(() => {
        for (const settle of settleCallbacks) settle();
      });
    } catch (error) {
      for (const { reject } of writes) reject(error);
    }
  }

  /** Runs the writes and rolls them back. Returns their commands, and callbacks that settle their promises. */
  async #dryRun(writes: readonly PendingWrite[]) {
    const changes: SqlCommand[] = [];
    let settleCallbacks: (() => void)[] = [];
    const runAllAndRollBack = (): never => {
      settleCallbacks = writes.map((work) => this.#runInSavepoint(work, changes));
      throw dryRunRollback;
    };
    await this.#options.localTables.write(runAllAndRollBack).catch((error: unknown) => {
      if (error !== dryRunRollback) throw error;
    });
    return { settleCallbacks, changes };
  }

  /**
   * Runs one write and adds its commands to `changes`, or rolls back only that write if it fails. Returns a callback
   * that settles its promise.
   */
  #runInSavepoint({ run, resolve, reject }: PendingWrite, changes: SqlCommand[]): () => void {
    const { localTables } = this.#options;
    this.#dryRunCommands = [];
    this.#deferredChecks = [];
    localTables.change('SAVEPOINT part');
    try {
      const value = run();
      for (const check of this.#deferredChecks) check();
      changes.push(...this.#dryRunCommands);
      return () => resolve(value as never);
    } catch (error) {
      localTables.change('ROLLBACK TO part');
      return () => reject(error);
    } finally {
      localTables.change('RELEASE part');
    }
  }

  /** Waits until other nodes have the changes. The next batch may start in the meantime. */
  async #waitUntilReplicated(changes: readonly SqlCommand[]): Promise<void> {
    const { position } = this;
    if (changes.length > 0 && position !== undefined) await this.#options.onStored?.(position);
  }

  /** Appends the commands to the log as one entry, and applies that entry to the local tables. */
  async #append(changes: readonly SqlCommand[]): Promise<void> {
    const { assertWriter, log, onAppend, random } = this.#options;
    assertWriter();
    onAppend?.(changes);
    const bytes = this.#entries.encode(changes);
    try {
      if (typeof this.#syncState === 'object') await this.#writeSnapshot();
      const previousPosition = this.position;
      const isOwnTerm = this.#term !== undefined && this.#term === lastTermId(previousPosition);
      const next = nextPosition(previousPosition, isOwnTerm ? undefined : random);
      this.#term = lastTermId(next);
      const position = formatPosition(next);
      const rejection = await this.#apply([{ at: await log.append(bytes, position), position, bytes }]);
      // Each change was valid by itself, but their combination is not.
      if (rejection !== undefined) throw rejection;
    } catch (error) {
      // Catch up before the next write, because the entry may have been stored anyway, or another node may have
      // written.
      this.#syncState = 'behind';
      throw error;
    }
  }

  /** Applies entries, and returns the error of the last one that was skipped as invalid. */
  async #apply(entries: readonly LogEntry[]): Promise<Error | undefined> {
    const last = entries.at(-1);
    if (last === undefined) return undefined;
    let rejection: Error | undefined;
    await this.#options.localTables.write(() => {
      for (const { bytes } of entries) {
        this.#bytesSinceSnapshot += bytes.length;
        rejection = this.#entries.apply(bytes) ?? rejection;
      }
      this.#setAppliedSeq(last.at, parsePosition(last.position));
    });
    return rejection;
  }

  /** Returns the sequence number of the last applied entry, or -1 before the first snapshot. */
  #appliedSeq(): number {
    return Number(this.rows("SELECT value FROM meta WHERE name = 'log_at'")[0]?.[0] ?? -1);
  }

  #setAppliedSeq(at: number, position: LogPosition | undefined): void {
    const values = { log_at: at, log_position: position === undefined ? '' : `${at} ${formatPosition(position)}` };
    const sql = 'INSERT INTO meta VALUES (?, ?) ON CONFLICT DO UPDATE SET value = excluded.value';
    for (const row of Object.entries(values)) this.#options.localTables.change(sql, ...row);
  }
}

const lastTermId = (position: LogPosition | undefined): string | undefined => position?.terms.at(-1)?.[0];
