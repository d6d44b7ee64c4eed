/**
 * Peer selection and scoring for ledger sync. It distinguishes four kinds of failure. A provable fault bans the peer,
 * for longer each time. A slow or unresponsive peer is asked less often. A busy peer is skipped for as long as it
 * requests. A peer that lacks some blocks is asked only for others.
 */
import { errorText, ignoreIsochronError } from '../../../protocol/errors.ts';
import type { SyncConfig } from '../../../protocol/ledger/config.ts';
import type { Random } from '../../../runtime/world/world.ts';
import type { Store } from '../../../storage/store.ts';
import { backoffMs } from '../../../timing/backoff.ts';
import type { Clock } from '../../../timing/clock.ts';
import type { BlockRange, PeerId, PeerLink } from '../chain.ts';
import { type BlacklistReason, LocalFaultError } from '../errors.ts';

export interface PeerPerformance {
  /** The size of the reply. */
  readonly bytes: number;
  /** The time from the request to the reply. */
  readonly durationMs: number;
  /** Whether a valid reply arrived. */
  readonly isUseful: boolean;
}

export interface PeerQuality {
  /** Higher is better. An untried peer has an average score. */
  readonly score: number;
  /** Moving average of the bytes per second, or undefined before the first verified reply. */
  readonly bandwidth: number | undefined;
  /** Moving average of the fraction of useful replies, from 0 to 1, or undefined for an untried peer. */
  readonly reliability: number | undefined;
}

export type PeerHealth = 'untried' | 'healthy' | 'slow' | 'busy' | 'banned';

class PeerRecord {
  /** Moving average of the bytes per second of verified replies. */
  bandwidth: number | undefined;
  /** Moving average of the fraction of useful replies, from 0 to 1. */
  reliability: number | undefined;
  pendingRequests = 0;
  busyUntilMs = 0;
  bannedUntilMs = 0;
  /** The number of bans so far, and the reason for the last one. */
  bans = 0;
  reason: BlacklistReason | undefined;
  /** The error of the last request to this peer, or undefined after a useful reply. */
  error: unknown;
  /** Number of snapshots that the peer offered but did not deliver. */
  undelivered = 0;
  /** The range of block heights that the peer claims to have, from `first` to `head`. */
  first = 1;
  head = 0;
}

/** Weight of the newest reply in the moving averages. */
const smoothingFactor = 0.3;
const msPerSecond = 1_000;
const firstBanMs = 60_000;
const banMsMax = 86_400_000;
/** A peer with a lower fraction of useful replies is considered slow. */
const reliabilityMin = 0.5;

const movingAverage = (average: number | undefined, value: number): number =>
  average === undefined ? value : average + smoothingFactor * (value - average);

export interface PeerManagerOptions {
  readonly link: Pick<PeerLink, 'discover'>;
  readonly clock: Pick<Clock, 'elapsed'>;
  readonly random: Pick<Random, 'fraction'>;
  readonly config: Pick<SyncConfig, 'maxSyncPeers' | 'peerRotationIntervalMs'>;
  /** A store and wall clock for persisting bans and removals across restarts. By default they are not persisted. */
  readonly book?: { readonly store: Pick<Store, 'get' | 'put'>; readonly now: () => number };
}

const peersKey = 'ledger.peers';
type StoredPeers = {
  readonly banned: readonly (readonly [peer: PeerId, untilMs: number, bans: number, reason: BlacklistReason])[];
  readonly removed: readonly PeerId[];
};

export class SyncPeerManager {
  readonly #options: PeerManagerOptions;
  readonly #records = new Map<PeerId, PeerRecord>();
  /** Peers that may be asked, unless they are banned or busy. */
  #listedPeers = new Set<PeerId>();
  /** Manually added peers, which remain even if they are not discovered. */
  readonly #addedPeers = new Set<PeerId>();
  /** Manually removed peers, which stay excluded even if they are discovered. */
  readonly #removedPeers = new Set<PeerId>();
  /** The preferred peers for downloads, at most `maxSyncPeers`. `rotateSyncPeers` changes the selection. */
  #activePeers = new Set<PeerId>();
  #rotatedAtMs = 0;

