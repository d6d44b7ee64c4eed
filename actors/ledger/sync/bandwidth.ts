/** The rate limits and statistics of ledger downloads. */
import type { SyncConfig } from '../../../protocol/ledger/config.ts';
import { replyBytesMax } from '../../../protocol/ledger/verbs.ts';
import type { Clock } from '../../../timing/clock.ts';
import type { PeerId } from '../chain.ts';

const msPerSecond = 1_000;

/** A token-bucket rate limiter that lets the balance go negative, and reports how long to wait until it recovers. */
export class BandwidthLimiter {
  readonly #clock: Pick<Clock, 'elapsed'>;
  readonly #bytesPerMs: number;
  readonly #burstMs: number;
  /** The earliest time at which all bytes charged so far are within the rate limit. */
  #nextAllowedAtMs = Number.NEGATIVE_INFINITY;

  /**
   * @param bytesPerSecond the rate limit, or 0 for none
   * @param burstMs the burst allowed after a pause, expressed as time at the full rate
   */
  constructor(clock: Pick<Clock, 'elapsed'>, bytesPerSecond: number, burstMs = 0) {
    this.#clock = clock;
    this.#bytesPerMs = bytesPerSecond / msPerSecond;
    this.#burstMs = burstMs;
  }

  /** Charges bytes against the limit. A negative number refunds bytes that did not arrive. */
  take(bytes: number): void {
    if (this.#bytesPerMs === 0) return;
    this.#nextAllowedAtMs =
      Math.max(this.#nextAllowedAtMs, this.#clock.elapsed() - this.#burstMs) + bytes / this.#bytesPerMs;
  }

  /** Returns how long to wait until the bytes charged so far are within the rate limit. */
  waitMs(): number {
    return Math.max(0, this.#nextAllowedAtMs - this.#clock.elapsed());
  }
}

/** One `BandwidthLimiter` per peer, created on first use. */
export class PeerLimiters {
  readonly #createLimiter: () => BandwidthLimiter;
  readonly #limiters = new Map<PeerId, BandwidthLimiter>();

  constructor(...limit: ConstructorParameters<typeof BandwidthLimiter>) {
    this.#createLimiter = () => new BandwidthLimiter(...limit);
  }

  of(peer: PeerId): BandwidthLimiter {
    const limiter = this.#limiters.get(peer) ?? this.#createLimiter();
    this.#limiters.set(peer, limiter);
    return limiter;
  }
}

export interface DownloadProgress {
  /** Number of requests in flight. */
  readonly active: number;
  /** Number of blocks downloaded in this sync. */
  readonly doneBlocks: number;
  /** Number of bytes downloaded in this sync, without wasted bytes. */
  readonly doneBytes: number;
}

export interface DownloadStatistics extends DownloadProgress {
  /** Bytes wasted on failed or repeated downloads. */
  readonly wastedBytes: number;
  /** Number of downloads that had to be repeated with another peer. */
  readonly reassigned: number;
  /** The average rate of useful bytes since the sync started. */
  readonly bytesPerSecond: number;
  /** Number of blocks downloaded from each peer. */
  readonly blocksPerPeer: ReadonlyMap<PeerId, number>;
}

/** Lower bound of the request size on a slow link, as a fraction of a full reply. */
const requestSizeFactorMin = 1 / 64;
/** If a reply takes less than this fraction of its timeout, the next one may be twice as large. */
const fastReplyTimeoutFraction = 0.25;

/** Counts downloads, and enforces the total and per-peer bandwidth limits. */
export class Downloads {
  readonly bandwidth: BandwidthLimiter;
  readonly #peerLimiters: PeerLimiters;
  protected readonly clock: Pick<Clock, 'elapsed'>;
  #startedAtMs: number;
  #totalBlocks = 0;
  #lastReplyAtMs = Number.NEGATIVE_INFINITY;
  #activeRequests = 0;
  #reassignments = 0;
  #doneBlocks = 0;
  #doneBytes = 0;
  #wastedBytes = 0;
  #requestSizeFactor = 1;
  readonly #blocksPerPeer = new Map<PeerId, number>();

  constructor(
    clock: Pick<Clock, 'elapsed'>,
    config: Pick<SyncConfig, 'maxDownloadBandwidth'> & Partial<Pick<SyncConfig, 'maxPeerBandwidth'>>,
  ) {
    this.clock = clock;
    this.#startedAtMs = clock.elapsed();
    this.bandwidth = new BandwidthLimiter(clock, config.maxDownloadBandwidth);
    this.#peerLimiters = new PeerLimiters(clock, config.maxPeerBandwidth ?? 0);
  }

  /** Charges the bytes that a peer will send, and returns how long to wait before requesting them. */
  take(peer: PeerId, bytes: number): number {
    const limiters = [this.bandwidth, this.#peerLimiters.of(peer)];
    for (const limiter of limiters) limiter.take(bytes);
    return Math.max(...limiters.map((limiter) => limiter.waitMs()));
  }

  /** Resets the counters for a sync of the given number of blocks. */
  begin(totalBlocks: number): void {
    this.#totalBlocks = totalBlocks;
    this.#doneBlocks = 0;
    this.#startedAtMs = this.clock.elapsed();
  }

  /** The request size, as a fraction of the maximum. It is reduced on a slow link, so that replies arrive in time. */
  get requestSizeFactor(): number {
    return this.#requestSizeFactor;
  }

  /**
   * Adapts the request size to the link: it is halved after a timeout, and doubled after a fast, large reply.
   * @param elapsedFraction the fraction of the timeout that had passed when the reply arrived or failed
   */
  notePace(elapsedFraction: number, bytes: number): void {
    const isFull = 2 * bytes >= replyBytesMax * this.#requestSizeFactor;
    if (elapsedFraction >= 1) this.#requestSizeFactor = Math.max(requestSizeFactorMin, this.#requestSizeFactor / 2);
    else if (elapsedFraction < fastReplyTimeoutFraction && isFull)
      this.#requestSizeFactor = Math.min(1, this.#requestSizeFactor * 2);
  }

  /** Counts the start of a request. */
  begun(isRetry: boolean): void {
    this.#activeRequests++;
    if (isRetry) this.#reassignments++;
  }

  /** The monotonic time of the last valid reply. */
  get lastMs(): number {
    return this.#lastReplyAtMs;
  }

  endRequest(): void {
    this.#activeRequests--;
  }

  /** Ends a request whose reply was valid. */
  done(peer: PeerId, blocks: number, bytes: number): void {
    this.endRequest();
    this.countVerified(peer, blocks, bytes);
  }

  countVerified(peer: PeerId, blocks: number, bytes: number): void {
    this.#lastReplyAtMs = this.clock.elapsed();
    this.#doneBlocks += blocks;
    this.#doneBytes += bytes;
    this.#blocksPerPeer.set(peer, (this.#blocksPerPeer.get(peer) ?? 0) + blocks);
  }

  /** Ends a request whose reply was missing or invalid. */
  failed(bytes: number): void {
    this.endRequest();
    this.waste(bytes);
  }

  /** Counts bytes that were received but cannot be used. */
  waste(bytes: number): void {
    this.#wastedBytes += bytes;
  }

  getDownloadProgress(): DownloadProgress {
    return { active: this.#activeRequests, doneBlocks: this.#doneBlocks, doneBytes: this.#doneBytes };
  }

  /** Returns the estimated time remaining in ms, or undefined before the first range has arrived. */
  estimateCompletionTime(): number | undefined {
    if (this.#doneBlocks === 0) return undefined;
    const msPerBlock = (this.clock.elapsed() - this.#startedAtMs) / this.#doneBlocks;
    return Math.max(0, this.#totalBlocks - this.#doneBlocks) * msPerBlock;
  }

  getDownloadStatistics(): DownloadStatistics {
    const seconds = Math.max(1, this.clock.elapsed() - this.#startedAtMs) / msPerSecond;
    return {
      ...this.getDownloadProgress(),
      wastedBytes: this.#wastedBytes,
      reassigned: this.#reassignments,
      bytesPerSecond: this.#doneBytes / seconds,
      blocksPerPeer: new Map(this.#blocksPerPeer),
    };
  }
}
