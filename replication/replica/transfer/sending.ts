/**
 * Sends local changes. Content is uploaded before its change, so that no replica learns of a file that it cannot fetch.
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
import type { ActorWorld } from '../../../runtime/core/define.ts';
import type { StepResult } from '../../machines.ts';
import {
  type ChangeEvent,
  changeIdOf,
  contentHash,
  decodePieceList,
  encodePieceList,
  type FileMetadata,
  hashOf,
  inlineBytesMax,
  isLarge,
  pieceBytes,
  releasePiece,
  signBody,
  takeBatch,
} from '../../messages/change.ts';
import { ReplicationError } from '../../messages/errors.ts';
import { tryRead, Yielder } from '../disk.ts';
import { type QueuedChange, retryMaxMs } from '../records.ts';
import { clockSkewMaxMs } from '../replica.ts';
import { hasDisk, type ReplicaContext } from '../site.ts';
import { mapInOrder, runTransfer } from './contents.ts';
import { isRemovalPlanned } from './garbageCollection.ts';
import { createPieceReader, peerTransferBytesMin, sendToPeers } from './peerTransfer.ts';
import { checkClockJump } from './receiving.ts';
import { announcePiece } from './streamingDownload.ts';

const changesPerBatch = 1_000;
/** Target message size. It is small enough for a slow link to carry several messages before a timeout. */
const targetMessageBytes = 100_000;
const retryMinMs = 1_000;
/** Every nth batch sends the oldest changes first, to prevent starvation. */
const oldestFirstInterval = 4;
const attemptsMax = 3;
/**
 * The key under which a rejected file is reported in `Site.failures`. Sync rounds succeed while the file waits for its
 * retry, but `status` must still show the reason.
 */
const rejectedFailureKey = 'file_refused';
const deltaBasesMax = 1_000;
/** Number of pieces that are looked up on the server concurrently. */
const lookupConcurrency = 16;

/** Sends queued changes for at most `limitMs`. */
export const pushQueued = async (
  world: ActorWorld,
  context: ReplicaContext,
  limitMs: number,
  signal: AbortSignal,
): Promise<StepResult> => {
  const { clock } = world;
  const { records } = context.replica;
  const endMs = clock.elapsed() + limitMs;
  if (records.queueSize > 0) await checkClockJump(world, context);
  else context.failures.delete(rejectedFailureKey);
  for (let batch = 1; clock.elapsed() < endMs; batch++) {
    const queued = records.next(clock.now(), changesPerBatch, batch % oldestFirstInterval === 0);
    if (queued.length === 0) return { isMore: false };
    if (await withdrawIgnored(context, queued)) continue;
    if (context.link.full !== undefined) throw context.link.full;
    const serverMs = clock.now() - context.link.compared.aheadMs;
    const futureDated = queued.filter(({ change }) => change.updatedAt.ms > serverMs + clockSkewMaxMs);
    if (futureDated.length > 0) {
      await context.replica.redate(futureDated, serverMs);
      continue;
    }
    const ready = queued.filter(({ change }) => !hasContent(change));
    if (ready.length > 0) await sendChanges(world, context, ready);
    for (let rest = smallFirst(queued); rest.length > 0 && clock.elapsed() < endMs; ) {
      signal.throwIfAborted();
      const batch = takeBatch(rest, ({ change }) => change.file);
      rest = rest.slice(batch.length);
      if (!(await sendWithContents(world, context, batch, endMs, signal))) break;
    }
  }
  return { isMore: true };
};

/** Withdraws new files that became ignored before they were sent. Returns whether there were any. */
const withdrawIgnored = async (
  { disk, replica }: ReplicaContext,
  queued: readonly QueuedChange[],
): Promise<boolean> => {
  // The ignore file may have just arrived from another replica.
  disk?.check();
  const ignored = queued.filter(({ change: { file } }) => {
    const { kind, path } = file;
    return disk?.isMasked(path) === false && kind !== 'deleted' && disk.isIgnored(path, kind === 'folder');
  });
  return ignored.length > 0 && replica.withdraw(ignored);
};

/**
 * Re-uploads content that another replica needs and the server no longer has, such as an old version. Returns whether
 * the next round must continue.
 */
