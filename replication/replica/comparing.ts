/**
 * Compares the disk with the known versions, to determine whether a file has changed, how, and from which base version.
 *
 * A path's `FileRecord` holds its `versions`, winner first, and the state last seen on `disk`. Its `writeState` is
 * `due` while the winner still has to be written, and `done` afterwards. A `region` is the name of a replica.
 */

import { type ChangeEvent, changeIdOf, type FileMetadata, isSameContent, isSameFile } from '../messages/change.ts';
import { mergeClocks, type VectorClock } from '../messages/clocks.ts';
import type { ChangeDate } from '../messages/lifetime.ts';
import { repositoryOf } from '../messages/paths.ts';
import { isNarrower, limitReaders } from '../messages/readers.ts';
import { desiredFileOf, losingVersions, supersedes, type Versions, withCommonReaders } from '../messages/versions.ts';
import { type DiskRecord, type FileRecord, recordedReaders } from './records.ts';

/** What a scan found at a path. */
export interface ScannedFile {
  readonly file: FileMetadata;
  /** A fingerprint of the file's stat data, which changes whenever the file is modified. */
  readonly stamp: string;
  /** See `DiskEntry.isRestricted`. */
  readonly isRestricted?: boolean;
  /** When the change happened. Default: now. */
  readonly date?: ChangeDate;
  /** Set for a deleted file whose directory has been replaced by a file. */
  readonly isParentReplaced?: boolean;
}

export const toDiskRecord = ({ file, stamp }: ScannedFile, clock: VectorClock): DiskRecord | undefined => {
  const { hash, isExecutable, kind, modifiedMs, readers, size } = file;
  if (kind === 'deleted') return undefined;
  const disk: DiskRecord = { kind, size, hash, modifiedMs, isExecutable, stamp, clock };
  if (readers === 'owner') return { ...disk, isPrivate: true };
  return readers === 'group' ? { ...disk, readers } : disk;
};

/**
 * Returns the time of a change. The file's mtime is used, because the scan may run days later. A deletion has no mtime
 * and is dated just after the version that it deletes, so a concurrent edit wins.
 */
export const changeTimeOf = ({ kind, modifiedMs }: FileMetadata, type: ChangeEvent['type'], nowMs: number): number => {
  if (kind === 'deleted') return 0;
  // Clamp the mtime, which can be in the future, or before 1970 (for example on a scanned photo).
  return kind === 'file' && type !== 'METADATA' ? Math.max(0, Math.min(modifiedMs, nowMs)) : nowMs;
};

/** Whether the recorded disk state matches this version in content, permissions and mtime. */
export const isOnDisk = (file: FileMetadata, disk: DiskRecord | undefined): boolean => {
  if (file.kind === 'deleted' || disk === undefined) return file.kind === 'deleted' && disk === undefined;
  if (!isSameContent(file, disk) || disk.isExecutable !== file.isExecutable) return false;
  const readers = recordedReaders(disk);
  if (file.readers === 'notPrivate' ? readers === 'owner' : (file.readers ?? readers) !== readers) return false;
  return file.kind !== 'file' || Math.floor(disk.modifiedMs) === Math.floor(file.modifiedMs);
};

/**
 * Returns the vector clock that a local change builds on: the merged clocks of the version on disk and of all identical
 * versions. If the user edits the winner of a resolved conflict, the clocks of the losing versions are merged in too,
 * so the edit supersedes them and closes the conflict.
 */
export const baseClockOf = ({ conflict, disk, versions, writeState }: FileRecord): VectorClock => {
  const [winner] = versions;
  if (disk === undefined) return winner.file.kind === 'deleted' ? winner.clock : {};
  const closesConflict = conflict === 'decided' && writeState === 'done';
  // A duplicate of the written winner counts even if its mtime differs, or the disk has rounded that time.
  const wasSeen = (file: FileMetadata): boolean =>
    isOnDisk(file, disk) || (writeState === 'done' && isSameFile(file, winner.file));
  const supersededVersions = versions.filter(({ file }) => closesConflict || wasSeen(file));
  return supersededVersions.reduce((clock, version) => mergeClocks(clock, version.clock), disk.clock);
};

/**
 * Keeps a file's replicated permissions unless they were chosen locally. Some file systems cannot store them, and a
 * strict umask must not restrict the other replicas.
 */
