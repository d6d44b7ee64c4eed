/**
 * Serves blocks and state snapshots to other nodes that are syncing their ledger. A request's `want` names the data:
 * `head` is the chain tip, `sets` are validator sets, a `chunk` is part of a snapshot, and `leaves` are its hashes.
 * A reply's `first` is this node's lowest block. A request is refused as `pruned` if this node no longer has the data,
 * and as `unknown` if it cannot provide it for another reason.
 *
 * Each peer has a bandwidth budget, so that one that is far behind cannot starve the others. Snapshots are
 * copy-on-write, and cost only a few references until the state changes.
 */
import { encodeBlocks } from '../../../protocol/ledger/block.ts';
import { encodeProven, type ProvenHeader } from '../../../protocol/ledger/certificate.ts';
import { snapshotIntervalDefault } from '../../../protocol/ledger/config.ts';
import { chunkBytesMax, encodeChunk, encodePart } from '../../../protocol/ledger/state.ts';
import { headersMax, replyBytesMax, type SyncPeerReply, type SyncPeerRequest } from '../../../protocol/ledger/verbs.ts';
import type { Clock } from '../../../timing/clock.ts';
import type { BlockStore } from '../blockStore.ts';
import type { FrozenState, PeerId, StateMachine } from '../chain.ts';
import { MissingBlockError } from '../errors.ts';
import type { KnownSets } from '../validatorSets.ts';
import { PeerLimiters } from './bandwidth.ts';

/** Default bandwidth budget per peer, which is about half of a gigabit link. */
const peerBytesPerSecond = 50_000_000;
const recentSnapshotCount = 2;
/** Maximum number of snapshots. Older ones are retained while peers are downloading them. */
const snapshotsMax = 4;
/** Burst allowance for concurrent requests, expressed as time at the full rate. */
const burstMs = 100;
/** Smaller replies are not worth compressing. */
const compressionThresholdBytes = 1_024;

interface ServedSnapshot {
  readonly proven: ProvenHeader;
  readonly state: FrozenState;
  /** Whether a peer has requested part of this snapshot since the newest one was taken. */
  isInUse: boolean;
}

export interface SupplierOptions {
  readonly blocks: BlockStore;
  readonly sets: KnownSets;
  readonly state?: StateMachine | undefined;
  /** Whether the chain has a custom block format, in which each block carries its own signatures. */
  readonly hasOwnBlocks?: boolean;
  /** Number of blocks between snapshots. Nodes with the same value take them at the same heights. */
  readonly snapshotInterval?: number;
  readonly clock: Pick<Clock, 'elapsed'>;
  readonly bytesPerSecond?: number | undefined;
  readonly deflate?: ((bytes: Uint8Array) => Uint8Array) | undefined;
}

export class Supplier {
  readonly #options: SupplierOptions;
  readonly #limiters: PeerLimiters;
  #snapshots: readonly ServedSnapshot[] = [];

  constructor(options: SupplierOptions) {
    this.#options = options;
    this.#limiters = new PeerLimiters(options.clock, options.bytesPerSecond ?? peerBytesPerSecond, burstMs);
  }

  /** Handles a request. One reply may exceed the peer's budget, after which the peer is told to wait. */
  answer(from: PeerId, request: SyncPeerRequest): SyncPeerReply {
    const limiter = this.#limiters.of(from);
    const retryAfterMs = limiter.waitMs();
    if (retryAfterMs > 0) return { refused: 'busy', afterMs: Math.ceil(retryAfterMs) };
    const reply = this.#compress(request, this.#reply(request));
    limiter.take(reply.bytes?.length ?? 0);
    return reply;
  }

