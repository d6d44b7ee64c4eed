/**
 * Sends a synced folder's local changes to the server. Content is uploaded before its change, so that no replica learns
 * of a file that it cannot fetch. A *blob* is content stored under its hash, and a large file consists of 4 MB
 * *pieces*. A *delta base* is a file's previous content, whose unchanged data need not be sent again.
 *
 * Deletions normally go first, because they are small and free space. However, `gzip`, `git gc` or moving a directory
 * writes new files and then deletes the old ones, and other replicas must see that order even if the sender goes
 * offline halfway. The file system does not say which file replaces which, so a deletion waits for everything that its
 * replica detected in the preceding minute. It waits at the sender until that is stored, and at the receiver until it
 * is written. This needs no extra field, because change counters are timestamps.
 *
 * Trade-off: a deletion may wait for an unrelated video that was copied 30 seconds earlier.
 */

import { encodeCborArray } from '../../../bus/codec.ts';
import { errorText } from '../../../protocol/errors.ts';
import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import { backoffMs } from '../../../timing/backoff.ts';
import { type ChangeEvent, changeIdOf, type FileMetadata, signBody } from '../../messages/change.ts';
import {
  contentHash,
  decodePieceList,
  encodePieceList,
  hashOf,
  inlineBytesMax,
  isLarge,
  pieceBytes,
  releasePieceBuffer,
  takeBatch,
} from '../../messages/content.ts';
import { isServerFull, isStorageLimitReached } from '../../messages/errors.ts';
import type { StepResult } from '../../statecharts/replication.ts';
import { hasDisk, type ReplicaContext } from '../context.ts';
import { tryRead } from '../disk.ts';
import { type QueuedChange, retryMaxMs } from '../outgoingQueue.ts';
import { clockSkewMaxMs } from '../replica.ts';
import { Yielder } from '../yielder.ts';
import { mapInOrder } from './contentFetcher.ts';
import { withServerSpace } from './eviction.ts';
import { claimPiece, rollBackUploads } from './incompleteUploads.ts';
import { createPieceReader, sendToPeers } from './peerTransfer.ts';
import { createPieceUploader } from './pieceUpload.ts';
import { trackProgress } from './progress.ts';
import { checkClockJump } from './receiving.ts';
import { announcePiece } from './streamingDownload.ts';

const changesPerBatch = 1_000;
/** Target message size. It is small enough for a slow link to carry several messages before a timeout. */
const targetMessageBytes = 100_000;
const retryMinMs = 1_000;
/** Every nth batch sends the oldest changes first, to prevent starvation. */
const fifoBatchInterval = 4;
const attemptsMax = 3;
/**
 * The key under which a rejected file is reported in `ReplicaContext.failures`. Sync rounds succeed while the file
 * waits for its retry, but `status` must still show the reason.
 */
const rejectedFileStatusKey = 'file_refused';
const deltaBasesMax = 1_000;
/** Number of pieces that are looked up on the server concurrently. */
const lookupConcurrency = 16;

