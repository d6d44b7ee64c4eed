/**
 * The first half of headers-first sync. Headers are fetched backwards from a proven block to the local chain tip, so
 * each is verified by the parent hash in the header above it.
 */
import { equalBytes } from '../../../protocol/crypto.ts';
import { blockHash, blockHeaderBytes, findHeaderChainFault, HeaderBatch } from '../../../protocol/ledger/block.ts';
import { headersMax } from '../../../protocol/ledger/verbs.ts';
import type { BlockRange, ChainTip, PeerId } from '../chain.ts';
import { PeerFaultError, UselessReplyError } from '../errors.ts';
import { encodeEvidence, haltOnConflict } from './chainTips.ts';
import type { SyncContext } from './context.ts';
import { fetchFromPeers, handlePeerError } from './fetch.ts';
import { processConcurrentlyInOrder } from './orderedWork.ts';

/** Maximum size of the headers held in memory. Those of higher blocks are spilled to disk. */
const memoryBytesMax = 167_772_160;
const headerConcurrency = 3;
const spillKeyPrefix = 'ledger.headers.';

/** Verified headers from one reply. */
interface VerifiedHeaderRange extends BlockRange {
  /** The headers, or undefined while they are on disk. */
  headers: HeaderBatch | undefined;
}

interface ReceivedHeaders {
  readonly headers: HeaderBatch;
  readonly peer: PeerId;
}

/** The headers above the local chain tip. They are retained until their blocks are applied. */
export class PendingHeaders {
  readonly #context: SyncContext;
  readonly #memoryBytes: number;
  /** The verified header ranges, keyed by their last height. */
  readonly #verifiedRanges = new Map<number, VerifiedHeaderRange>();
  /** Block hashes that are known to be final because a proven block descends from them, keyed by height. */
  readonly #finalHashes = new Map<number, Uint8Array>();

  constructor(context: SyncContext, memoryBytes = memoryBytesMax) {
    this.#context = context;
    this.#memoryBytes = memoryBytes;
    for (const key of context.store.keys(spillKeyPrefix)) context.store.delete(key);
  }