export const uploadMissing = async (
  world: ActorWorld,
  context: ReplicaContext,
  limitMs: number,
  signal: AbortSignal,
): Promise<boolean> => {
  const endMs = world.clock.elapsed() + limitMs;
  const { history, records } = context.replica;
  const missing = missingOnPeers(context);
  if (records.queueSize === 0)
    for (const hash of context.sending.uploads.keys()) if (!missing.has(hash)) context.sending.uploads.delete(hash);
  for (const [hash, size] of missing) {
    const path = records.withContent(hash, size)?.path ?? history.withContent(hash)?.file.path;
    if (path === undefined) continue;
    // The server may have lost the previous version too, so do not use it as a delta base.
    const base = context.sending.bases.get(hash);
    if (base?.old !== undefined) context.sending.bases.set(hash, { hashes: base.hashes });
    const state = await uploadOrRollBack(world, context, { hash, path, size }, endMs, signal);
    if (state === 'begun') return true;
    context.sending.uploads.delete(hash);
  }
  return false;
};

/** Returns the sizes of the blobs that other replicas need but could not get from the server, by hash. */
export const missingOnPeers = ({ others }: ReplicaContext): ReadonlyMap<string, number> =>
  new Map([...others.values()].flatMap(({ lacks = {} }) => Object.entries(lacks)));

export const isServerFull = (error: unknown): boolean =>
  error instanceof ReplicationError && error.code === 'STORE_FULL';

/** Rolls back incomplete uploads by deleting their pieces, unless they have been used since. */
export const rollBackUploads = async (context: ReplicaContext): Promise<void> => {
  const { coordinator, sending } = context;
  const { unfinished, uploads } = sending;
  const pieces = [...unfinished];
  // Peers may be online by the next attempt, so allow a new offer.
  context.sending.peerTransfer = undefined;
  unfinished.clear();
  uploads.clear();
  for (const [name, revision] of pieces) await coordinator.removeContent(name, revision);
};

/** Uploads content and then sends the changes. Returns false if the time slice ended before all content was stored. */
const sendWithContents = async (
  world: ActorWorld,
  context: ReplicaContext,
  queued: readonly QueuedChange[],
  endMs: number,
  signal: AbortSignal,
): Promise<boolean> => {
  const uploading = queued.map(({ change }) => uploadOrRollBack(world, context, change.file, endMs, signal));
  const states = await Promise.all(uploading).catch(async (error: unknown) => {
    // If the server is full, postpone only the large files, because smaller ones may still fit.
    const rejectedChanges = isServerFull(error) ? queued.filter(({ change }) => isLarge(change.file)) : [];
    for (const one of rejectedChanges) await postpone(world, context, one);
    if (rejectedChanges.length > 0) context.failures.set(rejectedFailureKey, errorText(error));
    throw error;
  });
  const finished = queued.filter((_, i) => states[i] !== 'begun');
  for (const { change } of finished)
    for (const all of [context.sending.uploads, context.sending.bases]) all.delete(change.file.hash);
  const ready = queued.filter(
    (one, i) => states[i] === 'stored' || (states[i] === 'changed' && isContentLost(context, one)),
  );
  await sendChanges(world, context, ready);
  if (ready.some(({ attempts }) => attempts > 0)) context.failures.delete(rejectedFailureKey);
  for (const one of finished) if (!ready.includes(one)) await postpone(world, context, one);
  return finished.length === queued.length;
};

/**
 * Whether this is a losing version or conflict copy whose content has been deleted. Other replicas must still learn of
 * it.
 */
const isContentLost = ({ replica }: ReplicaContext, { attempts, change }: QueuedChange): boolean => {
  const known = replica.records.file(change.file.path);
  if (attempts < attemptsMax || known === undefined) return false;
  return known.disk === undefined || changeIdOf(known.versions[0]) !== changeIdOf(change);
};

/** Returns the changes that have content, small files first. Changes to the same path keep their order. */
const smallFirst = (queued: readonly QueuedChange[]): readonly QueuedChange[] => {
  const deferredPaths = new Set<string>();
  const [small, large]: [QueuedChange[], QueuedChange[]] = [[], []];
  for (const one of queued.filter(({ change }) => hasContent(change))) {
    const { file } = one.change;
    if (isLarge(file)) deferredPaths.add(file.path);
    (deferredPaths.has(file.path) ? large : small).push(one);
  }
  return [...small, ...large];
};

