/**
 * Downloads missing blocks from many peers at once (headers-first sync). The headers are fetched first, backwards from
 * a proven block to the local tip. Each payload can then be verified independently, so it may come from any peer in any
 * order, and a bad one is always its sender's fault. The payloads are applied in order.
 */
import { equalBytes } from '../../../protocol/crypto.ts';
import {
  blockHash,
  blockHeaderBytes,
  findHeaderChainFault,
  findPayloadFault,
  HeaderBatch,
} from '../../../protocol/ledger/block.ts';
import type { SyncConfig } from '../../../protocol/ledger/config.ts';
import { headersMax, replyBytesMax } from '../../../protocol/ledger/verbs.ts';
import { delay } from '../../../timing/waiting.ts';
import type { BlockRange, ChainTip, PeerId } from '../chain.ts';
import { NoPeerError, PeerFaultError, UselessReplyError } from '../errors.ts';
import { applySegments } from './apply.ts';
import { evidenceOf, haltOnConflict } from './chainTips.ts';
import type { SyncContext } from './context.ts';
import { fetchFromPeers, handlePeerError } from './fetch.ts';
import type { BlockSegment } from './segment.ts';

// ── Headers ─────────────────────────────────────────────────────────────────

/** Maximum size of the headers held in memory. Those of higher blocks are spilled to disk. */
const memoryBytesMax = 167_772_160;
const headerConcurrency = 3;
const storedPrefix = 'ledger.headers.';

/** Verified headers from one reply. */
interface HeaderPiece extends BlockRange {
  /** The headers, or undefined while they are on disk. */
  row: HeaderBatch | undefined;
}

interface ReceivedHeaders {
  readonly row: HeaderBatch;
  readonly peer: PeerId;
}

/** The headers above the local chain tip. They are retained until their blocks are applied. */
export class PendingHeaders {
  readonly #context: SyncContext;
  readonly #memoryBytes: number;
  /** Header pieces, keyed by their highest height. */
  readonly #pieces = new Map<number, HeaderPiece>();
  /** Block hashes that are known to be final because a proven block descends from them, keyed by height. */
  readonly #hashes = new Map<number, Uint8Array>();

  constructor(context: SyncContext, memoryBytes = memoryBytesMax) {
    this.#context = context;
    this.#memoryBytes = memoryBytes;
    for (const key of context.store.keys(storedPrefix)) context.store.delete(key);
  }

