/** Block downloads: the interface that hides a chain's format, and its implementation for Isochron's own format. */
import { blockHeaderBytes, findPayloadFault, HeaderBatch } from '../../../protocol/ledger/block.ts';
import { replyBytesMax } from '../../../protocol/ledger/verbs.ts';
import type { BlockRange, ChainTip, PeerId } from '../chain.ts';
import { PeerFaultError, UselessReplyError } from '../errors.ts';
import { applySegments } from './apply.ts';
import type { SyncContext } from './context.ts';
import type { FetchRequest } from './fetch.ts';
import { PendingHeaders } from './pendingHeaders.ts';
import type { BlockSegment } from './segment.ts';

/** A range of blocks that a peer has delivered. Each block format adds its own form of the data. */
export interface DownloadedRange extends BlockRange {
  readonly peer: PeerId;
}

/** The steps of a block download that depend on the chain's format. The sync strategies decide when each one runs. */
export interface BlockTransfer<Download extends DownloadedRange = DownloadedRange> {
  /** Fetches whatever is needed to verify the blocks up to a proven one. */
  linkHeaders?(target: ChainTip, signal: AbortSignal): Promise<void>;
  /** Returns how many blocks to request at once, starting at a height. */
  blocksPerReply(from: number, countMax: number): number;
  createRequest(range: BlockRange): FetchRequest<Download>;
  /**
   * Applies consecutive ranges.
   * @returns false if it stopped at a range that turned out not to be final
   * @throws LocalFaultError, ConflictError
   */
  applyRanges(downloads: readonly Download[], target: ChainTip, signal: AbortSignal): Promise<boolean>;
}

type DownloadedSegment = DownloadedRange & BlockSegment;

/** Transfers blocks in Isochron's own format: first their headers, and then the payloads, which the headers verify. */
export class HeadersFirstTransfer implements BlockTransfer<DownloadedSegment> {
  readonly #context: SyncContext;
  readonly #headers: PendingHeaders;

  constructor(context: SyncContext) {
    this.#context = context;
    this.#headers = new PendingHeaders(context);
  }

  async linkHeaders(target: ChainTip, signal: AbortSignal): Promise<void> {
    if (target.header.height > this.#context.blocks.height) await this.#headers.link(target, signal);
  }

  blocksPerReply(from: number, countMax: number): number {
    const { requestSizeFactor } = this.#context.downloads;
    return countBlocksThatFit(this.#headers.from(from), countMax, replyBytesMax * requestSizeFactor);
  }

  createRequest({ from, to }: BlockRange): FetchRequest<DownloadedSegment> {
    return payloadsRequest(this.#headers.from(from), to - from + 1);
  }

  async applyRanges(downloads: readonly DownloadedSegment[], target: ChainTip): Promise<boolean> {
    const lastHeight = downloads.at(-1)?.to ?? 0;
    applySegments(this.#context, downloads, lastHeight === target.header.height ? target : undefined);
    // Drop only the headers of the applied ranges. Announced blocks may have advanced the chain further, but the sync
    // strategy may still request those heights and would need their headers.
    this.#headers.dropUpTo(lastHeight);
    return true;
  }
}

/** Returns how many of the first blocks fit within both limits. The first block always counts. */
export const countBlocksThatFit = (headers: HeaderBatch, countMax: number, bytesMax: number): number => {
  const count = Math.min(headers.count, countMax);
  let bytes = 0;
  for (let i = 0; i < count; i++) {
    bytes += headers.payloadBytes(i) + blockHeaderBytes;
    if (bytes > bytesMax && i > 0) return i;
  }
  return count;
};

/** Builds the request for the payloads of the first `count` headers. */
export const payloadsRequest = (verifiedHeaders: HeaderBatch, count: number): FetchRequest<DownloadedSegment> => {
  const headers = new HeaderBatch(verifiedHeaders.bytes.subarray(0, count * blockHeaderBytes));
  const from = headers.height(0);
  const to = from + headers.count - 1;
  const verify = (payloads: Uint8Array, peer: PeerId): DownloadedSegment => {
    const fault = findPayloadFault(headers, payloads);
    if (fault?.reason === 'wrong_length')
      throw new UselessReplyError('the reply contains only some of the requested payloads');
    if (fault !== undefined) throw new PeerFaultError('bad_blocks', `${fault.reason} at height ${fault.height}`);
    return { from, to, peer, headers: headers.bytes, payloads };
  };
  let bytes = 0;
  for (let i = 0; i < headers.count; i++) bytes += headers.payloadBytes(i);
  return { range: { from, to }, question: { want: 'payloads', from, to }, bytes, verify };
};