  /**
   * Follows the headers from a proven block down to the local chain tip.
   * @throws NoPeerError, ConflictError
   */
  async link(target: ChainTip, signal: AbortSignal): Promise<void> {
    this.dropUpTo(this.#context.blocks.height);
    const { height, hash } = this.#context.blocks.link;
    this.#finalHashes.set(height, hash);
    this.#recordFinalHash(target.header.height, blockHash(target.header), target);
    await processConcurrentlyInOrder(
      {
        items: this.#missingRanges(target.header.height, height),
        concurrency: headerConcurrency,
        bufferSize: 1,
        work: async (range, workSignal) => ({ range, received: await this.#download(range, workSignal) }),
        consume: async (replies) => {
          for (const { range, received: receivedHeaders } of replies)
            this.#retain(range, await this.#verifyOrRefetch(range, receivedHeaders, signal), target);
        },
      },
      signal,
    );
  }

  /** Returns the headers from this height to the end of the downloaded range that contains it. */
  from(height: number): HeaderBatch {
    for (const range of this.#verifiedRanges.values()) {
      if (height < range.from || height > range.to) continue;
      range.headers ??= this.#loadSpilled(range);
      return new HeaderBatch(range.headers.bytes.subarray((height - range.from) * blockHeaderBytes));
    }
    throw new UselessReplyError(`the header for block ${height} is missing`);
  }

  /**
   * Returns the missing ranges from the highest down, each small enough for one reply. If possible, they are aligned to
   * multiples of `blockBatchSize`, so that all nodes store the same batches and can serve them without copying.
   */
  #missingRanges(targetHeight: number, localHeight: number): readonly BlockRange[] {
    const gaps: BlockRange[] = [];
    const { blockBatchSize } = this.#context.config;
    const { requestSizeFactor } = this.#context.downloads;
    const countMax = Math.ceil(headersMax * requestSizeFactor);
    const count = countMax < blockBatchSize ? countMax : countMax - (countMax % blockBatchSize);
    for (let to = targetHeight; to > localHeight; ) {
      const verifiedRange = this.#verifiedRanges.get(to);
      const previousRangeEnd = Math.max(
        localHeight,
        ...[...this.#verifiedRanges.keys()].filter((height) => height < to),
      );
      const alignedStart = to - ((to - 1) % count);
      const from = verifiedRange?.from ?? Math.max(previousRangeEnd + 1, alignedStart);
      if (verifiedRange === undefined) gaps.push({ from, to });
      to = from - 1;
    }
    return gaps;
  }

  /** Fetches a range of headers, and checks only their number. Their hashes are verified later, in order. */
  #download(range: BlockRange, signal: AbortSignal): Promise<ReceivedHeaders> {
    const verify = (bytes: Uint8Array, peer: PeerId): ReceivedHeaders => {
      const headers = new HeaderBatch(bytes);
      if (headers.count !== countBlocks(range))
        throw new UselessReplyError('the reply contains only some of the requested headers');
      return { headers, peer };
    };
    return fetchFromPeers(this.#context, { ...headersRequest(range), verify }, signal);
  }

  /** Verifies headers once the expected last hash is known, and fetches them from another peer if they are wrong. */
  async #verifyOrRefetch(
    range: BlockRange,
    { headers, peer }: ReceivedHeaders,
    signal: AbortSignal,
  ): Promise<HeaderBatch> {
    const hash = this.#finalHashes.get(range.to) ?? new Uint8Array();
    try {
      verifyHeaderChain(this.#context, headers, range, hash);
      return headers;
    } catch (error) {
      this.#context.downloads.waste(headers.bytes.length);
      handlePeerError(this.#context, peer, error);
      return fetchHeaders(this.#context, range, hash, signal);
    }
  }

  /** Keeps verified headers. The parent hash of the lowest one then verifies the range below. */
  #retain(range: BlockRange, headers: HeaderBatch, target: ChainTip): void {
    this.#recordFinalHash(range.from - 1, headers.parent(0), target, headers);
    this.#verifiedRanges.set(range.to, { ...range, headers });
    const rangesInMemory = [...this.#verifiedRanges.values()].filter((kept) => kept.headers !== undefined);
    const highestRange = rangesInMemory.reduce((a, b) => (b.to > a.to ? b : a));
    const bytes = rangesInMemory.reduce((sum, kept) => sum + (kept.headers?.bytes.length ?? 0), 0);
    if (bytes <= this.#memoryBytes || highestRange.headers === undefined) return;
    // Spill the highest range of headers to disk, because it is needed last.
    this.#context.store.put(spillKey(highestRange), highestRange.headers.bytes);
    highestRange.headers = undefined;
  }

  /**
   * Records the final hash at a height. A different hash there means that two proven blocks conflict.
   * @throws ConflictError
   */
  #recordFinalHash(height: number, hash: Uint8Array, target: ChainTip, headers?: HeaderBatch): void {
    const finalHash = this.#finalHashes.get(height);
    if (finalHash !== undefined && !equalBytes(finalHash, hash)) {
      haltOnConflict(
        this.#context,
        target.header.height,
        encodeEvidence(target),
        headers?.bytes.slice(0, blockHeaderBytes) ?? finalHash,
      );
    }
    this.#finalHashes.set(height, hash);
  }

  #loadSpilled(range: VerifiedHeaderRange): HeaderBatch {
    const bytes = this.#context.store.get(spillKey(range));
    if (bytes instanceof Uint8Array) return new HeaderBatch(bytes);
    this.#verifiedRanges.delete(range.to);
    throw new UselessReplyError(`the headers up to ${range.to} are missing from local storage`);
  }

  /** Releases the headers of blocks that have been applied. */
  dropUpTo(appliedHeight: number): void {
    for (const height of this.#finalHashes.keys()) if (height < appliedHeight) this.#finalHashes.delete(height);
    for (const range of this.#verifiedRanges.values()) {
      if (range.to > appliedHeight) continue;
      this.#verifiedRanges.delete(range.to);
      this.#context.store.delete(spillKey(range));
    }
  }
}

const spillKey = ({ to }: BlockRange): string => `${spillKeyPrefix}${to}`;
const countBlocks = ({ from, to }: BlockRange): number => to - from + 1;
const headersRequest = (range: BlockRange) =>
  ({ range, question: { want: 'headers', ...range }, bytes: countBlocks(range) * blockHeaderBytes }) as const;

/** @throws PeerFaultError unless the headers end with the given hash and each is the parent of the next */
const verifyHeaderChain = ({ sets }: SyncContext, headers: HeaderBatch, range: BlockRange, hash: Uint8Array): void => {
  const fault = findHeaderChainFault(headers, { height: range.to, hash }, sets.lookup);
  if (fault !== undefined) throw new PeerFaultError('bad_blocks', `${fault.reason} at height ${fault.height}`);
  if (headers.count !== countBlocks(range))
    throw new UselessReplyError('the reply contains only some of the requested headers');
};

/**
 * Fetches a range of headers whose last one has the given hash.
 * @throws NoPeerError
 */
export const fetchHeaders = (context: SyncContext, range: BlockRange, hash: Uint8Array, signal: AbortSignal) => {
  const verify = (bytes: Uint8Array): HeaderBatch => {
    const headers = new HeaderBatch(bytes);
    verifyHeaderChain(context, headers, range, hash);
    return headers;
  };
  return fetchFromPeers(context, { ...headersRequest(range), verify }, signal);
};