/** Sends queued changes for at most `timeSliceMs`. */
export const pushQueued = async (
  world: ActorWorld,
  context: ReplicaContext,
  timeSliceMs: number,
  signal: AbortSignal,
): Promise<StepResult> => {
  const { clock } = world;
  const { records } = context.replica;
  const deadlineMs = clock.elapsed() + timeSliceMs;
  if (records.queue.size > 0) await checkClockJump(world, context);
  else context.failures.delete(rejectedFileStatusKey);
  // The empty message restores the rotation, and makes running replicas load it.
  if (context.coordinator.isRotationLost?.() === true && context.link.serverFullError === undefined)
    await publish(world, context, []);
  for (let batchNumber = 1; clock.elapsed() < deadlineMs; batchNumber++) {
    const orderBy = batchNumber % fifoBatchInterval === 0 ? 'age' : 'priority';
    const queuedChanges = records.queue.listReady(clock.now(), changesPerBatch, orderBy);
    if (queuedChanges.length === 0) return { hasMoreWork: false };
    if (await withdrawIgnored(context, queuedChanges)) continue;
    if (context.link.serverFullError !== undefined) throw context.link.serverFullError;
    const serverNowMs = clock.now() - context.link.clockOffsets.aheadMs;
    const futureDatedChanges = queuedChanges.filter(
      ({ change }) => Math.max(change.updatedAt.ms, change.lifetime?.sinceMs ?? 0) > serverNowMs + clockSkewMaxMs,
    );
    if (futureDatedChanges.length > 0) {
      await context.replica.resetTimestamps(futureDatedChanges, serverNowMs);
      continue;
    }
    const readyChanges = queuedChanges.filter(({ change }) => !needsUpload(change));
    if (readyChanges.length > 0) await sendChanges(world, context, readyChanges);
    for (
      let remainingChanges = orderSmallFilesFirst(queuedChanges);
      remainingChanges.length > 0 && clock.elapsed() < deadlineMs;
    ) {
      signal.throwIfAborted();
      const batch = takeBatch(remainingChanges, ({ change }) => change.file);
      remainingChanges = remainingChanges.slice(batch.length);
      if (!(await sendWithContents(world, context, batch, deadlineMs, signal))) break;
    }
  }
  return { hasMoreWork: true };
};

/** Dequeues new files that an ignore rule has excluded since they were queued. Returns whether there were any. */
const withdrawIgnored = async (
  { disk, replica }: ReplicaContext,
  queuedChanges: readonly QueuedChange[],
): Promise<boolean> => {
  // Reload the ignore rules first, because a new ignore file may have just arrived from another replica.
  disk?.refresh();
  const ignoredChanges = queuedChanges.filter(({ change: { file } }) => {
    const { kind, path } = file;
    return disk?.isMasked(path) === false && kind !== 'deleted' && disk.isIgnored(path, kind === 'folder');
  });
  return ignoredChanges.length > 0 && replica.withdrawUnsent(ignoredChanges);
};

/**
 * Re-uploads content that another replica needs and the server no longer has, such as an old version. Returns whether
 * the next round must continue.
 */
export const uploadMissing = async (
  world: ActorWorld,
  context: ReplicaContext,
  timeSliceMs: number,
  signal: AbortSignal,
): Promise<boolean> => {
  const deadlineMs = world.clock.elapsed() + timeSliceMs;
  const { history, records } = context.replica;
  const missingBlobs = blobsMissingOnPeers(context);
  if (records.queue.size === 0)
    for (const hash of context.sending.uploads.keys())
      if (!missingBlobs.has(hash)) context.sending.uploads.delete(hash);
  for (const [hash, size] of missingBlobs) {
    const path = records.findByContent(hash, size)?.path ?? history.findByContent(hash)?.file.path;
    if (path === undefined) continue;
    // The server may have lost the previous version too, so do not use it as a delta base.
    const deltaBase = context.sending.deltaBases.get(hash);
    if (deltaBase?.previousContent !== undefined) context.sending.deltaBases.set(hash, { hashes: deltaBase.hashes });
    const state = await uploadOrRollBack(world, context, { hash, path, size }, deadlineMs, signal);
    if (state === 'inProgress') return true;
    context.sending.uploads.delete(hash);
  }
  return false;
};

/** Returns the sizes of the blobs that other replicas need but could not get from the server, by hash. */
export const blobsMissingOnPeers = ({ peers }: ReplicaContext): ReadonlyMap<string, number> =>
  new Map([...peers.values()].flatMap(({ lacks: missingBlobs = {} }) => Object.entries(missingBlobs)));

