/**
 * The replicated state of one folder. It merges local and remote changes, and tracks what the disk and the other
 * replicas are missing. Every mutating method is one transaction, so a change that is applied is also queued
 * (transactional outbox).
 *
 * The disk is a view of this state, and the database records what the disk last held. Any difference is a local edit,
 * and becomes a successor of the version on disk rather than of the newest known version. An edit to an outdated file
 * is therefore a conflict, not an overwrite, and the process can be killed between any two steps. Trade-off: every
 * start needs a full scan.
 */
import { utf8 } from '../../protocol/bytes.ts';
import type { Tables } from '../../storage/store.ts';
import type { Clock } from '../../timing/clock.ts';
import {
  type ChangeEvent,
  changeIdOf,
  contentlessMetadata,
  type FileMetadata,
  hashOf,
  isSameContent,
  isSameFile,
  parseChange,
} from '../messages/change.ts';
import {
  compareTimes,
  dominatesOrEquals,
  type HybridTime,
  incrementClock,
  laterTime,
  mergeClocks,
  nextTime,
  type VectorClock,
} from '../messages/clocks.ts';
import { ReplicationError } from '../messages/errors.ts';
import { isDisposable, isGitInternal } from '../messages/gitFiles.ts';
import { withSuffix } from '../messages/paths.ts';
import {
  addVersion,
  conflictCopyPath,
  conflictingVersionsOf,
  copyOfVersion,
  forkChanges,
  forkCopyPath,
  latestFirst,
  losersOf,
  markIfMetadataOnly,
  originalPathOf,
  republishedAs,
  resolutionChange,
  supersedes,
  type Versions,
  withContentOf,
  withPermissionsOf,
} from '../messages/versions.ts';
import {
  baseClockOf,
  changeTimeOf,
  changeTypeOf,
  conflictStateOf,
  diskRecordOf,
  isOnDisk,
  isOverwritten,
  reconcileIfUnchanged,
  type ScannedFile,
  withPermissions,
} from './comparing.ts';
import { VersionHistory } from './history/history.ts';
import {
  type DiskRecord,
  type FileRecord,
  paginate,
  type QueuedChange,
  type RefusedChange,
  RegionRecords,
  regionDatabaseName,
  regionSchema,
} from './records.ts';

/** A replica's read position in the change stream. */
export interface StreamPosition {
  /** The stream ID. A recreated stream is read from the start. */
  readonly stream: string;
  readonly sequence: number;
}

/** A received message of changes, from another replica or an earlier run of this one. */
export interface ReceivedChanges {
  readonly region: string;
  readonly changes: readonly unknown[];
  /** When the server stored the message, in Unix ms. */
  readonly storedMs: number;
}

/** A clock this far ahead of the server's is considered wrong. It would otherwise win every conflict. */
export const clockSkewMaxMs = 3_600_000;

export class Replica {
  readonly region: string;
  readonly tables: Tables;
  readonly records: RegionRecords;
  readonly history: VersionHistory;
  readonly #clock: Pick<Clock, 'now'>;
  readonly #hasDisk: boolean;

  /**
   * @param hasDisk false for a replica that stores only metadata
   * @throws StoreError
   */
  constructor(region: string, tables: Tables, clock: Pick<Clock, 'now'>, hasDisk: boolean) {
    this.region = region;
    this.tables = tables;
    this.records = new RegionRecords(tables);
    this.history = new VersionHistory(tables, this.records, region, clock);
    this.#clock = clock;
    this.#hasDisk = hasDisk;
  }

  // ── Local changes

