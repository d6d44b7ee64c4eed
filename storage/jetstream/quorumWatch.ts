/**
 * Moves a connection away from a server on the minority side of a network partition. Such a server still answers pings
 * and delivers core messages, so the NATS client sees no reason to reconnect.
 *
 * There are two kinds of evidence that the server reaches a quorum: an acknowledged write, and a stream leader that has
 * recently had contact with a majority of its replicas. A mere reply is not evidence, because a deposed leader keeps
 * answering reads for up to twenty seconds.
 *
 * Trade-off: while every watched stream is electing a leader, the connection also leaves a healthy server.
 */
import type { JetStreamManager } from '@nats-io/jetstream';
import type { NatsConnection } from 'nats';
import { addServers, switchServer } from '../../bus/nats/natsPrivate.ts';
import { backoffMs } from '../../timing/backoff.ts';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { isStreamMissing } from './jetStream.ts';
import { fetchLeaderInfo, quorumAgeMs } from './leaderInfo.ts';

export interface QuorumWatchOptions {
  readonly connection: NatsConnection;
  readonly manager: Promise<JetStreamManager>;
  readonly clock: Clock;
  /**
   * The duration of a tick, in which all timeouts are counted. Default: 500 ms. Use more if replies queue behind bulk
   * data.
   */
  readonly tickMs?: number;
  /** Called once when the quorum is lost, and once when it is reachable again. */
  readonly onChange?: ((hasQuorum: boolean, server: string) => void) | undefined;
}

/**
 * Timeouts are counted in timer ticks instead of elapsed time, so that a blocked event loop does not look like a lost
 * quorum.
 */
const defaultTickMs = 500;
/**
 * Probing starts after this many ticks without evidence of a quorum. Even a healthy stream's evidence can be a second
 * old.
 */
const probeAfterTicks = 3;
const probeMoreStreamsAfterTicks = 5;
/**
 * Reads are rejected after this many ticks without a quorum. Earlier reads are safe, because an election takes longer.
 */
const rejectReadsAfterTicks = 7;
const switchServerAfterTicks = 8;
/** After a switch, the new server has this many ticks to show that it can reach a quorum. */
const newServerGraceTicks = 4;
/**
 * The number of streams to probe when a lost quorum is suspected. One failed server is unlikely to have led them all.
 */
const probeSampleSize = 12;
/** A server stops advertising the peers that it cannot reach, so their addresses are remembered for this long. */
const addressRetentionTicks = 120;

/** The delays between searches for a server that reaches a peer. They grow, because there may be no such server. */
const peerSearchBackoff = { minMs: 3_000, maxMs: 300_000, factor: 2 };
/** After this time without a report of an unreachable peer, the next search starts with the shortest delay. */
const peerSearchResetMs = 30_000;

export class QuorumWatch {
  readonly #options: QuorumWatchOptions;
  readonly #tickMs: number;
  /** The streams to probe. The last stream in the set is the one that most recently had a quorum. */
  #streams = new Set<string>();
  /** The tick at which each server was last advertised. */
  readonly #lastSeenTickByAddress = new Map<string, number>();
  #tick = 0;
  #lastQuorumTick = 0;
  #earliestSwitchTick = 0;
  #hasSwitchedServer = false;
  #peerSearch = { count: 0, nextMs: 0, resetAtMs: 0 };
  readonly #timeout: Timeout;

