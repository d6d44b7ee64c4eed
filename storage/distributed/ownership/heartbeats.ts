/**
 * A heartbeat failure detector for the processes that run one definition (a named kind of actor). From the live
 * processes, it derives which shards this process should own. That is only a hint, because processes that cannot
 * reach each other derive different results. The store decides between them (`challenges.ts`).
 *
 * During a rolling upgrade, an older version of a definition may be unable to read a newer version's records. Each
 * heartbeat therefore carries the sender's version and the version that each shard requires.
 *
 * A process receives its own heartbeats through the server. These *echoes* show that it is still connected.
 *
 * Before a process hands over a shard, it lists the shard as *held*, which keeps peers from claiming it until its tasks
 * have finished. Peers also wait for a process that is blocked by a slow handler, because it cannot update that list.
 *
 * A heartbeat is the following text:
 * `<kind> <process id> <monotonic ms> <version> <shard>:<version>,… <held shard>,… <protocol revision> <wanted>`
 * The kinds are `joins` (starting), `lives` (running), `retires` (draining, and assigned no shards), `leaves` (stopped)
 * and `dies` (killed by its watchdog). `wanted` is a hexadecimal bit mask of the shards that the sender assigns to itself.
 * A watchdog's heartbeat ends after the version.
 */

import { utf8 } from '../../../protocol/bytes.ts';
import type { Clock } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';
import type { Broker, Subscription } from '../../broker.ts';
import { isBrokerFailure } from '../../broker.ts';
import type { ActorAddress } from '../layout.ts';
import { hashSlotCount, heartbeatSubject, shardNumbersOf } from '../layout.ts';
import { challengeMs } from './challenges.ts';
import { heartbeatMs, joinCombinedHeartbeats } from './combinedHeartbeats.ts';
import { type AssignmentInputs, assignByHash, assignEvenly } from './shardAssignment.ts';

/** A process may serve its shards for this long after it sent the last heartbeat that the server echoed. */
const heartbeatValidMs = 2_000;
/**
 * Peers take over after this much silence. It exceeds `heartbeatValidMs`, so the owner has paused its shards by then.
 */
const takeoverMs = 2_500;
/** A peer is suspected after this much silence, which leaves time for a challenge before the takeover. */
const suspicionMs = takeoverMs - challengeMs;
/**
 * How long a process keeps its shards paused while the server is unreachable, before it drops them. A peer that takes
 * over waits equally long before it restarts tasks that may still be running in that process.
 */
export const silenceMaxMs = 15_000;
/** The time that peers get to answer a process that joins. */
const joinResponseWaitMs = 150;
/**
 * How long a peer gets to react to a new shard assignment. Time during which its event loop is blocked does not count.
 */
const handoverGraceMs = 3 * heartbeatMs;

/** Release 0.10 leaves unstarted tasks only to a peer that announces a revision. */
const protocolRevision = 1;

const noShards: ReadonlySet<number> = new Set();
const allShardsMask = -1;
const toMask = (shards: ReadonlySet<number>): number => [...shards].reduce((mask, shard) => mask + 2 ** shard, 0);
const isInMask = (mask: number, shard: number): boolean => ((mask >>> shard) & 1) === 1;

type HeartbeatKind = 'joins' | 'lives' | 'leaves';

/**
 * Encodes the heartbeat that a watchdog thread sends for its blocked process. The timestamp 0 keeps that process from
 * taking it as proof that its own connection works.
 */
export const watchdogHeartbeat = (processId: string, version: number): Uint8Array =>
  utf8(`lives ${processId} 0 ${version} `);

/** A watchdog thread sends this just before it kills its process, so that peers take over without waiting. */
export const deathNotice = (processId: string, version: number): Uint8Array => utf8(`dies ${processId} 0 ${version} `);

