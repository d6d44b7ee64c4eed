/**
 * Decides whether one version of a synced file replaces another or conflicts with it, and builds the changes that
 * resolve a conflict. A `region` is the name of a replica.
 *
 * Each path is a multi-value register (a CRDT), holding every version that no other version replaces. Usually there is
 * one, and several are a conflict. Neither the set nor its winner depends on the order of arrival, so all replicas
 * converge.
 *
 * A losing version becomes a conflict copy next to the winner, where users will see it. Every replica creates the same
 * copy, with a clock derived from its content, so a late replica cannot resurrect a copy that was deleted. The copy
 * keeps its extension so that applications can open it. No copies are made of git (gitFiles.ts) or SQLite scratch
 * files. Trade-off: applications that read every file in a directory also read the copies.
 *
 * A deletion never beats a concurrent edit. Timestamps would decide wrongly when a clock is behind, and an unwanted
 * file is easy to delete again. All replicas restore the file with the same change, so a second deletion is final. For
 * the same reason an emptied file loses to a non-empty one, and a change of mtime or permissions loses to an edit.
 */

import { utf8 } from '../../protocol/bytes.ts';
import {
  type ChangeEvent,
  changeIdOf,
  contentlessMetadata,
  type FileMetadata,
  isSameContent,
  isSameFile,
} from './change.ts';
import { compareClocks, compareTimes, counterOf, dominatesOrEquals, mergeClocks, type VectorClock } from './clocks.ts';
import { hashOf } from './content.ts';
import { repositoryOf, withSuffix } from './paths.ts';
import { limitReaders } from './readers.ts';

/** The concurrent versions of a path, newest first. */
export type Versions = readonly [ChangeEvent, ...ChangeEvent[]];

/** Whether `successor` causally follows and replaces `predecessor`. It does not replace the versions in `spares`. */
export const supersedes = (successor: ChangeEvent, predecessor: ChangeEvent): boolean =>
  dominatesOrEquals(successor.clock, predecessor.clock) &&
  compareTimes(successor.updatedAt, predecessor.updatedAt) > 0 &&
  successor.spares?.includes(changeIdOf(predecessor)) !== true;

const isSameVersion = (left: ChangeEvent, right: ChangeEvent): boolean =>
  compareTimes(left.updatedAt, right.updatedAt) === 0 && compareClocks(left.clock, right.clock) === 'equal';

/** Adds a version to the set. Returns `versions` itself if the version is already known or superseded. */
export const addVersion = (versions: Versions | undefined, newVersion: ChangeEvent): Versions => {
  if (versions === undefined) return [newVersion];
  if (versions.some((version) => isSameVersion(version, newVersion) || supersedes(version, newVersion)))
    return versions;
  const concurrentVersions = versions.filter((version) => !supersedes(newVersion, version));
  return sortNewestFirst([...concurrentVersions, newVersion]);
};

export const sortNewestFirst = (versions: readonly ChangeEvent[]): Versions =>
  versions.toSorted((a, b) => compareTimes(b.updatedAt, a.updatedAt)) as unknown as Versions;

/** Returns the losing versions that differ from the winner. */
export const losingVersions = ([winner, ...olderVersions]: Versions): readonly ChangeEvent[] =>
  olderVersions.filter((version) => !isSameFile(version.file, winner.file));

/** Records that `change` has the same content as `source`, so that a concurrent edit of that content wins over it. */
export const withContentClock = (source: ChangeEvent, change: ChangeEvent): ChangeEvent => ({
  ...change,
  contentClock: source.contentClock ?? source.clock,
});

/** Sets `contentClock` on a change that affects only the mtime or permissions, so that it loses to concurrent edits. */
export const markIfMetadataOnly = (change: ChangeEvent, knownVersions: readonly ChangeEvent[]): ChangeEvent => {
  const source =
    change.type === 'METADATA' ? knownVersions.find(({ file }) => isSameContent(file, change.file)) : undefined;
  return source === undefined ? change : withContentClock(source, change);
};

