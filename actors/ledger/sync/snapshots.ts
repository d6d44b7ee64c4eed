/**
 * Downloads state snapshots from peers. Each chunk is verified against the state root of a proven block before it is
 * staged, so it may come from any peer that has the snapshot. Staged chunks survive a crash, and are reused for another
 * snapshot where they are identical. The state is replaced in one transaction once all chunks have arrived.
 *
 * The state is divided into buckets, whose hashes are the leaves of a Merkle tree. A chunk is a range of buckets, and
 * staging it means writing it to disk next to the current state.
 */
import { concatBytes, toHex } from '../../../protocol/bytes.ts';
import { equalBytes } from '../../../protocol/crypto.ts';
import { blockHash } from '../../../protocol/ledger/block.ts';
import type { ProvenHeader } from '../../../protocol/ledger/certificate.ts';
import {
  decodeChunk,
  decodePartialChunk,
  readLeaves,
  totalBuckets,
  verifyChunk,
} from '../../../protocol/ledger/state.ts';
import type { PeerId, StateMachine } from '../chain.ts';
import { LocalFaultError, NoPeerError, PeerFaultError, UselessReplyError } from '../errors.ts';
import { checkForConflicts, countPeersToPoll, requestProvenBlock, verifyProvenBlock } from './chainTips.ts';
import type { SyncContext } from './context.ts';
import { fetchFromPeers, requestFromPeer } from './fetch.ts';
import { processConcurrentlyInOrder } from './orderedWork.ts';
import { StagedSnapshot } from './stagedSnapshot.ts';

// ── Offers ──────────────────────────────────────────────────────────────────

export interface SnapshotOffer {
  /** The hash of the snapshot's block. */
  readonly id: string;
  readonly proven: ProvenHeader;
  readonly peers: readonly PeerId[];
}

/**
 * Lists the snapshots that peers offer above the local tip, or at `height`. They are sorted by how reliably their peers
 * have delivered, and then by the number of peers that have them.
 */
export const findOffers = async (
  context: SyncContext,
  signal: AbortSignal,
  height?: number,
): Promise<readonly SnapshotOffer[]> => {
  const { peers, blocks } = context;
  const compareReliability = (a: PeerId, b: PeerId): number => peers.undelivered(a) - peers.undelivered(b);
  const polledPeers = peers
    .selectOptimalPeers(peers.all.length)
    .toSorted(compareReliability)
    .slice(0, countPeersToPoll(context));
  const verifyOffer = async (bytes: Uint8Array, peer: PeerId): Promise<ProvenHeader> => {
    const provenHeader = await verifyProvenBlock(context, peer, bytes, signal);
    checkForConflicts(context, provenHeader);
    return provenHeader;
  };
  const peerRequest = { want: 'snapshot', height } as const;
  const replies = await Promise.all(
    polledPeers.map((peer) => requestProvenBlock(context, { peer, question: peerRequest, read: verifyOffer }, signal)),
  );
  signal.throwIfAborted();
  const offers = new Map<string, SnapshotOffer>();
  for (const [i, provenHeader] of replies.entries()) {
    // A peer without a snapshot or a usable reply has no header here.
    if (typeof provenHeader !== 'object' || provenHeader.header.height <= blocks.height) continue;
    const id = toHex(blockHash(provenHeader.header));
    const offeringPeers = [...(offers.get(id)?.peers ?? []), polledPeers[i] ?? ''];
    offers.set(id, { id, proven: provenHeader, peers: offeringPeers.sort(compareReliability) });
  }
  return [...offers.values()].sort(
    (a, b) =>
      compareReliability(a.peers[0] ?? '', b.peers[0] ?? '') ||
      b.peers.length - a.peers.length ||
      b.proven.header.height - a.proven.header.height,
  );
};

/**
 * Installs the best snapshot that peers deliver, optionally only one at `height`. It serves applications that ask for a
 * snapshot while the sync is stopped. During a sync, `machines/fastSync.ts` chooses the snapshot.
 * @returns whether a snapshot was installed
 * @throws LocalFaultError
 */
