/**
 * A heartbeat failure detector, and rendezvous hashing on top of it: a shard belongs to the live process with the highest
 * hash. Two processes may briefly both believe that a shard is theirs; the fenced writer lets only one of them write.
 *
 * During a rolling upgrade, an older version of a definition may be unable to read what a newer one has stored. Each
 * heartbeat therefore carries the sender's version and the version that each shard requires, and a shard goes to a
 * process that can read it.
 *
 * A process holds a shard that it should hand over until its running tasks have finished, and peers do not claim it before
 * then. A process that `retires` is assigned no shards. Releases up to 0.4 ignore holds, and take `retires` for `lives`.
 * A process that is blocked by a slow handler cannot announce holds, so peers also leave its shards alone until it responds.
 *
 * A heartbeat is the text
 * `<joins|lives|retires|leaves|dies> <process id> <monotonic ms> <version> <shard>:<version>,… <held shard>,…`.
 */

import { toHex, utf8 } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import type { Clock } from '../../timing/clock.ts';
import type { Broker, IncomingMessage, Subscription } from '../broker.ts';
import { shardCount, shardNumbersOf } from './layout.ts';

export const heartbeatMs = 500;
/** A process may act for this long after it sent the last heartbeat that the server echoed. */
const heartbeatValidMs = 2_000;
/** Peers take over after this much silence, which is later than the owner stops. */
const takeoverMs = 2_500;
/**
 * How long a process keeps its shards, paused, while the server is unreachable. If a peer takes them in the meantime,
 * actors whose tasks may still be running here wait for just as long.
 */
export const silenceMaxMs = 15_000;
/** The time that peers get to answer a process that joins. */
const joinResponseWaitMs = 150;
/** The event loop time that a process gets to notice a new assignment, and to release or hold the affected shards. */
const handoverNoticeMs = 3 * heartbeatMs;

type HeartbeatKind = 'joins' | 'lives' | 'leaves';

/** A watchdog thread sends this heartbeat for its blocked process. The time 0 does not extend that process's validity. */
export const watchdogHeartbeat = (processId: string, version: number): Uint8Array =>
  utf8(`lives ${processId} 0 ${version} `);

/** A watchdog thread sends this just before it kills its process, so that peers take over without waiting. */
export const deathNotice = (processId: string, version: number): Uint8Array => utf8(`dies ${processId} 0 ${version} `);

interface Peer {
  readonly seenMs: number;
  /** It is undefined for releases that do not announce a version. */
  readonly version: number | undefined;
  readonly isRetiring: boolean;
  /** The numbers of the shards that it holds, separated by commas. */
  readonly held: string;
  /** For how long its event loop has been seen running since the assignment last changed. */
  responsiveMs: number;
  /** When its event loop, as opposed to its watchdog thread, last sent a heartbeat. */
  readonly respondedMs: number;
}

interface HeartbeatOptions {
  readonly broker: Pick<Broker, 'publish' | 'subscribe'>;
  readonly subject: string;
  readonly processId: string;
  /** The version of the definition in this process. */
  readonly version: number;
  readonly shardCount?: number | undefined;
  readonly clock: Clock;
  /** Called with every heartbeat, and whenever the assignment of shards may have changed. */
  readonly onChange: () => void;
}

export class Heartbeats {
  readonly #options: HeartbeatOptions;
  readonly #peers = new Map<string, Peer>();
  /** The processes that stopped gracefully. */
  readonly #departedPeers = new Set<string>();
  /** The version that the records of a shard require, if it is above 1. */
  readonly #requiredVersions = new Map<number, number>();
  /** The last result of rendezvous hashing, which would otherwise be repeated with every heartbeat. */
  #assignment: { readonly inputs: string; readonly shards: ReadonlySet<number> } | undefined;
  readonly #heldShards = new Set<number>();
  #isRetiring = false;
  #isAnnouncing = false;
  #subscription: Subscription | undefined;
  #timer: object | undefined;
  #validUntilMs = 0;
  /** Heartbeats since the last echo. Counting them, rather than time, excuses a blocked event loop. */
  #heartbeatsSinceEcho = 0;
  #joinedMs = 0;
  #claimFromMs = 0;