  constructor(options: QuorumWatchOptions) {
    this.#options = options;
    this.#timeout = new Timeout(options.clock);
    this.#tickMs = options.tickMs ?? defaultTickMs;
    void options.connection.closed().then(() => this.#timeout.cancel());
  }

  /** Whether a read may have been answered by a deposed leader. */
  get mayReadsBeStale(): boolean {
    return this.#tick - this.#lastQuorumTick >= rejectReadsAfterTicks;
  }

  /** Adds a stream to probe. It need not exist yet. Nothing is probed unless the server is part of a cluster. */
  add(stream: string): void {
    const { connection } = this.#options;
    if (!connection.info?.cluster || connection.isClosed()) return;
    if (!this.#streams.has(stream)) this.#streams = new Set([stream, ...this.#streams]);
    if (!this.#timeout.isPending) this.#schedule();
  }

  /** Reports an acknowledged write. */
  committed(): void {
    this.#recordQuorum(this.#tick);
  }

  /** Probes at once, so that reads resume soon after a reconnect. */
  reconnected(): void {
    this.#earliestSwitchTick = this.#tick + newServerGraceTicks;
    this.#probe(probeSampleSize);
  }

  /** Tries another server, because this one has a quorum but no route to the server of a peer. */
  peerUnreachable(): void {
    const { clock, connection } = this.#options;
    const nowMs = clock.elapsed();
    if (nowMs >= this.#peerSearch.resetAtMs) this.#peerSearch = { count: 0, nextMs: nowMs, resetAtMs: nowMs };
    const search = this.#peerSearch;
    search.resetAtMs = nowMs + peerSearchResetMs;
    if (nowMs < search.nextMs || !connection.info?.cluster) return;
    search.nextMs = nowMs + backoffMs(search.count++, peerSearchBackoff);
    this.#reconnectElsewhere();
  }

  #schedule(): void {
    const { connection } = this.#options;
    for (const address of connection.info?.connect_urls ?? []) this.#lastSeenTickByAddress.set(address, this.#tick);
    this.#timeout.start(this.#tickMs, () => {
      this.#tick++;
      this.#check();
      this.#schedule();
    });
  }

  /** Probes streams, and finally switches the server, depending on how long there has been no evidence of a quorum. */
  #check(): void {
    if (this.#streams.size === 0) this.committed();
    const ticksWithoutQuorum = this.#tick - this.#lastQuorumTick;
    if (ticksWithoutQuorum >= probeAfterTicks)
      this.#probe(ticksWithoutQuorum >= probeMoreStreamsAfterTicks ? probeSampleSize : 1);
    if (ticksWithoutQuorum >= switchServerAfterTicks && this.#tick >= this.#earliestSwitchTick) this.#switchServer();
  }

  #probe(count: number): void {
    for (const stream of [...this.#streams].slice(-count)) void this.#probeStream(stream);
  }

  async #probeStream(stream: string): Promise<void> {
    const { connection, manager } = this.#options;
    const sentTick = this.#tick;
    try {
      const info = await fetchLeaderInfo(connection, await manager, stream);
      const ageMs = quorumAgeMs(info);
      this.#streams.delete(stream);
      // Stop probing a stream with one replica, because it cannot show whether other servers are reachable.
      if (info.config.num_replicas > 1) this.#streams.add(stream);
      this.#recordQuorum(sentTick - Math.floor(ageMs / this.#tickMs));
    } catch (error) {
      // Only a metadata leader reports a missing stream, which proves a quorum. Other errors just leave the timeout
      // running.
      if (isStreamMissing(error)) this.#recordQuorum(sentTick);
    }
  }

  /** Notes that there was a quorum at this tick. After a server switch, recent evidence is reported to `onChange`. */
  #recordQuorum(tick: number): void {
    this.#lastQuorumTick = Math.max(this.#lastQuorumTick, tick);
    if (!this.#hasSwitchedServer || this.#tick - this.#lastQuorumTick >= probeMoreStreamsAfterTicks) return;
    this.#hasSwitchedServer = false;
    this.#options.onChange?.(true, this.#options.connection.getServer());
  }

  #switchServer(): void {
    const { connection, onChange } = this.#options;
    const server = connection.getServer();
    this.#earliestSwitchTick = this.#tick + newServerGraceTicks;
    // An empty address means that the client is already reconnecting.
    if (server === '') return;
    if (!this.#hasSwitchedServer) onChange?.(false, server);
    this.#hasSwitchedServer = true;
    this.#reconnectElsewhere();
  }

  #reconnectElsewhere(): void {
    const { connection } = this.#options;
    for (const [address, tick] of this.#lastSeenTickByAddress)
      if (tick < this.#tick - addressRetentionTicks) this.#lastSeenTickByAddress.delete(address);
    addServers(connection, [...this.#lastSeenTickByAddress.keys()]);
    switchServer(connection);
  }
}