export const installBestSnapshot = async (
  context: SyncContext,
  signal: AbortSignal,
  height?: number,
): Promise<boolean> => {
  const failedOfferIds = new Set<string>();
  for (;;) {
    const offer = (await findOffers(context, signal, height)).find(({ id }) => !failedOfferIds.has(id));
    if (offer === undefined) return false;
    const download = new SnapshotDownload(context, offer);
    const isComplete = await download.fetch(signal);
    if (isComplete && download.verify()) {
      download.install();
      return true;
    }
    if (isComplete) download.discard();
    else download.demotePeers();
    failedOfferIds.add(offer.id);
  }
};

// ── Download ────────────────────────────────────────────────────────────────

type ProgressListener = (downloadedPercent: number) => void;

/** The steps that take one snapshot from its offer to its installation. */
export class SnapshotDownload {
  readonly #context: SyncContext;
  readonly #state: StateMachine;
  readonly #offer: SnapshotOffer;
  readonly #staging: StagedSnapshot;

  /** @throws LocalFaultError if the chain does not support snapshots */
  constructor(context: SyncContext, offer: SnapshotOffer) {
    if (context.state?.restore === undefined) throw new LocalFaultError('the state of this chain cannot be restored');
    this.#context = context;
    this.#state = context.state;
    this.#offer = offer;
    this.#staging = new StagedSnapshot(context, offer.proven.header.height);
  }

