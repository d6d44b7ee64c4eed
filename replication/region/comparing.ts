/** What the disk holds, beside the versions that the region knows: what is a change, of what kind, and made from which version. */
import { type ChangeEvent, type FileMetadata, idOf, isSameContent } from '../messages/change.ts';
import { merge, type VectorClock } from '../messages/clocks.ts';
import { repositoryOf } from '../messages/paths.ts';
import { losersOf, type Versions } from '../messages/versions.ts';
import type { DiskRecord, FileRecord } from './records.ts';

/** What a look at the disk found under a path. */
export interface FoundFile {
  readonly file: FileMetadata;
  /** Changes when somebody touches the file. */
  readonly stamp: string;
  /** It was in a folder in whose place a file stands. */
  readonly isInTheWay?: boolean;
}

export const diskRecordOf = ({ file, stamp }: FoundFile, clock: VectorClock): DiskRecord | undefined => {
  const { hash, isExecutable, isPrivate, kind, modifiedMs, size } = file;
  if (kind === 'deleted') return undefined;
  const disk: DiskRecord = { kind, size, hash, modifiedMs, isExecutable, stamp, clock };
  return isPrivate === true ? { ...disk, isPrivate } : disk;
};

/**
 * When a change was made. The file tells it, as its region may notice days later. A deletion leaves no time, and counts as just
 * later than what it deletes: so what somebody else has made of that file meanwhile stays.
 */
export const timeOf = ({ kind, modifiedMs }: FileMetadata, type: ChangeEvent['type'], nowMs: number): number => {
  if (kind === 'deleted') return 0;
  // A photo may be older than 1970.
  return kind === 'file' && type !== 'METADATA' ? Math.max(0, Math.min(modifiedMs, nowMs)) : nowMs;
};

export const isOnDisk = (file: FileMetadata, disk: DiskRecord | undefined): boolean => {
  if (file.kind === 'deleted' || disk === undefined) return file.kind === 'deleted' && disk === undefined;
  if (!isSameContent(file, disk) || disk.isExecutable !== file.isExecutable) return false;
  if ((file.isPrivate ?? disk.isPrivate ?? false) !== (disk.isPrivate ?? false)) return false;
  return file.kind !== 'file' || Math.floor(disk.modifiedMs) === Math.floor(file.modifiedMs);
};

/**
 * What the author of a local change has seen: the version on the disk, and those that give the same file. Whoever goes on from
 * the winner of a conflict that was decided ends it.
 */
export const baseOf = ({ conflict, disk, versions, writing }: FileRecord): VectorClock => {
  const [winner] = versions;
  if (disk === undefined) return winner.file.kind === 'deleted' ? winner.clock : {};
  const isEnding = conflict === 'decided' && writing === 'done';
  const seen = versions.filter((one) => isEnding || isOnDisk(one.file, disk));
  return seen.reduce((clock, one) => merge(clock, one.clock), disk.clock);
};

/** Some disks know no permissions, and then people have not changed them. */
export const withPermissions = ({ isPrivate, ...file }: FileMetadata, known: FileRecord | undefined): FileMetadata => {
  const before = known?.versions[0].file;
  const disk = before?.kind === file.kind ? known?.disk : undefined;
  const isAsBefore = (isPrivate ?? false) === (disk?.isPrivate ?? false);
  const readers = isAsBefore ? before?.isPrivate : isPrivate;
  const isExecutable = file.isExecutable === disk?.isExecutable ? before?.isExecutable : file.isExecutable;
  return {
    ...file,
    isExecutable: isExecutable ?? file.isExecutable,
    ...(readers === undefined ? {} : { isPrivate: readers }),
  };
};

/**
 * What is on the disk and no change: the version that stood there, perhaps touched while a newer one waits, or the winner,
 * for example because the process died before it could note that.
 */
export const adopt = (known: FileRecord, found: FoundFile): FileRecord | undefined => {
  const { disk: before, versions, writing } = known;
  const [winner] = versions;
  const { file } = found;
  const isWinner = isSameContent(file, winner.file);
  if (before !== undefined && isSameContent(file, before) && !(isWinner && writing !== 'done')) {
    const isTouched = !isOnDisk({ ...file, isPrivate: file.isPrivate ?? false }, before);
    return isTouched && writing === 'done' ? undefined : { ...known, disk: diskRecordOf(found, before.clock) };
  }
  if (!isWinner) return undefined;
  const disk = diskRecordOf(found, winner.clock);
  return { ...known, disk, writing: isOnDisk(winner.file, disk) ? 'done' : 'due' };
};

/**
 * After a conflict, the program of whoever has lost may still have the old text open, and save it over the one that stands: then
 * that one has lost, and nobody has read it.
 */
export const isOverwritten = (
  { conflict, path, versions: [winner, ...others] }: FileRecord,
  change: ChangeEvent,
): boolean =>
  conflict === 'decided' &&
  change.type === 'UPDATE' &&
  repositoryOf(path) === undefined &&
  winner.region !== change.region &&
  others.some(({ region }) => region === change.region);

export const typeOf = (file: FileMetadata, known: FileRecord | undefined): ChangeEvent['type'] => {
  if (file.kind === 'deleted') return 'DELETE';
  if (known?.disk === undefined) return 'CREATE';
  return file.hash === known.disk.hash && file.kind === known.disk.kind ? 'METADATA' : 'UPDATE';
};

/** A conflict is new when a version has lost that had not lost before. */
export const conflictOf = (known: FileRecord | undefined, versions: Versions): FileRecord['conflict'] => {
  const losers = losersOf(versions);
  if (losers.length === 0) return 'none';
  const before = new Set(known === undefined ? [] : losersOf(known.versions).map(idOf));
  return known?.conflict === 'undecided' || losers.some((one) => !before.has(idOf(one))) ? 'undecided' : 'decided';
};
