/**
 * The replicated state of one folder. It merges local and remote changes, and tracks what the disk and the other
 * replicas are missing. Every mutating method is one transaction, so a change that is applied is also queued
 * (transactional outbox).
 *
 * The disk is a view of this state, and the database records what the disk last held. Any difference is a local edit,
 * and becomes a successor of the version on disk rather than of the newest known version. An edit to an outdated file
 * is therefore a conflict, not an overwrite, and the process can be killed between any two steps. Trade-off: every
 * start needs a full scan.
 *
 * A `region` is the name of a replica. Each path has a record with its concurrent `versions`, winner first. Its
 * `writeState` is `due` until the winner is on disk. A conflict is `decided` once a winner has been chosen, and stays
 * visible until the file changes again.
 */

import { utf8 } from '../../protocol/bytes.ts';
import type { Tables } from '../../storage/store.ts';
import type { Clock } from '../../timing/clock.ts';
import {
  type ChangeEvent,
  changeIdOf,
  contentlessMetadata,
  type FileMetadata,
  isSameContent,
  isSameFile,
  parseChange,
  startOf,
  wireFieldIndex,
} from '../messages/change.ts';
import {
  compareTimes,
  counterOf,
  dominatesOrEquals,
  type HybridTime,
  incrementClock,
  laterTime,
  mergeClocks,
  nextTime,
  type VectorClock,
} from '../messages/clocks.ts';
import { hashOf } from '../messages/content.ts';
import { ReplicationError } from '../messages/errors.ts';
import { isGitInternal, isSafeToDiscard } from '../messages/gitFiles.ts';
import { type ChangeDate, createLifetime, earliestStartOf, resetLifetime } from '../messages/lifetime.ts';
import { withSuffix } from '../messages/paths.ts';
import { isNarrower, limitReaders, type Readers } from '../messages/readers.ts';
import {
  addVersion,
  conflictCopyPath,
  conflictingVersionsOf,
  createConflictCopyChange,
  createForkChanges,
  createResolutionChange,
  descendsFromCopy,
  desiredFileOf,
  forkCopyPath,
  losingVersions,
  markIfMetadataOnly,
  originalPathOf,
  reattributeTo,
  sortNewestFirst,
  supersedes,
  type Versions,
  withCommonReaders,
  withContentClock,
  withMergedPermissions,
} from '../messages/versions.ts';
import {
  baseClockOf,
  changeTimeOf,
  changeTypeOf,
  conflictStateOf,
  isOnDisk,
  overwritesUnseenWinner,
  overwritesUnwrittenChoice,
  reconcileIfUnchanged,
  type ScannedFile,
  toDiskRecord,
  withPermissions,
} from './comparing.ts';
import { VersionHistory } from './history/history.ts';
import type { QueuedChange } from './outgoingQueue.ts';
import { paginate } from './pagination.ts';
import { type DiskRecord, type FileRecord, ReplicaRecords, replicaDatabaseName, replicaMigrations } from './records.ts';
import type { Rejection } from './rejections.ts';

/** A replica's read position in the change stream. */
export interface StreamPosition {
  /** The stream ID. A recreated stream is read from the start. */
  readonly stream: string;
  readonly sequence: number;
  /** Set if the stream had further messages when this position was reached. */
  readonly hasBacklog?: true;
}

/** A received message of changes, from another replica or an earlier run of this one. */
export interface ReceivedChanges {
  readonly region: string;
  readonly changes: readonly unknown[];
  /** When the server stored the message, in Unix ms. */
  readonly storedMs: number;
}

/** A version that has been written to the folder, with the state that the disk reports for it. */
export interface WrittenVersion {
  readonly version: ChangeEvent;
  readonly scannedFile: ScannedFile;
}

/**
 * Maximum lead of a replica's clock over the server's. Changes dated further ahead are rejected, because they would win
 * every conflict.
 */
export const clockSkewMaxMs = 3_600_000;

