/**
 * Uploads large files in the background after a peer-to-peer transfer, so that the server has every file.
 *
 * Every replica that has such a file tracks it (pendingUploads.ts), and the author uploads it. If the author is
 * offline, the writable replica whose name (`region`) sorts first takes over and skips the 4 MB pieces already stored.
 * Concurrent uploads waste bandwidth but are harmless. These uploads have the lowest priority: they wait for
 * peer-to-peer transfers and yield to new changes.
 */

import { errorText } from '../../../protocol/errors.ts';
import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import { backoffMs } from '../../../timing/backoff.ts';
import { Timeout } from '../../../timing/timeout.ts';
import { encodePieceList, hashOf, pieceBytes, releasePieceBuffer } from '../../messages/content.ts';
import { isServerFull } from '../../messages/errors.ts';
import { isOnline } from '../../messages/regionState.ts';
import type { FolderContext, Upload } from '../context.ts';
import { tryRead } from '../disk.ts';
import { retryMaxMs } from '../outgoingQueue.ts';
import { paginate } from '../pagination.ts';
import type { FileRecord } from '../records.ts';
import { isReadOnlyReplica } from '../status.ts';
import { Yielder } from '../yielder.ts';
import { mapInOrder } from './contentFetcher.ts';
import { withServerSpace } from './eviction.ts';
import { claimPiece, rollBackUploads } from './incompleteUploads.ts';
import { computePieceHashes, peerTransferBytesMin } from './peerTransfer.ts';
import {
  addPendingUploads,
  findLocalCopy,
  listPendingUploads,
  type PendingUpload,
  removePendingUploads,
} from './pendingUploads.ts';
import { createPieceUploader } from './pieceUpload.ts';
import { trackProgress } from './progress.ts';
import { fetchPieceList } from './sending.ts';

/** Delay after a peer-to-peer transfer, so that the recipients can finish writing the file, in ms. */
const uploadDelayMs = 3_000;
/**
 * Extra delay before a replica uploads a file that it received from a peer, in ms. This gives it time to learn whether
 * the file's author is already uploading the file.
 */
const recipientExtraDelayMs = 5_000;
/** Initial backoff after a failed upload, in ms. A read-only replica uses the same backoff between checks. */
const retryMinMs = 2_000;
/** Number of pieces that are looked up on the server concurrently. */
const lookupConcurrency = 16;
/** Metadata key that is set once `backfillPendingUploads` has added the files that version 0.4 never uploaded. */
const backfilledKey = 'unstoredBackfilled';
/** The key under which a failed upload is reported in `ReplicaContext.failures`. */
const uploadFailureKey = 'upload_failed';

/** Checks and uploads pending files for at most `timeSliceMs`. Returns true if another round is needed immediately. */
export const processPendingUploads = async (
  world: ActorWorld,
  context: FolderContext,
  timeSliceMs: number,
  signal: AbortSignal,
): Promise<boolean> => {
  const { clock } = world;
  const { backgroundUploads, downloads, replica } = context;
  // Wait until the backlog has been read, because unread changes may replace these files.
  if (context.link.backlogSinceMs !== undefined) return false;
  await backfillPendingUploads(context, new Yielder(clock, signal));
  const deadlineMs = clock.elapsed() + timeSliceMs;
  downloads.hasNewChanges = false;
  const timeSlice = {
    world,
    context,
    signal,
    deadlineMs,
    shouldStop: () => downloads.hasNewChanges || clock.elapsed() >= deadlineMs,
  };
  const finishedHashes = new Set<string>();
  let earliestCheckMs = Number.POSITIVE_INFINITY;
  try {
    for (const file of listPendingUploads(replica)) {
      const nextCheckMs = await processUpload(timeSlice, file);
      if (nextCheckMs === 'finished') finishedHashes.add(file.hash);
      else earliestCheckMs = Math.min(earliestCheckMs, nextCheckMs);
      if (nextCheckMs === 0 || timeSlice.shouldStop()) return true;
    }
  } finally {
    if (finishedHashes.size > 0) await removePendingUploads(replica, finishedHashes);
    for (const hash of finishedHashes) backgroundUploads.uploads.delete(hash);
    if ([...backgroundUploads.uploads.values()].every(({ isRejected }) => !isRejected))
      context.failures.delete(uploadFailureKey);
  }
  backgroundUploads.timer?.cancel();
  // The context outlives a restart of the actor, so the timer is recreated on the current actor's clock.
  backgroundUploads.timer = new Timeout(clock);
  const requestSyncRound = (): void => void world.actor('replication').send({ type: 'changes.queued' });
  if (Number.isFinite(earliestCheckMs))
    backgroundUploads.timer.start(Math.max(0, earliestCheckMs - clock.elapsed()), requestSyncRound);
  return false;
};

