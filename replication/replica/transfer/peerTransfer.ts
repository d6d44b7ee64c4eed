/**
 * Transfers a large file peer to peer while all other replicas are online. Each peer fetches the pieces from this
 * replica and reports when it has them all. The server gets the piece list first and the pieces afterwards
 * (uploading.ts). If a replica is offline or cannot accept the file, it goes through the server like any other.
 */
import { encodeCbor } from '../../../bus/codec.ts';
import type { ActorWorld } from '../../../runtime/core/define.ts';
import { delay } from '../../../timing/waiting.ts';
import {
  contentHash,
  encodePieceList,
  type FileMetadata,
  hashOf,
  pieceBytes,
  releasePiece,
  signBody,
} from '../../messages/change.ts';
import { isOnline } from '../../messages/regionState.ts';
import type { PeerSource } from '../../server/peerProtocol.ts';
import { tryRead, Yielder } from '../disk.ts';
import { type FolderContext, hasDisk, type PeerTransfer, type ReplicaContext } from '../site.ts';
import { inactiveAfterMsDefault } from './garbageCollection.ts';
import { addPendingUploads } from './pendingUploads.ts';

/**
 * Minimum size for a peer-to-peer transfer. Smaller files are just as fast through the server, and the sender does not
 * have to wait for peers.
 */
export const peerTransferBytesMin = 8 * pieceBytes;
/** The transfer is abandoned if no peer sends a request for this long. */
const idleTimeoutMs = 5_000;
const pollMs = 20;
/**
 * If a piece takes longer than this with several peers, the link is slow, and uploading once to the server is cheaper.
 */
const slowPieceMs = 2_000;

/** Delay before a failed offer is repeated. */
const reofferDelayMs = 30_000;

type Content = Pick<FileMetadata, 'hash' | 'path' | 'size'>;
/** Reads the piece that starts at this offset. */
type ReadPiece = (at: number) => Uint8Array;

/**
 * Returns the other active replicas. Returns an empty list unless all of them are online and support peer-to-peer
 * transfers.
 */
export const peersOf = (
  { clock }: ActorWorld,
  { awayMs = inactiveAfterMsDefault, others }: ReplicaContext,
): readonly string[] => {
  const nowMs = clock.now();
  const all = [...others.values()].filter(({ atMs }) => atMs > nowMs - awayMs);
  return all.every((one) => one.takes === true && isOnline(one, nowMs)) ? all.map((one) => one.region) : [];
};

/**
 * Transfers a file to the peers. Returns `refused` if it must be uploaded to the server instead, or `begun` if the time
 * slice ended and the next call must continue.
 */
export const sendToPeers = async (
  world: ActorWorld,
  context: ReplicaContext,
  file: Content,
  read: ReadPiece,
  endMs: number,
  signal: AbortSignal,
): Promise<'handed' | 'begun' | 'refused'> => {
  const { clock } = world;
  if (file.size < peerTransferBytesMin) return 'refused';
  const previousTransfer =
    context.sending.peerTransfer?.file.hash === file.hash ? context.sending.peerTransfer : undefined;
  const canReoffer =
    previousTransfer?.state === 'refused' && clock.elapsed() - previousTransfer.startMs > reofferDelayMs;
  const isNew = previousTransfer === undefined || canReoffer;
  const hashes =
    isNew && peersOf(world, context).length > 0
      ? await computePieceHashes(world, context, file, read, endMs, signal)
      : [];
  if (hashes === undefined) return 'begun';
  const peerTransfer = isNew ? await offerToPeers(world, context, file, hashes) : previousTransfer;
  context.sending.peerTransfer = peerTransfer;
  while (!isTransferOver(clock.elapsed(), peerTransfer)) {
    if (clock.elapsed() >= endMs) return 'begun';
    await delay(clock, pollMs, signal);
  }
  context.sending.early = undefined;
  if (peerTransfer.state === 'refused') return 'refused';
  const old = context.sending.bases.get(file.hash)?.old;
  await addPendingUploads(context.replica, [{ ...file, ...(old && { old }) }]);
  context.background.lastServedMs = clock.elapsed();
  // A replica that needs the file later gets a new offer.
  context.sending.peerTransfer = undefined;
  return 'handed';
};

