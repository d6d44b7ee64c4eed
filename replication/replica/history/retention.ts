/**
 * Decides how long the archive (`.isochron/versions/`) keeps old versions of synced files, and recovers writes to files
 * that were archived while still open.
 *
 * By default, versions are kept for 30 days, within a fraction of the disk. An application that saves constantly could
 * fill that with one file, so versions older than a day are thinned to one per hour, and to one per day when space runs
 * out. Versions younger than a day are evicted only when the disk is full, because most accidental deletions are
 * noticed within a day.
 *
 * A *late write* is a write to a file after it was archived. It is detected by a changed *stamp* (size and mtime), and
 * the file is then moved back into the folder as a conflict copy.
 */

import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import { parentOf } from '../../messages/paths.ts';
import { forkCopyPath, originalPathOf } from '../../messages/versions.ts';
import type { FolderContext, ReplicaContext } from '../context.ts';
import { type Disk, readAndHash } from '../disk.ts';
import { noLimit, paginate } from '../pagination.ts';
import type { Replica } from '../replica.ts';
import { Yielder } from '../yielder.ts';
import type { OldVersion } from './history.ts';
import { dayMs, retentionMsDefault, thinAfterMs } from './policy.ts';

/** Metadata key for the retention period in ms, if the user has set one. */
export const retentionKey = 'keepMs';
export const customRetentionMsOf = ({ records }: Replica): number | undefined =>
  records.metadata(retentionKey) as number | undefined;
export const retentionMsOf = (replica: Replica): number => customRetentionMsOf(replica) ?? retentionMsDefault;

/** Returns the size limit of the archive. There is no limit if the user has set a retention period. */
export const archiveBytesMax = ({ disk, replica }: Pick<ReplicaContext, 'disk' | 'replica'>): number | undefined =>
  customRetentionMsOf(replica) === undefined ? disk?.archive.bytesMax(replica.history.totals().bytes) : undefined;

type ReportProblem = (path: string, reason: string) => void;

/** Recovers archived files that were written to after archiving, and deletes expired versions. */
export const maintainArchive = async (
  world: ActorWorld,
  context: FolderContext,
  report: ReportProblem,
  signal: AbortSignal,
): Promise<void> => {
  const { disk, replica } = context;
  const yielder = new Yielder(world.clock, signal);
  const stampsByName = replica.history.archivedStamps();
  for (const name of disk.archive.names()) {
    await yielder.yieldIfDue();
    await recoverLateWrite(world, context, name, stampsByName.get(name), report, yielder);
    stampsByName.delete(name);
  }
  // Remove the rows that have no file. The file was deleted manually, or the process was killed before it was archived.
  for (const name of stampsByName.keys()) if (disk.archive.stat(name) === undefined) replica.history.remove(name);
  await expireVersions(context, yielder);
};

/** Moves recently archived files back to the folder if an application has written to them since they were archived. */
export const recoverRecentLateWrites = async (
  world: ActorWorld,
  context: FolderContext,
  report: ReportProblem,
  signal: AbortSignal,
): Promise<void> => {
  const yielder = new Yielder(world.clock, signal);
  for (const [name, stamp] of context.replica.history.recentStamps()) {
    await yielder.yieldIfDue();
    await recoverLateWrite(world, context, name, stamp, report, yielder);
  }
};

/** Moves an archived file back into the folder if its content has changed since `stamp` was recorded. */
const recoverLateWrite = async (
  { log }: ActorWorld,
  context: FolderContext,
  name: string,
  stamp: string | undefined,
  report: ReportProblem,
  yielder: Yielder,
): Promise<void> => {
  const { disk } = context;
  if (stamp === disk.archive.stat(name)?.stamp) return;
  const version = await ensureHistoryRow(context, name, yielder);
  if (version === undefined || !(await isArchivedFileModified(disk, name, version, yielder))) return;
  const { path } = version.file;
  const copyPath = unarchiveAsCopy(context, name, path);
  if (copyPath === undefined) report(path, 'an application is still writing to it, but its folder has been deleted');
  else log.warn('late_change', { path, copy: copyPath });
};

