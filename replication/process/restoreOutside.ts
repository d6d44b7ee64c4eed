/**
 * Implements `restore --to` for a destination outside the synced folder, which is not modified. Files outside the
 * folder have no version history, so an existing file is never overwritten.
 */
import { lstatSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { moveIfAbsent } from '../../cluster/files/move.ts';
import { errorText } from '../../protocol/errors.ts';
import { delay } from '../../timing/waiting.ts';
import { readPart, setTimes } from '../disk/fileOperations.ts';
import type { FileMetadata } from '../messages/change.ts';
import { decodePieceList, hashOf, pieceBytes } from '../messages/content.ts';
import { ReplicationError, simplifyErrorText } from '../messages/errors.ts';
import { readAndHash } from '../replica/disk.ts';
import { explainNoVersion, peerUploadTimeoutMs, type RestoreResult } from '../replica/history/restoring.ts';
import {
  buildPointInTimeView,
  destinationPathOf,
  findLocalReaders,
  type OperationContext,
  type RestoreContext,
  type RestorePreview,
  type RestoreRequest,
} from '../replica/history/rewinding.ts';
import { Yielder } from '../replica/yielder.ts';

const retryMs = 1_000;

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
  const { files } = await buildPointInTimeView(restoreContext, request, yielder);
  if (files.length === 0) throw new ReplicationError('VERSION_UNKNOWN', explainNoVersion(restoreContext, request.path));
  const result = { restored: [] as string[], same: 0, failed: [] as { path: string; reason: string }[] };
  // Request all missing content up front. Other replicas can then upload it while the first files are being written,
  // and the timeout applies only once.
  const missingFiles = files.filter((file) => findLocalReaders(restoreContext, file).length === 0);
  const deadline = { endMs: context.clock.elapsed() + peerUploadTimeoutMs };
  for (const { hash, size } of missingFiles) restoreContext.downloads?.missingBlobs.set(hash, size);
  try {
    for (const file of files) {
      const path = destinationPathOf(request, file);
      try {
        const comparison = await compareExisting(path, file, yielder);
        if (comparison === 'different')
          throw new Error('another file exists there, and files outside the synced folder are never overwritten');
        if (comparison === 'same') result.same++;
        else {
          await createFileAtomically(path, file, (writePiece) =>
            readContent(restoreContext, file, writePiece, yielder, { ...context, deadline }),
          );
          result.restored.push(path);
        }
      } catch (error) {
        context.signal.throwIfAborted();
        result.failed.push({ path, reason: simplifyErrorText(errorText(error)) });
      }
    }
  } finally {
    for (const { hash } of files) restoreContext.downloads?.missingBlobs.delete(hash);
  }
  const isNewer = files.some((file) => file.path === request.path && file.modifiedMs > request.atMs);
  return { ...result, coming: [], newer: [], removed: [], isNewer };
};

export const previewExternalRestore = async (
  restoreContext: RestoreContext,
  request: RestoreRequest,
  context: OperationContext,
): Promise<RestorePreview> => {
  const yielder = new Yielder(context.clock, context.signal);
  const preview = { missing: [] as string[], same: 0, elsewhere: 0 };
  for (const file of (await buildPointInTimeView(restoreContext, request, yielder)).files) {
    const path = destinationPathOf(request, file);
    const comparison = await compareExisting(path, file, yielder);
    if (comparison === 'same') preview.same++;
    if (comparison !== 'absent') continue;
    preview.missing.push(path);
    if (findLocalReaders(restoreContext, file).length === 0) preview.elsewhere++;
  }
  return { ...preview, changed: [], later: [], repositories: [] };
};

const compareExisting = async (
  path: string,
  file: FileMetadata,
  yielder: Yielder,
): Promise<'absent' | 'same' | 'different'> => {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return 'absent';
  if (!stats.isFile() || stats.size !== file.size) return 'different';
  const hash = await readAndHash(file.size, (offset, length) => readPart(path, offset, length), yielder);
  return hash === file.hash ? 'same' : 'different';
};

type WritePiece = (offset: number, piece: Uint8Array) => Promise<void>;

/** Writes a temporary file and then moves it into place, without overwriting an existing file. */
const createFileAtomically = async (
  path: string,
  file: FileMetadata,
  writeContent: (writePiece: WritePiece) => Promise<void>,
): Promise<void> => {
  mkdirSync(dirname(path), { recursive: true });
  const tempDir = mkdtempSync(join(dirname(path), '.isochron-restore-'));
  const tempFile = join(tempDir, 'draft');
  try {
    const handle = await open(tempFile, 'wx', (file.isExecutable ? 0o777 : 0o666) & (file.isPrivate ? 0o700 : 0o777));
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

type DownloadContext = OperationContext & { readonly deadline: { endMs: number } };

/** Reads content from the local disk if possible, and otherwise from the server. */
const readContent = async (
  restoreContext: RestoreContext,
  file: FileMetadata,
  writePiece: WritePiece,
  yielder: Yielder,
  context: DownloadContext,
): Promise<void> => {
  const { hash, size } = file;
  for (const read of findLocalReaders(restoreContext, file))
    if ((await readAndHash(size, read, yielder, writePiece)) === hash) return;
  const blob = await loadWhenAvailable(restoreContext, file, hash, context);
  if (size <= pieceBytes) return writePiece(0, blob);
  for (const [index, blobHash] of decodePieceList(blob).entries())
    await writePiece(index * pieceBytes, await loadWhenAvailable(restoreContext, file, blobHash, context));
};

/**
 * Downloads a blob: a small file, or one piece or the piece list of a large one. If the server lacks it, this asks the
 * other replicas to upload the file, and waits until the deadline.
 */
const loadWhenAvailable = async (
  { coordinator, downloads, peers, publishMissingBlobs }: RestoreContext,
  file: FileMetadata,
  blobHash: string,
  { clock, deadline, signal }: DownloadContext,
): Promise<Uint8Array> => {
  if (coordinator === undefined)
    throw new Error('its content is not on this disk; retry while isochron replicate is running');
  for (;;) {
    const content = await coordinator.loadBlob(blobHash);
    if (content !== undefined && hashOf(content) === blobHash) {
      deadline.endMs = clock.elapsed() + peerUploadTimeoutMs;
      return content;
    }
    if (!peers?.size || clock.elapsed() > deadline.endMs)
      throw new Error('its content is not on this disk, and no other computer has sent it');
    downloads?.missingBlobs.set(file.hash, file.size);
    publishMissingBlobs?.();
    await delay(clock, retryMs, signal);
  }
};