/** Whether this is a metadata-only change whose content has been edited concurrently. */
const isSupersededByEdit = ({ contentClock, file }: ChangeEvent, versions: Versions): boolean =>
  contentClock !== undefined &&
  file.kind === 'file' &&
  versions.some(
    (version) =>
      version.file.kind === 'file' &&
      !isSameContent(version.file, file) &&
      dominatesOrEquals(version.clock, contentClock),
  );

/** Returns the versions that actually conflict, excluding metadata-only changes to outdated content. */
export const conflictingVersionsOf = (versions: Versions): readonly ChangeEvent[] =>
  versions.filter((version) => !isSupersededByEdit(version, versions));

/** Returns the winning file, which is executable if either the edit or a concurrent metadata-only change says so. */
export const withMergedPermissions = (versions: Versions, { file }: ChangeEvent): FileMetadata => ({
  ...file,
  isExecutable:
    file.isExecutable || versions.some((version) => version.file.isExecutable && isSupersededByEdit(version, versions)),
});

/** Limits a file to the readers that all concurrent versions of its kind allow. */
export const withCommonReaders = (file: FileMetadata, versions: readonly ChangeEvent[] = []): FileMetadata =>
  limitReaders(
    file,
    ...versions.map((version) => (version.file.kind === file.kind ? version.file.readers : undefined)),
  );

/** Returns what the disk should hold: the winner, with the readers that all versions allow. */
export const desiredFileOf = (versions: Versions): FileMetadata => withCommonReaders(versions[0].file, versions);

// ── Conflict copies

/** Separates the file name from the replica name in a conflict copy. */
const conflictInfix = '.conflict-';

/** Returns the path of a replica's copy under the `fork` strategy. */
export const forkCopyPath = (path: string, region: string): string => withSuffix(path, `${conflictInfix}${region}`);

/**
 * Matches a file extension, including one such as `.db-wal`. The journal suffix of a SQLite database without an
 * extension counts too, because SQLite finds a journal by appending that suffix to the database's name.
 */
const extensionPattern = /(?<=[^/])(?:\.[\w-]{1,16}|-wal|-journal)$/;

/**
 * Returns the path of a losing version's conflict copy, such as `report.conflict-eu-20261222-045501.txt`. The time is
 * the version's timestamp in UTC, so all replicas choose the same name. For a git branch, the copy is a branch with
 * that name.
 */
export const conflictCopyPath = (path: string, { region, updatedAt }: ChangeEvent, suffix = ''): string => {
  const original = originalPathOf(path);
  const extension = repositoryOf(path) === undefined ? (extensionPattern.exec(original)?.[0] ?? '') : '';
  const [day = '', time = ''] = new Date(updatedAt.ms)
    .toISOString()
    .replace(/[-:]|\.\d+Z/g, '')
    .split('T');
  const name = original.slice(0, original.length - extension.length);
  return withSuffix(name, `${conflictInfix}${region}-${day}-${time}${suffix}${extension}`);
};

const conflictCopyPattern = /\.conflict-[a-z\d-]+-\d{8}-\d{6}(?:-[\da-f]{6})?(\.[\w-]{1,16}|-wal|-journal)?$/;

/** Returns the original path of a conflict copy, or the path itself if it is not one. */
export const originalPathOf = (path: string): string => {
  if (conflictCopyPattern.test(path)) return path.replace(conflictCopyPattern, '$1');
  const infixIndex = path.indexOf(conflictInfix, path.lastIndexOf('/') + 1);
  return infixIndex < 0 ? path : path.slice(0, infixIndex);
};

/** Chooses the path of a conflict copy, avoiding paths that already hold a different version. */
type ChooseCopyPath = (path: string, version: ChangeEvent) => string;

/**
 * Returns the changes that resolve a conflict with the `fork` strategy, which saves each version as a separate file
 * such as `report.txt.conflict-eu`. Each replica publishes copies of the versions that it knows, so all replicas
 * converge on the union. If the conflicting file is itself a conflict copy, only the losing versions are renamed.
 */