/** Whether the file has content that is not inlined. */
const hasContent = ({ file }: ChangeEvent): boolean => file.kind === 'file' && file.data === undefined;

/** Publishes messages one at a time, so that every replica receives them in the same order. */
const sendChanges = async (
  world: ActorWorld,
  context: ReplicaContext,
  queued: readonly QueuedChange[],
): Promise<void> => {
  // A message exceeds the target by up to one change, and is then signed.
  const targetBytes = Math.min(targetMessageBytes, (context.coordinator.maxPayload ?? Number.POSITIVE_INFINITY) / 2);
  for (let at = 0; at < queued.length; ) {
    const first = at;
    for (let bytes = 0; at < queued.length && bytes < targetBytes; at++) bytes += queued[at]?.wire.length ?? 0;
    await publish(world, context, queued.slice(first, at));
  }
};

const publish = async (
  { identity }: ActorWorld,
  { coordinator, replica, share }: ReplicaContext,
  queued: readonly QueuedChange[],
): Promise<void> => {
  const { region } = replica;
  const message = signBody(share, region, encodeCborArray(queued.map(({ wire }) => wire)), (bytes) =>
    identity.sign(bytes),
  );
  const sequence = await coordinator.publish(region, hashOf(message), message);
  await replica.markSent(queued, sequence);
};

const postpone = async (
  { clock, metrics, self }: ActorWorld,
  { replica }: ReplicaContext,
  { attempts, number }: QueuedChange,
): Promise<void> => {
  metrics.count('sync_failures_total', { region: replica.region });
  const waitMs = Math.min(retryMaxMs, retryMinMs * 2 ** Math.min(attempts, 10));
  await replica.tables.write(() => replica.records.postpone(number, clock.now() + waitMs));
  clock.after(waitMs, () => void self.send({ type: 'changes.queued' }));
};

/** Whether the server has every piece of this content. */
const isStoredOnServer = async ({ coordinator }: ReplicaContext, hash: string, size: number): Promise<boolean> => {
  if (!(await coordinator.has(hash))) return false;
  if (size <= pieceBytes) return true;
  const list = await coordinator.load(hash);
  if (list === undefined) return false;
  const pieces = decodePieceList(list);
  for (let at = 0; at < pieces.length; at += lookupConcurrency) {
    const found = await Promise.all(pieces.slice(at, at + lookupConcurrency).map((piece) => coordinator.has(piece)));
    if (found.includes(false)) return false;
  }
  return true;
};

/** Remembers a large file's piece hashes and previous content, for delta uploads. */
export const rememberDeltaBase = (
  { replica, sending: { bases } }: ReplicaContext,
  path: string,
  hash: string,
  hashes: readonly string[],
): void => {
  const old = replica.records.file(path)?.disk;
  const isChanged = old?.kind === 'file' && old.size > inlineBytesMax && old.hash !== hash;
  if (!isChanged && hashes.length === 1) return;
  bases.set(hash, { hashes, ...(isChanged && { old: { hash: old.hash, size: old.size } }) });
  // Bound the cache, because files may change faster than they can be sent.
  for (const first of bases.keys()) if (bases.size > deltaBasesMax) bases.delete(first);
};

/** Returns the piece hashes of some content, or undefined if the server does not have its piece list. */
export const fetchPieceList = async (
  { coordinator }: ReplicaContext,
  { hash, size }: Pick<FileMetadata, 'hash' | 'size'>,
): Promise<readonly string[] | undefined> => {
  if (size <= pieceBytes) return [hash];
  const list = await coordinator.load(hash);
  return list === undefined ? undefined : decodePieceList(list);
};