/**
 * Adds every existing large file to the upload list, once. Version 0.4 left large files on the peers without uploading
 * them.
 */
const backfillPendingUploads = async ({ replica }: FolderContext, yielder: Yielder): Promise<void> => {
  const { records, tables } = replica;
  if (records.metadata(backfilledKey) !== undefined) return;
  const largeFiles: PendingUpload[] = [];
  for (const page of paginate((after, limit) => records.diskRecordsBelow('', after, limit))) {
    await yielder.yieldIfDue();
    // Skip files with queued changes, because sending a change uploads its content anyway.
    largeFiles.push(
      ...page.filter(({ path, size }) => size >= peerTransferBytesMin && records.queue.listForPath(path).length === 0),
    );
  }
  if (largeFiles.length > 0) await addPendingUploads(replica, largeFiles);
  await tables.write(() => records.setMetadata(backfilledKey, true));
};

/** The context of one call of `processPendingUploads`, which ends at the deadline or when a new change arrives. */
interface TimeSlice {
  readonly world: ActorWorld;
  readonly context: FolderContext;
  readonly signal: AbortSignal;
  readonly deadlineMs: number;
  readonly shouldStop: () => boolean;
}

/** A next-check time that sets no timer, so the file is checked again in the next sync round. */
const noScheduledCheckMs = Number.POSITIVE_INFINITY;

/** Checks or uploads one file. Returns the monotonic time of its next check, or 0 if its upload was interrupted. */
const processUpload = async (timeSlice: TimeSlice, file: PendingUpload): Promise<number | 'finished'> => {
  const { context, world } = timeSlice;
  const { backgroundUploads, replica } = context;
  const nowMs = world.clock.elapsed();
  const localCopy = findLocalCopy(replica, file);
  if (localCopy === undefined) return isAboutToBeWritten(context, file) ? noScheduledCheckMs : 'finished';
  const isAuthor = localCopy.versions[0].region === replica.region;
  const isNew = !backgroundUploads.uploads.has(file.hash);
  const upload = backgroundUploads.uploads.get(file.hash) ?? {
    nextPiece: 0,
    failures: 0,
    isRejected: false,
    isUnreadable: false,
    notBeforeMs: context.isOnce === true || isAuthor ? nowMs : nowMs + uploadDelayMs + recipientExtraDelayMs,
  };
  backgroundUploads.uploads.set(file.hash, upload);
  if (isUploadedByPeer(timeSlice, file, localCopy)) return noScheduledCheckMs;
  const startMs = Math.max(
    upload.notBeforeMs,
    context.isOnce === true ? 0 : backgroundUploads.lastServedMs + uploadDelayMs,
  );
  if (!isNew && nowMs < startMs) return startMs;
  if (upload.nextPiece === 0 && (await isFullyUploaded(context, file))) return 'finished';
  if (nowMs < startMs) return startMs;
  if (isReadOnlyReplica(context)) return postpone(timeSlice, upload);
  const outcome = await tryUpload(timeSlice, file, localCopy, upload);
  upload.isUnreadable = outcome === 'unreadable';
  upload.isRejected = outcome === 'refused';
  if (outcome === 'stored') return 'finished';
  return outcome === 'inProgress' ? 0 : postpone(timeSlice, upload);
};

/** Whether the file's write to disk is still pending. Downloaded files join the upload list just before that write. */
const isAboutToBeWritten = ({ replica }: FolderContext, { hash, path }: PendingUpload): boolean => {
  const record = replica.records.file(path);
  return record?.writeState === 'due' && record.versions[0].file.hash === hash;
};

/** Restarts the upload after a backoff. Returns the monotonic time of the next attempt. */
const postpone = ({ world: { clock } }: TimeSlice, upload: Upload): number => {
  upload.nextPiece = 0;
  upload.notBeforeMs = clock.elapsed() + backoffMs(upload.failures, { minMs: retryMinMs, maxMs: retryMaxMs });
  upload.failures++;
  return upload.notBeforeMs;
};

/** Whether a running replica with a higher priority has announced that it is uploading the file. */
const isUploadedByPeer = (
  { context, world }: TimeSlice,
  { hash }: PendingUpload,
  { versions: [version] }: FileRecord,
): boolean => {
  const localReplicaName = context.replica.region;
  const hasPriority = (region: string): boolean =>
    isReadOnlyReplica(context) ||
    region === version.region ||
    (localReplicaName !== version.region && region < localReplicaName);
  return [...context.peers.values()].some(
    (peer) => isOnline(peer, world.clock.now()) && peer.uploading?.includes(hash) === true && hasPriority(peer.region),
  );
};

/** Returns the pieces of the old version, and the subset that the server is known to have. */
const fetchOldPieces = async (context: FolderContext, { old: previousContent }: PendingUpload) => {
  const pieces = (previousContent && (await fetchPieceList(context, previousContent))) ?? [];
  return {
    pieces,
    storedPieces: new Set(
      previousContent !== undefined && context.backgroundUploads.verifiedHashes.has(previousContent.hash) ? pieces : [],
    ),
  };
};