export const createForkChanges = (
  versions: Versions,
  region: string,
  choosePath: ChooseCopyPath = (path) => path,
): readonly ChangeEvent[] => {
  const [winner] = versions;
  const { path } = winner.file;
  const liveVersions = versions.filter(({ file }) => file.kind !== 'deleted');
  // In a conflict between a file and a deletion, the file keeps its path only if it is the later version.
  if (losingVersions(versions).every(({ file }) => file.kind === 'deleted')) return [];
  const isCopy = originalPathOf(path) !== path;
  const versionsToCopy = isCopy ? losingVersions(versions).filter(({ file }) => file.kind !== 'deleted') : liveVersions;
  const copies = versionsToCopy.map((version) => {
    const forkPath = forkCopyPath(originalPathOf(path), version.region);
    const file = withCommonReaders(version.file, versions);
    return createConflictCopyChange({ ...version, file }, region, choosePath(forkPath, version));
  });
  const fileAtOriginalPath = isCopy ? winner.file : contentlessMetadata(path, 'deleted', winner.file.modifiedMs);
  return [...copies, createResolutionChange(versions, region, fileAtOriginalPath)];
};

/** Whether a change is a conflict copy or a resolution that a replica made by itself, without an edit of its own. */
export const isAutomatic = ({ clock, region }: ChangeEvent): boolean => counterOf(clock, region) === 0;

/** Ensures that the clock has an entry for the sender, as every change requires. A missing entry is added as 0. */
const ensureSenderInClock = (region: string, clock: VectorClock): VectorClock => ({
  ...clock,
  [region]: counterOf(clock, region),
});

/**
 * Attributes a version to another replica so that it can be republished. The result does not conflict with the
 * original.
 */
export const reattributeTo = (version: ChangeEvent, region: string): ChangeEvent => ({
  ...version,
  region,
  clock: ensureSenderInClock(region, version.clock),
  updatedAt: { ...version.updatedAt, region },
});

const copyIdChars = 24;
const copyClockKey = (uniqueKey: string): string => `copy-${hashOf(utf8(uniqueKey)).slice(0, copyIdChars)}`;

/** Whether these versions are the conflict copy that was created with `uniqueKey`, or later changes to that copy. */
export const descendsFromCopy = (versions: readonly ChangeEvent[], uniqueKey: string): boolean =>
  versions.some(({ clock }) => counterOf(clock, copyClockKey(uniqueKey)) > 0);

/**
 * Returns the change that creates a conflict copy. Its vector clock is derived from `uniqueKey`, so all replicas create
 * the same version, and a later edit or deletion of the copy supersedes that version everywhere.
 */
export const createConflictCopyChange = (
  version: ChangeEvent,
  region: string,
  path: string,
  uniqueKey = `${changeIdOf(version)} ${version.file.path}`,
): ChangeEvent => ({
  type: 'CREATE',
  region,
  clock: ensureSenderInClock(region, { [copyClockKey(uniqueKey)]: 1 }),
  updatedAt: { ...version.updatedAt, region },
  file: { ...version.file, path },
});

/**
 * Creates a change that replaces all versions of a path with this file. Every replica produces an equivalent change, so
 * a later edit or deletion replaces them all.
 */
export const createResolutionChange = (versions: Versions, region: string, file: ChangeEvent['file']): ChangeEvent => {
  const { ms, count } = versions[0].updatedAt;
  return {
    // Use the type UPDATE even for a deletion. A DELETE has a higher send priority, so other replicas would lose the
    // file before they receive its conflict copies.
    type: 'UPDATE',
    region,
    clock: ensureSenderInClock(region, versions.map((version) => version.clock).reduce(mergeClocks)),
    updatedAt: { ms, count: count + 1, region },
    file: withCommonReaders(file, versions),
  };
};