/** Whether the transfer has completed or must fall back to the server. */
const isTransferOver = (nowMs: number, peerTransfer: PeerTransfer): boolean => {
  const { arrived, lastActiveMs, missing, startMs, state } = peerTransfer;
  const isSlow = missing.size > 1 && nowMs - startMs > slowPieceMs * (1 + arrived / missing.size);
  // If every peer ignores the file, it goes to the server for replicas that join later.
  if (missing.size > 0 ? nowMs - lastActiveMs > idleTimeoutMs || isSlow : state === 'offered')
    peerTransfer.state = 'refused';
  return peerTransfer.state === 'refused' || missing.size === 0;
};

/**
 * Returns the piece hashes, or undefined if the time slice ended and the next call must continue. A file that was
 * scanned before a restart is read again.
 */
export const computePieceHashes = async (
  { clock }: ActorWorld,
  { sending: { bases } }: ReplicaContext,
  { hash, size }: Content,
  read: ReadPiece,
  endMs: number,
  signal: AbortSignal,
): Promise<readonly string[] | undefined> => {
  const known = bases.get(hash);
  const hashes = [...(known?.hashes ?? [])];
  const yielder = new Yielder(clock, signal);
  for (let at = hashes.length * pieceBytes; at < size; at += pieceBytes) {
    if (clock.elapsed() >= endMs) return undefined;
    await yielder.step();
    const piece = tryRead(() => read(at));
    // The file has changed since the scan.
    if (piece === undefined) return [];
    hashes.push(hashOf(piece));
    releasePiece(piece);
    bases.set(hash, { ...known, hashes });
  }
  if (contentHash(hashes) === hash) return hashes;
  bases.delete(hash);
  return [];
};

const offerToPeers = async (
  world: ActorWorld,
  context: ReplicaContext,
  file: Content,
  hashes: readonly string[],
): Promise<PeerTransfer> => {
  const { coordinator } = context;
  const { clock } = world;
  const missing = new Set(peersOf(world, context));
  const offsets = new Map(hashes.map((hash, at) => [hash, at * pieceBytes]));
  const state = missing.size === 0 || hashes.length === 0 || coordinator.serve === undefined ? 'refused' : 'offered';
  if (state === 'offered') await coordinator.store(file.hash, encodePieceList(hashes));
  const startMs = clock.elapsed();
  const peerTransfer: PeerTransfer = { file, offsets, missing, state, startMs, lastActiveMs: startMs, arrived: 0 };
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
  const source = replica.records.withContent(hash, size);
  return (at) => {
    const length = Math.min(pieceBytes, size - at);
    return source === undefined ? disk.readArchived(hash, at, length) : disk.read(source.path, at, length);
  };
};

const readServedBlob = (context: FolderContext, name: string): Uint8Array | undefined => {
  for (const [hash, { list, offsets, size }] of context.sending.served) {
    if (hash === name && list !== undefined) return list.slice();
    const at = offsets.get(name);
    if (at !== undefined) return tryRead(() => createPieceReader(context, hash, size)(at));
  }
  return undefined;
};

/** Returns the handler that serves this replica's content to peers. */
export const createPeerSource = ({ clock }: ActorWorld, context: ReplicaContext): PeerSource => ({
  find: (name) => {
    if (!hasDisk(context)) return undefined;
    const { disk, onProgress, replica, sending } = context;
    const { early, peerTransfer } = sending;
    const served = [peerTransfer, early].find((one) => one?.offsets.has(name));
    const at = served?.offsets.get(name);
    if (served === undefined || at === undefined) return readServedBlob(context, name);
    const { path, size } = served.file;
    // Look the file up by hash, because it may have been moved.
    const source = served === peerTransfer ? replica.records.withContent(peerTransfer.file.hash, size)?.path : path;
    if (source === undefined) return undefined;
    served.lastActiveMs = clock.elapsed();
    context.background.lastServedMs = served.lastActiveMs;
    const length = Math.min(pieceBytes, size - at);
    onProgress?.({ doing: 'sending', path, bytes: at + length, of: size });
    return tryRead(() => disk.read(source, at, length));
  },
  onStatus: (region, hash, outcome) => {
    const { peerTransfer } = context.sending;
    if (peerTransfer?.file.hash !== hash || !peerTransfer.missing.has(region)) return;
    peerTransfer.lastActiveMs = clock.elapsed();
    if (outcome === 'works') peerTransfer.arrived++;
    else if (outcome === 'left') peerTransfer.state = 'refused';
    else peerTransfer.missing.delete(region);
    if (outcome === 'took' && peerTransfer.state === 'offered') peerTransfer.state = 'taken';
  },
});
