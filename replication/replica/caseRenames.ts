/**
 * Orders the writes of a remote rename that changes only the letter case, such as `Docs` to `docs`.
 *
 * A rename arrives as a creation and a deletion. The creation normally comes first, but a case-insensitive disk must
 * delete the old name first. The content is then taken from the archive. If the old directory still holds files that
 * the deletion did not cover, such as `.DS_Store` or new local files, it is renamed with those files in it.
 */
import { isWithin } from '../messages/paths.ts';
import type { FolderContext } from './context.ts';
import { collisionError } from './disk.ts';
import { paginate } from './pagination.ts';
import type { FileRecord } from './records.ts';

interface DirectoryRename {
  readonly oldPath: string;
  readonly newPath: string;
  /** A write that is waiting for the rename. */
  readonly record: FileRecord;
}

/** The renames that one round of writes has found. */
export class CaseRenames {
  readonly #context: Pick<FolderContext, 'disk' | 'replica'>;
  readonly #renamesByOldPath = new Map<string, DirectoryRename>();

  constructor(context: Pick<FolderContext, 'disk' | 'replica'>) {
    this.#context = context;
  }

  /**
   * Whether a write must wait until another letter case of its path is gone.
   * @throws ReplicationError `PATH_INVALID` if the other name is staying
   */
  mustWait(record: FileRecord): boolean {
    const { disk, replica } = this.#context;
    const { path, versions } = record;
    const oldPath = disk.findCollision(path);
    if (oldPath === undefined) return false;
    const oldRecord = replica.records.file(oldPath);
    if (oldRecord?.versions[0].file.kind !== 'deleted') throw collisionError(path, oldPath);
    const newPath = path.split('/').slice(0, oldPath.split('/').length).join('/');
    const needsDirectory = newPath !== path || versions[0].file.kind === 'folder';
    if (needsDirectory && oldRecord.disk?.kind === 'folder')
      this.#renamesByOldPath.set(oldPath, { oldPath, newPath, record });
    else if (oldRecord.writeState !== 'due') throw collisionError(path, oldPath);
    return true;
  }

  /** Whether a path is in a directory that will be renamed. */
  includes(path: string): boolean {
    return [...this.#renamesByOldPath.keys()].some((oldPath) => isWithin(path, oldPath));
  }

  /** Lists the old directories that still exist after their deleted files have been removed. */
  listReady(): readonly DirectoryRename[] {
    return [...this.#renamesByOldPath.values()].filter(
      ({ oldPath }) => this.#context.disk.stat(oldPath)?.kind === 'folder' && !this.#hasFilesToDelete(oldPath),
    );
  }

  #hasFilesToDelete(folder: string): boolean {
    const { records } = this.#context.replica;
    const prefix = `${folder}/`;
    for (const page of paginate((after, limit) => records.pendingWrites(after || prefix, limit, 'deletions')))
      for (const { disk, path } of page) {
        if (!path.startsWith(prefix)) return false;
        if (disk?.kind !== 'folder') return true;
      }
    return false;
  }
}