export const withPermissions = (scannedFile: ScannedFile, record: FileRecord | undefined): FileMetadata => {
  const { readers = 'everybody', ...file } = scannedFile.file;
  const previousFile = record?.versions[0].file;
  const disk = previousFile?.kind === file.kind ? record?.disk : undefined;
  const isExecutable = file.isExecutable === disk?.isExecutable ? previousFile?.isExecutable : file.isExecutable;
  const changedFile = { ...file, isExecutable: isExecutable ?? file.isExecutable };
  if (readers !== recordedReaders(disk)) return { ...changedFile, readers };
  return limitReaders(withCommonReaders(changedFile, record?.versions), scannedFile.isRestricted ? readers : undefined);
};

/**
 * Returns the updated record if the scanned file matches a known version, or undefined if the file is a new local edit.
 * The known version is either the one last seen on disk, or a remote version that was written just before a crash and
 * never recorded.
 */
export const reconcileIfUnchanged = (record: FileRecord, scannedFile: ScannedFile): FileRecord | undefined => {
  const { disk: diskRecord, versions, writeState } = record;
  const [winner] = versions;
  const { file } = scannedFile;
  const isWinner = isSameContent(file, winner.file);
  const isUnrecordedWrite = isWinner && writeState !== 'done';
  const desiredFile = desiredFileOf(versions);
  const hasRecordedContent = diskRecord !== undefined && isSameContent(file, diskRecord);
  // A restriction is a change even while a write is pending, because that write would otherwise undo it.
  const isNarrowed = [recordedReaders(diskRecord), desiredFile.readers].every((other) =>
    isNarrower(file.readers, other),
  );
  if (hasRecordedContent && isNarrowed) return undefined;
  if (hasRecordedContent && !isUnrecordedWrite) {
    const hasMetadataChanged = !isOnDisk(file, diskRecord);
    return hasMetadataChanged && writeState === 'done'
      ? undefined
      : { ...record, disk: toDiskRecord(scannedFile, diskRecord.clock) };
  }
  if (!isWinner) return undefined;
  const disk = toDiskRecord(scannedFile, winner.clock);
  return { ...record, disk, writeState: isOnDisk(desiredFile, disk) ? 'done' : 'due' };
};

/**
 * Whether the losing replica of a conflict has overwritten the winning version, typically from an editor that still had
 * the old text open. The user never saw the winning version, so it must be preserved.
 */
export const overwritesUnseenWinner = (
  { conflict, path, versions: [winner, ...olderVersions] }: FileRecord,
  change: ChangeEvent,
): boolean =>
  conflict === 'decided' &&
  change.type === 'UPDATE' &&
  change.file.kind !== 'deleted' &&
  repositoryOf(path) === undefined &&
  winner.region !== change.region &&
  olderVersions.some(({ region }) => region === change.region);

/**
 * Whether a local change replaces a version that the user has chosen here, but that has not been written yet. A vector
 * clock cannot show that conflict, because both changes are from the same replica.
 */
export const overwritesUnwrittenChoice = ({ disk, versions: [winner] }: FileRecord, change: ChangeEvent): boolean =>
  disk !== undefined &&
  (winner.file.kind === 'file' || winner.file.kind === 'link') &&
  !isSameContent(winner.file, disk) &&
  !isSameContent(winner.file, change.file) &&
  winner.region === change.region &&
  supersedes(change, winner);

export const changeTypeOf = (file: FileMetadata, record: FileRecord | undefined): ChangeEvent['type'] => {
  if (file.kind === 'deleted') return 'DELETE';
  if (record?.disk === undefined) return 'CREATE';
  return file.hash === record.disk.hash && file.kind === record.disk.kind ? 'METADATA' : 'UPDATE';
};

/** Returns a file's conflict state. A new losing version makes the conflict `undecided` (awaiting resolution). */
export const conflictStateOf = (record: FileRecord | undefined, versions: Versions): FileRecord['conflict'] => {
  const losers = losingVersions(versions);
  if (losers.length === 0) return 'none';
  const previousLoserIds = new Set(record === undefined ? [] : losingVersions(record.versions).map(changeIdOf));
  return record?.conflict === 'undecided' || losers.some((version) => !previousLoserIds.has(changeIdOf(version)))
    ? 'undecided'
    : 'decided';
};