/** Uploads content and then sends the changes. Returns false if some content has yet to be stored. */
const sendWithContents = async (
  world: ActorWorld,
  context: ReplicaContext,
  queuedChanges: readonly QueuedChange[],
  deadlineMs: number,
  signal: AbortSignal,
): Promise<boolean> => {
  const uploads = queuedChanges.map(({ change }) => uploadOrRollBack(world, context, change.file, deadlineMs, signal));
  const outcomes = await Promise.all(uploads).catch(async (error: unknown) => {
    // The deletions that wait for these files may be what makes space for them.
    const { records, tables } = context.replica;
    if (isStorageLimitReached(error) && (await tables.write(() => records.queue.releaseDeletions()))) {
      await Promise.allSettled(uploads);
      return undefined;
    }
    // If the server is full, postpone only the large files, because smaller ones may still fit.
    const rejectedChanges = isServerFull(error) ? queuedChanges.filter(({ change }) => isLarge(change.file)) : [];
    for (const entry of rejectedChanges) await postpone(world, context, entry);
    if (rejectedChanges.length > 0) context.failures.set(rejectedFileStatusKey, errorText(error));
    throw error;
  });
  if (outcomes === undefined) return false;
  const finishedChanges = queuedChanges.filter((_, i) => outcomes[i] !== 'inProgress');
  for (const { change } of finishedChanges)
    for (const cache of [context.sending.uploads, context.sending.deltaBases]) cache.delete(change.file.hash);
  const readyChanges = queuedChanges.filter(
    (entry, i) => outcomes[i] === 'stored' || (outcomes[i] === 'changed' && isContentLost(context, entry)),
  );
  await sendChanges(world, context, readyChanges);
  if (readyChanges.some(({ attempts }) => attempts > 0)) context.failures.delete(rejectedFileStatusKey);
  for (const entry of finishedChanges) if (!readyChanges.includes(entry)) await postpone(world, context, entry);
  return finishedChanges.length === queuedChanges.length;
};

/**
 * Whether the change is a losing version or conflict copy whose content can no longer be read. Such a change is sent
 * without its content, because other replicas must still learn of the version.
 */
const isContentLost = ({ replica }: ReplicaContext, { attempts, change }: QueuedChange): boolean => {
  const record = replica.records.file(change.file.path);
  if (attempts < attemptsMax || record === undefined) return false;
  return record.disk === undefined || changeIdOf(record.versions[0]) !== changeIdOf(change);
};

/** Returns the changes that have content, small files first. Changes to the same path keep their order. */
const orderSmallFilesFirst = (queuedChanges: readonly QueuedChange[]): readonly QueuedChange[] => {
  const deferredPaths = new Set<string>();
  const smallChanges: QueuedChange[] = [];
  const largeChanges: QueuedChange[] = [];
  for (const entry of queuedChanges.filter(({ change }) => needsUpload(change))) {
    const { file } = entry.change;
    if (isLarge(file)) deferredPaths.add(file.path);
    (deferredPaths.has(file.path) ? largeChanges : smallChanges).push(entry);
  }
  return [...smallChanges, ...largeChanges];
};

/** Whether the file has content that is not inlined. */
const needsUpload = ({ file }: ChangeEvent): boolean => file.kind === 'file' && file.data === undefined;

/** Publishes messages one at a time, so that every replica receives them in the same order. */
const sendChanges = async (
  world: ActorWorld,
  context: ReplicaContext,
  queuedChanges: readonly QueuedChange[],
): Promise<void> => {
  // Aim for at most half of the server's limit, because a message can exceed the target by one change and a signature.
  const targetBytes = Math.min(targetMessageBytes, (context.coordinator.maxPayload ?? Number.POSITIVE_INFINITY) / 2);
  for (let index = 0; index < queuedChanges.length; ) {
    const first = index;
    for (let bytes = 0; index < queuedChanges.length && bytes < targetBytes; index++)
      bytes += queuedChanges[index]?.encodedChange.length ?? 0;
    await publish(world, context, queuedChanges.slice(first, index));
  }
};

/** Publishes the changes as one signed message, and removes them from the queue. */
const publish = async (
  { identity }: ActorWorld,
  { coordinator, replica, share }: ReplicaContext,
  queuedChanges: readonly QueuedChange[],
): Promise<void> => {
  const { region } = replica;
  const message = signBody(
    share,
    region,
    encodeCborArray(queuedChanges.map(({ encodedChange }) => encodedChange)),
    (bytes) => identity.sign(bytes),
  );
  const sequence = await coordinator.publish(region, hashOf(message), message);
  await replica.markSent(queuedChanges, sequence);
};