/** Adds history rows for archived files that have none. */
export const indexArchive = async (
  context: Pick<FolderContext, 'disk' | 'replica'>,
  yielder: Yielder,
): Promise<void> => {
  for (const name of context.disk.archive.names()) await ensureHistoryRow(context, name, yielder);
};

/**
 * Returns the history row of an archived file, and creates it if necessary. It is missing after a power cut or a full
 * disk, and for files archived by version 0.2, which had no history table.
 */
const ensureHistoryRow = async (
  { disk, replica }: Pick<FolderContext, 'disk' | 'replica'>,
  name: string,
  yielder: Yielder,
): Promise<OldVersion | undefined> => {
  const { history } = replica;
  const existingRow = history.findByName(name);
  if (existingRow !== undefined) return existingRow;
  const parsedName = disk.archive.parseName(name);
  const hash = parsedName.hash ?? (await hashArchivedFile(disk, name, yielder));
  const archivedFile = disk.archive.stat(name);
  // No row is needed if the file has left the archive in the meantime.
  if (archivedFile === undefined || hash === undefined) return undefined;
  const { isExecutable, archivedAtMs, modifiedMs, readers, size, stamp } = archivedFile;
  const recoveredRow: OldVersion = {
    file: { path: parsedName.path ?? name, kind: 'file', size, hash, modifiedMs, isExecutable, readers },
    untilMs: Math.floor(archivedAtMs),
    region: '',
    type: '',
    name,
    stamp: parsedName.stamp ?? stamp,
  };
  // A concurrent task may have created the row in the meantime.
  return history.findByName(name) ?? history.record(recoveredRow);
};

/** Metadata key for the time at which the server last confirmed the local clock, in Unix ms. */
export const clockConfirmedKey = 'clockRightAt';
/**
 * How long the local clock is trusted after the server has confirmed it. This stops a clock that jumps years ahead from
 * expiring old versions.
 */
const clockCheckValidityMs = 30 * dayMs;

/** Deletes expired versions, thins out the rest, and then evicts more if the archive still exceeds its size limit. */
const expireVersions = async (context: FolderContext, yielder: Yielder): Promise<void> => {
  const { disk, replica } = context;
  const { history, records } = replica;
  if (history.nowMs > Number(records.metadata(clockConfirmedKey) ?? history.nowMs) + clockCheckValidityMs) return;
  const neededHashes = hashesInConflict(replica);
  const yesterdayMs = history.nowMs - dayMs;
  history.extendRetention(neededHashes);
  const hasCustomRetention = customRetentionMsOf(replica) !== undefined;
  const expiredVersions = [
    ...history.expireBefore(history.nowMs - retentionMsOf(replica)),
    ...(hasCustomRetention ? [] : history.thinBefore(history.nowMs - thinAfterMs)),
  ];
  for (const { hash, name } of expiredVersions) {
    await yielder.yieldIfDue();
    if (!neededHashes.has(hash)) disk.archive.drop(name);
  }
  const { bytes } = history.totals();
  const excessBytes = bytes - (archiveBytesMax(context) ?? bytes);
  if (excessBytes > 0) evictVersions(context, await evictionCandidates(context, yielder, yesterdayMs), excessBytes);
};

/** Returns the archived files that may be evicted, in reverse eviction order. */
export const evictionCandidates = async (
  context: FolderContext,
  yielder: Yielder,
  beforeMs = Number.POSITIVE_INFINITY,
): Promise<EvictionCandidate[]> => {
  const { disk, replica } = context;
  const files: OldVersion[] = [];
  for (const name of disk.archive.names()) {
    await yielder.yieldIfDue();
    const version = await ensureHistoryRow(context, name, yielder);
    if (version === undefined || version.untilMs >= beforeMs) continue;
    if (disk.archive.stat(name)?.stamp === version.stamp) files.push(version);
  }
  if (files.length === 0) return [];
  const neededHashes = hashesInConflict(replica);
  await addPendingWriteHashes(neededHashes, replica, yielder);
  const candidates = files.filter(({ file }) => !neededHashes.has(file.hash)).sort((a, b) => b.untilMs - a.untilMs);
  const intradayVersions = allButFirstPerDay(candidates, replica.history.nowMs - dayMs);
  return [...candidates.filter((version) => !intradayVersions.has(version)), ...intradayVersions].map(
    ({ file, name = '' }) => ({
      name,
      size: file.size,
    }),
  );
};

