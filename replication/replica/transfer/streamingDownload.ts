/**
 * Prefetches large files while another replica is still uploading or hashing them, before their changes are published.
 * The sender reports its progress in *announcements*, which are signed messages that the server does not store. Files
 * are transferred in 4 MB *pieces*, and a `region` is the name of a replica.
 */
import { z } from 'zod';
import { encodeCbor } from '../../../bus/codec.ts';
import { errorText } from '../../../protocol/errors.ts';
import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import { delay } from '../../../timing/waiting.ts';
import { signBody } from '../../messages/change.ts';
import { decodePieceList, hashOf, pieceBytes } from '../../messages/content.ts';
import { pathProblem } from '../../messages/paths.ts';
import type { Announcement } from '../../server/coordinator.ts';
import type { PeerTransferStatus } from '../../server/peerProtocol.ts';
import type { FolderContext, IncomingFile, ReplicaContext } from '../context.ts';
import { ContentFetcher } from './contentFetcher.ts';
import { verifyAndDecodeMessage } from './receiving.ts';
import { placeholderNames, streamingTempName } from './streamingUpload.ts';

const pathSchema = z.string().refine((path) => pathProblem(path) === undefined);
const hashSchema = z.string().regex(/^[0-9a-f]{64}$/);
const sizeSchema = z.int().min(pieceBytes);

/** Announces an uploaded piece: the file's path, hash and size, followed by the piece's index and hash. */
const pieceStoredSchema = z.tuple([pathSchema, hashSchema, sizeSchema, z.int().min(0), hashSchema]);

/** Path, hash and size of a file that is offered peer to peer (peerTransfer.ts). */
const peerOfferSchema = z.tuple([pathSchema, hashSchema, sizeSchema]);

/** Path and size of a file that the sender is still hashing. */
const streamingOfferSchema = z.tuple([pathSchema, sizeSchema]);

/** Announces that another piece of a file has been stored on the server. */
export const announcePiece = async (
  { identity }: ActorWorld,
  { coordinator, replica: { region }, share }: ReplicaContext,
  { hash, path, size }: IncomingFile['file'],
  hashes: readonly string[],
): Promise<void> => {
  const pieceIndex = hashes.length - 1;
  const payload: z.infer<typeof pieceStoredSchema> = [path, hash, size, pieceIndex, hashes[pieceIndex] ?? ''];
  await coordinator.announce?.(
    region,
    signBody(share, region, encodeCbor(payload), (bytes) => identity.sign(bytes)),
  );
};

/** Handles an announcement. Returns whether there is new work. */
export const handleAnnouncement = async (
  world: ActorWorld,
  context: ReplicaContext,
  { data, region }: Announcement,
): Promise<boolean> => {
  if (region === context.replica.region) return false;
  const message = await verifyAndDecodeMessage(world, context, {
    region,
    data,
    sequence: 0,
    storedMs: world.clock.now(),
  });
  if (message?.changes.length === 0) {
    // An empty announcement means that the sender has published a new state, so force a state exchange to read it.
    context.lastPublished.atMs = Number.NEGATIVE_INFINITY;
    return true;
  }
  const peerOffer = peerOfferSchema.safeParse(message?.changes);
  if (peerOffer.success) return handleOffer(context, region, ...peerOffer.data);
  const streamingOffer = streamingOfferSchema.safeParse(message?.changes);
  if (streamingOffer.success) return handleStreamingOffer(context, region, ...streamingOffer.data);
  const { data: payload } = pieceStoredSchema.safeParse(message?.changes);
  if (payload === undefined) return false;
  const [path, hash, size, pieceIndex, pieceHash] = payload;
  const transfer = context.downloads.incoming.get(region);
  if (pieceIndex === 0) context.downloads.incoming.set(region, { file: { hash, path, size }, hashes: [pieceHash] });
  else if (transfer?.file.hash === hash && transfer.hashes.length === pieceIndex) transfer.hashes.push(pieceHash);
  return context.downloads.incoming.has(region);
};

