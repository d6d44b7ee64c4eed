/**
 * Serves the requests of other nodes that are syncing. Each peer has a bandwidth budget, so that one that is far behind
 * cannot starve the others. Snapshots are copy-on-write, and cost only a few references until the state changes.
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
export const peerBytesPerSecond = 50_000_000;
const recentSnapshotCount = 2;
/** Maximum number of snapshots. Older ones are retained while peers are downloading them. */
const snapshotsMax = 4;
/** Burst allowance for concurrent requests, expressed as time at the full rate. */
const burstMs = 100;
/** Smaller replies are not worth compressing. */
const deflatedBytesMin = 1_024;

interface SuppliedSnapshot {
  readonly proven: ProvenHeader;
  readonly state: FrozenState;
  /** Whether a peer has requested part of it since the newest snapshot was taken. */
  isInUse: boolean;
}

export interface SupplierOptions {
  readonly blocks: BlockStore;
  readonly sets: KnownSets;
  readonly state?: StateMachine | undefined;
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
  #snapshots: readonly SuppliedSnapshot[] = [];

  constructor(options: SupplierOptions) {
    this.#options = options;
    this.#limiters = new PeerLimiters(options.clock, options.bytesPerSecond ?? peerBytesPerSecond, burstMs);
  }

  /** Handles a request. One reply may exceed the peer's budget, after which the peer is told to wait. */
  answer(from: PeerId, question: SyncPeerRequest): SyncPeerReply {
    const limiter = this.#limiters.of(from);
    const afterMs = limiter.waitMs();
    if (afterMs > 0) return { refused: 'busy', afterMs: Math.ceil(afterMs) };
    const reply = this.#compress(question, this.#reply(question));
    limiter.take(reply.bytes?.length ?? 0);
    return reply;
  }

  /**
   * Takes a snapshot if the snapshot interval has been reached. Call it when the last block has a proof, because peers
   * need that proof.
   */
  noteProven(): void {
    const { blocks, state, snapshotInterval = snapshotIntervalDefault } = this.#options;
    const { proven } = blocks;
    if (proven === undefined || proven.header.height !== blocks.height || state?.freeze === undefined) return;
    const lastSnapshotHeight = this.#snapshots.at(-1)?.proven.header.height;
    const intervalIndex = (height: number): number => Math.floor(height / snapshotInterval);
    if (lastSnapshotHeight !== undefined && intervalIndex(blocks.height) === intervalIndex(lastSnapshotHeight)) return;
    const snapshots = [...this.#snapshots, { proven, state: state.freeze(), isInUse: false }];
    const retainedSnapshots = snapshots
      .filter(({ isInUse }, i) => isInUse || i >= snapshots.length - recentSnapshotCount)
      .slice(-snapshotsMax);
    for (const snapshot of snapshots) {
      if (!retainedSnapshots.includes(snapshot)) snapshot.state.release?.();
      snapshot.isInUse = false;
    }
    this.#snapshots = retainedSnapshots;
  }

  #reply(question: SyncPeerRequest): SyncPeerReply {
    const { blocks, sets } = this.#options;
    switch (question.want) {
      case 'head':
        if (this.#options.hasOwnBlocks) {
          const height = Math.max(1, blocks.height);
          return this.#reply({ want: 'blocks', from: height, to: height });
        }
        return blocks.proven === undefined
          ? { refused: 'unknown' }
          : { first: blocks.first, bytes: encodeProven(blocks.proven) };
      case 'headers':
        return this.#replyWithRange(question, () => blocks.headers(question.from, question.to, headersMax));
      case 'payloads':
        return this.#replyWithRange(question, () => blocks.payloads(question.from, question.to, replyBytesMax));
      case 'blocks':
        return this.#replyWithRange(question, () =>
          encodeBlocks(blocks.read(question.from, question.to).map(({ payload }) => payload)),
        );
      case 'sets':
        return { bytes: sets.after(question.after) };
      case 'snapshot': {
        const { height } = question;
        const snapshot = this.#snapshots.findLast(
          ({ proven }) => height === undefined || proven.header.height === height,
        );
        return snapshot === undefined ? { refused: 'unknown' } : { bytes: encodeProven(snapshot.proven) };
      }
      case 'chunk':
      case 'leaves': {
        const snapshot = this.#snapshots.find(({ proven }) => proven.header.height === question.height);
        if (snapshot === undefined) return { refused: 'pruned' };
        snapshot.isInUse = true;
        const bytes =
          question.want === 'chunk' ? encodeChunkReply(snapshot.state, question) : snapshot.state.leaves?.();
        return bytes === undefined ? { refused: 'unknown' } : { bytes };
      }
    }
  }

  #compress(question: SyncPeerRequest, reply: SyncPeerReply): SyncPeerReply {
    const { deflate } = this.#options;
    const isAccepted = 'deflate' in question && question.deflate === true;
    if (!isAccepted || deflate === undefined || reply.bytes === undefined || reply.bytes.length < deflatedBytesMin)
      return reply;
    const bytes = deflate(reply.bytes);
    return bytes.length < reply.bytes.length ? { ...reply, bytes, deflated: true } : reply;
  }

  #replyWithRange({ from, to }: { readonly from: number; readonly to: number }, read: () => Uint8Array): SyncPeerReply {
    const { blocks } = this.#options;
    const { first } = blocks;
    if (from < first) return { refused: 'pruned', first };
    if (from > blocks.height || to < from) return { refused: 'unknown', first };
    try {
      return { first, bytes: read() };
    } catch (error) {
      // The lost block is fetched again at the next poll of the peers.
      if (error instanceof MissingBlockError) return { refused: 'pruned' };
      throw error;
    }
  }
}

/** Encodes a chunk. Returns undefined if it is too large for one reply and the peer cannot reassemble parts. */
const encodeChunkReply = (state: FrozenState, { bucket, buckets, at }: Extract<SyncPeerRequest, { want: 'chunk' }>) => {
  const bytes = encodeChunk(state.chunk(bucket, replyBytesMax, buckets));
  if (bytes.length <= chunkBytesMax && (at ?? 0) === 0) return bytes;
  return at === undefined ? undefined : encodePart(bytes, at);
};