interface Peer {
  readonly seenMs: number;
  /** The peer's version of the definition. */
  readonly version: number;
  readonly isRetiring: boolean;
  /** The shards that the peer is still draining and that must not be claimed yet, as comma-separated numbers. */
  readonly heldShardList: string;
  /** The shards that the peer assigns to itself. Undefined if only its watchdog has sent a heartbeat. */
  readonly wantedMask: number | undefined;
  /** For how long the peer's event loop has been seen running since the assignment last changed. */
  responsiveMs: number;
  /** When the peer's event loop, as opposed to its watchdog thread, last sent a heartbeat. */
  readonly respondedMs: number;
}

interface HeartbeatOptions {
  readonly broker: Broker;
  readonly address: ActorAddress;
  readonly processId: string;
  /** The version of the definition in this process. */
  readonly version: number;

  readonly clock: Clock;
  /** Called with every heartbeat, and whenever the assignment of shards may have changed. */
  readonly onChange: () => void;
}

export class Heartbeats {
  readonly #options: HeartbeatOptions;
  readonly #peers = new Map<string, Peer>();
  /** The processes that stopped gracefully. */
  readonly #departedPeers = new Set<string>();
  /** The processes that their watchdogs have killed. */
  readonly #killedPeers = new Set<string>();
  readonly #unwantedSinceMs = new Map<number, number>();
  /** The version that the records of a shard require, if it is above 1. */
  readonly #requiredVersions = new Map<number, number>();
  /** The last shard assignment, whose computation would otherwise be repeated with every heartbeat. */
  #assignment: { readonly inputs: string; readonly shards: ReadonlySet<number> } | undefined;
  readonly #heldShards = new Set<number>();
  #isRetiring = false;
  #adoptsOrphans = false;
  #isAnnouncementPending = false;
  /** The subscription to the definition's heartbeats. It is defined only between `join` and `leave`. */
  #subscription: Subscription | undefined;
  readonly #timeout: Timeout;
  #stopCombinedHeartbeats: (() => void) | undefined;
  #validUntilMs = 0;
  /**
   * The number of heartbeats sent since the last echo. Unlike elapsed time, it does not grow while the event loop is
   * blocked.
   */
  #heartbeatsSinceEcho = 0;
  #joinedMs = 0;
  #earliestClaimMs = 0;

  constructor(options: HeartbeatOptions) {
    this.#options = options;
    this.#timeout = new Timeout(options.clock);
  }