export class Replica {
  readonly region: string;
  readonly tables: Tables;
  readonly records: ReplicaRecords;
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
    this.records = new ReplicaRecords(tables);
    this.history = new VersionHistory(tables, this.records, region, clock);
    this.#clock = clock;
    this.#hasDisk = hasDisk;
  }

  // ── Local changes

  /**
   * Records scanned files and queues them for sending. `isCurrent` rechecks each file inside the transaction. Returns
   * the changes that were actually new.
   */
  recordLocalChanges(
    scannedFiles: readonly ScannedFile[],
    isCurrent: (scannedFile: ScannedFile) => boolean = () => true,
  ): Promise<readonly ChangeEvent[]> {
    return this.tables.write(() => {
      const currentFiles = scannedFiles.filter(isCurrent);
      const paths = currentFiles.map(({ file }) => file.path);
      const results = this.records.withPrefetchedFiles(paths, () =>
        currentFiles.map((scannedFile) => this.#recordLocalChange(scannedFile)),
      );
      const changes = results.filter((change) => change !== undefined);
      // These files are readable now, so clear their earlier errors.
      if (this.records.rejections.hasEntries) for (const { file } of changes) this.records.rejections.clear(file.path);
      return changes;
    });
  }

  #recordLocalChange(scannedFile: ScannedFile): ChangeEvent | undefined {
    const record = this.records.file(scannedFile.file.path);
    if (record === undefined && scannedFile.file.kind === 'deleted') return undefined;
    const reconciledRecord = record === undefined ? undefined : reconcileIfUnchanged(record, scannedFile);
    if (reconciledRecord !== undefined) {
      this.records.put(reconciledRecord);
      this.#clearObsoleteWriteErrors(record, reconciledRecord.writeState);
      return undefined;
    }
    const clock = this.#nextClock(record === undefined ? {} : baseClockOf(record), record);
    const localChange = this.#markIfMetadataOnly(
      this.#createChange(withPermissions(scannedFile, record), record, clock),
      record,
    );
    // If a file has replaced the parent directory, send this deletion as an UPDATE to avoid a deadlock. A DELETE would
    // wait for the new file, which cannot be written until the directory is empty.
    const change = this.#keepConflictOpen(
      scannedFile.isParentReplaced === true ? { ...localChange, type: 'UPDATE' } : localChange,
      record,
    );
    if (record !== undefined && overwritesUnseenWinner(record, change)) this.#createConflictCopy(record.versions[0]);
    if (record !== undefined && overwritesUnwrittenChoice(record, change))
      this.#recreateConflictCopy(record.versions[0]);
    const mayReplaceDirectory = record !== undefined && record.disk?.kind !== 'file';
    if (mayReplaceDirectory && ['file', 'link'].includes(change.file.kind))
      this.records.queue.expediteBelow(record.path);
    this.#storeAndEnqueue(record, change, toDiskRecord(scannedFile, clock), scannedFile.date);
    if (change.type === 'DELETE') this.#closeConflictIfLastCopy(change.file.path);
    return change;
  }

  #markIfMetadataOnly(change: ChangeEvent, record: FileRecord | undefined): ChangeEvent {
    if (record === undefined || change.type !== 'METADATA') return change;
    // The content on disk may belong to a version whose successor has not been written yet.
    return markIfMetadataOnly(change, [...record.versions, ...this.#predecessorsOf(change, record)]);
  }

  /** Publishes narrower readers for the version on disk. */
  restrictReaders(record: FileRecord, readers: Readers): void {
    const clock = this.#nextClock(baseClockOf(record), record);
    const change = this.#createChange({ ...record.versions[0].file, readers }, record, clock);
    this.#storeAndEnqueue(record, this.#markIfMetadataOnly(change, record), record.disk);
  }

  /** Returns who may read the entry of this kind at a path, or who could read it last if it has been removed. */
  lastReadersOf(path: string, kind: FileMetadata['kind']): Readers | undefined {
    const hasKind = ({ file }: ChangeEvent): boolean => file.kind === kind;
    const current = this.records.file(path)?.versions.filter(hasKind) ?? [];
    const known = current.length > 0 ? current : this.history.timeline.startedSince(path, 0).filter(hasKind);
    // The last versions before a removal can be concurrent, and the newest need not be the narrowest.
    const lastVersions = known.reduce<Versions | undefined>(addVersion, undefined);
    return lastVersions && desiredFileOf(lastVersions).readers;
  }

  /** Stops git's automatic rewrite of an internal file from closing a conflict that the user has not reviewed. */
  #keepConflictOpen(change: ChangeEvent, record: FileRecord | undefined): ChangeEvent {
    if (record?.disk === undefined || change.file.kind !== 'file' || !isGitInternal(record.path)) return change;
    const { disk, versions } = record;
    const unreviewedVersions = losingVersions(versions).filter(
      (version) => !isSameContent(version.file, disk) && this.hasConflictCopy(version),
    );
    // `spares` lists the versions that the change does not supersede.
    return unreviewedVersions.length === 0 ? change : { ...change, spares: unreviewedVersions.map(changeIdOf) };
  }

  /** Closes a conflict in a git-internal file when its last conflict copy is deleted. */
  #closeConflictIfLastCopy(copyPath: string): void {
    const path = originalPathOf(copyPath);
    const record = path !== copyPath && isGitInternal(path) ? this.records.file(path) : undefined;
    if (
      record?.conflict === 'decided' &&
      !losingVersions(record.versions).some((version) => this.hasConflictCopy(version))
    )
      this.overrideVersions(record.versions[0].file);
  }

  /** Sets the state of a file, superseding all known versions regardless of what is on disk. */
  overrideVersions(file: FileMetadata): void {
    const record = this.records.file(file.path);
    const clock = this.#nextClock(
      (record?.versions ?? []).map((version) => version.clock).reduce(mergeClocks, {}),
      record,
    );
    const change = this.#createChange(withCommonReaders(file, record?.versions), record, clock);
    this.#storeAndEnqueue(record, change, record?.disk);
  }

  /** Dates a local change, stores it and queues it, dropping any queued changes that it supersedes. */
  #storeAndEnqueue(
    record: FileRecord | undefined,
    undatedChange: ChangeEvent,
    disk: DiskRecord | undefined,
    date: ChangeDate = { sinceMs: this.#clock.now() },
  ): void {
    const queued = record === undefined ? [] : this.records.queue.listForPath(record.path);
    const supersededEntries = queued.filter((entry) => supersedes(undatedChange, entry.change));
    if (supersededEntries.length > 0) this.records.queue.remove(supersededEntries);
    const predecessors = record === undefined ? [] : this.#predecessorsOf(undatedChange, record);
    const lifetime = createLifetime(date, predecessors.map(startOf), supersededEntries[0]?.change.lifetime);
    const change = { ...undatedChange, lifetime };
    if (record !== undefined) this.history.timeline.record(change, record.versions);
    this.#storeVersions(record, addVersion(record?.versions, change), disk);
    this.records.queue.add(change, this.#clock.now());
  }

  #predecessorsOf(change: ChangeEvent, { disk, path, versions }: FileRecord): readonly ChangeEvent[] {
    const isReplaced = (version: ChangeEvent): boolean => supersedes(change, version);
    if (disk === undefined || versions.some(isReplaced)) return versions.filter(isReplaced);
    // The user has edited a version whose successor has been received, but not written yet.
    return this.history.timeline
      .withContent(path, disk.hash)
      .filter(({ clock }) => dominatesOrEquals(change.clock, clock))
      .slice(0, 1);
  }

  /** Returns the vector clock of a new local change: `base`, with this replica's counter advanced. */
  #nextClock(base: VectorClock, record: FileRecord | undefined): VectorClock {
    const lastCounter = Math.max(0, ...(record?.versions ?? []).map(({ clock }) => counterOf(clock, this.region)));
    // The counter is at least the wall-clock time, so that it exceeds all earlier counters even if the database was
    // lost or restored from a backup.
    return incrementClock(base, this.region, Math.max(lastCounter + 1, Math.floor(this.#clock.now())));
  }

  #createChange(file: FileMetadata, record: FileRecord | undefined, clock: VectorClock): ChangeEvent {
    const type = changeTypeOf(file, record);
    const changedAtMs = changeTimeOf(file, type, this.#clock.now());
    const predecessorTimes = (record?.versions ?? [])
      .filter((version) => dominatesOrEquals(clock, version.clock))
      .map((version) => version.updatedAt);
    const updatedAt = nextTime(
      predecessorTimes.reduce<HybridTime | undefined>(laterTime, undefined),
      this.region,
      changedAtMs,
    );
    return { type, region: this.region, clock, updatedAt, file };
  }

  /** Stores a new version set, and updates its conflict and pending-write states. */
  #storeVersions(record: FileRecord | undefined, versions: Versions, disk: DiskRecord | undefined): void {
    const file = desiredFileOf(versions);
    const writeState = this.#hasDisk && !isOnDisk(file, disk) ? 'due' : 'done';
    this.records.put({
      path: file.path,
      versions,
      conflict: conflictStateOf(record, versions),
      writeState,
      disk,
    });
    this.#clearObsoleteWriteErrors(record, writeState);
  }

  /** Clears a path's errors if its pending write has become unnecessary, because no later attempt would clear them. */
  #clearObsoleteWriteErrors(previous: FileRecord | undefined, writeState: FileRecord['writeState']): void {
    if (previous !== undefined && previous.writeState !== 'done' && writeState === 'done')
      this.records.rejections.clear(previous.path);
  }

  // ── Remote changes

  get position(): StreamPosition | undefined {
    return this.records.metadata('position') as StreamPosition | undefined;
  }

  /**
   * Merges received changes and advances the read position. Invalid changes are recorded for the user and skipped.
   * Returns the changes that were new, and the number of invalid ones (`refused`).
   */
  receive(received: readonly ReceivedChanges[], position: StreamPosition) {
    return this.tables.write(() => {
      const results = received.flatMap((message) =>
        message.changes.map((wireChange) => this.#validateOrReject(wireChange, message)),
      );
      const validChanges = results.filter((change) => change !== undefined);
      const paths = validChanges.map(({ file }) => file.path);
      const changes = this.records.withPrefetchedFiles(paths, () =>
        validChanges.filter((change) => this.#mergeChange(change)),
      );
      // A deleted file no longer needs to be written, so its write errors are obsolete.
      if (this.records.rejections.hasEntries)
        for (const { file } of changes) if (file.kind === 'deleted') this.records.rejections.clear(file.path);
      this.records.setMetadata('position', position);
      return { changes, refused: results.length - validChanges.length };
    });
  }

  /** Records a problem with a path for the user. */
  recordRejection(rejection: Rejection): Promise<void> {
    return this.tables.write(() => this.records.rejections.add({ ...rejection, at: this.#clock.now() }));
  }

  /** Returns the parsed change. If it is invalid, records a rejection for the user and returns undefined. */
  #validateOrReject(wireChange: unknown, received: ReceivedChanges): ChangeEvent | undefined {
    try {
      return validateReceivedChange(wireChange, received);
    } catch (error) {
      if (!(error instanceof ReplicationError)) throw error;
      const rawPath: unknown = Array.isArray(wireChange) ? wireChange[wireFieldIndex.path] : undefined;
      const path = typeof rawPath === 'string' ? rawPath.slice(0, pathCharsMax) : '';
      const { region } = received;
      this.records.rejections.add({ region, path, code: error.code, reason: error.message, at: this.#clock.now() });
      return undefined;
    }
  }

  /** Merges one change. Returns false if it was already known. */
  #mergeChange(change: ChangeEvent): boolean {
    const record = this.records.file(change.file.path);
    const localVersions = record === undefined ? undefined : this.#dropUnsentDuplicate(record, change);
    const versions = addVersion(localVersions, change);
    if (localVersions !== undefined) this.history.timeline.record(change, localVersions);
    if (versions === record?.versions) return false;
    this.#storeVersions(record, versions, record?.disk);
    return true;
  }

  /**
   * Drops the unsent local version if it is identical to the received one. This avoids a conflict between replicas that
   * had the same file before they first synced. A version that replaces an earlier one is kept, because other replicas
   * must learn of the replacement. Returns the remaining versions, or undefined if the only one was dropped.
   */
  #dropUnsentDuplicate({ path, versions }: FileRecord, change: ChangeEvent): Versions | undefined {
    const [localVersion, ...olderVersions] = versions;
    if (olderVersions.length > 0 || localVersion.region !== this.region || !isSameFile(localVersion.file, change.file))
      return versions;
    // The received version would open the local file to more readers.
    if (change.file.readers !== undefined && isNarrower(localVersion.file.readers, change.file.readers))
      return versions;
    const hasPredecessor = localVersion.type !== 'CREATE' || Object.keys(localVersion.clock).length > 1;
    if (localVersion.file.kind === 'deleted' || hasPredecessor) return versions;
    // The history needs the older of the two, which shows since when the file has existed.
    if (localVersion.lifetime && earliestStartOf(localVersion.lifetime) < startOf(change)) return versions;
    if (dominatesOrEquals(change.clock, localVersion.clock) || dominatesOrEquals(localVersion.clock, change.clock))
      return versions;
    const queued = this.records.queue
      .listForPath(path)
      .find((entry) => changeIdOf(entry.change) === changeIdOf(localVersion));
    if (queued === undefined) return versions;
    this.records.queue.remove([queued]);
    return undefined;
  }

  // ── Outgoing queue

  /**
   * Resets the timestamps of changes that were made while the local clock was far ahead. Other replicas would otherwise
   * reject them.
   */
  resetTimestamps(queued: readonly QueuedChange[], nowMs: number): Promise<void> {
    return this.tables.write(() => {
      this.records.queue.remove(queued);
      for (const { change } of queued) {
        const ms = Math.floor(nowMs);
        const retimestampedChange = {
          ...change,
          ...(change.updatedAt.ms > nowMs + clockSkewMaxMs && { updatedAt: { ms, count: 0, region: this.region } }),
          ...(change.lifetime && { lifetime: resetLifetime(change.lifetime, ms) }),
        };
        this.history.timeline.redate(change, retimestampedChange);
        const record = this.records.file(change.file.path);
        const versions = record?.versions.map((version) =>
          changeIdOf(version) === changeIdOf(change) ? retimestampedChange : version,
        ) ?? [retimestampedChange];
        this.#storeVersions(record, sortNewestFirst(versions), record?.disk);
        this.records.queue.add(retimestampedChange, this.#clock.now());
      }
    });
  }

  /** Removes newly created files from the send queue if they were never sent. Returns whether any were removed. */
  withdrawUnsent(queued: readonly QueuedChange[]): Promise<boolean> {
    return this.tables.write(() => {
      // After data loss on the server, keep the queue intact. It then also holds previously synced files that must be
      // resent, and they cannot be distinguished from new files.
      if (this.records.metadata(serverDataLostAtKey) !== undefined) return false;
      const unsentChanges = queued.filter(({ change }) => {
        const versions = this.records.file(change.file.path)?.versions ?? [];
        // An edit replaces the queued creation, so a file that was saved twice is queued as an update.
        const isNew = change.type === 'CREATE' || change.lifetime?.firstUnsent?.predecessors.length === 0;
        return isNew && Object.keys(change.clock).length === 1 && versions.length === 1;
      });
      this.records.queue.remove(unsentChanges);
      for (const { change } of unsentChanges) this.records.remove(change.file.path);
      return unsentChanges.length > 0;
    });
  }

  /** Records that the server has stored these changes at this sequence. */
  markSent(queued: readonly Pick<QueuedChange, 'rowId'>[], sequence: number): Promise<void> {
    return this.tables.write(() => {
      this.records.queue.remove(queued);
      const { position } = this;
      // If the sent message is next in the stream, advance the read position past it to avoid reading it back.
      if (position !== undefined && sequence === position.sequence + 1)
        this.records.setMetadata('position', { ...position, sequence });
    });
  }

  /** Requeues all versions authored here, after the server has lost them. */
  async requeueOwnVersions(): Promise<void> {
    await this.tables.write(() => this.records.setMetadata(serverDataLostAtKey, this.#clock.now()));
    for (const files of paginate((after, limit) => this.records.filesBelow('', after, limit)))
      await this.tables.write(() => {
        for (const { versions } of files)
          for (const version of versions) if (version.region === this.region) this.#requeue(version);
      });
  }

  /** Queues versions for republishing under this replica's name. */
  async queueForRepublishing(shouldRepublish: (version: ChangeEvent) => boolean): Promise<void> {
    for (const files of paginate((after, limit) => this.records.filesBelow('', after, limit)))
      await this.tables.write(() => {
        for (const version of files.flatMap(({ versions }) => versions))
          if (shouldRepublish(version))
            this.#requeue(version.region === this.region ? version : reattributeTo(version, this.region));
      });
  }

  #requeue(version: ChangeEvent): void {
    const isQueued = this.records.queue
      .listForPath(version.file.path)
      .some(({ change }) => changeIdOf(change) === changeIdOf(version));
    if (!isQueued) this.records.queue.add(version, this.#clock.now());
  }

  // ── Pending writes

  /** Records that these versions have been written. The disk may store their timestamps with less precision. */
  async markWritten(writes: readonly WrittenVersion[]): Promise<void> {
    if (writes.length === 0) return;
    const paths = writes.map(({ version }) => version.file.path);
    const markAll = (): void => {
      for (const { version, scannedFile } of writes) this.#markWritten(version, scannedFile);
    };
    await this.tables.write(() => this.records.withPrefetchedFiles(paths, markAll));
  }

  #markWritten(version: ChangeEvent, scannedFile: ScannedFile): void {
    const { path } = version.file;
    const record = this.records.file(path);
    if (record === undefined) return;
    this.records.rejections.clear(path);
    // A concurrent version that arrived during the write may have narrowed the readers.
    const isCurrent =
      compareTimes(record.versions[0].updatedAt, version.updatedAt) === 0 &&
      desiredFileOf(record.versions).readers === version.file.readers;
    const writeState = isCurrent ? 'done' : 'due';
    this.records.put({ ...record, disk: toDiskRecord(scannedFile, version.clock), writeState });
  }

  /** Marks files that are missing from the disk but were not deleted, so that they are downloaded again. */
  markMissing(paths: Iterable<string>): Promise<void> {
    return this.tables.write(() => {
      for (const path of paths) {
        const record = this.records.file(path);
        if (record === undefined) continue;
        const writeState = record.versions[0].file.kind === 'deleted' ? 'done' : 'due';
        this.records.put({ ...record, disk: undefined, writeState });
      }
    });
  }

  /** Updates the ignored flag of files on disk. */
  setIgnored(paths: Iterable<string>, isIgnored: boolean): Promise<void> {
    return this.tables.write(() => {
      for (const path of paths) {
        const record = this.records.file(path);
        if (record?.disk !== undefined) this.records.put({ ...record, disk: { ...record.disk, isIgnored } });
      }
    });
  }

  /**
   * Preserves a non-empty directory that another replica deleted or replaced with a file. The replacing file is
   * renamed. Every replica resolves this in the same way. Returns false if there was nothing to preserve.
   */
  keepDirectory(path: string): Promise<boolean> {
    return this.tables.write(() => {
      const winner = this.records.file(path)?.versions[0];
      if (winner === undefined || winner.file.kind === 'folder' || !this.records.hasLiveFilesBelow(path)) return false;
      if (winner.file.kind !== 'deleted')
        this.overrideVersions({ ...winner.file, path: forkCopyPath(path, winner.region) });
      this.overrideVersions(limitReaders(contentlessMetadata(path, 'folder'), this.lastReadersOf(path, 'folder')));
      return true;
    });
  }

  // ── Conflicts ─────────────────────────────────────────────────────────────

  /** Marks a conflict as resolved in favour of the first version. */
  markResolved(record: FileRecord, versions: Versions): void {
    const writeState = isOnDisk(desiredFileOf(versions), record.disk) ? 'done' : 'due';
    const conflict = losingVersions(versions).length === 0 ? 'none' : 'decided';
    this.records.put({ ...record, versions, conflict, writeState });
  }

  /** Returns a path for a copy that does not overwrite a different version from an earlier conflict. */
  findUnusedPath(path: string, { file }: ChangeEvent): string {
    const existingFile = this.records.file(path)?.versions[0].file;
    if (existingFile === undefined || existingFile.kind === 'deleted' || isSameContent(existingFile, file)) return path;
    return withSuffix(path, `-${hashOf(utf8(file.hash)).slice(0, disambiguationChars)}`);
  }

  /** Resolves a conflict by giving every version its own name on all replicas. */
  resolveByForking(record: FileRecord): void {
    const changes = createForkChanges(record.versions, this.region, (path, version) =>
      this.findUnusedPath(path, version),
    );
    if (changes.length === 0) this.markResolved(record, record.versions);
    for (const change of changes) this.#applyIdempotent(change);
  }

  /** Resolves a conflict in favour of `winner`. It may be resolved again if more versions arrive. */
  resolveWithWinner(record: FileRecord, winner: ChangeEvent): void {
    const { path, versions } = record;
    this.createConflictCopies(versions, winner);
    const needsUserAttention =
      !losingVersions(versions).every((version) => isSafeToDiscard(version.file, winner.file)) || !isGitInternal(path);
    const isConflict = conflictingVersionsOf(versions).length > 1;
    const change = createResolutionChange(versions, this.region, withMergedPermissions(versions, winner));
    // Without a real conflict, the resolution only merges permissions. It is marked as metadata-only, so that it loses
    // to any edit that the user has saved in the meantime.
    if (!isConflict) this.#applyIdempotent(withContentClock(winner, change));
    else if (winner === versions[0] && needsUserAttention) this.markResolved(record, versions);
    else this.#applyIdempotent(change);
  }

  /**
   * Creates a conflict copy of every other version. The copies have the same names on all replicas and remain until a
   * user deletes them.
   */
  createConflictCopies(versions: Versions, winner: ChangeEvent): void {
    for (const version of conflictingVersionsOf(versions))
      if (
        version !== winner &&
        !isSameContent(version.file, winner.file) &&
        !isSafeToDiscard(version.file, winner.file)
      )
        this.#createConflictCopy(version);
  }

  /** Deletes the conflict copy of a version that has now become the winner. */
  deleteConflictCopy(version: ChangeEvent): void {
    const conflictPath = this.conflictCopyPathOf(version);
    const existingFile = this.records.file(conflictPath)?.versions[0].file;
    if (existingFile !== undefined && isSameContent(existingFile, version.file))
      this.overrideVersions(contentlessMetadata(conflictPath, 'deleted'));
  }

  /** Undoes `deleteConflictCopy`. An ordinary copy would lose to that deletion if it had the same name. */
  #recreateConflictCopy(version: ChangeEvent): void {
    const path = this.findUnusedPath(conflictCopyPath(version.file.path, version), version);
    this.overrideVersions({ ...version.file, path });
  }

  /** Returns the path of a losing version's conflict copy. */
  conflictCopyPathOf(version: ChangeEvent): string {
    const existingPath = this.#findEarlierCopy(version);
    if (existingPath !== undefined) return existingPath;
    const { hash, path } = version.file;
    const defaultPath = conflictCopyPath(path, version);
    const isDefaultPathFree = this.findUnusedPath(defaultPath, version) === defaultPath;
    return isDefaultPathFree
      ? defaultPath
      : conflictCopyPath(path, version, `-${hashOf(utf8(hash)).slice(0, disambiguationChars)}`);
  }

  /**
   * Finds the path at which a version has already been copied, even if a user has since edited or deleted the copy. A
   * republished version names another replica than its copy does, but its author is still in its vector clock.
   */
  #findEarlierCopy(version: ChangeEvent): string | undefined {
    const { clock, file } = version;
    return [version.region, ...Object.keys(clock)]
      .map((region) => conflictCopyPath(file.path, { ...version, region }))
      .find((path) => descendsFromCopy(this.records.file(path)?.versions ?? [], copyKeyOf(path, file)));
  }

  /** Whether the conflict copy of a losing version still exists. */
  hasConflictCopy(version: ChangeEvent): boolean {
    const kind = this.records.file(this.conflictCopyPathOf(version))?.versions[0].file.kind;
    return kind === 'file' || kind === 'link';
  }

  /** Saves a losing version under a name of its own, unless it has no useful content or there are too many copies. */
  #createConflictCopy(version: ChangeEvent): void {
    const { file } = version;
    const { path } = file;
    const hasContent = file.kind === 'link' || (file.kind === 'file' && file.size > 0);
    if (!hasContent || path.endsWith(sharedMemorySuffix)) return;
    const conflictPath = this.conflictCopyPathOf(version);
    if (this.records.countConflictCopies(conflictPath) >= conflictCopiesMax) return;
    this.#applyCopy(version, conflictPath);
    // If this is a SQLite journal, copy its database too. The journal holds the latest writes but is useless without
    // the database.
    const databaseVersions = journalSuffixPattern.test(conflictPath)
      ? this.records.file(path.replace(journalSuffixPattern, ''))?.versions
      : undefined;
    const databaseVersion = databaseVersions?.find(({ region }) => region === version.region) ?? databaseVersions?.[0];
    const databaseCopy = conflictPath.replace(journalSuffixPattern, '');
    if (databaseVersion?.file.kind === 'file') this.#applyCopy(databaseVersion, databaseCopy);
  }

  #applyCopy(version: ChangeEvent, copyPath: string): void {
    const file = withCommonReaders(version.file, this.records.file(version.file.path)?.versions);
    this.#applyIdempotent(
      createConflictCopyChange({ ...version, file }, this.region, copyPath, copyKeyOf(copyPath, file)),
    );
  }

  /** Applies a change idempotently, because other replicas may have made the same one. */
  #applyIdempotent(change: ChangeEvent): void {
    const record = this.records.file(change.file.path);
    if (addVersion(record?.versions, change) !== record?.versions) this.#storeAndEnqueue(record, change, record?.disk);
  }
}

/**
 * Validates a received change.
 * @throws ReplicationError if it is invalid
 */
export const validateReceivedChange = (
  wireChange: unknown,
  { region, storedMs }: Omit<ReceivedChanges, 'changes'>,
): ChangeEvent => {
  const change = parseChange(wireChange);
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
export const serverDataLostAtKey = 'serverLostAt';

/** Identifies a conflict copy, so that all replicas create the same version of it. */
const copyKeyOf = (copyPath: string, { hash }: FileMetadata): string => `${copyPath} ${hash}`;

/** Number of hash characters that disambiguate two copies with the same name. */
const disambiguationChars = 6;
/**
 * Maximum conflict copies per file. Applications that constantly write the same file on two machines would otherwise
 * fill the folder.
 */
const conflictCopiesMax = 20;
/** Matches the suffix of a SQLite write-ahead log or rollback journal. */
const journalSuffixPattern = /-(?:wal|journal)$/;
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
): Replica => new Replica(region, openTables(replicaDatabaseName, replicaMigrations), clock, hasDisk);