  /**
   * Records scanned files and queues them for sending. `isCurrent` rechecks each file inside the transaction. Returns
   * the changes that were actually new.
   */
  write(
    found: readonly ScannedFile[],
    isCurrent: (found: ScannedFile) => boolean = () => true,
  ): Promise<readonly ChangeEvent[]> {
    return this.tables.write(() => {
      const current = found.filter(isCurrent);
      const paths = current.map(({ file }) => file.path);
      const written = this.records.withFiles(paths, () => current.map((one) => this.#writeOne(one)));
      const changes = written.filter((change) => change !== undefined);
      // These files are readable now, so clear their earlier errors.
      if (this.records.hasRefused) for (const { file } of changes) this.records.clearRejection(file.path);
      return changes;
    });
  }

  #writeOne(found: ScannedFile): ChangeEvent | undefined {
    const known = this.records.file(found.file.path);
    if (known === undefined && found.file.kind === 'deleted') return undefined;
    const adopted = known === undefined ? undefined : reconcileIfUnchanged(known, found);
    if (adopted !== undefined) {
      this.records.put(adopted);
      return undefined;
    }
    const clock = this.#nextClock(known === undefined ? {} : baseClockOf(known), known);
    const localChange = markIfMetadataOnly(
      this.#createChange(withPermissions(found.file, known), known, clock),
      known?.versions,
    );
    // A DELETE would wait for the file that replaces the directory, so send it as an UPDATE.
    const change = this.#keepConflictOpen(
      found.isInTheWay === true ? { ...localChange, type: 'UPDATE' } : localChange,
      known,
    );
    if (known !== undefined) {
      this.history.recordLocalChange(known, change);
      if (isOverwritten(known, change)) this.#createConflictCopy(known.versions[0]);
    }
    this.#storeAndEnqueue(known, change, diskRecordOf(found, clock));
    if (change.type === 'DELETE') this.#closeConflictIfLastCopy(change.file.path);
    return change;
  }