/** Registers a file that a peer offers. Returns false if the server has no valid piece list for it. */
const handleOffer = async (
  context: ReplicaContext,
  sourcePeer: string,
  path: string,
  hash: string,
  size: number,
): Promise<boolean> => {
  const pieceList = await context.coordinator.loadBlob(hash);
  if (pieceList === undefined || hashOf(pieceList) !== hash) return false;
  const hashes = [...decodePieceList(pieceList)];
  if (context.downloads.stagedPieces.get(hash)?.length === hashes.length)
    await context.coordinator.reportToPeer?.(sourcePeer, context.replica.region, hash, 'completed');
  context.downloads.incoming.set(sourcePeer, { file: { hash, path, size }, hashes, sourcePeer });
  return true;
};

/** Registers a file that a peer offers before hashing it. Always returns true, because there is nothing to verify. */
const handleStreamingOffer = (context: ReplicaContext, sourcePeer: string, path: string, size: number): boolean => {
  const hash = streamingTempName(sourcePeer);
  // All files streamed by this peer use the same staging name, so discard the piece hashes of the previous file.
  context.downloads.stagedPieces.delete(hash);
  context.downloads.incoming.set(sourcePeer, {
    file: { hash, path, size },
    hashes: [...placeholderNames({ path, size })],
    sourcePeer,
    isStreaming: true,
  });
  return true;
};

/** Prefetching stops if no new piece appears for this long. */
const idleTimeoutMs = 500;
const pollMs = 50;

/**
 * Prefetches the files that other replicas are sending, so that upload and download overlap. It runs until the time
 * slice ends or a change arrives, and returns whether more work remains.
 */
export const prefetch = async (
  world: ActorWorld,
  context: FolderContext,
  timeSliceMs: number,
  signal: AbortSignal,
): Promise<boolean> => {
  const { clock } = world;
  const deadlineMs = clock.elapsed() + timeSliceMs;
  const hasNewPieces = ({ file, hashes }: IncomingFile): boolean =>
    hashes.length > (context.downloads.stagedPieces.get(file.hash)?.length ?? 0);
  if (![...context.downloads.incoming.values()].some(hasNewPieces)) return false;
  context.downloads.hasNewChanges = false;
  const shouldStop = (): boolean => context.downloads.hasNewChanges || clock.elapsed() >= deadlineMs;
  const fetcher = new ContentFetcher(world, context, shouldStop, signal);
  for (let lastProgressMs = clock.elapsed(); !shouldStop() && clock.elapsed() < lastProgressMs + idleTimeoutMs; ) {
    for (const [region, transfer] of context.downloads.incoming)
      if (await prefetchFile(world, context, fetcher, region, transfer)) lastProgressMs = clock.elapsed();
    await delay(clock, pollMs, signal);
  }
  return shouldStop();
};

/** Prefetches one file. Returns whether any piece was downloaded. */
const prefetchFile = async (
  { log }: ActorWorld,
  context: FolderContext,
  fetcher: ContentFetcher,
  region: string,
  transfer: IncomingFile,
): Promise<boolean> => {
  const { coordinator, disk, downloads, replica } = context;
  const { stagedPieces, incoming } = downloads;
  const { file, sourcePeer, hashes, isStreaming } = transfer;
  const { hash, path, size } = file;
  const previousCount = stagedPieces.get(hash)?.length ?? 0;
  const finish = async (outcome: PeerTransferStatus): Promise<void> => {
    if (incoming.get(region) === transfer) incoming.delete(region);
    if (sourcePeer !== undefined && !isStreaming)
      await coordinator.reportToPeer?.(sourcePeer, replica.region, hash, outcome);
  };
  try {
    const localCopy = isStreaming ? replica.records.file(path)?.disk : replica.records.findByContent(hash, size);
    const isNeeded = localCopy === undefined && !disk.isIgnored(path);
    const stagedCount = isNeeded ? await fetcher.downloadPieces(transfer, () => incoming.get(region) !== transfer) : 0;
    if (!isNeeded) await finish(localCopy === undefined ? 'ignored' : 'completed');
    else if (sourcePeer !== undefined && stagedCount === hashes.length) await finish('completed');
    return stagedCount > previousCount;
  } catch (error) {
    // Prefetching is optional. The file will be downloaded normally when its change arrives.
    log.info('not_loaded_ahead', { path, error: errorText(error) });
    await finish('failed');
  }
  return false;
};
