/** Brings back exactly the files of a mass deletion. A path that exists again is left as it is. */
import type { FileMetadata } from '../../messages/change.ts';
import { ReplicationError } from '../../messages/errors.ts';
import { isWithin } from '../../messages/paths.ts';
import { limitReaders } from '../../messages/readers.ts';
import { DeletionGuard } from '../deletionGuard.ts';
import { beginUndo, findLastVersion, readDeletedPaths } from '../massDeletion.ts';
import { Yielder } from '../yielder.ts';
import type { OperationContext, RestoreContext } from './restoreContext.ts';
import { type RestoreResult, restoreView } from './restoring.ts';
import { type PointInTimeView, previewView, type RestorePreview } from './rewinding.ts';

interface UndoRequest {
  readonly id: string;
  /** Restricts the undo to this file or directory. */
  readonly path: string;
}

const buildView = async (
  { disk, replica }: RestoreContext,
  { id, path: root }: UndoRequest,
  { clock, signal }: OperationContext,
): Promise<PointInTimeView> => {
  const yielder = new Yielder(clock, signal);
  const { held, synced } = readDeletedPaths(replica, id);
  const directories: FileMetadata[] = [];
  const files: FileMetadata[] = [];
  // The held files come last, so that the deletion is still offered if the undo is interrupted.
  for (const paths of [synced, held])
    for (const path of paths) {
      await yielder.yieldIfDue();
      if ((root !== '' && !isWithin(path, root)) || disk.stat(path) !== undefined) continue;
      const file = findLastVersion(replica, path, paths === held);
      if (file !== undefined)
        (file.kind === 'folder' ? directories : files).push(limitReaders(file, replica.lastReadersOf(path, file.kind)));
    }
  directories.sort((a, b) => (a.path < b.path ? -1 : 1));
  return { files: [...directories, ...files], later: [], repositories: [], gaps: [], isPartial: false, isNewer: false };
};

/** @throws ReplicationError `PREVIEW_OUTDATED` */
export const undoDeletion = async (
  context: RestoreContext,
  request: UndoRequest,
  operation: OperationContext,
): Promise<RestoreResult> => {
  // Only a running replica can get a confirmation at the same time.
  const { deletionGuard = new DeletionGuard(false) } = context;
  if (deletionGuard.confirmation !== undefined)
    throw new ReplicationError('PREVIEW_OUTDATED', 'the mass deletion has been confirmed, so nothing was restored');
  deletionGuard.runningUndoCount++;
  try {
    const view = await buildView(context, request, operation);
    await beginUndo(context.replica);
    return await restoreView(context, { path: request.path, deleted: true }, view, operation);
  } finally {
    deletionGuard.runningUndoCount--;
  }
};

/** @throws ReplicationError `PREVIEW_OUTDATED` */
export const previewUndo = async (
  context: RestoreContext,
  request: UndoRequest,
  operation: OperationContext,
): Promise<RestorePreview> => previewView(context, request, await buildView(context, request, operation), operation);