/** Schedules another attempt to send a change, with a backoff. */
const postpone = async (
  { clock, metrics, self }: ActorWorld,
  { replica }: ReplicaContext,
  { attempts, rowId }: QueuedChange,
): Promise<void> => {
  metrics.count('sync_failures_total', { region: replica.region });
  const waitMs = backoffMs(attempts, { minMs: retryMinMs, maxMs: retryMaxMs });
  await replica.tables.write(() => replica.records.queue.postpone(rowId, clock.now() + waitMs));
  clock.after(waitMs, () => void self.send({ type: 'changes.queued' }));
};

/** Whether the server has every piece of this content. Touching them also protects them from garbage collection. */
const isStoredOnServer = async (context: ReplicaContext, hash: string, size: number): Promise<boolean> => {
  const { coordinator } = context;
  if (!(await coordinator.touchBlob(hash))) return false;
  if (size <= pieceBytes) return true;
  const pieceList = await coordinator.loadBlob(hash);
  return pieceList !== undefined && confirmPieces(context, decodePieceList(pieceList));
};

/** Returns false if a piece is missing. It touches all but `ownPieces`, whose revisions a rollback still needs. */
const confirmPieces = async (
  { coordinator }: ReplicaContext,
  pieces: readonly string[],
  ownPieces?: ReadonlyMap<string, number>,
): Promise<boolean> => {
  const confirm = async (piece: string): Promise<boolean> =>
    ownPieces?.has(piece) === true
      ? (await coordinator.blobRevision(piece)) !== undefined
      : coordinator.touchBlob(piece);
  for (let index = 0; index < pieces.length; index += lookupConcurrency) {
    const arePresent = await Promise.all(pieces.slice(index, index + lookupConcurrency).map(confirm));
    if (arePresent.includes(false)) return false;
  }
  return true;
};

/** Remembers a large file's piece hashes and previous content, for delta uploads. */
export const rememberDeltaBase = (
  { replica, sending: { deltaBases } }: Pick<ReplicaContext, 'replica' | 'sending'>,
  path: string,
  hash: string,
  hashes: readonly string[],
): void => {
  const diskRecord = replica.records.file(path)?.disk;
  const isChanged = diskRecord?.kind === 'file' && diskRecord.size > inlineBytesMax && diskRecord.hash !== hash;
  if (!isChanged && hashes.length === 1) return;
  deltaBases.set(hash, {
    hashes,
    ...(isChanged && { previousContent: { hash: diskRecord.hash, size: diskRecord.size } }),
  });
  // Bound the cache, because files may change faster than they can be sent.
  for (const oldestHash of deltaBases.keys()) if (deltaBases.size > deltaBasesMax) deltaBases.delete(oldestHash);
};

/** Returns the piece hashes of some content, or undefined if the server does not have its piece list. */
export const fetchPieceList = async (
  { coordinator }: ReplicaContext,
  { hash, size }: Pick<FileMetadata, 'hash' | 'size'>,
): Promise<readonly string[] | undefined> => {
  if (size <= pieceBytes) return [hash];
  const pieceList = await coordinator.loadBlob(hash);
  return pieceList === undefined ? undefined : decodePieceList(pieceList);
};

/** Like `uploadContent`, but rolls back all incomplete uploads if the server is full. */
const uploadOrRollBack = async (
  ...[world, context, file, deadlineMs, signal]: Parameters<typeof uploadContent>
): ReturnType<typeof uploadContent> => {
  try {
    return await withServerSpace(world, context, signal, () => uploadContent(world, context, file, deadlineMs, signal));
  } catch (error) {
    if (isServerFull(error)) await rollBackUploads(world, context, signal);
    throw error;
  }
};

