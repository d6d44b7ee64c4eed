/**
 * Transfers a large file peer to peer while all other replicas are online. Each peer fetches the 4 MB pieces from this
 * replica and reports when it has them all. The server gets the piece list first and the pieces afterwards
 * (uploading.ts). If a replica is offline or cannot accept the file, it goes through the server like any other.
 */

import { encodeCbor } from '../../../bus/codec.ts';
import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import { pollUntil } from '../../../timing/waiting.ts';
import { type FileMetadata, signBody } from '../../messages/change.ts';
import { contentHash, encodePieceList, hashOf, pieceBytes, releasePieceBuffer } from '../../messages/content.ts';
import { isOnline } from '../../messages/regionState.ts';
import type { PeerSource } from '../../server/peerProtocol.ts';
import { type FolderContext, hasDisk, type PeerTransfer, type ReplicaContext } from '../context.ts';
import { tryRead } from '../disk.ts';
import { Yielder } from '../yielder.ts';
import { inactiveAfterMsDefault } from './garbageCollection.ts';
import { addPendingUploads } from './pendingUploads.ts';
import { trackProgress } from './progress.ts';

/**
 * Minimum size for a peer-to-peer transfer. Smaller files are just as fast through the server, and the sender does not
 * have to wait for peers.
 */
export const peerTransferBytesMin = 8 * pieceBytes;
/** The transfer is abandoned if no peer sends a request for this long. */
const idleTimeoutMs = 5_000;
const pollMs = 20;
/**
 * Maximum average time per piece when sending to several peers. On a slower link, the file is uploaded once to the
 * server instead.
 */
const slowPieceMs = 2_000;

/** Delay before a failed offer is repeated. */
const reofferDelayMs = 30_000;

type FileContentRef = Pick<FileMetadata, 'hash' | 'path' | 'size'>;
/** Reads the piece that starts at this offset. */
type ReadPiece = (offset: number) => Uint8Array;

/**
 * Returns the names of the other active replicas. Returns an empty list unless all of them are online and support
 * peer-to-peer transfers (`takes`).
 */
export const availablePeers = (
  { clock }: ActorWorld,
  { inactiveAfterMs = inactiveAfterMsDefault, peers }: ReplicaContext,
): readonly string[] => {
  const nowMs = clock.now();
  const activePeers = [...peers.values()].filter(({ atMs }) => atMs > nowMs - inactiveAfterMs);
  return activePeers.every((peer) => peer.takes === true && isOnline(peer, nowMs))
    ? activePeers.map((peer) => peer.region)
    : [];
};

/**
 * Transfers a file to the peers. Returns `refused` if it must be uploaded to the server instead, or `inProgress` if the
 * time slice ended and the next call must continue.
 */
export const sendToPeers = async (
  world: ActorWorld,
  context: ReplicaContext,
  file: FileContentRef,
  readPiece: ReadPiece,
  deadlineMs: number,
  signal: AbortSignal,
): Promise<'delivered' | 'inProgress' | 'refused'> => {
  const { clock } = world;
  if (file.size < peerTransferBytesMin) return 'refused';
  const previousTransfer =
    context.sending.peerTransfer?.file.hash === file.hash ? context.sending.peerTransfer : undefined;
  const canReoffer =
    previousTransfer?.state === 'refused' && clock.elapsed() - previousTransfer.startMs > reofferDelayMs;
  const needsOffer = previousTransfer === undefined || canReoffer;
  const hashes =
    needsOffer && availablePeers(world, context).length > 0
      ? await computePieceHashes(world, context, file, readPiece, deadlineMs, signal)
      : [];
  if (hashes === undefined) return 'inProgress';
  const peerTransfer = needsOffer ? await offerToPeers(world, context, file, hashes) : previousTransfer;
  context.sending.peerTransfer = peerTransfer;
  const pollOptions = { intervalMs: pollMs, timeoutMs: deadlineMs - clock.elapsed(), signal };
  const isFinished = await pollUntil(clock, () => checkTransferFinished(clock.elapsed(), peerTransfer), pollOptions);
  if (!isFinished) return 'inProgress';
  context.sending.streamingTransfer = undefined;
  if (peerTransfer.state === 'refused') return 'refused';
  const previousContent = context.sending.deltaBases.get(file.hash)?.previousContent;
  await addPendingUploads(context.replica, [{ ...file, ...(previousContent && { old: previousContent }) }]);
  context.backgroundUploads.lastServedMs = clock.elapsed();
  // Discard the finished transfer, so that the file can be offered again to a replica that needs it later.
  context.sending.peerTransfer = undefined;
  return 'delivered';
};

/** Marks a slow, stalled or unwanted transfer as `refused`. Returns whether the transfer is now complete or refused. */
const checkTransferFinished = (nowMs: number, peerTransfer: PeerTransfer): boolean => {
  const { acknowledgedPieces, lastActiveMs, pendingPeers, startMs, state } = peerTransfer;
  const piecesPerPeer = acknowledgedPieces / pendingPeers.size;
  const isSlow = pendingPeers.size > 1 && nowMs - startMs > slowPieceMs * (1 + piecesPerPeer);
  const isStalled = pendingPeers.size > 0 && nowMs - lastActiveMs > idleTimeoutMs;
  // If every peer ignores the file, it goes to the server for replicas that join later.
  const isIgnoredByAll = pendingPeers.size === 0 && state === 'offered';
  if (isSlow || isStalled || isIgnoredByAll) peerTransfer.state = 'refused';
  return peerTransfer.state === 'refused' || pendingPeers.size === 0;
};