  /** Announces this process to its peers, and starts sending and receiving heartbeats. */
  join(): void {
    const { clock, broker, address } = this.#options;
    this.#joinedMs = clock.elapsed();
    this.#earliestClaimMs = this.#joinedMs + joinResponseWaitMs;
    void this.#skipWaitIfAlone();
    this.#subscription = broker.subscribe(heartbeatSubject(address), ({ data }) =>
      this.#receive(Buffer.from(data).toString()),
    );
    this.#send('joins');
    this.#timeout.start(joinResponseWaitMs, () => this.#sendSeparateHeartbeat());
    if (address.storedShardCount !== undefined)
      this.#stopCombinedHeartbeats = joinCombinedHeartbeats(broker, address, clock, {
        onTick: () => this.#onTick(),
        heartbeat: () => this.#format('lives'),
        receive: (heartbeat) => this.#receive(heartbeat),
      });
  }

  /**
   * Lets the only process claim shards without waiting for peers. A request on the heartbeat subject fails at once if
   * no peer is subscribed, so this method must run before this process subscribes.
   */
  async #skipWaitIfAlone(): Promise<void> {
    const { broker, address, onChange } = this.#options;
    const earliestClaimMs = this.#earliestClaimMs;
    const isAlone = await broker
      .request(heartbeatSubject(address), utf8(this.#format('lives')), joinResponseWaitMs)
      .then(
        () => false,
        (error: unknown) => isBrokerFailure(error, 'unavailable'),
      );
    if (!isAlone || this.#earliestClaimMs !== earliestClaimMs || this.#subscription === undefined) return;
    this.#earliestClaimMs = this.#joinedMs;
    onChange();
  }

  /** The number of live processes that accept shards, including this one. */
  get processCount(): number {
    return 1 + [...this.#peers.values()].filter(({ isRetiring }) => !isRetiring).length;
  }

  get isRetiring(): boolean {
    return this.#isRetiring;
  }

  /** Whether the server has echoed a recent heartbeat. If it has not, peers may take over this process's shards. */
  get isValid(): boolean {
    return this.#options.clock.elapsed() < this.#validUntilMs;
  }

  /** Whether the server has been unreachable for so long that this process gives up its shards. */
  get isCutOff(): boolean {
    return this.#heartbeatsSinceEcho * heartbeatMs >= heartbeatValidMs + silenceMaxMs;
  }

  /** Whether peers have had time to announce themselves, and to release the shards that this process should own. */
  get mayClaim(): boolean {
    return this.#options.clock.elapsed() >= this.#earliestClaimMs;
  }

  /** Whether a process is neither a live peer nor known to have stopped gracefully. */
  hasDied(processId: string): boolean {
    return processId !== this.#options.processId && !this.#peers.has(processId) && !this.#departedPeers.has(processId);
  }

  /** Whether a process has announced its own end, so that it needs no challenge. */
  hasStopped(processId: string): boolean {
    return this.#departedPeers.has(processId) || this.#killedPeers.has(processId);
  }

  /** Forgets the peers that have fallen silent, and returns the shards that this process should own. */
  assignedShards(): ReadonlySet<number> {
    const { clock, processId } = this.#options;
    for (const [id, peer] of this.#peers) if (clock.elapsed() > peer.seenMs + takeoverMs) this.#peers.delete(id);
    const shards = this.#wantedShards();
    const orphans = this.#findOrphans(shards);
    if (orphans.length === 0) return shards;
    const owners = assignByHash({ ...this.#assignmentInputs(), shards: orphans });
    return new Set([...shards, ...orphans.filter((shard) => owners.get(shard) === processId)]);
  }

  /** Returns the shards that this process would be assigned without the suspected peers, or none if there are none. */
  shardsWithoutSuspects(): ReadonlySet<number> {
    const peers = [...this.#peers].filter(([, peer]) => !this.#isSuspect(peer));
    return peers.length === this.#peers.size ? noShards : this.#assign(this.#assignmentInputs(peers));
  }

  #isSuspect({ seenMs }: Peer): boolean {
    return this.#options.clock.elapsed() > seenMs + suspicionMs;
  }

  #assignmentInputs(peers: Iterable<readonly [string, Peer]> = this.#peers): AssignmentInputs {
    const { address, processId, version } = this.#options;
    const versions = new Map<string, number>(this.#isRetiring ? [] : [[processId, version]]);
    for (const [id, peer] of peers) if (!peer.isRetiring) versions.set(id, peer.version);
    if (versions.size === 0 && this.#adoptsOrphans) versions.set(processId, version);
    return { shards: shardNumbersOf(address), versions, requiredVersions: this.#requiredVersions };
  }

  #assign(inputs: AssignmentInputs): ReadonlySet<number> {
    const { address, processId } = this.#options;
    const owners = (address.storedShardCount === undefined ? assignByHash : assignEvenly)(inputs);
    return new Set(inputs.shards.filter((shard) => owners.get(shard) === processId));
  }

  /** Returns this process's part of the assignment to the processes that it knows. */
  #wantedShards(): ReadonlySet<number> {
    const assignmentInputs = this.#assignmentInputs();
    const inputs = `${[...assignmentInputs.versions]} ${[...this.#requiredVersions]}`;
    if (this.#assignment?.inputs !== inputs) {
      this.#assignment = { inputs, shards: this.#assign(assignmentInputs) };
      for (const peer of this.#peers.values()) peer.responsiveMs = 0;
    }
    return this.#assignment.shards;
  }

  /**
   * Returns the shards that no known process has wanted for `takeoverMs`. While a route is down, processes know different
   * peers, so each may leave a shard to another. The process with the highest hash for that shard then takes it.
   */
  #findOrphans(ownShards: ReadonlySet<number>): readonly number[] {
    const { address, clock } = this.#options;
    let wantedMask = toMask(ownShards);
    for (const peer of this.#peers.values()) wantedMask |= peer.wantedMask ?? allShardsMask;
    return shardNumbersOf(address).filter((shard) => {
      if (isInMask(wantedMask, shard)) this.#unwantedSinceMs.delete(shard);
      else if (!this.#unwantedSinceMs.has(shard)) this.#unwantedSinceMs.set(shard, clock.elapsed());
      return clock.elapsed() > (this.#unwantedSinceMs.get(shard) ?? Number.POSITIVE_INFINITY) + takeoverMs;
    });
  }

  /** Whether an owner has stopped, or is running and may be about to release a shard. */
  mayRelease(ownerId: string, shard: number): boolean {
    const peer = this.#peers.get(ownerId);
    if (peer === undefined) return this.hasStopped(ownerId);
    return !this.#isSuspect(peer) && !isInMask(peer.wantedMask ?? 0, shard);
  }

  isHeldByPeer(shard: number): boolean {
    return [...this.#peers.values()].some(({ heldShardList }) => heldShardList.split(',').includes(String(shard)));
  }

  /**
   * Returns whether a shard may be taken from an owner that has not released it. Taking it too early is safe because of
   * fencing, but it discards the work of a slow handler, which then runs again.
   * @param isConnected whether the owner still has a connection to the server
   */
  mayTakeOverFrom(ownerId: string, isConnected: boolean): boolean {
    const peer = this.#peers.get(ownerId);
    if (peer !== undefined) return peer.responsiveMs >= handoverGraceMs;
    // An unknown but connected owner may be blocked, so give its watchdog time to send a heartbeat after this process
    // joins.
    return !isConnected || this.#options.clock.elapsed() >= this.#joinedMs + takeoverMs;
  }

  /** Asks peers not to claim a shard, or allows them to again. */
  setHeld(shard: number, isHeld: boolean): void {
    if (isHeld === this.#heldShards.has(shard)) return;
    if (isHeld) this.#heldShards.add(shard);
    else this.#heldShards.delete(shard);
    this.#announce();
  }

  /**
   * Assigns all shards to the peers, while this process stays alive to finish its work.
   * @param adoptsOrphans whether the shards are assigned to this process instead while all peers are retiring too
   */
  retire(adoptsOrphans = false): void {
    this.#adoptsOrphans = adoptsOrphans;
    this.#isRetiring = true;
    this.#announce();
  }

  /** Sends one heartbeat for all changes that are made together. */
  #announce(): void {
    if (this.#isAnnouncementPending) return;
    this.#isAnnouncementPending = true;
    void Promise.resolve().then(() => {
      this.#isAnnouncementPending = false;
      if (this.#subscription !== undefined) this.#send('lives');
    });
  }

  /** Records that a shard requires a version, and returns whether that is new information. */
  recordRequiredVersion(shard: number, version: number): boolean {
    if (!(shard >= 0 && shard < hashSlotCount && version > (this.#requiredVersions.get(shard) ?? 1))) return false;
    this.#requiredVersions.set(shard, version);
    return true;
  }

  /** Records that a shard requires a version, and tells the peers if that is new information. */
  announceRequiredVersion(shard: number, version: number): void {
    if (!this.recordRequiredVersion(shard, version)) return;
    this.#send('lives');
    this.#options.onChange();
  }

  /** Stops the heartbeats. Peers are told if `isGraceful` is set, and otherwise notice the silence. */
  leave(isGraceful: boolean): void {
    this.#timeout.cancel();
    this.#stopCombinedHeartbeats?.();
    this.#subscription?.unsubscribe();
    if (isGraceful && this.#subscription !== undefined) this.#send('leaves');
    this.#subscription = undefined;
  }

  #onTick(): void {
    this.#heartbeatsSinceEcho++;
    // Notify the listener before sending, so that a process that was frozen pauses its shards before it announces
    // itself.
    this.#options.onChange();
  }

  /**
   * Sends a heartbeat for this definition alone, and schedules the next. Once shards may be claimed, it stops if the
   * heartbeats are also sent in one message with those of other definitions (combinedHeartbeats.ts).
   */
  #sendSeparateHeartbeat(): void {
    this.#onTick();
    if (this.#subscription === undefined) return;
    this.#send('lives');
    if (this.#stopCombinedHeartbeats === undefined || !this.mayClaim)
      this.#timeout.start(heartbeatMs, () => this.#sendSeparateHeartbeat());
  }

  #send(kind: HeartbeatKind): void {
    const { broker, address } = this.#options;
    broker.publish(heartbeatSubject(address), utf8(this.#format(kind)));
  }

  #format(kind: HeartbeatKind): string {
    const { clock, processId, version } = this.#options;
    const requiredVersionList = Array.from(this.#requiredVersions, (entry) => entry.join(':')).join();
    const sentKind = this.#isRetiring && kind !== 'leaves' ? 'retires' : kind;
    const heldShardList = [...this.#heldShards].join();
    const wanted = toMask(this.#wantedShards()).toString(16);
    return `${sentKind} ${processId} ${clock.elapsed()} ${version} ${requiredVersionList} ${heldShardList} ${protocolRevision} ${wanted}`;
  }

  #receive(heartbeat: string): void {
    const [kind, id = '', sentMs, version, requiredVersionList = '', heldShardList = '', , wanted] =
      heartbeat.split(' ');
    if (id === this.#options.processId) {
      if (kind === 'joins' || sentMs !== '0') this.#onEcho(Number(sentMs));
      return;
    }
    const nowMs = this.#options.clock.elapsed();
    const knownPeer = this.#peers.get(id);
    if (knownPeer !== undefined && kind === 'lives' && sentMs === '0') {
      // The timestamp 0 marks a heartbeat from the peer's watchdog thread. It only shows liveness, so keep the peer's
      // other fields.
      this.#peers.set(id, { ...knownPeer, seenMs: nowMs });
      return;
    }
    if (kind === 'dies' || kind === 'leaves') {
      this.#peers.delete(id);
      (kind === 'dies' ? this.#killedPeers : this.#departedPeers).add(id);
    } else
      this.#peers.set(id, {
        seenMs: nowMs,
        version: Number(version),
        isRetiring: kind === 'retires',
        heldShardList,
        wantedMask: wanted === undefined ? undefined : Number.parseInt(wanted, 16),
        responsiveMs:
          knownPeer === undefined ? 0 : knownPeer.responsiveMs + Math.min(nowMs - knownPeer.respondedMs, heartbeatMs),
        respondedMs: nowMs,
      });
    // A peer exists, so delay the first claims to give it time to release the shards that now belong to this process.
    if (nowMs < this.#earliestClaimMs) this.#earliestClaimMs = this.#joinedMs + heartbeatMs;
    const newRequirements = requiredVersionList.split(',').filter((entry) => {
      const [shard = Number.NaN, requiredVersion = 0] = entry.split(':').map(Number);
      return this.recordRequiredVersion(shard, requiredVersion);
    });
    if (kind === 'joins') this.#send('lives');
    if (kind !== 'lives' || heldShardList !== (knownPeer?.heldShardList ?? '') || newRequirements.length > 0)
      this.#options.onChange();
  }

  /** Extends the time for which this process may serve its shards. If that time had run out, it also rejoins. */
  #onEcho(sentMs: number): void {
    const isFirstEcho = this.#validUntilMs === 0;
    const hadExpired = !isFirstEcho && !this.isValid;
    if (hadExpired) this.#options.onChange();
    this.#validUntilMs = sentMs + heartbeatValidMs;
    if (this.isValid) this.#heartbeatsSinceEcho = 0;
    if (hadExpired && this.isValid) this.rejoin();
    if (isFirstEcho && this.mayClaim) this.#options.onChange();
  }

  /** After an outage, this process does not know which peers are alive, so it waits for their heartbeats. */
  rejoin(): void {
    this.#joinedMs = this.#options.clock.elapsed();
    this.#earliestClaimMs = this.#joinedMs + heartbeatMs;
    for (const [id, peer] of this.#peers) this.#peers.set(id, { ...peer, seenMs: this.#joinedMs });
    this.#send('joins');
    this.#options.onChange();
  }
}