/** Uploads one piece. `deltaBase` names a stored piece whose identical parts are reused. */
export const storePiece = async (
  { clock }: ActorWorld,
  context: ReplicaContext,
  name: string,
  piece: Uint8Array,
  deltaBase: string | undefined,
): Promise<void> => {
  const { coordinator, sending } = context;
  const isFullPiece = piece.length === pieceBytes && deltaBase === undefined;
  const store = () => coordinator.store(name, piece, deltaBase);
  await runTransfer(context, clock, 'sending', store, () => isFullPiece);
  const revision = await coordinator.revisionOf(name);
  if (revision !== undefined) sending.unfinished.set(name, revision);
};

/**
 * Uploads the pieces that the server is missing. Returns `changed` if the file has been modified and a newer change
 * will follow, or `begun` if the time slice ended. Its pieces are not garbage-collected while the change is queued
 * (garbageCollection.ts).
 */
const uploadOrRollBack = async (
  ...[world, context, ...others]: Parameters<typeof uploadContent>
): ReturnType<typeof uploadContent> => {
  try {
    return await uploadContent(world, context, ...others);
  } catch (error) {
    if (isServerFull(error)) await rollBackUploads(context);
    throw error;
  }
};

const uploadContent = async (
  world: ActorWorld,
  context: ReplicaContext,
  file: Pick<FileMetadata, 'hash' | 'path' | 'size'>,
  endMs: number,
  signal: AbortSignal,
): Promise<'stored' | 'changed' | 'begun'> => {
  const { concurrency, coordinator, onProgress, replica, sending } = context;
  const { peerTransfer, unfinished, uploads } = sending;
  const { hash, path, size } = file;
  const hashes = uploads.get(hash) ?? [];
  const isPeerTransfer = peerTransfer?.file.hash === hash && peerTransfer.state !== 'refused';
  if (hashes.length === 0 && !isPeerTransfer && (await isStoredOnServer(context, hash, size))) return 'stored';
  const source = replica.records.withContent(hash, size);
  if (!hasDisk(context)) return 'changed';
  const read = createPieceReader(context, hash, size);
  const base = context.sending.bases.get(hash);
  const isOffered = source !== undefined && hashes.length === 0;
  const peerOutcome = isOffered ? await sendToPeers(world, context, file, read, endMs, signal) : 'refused';
  if (peerOutcome !== 'refused') return peerOutcome === 'handed' ? 'stored' : 'begun';
  const old = base?.old === undefined ? [] : ((await fetchPieceList(context, base.old)) ?? []);
  // While a garbage collection is pending, every piece must be checked on the server.
  const storedPieces = new Set(isRemovalPlanned(context) ? [] : old);
  const yielder = new Yielder(world.clock, signal);
  const count = Math.ceil(size / pieceBytes);
  uploads.set(hash, hashes);
  let isChanged = false;
  await mapInOrder({
    concurrency: () => concurrency.sending,
    from: hashes.length,
    to: () => count,
    isOver: () => isChanged || world.clock.elapsed() >= endMs,
    work: async (at) => {
      const known = base?.hashes[at] ?? '';
      // The server may not have the pieces of a file that was transferred peer to peer.
      if (storedPieces.has(known) && (size < peerTransferBytesMin || (await coordinator.has(known)))) return known;
      await yielder.step();
      const piece = tryRead(() => read(at * pieceBytes));
      const name = piece === undefined ? '' : hashOf(piece);
      if (piece === undefined || (count === 1 && name !== hash)) isChanged = true;
      else if (count === 1) {
        const isFullPiece = piece.length === pieceBytes && old[at] === undefined;
        const sending = () => coordinator.store(name, piece, old[at]);
        await runTransfer(context, world.clock, 'sending', sending, () => isFullPiece);
      } else if (!(await coordinator.has(name))) await storePiece(world, context, name, piece, old[at]);
      if (piece !== undefined) releasePiece(piece);
      return name;
    },
    take: async (name, at) => {
      if (isChanged) return;
      hashes.push(name);
      if (count > 1) await announcePiece(world, context, file, hashes);
      onProgress?.({ doing: 'sending', path, bytes: Math.min(size, (at + 1) * pieceBytes), of: size });
    },
  });
  if (isChanged) return 'changed';
  if (hashes.length < count) return 'begun';
  if (contentHash(hashes) !== hash) return 'changed';
  if (count > 1) await coordinator.store(hash, encodePieceList(hashes));
  for (const name of hashes) unfinished.delete(name);
  return 'stored';
};
