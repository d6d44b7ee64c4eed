/**
 * Sync for chains with their own block format and signatures (docs/ledger-sync.md). Each block carries the signatures
 * that make it final, so a range can be verified independently: each block must be the parent of the next, and the last
 * must be final. The headers stored with the blocks only record their location and hash, which is in `payloadRoot`.
 * `noStateRoot` serves as the placeholder for any hash that is unknown.
 *
 * Trade-off: no extra signatures are needed for sync, but every block must carry its own. The validators of old blocks
 * are often no longer known. A node that has lost only its blocks therefore continues from the application's database
 * (`feed`), and fetches the older blocks backwards, verifying each against the parent hash in the next.
 */
import { concatBytes } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { errorText } from '../../protocol/errors.ts';
import { type BlockHeader, blockHash, decodeBlocks, encodeHeader, noStateRoot } from '../../protocol/ledger/block.ts';
import { isPromiseLike } from '../../timing/promises.ts';
import { findStoredHash, parseConsecutiveBlocks } from './blockFormat.ts';
import type { BlockFormat, BlockRange, ChainTip, PeerId } from './chain.ts';
import { LocalFaultError, PeerFaultError, PeerUnavailableError, UselessReplyError } from './errors.ts';
import { applySegments } from './sync/apply.ts';
import { haltOnConflict } from './sync/chainTips.ts';
import type { SyncContext } from './sync/context.ts';
import type { BlockTransfer, DownloadedRange } from './sync/download.ts';
import { type FetchRequest, fetchFromPeers, handlePeerError, requestFromPeer } from './sync/fetch.ts';
import type { BlockSegment } from './sync/segment.ts';

/**
 * Builds a block segment for storage. Its headers form their own hash chain, independent of the custom block hashes.
 */
const buildSegment = (
  headers: readonly BlockHeader[],
  blocks: readonly Uint8Array[],
  previousHash: Uint8Array,
): BlockSegment => {
  let parent = previousHash;
  const encodedHeaders = headers.map((header) => {
    const encoded = encodeHeader({ ...header, parent });
    parent = blockHash(encoded);
    return encoded;
  });
  return { headers: concatBytes(...encodedHeaders), payloads: concatBytes(...blocks) };
};

interface ReceivedBlocks extends DownloadedRange {
  readonly blocks: readonly Uint8Array[];
  readonly headers: readonly BlockHeader[];
}

/** Syncs a chain that has its own block format. */
export class CustomFormatSync implements BlockTransfer<ReceivedBlocks> {
  readonly #context: SyncContext;
  readonly format: BlockFormat;
  /** Announced blocks that are waiting for the database to catch up. */
  readonly #bufferedBlocks: { readonly peer: PeerId; readonly block: Uint8Array }[] = [];

  constructor(context: SyncContext, format: BlockFormat) {
    this.#context = context;
    this.format = format;
  }

