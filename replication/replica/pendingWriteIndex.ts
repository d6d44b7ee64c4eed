/**
 * Tells the writer of a synced folder which received changes must wait for others that are not on disk yet. A git ref
 * waits for its objects, and a deletion waits for the files that may replace the deleted one. A `region` is the name of
 * the replica that made a change.
 */
import { type ChangeEvent, detectedAtMs } from '../messages/change.ts';
import { gitWriteOrder, isGitObject, isWithin, repositoryOf } from '../messages/paths.ts';
import { originalPathOf } from '../messages/versions.ts';
import type { Disk } from './disk.ts';
import { replacementWindowMs } from './outgoingQueue.ts';
import { noLimit, paginate } from './pagination.ts';
import type { FileRecord, ReplicaRecords } from './records.ts';
import type { Rejection } from './rejections.ts';

/**
 * Error codes that mean a permanent failure on this disk. Any other failure, such as a lost connection, is transient.
 */
const permanentErrorPattern = /^(PATH_INVALID|UNREADABLE|E(ACCES|PERM|ROFS|NAMETOOLONG|INVAL|ILSEQ|NOTSUP|LOOP|FBIG))$/;

/** The highest `gitWriteOrder`, that of `HEAD`. No file waits for it, so it also stands for "nothing is pending". */
const lastGitWriteOrder = 2;

/** An index of the pending writes, used to hold back changes that depend on them. */
export class PendingWriteIndex {
  /** The lowest pending `gitWriteOrder` of each repository. */
  readonly #minGitOrderByRepository = new Map<string, number>();
  /** Paths whose conflict copies are still pending. */
  readonly #pathsWithPendingCopies = new Set<string>();
  /** The one-minute time buckets that contain pending writes, as keys made of the author and the detection minute. */
  readonly #pendingTimeBuckets = new Set<string>();
  /** For each replica, the time at which it detected the newest git ref that is still pending. */
  readonly #newestRefTimes = new Map<string, number>();
  /** Directories that are to be replaced by files. */
  readonly #replacedDirectories: string[] = [];

  constructor(records: ReplicaRecords, disk: Pick<Disk, 'findCollision'>) {
    // A failed git object always counts as pending, so that refs are never written before their objects.
    const isPermanentFailure = ({ code, path }: Rejection): boolean =>
      permanentErrorPattern.test(code) && !isGitObject(path);
    const failedPaths = new Set(
      records.rejections.list(noLimit).flatMap((rejection) => (isPermanentFailure(rejection) ? [rejection.path] : [])),
    );
    // A write that collides with another letter case may need a deletion to happen first, so it must not delay any.
    const isWritable = (path: string): boolean => !failedPaths.has(path) && disk.findCollision(path) === undefined;
    for (const pendingRecords of paginate((after, limit) => records.pendingWrites(after, limit, 'files')))
      for (const record of pendingRecords) if (isWritable(record.path)) this.#add(record);
  }

  #add({ disk, path, versions: [winner] }: FileRecord): void {
    const repository = repositoryOf(path);
    if (repository !== undefined)
      this.#minGitOrderByRepository.set(
        repository,
        Math.min(gitWriteOrder(path), this.#minGitOrderByRepository.get(repository) ?? lastGitWriteOrder),
      );
    this.#pathsWithPendingCopies.add(originalPathOf(path));
    // A file that replaces a directory waits for the directory's contents to be deleted. Track it separately, because
    // making those deletions wait for the file would cause a deadlock.
    if (disk?.kind === 'folder' && winner.file.kind !== 'folder') this.#replacedDirectories.push(path);
    else this.#pendingTimeBuckets.add(timeBucketKey(winner, 0));
    if (repository !== undefined && !isGitObject(path))
      this.#newestRefTimes.set(
        winner.region,
        Math.max(detectedAtMs(winner), this.#newestRefTimes.get(winner.region) ?? 0),
      );
  }

  /** Whether this git file must wait for pending files that it may point to, as a ref waits for objects. */
  hasPendingDependency(path: string): boolean {
    return (this.#minGitOrderByRepository.get(repositoryOf(path) ?? '') ?? lastGitWriteOrder) < gitWriteOrder(path);
  }

  /** Whether a deletion must wait because a file that may replace the deleted one has not been written yet. */
  hasPendingReplacement({ path, versions: [winner] }: FileRecord): boolean {
    const repository = repositoryOf(path);
    if (repository !== undefined && this.#replacedDirectories.some((folder) => isWithin(path, folder)))
      return this.hasPendingDependency(path);
    if (this.#pathsWithPendingCopies.has(path) || this.#minGitOrderByRepository.has(repository ?? '')) return true;
    if ((this.#newestRefTimes.get(winner.region) ?? 0) > detectedAtMs(winner)) return true;
    return (
      this.#pendingTimeBuckets.has(timeBucketKey(winner, 0)) || this.#pendingTimeBuckets.has(timeBucketKey(winner, 1))
    );
  }
}

const timeBucketKey = (change: ChangeEvent, bucketsBack: number): string =>
  `${change.region} ${Math.floor(detectedAtMs(change) / replacementWindowMs) - bucketsBack}`;