/**
 * Returns the piece hashes, or undefined if the time slice ended and the next call must continue. A file that was
 * scanned before a restart is read again. The list is empty if the file has since changed or become unreadable.
 */
export const computePieceHashes = async (
  { clock }: ActorWorld,
  { sending: { deltaBases } }: ReplicaContext,
  { hash, size }: FileContentRef,
  readPiece: ReadPiece,
  deadlineMs: number,
  signal: AbortSignal,
): Promise<readonly string[] | undefined> => {
  const deltaBase = deltaBases.get(hash);
  const hashes = [...(deltaBase?.hashes ?? [])];
  const yielder = new Yielder(clock, signal);
  for (let offset = hashes.length * pieceBytes; offset < size; offset += pieceBytes) {
    if (clock.elapsed() >= deadlineMs) return undefined;
    await yielder.yieldIfDue();
    const piece = tryRead(() => readPiece(offset));
    if (piece === undefined) return [];
    hashes.push(hashOf(piece));
    releasePieceBuffer(piece);
    deltaBases.set(hash, { ...deltaBase, hashes });
  }
  if (contentHash(hashes) === hash) return hashes;
  deltaBases.delete(hash);
  return [];
};

/** Announces the file to the peers. If that is not possible, the returned transfer is already `refused`. */
const offerToPeers = async (
  world: ActorWorld,
  context: ReplicaContext,
  file: FileContentRef,
  hashes: readonly string[],
): Promise<PeerTransfer> => {
  const { coordinator } = context;
  const { clock } = world;
  const pendingPeers = new Set(availablePeers(world, context));
  const offsets = new Map(hashes.map((hash, index) => [hash, index * pieceBytes]));
  const state =
    pendingPeers.size === 0 || hashes.length === 0 || coordinator.serveToPeers === undefined ? 'refused' : 'offered';
  if (state === 'offered') await coordinator.storeBlob(file.hash, encodePieceList(hashes));
  const startMs = clock.elapsed();
  const peerTransfer: PeerTransfer = {
    file,
    offsets,
    pendingPeers,
    state,
    startMs,
    lastActiveMs: startMs,
    acknowledgedPieces: 0,
  };
  if (state === 'refused') return peerTransfer;
  // Register the transfer first, because peers may request pieces as soon as they see the offer.
  context.sending.peerTransfer = peerTransfer;
  await announceOffer(world, context, [file.path, file.hash, file.size]);
  return peerTransfer;
};

export const announceOffer = async (
  { identity }: ActorWorld,
  { coordinator, replica: { region }, share }: ReplicaContext,
  payload: readonly unknown[],
): Promise<void> => {
  const message = signBody(share, region, encodeCbor(payload), (bytes) => identity.sign(bytes));
  await coordinator.announce?.(region, message, 'offered');
};

/** Returns a reader for content in the folder or, if it was replaced or lost a conflict, in the archive. */
export const createPieceReader = ({ disk, replica }: FolderContext, hash: string, size: number): ReadPiece => {
  const source = replica.records.findByContent(hash, size);
  return (offset) => {
    const length = Math.min(pieceBytes, size - offset);
    return source === undefined ? disk.readArchived(hash, offset, length) : disk.read(source.path, offset, length);
  };
};

/** Reads a piece or piece list that this read-only replica supplies because the server lacks it. */
const readServedBlob = (context: FolderContext, name: string): Uint8Array | undefined => {
  for (const [hash, { pieceList, offsets, size }] of context.sending.servedBlobs) {
    if (hash === name && pieceList !== undefined) return pieceList.slice();
    const offset = offsets.get(name);
    if (offset !== undefined) return tryRead(() => createPieceReader(context, hash, size)(offset));
  }
  return undefined;
};

/** Returns the handler that serves this replica's content to peers. */
export const createPeerSource = ({ clock }: ActorWorld, context: ReplicaContext): PeerSource => ({
  readBlob: (name) => {
    if (!hasDisk(context)) return undefined;
    const { disk, replica, sending } = context;
    const { streamingTransfer, peerTransfer } = sending;
    const transfer = [peerTransfer, streamingTransfer].find((candidate) => candidate?.offsets.has(name));
    const offset = transfer?.offsets.get(name);
    if (transfer === undefined || offset === undefined) return readServedBlob(context, name);
    const { path, size } = transfer.file;
    // Look the file up by hash, because it may have been moved.
    const sourcePath =
      transfer === peerTransfer ? replica.records.findByContent(peerTransfer.file.hash, size)?.path : path;
    if (sourcePath === undefined) return undefined;
    transfer.lastActiveMs = clock.elapsed();
    context.backgroundUploads.lastServedMs = transfer.lastActiveMs;
    const length = Math.min(pieceBytes, size - offset);
    trackProgress(context, { doing: 'sending', path, bytes: offset + length, of: size });
    return tryRead(() => disk.read(sourcePath, offset, length));
  },
  onStatus: (region, hash, status) => {
    const { peerTransfer } = context.sending;
    if (peerTransfer?.file.hash !== hash || !peerTransfer.pendingPeers.has(region)) return;
    peerTransfer.lastActiveMs = clock.elapsed();
    if (status === 'pieceReceived') peerTransfer.acknowledgedPieces++;
    else if (status === 'failed') peerTransfer.state = 'refused';
    else peerTransfer.pendingPeers.delete(region);
    if (status === 'completed' && peerTransfer.state === 'offered') peerTransfer.state = 'delivered';
  },
});
