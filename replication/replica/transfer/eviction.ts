/**
 * Deletes old versions from a server that is short of space, oldest first, so that they never displace current files.
 *
 * Unlike garbage collection, eviction cannot wait for other replicas: they may be off, and a full server stores no
 * acknowledgements. It therefore deletes only the content of versions that the stream shows as superseded.
 *
 * Trade-off: another replica may be reverting a file to that content at the same moment. Its recipients then report the
 * content as missing, and it uploads the content again.
 */
import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import { pieceBytes } from '../../messages/content.ts';
import { isStorageLimitReached } from '../../messages/errors.ts';
import { isOnline } from '../../messages/regionState.ts';
import type { ReplicaContext } from '../context.ts';
import { evictedUntilKey, isReadOnlyReplica } from '../status.ts';
import { removeAbandonedUploads } from './incompleteUploads.ts';
import {
  blobsOf,
  fetchHashesUsedAfter,
  fetchServerHistory,
  groupRetentionOf,
  listBlobAndPieceHashes,
  replacedAtMs,
  type ServerHistory,
  type SupersededVersion,
} from './serverHistory.ts';

/** Each eviction replays the stream, so it frees at least this fraction of the old versions' bytes. */
const evictedFractionMin = 0.1;
/** The approximate size of a change without its content. */
const changeBytes = 200;
/** Longer than `isochron replicate serve` takes to measure its storage again. */
const spaceCheckIntervalMs = 120_000;
/** The interval while current files alone nearly fill the server. */
const fruitlessCheckIntervalMs = 3_600_000;

/** Returns a lower bound of the bytes that a refused write still needs. It may stop counting above `bytesMax`. */
export type CountNeededBytes = (storedHashes: ReadonlySet<string>, bytesMax: number) => Promise<number>;

/** The refusals that an eviction could not remedy. An enclosing `withServerSpace` passes them on. */
const finalRefusals = new WeakSet<Error>();

const isUploading = ({ backgroundUploads, replica, sending }: ReplicaContext): boolean =>
  replica.records.queue.size + backgroundUploads.uploads.size + sending.uploads.size > 0;

/** An idle replica leaves the eviction to an uploading one, which alone can tell whether its file will ever fit. */
const isPeerUploading = ({ clock }: ActorWorld, { peers }: ReplicaContext): boolean =>
  [...peers.values()].some((peer) => isOnline(peer, clock.now()) && peer.queued + (peer.uploading?.length ?? 0) > 0);

/** Runs a write, and evicts old versions for as long as the server refuses it for lack of space. */
export const withServerSpace = async <T>(
  world: ActorWorld,
  context: ReplicaContext,
  signal: AbortSignal,
  write: () => Promise<T>,
  countNeededBytes?: CountNeededBytes,
): Promise<T> => {
  const { eviction } = context;
  for (;;) {
    const earlierCount = eviction.count;
    try {
      return await write();
    } catch (error) {
      if (!isStorageLimitReached(error) || finalRefusals.has(error) || isReadOnlyReplica(context)) throw error;
      if (isPeerUploading(world, context) && !isUploading(context)) throw error;
      // Concurrent writes share one eviction.
      if (eviction.count === earlierCount) await evictOnce(world, context, signal, { countNeededBytes });
      if (eviction.count > earlierCount) continue;
      finalRefusals.add(error);
      throw error;
    }
  }
};

/** Evicts before the server is full, for the sake of its other users and of replicas that cannot evict. */
export const evictIfNearlyFull = async (
  world: ActorWorld,
  context: ReplicaContext,
  signal: AbortSignal,
): Promise<void> => {
  const { clock } = world;
  const { coordinator, eviction, host } = context;
  if (clock.elapsed() < eviction.nextCheckMs) return;
  if (isPeerUploading(world, context) || isUploading(context)) return;
  eviction.nextCheckMs = clock.elapsed() + spaceCheckIntervalMs;
  if (!(host?.isNearlyFull ?? (await coordinator.isNearlyFull()))) return;
  const earlierCount = eviction.count;
  await evictOnce(world, context, signal);
  if (eviction.count === earlierCount) eviction.nextCheckMs = clock.elapsed() + fruitlessCheckIntervalMs;
};

const evictOnce = (...[world, context, ...args]: Parameters<typeof evict>): Promise<void> => {
  const { eviction } = context;
  eviction.running ??= evict(world, context, ...args).finally(() => {
    eviction.running = undefined;
  });
  return eviction.running;
};

/** What the eviction of one version frees, once all older versions are gone. */
interface Candidate {
  readonly superseded: SupersededVersion;
  readonly hashes: readonly string[];
  /** An upper bound, because blobs can share parts. */
  readonly bytes: number;
}