  /**
   * Takes a snapshot if the snapshot interval has been reached. Call it when the last block has a proof, because peers
   * need that proof.
   */
  noteProven(): void {
    const { blocks, state, snapshotInterval = snapshotIntervalDefault } = this.#options;
    const { proven: provenHeader } = blocks;
    if (provenHeader === undefined || provenHeader.header.height !== blocks.height || state?.freeze === undefined)
      return;
    const lastSnapshotHeight = this.#snapshots.at(-1)?.proven.header.height;
    const intervalIndex = (height: number): number => Math.floor(height / snapshotInterval);
    if (lastSnapshotHeight !== undefined && intervalIndex(blocks.height) === intervalIndex(lastSnapshotHeight)) return;
    const snapshots = [...this.#snapshots, { proven: provenHeader, state: state.freeze(), isInUse: false }];
    const retainedSnapshots = snapshots
      .filter(({ isInUse }, i) => isInUse || i >= snapshots.length - recentSnapshotCount)
      .slice(-snapshotsMax);
    for (const snapshot of snapshots) {
      if (!retainedSnapshots.includes(snapshot)) snapshot.state.release?.();
      snapshot.isInUse = false;
    }
    this.#snapshots = retainedSnapshots;
  }

  #reply(request: SyncPeerRequest): SyncPeerReply {
    const { blocks, sets } = this.#options;
    switch (request.want) {
      case 'head':
        if (this.#options.hasOwnBlocks) {
          const height = Math.max(1, blocks.height);
          return this.#reply({ want: 'blocks', from: height, to: height });
        }
        return blocks.proven === undefined
          ? { refused: 'unknown' }
          : { first: blocks.first, bytes: encodeProven(blocks.proven) };
      case 'headers':
        return this.#replyWithRange(request, () => blocks.headers(request.from, request.to, headersMax));
      case 'payloads':
        return this.#replyWithRange(request, () => blocks.payloads(request.from, request.to, replyBytesMax));
      case 'blocks':
        return this.#replyWithRange(request, () =>
          encodeBlocks(blocks.read(request.from, request.to).map(({ payload }) => payload)),
        );
      case 'sets':
        return { bytes: sets.after(request.after) };
      case 'snapshot': {
        const { height } = request;
        const snapshot = this.#snapshots.findLast(
          ({ proven: provenHeader }) => height === undefined || provenHeader.header.height === height,
        );
        return snapshot === undefined ? { refused: 'unknown' } : { bytes: encodeProven(snapshot.proven) };
      }
      case 'chunk':
      case 'leaves': {
        const snapshot = this.#snapshots.find(
          ({ proven: provenHeader }) => provenHeader.header.height === request.height,
        );
        if (snapshot === undefined) return { refused: 'pruned' };
        snapshot.isInUse = true;
        const bytes = request.want === 'chunk' ? encodeChunkReply(snapshot.state, request) : snapshot.state.leaves?.();
        return bytes === undefined ? { refused: 'unknown' } : { bytes };
      }
    }
  }

  #compress(request: SyncPeerRequest, reply: SyncPeerReply): SyncPeerReply {
    const { deflate } = this.#options;
    const peerAcceptsDeflate = 'deflate' in request && request.deflate === true;
    if (
      !peerAcceptsDeflate ||
      deflate === undefined ||
      reply.bytes === undefined ||
      reply.bytes.length < compressionThresholdBytes
    )
      return reply;
    const bytes = deflate(reply.bytes);
    return bytes.length < reply.bytes.length ? { ...reply, bytes, deflated: true } : reply;
  }

  #replyWithRange({ from, to }: { readonly from: number; readonly to: number }, read: () => Uint8Array): SyncPeerReply {
    const { blocks } = this.#options;
    const { first: firstHeight } = blocks;
    if (from < firstHeight) return { refused: 'pruned', first: firstHeight };
    if (from > blocks.height || to < from) return { refused: 'unknown', first: firstHeight };
    try {
      return { first: firstHeight, bytes: read() };
    } catch (error) {
      // Report a lost block as pruned, so that the peer asks another node. The next poll of the peers repairs it.
      if (error instanceof MissingBlockError) return { refused: 'pruned' };
      throw error;
    }
  }
}

/** Encodes a chunk. Returns undefined if it is too large for one reply and the peer cannot reassemble parts. */
const encodeChunkReply = (
  state: FrozenState,
  { bucket, buckets, at: byteOffset }: Extract<SyncPeerRequest, { want: 'chunk' }>,
) => {
  const bytes = encodeChunk(state.chunk(bucket, replyBytesMax, buckets));
  if (bytes.length <= chunkBytesMax && (byteOffset ?? 0) === 0) return bytes;
  return byteOffset === undefined ? undefined : encodePart(bytes, byteOffset);
};
