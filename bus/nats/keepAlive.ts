/**
 * A keep-alive for slow or metered links, on which pings and pongs queue behind other data in both directions.
 *
 * - Any received byte proves that the connection works, so a connection is replaced only after a silence.
 * - An upload also delays the acknowledgements that the server needs before it can send more. Node.js does not report
 *   how much of it has arrived, so the silence may last as long as that upload would take on the slowest link.
 * - After a long queue, TCP waits about as long before it resends a lost packet, and the silence may last that long too.
 * - The server's pings queue behind a download, so they are answered in advance until a round trip has completed.
 */
import type { Clock } from '../../timing/clock.ts';
import { everyAligned, sleepUnlessAborted } from '../../timing/waiting.ts';

/** The longest time for which one message may occupy a device's link. It exceeds the longest request timeout. */
export const transferMaxMs = 60_000;

const silentIntervalsMax = 3;
/** The payload rate of a 9.6 kbit/s link, less a margin for retransmissions. */
const slowestBytesPerMs = 0.8;
/** A download at this rate may fill the slowest link. */
const busyBytesPerMs = slowestBytesPerMs / 2;
/** The slowest link delivers at least one full packet in this time. */
const packetIntervalMaxMs = 1_500;
/** A round trip that exceeds the idle link's by this much has waited behind other data. */
const congestedDelayMs = 1_500;
const noCongestion = { atMs: Number.NEGATIVE_INFINITY, delayMs: 0 };

interface ByteCounts {
  readonly received: number;
  readonly sent: number;
}

interface WatchedConnection {
  /** Returns undefined while the connection is down. The counts start again with each new socket. */
  readonly byteCounts: () => ByteCounts | undefined;
  /** Resolves with true when the server has answered, and with false if the connection is lost first. */
  readonly ping: () => Promise<boolean>;
  readonly pong: () => void;
  readonly reconnect: () => void;
}

export class KeepAlive {
  readonly #clock: Clock;
  readonly #intervalMs: number;
  readonly #connection: WatchedConnection;
  readonly #signal: AbortSignal;
  #lastCounts: ByteCounts | undefined;
  /** Counting intervals instead of time keeps a blocked event loop from looking like a dead connection. */
  #silentIntervals = 0;
  /** The number of sent bytes that need no more time, because they preceded an answered ping or were few. */
  #settledBytes = 0;
  #pendingPing: { readonly sentAtMs: number } | undefined;
  /** When a ping last waited behind other data, and for how long. */
  #congestion = noCongestion;
  /** The shortest round trip without other traffic, so that a satellite link does not count as always congested. */
  #idleRoundTripMs: number | undefined;

  constructor(clock: Clock, intervalMs: number, connection: WatchedConnection, signal: AbortSignal) {
    this.#clock = clock;
    this.#intervalMs = intervalMs;
    this.#connection = connection;
    this.#signal = signal;
    everyAligned(clock, intervalMs, () => this.#check(), signal);
  }

  /** Whether messages have waited behind other data since this monotonic time, so that a timeout proves nothing. */
  wasCongestedSince(sinceMs: number): boolean {
    return (
      (this.#pendingPing !== undefined && this.#isLate(this.#pendingPing.sentAtMs)) || this.#congestion.atMs >= sinceMs
    );
  }

  #check(): void {
    const counts = this.#connection.byteCounts();
    const last = this.#lastCounts;
    this.#lastCounts = counts;
    if (counts === undefined || last === undefined || counts.sent < last.sent) {
      this.#silentIntervals = 0;
      this.#settledBytes = 0;
      this.#pendingPing = undefined;
      this.#congestion = noCongestion;
      this.#idleRoundTripMs = undefined;
      return;
    }
    this.#silentIntervals = counts.received === last.received ? this.#silentIntervals + 1 : 0;
    const unsettledBytes = counts.sent - this.#settledBytes;
    const isUploading = unsettledBytes >= slowestBytesPerMs * this.#intervalMs;
    if (this.#pendingPing !== undefined && this.#silentIntervals === 0) this.#recordDelay(this.#pendingPing.sentAtMs);
    if (this.#pendingPing !== undefined) this.#connection.pong();
    else if (isUploading || this.#silentIntervals > 0) void this.#ping(counts.sent, isUploading);
    else {
      this.#settledBytes = counts.sent;
      if (counts.received - last.received >= busyBytesPerMs * this.#intervalMs) void this.#checkDownload(counts);
    }
    const extraIntervals = Math.floor(this.#extraSilenceMs(unsettledBytes) / this.#intervalMs);
    if (this.#silentIntervals >= silentIntervalsMax + extraIntervals) this.#connection.reconnect();
  }

  /** Acts only if data keeps arriving, because even an idle device receives a short burst in every epoch. */
  async #checkDownload(before: ByteCounts): Promise<void> {
    await sleepUnlessAborted(this.#clock, packetIntervalMaxMs, this.#signal);
    const counts = this.#connection.byteCounts();
    if (this.#signal.aborted || counts === undefined || this.#pendingPing !== undefined) return;
    if (counts.received - before.received < busyBytesPerMs * packetIntervalMaxMs) return;
    this.#connection.pong();
    await this.#ping(counts.sent, true);
  }

  #extraSilenceMs(unsettledBytes: number): number {
    const { atMs, delayMs } = this.#congestion;
    const retransmissionMs = this.#clock.elapsed() - atMs < 2 * transferMaxMs ? 2 * delayMs : 0;
    return Math.min(transferMaxMs, unsettledBytes / slowestBytesPerMs + retransmissionMs);
  }

  #isLate(sentAtMs: number): boolean {
    return this.#clock.elapsed() - sentAtMs >= (this.#idleRoundTripMs ?? 0) + congestedDelayMs;
  }

  #recordDelay(sentAtMs: number): void {
    if (!this.#isLate(sentAtMs)) return;
    const atMs = this.#clock.elapsed();
    // TCP's estimate of the round trip falls only slowly.
    const earlierMs = atMs - this.#congestion.atMs < transferMaxMs ? this.#congestion.delayMs / 2 : 0;
    this.#congestion = { atMs, delayMs: Math.max(atMs - sentAtMs, earlierMs) };
  }

  async #ping(sentBytes: number, isBusy: boolean): Promise<void> {
    const ping = { sentAtMs: this.#clock.elapsed() };
    this.#pendingPing = ping;
    const isAnswered = await this.#connection.ping();
    if (this.#pendingPing !== ping) return;
    this.#pendingPing = undefined;
    this.#settledBytes = sentBytes;
    if (!isAnswered) return;
    this.#recordDelay(ping.sentAtMs);
    const roundTripMs = this.#clock.elapsed() - ping.sentAtMs;
    if (!isBusy) this.#idleRoundTripMs = Math.min(this.#idleRoundTripMs ?? roundTripMs, roundTripMs);
  }
}