  /**
   * Follows the headers from a proven block down to the local chain tip.
   * @throws NoPeerError, ConflictError
   */
  async link(target: ChainTip, signal: AbortSignal): Promise<void> {
    this.#dropApplied();
    const { height, hash } = this.#context.blocks.link;
    this.#hashes.set(height, hash);
    this.#recordFinalHash(target.header.height, blockHash(target.header), target);
    await workInOrder(
      {
        items: this.#gaps(target.header.height, height),
        concurrency: headerConcurrency,
        bufferSize: 1,
        work: async (range, workSignal) => ({ range, received: await this.#download(range, workSignal) }),
        consume: async (all) => {
          for (const { range, received } of all)
            this.#retain(range, await this.#verifyOrRefetch(range, received, signal), target);
        },
      },
      signal,
    );
  }

  /** Returns the headers from this height to the end of their piece. */
  from(height: number): HeaderBatch {
    this.#dropApplied();
    for (const piece of this.#pieces.values()) {
      if (height < piece.from || height > piece.to) continue;
      piece.row ??= this.#load(piece);
      return new HeaderBatch(piece.row.bytes.subarray((height - piece.from) * blockHeaderBytes));
    }
    throw new UselessReplyError(`the header for block ${height} is missing`);
  }

  /** Returns the missing ranges from the highest down, each small enough for one reply. */
  #gaps(top: number, last: number): readonly BlockRange[] {
    const gaps: BlockRange[] = [];
    const count = Math.ceil(headersMax * this.#context.downloads.share);
    for (let to = top; to > last; ) {
      const known = this.#pieces.get(to);
      const previousPieceEnd = Math.max(last, ...[...this.#pieces.keys()].filter((height) => height < to));
      const from = known?.from ?? Math.max(previousPieceEnd + 1, to - count + 1);
      if (known === undefined) gaps.push({ from, to });
      to = from - 1;
    }
    return gaps;
  }

  #download(range: BlockRange, signal: AbortSignal): Promise<ReceivedHeaders> {
    const verify = (bytes: Uint8Array, peer: PeerId): ReceivedHeaders => {
      const row = new HeaderBatch(bytes);
      if (row.count !== lengthOf(range))
        throw new UselessReplyError('the reply contains only some of the requested headers');
      return { row, peer };
    };
    return fetchFromPeers(this.#context, { ...headersRequest(range), verify }, signal);
  }

  /** Verifies headers once the expected last hash is known, and fetches them from another peer if they are wrong. */
  async #verifyOrRefetch(range: BlockRange, { row, peer }: ReceivedHeaders, signal: AbortSignal): Promise<HeaderBatch> {
    const hash = this.#hashes.get(range.to) ?? new Uint8Array();
    try {
      verifyHeaderChain(this.#context, row, range, hash);
      return row;
    } catch (error) {
      this.#context.downloads.waste(row.bytes.length);
      handlePeerError(this.#context, peer, error);
      return fetchHeaders(this.#context, range, hash, signal);
    }
  }

  #retain(range: BlockRange, row: HeaderBatch, target: ChainTip): void {
    this.#recordFinalHash(range.from - 1, row.parent(0), target, row);
    this.#pieces.set(range.to, { ...range, row });
    const inMemory = [...this.#pieces.values()].filter((piece) => piece.row !== undefined);
    const highest = inMemory.reduce((a, b) => (b.to > a.to ? b : a));
    const bytes = inMemory.reduce((sum, piece) => sum + (piece.row?.bytes.length ?? 0), 0);
    if (bytes <= this.#memoryBytes || highest.row === undefined) return;
    // Spill the highest piece, because it is needed last.
    this.#context.store.put(storedKey(highest), highest.row.bytes);
    highest.row = undefined;
  }

  /**
   * Records the final hash at a height. A different hash there means that two proven blocks conflict.
   * @throws ConflictError
   */
  #recordFinalHash(height: number, hash: Uint8Array, target: ChainTip, row?: HeaderBatch): void {
    const known = this.#hashes.get(height);
    if (known !== undefined && !equalBytes(known, hash)) {
      haltOnConflict(
        this.#context,
        target.header.height,
        evidenceOf(target),
        row?.bytes.slice(0, blockHeaderBytes) ?? known,
      );
    }
    this.#hashes.set(height, hash);
  }

  #load(piece: HeaderPiece): HeaderBatch {
    const bytes = this.#context.store.get(storedKey(piece));
    if (bytes instanceof Uint8Array) return new HeaderBatch(bytes);
    this.#pieces.delete(piece.to);
    throw new UselessReplyError(`the headers up to ${piece.to} are missing from local storage`);
  }

  #dropApplied(): void {
    const { blocks, store } = this.#context;
    for (const height of this.#hashes.keys()) if (height < blocks.height) this.#hashes.delete(height);
    for (const piece of this.#pieces.values()) {
      if (piece.to > blocks.height) continue;
      this.#pieces.delete(piece.to);
      store.delete(storedKey(piece));
    }
  }
}

const storedKey = ({ to }: BlockRange): string => `${storedPrefix}${to}`;
const lengthOf = ({ from, to }: BlockRange): number => to - from + 1;
const headersRequest = (range: BlockRange) =>
  ({ range, question: { want: 'headers', ...range }, bytes: lengthOf(range) * blockHeaderBytes }) as const;

/** @throws PeerFaultError unless the headers end with the given hash and each is the parent of the next */
const verifyHeaderChain = ({ sets }: SyncContext, row: HeaderBatch, range: BlockRange, hash: Uint8Array): void => {
  const fault = findHeaderChainFault(row, { height: range.to, hash }, sets.lookup);
  if (fault !== undefined) throw new PeerFaultError('bad_blocks', `${fault.reason} at height ${fault.height}`);
  if (row.count !== lengthOf(range))
    throw new UselessReplyError('the reply contains only some of the requested headers');
};

/**
 * Fetches a range of headers whose last one has the given hash.
 * @throws NoPeerError
 */
const fetchHeaders = (context: SyncContext, range: BlockRange, hash: Uint8Array, signal: AbortSignal) => {
  const verify = (bytes: Uint8Array): HeaderBatch => {
    const row = new HeaderBatch(bytes);
    verifyHeaderChain(context, row, range, hash);
    return row;
  };
  return fetchFromPeers(context, { ...headersRequest(range), verify }, signal);
};

// ── Payloads ────────────────────────────────────────────────────────────────

interface PlannedDownload {
  readonly range: BlockRange;
  readonly row: HeaderBatch;
}

const planNextDownload = (row: HeaderBatch, countMax: number, share = 1): PlannedDownload => {
  const count = countBlocksThatFit(row, Math.min(row.count, countMax), replyBytesMax * share);
  const from = row.height(0);
  return {
    range: { from, to: from + count - 1 },
    row: new HeaderBatch(row.bytes.subarray(0, count * blockHeaderBytes)),
  };
};

function* planRanges(
  context: SyncContext,
  headers: PendingHeaders,
  to: number,
  blocksMax: number,
): Generator<PlannedDownload> {
  const { blocks, downloads } = context;
  for (let next = blocks.height + 1; next <= to; ) {
    const planned = planNextDownload(headers.from(next), Math.min(blocksMax, to - next + 1), downloads.share);
    yield planned;
    // Some blocks may have been announced and applied in the meantime.
    next = Math.max(planned.range.to, blocks.height) + 1;
  }
}

const countBlocksThatFit = (row: HeaderBatch, countMax: number, bytesMax: number): number => {
  let bytes = 0;
  for (let i = 0; i < countMax; i++) {
    bytes += row.payloadBytes(i) + blockHeaderBytes;
    if (bytes > bytesMax && i > 0) return i;
  }
  return countMax;
};

const fetchPayloads = (
  context: SyncContext,
  { range, row }: PlannedDownload,
  signal: AbortSignal,
): Promise<BlockSegment> => {
  const verify = (payloads: Uint8Array): BlockSegment => {
    const fault = findPayloadFault(row, payloads);
    if (fault?.reason === 'wrong_length')
      throw new UselessReplyError('the reply contains only some of the requested payloads');
    if (fault !== undefined) throw new PeerFaultError('bad_blocks', `${fault.reason} at height ${fault.height}`);
    return { headers: row.bytes, payloads };
  };
  let bytes = 0;
  for (let i = 0; i < row.count; i++) bytes += row.payloadBytes(i);
  return fetchFromPeers(context, { range, question: { want: 'payloads', ...range }, bytes, verify }, signal);
};

/** The target of a sync strategy. */
export interface SyncGoal {
  /** The highest proven block. */
  readonly proven: ChainTip;
  /** The height to sync to. */
  readonly to: number;
}

/** The batch size and concurrency of a download. */
export type DownloadLimits = Pick<SyncConfig, 'blockBatchSize' | 'parallelDownloadLimit' | 'validationPipelineSize'>;

/**
 * Downloads and applies every block up to `to`.
 * @throws NoPeerError, LocalFaultError. Blocks that were already applied remain.
 */
export const downloadBlocks = async (
  context: SyncContext,
  headers: PendingHeaders,
  { to, proven }: SyncGoal,
  limits: DownloadLimits,
  signal: AbortSignal,
): Promise<void> => {
  const { blocks, downloads } = context;
  downloads.begin(to - blocks.height);
  await workInOrder(
    {
      items: planRanges(context, headers, to, limits.blockBatchSize),
      concurrency: limits.parallelDownloadLimit,
      bufferSize: limits.validationPipelineSize,
      work: (planned, workSignal) => fetchPayloads(context, planned, workSignal),
      consume: (segments) => {
        signal.throwIfAborted();
        const last = new HeaderBatch(segments.at(-1)?.headers ?? new Uint8Array());
        const isEnd = last.height(last.count - 1) === proven.header.height;
        applySegments(context, segments, isEnd ? proven : undefined);
      },
    },
    signal,
  );
};

// ── Lost blocks ─────────────────────────────────────────────────────────────

/** Number of entries read before yielding to the event loop. */
const entriesPerYield = 64;

/**
 * Scans all stored blocks and fetches the lost ones again. If all peers have pruned them, the local history is pruned
 * too.
 * @throws NoPeerError
 */
export const repairBlocks = async (
  context: SyncContext,
  signal: AbortSignal,
  repair = (lost: BlockRange, workSignal: AbortSignal) => repairRange(context, lost, workSignal),
): Promise<void> => {
  const { blocks, peers, clock, log } = context;
  let checked = 0;
  for (const lost of blocks.findLost()) {
    if (lost === undefined) {
      if (++checked % entriesPerYield === 0) await delay(clock, 0, signal);
      continue;
    }
    log.warn('ledger_blocks_lost', { from: lost.from, to: lost.to });
    const { lowestBlock } = peers;
    if (lowestBlock === Number.POSITIVE_INFINITY) throw new NoPeerError(lost);
    if (lowestBlock <= lost.to) await repair({ from: Math.max(lost.from, lowestBlock), to: lost.to }, signal);
    if (lowestBlock <= lost.from) continue;
    blocks.forgetUpTo(Math.min(lost.to, lowestBlock - 1));
    break;
  }
  blocks.noteChecked();
};

const repairRange = async (context: SyncContext, { from, to }: BlockRange, signal: AbortSignal): Promise<void> => {
  const { blocks } = context;
  for (let end = to; end >= from; ) {
    const range = { from: Math.max(from, end - headersMax + 1), to: end };
    const hash = end === blocks.height ? blocks.link.hash : blocks.headerAt(end + 1)?.parent;
    let row = await fetchHeaders(context, range, hash ?? new Uint8Array(), signal);
    while (row.count > 0) {
      const planned = planNextDownload(row, context.config.blockBatchSize);
      blocks.repair(planned.range.from, await fetchPayloads(context, planned, signal));
      row = new HeaderBatch(row.bytes.subarray(planned.row.bytes.length));
    }
    end = range.from - 1;
  }
};

// ── Concurrent work with ordered results ──

interface OrderedWork<T, R> {
  readonly items: Iterable<T>;
  readonly concurrency: number;
  /** Number of results that may be buffered and consumed together. Batching amortises the cost of each disk write. */
  readonly bufferSize: number;
  readonly work: (item: T, signal: AbortSignal) => Promise<R>;
  /** Receives all results that are ready, in order. The slower it is, the larger its batches become. */
  readonly consume: (results: readonly R[]) => void | Promise<void>;
}

/**
 * Runs work concurrently and consumes the results in order. The first failure, in that order, cancels all work and
 * rejects.
 */
export const workInOrder = async <T, R>(
  { items, concurrency: concurrencyLimit, bufferSize: bufferLimit, work, consume: consumeResults }: OrderedWork<T, R>,
  signal: AbortSignal,
) => {
  const controller = new AbortController();
  const combinedSignal = AbortSignal.any([signal, controller.signal]);
  const queue: TrackedPromise<R>[] = [];
  const consumeNextBatch = async (): Promise<void> => {
    const results: R[] = [];
    try {
      while (queue[0] !== undefined && (results.length < Math.max(1, bufferLimit) || queue[0].state === 'done')) {
        results.push(await queue[0].result);
        queue.shift();
      }
    } finally {
      if (results.length > 0) await consumeResults(results);
    }
  };
  try {
    for (const item of items) {
      queue.push(trackPromise(work(item, combinedSignal)));
      if (queue.length >= concurrencyLimit + bufferLimit) await consumeNextBatch();
      const busy = queue.filter(({ state }) => state === 'busy');
      if (busy.length >= concurrencyLimit) await Promise.race(busy.map(({ ended }) => ended));
    }
    while (queue.length > 0) await consumeNextBatch();
  } finally {
    controller.abort();
  }
};

interface TrackedPromise<R> {
  readonly result: Promise<R>;
  readonly ended: Promise<void>;
  state: 'busy' | 'done' | 'failed';
}

const trackPromise = <R>(result: Promise<R>): TrackedPromise<R> => {
  const end = (state: 'done' | 'failed') => () => {
    pending.state = state;
  };
  const pending: TrackedPromise<R> = { result, ended: result.then(end('done'), end('failed')), state: 'busy' };
  return pending;
};