  /** Downloads the chunks that are not staged yet. Returns false if the peers do not deliver all of them. */
  async fetch(signal: AbortSignal, onProgress: ProgressListener = () => {}): Promise<boolean> {
    const staging = this.#staging;
    try {
      if (staging.hasOtherSnapshots)
        staging.reuseOtherSnapshots(await fetchBucketHashes(this.#context, this.#offer, signal));
      await fetchChunks(this.#context, this.#offer, staging, signal, onProgress);
      return true;
    } catch (error) {
      if (error instanceof NoPeerError) return false;
      throw error;
    }
  }

  /** Checks the staged chunks against the proven state root. */
  verify(): boolean {
    return equalBytes(this.#staging.computeRoot(), this.#offer.proven.header.stateRoot);
  }

  /**
   * Replaces the state with the staged chunks, and restarts the chain at the snapshot's block.
   * @throws LocalFaultError or StoreError, in which case the previous state remains
   */
  install(): void {
    const { blocks, progress, onApplied } = this.#context;
    const { proven: provenHeader } = this.#offer;
    const state = this.#state;
    state.restore?.(this.#staging.chunks());
    try {
      if (!equalBytes(state.root, provenHeader.header.stateRoot))
        throw new LocalFaultError('a verified snapshot produced a different state root');
      blocks.restart(provenHeader, state.takeChanges());
    } catch (error) {
      state.undoRestore?.();
      throw error;
    }
    progress.updateProgress(blocks.height);
    onApplied?.(blocks.height);
    this.discard();
  }

  /** Deletes the staged chunks. */
  discard(): void {
    this.#staging.clear();
  }

  /** Notes that the offering peers did not deliver, so that other peers' offers are tried first. */
  demotePeers(): void {
    for (const peer of this.#offer.peers) this.#context.peers.noteUndelivered(peer);
  }
}

/** Fetches the hashes of all buckets. Returns undefined if no peer provides them. */
const fetchBucketHashes = async (context: SyncContext, offer: SnapshotOffer, signal: AbortSignal) => {
  const { height, stateRoot } = offer.proven.header;
  const verify = (bytes: Uint8Array): readonly Uint8Array[] => {
    const leaves = readLeaves(stateRoot, bytes);
    if (leaves === undefined) throw new PeerFaultError('bad_snapshot', `hashes at height ${height}`);
    return leaves;
  };
  const peerRequest = { want: 'leaves', height } as const;
  return fetchFromPeers(context, { ...fetchOptionsForOffer(offer), question: peerRequest, verify }, signal).catch(
    (error: unknown) => {
      if (!(error instanceof NoPeerError)) throw error;
      return undefined;
    },
  );
};

/** Minimum number of state buckets per range. Ranges are fetched concurrently, and the chunks of each in order. */
const bucketsPerRangeMin = 64;

/** Fetches and stages all buckets that are not staged yet. */
const fetchChunks = async (
  context: SyncContext,
  offer: SnapshotOffer,
  staging: StagedSnapshot,
  signal: AbortSignal,
  onProgress: ProgressListener,
): Promise<void> => {
  /** Fetches the next missing chunk, and returns the bucket at which it ends. */
  const fetchNext = async (start: number, end: number, workSignal: AbortSignal): Promise<number> => {
    const bucket = staging.nextMissing(start);
    if (bucket >= end) return end;
    const { requestSizeFactor } = context.downloads;
    const count = Math.ceil(staging.countMissing(bucket, end) * requestSizeFactor);
    const { chunk, leaves } = await fetchChunk(context, offer, { bucket, buckets: count }, workSignal);
    staging.stage(chunk, leaves);
    onProgress(staging.stagedPercent);
    return bucket + chunk.bucketCount;
  };
  // Fetch the first chunk on its own, because it may hold the whole state. Its bucket count sets the size of each range.
  const bucketsPerRange = Math.max(bucketsPerRangeMin, await fetchNext(0, totalBuckets, signal));
  staging.dropOtherSnapshots();
  await processConcurrentlyInOrder(
    {
      items: Array.from({ length: Math.ceil(totalBuckets / bucketsPerRange) }, (_, i) => i * bucketsPerRange),
      concurrency: context.config.parallelDownloadLimit,
      bufferSize: 0,
      work: async (start, workSignal) => {
        for (let nextBucket = start; nextBucket < start + bucketsPerRange; )
          nextBucket = await fetchNext(nextBucket, start + bucketsPerRange, workSignal);
      },
      consume: () => {},
    },
    signal,
  );
};

/** Maximum size of a snapshot chunk. It is enough for one bucket of a 1 GB state, even with maximum-size values. */
const multipartChunkBytesMax = 33_554_432;

/**
 * Fetches and verifies a chunk of up to `buckets` buckets, starting at `bucket`. A large chunk arrives in several
 * replies, and a request's `at` is the byte offset of the next one.
 */
const fetchChunk = (
  context: SyncContext,
  offer: SnapshotOffer,
  bucketRange: { readonly bucket: number; readonly buckets: number },
  signal: AbortSignal,
) => {
  const { height, stateRoot } = offer.proven.header;
  const peerRequest = { want: 'chunk', height, ...bucketRange, at: 0 } as const;
  const ask = async (peer: PeerId, workSignal: AbortSignal): Promise<Uint8Array> => {
    const bytes = await requestFromPeer(context, peer, peerRequest, workSignal);
    const firstReply = decodePartialChunk(bytes);
    if (firstReply === undefined) return bytes;
    if (firstReply.length > multipartChunkBytesMax)
      throw new PeerFaultError('too_large', `a chunk of ${firstReply.length} bytes`);
    const parts = [firstReply.part];
    for (let offset = firstReply.part.length; offset < firstReply.length; ) {
      const nextReply = decodePartialChunk(
        await requestFromPeer(context, peer, { ...peerRequest, at: offset }, workSignal),
      );
      if (nextReply === undefined || nextReply.part.length === 0)
        throw new UselessReplyError('the reply contains only part of the requested chunk');
      parts.push(nextReply.part);
      offset += nextReply.part.length;
    }
    return concatBytes(...parts);
  };
  const verify = (bytes: Uint8Array) => {
    const chunk = decodeChunk(bytes);
    const leaves = verifyChunk(stateRoot, chunk);
    if (chunk.firstBucket === bucketRange.bucket && leaves !== undefined) return { chunk, leaves };
    throw new PeerFaultError('bad_snapshot', `bucket ${bucketRange.bucket} at height ${height}`);
  };
  return fetchFromPeers(context, { ...fetchOptionsForOffer(offer), ask, question: peerRequest, verify }, signal);
};

/** Returns fetch options that select only the peers that offered the snapshot. */
const fetchOptionsForOffer = ({ proven: { header }, peers }: SnapshotOffer) => ({
  range: { from: header.height, to: header.height },
  isEligible: (peer: PeerId): boolean => peers.includes(peer),
});