  /**
   * Verifies a peer's chain tip. If the tip's signers are unknown, it bisects to find an earlier block that can be
   * verified. Syncing to that block then reveals the newer validators.
   * @throws PeerFaultError if even the next block is not final, ConflictError
   */
  async verifyChainTip(bytes: Uint8Array, peer: PeerId, signal: AbortSignal): Promise<ChainTip> {
    const { blocks, feed } = this.#context;
    const localHeight = Math.max(blocks.height, feed?.height ?? 0);
    let rawBlocks = decodeBlocks(bytes);
    for (let from: number | undefined; ; ) {
      const [header] = parseConsecutiveBlocks(this.format, rawBlocks, from);
      if (header === undefined) throw blockNotFinalError();
      const localHash = findStoredHash(blocks, this.format, header.height);
      if (localHash !== undefined && equalBytes(localHash, header.payloadRoot)) return { header };
      if (this.isFinal(rawBlocks)) {
        if (localHash !== undefined) haltOnConflict(this.#context, header.height, header.payloadRoot, localHash);
        return { header };
      }
      // Do not blame the peer: the database is already past this block, so it may no longer know the block's
      // validators.
      if (header.height > blocks.height && header.height <= localHeight) throw new PeerUnavailableError('unknown');
      if (header.height <= localHeight + 1) throw blockNotFinalError(header.height);
      from = Math.floor((localHeight + header.height) / 2);
      rawBlocks = decodeBlocks(await requestFromPeer(this.#context, peer, { want: 'blocks', from, to: from }, signal));
    }
  }

  /**
   * Applies final blocks from any source.
   * @returns `ahead` if earlier blocks are missing
   * @throws PeerFaultError if the blocks are not final, ConflictError, LocalFaultError
   */
  apply(rawBlocks: readonly Uint8Array[]): 'applied' | 'known' | 'ahead' {
    const { height } = this.#context.blocks;
    const headers = parseConsecutiveBlocks(this.format, rawBlocks);
    const firstHeight = headers[0]?.height ?? 0;
    const lastHeight = headers.at(-1)?.height ?? 0;
    this.compareWithStored(headers, rawBlocks);
    if (lastHeight <= height) return 'known';
    if (firstHeight > height + 1) return 'ahead';
    if (!this.isFinal(rawBlocks)) throw blockNotFinalError(lastHeight);
    this.append(headers, rawBlocks);
    return 'applied';
  }

  /**
   * Checks that consecutive blocks agree with the local chain. The highest known one vouches for its ancestors.
   * @throws ConflictError if they differ and are final, PeerFaultError if they differ and are not
   */
  compareWithStored(headers: readonly BlockHeader[], rawBlocks: readonly Uint8Array[]): void {
    for (const { height, payloadRoot: hash } of headers.toReversed()) {
      const storedHash = findStoredHash(this.#context.blocks, this.format, height);
      if (storedHash === undefined) continue;
      if (equalBytes(storedHash, hash)) return;
      if (this.isFinal(rawBlocks)) haltOnConflict(this.#context, height, hash, storedHash);
      throw new PeerFaultError('bad_blocks', `block ${height} differs from the stored block at that height`);
    }
  }

  /** @throws ConflictError if these final blocks do not extend the local chain, LocalFaultError */
  append(headers: readonly BlockHeader[], rawBlocks: readonly Uint8Array[]): void {
    const { blocks } = this.#context;
    const newHeaders = headers.filter(({ height }) => height > blocks.height);
    const [firstNewHeader] = newHeaders;
    if (firstNewHeader === undefined) return;
    const { last, link } = blocks;
    if (last !== undefined && !equalBytes(firstNewHeader.parent, last.payloadRoot)) {
      haltOnConflict(this.#context, last.height, firstNewHeader.parent, last.payloadRoot);
    }
    applySegments(this.#context, [buildSegment(newHeaders, rawBlocks.slice(-newHeaders.length), link.hash)]);
  }

  /**
   * Calls the application's `format.isFinal`. An exception may be caused by the block or by the application, so it
   * lowers the sender's score instead of banning the sender.
   */
  isFinal(blocks: readonly Uint8Array[]): boolean {
    let isFinal: unknown;
    try {
      isFinal = this.format.isFinal(blocks);
    } catch (cause) {
      throw new UselessReplyError(`\`format.isFinal\` failed: ${errorText(cause)}`, cause);
    }
    // A promise is always truthy, so every block would count as final.
    if (isPromiseLike(isFinal))
      throw new LocalFaultError('`format.isFinal` returned a promise, but must return true or false');
    return Boolean(isFinal);
  }

  /** Checks that these are valid blocks and that each is the parent of the next. */
  areConsecutive(blocks: readonly Uint8Array[]): boolean {
    try {
      return parseConsecutiveBlocks(this.format, blocks).length > 0;
    } catch {
      // The blocks are malformed or not consecutive. The caller needs only the verdict.
      return false;
    }
  }

  // ── Blocks from the application ──

  /**
   * Applies an announced block. If the database is behind, the block is buffered instead, because its validators are
   * not known until the earlier blocks are applied.
   * @returns false if it was not applied, in which case the caller should poll the peers
   * @throws PeerFaultError if the block is not final, LocalFaultError
   */
  announce(peer: PeerId, block: Uint8Array): boolean {
    if (this.#context.feed?.isBehind !== true) return this.apply([block]) !== 'ahead';
    const bytes = this.#bufferedBlocks.reduce((sum, announcement) => sum + announcement.block.length, block.length);
    if (bytes <= announcedBytesMax) this.#bufferedBlocks.push({ peer, block });
    // The error is ignored here, because the next poll of the peers runs into it again and reports it.
    this.applyBufferedBlocks().catch(() => {});
    return false;
  }

  async applyBufferedBlocks(): Promise<void> {
    const { feed } = this.#context;
    while (this.#bufferedBlocks.length > 0) {
      await feed?.catchUp();
      if (feed?.isBehind) return;
      const announcement = this.#bufferedBlocks.shift();
      if (announcement === undefined) return;
      try {
        this.apply([announcement.block]);
      } catch (error) {
        handlePeerError(this.#context, announcement.peer, error);
      }
    }
  }

  // ── Blocks from peers ──

  /** Returns how many blocks to request at once. Block sizes are not known in advance, so a reply may contain fewer. */
  blocksPerReply(_from: number, countMax: number): number {
    const { requestSizeFactor } = this.#context.downloads;
    return Math.ceil(countMax * requestSizeFactor);
  }

  createRequest({ from, to }: BlockRange, { mustBeFinal = false } = {}): FetchRequest<ReceivedBlocks> {
    const verify = (bytes: Uint8Array, peer: PeerId): ReceivedBlocks => {
      const blocks = decodeBlocks(bytes).slice(0, to - from + 1);
      const headers = parseConsecutiveBlocks(this.format, blocks, from);
      const lastHeight = from + blocks.length - 1;
      if (mustBeFinal && !this.isFinal(blocks)) throw blockNotFinalError(lastHeight);
      return { blocks, headers, peer, from, to: lastHeight };
    };
    return { range: { from, to }, question: { want: 'blocks', from, to }, verify };
  }

  /**
   * Verifies the signatures of downloaded blocks and applies the blocks. Verification must wait until now, because
   * earlier blocks determine the validator set. Without a database or state machine, past validator sets are unknown. A
   * signature failure then makes the sync skip to the final chain tip, and verify earlier blocks by their hashes.
   */
  async applyRanges(downloads: readonly ReceivedBlocks[], target: ChainTip, signal: AbortSignal): Promise<boolean> {
    const { feed, state } = this.#context;
    for (const { blocks, peer } of downloads) {
      await feed?.catchUp();
      signal.throwIfAborted();
      try {
        this.apply(blocks);
      } catch (error) {
        const hasInvalidProof = error instanceof PeerFaultError && error.reason === 'bad_proof';
        const canSkipToTip = hasInvalidProof && feed === undefined && state === undefined;
        if (canSkipToTip) this.#skipTo(target.header);
        else handlePeerError(this.#context, peer, error);
        return canSkipToTip;
      }
    }
    return true;
  }

  /**
   * Skips ahead to the last block in the database after the node has lost its block store. Older blocks cannot be
   * verified by signature, because their validators are no longer known.
   * @throws NoPeerError
   */
  async skipToDatabase({ header: target }: ChainTip, signal: AbortSignal): Promise<void> {
    const { blocks, feed, state } = this.#context;
    const height = feed?.height ?? 0;
    if (state !== undefined || height <= blocks.height || target.height <= blocks.height) return;
    if (target.height <= height) return this.#skipTo(target);
    // The next block is signed by the validators that the database knows, and its parent is the database's last block.
    const request = this.createRequest({ from: height + 1, to: height + 1 }, { mustBeFinal: true });
    const [header] = (await fetchFromPeers(this.#context, request, signal)).headers;
    if (header === undefined) return;
    this.#skipTo({ ...header, height, view: height, payloadBytes: 0, payloadRoot: header.parent, parent: noStateRoot });
  }

  /** Advances to a block. The skipped blocks are later repaired like lost ones. */
  #skipTo(header: BlockHeader): void {
    const { blocks, progress } = this.#context;
    blocks.skipTo({ ...header, parent: noStateRoot });
    progress.updateProgress(blocks.height);
  }

  /**
   * Restores lost blocks from the highest down. Each is verified against the parent hash in the block above it, so its
   * signers do not matter.
   * @throws NoPeerError
   */
  readonly repair = async ({ from, to }: BlockRange, signal: AbortSignal): Promise<void> => {
    const { blocks, config } = this.#context;
    for (let end = to; end >= from; ) {
      const range = { from: Math.max(from, end - config.blockBatchSize + 1), to: end };
      const [childBlock] = end < blocks.height ? blocks.read(end + 1, end + 1) : [];
      const hash = childBlock === undefined ? blocks.last?.payloadRoot : this.format.read(childBlock.payload).parent;
      for (const { from: start, headers, blocks: rawBlocks } of await this.#fetchRangeByLastHash(range, hash, signal)) {
        blocks.repair(start, buildSegment(headers, rawBlocks, noStateRoot));
      }
      end = range.from - 1;
    }
  };

  /**
   * Fetches a range of blocks whose last block has the given hash.
   * @throws NoPeerError
   */
  async #fetchRangeByLastHash(range: BlockRange, hash: Uint8Array | undefined, signal: AbortSignal) {
    for (;;) {
      const replies = await this.#fetchWholeRange(range, signal);
      let expectedHash = hash;
      const mismatchedRange = replies.findLast(({ headers }) => {
        const matches =
          expectedHash !== undefined && equalBytes(headers.at(-1)?.payloadRoot ?? noStateRoot, expectedHash);
        expectedHash = headers[0]?.parent;
        return !matches;
      });
      if (mismatchedRange === undefined) return replies;
      handlePeerError(
        this.#context,
        mismatchedRange.peer,
        new PeerFaultError('bad_blocks', `block ${mismatchedRange.to} does not belong to the chain`),
      );
    }
  }

  /**
   * Fetches a whole range of blocks, using as many requests as necessary.
   * @throws NoPeerError
   */
  async #fetchWholeRange({ from, to }: BlockRange, signal: AbortSignal): Promise<readonly ReceivedBlocks[]> {
    const replies: ReceivedBlocks[] = [];
    for (let height = from; height <= to; ) {
      const reply = await fetchFromPeers(this.#context, this.createRequest({ from: height, to }), signal);
      replies.push(reply);
      height = reply.to + 1;
    }
    return replies;
  }
}

/** Maximum size of the announced blocks that are buffered in memory. */
const announcedBytesMax = 16_777_216;

export const blockNotFinalError = (height = 0): PeerFaultError =>
  new PeerFaultError('bad_proof', `block ${height} is not final`);