/**
 * Returns all but the first version of each file on each day. These are evicted first, so that the state at the start
 * of each day survives longest.
 */
const allButFirstPerDay = (newestFirst: readonly OldVersion[], beforeMs: number): ReadonlySet<OldVersion> => {
  const firstVersionByDay = new Map(newestFirst.map((version) => [dailyGroupKey(version), version]));
  return new Set(
    newestFirst.filter(
      (version) => version.untilMs < beforeMs && firstVersionByDay.get(dailyGroupKey(version)) !== version,
    ),
  );
};
const dailyGroupKey = ({ file, type, untilMs }: OldVersion): string =>
  `${Math.floor(untilMs / dayMs)} ${type} ${file.path}`;

export interface EvictionCandidate {
  readonly name: string;
  readonly size: number;
}

/** Evicts files until this many bytes are freed. Returns false if nothing can be evicted. */
export const evictVersions = ({ disk }: FolderContext, candidates: EvictionCandidate[], bytes: number): boolean => {
  if (candidates.length === 0) return false;
  for (let freedBytes = 0; freedBytes < Math.max(1, bytes); ) {
    const oldest = candidates.pop();
    if (oldest === undefined) break;
    disk.archive.evict(oldest.name);
    freedBytes += oldest.size;
  }
  return true;
};

/**
 * Adds the content hashes of pending writes to `neededHashes`. For a renamed file or a conflict copy, the archive may
 * hold the only copy.
 */
const addPendingWriteHashes = async (
  neededHashes: Set<string>,
  { records }: Replica,
  yielder: Yielder,
): Promise<void> => {
  for (const pendingWrites of paginate((after, limit) => records.pendingWrites(after, limit))) {
    for (const { versions } of pendingWrites) neededHashes.add(versions[0].file.hash);
    await yielder.yieldIfDue();
  }
};

const hashesInConflict = ({ records }: Replica): Set<string> =>
  new Set(records.conflicts(noLimit).flatMap(({ versions }) => versions.map(({ file }) => file.hash)));

/**
 * Whether an archived file was modified. Timestamps alone are unreliable on some file systems, so the hash is checked
 * too.
 */
const isArchivedFileModified = async (
  disk: Disk,
  name: string,
  { file, stamp }: OldVersion,
  yielder: Yielder,
): Promise<boolean> => {
  if (disk.archive.stat(name)?.stamp === stamp) return false;
  const hash = await hashArchivedFile(disk, name, yielder);
  return hash !== undefined && hash !== file.hash;
};

const hashArchivedFile = (disk: Disk, name: string, yielder: Yielder): Promise<string | undefined> =>
  readAndHash(disk.archive.stat(name)?.size ?? 0, (offset, length) => disk.readArchived(name, offset, length), yielder);

/**
 * Moves an archived file back into the folder as a conflict copy. The file is moved rather than copied, so that further
 * writes by the application are detected as normal changes.
 */
const unarchiveAsCopy = (context: FolderContext, name: string, path: string): string | undefined => {
  const { region } = context.replica;
  if (!createParentDirectories(context, path)) return undefined;
  for (let count = 1; ; count++) {
    const copyPath = forkCopyPath(originalPathOf(path), count === 1 ? region : `${region}-${count}`);
    if (context.disk.unarchive(name, copyPath)) return copyPath;
  }
};

/** Returns false if an ancestor of the path is not a directory, or could not be created. */
export const createParentDirectories = (context: Pick<FolderContext, 'disk' | 'replica'>, path: string): boolean => {
  const { disk, replica } = context;
  const parent = parentOf(path);
  if (parent === '') return true;
  const entry = disk.stat(parent);
  if (entry !== undefined) return entry.kind === 'folder';
  return (
    createParentDirectories(context, parent) &&
    disk.makeFolder(parent, replica.lastReadersOf(parent, 'folder')) !== undefined
  );
};
