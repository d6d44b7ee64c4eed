/**
 * Uploads large files in the background after a peer-to-peer transfer, so that the server has every file.
 *
 * Every replica that has such a file tracks it (pendingUploads.ts), and the author uploads it. If the author is
 * offline, the writable replica whose name sorts first takes over and skips the pieces already stored. Concurrent
 * uploads waste bandwidth but are harmless. These uploads have the lowest priority: they wait for peer-to-peer
 * transfers and yield to new changes.
 */
import { errorText } from '../../../protocol/errors.ts';
import type { ActorWorld } from '../../../runtime/core/define.ts';
import { encodePieceList, hashOf, pieceBytes, releasePiece } from '../../messages/change.ts';
import { isOnline } from '../../messages/regionState.ts';
import { tryRead, Yielder } from '../disk.ts';
import { type FileRecord, paginate, retryMaxMs } from '../records.ts';
import type { FolderContext, Upload } from '../site.ts';
import { isReadOnlyReplica } from '../status.ts';
import { mapInOrder } from './contents.ts';
import { computePieceHashes, peerTransferBytesMin } from './peerTransfer.ts';
import {
  addPendingUploads,
  findLocalCopy,
  listPendingUploads,
  type PendingUpload,
  removePendingUploads,
} from './pendingUploads.ts';
import { fetchPieceList, isServerFull, rollBackUploads, storePiece } from './sending.ts';

/** Delay after a peer-to-peer transfer, so that the recipients can finish writing the file, in ms. */
const uploadDelayMs = 3_000;
/**
 * Additional delay for a recipient, in ms. It gives the recipient time to learn whether the author is uploading the
 * file.
 */
const recipientExtraDelayMs = 5_000;
/** Initial backoff after a failed upload, in ms. A read-only replica uses the same backoff between checks. */
const retryMinMs = 2_000;
/** Number of pieces that are looked up on the server concurrently. */
const lookupConcurrency = 16;
/** Metadata key that is set once the large files transferred by older releases have been listed. */
const backfilledKey = 'unstoredBackfilled';
/** The key under which a failed upload is reported in `Site.failures`. */
const uploadFailureKey = 'upload_failed';

/** Checks and uploads pending files for at most `limitMs`. Returns true if another round is needed immediately. */
export const processPendingUploads = async (
  world: ActorWorld,
  site: FolderContext,
  limitMs: number,
  signal: AbortSignal,
): Promise<boolean> => {
  const { clock } = world;
  const { background, downloads, replica } = site;
  // Wait until the backlog has been read, because unread changes may replace these files.
  if (site.link.behindMs !== undefined) return false;
  await backfillPendingUploads(site, new Yielder(clock, signal));
  const endMs = clock.elapsed() + limitMs;
  downloads.hasNews = false;
  const slice = { world, site, signal, endMs, isOver: () => downloads.hasNews || clock.elapsed() >= endMs };
  const finished = new Set<string>();
  let nextMs = Number.POSITIVE_INFINITY;
  try {
    for (const file of listPendingUploads(replica)) {
      const nextCheckMs = await processUpload(slice, file);
      if (nextCheckMs === 'finished') finished.add(file.hash);
      else nextMs = Math.min(nextMs, nextCheckMs);
      if (nextCheckMs === 0 || slice.isOver()) return true;
    }
  } finally {
    if (finished.size > 0) await removePendingUploads(replica, finished);
    for (const hash of finished) background.uploads.delete(hash);
    if ([...background.uploads.values()].every(({ isRefused }) => !isRefused)) site.failures.delete(uploadFailureKey);
  }
  if (background.timer !== undefined) clock.cancel(background.timer);
  const wake = (): void => void world.actor('replication').send({ type: 'changes.queued' });
  background.timer = Number.isFinite(nextMs) ? clock.after(Math.max(0, nextMs - clock.elapsed()), wake) : undefined;
  return false;
};

/**
 * Adds every existing large file to the upload list, once. Older releases left large files on the peers without
 * uploading them.
 */