/**
 * Sends a file to the peers if possible, and otherwise uploads the pieces that the server is missing. Returns `changed`
 * if the file has been modified and a newer change will follow, or `inProgress` if the time slice ended. Its pieces are
 * not garbage-collected while the change is queued (garbageCollection.ts).
 */
const uploadContent = async (
  world: ActorWorld,
  context: ReplicaContext,
  file: Pick<FileMetadata, 'hash' | 'path' | 'size'>,
  deadlineMs: number,
  signal: AbortSignal,
): Promise<'stored' | 'changed' | 'inProgress'> => {
  const { concurrency, coordinator, replica, sending } = context;
  const { peerTransfer, unfinishedPieces, uploads } = sending;
  const { hash, path, size } = file;
  const hashes = uploads.get(hash) ?? [];
  const isPeerTransfer = peerTransfer?.file.hash === hash && peerTransfer.state !== 'refused';
  if (hashes.length === 0 && !isPeerTransfer && (await isStoredOnServer(context, hash, size))) return 'stored';
  const source = replica.records.findByContent(hash, size);
  if (!hasDisk(context)) return 'changed';
  const read = createPieceReader(context, hash, size);
  const deltaBase = context.sending.deltaBases.get(hash);
  const canOfferToPeers = source !== undefined && hashes.length === 0;
  const peerOutcome = canOfferToPeers ? await sendToPeers(world, context, file, read, deadlineMs, signal) : 'refused';
  if (peerOutcome !== 'refused') return peerOutcome === 'delivered' ? 'stored' : 'inProgress';
  const oldPieces =
    deltaBase?.previousContent === undefined ? [] : ((await fetchPieceList(context, deltaBase.previousContent)) ?? []);
  const storedPieces = new Set(oldPieces);
  const storePiece = createPieceUploader(world, context, file, oldPieces, signal);
  const yielder = new Yielder(world.clock, signal);
  const pieceCount = Math.ceil(size / pieceBytes);
  uploads.set(hash, hashes);
  let isChanged = false;
  await mapInOrder({
    concurrency: () => concurrency.sending,
    startIndex: hashes.length,
    endIndex: () => pieceCount,
    shouldStop: () => isChanged || world.clock.elapsed() >= deadlineMs,
    work: async (index) => {
      const scannedHash = deltaBase?.hashes[index] ?? '';
      // An unchanged piece is not read. The check below confirms that the server has it.
      if (storedPieces.has(scannedHash)) return scannedHash;
      await yielder.yieldIfDue();
      const piece = tryRead(() => read(index * pieceBytes));
      const pieceHash = piece === undefined ? '' : hashOf(piece);
      if (piece !== undefined && pieceCount > 1) claimPiece(context, hash, pieceHash);
      if (piece === undefined || (pieceCount === 1 && pieceHash !== hash)) isChanged = true;
      else if (pieceCount === 1 || !(await coordinator.touchBlob(pieceHash))) await storePiece(index, pieceHash, piece);
      if (piece !== undefined) releasePieceBuffer(piece);
      return pieceHash;
    },
    onResult: async (pieceHash, index) => {
      if (isChanged) return;
      hashes.push(pieceHash);
      if (pieceCount > 1) await announcePiece(world, context, file, hashes);
      trackProgress(context, { doing: 'sending', path, bytes: Math.min(size, (index + 1) * pieceBytes), of: size });
    },
  });
  if (isChanged) return 'changed';
  if (hashes.length < pieceCount) return 'inProgress';
  if (contentHash(hashes) !== hash) return 'changed';
  // A full server may have dropped a piece meanwhile, and a reused one may have been transferred only peer to peer.
  const uncertainPieces = hashes.filter((piece) => pieceCount > 1 || storedPieces.has(piece));
  if (!(await confirmPieces(context, uncertainPieces, unfinishedPieces))) {
    uploads.delete(hash);
    sending.deltaBases.set(hash, { hashes });
    return 'inProgress';
  }
  if (pieceCount > 1) await coordinator.storeBlob(hash, encodePieceList(hashes));
  for (const pieceHash of hashes) unfinishedPieces.delete(pieceHash);
  return 'stored';
};