  constructor(options: HeartbeatOptions) {
    this.#options = options;
  }

  join(): void {
    const { clock, broker, subject } = this.#options;
    this.#joinedMs = clock.elapsed();
    this.#claimFromMs = this.#joinedMs + joinResponseWaitMs;
    this.#subscription = broker.subscribe(subject, (message) => this.#receive(message));
    this.#send('joins');
    this.#timer = clock.after(joinResponseWaitMs, () => this.#tick());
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
    return this.#options.clock.elapsed() >= this.#claimFromMs;
  }

  hasDied(processId: string): boolean {
    return processId !== this.#options.processId && !this.#peers.has(processId) && !this.#departedPeers.has(processId);
  }

  /** Returns the shards that this process should own. */
  assignedShards(): ReadonlySet<number> {
    const { clock, processId, version } = this.#options;
    const live = new Map<string, number | undefined>(this.#isRetiring ? [] : [[processId, version]]);
    for (const [id, peer] of this.#peers)
      if (clock.elapsed() > peer.seenMs + takeoverMs) this.#peers.delete(id);
      else if (!peer.isRetiring) live.set(id, peer.version);
    const inputs = `${[...live]} ${[...this.#requiredVersions]}`;
    if (this.#assignment?.inputs !== inputs) {
      const isOwn = (shard: number): boolean =>
        ownerOf(shard, live, this.#requiredVersions.get(shard) ?? 1) === processId;
      this.#assignment = { inputs, shards: new Set(shardNumbersOf(this.#options).filter(isOwn)) };
      for (const peer of this.#peers.values()) peer.responsiveMs = 0;
    }
    return this.#assignment.shards;
  }

  isHeldByPeer(shard: number): boolean {
    return [...this.#peers.values()].some(({ held }) => held.split(',').includes(String(shard)));
  }

  /**
   * Returns whether a shard may be taken from an owner that has not released it. Taking it too early is safe because of
   * fencing, but it discards the work of a slow handler, which then runs again.
   */
  mayTakeFrom(ownerId: string, isConnected: boolean): boolean {
    const peer = this.#peers.get(ownerId);
    if (peer !== undefined) return peer.responsiveMs >= handoverNoticeMs;
    // A process that has just joined may not have received a heartbeat from the owner's watchdog yet.
    return !isConnected || this.#options.clock.elapsed() >= this.#joinedMs + takeoverMs;
  }

  /** Asks peers not to claim a shard, or allows them to again. */
  hold(shard: number, isHeld: boolean): void {
    if (isHeld === this.#heldShards.has(shard)) return;
    if (isHeld) this.#heldShards.add(shard);
    else this.#heldShards.delete(shard);
    this.#announce();
  }

  /** Assigns all shards to the peers, while this process stays alive to finish its work. */
  retire(): void {
    this.#isRetiring = true;
    this.#announce();
  }

  /** Sends one heartbeat for all changes that are made together. */
  #announce(): void {
    if (this.#isAnnouncing) return;
    this.#isAnnouncing = true;
    void Promise.resolve().then(() => {
      this.#isAnnouncing = false;
      if (this.#timer !== undefined) this.#send('lives');
    });
  }

  /** Records that a shard requires a version, and returns whether that is new information. */
  noteRequired(shard: number, version: number): boolean {
    if (!(shard >= 0 && shard < shardCount && version > (this.#requiredVersions.get(shard) ?? 1))) return false;
    this.#requiredVersions.set(shard, version);
    return true;
  }

  announceRequired(shard: number, version: number): void {
    if (!this.noteRequired(shard, version)) return;
    this.#send('lives');
    this.#options.onChange();
  }

  /** @param isGraceful whether peers are told, as opposed to noticing the silence */
  leave(isGraceful: boolean): void {
    if (this.#timer !== undefined) this.#options.clock.cancel(this.#timer);
    this.#timer = undefined;
    this.#subscription?.unsubscribe();
    if (isGraceful && this.#subscription !== undefined) this.#send('leaves');
  }

  #tick(): void {
    this.#heartbeatsSinceEcho++;
    // After a pause of this process, its actors must be suspended before it announces that it is alive.
    this.#options.onChange();
    if (this.#timer === undefined) return;
    this.#send('lives');
    this.#timer = this.#options.clock.after(heartbeatMs, () => this.#tick());
  }

  #send(kind: HeartbeatKind): void {
    const { clock, broker, processId, subject, version } = this.#options;
    const required = Array.from(this.#requiredVersions, (entry) => entry.join(':')).join();
    const word = this.#isRetiring && kind !== 'leaves' ? 'retires' : kind;
    const held = this.#heldShards.size === 0 ? '' : ` ${[...this.#heldShards].join()}`;
    broker.publish(subject, utf8(`${word} ${processId} ${clock.elapsed()} ${version} ${required}${held}`));
  }

  #receive({ data }: IncomingMessage): void {
    const [kind, id = '', sentMs, version, required = '', held = ''] = Buffer.from(data).toString().split(' ');
    if (id === this.#options.processId) {
      if (kind === 'joins' || sentMs !== '0') this.#onEcho(Number(sentMs));
      return;
    }
    const nowMs = this.#options.clock.elapsed();
    const known = this.#peers.get(id);
    if (known !== undefined && kind === 'lives' && sentMs === '0') {
      // The time 0 marks a watchdog's heartbeat, which omits the process's holds and whether it is retiring.
      this.#peers.set(id, { ...known, seenMs: nowMs });
      return;
    }
    if (kind === 'dies') this.#peers.delete(id);
    else if (kind === 'leaves') {
      this.#peers.delete(id);
      this.#departedPeers.add(id);
    } else
      this.#peers.set(id, {
        seenMs: nowMs,
        version: version === undefined ? undefined : Number(version),
        isRetiring: kind === 'retires',
        held,
        responsiveMs: known === undefined ? 0 : known.responsiveMs + Math.min(nowMs - known.respondedMs, heartbeatMs),
        respondedMs: nowMs,
      });
    // Peers exist, and they need time to release the shards that this process should own.
    if (nowMs < this.#claimFromMs) this.#claimFromMs = this.#joinedMs + heartbeatMs;
    const news = required.split(',').filter((entry) => {
      const [shard = Number.NaN, least = 0] = entry.split(':').map(Number);
      return this.noteRequired(shard, least);
    });
    if (kind === 'joins') this.#send('lives');
    if (kind !== 'lives' || held !== (known?.held ?? '') || news.length > 0) this.#options.onChange();
  }

  #onEcho(sentMs: number): void {
    const hadExpired = this.#validUntilMs > 0 && !this.isValid;
    if (hadExpired) this.#options.onChange();
    this.#validUntilMs = sentMs + heartbeatValidMs;
    if (this.isValid) this.#heartbeatsSinceEcho = 0;
    if (hadExpired && this.isValid) this.rejoin();
  }

  /** After an outage, this process does not know which peers are alive, so it waits for their heartbeats. */
  rejoin(): void {
    this.#joinedMs = this.#options.clock.elapsed();
    this.#claimFromMs = this.#joinedMs + heartbeatMs;
    for (const [id, peer] of this.#peers) this.#peers.set(id, { ...peer, seenMs: this.#joinedMs });
    this.#send('joins');
    this.#options.onChange();
  }
}

const rendezvousWinner = (shard: number, ids: readonly string[]): string => {
  let [winner, highest] = ['', ''];
  for (const id of ids) {
    const hash = toHex(sha256(utf8(`${id}/${shard}`)));
    if (hash > highest) [winner, highest] = [id, hash];
  }
  return winner;
};

/** If no live process has the required version, the shard goes to the highest hash. */
const ownerOf = (shard: number, live: ReadonlyMap<string, number | undefined>, required: number): string => {
  const first = rendezvousWinner(shard, [...live.keys()]);
  const version = live.get(first);
  // A release that announces no version claims every shard for which it has the highest hash. Competing with it would
  // make the shard move back and forth forever.
  if (version === undefined || version >= required) return first;
  const capable = [...live].filter(([, other = 0]) => other >= required).map(([id]) => id);
  return rendezvousWinner(shard, capable) || first;
};