const backfillPendingUploads = async ({ replica }: FolderContext, yielder: Yielder): Promise<void> => {
  const { records, tables } = replica;
  if (records.value(backfilledKey) !== undefined) return;
  const large: PendingUpload[] = [];
  for (const page of paginate((after, limit) => records.disksBelow('', after, limit))) {
    await yielder.step();
    // Skip queued changes. They are sent with their content, or not at all if the replica is read-only.
    large.push(
      ...page.filter(({ path, size }) => size >= peerTransferBytesMin && records.queuedFor(path).length === 0),
    );
  }
  if (large.length > 0) await addPendingUploads(replica, large);
  await tables.write(() => records.setValue(backfilledKey, true));
};

interface TimeSlice {
  readonly world: ActorWorld;
  readonly site: FolderContext;
  readonly signal: AbortSignal;
  readonly endMs: number;
  readonly isOver: () => boolean;
}

const untilNextEvent = Number.POSITIVE_INFINITY;

/** Checks or uploads one file. Returns the monotonic time of its next check, or 0 if its upload was interrupted. */
const processUpload = async (slice: TimeSlice, file: PendingUpload): Promise<number | 'finished'> => {
  const { site, world } = slice;
  const { background, replica } = site;
  const nowMs = world.clock.elapsed();
  const source = findLocalCopy(replica, file);
  if (source === undefined) return isAboutToBeWritten(site, file) ? untilNextEvent : 'finished';
  const isAuthor = source.versions[0].region === replica.region;
  const isNew = !background.uploads.has(file.hash);
  const upload = background.uploads.get(file.hash) ?? {
    next: 0,
    failures: 0,
    isRefused: false,
    isUnreadable: false,
    notBeforeMs: site.isOnce === true || isAuthor ? nowMs : nowMs + uploadDelayMs + recipientExtraDelayMs,
  };
  background.uploads.set(file.hash, upload);
  if (isUploadedByPeer(slice, file, source)) return untilNextEvent;
  const startMs = Math.max(upload.notBeforeMs, site.isOnce === true ? 0 : background.lastServedMs + uploadDelayMs);
  if (!isNew && nowMs < startMs) return startMs;
  if (upload.next === 0 && (await isFullyUploaded(site, file))) return 'finished';
  if (nowMs < startMs) return startMs;
  if (isReadOnlyReplica(site)) return postpone(slice, upload);
  const outcome = await tryUpload(slice, file, source, upload);
  upload.isUnreadable = outcome === 'unreadable';
  upload.isRefused = outcome === 'refused';
  if (outcome === 'stored') return 'finished';
  return outcome === 'begun' ? 0 : postpone(slice, upload);
};

/** Whether the file is about to be written. It is added to the upload list just before it is moved into the folder. */
const isAboutToBeWritten = ({ replica }: FolderContext, { hash, path }: PendingUpload): boolean => {
  const record = replica.records.file(path);
  return record?.writing === 'due' && record.versions[0].file.hash === hash;
};

const postpone = ({ world: { clock } }: TimeSlice, upload: Upload): number => {
  upload.next = 0;
  upload.notBeforeMs = clock.elapsed() + Math.min(retryMaxMs, retryMinMs * 2 ** upload.failures++);
  return upload.notBeforeMs;
};

/** Whether a running replica with a higher priority has announced that it is uploading the file. */
const isUploadedByPeer = (
  { site, world }: TimeSlice,
  { hash }: PendingUpload,
  { versions: [version] }: FileRecord,
): boolean => {
  const localRegion = site.replica.region;
  const hasPriority = (region: string): boolean =>
    isReadOnlyReplica(site) || region === version.region || (localRegion !== version.region && region < localRegion);
  return [...site.others.values()].some(
    (one) => isOnline(one, world.clock.now()) && one.uploading?.includes(hash) === true && hasPriority(one.region),
  );
};