  /** Keeps a conflict open when git rewrites one of its internal files, because the user has not reviewed it. */
  #keepConflictOpen(change: ChangeEvent, known: FileRecord | undefined): ChangeEvent {
    if (known?.disk === undefined || change.file.kind !== 'file' || !isGitInternal(known.path)) return change;
    const { disk, versions } = known;
    const spares = losersOf(versions).filter((one) => !isSameContent(one.file, disk) && this.hasConflictCopy(one));
    return spares.length === 0 ? change : { ...change, spares: spares.map(changeIdOf) };
  }

  /** Closes a conflict in a git-internal file when its last conflict copy is deleted. */
  #closeConflictIfLastCopy(copy: string): void {
    const path = originalPathOf(copy);
    const record = path !== copy && isGitInternal(path) ? this.records.file(path) : undefined;
    if (record?.conflict === 'decided' && !losersOf(record.versions).some((one) => this.hasConflictCopy(one)))
      this.declare(record.versions[0].file);
  }

  /** Sets the state of a file, superseding all known versions regardless of what is on disk. */
  declare(file: FileMetadata): void {
    const known = this.records.file(file.path);
    const clock = this.#nextClock((known?.versions ?? []).map((one) => one.clock).reduce(mergeClocks, {}), known);
    this.#storeAndEnqueue(known, this.#createChange(file, known, clock), known?.disk);
  }

  /** Stores a local change and queues it, dropping any queued changes that it supersedes. */
  #storeAndEnqueue(known: FileRecord | undefined, change: ChangeEvent, disk: DiskRecord | undefined): void {
    const queued = known === undefined ? [] : this.records.queuedFor(change.file.path);
    const replaced = queued.filter((one) => supersedes(change, one.change));
    if (replaced.length > 0) this.records.dequeue(replaced);
    this.#storeVersions(known, addVersion(known?.versions, change), disk);
    this.records.enqueue(change, this.#clock.now());
  }

  #nextClock(base: VectorClock, known: FileRecord | undefined): VectorClock {
    const lastCounter = Math.max(0, ...(known?.versions ?? []).map(({ clock }) => clock[this.region] ?? 0));
    // Wall-clock time exceeds every counter used before, even if the database was lost or restored from a backup.
    return incrementClock(base, this.region, Math.max(lastCounter + 1, Math.floor(this.#clock.now())));
  }

  #createChange(file: FileMetadata, known: FileRecord | undefined, clock: VectorClock): ChangeEvent {
    const type = changeTypeOf(file, known);
    const changedAtMs = changeTimeOf(file, type, this.#clock.now());
    const replaced = (known?.versions ?? [])
      .filter((one) => dominatesOrEquals(clock, one.clock))
      .map((one) => one.updatedAt);
    const updatedAt = nextTime(replaced.reduce<HybridTime | undefined>(laterTime, undefined), this.region, changedAtMs);
    return { type, region: this.region, clock, updatedAt, file };
  }

  /** Stores a new version set, and updates its conflict and pending-write states. */
  #storeVersions(known: FileRecord | undefined, versions: Versions, disk: DiskRecord | undefined): void {
    const [{ file }] = versions;
    const writing = this.#hasDisk && !isOnDisk(file, disk) ? 'due' : 'done';
    this.records.put({ path: file.path, versions, conflict: conflictStateOf(known, versions), writing, disk });
  }

  // ── Remote changes

  get position(): StreamPosition | undefined {
    return this.records.value('position') as StreamPosition | undefined;
  }

  /** Merges received changes and advances the read position. Invalid changes are recorded for the user and skipped. */
  receive(received: readonly ReceivedChanges[], position: StreamPosition) {
    return this.tables.write(() => {
      const checked = received.flatMap((message) => message.changes.map((wire) => this.#validate(wire, message)));
      const valid = checked.filter((change) => change !== undefined);
      const paths = valid.map(({ file }) => file.path);
      const changes = this.records.withFiles(paths, () => valid.filter((change) => this.#receiveOne(change)));
      this.records.setValue('position', position);
      return { changes, refused: checked.length - valid.length };
    });
  }

  /** Records a problem with a path for the user. */
  refuse(rejection: RefusedChange): Promise<void> {
    return this.tables.write(() => this.records.refuse({ ...rejection, at: this.#clock.now() }));
  }

  #validate(wire: unknown, received: ReceivedChanges): ChangeEvent | undefined {
    try {
      return validateReceived(wire, received);
    } catch (error) {
      if (!(error instanceof ReplicationError)) throw error;
      const path = Array.isArray(wire) && typeof wire[5] === 'string' ? wire[5].slice(0, pathCharsMax) : '';
      const { region } = received;
      this.records.refuse({ region, path, code: error.code, reason: error.message, at: this.#clock.now() });
      return undefined;
    }
  }

  /** Merges one change. Returns false if it was already known. */
  #receiveOne(change: ChangeEvent): boolean {
    const known = this.records.file(change.file.path);
    const before = known === undefined ? undefined : this.#withoutUnsent(known, change);
    const versions = addVersion(before, change);
    if (versions === known?.versions) return false;
    this.#storeVersions(known, versions, known?.disk);
    return true;
  }

  /**
   * Drops the unsent local version if it is identical to the received one. This avoids a conflict between replicas that
   * had the same file before they first synced. A version that replaces an earlier one is kept, because other replicas
   * must learn of the replacement.
   */
  #withoutUnsent({ path, versions }: FileRecord, change: ChangeEvent): Versions | undefined {
    const [localVersion, ...others] = versions;
    if (others.length > 0 || localVersion.region !== this.region || !isSameFile(localVersion.file, change.file))
      return versions;
    if (
      localVersion.file.kind === 'deleted' ||
      localVersion.type !== 'CREATE' ||
      Object.keys(localVersion.clock).length > 1
    )
      return versions;
    if (dominatesOrEquals(change.clock, localVersion.clock) || dominatesOrEquals(localVersion.clock, change.clock))
      return versions;
    const queued = this.records.queuedFor(path).find((one) => changeIdOf(one.change) === changeIdOf(localVersion));
    if (queued === undefined) return versions;
    this.records.dequeue([queued]);
    return undefined;
  }

  // ── Outgoing queue

  /**
   * Resets the timestamps of changes that were made while the local clock was far ahead. Other replicas would otherwise
   * reject them.
   */
  redate(queued: readonly QueuedChange[], nowMs: number): Promise<void> {
    return this.tables.write(() => {
      this.records.dequeue(queued);
      for (const { change } of queued) {
        const redatedChange = { ...change, updatedAt: { ms: Math.floor(nowMs), count: 0, region: this.region } };
        const known = this.records.file(change.file.path);
        const versions = known?.versions.map((one) =>
          changeIdOf(one) === changeIdOf(change) ? redatedChange : one,
        ) ?? [redatedChange];
        this.#storeVersions(known, latestFirst(versions), known?.disk);
        this.records.enqueue(redatedChange, this.#clock.now());
      }
    });
  }

  /** Withdraws the new files that have never been sent. Returns whether there were any. */
  withdraw(queued: readonly QueuedChange[]): Promise<boolean> {
    return this.tables.write(() => {
      // After the server has lost its data, the queue also holds files that other replicas already know.
      if (this.records.value(serverLostKey) !== undefined) return false;
      const unsent = queued.filter(({ change }) => {
        const versions = this.records.file(change.file.path)?.versions ?? [];
        return change.type === 'CREATE' && Object.keys(change.clock).length === 1 && versions.length === 1;
      });
      this.records.dequeue(unsent);
      for (const { change } of unsent) this.records.remove(change.file.path);
      return unsent.length > 0;
    });
  }

  /** Records that the server has stored these changes at this sequence. */
  markSent(queued: readonly Pick<QueuedChange, 'number'>[], sequence: number): Promise<void> {
    return this.tables.write(() => {
      this.records.dequeue(queued);
      const { position } = this;
      // No other message was stored in between, so this replica does not need to read its own message back.
      if (position !== undefined && sequence === position.sequence + 1)
        this.records.setValue('position', { ...position, sequence });
    });
  }

  /** Requeues all versions authored here, after the server has lost them. */
  async queueAll(): Promise<void> {
    await this.tables.write(() => this.records.setValue(serverLostKey, this.#clock.now()));
    for (const files of paginate((after, limit) => this.records.filesBelow('', after, limit)))
      await this.tables.write(() => {
        for (const { versions } of files)
          for (const version of versions) if (version.region === this.region) this.#requeue(version);
      });
  }

  /** Queues other replicas' versions for republishing under this replica's name. */
  async queueOthers(isWanted: (version: ChangeEvent) => boolean): Promise<void> {
    for (const files of paginate((after, limit) => this.records.filesBelow('', after, limit)))
      await this.tables.write(() => {
        for (const version of files.flatMap(({ versions }) => versions))
          if (version.region !== this.region && isWanted(version)) this.#requeue(republishedAs(version, this.region));
      });
  }

  #requeue(version: ChangeEvent): void {
    const isQueued = this.records
      .queuedFor(version.file.path)
      .some(({ change }) => changeIdOf(change) === changeIdOf(version));
    if (!isQueued) this.records.enqueue(version, this.#clock.now());
  }

  // ── Pending writes

  /** Records that these versions have been written. The disk may store their timestamps with less precision. */
  async markWritten(written: readonly (readonly [version: ChangeEvent, found: ScannedFile])[]): Promise<void> {
    if (written.length === 0) return;
    const paths = written.map(([{ file }]) => file.path);
    const note = (): void => {
      for (const one of written) this.#markWritten(...one);
    };
    await this.tables.write(() => this.records.withFiles(paths, note));
  }

  #markWritten(version: ChangeEvent, found: ScannedFile): void {
    const { path } = version.file;
    const known = this.records.file(path);
    if (known === undefined) return;
    this.records.clearRejection(path);
    const writing = compareTimes(known.versions[0].updatedAt, version.updatedAt) === 0 ? 'done' : 'due';
    this.records.put({ ...known, disk: diskRecordOf(found, version.clock), writing });
  }

  /** Marks files that are missing from the disk but were not deleted, so that they are downloaded again. */
  markMissing(paths: Iterable<string>): Promise<void> {
    return this.tables.write(() => {
      for (const path of paths) {
        const known = this.records.file(path);
        if (known === undefined) continue;
        const writing = known.versions[0].file.kind === 'deleted' ? 'done' : 'due';
        this.records.put({ ...known, disk: undefined, writing });
      }
    });
  }

  /** Updates the ignored flag of files on disk. */
  noteIgnored(paths: Iterable<string>, isIgnored: boolean): Promise<void> {
    return this.tables.write(() => {
      for (const path of paths) {
        const known = this.records.file(path);
        if (known?.disk !== undefined) this.records.put({ ...known, disk: { ...known.disk, isIgnored } });
      }
    });
  }

  /**
   * Preserves a non-empty directory that another replica deleted or replaced with a file. The replacing file is
   * renamed. Every replica resolves this in the same way.
   */
  keepDirectory(path: string): Promise<boolean> {
    return this.tables.write(() => {
      const winner = this.records.file(path)?.versions[0];
      if (winner === undefined || winner.file.kind === 'folder' || !this.records.isLiveBelow(path)) return false;
      if (winner.file.kind !== 'deleted') this.declare({ ...winner.file, path: forkCopyPath(path, winner.region) });
      this.declare(contentlessMetadata(path, 'folder'));
      return true;
    });
  }

  // ── Conflicts ─────────────────────────────────────────────────────────────

  /** Marks a conflict as resolved in favour of the first version. */
  markResolved(record: FileRecord, versions: Versions): void {
    const writing = isOnDisk(versions[0].file, record.disk) ? 'done' : 'due';
    const conflict = losersOf(versions).length === 0 ? 'none' : 'decided';
    this.records.put({ ...record, versions, conflict, writing });
  }

  /** Returns a path for a copy that does not overwrite a different version from an earlier conflict. */
  unusedPath(path: string, { file }: ChangeEvent): string {
    const existing = this.records.file(path)?.versions[0].file;
    if (existing === undefined || existing.kind === 'deleted' || isSameContent(existing, file)) return path;
    return withSuffix(path, `-${hashOf(utf8(file.hash)).slice(0, disambiguationChars)}`);
  }

  /** Resolves a conflict by giving every version its own name on all replicas. */
  fork(record: FileRecord): void {
    const changes = forkChanges(record.versions, this.region, (path, version) => this.unusedPath(path, version));
    if (changes.length === 0) this.markResolved(record, record.versions);
    for (const change of changes) this.#applyIdempotent(change);
  }

  /** Resolves a conflict in favour of `chosen`. It may be resolved again if more versions arrive. */
  choose(record: FileRecord, chosen: ChangeEvent): void {
    const { path, versions } = record;
    this.copyLosers(versions, chosen);
    const needsUserAttention =
      !losersOf(versions).every((one) => isDisposable(one.file, chosen.file)) || !isGitInternal(path);
    const isConflict = conflictingVersionsOf(versions).length > 1;
    const change = resolutionChange(versions, this.region, withPermissionsOf(versions, chosen));
    // The user may have saved the file again in the meantime, and that edit must also win over this change.
    if (!isConflict) this.#applyIdempotent(withContentOf(chosen, change));
    else if (chosen === versions[0] && needsUserAttention) this.markResolved(record, versions);
    else this.#applyIdempotent(change);
  }

  /**
   * Creates a conflict copy of every other version. The copies have the same names on all replicas and remain until a
   * user deletes them.
   */
  copyLosers(versions: Versions, chosen: ChangeEvent): void {
    for (const one of conflictingVersionsOf(versions))
      if (one !== chosen && !isSameContent(one.file, chosen.file) && !isDisposable(one.file, chosen.file))
        this.#createConflictCopy(one);
  }

  /** Deletes the conflict copy of a version that has now become the winner. */
  deleteConflictCopy(version: ChangeEvent): void {
    const conflictPath = conflictCopyPath(version.file.path, version);
    const existing = this.records.file(conflictPath)?.versions[0].file;
    if (existing !== undefined && isSameContent(existing, version.file))
      this.declare(contentlessMetadata(conflictPath, 'deleted'));
  }

  /** Returns the path of a losing version's conflict copy. */
  conflictCopyPathOf(version: ChangeEvent): string {
    const { hash, path } = version.file;
    const defaultPath = conflictCopyPath(path, version);
    const isFree = this.unusedPath(defaultPath, version) === defaultPath;
    return isFree
      ? defaultPath
      : conflictCopyPath(path, version, `-${hashOf(utf8(hash)).slice(0, disambiguationChars)}`);
  }

  /** Whether the copy of a losing version is still in the share. */
  hasConflictCopy(version: ChangeEvent): boolean {
    return this.records.file(this.conflictCopyPathOf(version))?.versions[0].file.kind === 'file';
  }

  #createConflictCopy(version: ChangeEvent): void {
    const { file } = version;
    const { path } = file;
    if (file.kind !== 'file' || file.size === 0 || path.endsWith(sharedMemorySuffix)) return;
    const conflictPath = this.conflictCopyPathOf(version);
    if (this.records.countConflictCopies(conflictPath) >= conflictCopiesMax) return;
    this.#applyIdempotent(copyOfVersion(version, this.region, conflictPath, `${conflictPath} ${file.hash}`));
    // If this is a SQLite journal, copy its database too. The journal holds the latest writes but is useless without
    // the database.
    const database = journalSuffix.test(path)
      ? this.records.file(path.replace(journalSuffix, ''))?.versions
      : undefined;
    const base = database?.find(({ region }) => region === version.region) ?? database?.[0];
    const databaseCopy = conflictPath.replace(journalSuffix, '');
    if (base?.file.kind === 'file')
      this.#applyIdempotent(copyOfVersion(base, this.region, databaseCopy, `${databaseCopy} ${base.file.hash}`));
  }

  /** Applies a change idempotently, because other replicas may have made the same one. */
  #applyIdempotent(change: ChangeEvent): void {
    const known = this.records.file(change.file.path);
    if (addVersion(known?.versions, change) !== known?.versions) this.#storeAndEnqueue(known, change, known?.disk);
  }
}

/**
 * Validates a received change.
 * @throws ReplicationError if it is invalid
 */
export const validateReceived = (
  wire: unknown,
  { region, storedMs }: Omit<ReceivedChanges, 'changes'>,
): ChangeEvent => {
  const change = parseChange(wire);
  const { path } = change.file;
  if (change.region !== region)
    throw new ReplicationError('CHANGE_INVALID', `${path}: ${region} sent a change authored by ${change.region}`);
  if (change.updatedAt.ms > storedMs + clockSkewMaxMs)
    throw new ReplicationError('CLOCK_AHEAD', `${path}: ${region}'s clock is too far ahead`);
  return change;
};

/**
 * Metadata key for the time at which this replica noticed data loss on the server, in Unix ms. It is removed after
 * republishing.
 */
export const serverLostKey = 'serverLostAt';

/** Number of hash characters that disambiguate two copies with the same name. */
const disambiguationChars = 6;
/**
 * Maximum conflict copies per file. Applications that constantly write the same file on two machines would otherwise
 * fill the folder.
 */
const conflictCopiesMax = 20;
/** Matches the suffix of a SQLite write-ahead log or rollback journal. */
const journalSuffix = /-(?:wal|journal)$/;
/** The suffix of SQLite's shared-memory index, which SQLite rebuilds itself. */
const sharedMemorySuffix = '-shm';
const pathCharsMax = 1_000;

/**
 * Opens a replica's database.
 * @throws StoreError
 */
export const openReplica = (
  region: string,
  openTables: (name: string, schema: readonly string[]) => Tables,
  clock: Pick<Clock, 'now'>,
  hasDisk = true,
): Replica => new Replica(region, openTables(regionDatabaseName, regionSchema), clock, hasDisk);