/**
 * Checks whether the server has every piece. It only reads, so read-only replicas can use it. Uploads run in order, so
 * the last pieces are checked first.
 */
const isFullyUploaded = async (context: FolderContext, file: PendingUpload): Promise<boolean> => {
  const pieces = await fetchPieceList(context, file);
  if (pieces === undefined) return false;
  const { storedPieces } = await fetchOldPieces(context, file);
  const uncheckedPieces = pieces.filter((piece) => !storedPieces.has(piece));
  while (uncheckedPieces.length > 0) {
    const revisions = await Promise.all(
      uncheckedPieces.splice(-lookupConcurrency).map((piece) => context.coordinator.blobRevision(piece)),
    );
    if (revisions.includes(undefined)) return false;
  }
  context.backgroundUploads.verifiedHashes.add(file.hash);
  return true;
};

/** `unreadable` also covers a file that has been edited since its scan. `refused` means that the server is full. */
type UploadOutcome = 'stored' | 'inProgress' | 'unreadable' | 'refused';

/**
 * Uploads one file. If the server is full, only this upload fails: smaller files may still fit, and peers can still
 * fetch this file.
 */
const tryUpload = async (
  timeSlice: TimeSlice,
  file: PendingUpload,
  localCopy: FileRecord,
  upload: Upload,
): Promise<UploadOutcome> => {
  const { context, world } = timeSlice;
  try {
    return await uploadPieces(timeSlice, file, localCopy.path, upload);
  } catch (error) {
    if (!isServerFull(error)) throw error;
    if (!upload.isRejected) context.onFailure?.(error);
    upload.isRejected = true;
    context.failures.set(uploadFailureKey, errorText(error));
    context.transfers.delete(localCopy.path);
    world.metrics.count('sync_failures_total', { region: context.replica.region });
    world.log.warn('upload_failed', { path: localCopy.path, error: errorText(error) });
    upload.nextPiece = 0;
    await rollBackUploads(world, context, timeSlice.signal);
    return 'refused';
  }
};

const uploadPieces = async (
  timeSlice: TimeSlice,
  file: PendingUpload,
  path: string,
  upload: Upload,
): Promise<UploadOutcome> => {
  const { deadlineMs, shouldStop, signal, context, world } = timeSlice;
  const { concurrency, coordinator, disk, sending } = context;
  const { hash, size } = file;
  const read = (offset: number): Uint8Array => disk.read(path, offset, Math.min(pieceBytes, size - offset));
  const storedPieceList = await fetchPieceList(context, file);
  const pieces = storedPieceList ?? (await computePieceHashes(world, context, file, read, deadlineMs, signal));
  if (pieces === undefined) return 'inProgress';
  if (pieces.length === 0) return 'unreadable';
  if (storedPieceList === undefined)
    await withServerSpace(world, context, signal, () => coordinator.storeBlob(hash, encodePieceList(pieces)));
  const oldVersion = await fetchOldPieces(context, file);
  const yielder = new Yielder(world.clock, signal);
  const storePiece = createPieceUploader(world, context, { hash, path, size }, oldVersion.pieces, signal);
  let isReadable = true;
  await mapInOrder({
    concurrency: () => concurrency.sending,
    startIndex: upload.nextPiece,
    endIndex: () => pieces.length,
    shouldStop: () => !isReadable || shouldStop(),
    work: async (index) => {
      const pieceHash = pieces[index] ?? '';
      if (oldVersion.storedPieces.has(pieceHash)) return;
      claimPiece(context, hash, pieceHash);
      if (await coordinator.touchBlob(pieceHash)) return;
      await yielder.yieldIfDue();
      const piece = tryRead(() => read(index * pieceBytes));
      // Verify the piece before storing it, because the file may have been edited since the last scan.
      if (piece === undefined || hashOf(piece) !== pieceHash) isReadable = false;
      else await storePiece(index, pieceHash, piece);
      if (piece !== undefined) releasePieceBuffer(piece);
    },
    onResult: (_, index) => {
      upload.nextPiece = index + 1;
      trackProgress(context, {
        doing: 'sending',
        path,
        bytes: Math.min(size, upload.nextPiece * pieceBytes),
        of: size,
      });
    },
  });
  if (!isReadable) return 'unreadable';
  if (upload.nextPiece < pieces.length) return 'inProgress';
  for (const pieceHash of pieces) sending.unfinishedPieces.delete(pieceHash);
  // Verify the result, because another replica's rollback or a server restore may have removed pieces.
  upload.nextPiece = 0;
  return (await isFullyUploaded(context, file)) ? 'stored' : 'inProgress';
};