  constructor(options: PeerManagerOptions) {
    this.#options = options;
    const { book: persistence, clock } = options;
    if (persistence === undefined) return;
    const { banned: storedBans = [], removed: removedPeers = [] } = (persistence.store.get(peersKey) ??
      {}) as Partial<StoredPeers>;
    for (const peer of removedPeers) this.#removedPeers.add(peer);
    for (const [peer, untilMs, banCount, reason] of storedBans) {
      const remainingMs = Math.min(Math.max(0, untilMs - persistence.now()), banMsMax);
      this.#records.set(peer, {
        ...new PeerRecord(),
        bans: banCount,
        reason,
        bannedUntilMs: clock.elapsed() + remainingMs,
      });
    }
  }

  /** Discovers peers through the link, and returns those that may be asked now. */
  async discoverSyncPeers(): Promise<readonly PeerId[]> {
    const discoveredPeers = new Set([...(await this.#discover()), ...this.#addedPeers]);
    this.#listedPeers = new Set([...discoveredPeers].filter((peer) => !this.#removedPeers.has(peer)));
    for (const [peer, { pendingRequests, bans: banCount }] of this.#records) {
      // Keep the record of a banned peer even after it disappears. Otherwise a malicious peer could clear its ban by
      // leaving and rejoining.
      if (!discoveredPeers.has(peer) && pendingRequests === 0 && banCount === 0) this.#records.delete(peer);
    }
    this.#activePeers = new Set([...this.#activePeers].filter((peer) => this.#listedPeers.has(peer)));
    return this.all.filter((peer) => this.#isUsable(peer));
  }

  async #discover(): Promise<readonly PeerId[]> {
    try {
      const names: unknown = await this.#options.link.discover();
      if (typeof names === 'string') throw new TypeError('it returned a string, not a list of names');
      return [...(names as readonly PeerId[])];
    } catch (cause) {
      throw new LocalFaultError(`\`link.discover\` failed: ${errorText(cause)}`, cause);
    }
  }

  /** Adds a peer, which stays listed even if the link does not discover it. */
  add(peer: PeerId): void {
    this.#addedPeers.add(peer);
    this.#listedPeers.add(peer);
    if (this.#removedPeers.delete(peer)) this.#save();
  }

  /** Excludes a peer until it is added again, even if the link still discovers it. */
  remove(peer: PeerId): void {
    this.#addedPeers.delete(peer);
    this.#listedPeers.delete(peer);
    this.#activePeers.delete(peer);
    this.#removedPeers.add(peer);
    this.#save();
  }

  /** All listed peers, including those that are banned or busy. */
  get all(): readonly PeerId[] {
    return [...this.#listedPeers];
  }

  /** The peers that are preferred for downloads, at most `maxSyncPeers`. */
  get active(): readonly PeerId[] {
    return [...this.#activePeers];
  }

  /** Scores a peer by its bandwidth, its reliability and its requests in flight. */
  evaluatePeerQuality(peer: PeerId, averageBandwidth = this.#averageBandwidth()): PeerQuality {
    const { bandwidth, reliability, pendingRequests } = this.#readRecord(peer);
    const speed = bandwidth ?? averageBandwidth;
    return { score: (speed * (reliability ?? reliabilityMin)) / (1 + pendingRequests), bandwidth, reliability };
  }

  /** Returns the best peers that may be asked now, best first. */
  selectOptimalPeers(count: number, isEligible: (peer: PeerId) => boolean = () => true): readonly PeerId[] {
    const usablePeers = this.all.filter((peer) => this.#isUsable(peer) && isEligible(peer));
    const averageBandwidth = this.#averageBandwidth();
    const scoredPeers = usablePeers.map((peer) => ({
      peer,
      score: this.evaluatePeerQuality(peer, averageBandwidth).score,
      tieBreaker: this.#options.random.fraction(),
    }));
    return scoredPeers
      .sort((a, b) => b.score - a.score || a.tieBreaker - b.tieBreaker)
      .slice(0, Math.max(0, count))
      .map(({ peer }) => peer);
  }

  /** Returns the best eligible peer for a request, preferring the active ones. */
  choose(isEligible: (peer: PeerId) => boolean): PeerId | undefined {
    const [activePeer] = this.selectOptimalPeers(1, (peer) => this.#activePeers.has(peer) && isEligible(peer));
    return activePeer ?? this.selectOptimalPeers(1, isEligible)[0];
  }

  /** Whether the peer is known to have every block of the range. */
  hasBlocks(peer: PeerId, { from, to }: BlockRange): boolean {
    const { first: firstHeight, head: tipHeight } = this.#readRecord(peer);
    return firstHeight <= from && to <= tipHeight;
  }

  /** Returns the height of the peer's highest proven block. */
  headOf(peer: PeerId): number {
    return this.#readRecord(peer).head;
  }

  /** The lowest block that any peer claims to still have, or Infinity if there are no peers. */
  get lowestBlock(): number {
    return Math.min(...this.all.map((peer) => this.#readRecord(peer).first));
  }

  /** Returns the time until the first eligible busy peer is available, or undefined if none is busy. */
  busyForMs(isEligible: (peer: PeerId) => boolean): number | undefined {
    const busyPeers = this.all.filter((peer) => this.checkPeerHealth(peer) === 'busy' && isEligible(peer));
    if (busyPeers.length === 0) return undefined;
    return Math.min(...busyPeers.map((peer) => this.#readRecord(peer).busyUntilMs)) - this.#options.clock.elapsed();
  }

  /** Periodically replaces the slowest active peer with another one, so that better peers are discovered. */
  rotateSyncPeers(): void {
    const { clock, config } = this.#options;
    const isDue = clock.elapsed() - this.#rotatedAtMs >= config.peerRotationIntervalMs;
    const activePeers = this.selectOptimalPeers(this.#activePeers.size, (peer) => this.#activePeers.has(peer));
    const retainedPeers = isDue && activePeers.length >= config.maxSyncPeers ? activePeers.slice(0, -1) : activePeers;
    const newPeers = this.selectOptimalPeers(
      config.maxSyncPeers - retainedPeers.length,
      (peer) => !this.#activePeers.has(peer),
    );
    this.#activePeers = new Set([...retainedPeers, ...newPeers]);
    if (isDue) this.#rotatedAtMs = clock.elapsed();
  }

  // ── Recording results ──

  /** Counts a request as in flight, which makes the peer a less likely choice for the next one. */
  asked(peer: PeerId): void {
    this.#ensureRecord(peer).pendingRequests++;
  }

  /** Ends a request without affecting the peer's score. */
  release(peer: PeerId): void {
    const record = this.#ensureRecord(peer);
    record.pendingRequests = Math.max(0, record.pendingRequests - 1);
  }

  /** Records the result of a request. Call it after the reply was verified or failed to arrive. */
  recordPeerPerformance(peer: PeerId, performance: PeerPerformance): void {
    this.release(peer);
    this.updateScore(peer, performance);
  }

  /** Scores a reply without ending a request. */
  updateScore(peer: PeerId, { bytes, durationMs, isUseful }: PeerPerformance): void {
    const record = this.#ensureRecord(peer);
    record.reliability = movingAverage(record.reliability, isUseful ? 1 : 0);
    if (isUseful) record.error = undefined;
    if (isUseful && bytes > 0)
      record.bandwidth = movingAverage(record.bandwidth, (bytes * msPerSecond) / Math.max(durationMs, 1));
  }

  /** Records that the peer asked this node to wait. This does not affect its score. */
  noteBusy(peer: PeerId, afterMs: number): void {
    this.#ensureRecord(peer).busyUntilMs = this.#options.clock.elapsed() + afterMs;
  }

  /** Records which blocks the peer has. `head` must be proven. */
  noteRange(
    peer: PeerId,
    { first: firstHeight, head: tipHeight }: { readonly first?: number | undefined; readonly head?: number },
  ): void {
    const record = this.#ensureRecord(peer);
    if (firstHeight !== undefined) record.first = firstHeight;
    if (tipHeight !== undefined) record.head = tipHeight;
  }

  /** Records the error of the peer's last request, for `errorOf`. */
  noteError(peer: PeerId, error: unknown): void {
    this.#ensureRecord(peer).error = error;
  }

  /** Returns the error of the peer's last request, if that failed. */
  errorOf(peer: PeerId): unknown {
    return this.#readRecord(peer).error;
  }

  /** Records that the peer did not deliver a snapshot that it offered, so that other peers are tried first. */
  noteUndelivered(peer: PeerId): void {
    this.#ensureRecord(peer).undelivered++;
  }

  /** Returns the number of snapshots that the peer offered but did not deliver. */
  undelivered(peer: PeerId): number {
    return this.#readRecord(peer).undelivered;
  }

  /** Returns the peer's average bandwidth in bytes per second. */
  getPeerBandwidth(peer: PeerId): number | undefined {
    return this.#records.get(peer)?.bandwidth;
  }

  /** Returns the peer's recent fraction of useful replies, from 0 to 1, or undefined for an untried peer. */
  getPeerReliability(peer: PeerId): number | undefined {
    return this.#records.get(peer)?.reliability;
  }

  /** Classifies a peer. `slow` means that too few of its recent replies were useful. */
  checkPeerHealth(peer: PeerId): PeerHealth {
    const now = this.#options.clock.elapsed();
    const { bannedUntilMs, busyUntilMs, reliability } = this.#readRecord(peer);
    if (bannedUntilMs > now) return 'banned';
    if (busyUntilMs > now) return 'busy';
    if (reliability === undefined) return 'untried';
    return reliability >= reliabilityMin ? 'healthy' : 'slow';
  }

  /** Bans a peer for a provable fault. The first ban lasts a minute, and each further one twice as long. */
  blacklistUnreliablePeer(peer: PeerId, reason: BlacklistReason): void {
    const record = this.#ensureRecord(peer);
    record.bannedUntilMs =
      this.#options.clock.elapsed() + backoffMs(record.bans, { minMs: firstBanMs, maxMs: banMsMax });
    record.bans++;
    record.reason = reason;
    this.#activePeers.delete(peer);
    this.#save();
  }

  /** Lifts a peer's ban and forgets its offences. */
  liftBan(peer: PeerId): void {
    const record = this.#records.get(peer);
    if (record?.reason === undefined) return;
    record.bannedUntilMs = 0;
    record.bans = 0;
    record.reason = undefined;
    this.#save();
  }

  /** Returns the reason for the current ban, if there is one. */
  bannedFor(peer: PeerId): BlacklistReason | undefined {
    return this.checkPeerHealth(peer) === 'banned' ? this.#records.get(peer)?.reason : undefined;
  }

  /**
   * Lifts all bans and returns their reason if there are at least two peers and all are banned for the same reason. In
   * that case the fault is probably local.
   */
  suspectSelf(): BlacklistReason | undefined {
    const reasons = new Set(this.all.map((peer) => this.bannedFor(peer)));
    const [reason] = reasons;
    if (this.#listedPeers.size < 2 || reasons.size !== 1 || reason === undefined) return undefined;
    for (const record of this.#records.values()) record.bannedUntilMs = 0;
    this.#save();
    return reason;
  }

  #isUsable(peer: PeerId): boolean {
    const health = this.checkPeerHealth(peer);
    return health !== 'banned' && health !== 'busy';
  }

  #averageBandwidth(): number {
    const bandwidths = [...this.#records.values()].flatMap(({ bandwidth }) => bandwidth ?? []);
    return bandwidths.length === 0 ? 1 : bandwidths.reduce((sum, value) => sum + value, 0) / bandwidths.length;
  }

  #readRecord(peer: PeerId): Readonly<PeerRecord> {
    return this.#records.get(peer) ?? new PeerRecord();
  }

  #ensureRecord(peer: PeerId): PeerRecord {
    const record = this.#records.get(peer) ?? new PeerRecord();
    this.#records.set(peer, record);
    return record;
  }

  /** Persists the bans, with their ends converted to wall-clock time, and the removed peers. */
  #save(): void {
    const { book: persistence, clock } = this.#options;
    if (persistence === undefined) return;
    const startMs = persistence.now() - clock.elapsed();
    const storedBans = [...this.#records].flatMap(
      ([peer, { bannedUntilMs, bans: banCount, reason }]): StoredPeers['banned'] =>
        reason === undefined ? [] : [[peer, startMs + bannedUntilMs, banCount, reason]],
    );
    try {
      persistence.store.put(peersKey, { banned: storedBans, removed: [...this.#removedPeers] });
    } catch (error) {
      // A failed write is ignored, because the bans and removals still apply in memory until the process restarts.
      ignoreIsochronError(error);
    }
  }
}
