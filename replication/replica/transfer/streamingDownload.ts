/**
 * Prefetches large files while another replica is still uploading or hashing them, before their changes are published.
 */
import { z } from 'zod';
import { encodeCbor } from '../../../bus/codec.ts';
import { errorText } from '../../../protocol/errors.ts';
import type { ActorWorld } from '../../../runtime/core/define.ts';
import { delay } from '../../../timing/waiting.ts';
import { decodePieceList, hashOf, pieceBytes, signBody } from '../../messages/change.ts';
import { pathProblem } from '../../messages/paths.ts';
import type { Announcement } from '../../server/coordinator.ts';
import type { PeerTransferStatus } from '../../server/peerProtocol.ts';
import type { FolderContext, IncomingFile, ReplicaContext } from '../site.ts';
import { ContentFetcher } from './contents.ts';
import { openRegionMessage } from './receiving.ts';
import { placeholderNames, streamingStageName } from './streamingUpload.ts';

const hashPattern = /^[0-9a-f]{64}$/;
const pieceStoredSchema = z.tuple([
  z.string().refine((path) => pathProblem(path) === undefined),
  z.string().regex(hashPattern),
  z.int().min(pieceBytes),
  z.int().min(0),
  z.string().regex(hashPattern),
]);

/** Path, hash and size of a file that is offered peer to peer (peerTransfer.ts). */
const peerOfferSchema = z.tuple(pieceStoredSchema.def.items.slice(0, 3) as [z.ZodString, z.ZodString, z.ZodInt]);

/** Path and size of a file that the sender is still hashing. */
const streamingOfferSchema = z.tuple([pieceStoredSchema.def.items[0], pieceStoredSchema.def.items[2]]);

/** Announces that another piece of a file has been stored on the server. */
export const announcePiece = async (
  { identity }: ActorWorld,
  { coordinator, replica: { region }, share }: ReplicaContext,
  { hash, path, size }: IncomingFile['file'],
  hashes: readonly string[],
): Promise<void> => {
  const at = hashes.length - 1;
  const payload: z.infer<typeof pieceStoredSchema> = [path, hash, size, at, hashes[at] ?? ''];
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
  const received = await openRegionMessage(world, context, { region, data, sequence: 0, storedMs: world.clock.now() });
  if (received?.changes.length === 0) {
    // An empty announcement means that the sender's state has changed.
    context.published.atMs = Number.NEGATIVE_INFINITY;
    return true;
  }
  const offered = peerOfferSchema.safeParse(received?.changes);
  if (offered.success) return handleOffer(context, region, ...offered.data);
  const early = streamingOfferSchema.safeParse(received?.changes);
  if (early.success) return handleStreamingOffer(context, region, ...early.data);
  const { data: payload } = pieceStoredSchema.safeParse(received?.changes);
  if (payload === undefined) return false;
  const [path, hash, size, at, name] = payload;
  const known = context.downloads.incoming.get(region);
  if (at === 0) context.downloads.incoming.set(region, { file: { hash, path, size }, hashes: [name] });
  else if (known?.file.hash === hash && known.hashes.length === at) known.hashes.push(name);
  return context.downloads.incoming.has(region);
};

const handleOffer = async (
  context: ReplicaContext,
  from: string,
  path: string,
  hash: string,
  size: number,
): Promise<boolean> => {
  const list = await context.coordinator.load(hash);
  if (list === undefined || hashOf(list) !== hash) return false;
  const hashes = [...decodePieceList(list)];
  if (context.downloads.arrived.get(hash)?.length === hashes.length)
    await context.coordinator.acknowledge?.(from, context.replica.region, hash, 'took');
  context.downloads.incoming.set(from, { file: { hash, path, size }, hashes, from });
  return true;
};

const handleStreamingOffer = (context: ReplicaContext, from: string, path: string, size: number): boolean => {
  const hash = streamingStageName(from);
  // Anything staged under this name belongs to an earlier file.
  context.downloads.arrived.delete(hash);
  context.downloads.incoming.set(from, {
    file: { hash, path, size },
    hashes: [...placeholderNames({ path, size })],
    from,
    isEarly: true,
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
  limitMs: number,
  signal: AbortSignal,
): Promise<boolean> => {
  const { clock } = world;
  const endMs = clock.elapsed() + limitMs;
  const hasNewPieces = ({ file, hashes }: IncomingFile): boolean =>
    hashes.length > (context.downloads.arrived.get(file.hash)?.length ?? 0);
  if (![...context.downloads.incoming.values()].some(hasNewPieces)) return false;
  context.downloads.hasNews = false;
  const isOver = (): boolean => context.downloads.hasNews || clock.elapsed() >= endMs;
  const contents = new ContentFetcher(clock, context, isOver, signal);
  for (let lastMs = clock.elapsed(); !isOver() && clock.elapsed() < lastMs + idleTimeoutMs; ) {
    for (const [region, transfer] of context.downloads.incoming)
      if (await prefetchFile(world, context, contents, region, transfer)) lastMs = clock.elapsed();
    await delay(clock, pollMs, signal);
  }
  return isOver();
};

/** Prefetches one file. Returns whether any piece was downloaded. */
const prefetchFile = async (
  { log }: ActorWorld,
  context: FolderContext,
  contents: ContentFetcher,
  region: string,
  transfer: IncomingFile,
): Promise<boolean> => {
  const { coordinator, disk, downloads, replica } = context;
  const { arrived, incoming } = downloads;
  const { file, from, hashes, isEarly } = transfer;
  const { hash, path, size } = file;
  const count = arrived.get(hash)?.length ?? 0;
  const end = async (outcome: PeerTransferStatus): Promise<void> => {
    if (incoming.get(region) === transfer) incoming.delete(region);
    if (from !== undefined && !isEarly) await coordinator.acknowledge?.(from, replica.region, hash, outcome);
  };
  try {
    const known = isEarly ? replica.records.file(path)?.disk : replica.records.withContent(hash, size);
    const isNeeded = known === undefined && !disk.isIgnored(path);
    const stagedCount = isNeeded ? await contents.addPieces(transfer, () => incoming.get(region) !== transfer) : 0;
    if (!isNeeded) await end(known === undefined ? 'ignored' : 'took');
    else if (from !== undefined && stagedCount === hashes.length) await end('took');
    return stagedCount > count;
  } catch (error) {
    // The file will be downloaded normally when its change arrives.
    log.info('not_loaded_ahead', { path, error: errorText(error) });
    await end('left');
  }
  return false;
};
