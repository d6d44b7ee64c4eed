/**
 * Implements `restore --to` for a destination outside the synced folder, which is not modified. Files outside the
 * folder have no version history, so an existing file is never overwritten.
 */

import { mkdirSync, mkdtempSync, readlinkSync, rmSync, symlinkSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { moveIfAbsent } from '../../cluster/files/move.ts';
import { errorText } from '../../protocol/errors.ts';
import { readPart, setTimes, tryLstat } from '../disk/fileOperations.ts';
import { narrowMode } from '../disk/modes.ts';
import type { FileMetadata } from '../messages/change.ts';
import { simplifyErrorText } from '../messages/errors.ts';
import { readAndHash } from '../replica/disk.ts';
import { type PlannedWrite, previewWrites } from '../replica/history/availability.ts';
import { OldContentReader, type WritePiece } from '../replica/history/oldContent.ts';
import type { OperationContext, RestoreContext } from '../replica/history/restoreContext.ts';
import { noVersionError, type RestoreResult } from '../replica/history/restoring.ts';
import {
  buildPointInTimeView,
  destinationPathOf,
  type RestorePreview,
  type RestoreRequest,
} from '../replica/history/rewinding.ts';
import { Yielder } from '../replica/yielder.ts';

/**
 * Restores files to `to`, which must be an absolute path.
 * @throws ReplicationError `VERSION_UNKNOWN`
 */
export const restoreToExternalPath = async (
  restoreContext: RestoreContext,
  request: RestoreRequest,
  context: OperationContext,
): Promise<RestoreResult> => {
  const yielder = new Yielder(context.clock, context.signal);
  const view = await buildPointInTimeView(restoreContext, request, yielder);
  if (view.files.length === 0) throw noVersionError(restoreContext, request.path, view);
  const result = { restored: [] as string[], same: 0, failed: [] as { path: string; reason: string }[] };
  const contents = new OldContentReader(restoreContext, view.files, context);
  const restoreEntry = async (file: FileMetadata, path: string): Promise<void> => {
    checkNoLinkAbove(file.kind === 'folder' ? path : dirname(path), request.to ?? '');
    mkdirSync(dirname(path), { recursive: true });
    if (file.kind === 'folder') return void mkdirSync(path, { recursive: true, mode: narrowMode(0o777, file.readers) });
    const comparison = await compareExisting(path, file, yielder);
    if (comparison === 'different')
      throw new Error('another file exists there, and files outside the synced folder are never overwritten');
    if (comparison === 'same') {
      result.same++;
      return;
    }
    if (file.kind === 'link') symlinkSync(file.hash, path);
    else await createFileAtomically(path, file, (writePiece) => contents.read(file, writePiece));
    result.restored.push(path);
  };
  try {
    for (const file of view.files) {
      const path = destinationPathOf(request, file);
      await restoreEntry(file, path).catch((error: unknown) => {
        context.signal.throwIfAborted();
        result.failed.push({ path, reason: simplifyErrorText(errorText(error)) });
      });
    }
  } finally {
    contents.close();
  }
  return { ...result, newer: [], removed: [], isNewer: view.isNewer, gaps: view.gaps };
};

/** A restored link can point anywhere, so nothing is written through a link inside the destination. */
const checkNoLinkAbove = (folder: string, destination: string): void => {
  for (let path = folder; path.length > destination.length; path = dirname(path))
    if (tryLstat(path)?.isSymbolicLink()) throw new Error(`the link ${path} is in the way`);
};

export const previewExternalRestore = async (
  restoreContext: RestoreContext,
  request: RestoreRequest,
  context: OperationContext,
): Promise<RestorePreview> => {
  const yielder = new Yielder(context.clock, context.signal);
  const writes: PlannedWrite[] = [];
  let same = 0;
  const { files, gaps } = await buildPointInTimeView(restoreContext, request, yielder);
  for (const file of files.filter(({ kind }) => kind !== 'folder')) {
    const path = destinationPathOf(request, file);
    const comparison = await compareExisting(path, file, yielder);
    if (comparison === 'same') same++;
    if (comparison === 'absent') writes.push({ file, path, isNew: true });
  }
  return {
    ...(await previewWrites(restoreContext, writes)),
    same,
    later: [],
    repositories: [],
    gaps,
    isPartial: false,
  };
};

const compareExisting = async (
  path: string,
  file: FileMetadata,
  yielder: Yielder,
): Promise<'absent' | 'same' | 'different'> => {
  const stats = tryLstat(path);
  if (stats === undefined) return 'absent';
  if (file.kind === 'link') return stats.isSymbolicLink() && readlinkSync(path) === file.hash ? 'same' : 'different';
  if (!stats.isFile() || Number(stats.size) !== file.size) return 'different';
  const hash = await readAndHash(file.size, (offset, length) => readPart(path, offset, length), yielder);
  return hash === file.hash ? 'same' : 'different';
};

/** Writes a temporary file and then moves it into place, without overwriting an existing file. */
const createFileAtomically = async (
  path: string,
  file: FileMetadata,
  writeContent: (writePiece: WritePiece) => Promise<void>,
): Promise<void> => {
  const tempDir = mkdtempSync(join(dirname(path), '.isochron-restore-'));
  const tempFile = join(tempDir, 'draft');
  try {
    const handle = await open(tempFile, 'wx', narrowMode(file.isExecutable ? 0o777 : 0o666, file.readers));
    const writePiece: WritePiece = async (offset, piece) => {
      for (let writtenBytes = 0; writtenBytes < piece.length; )
        writtenBytes += (await handle.write(piece, writtenBytes, piece.length - writtenBytes, offset + writtenBytes))
          .bytesWritten;
    };
    await writeContent(writePiece).finally(() => handle.close());
    setTimes(tempFile, file);
    if (!moveIfAbsent(tempFile, path)) throw new Error('another file was created there in the meantime');
  } finally {
    rmSync(tempDir, { recursive: true, force: true });
  }
};