const listCandidates = async (
  context: ReplicaContext,
  history: ServerHistory,
  oldestFirst: readonly SupersededVersion[],
  storedHashes: ReadonlySet<string>,
): Promise<readonly Candidate[]> => {
  const queuedBlobs = context.replica.records.queue.listAll().flatMap(({ change }) => blobsOf(change));
  const usedHashes = await listBlobAndPieceHashes(context, [...history.liveBlobs(), ...queuedBlobs]);
  const deletableSequences = new Set(history.unneededSequences([]));
  const candidates: Candidate[] = [];
  // Content that several versions share belongs to the newest of them.
  for (const superseded of oldestFirst.toReversed()) {
    const { file, sequence } = superseded.version;
    const blobs = blobsOf(superseded.version);
    const ownHashes = [...(await listBlobAndPieceHashes(context, blobs))];
    const hashes = ownHashes.filter((hash) => storedHashes.has(hash) && !usedHashes.has(hash));
    for (const hash of hashes) usedHashes.add(hash);
    const inlineBytes = blobs.length === 0 ? file.size : 0;
    const messageBytes = deletableSequences.has(sequence) ? changeBytes + inlineBytes : 0;
    const bytes = messageBytes + Math.min(file.size, hashes.length * pieceBytes);
    // The piece list goes last, so that the next attempt finds the remaining pieces after an interruption.
    if (bytes > 0) candidates.push({ superseded, hashes: hashes.toReversed(), bytes });
  }
  return candidates.reverse();
};

const totalBytesOf = (candidates: readonly Candidate[]): number =>
  candidates.reduce((sum, { bytes }) => sum + bytes, 0);

/** Returns the number of leading candidates that free enough space, or 0 if even all of them would not. */
const countToEvict = (candidates: readonly Candidate[], neededBytes: number): number => {
  let remainingBytes = Math.max(neededBytes, totalBytesOf(candidates) * evictedFractionMin);
  for (const [index, { bytes }] of candidates.entries()) {
    remainingBytes -= bytes;
    if (remainingBytes <= 0) return index + 1;
  }
  return 0;
};

const evict = async (
  world: ActorWorld,
  context: ReplicaContext,
  signal: AbortSignal,
  refusal?: { readonly countNeededBytes: CountNeededBytes | undefined },
): Promise<void> => {
  const { coordinator, link } = context;
  const serverNowMs = world.clock.now() - link.clockOffsets.aheadMs;
  const history = await fetchServerHistory(world, context, signal);
  const situation = { isPeerUploading: isPeerUploading(world, context), serverNowMs };
  // Until a write is refused, an interrupted upload keeps its pieces, so that it can continue on another day.
  if (refusal !== undefined && (await removeAbandonedUploads(context, history, situation))) {
    context.eviction.count++;
    return;
  }
  const { obsolete, retained } = history.partition(groupRetentionOf(context), serverNowMs);
  const storedHashes = new Set(await coordinator.listBlobs());
  const candidates = await listCandidates(context, history, [...obsolete, ...retained], storedHashes);
  if (candidates.length === 0) return;
  const neededBytes = (await refusal?.countNeededBytes?.(storedHashes, totalBytesOf(candidates))) ?? 0;
  // A message goes only with the last version that needs it, so the first candidates may free nothing.
  for (let count = countToEvict(candidates, neededBytes); count > 0 && count < 2 * candidates.length; count *= 2) {
    const evicted = candidates.slice(0, count);
    const hashes = evicted.flatMap((candidate) => candidate.hashes);
    const messages = history.unneededSequences(candidates.slice(count).map(({ superseded }) => superseded));
    if (hashes.length + messages.length === 0) continue;
    const evictedVersions = new Set(evicted.map(({ superseded }) => superseded));
    await reportEviction(
      world,
      context,
      retained.filter((version) => evictedVersions.has(version)),
    );
    await removeBlobs(world, context, hashes, history.lastSequence, signal);
    await coordinator.deleteMessages(messages);
    context.eviction.count++;
    return;
  }
};

/** Deletes blobs, except those that are touched meanwhile or that a change after `sequence` uses. */
const removeBlobs = async (
  world: ActorWorld,
  context: ReplicaContext,
  hashes: readonly string[],
  sequence: number,
  signal: AbortSignal,
): Promise<void> => {
  const { coordinator } = context;
  const revisions = new Map<string, number | undefined>();
  for (const hash of hashes) revisions.set(hash, await coordinator.blobRevision(hash));
  const usedHashes = await fetchHashesUsedAfter(world, context, sequence, signal);
  for (const [hash, revision] of revisions)
    if (revision !== undefined && !usedHashes.has(hash)) await coordinator.removeBlob(hash, revision);
  await coordinator.removeOrphanedUploads([]);
};

/** Records the loss before it happens, so that a crash cannot hide it from `status`. */
const reportEviction = async (
  { log }: ActorWorld,
  { replica: { records, tables } }: ReplicaContext,
  oldestFirst: readonly SupersededVersion[],
): Promise<void> => {
  const newest = oldestFirst.at(-1);
  if (newest === undefined) return;
  log.warn('history_evicted', { versions: oldestFirst.length });
  const untilMs = Math.max(replacedAtMs(newest), Number(records.metadata(evictedUntilKey) ?? 0));
  await tables.write(() => records.setMetadata(evictedUntilKey, untilMs));
};