/** Returns the pieces of the old version, and the subset that the server is known to have. */
const fetchOldPieces = async (site: FolderContext, { old }: PendingUpload) => {
  const pieces = (old && (await fetchPieceList(site, old))) ?? [];
  return { pieces, stored: new Set(old !== undefined && site.background.verified.has(old.hash) ? pieces : []) };
};

/**
 * Checks whether the server has every piece. It only reads, so read-only replicas can use it. Uploads run in order, so
 * the last pieces are checked first.
 */
const isFullyUploaded = async (site: FolderContext, file: PendingUpload): Promise<boolean> => {
  const pieces = await fetchPieceList(site, file);
  if (pieces === undefined) return false;
  const { stored } = await fetchOldPieces(site, file);
  const unknown = pieces.filter((piece) => !stored.has(piece));
  while (unknown.length > 0) {
    const found = await Promise.all(
      unknown.splice(-lookupConcurrency).map((piece) => site.coordinator.revisionOf(piece)),
    );
    if (found.includes(undefined)) return false;
  }
  site.background.verified.add(file.hash);
  return true;
};

type Outcome = 'stored' | 'begun' | 'unreadable' | 'refused';

/**
 * Uploads one file. If the server is full, only this upload fails: smaller files may still fit, and peers can still
 * fetch this file.
 */
const tryUpload = async (
  slice: TimeSlice,
  file: PendingUpload,
  source: FileRecord,
  upload: Upload,
): Promise<Outcome> => {
  const { site, world } = slice;
  try {
    return await uploadPieces(slice, file, source.path, upload);
  } catch (error) {
    if (!isServerFull(error)) throw error;
    if (!upload.isRefused) site.onFailure?.(error);
    upload.isRefused = true;
    site.failures.set(uploadFailureKey, errorText(error));
    site.moving.delete(source.path);
    world.metrics.count('sync_failures_total', { region: site.replica.region });
    world.log.warn('upload_failed', { path: source.path, error: errorText(error) });
    upload.next = 0;
    await rollBackUploads(site);
    return 'refused';
  }
};

const uploadPieces = async (slice: TimeSlice, file: PendingUpload, path: string, upload: Upload): Promise<Outcome> => {
  const { endMs, isOver, signal, site, world } = slice;
  const { concurrency, coordinator, disk, onProgress, sending } = site;
  const { hash, size } = file;
  const read = (at: number): Uint8Array => disk.read(path, at, Math.min(pieceBytes, size - at));
  const storedPieceList = await fetchPieceList(site, file);
  const pieces = storedPieceList ?? (await computePieceHashes(world, site, file, read, endMs, signal));
  if (pieces === undefined) return 'begun';
  if (pieces.length === 0) return 'unreadable';
  if (storedPieceList === undefined) await coordinator.store(hash, encodePieceList(pieces));
  const old = await fetchOldPieces(site, file);
  const yielder = new Yielder(world.clock, signal);
  let isReadable = true;
  await mapInOrder({
    concurrency: () => concurrency.sending,
    from: upload.next,
    to: () => pieces.length,
    isOver: () => !isReadable || isOver(),
    work: async (at) => {
      const name = pieces[at] ?? '';
      if (old.stored.has(name) || (await coordinator.has(name))) return;
      await yielder.step();
      const piece = tryRead(() => read(at * pieceBytes));
      // The file may have been edited since the last scan.
      if (piece === undefined || hashOf(piece) !== name) isReadable = false;
      else await storePiece(world, site, name, piece, old.pieces[at]);
      if (piece !== undefined) releasePiece(piece);
    },
    take: (_, at) => {
      upload.next = at + 1;
      onProgress?.({ doing: 'sending', path, bytes: Math.min(size, upload.next * pieceBytes), of: size });
    },
  });
  if (!isReadable) return 'unreadable';
  if (upload.next < pieces.length) return 'begun';
  for (const name of pieces) sending.unfinished.delete(name);
  // Verify the result, because another replica's rollback or a server restore may have removed pieces.
  upload.next = 0;
  return (await isFullyUploaded(site, file)) ? 'stored' : 'begun';
};
