/** The link to one remote device: its measured throughput, and how much of it this tab has used. */
import { linkShares } from '../../cluster/status/pacing.ts';

/** The slowest supported link, 9.6 kbit/s. It is assumed until a reply has shown better. */
const assumedBytesPerMs = 1.2;
/** Below 384 kbit/s, a busy actor's events would block the link for too long before they could be stopped. */
const streamingBytesPerMsMin = 48;
/** The duration of a smaller reply is mostly the round trip. */
const sampleBytesMin = 1_000;
const samplesMax = 4;
/** A busy tab overestimates the round trip, so at least this part of a duration counts as the transfer. */
const transferFractionMin = 1 / 8;
/** The approximate size of a message's subject and headers. */
const overheadBytes = 200;
/** An unused share accumulates until it can fill the link for this long. */
const burstMs = 1_000;
/** The longest backoff, and the time for which a device is polled after its events have exceeded their share. */
const pauseMaxMs = 300_000;

const sizeOf = (message: unknown): number => JSON.stringify(message).length + overheadBytes;

export class DeviceLink {
  /** The time at which everything received so far fits the share. */
  restUntilMs = Number.NEGATIVE_INFINITY;
  pendingReads = 0;
  commandedAtMs = Number.NEGATIVE_INFINITY;
  readonly #clock: { now(): number };
  /** The quickest reply stands for the round trip. */
  #quickest = { bytes: 0, durationMs: Number.POSITIVE_INFINITY };
  #samples: readonly { readonly bytes: number; readonly durationMs: number }[] = [];
  #bytesPerMsMin = assumedBytesPerMs;
  #streamRestUntilMs = Number.NEGATIVE_INFINITY;
  #polledUntilMs = 0;
  #backoffMs = 0;

  constructor(clock: { now(): number }) {
    this.#clock = clock;
  }

  /** The best recent sample counts, because a busy device or tab can only make a reply slower. */
  get bytesPerMs(): number {
    const rates = this.#samples.map(({ bytes, durationMs }) => {
      const transferMs = Math.max(durationMs - this.#quickest.durationMs, durationMs * transferFractionMin);
      return Math.max(bytes / durationMs, (bytes - this.#quickest.bytes) / transferMs);
    });
    return Math.max(this.#bytesPerMsMin, ...rates);
  }

  /** The number of bytes that may be requested at once without exceeding the share. */
  get creditBytes(): number {
    return Math.min(burstMs, (this.#clock.now() - this.restUntilMs) * linkShares.actors) * this.bytesPerMs;
  }

  /** Whether the link has no capacity for an actor's events, so that only its state is read. */
  get isPolled(): boolean {
    return this.bytesPerMs < streamingBytesPerMsMin || this.#clock.now() < this.#polledUntilMs;
  }

  measure(reply: unknown, elapsedMs: number): void {
    const sample = { bytes: sizeOf(reply), durationMs: Math.max(1, elapsedMs) };
    if (sample.durationMs < this.#quickest.durationMs) this.#quickest = sample;
    this.#bytesPerMsMin = Math.max(assumedBytesPerMs, sample.bytes / sample.durationMs);
    if (sample.bytes >= sampleBytesMin) this.#samples = [...this.#samples, sample].slice(-samplesMax);
  }

  /** A reply that timed out may still be crossing the link, which rests twice as long after each further timeout. */
  chargeReply(reply: unknown, timeoutMs: number | undefined): void {
    this.restUntilMs = this.#extendRest(this.restUntilMs, reply);
    this.#backoffMs = timeoutMs === undefined ? 0 : Math.min(pauseMaxMs, Math.max(timeoutMs, 2 * this.#backoffMs));
    if (this.#backoffMs > 0) this.restUntilMs = Math.max(this.restUntilMs, this.#clock.now() + this.#backoffMs);
  }

  /** Events also have an account of their own, so that loading a history does not end them. */
  chargeEvent(envelope: unknown): void {
    this.restUntilMs = this.#extendRest(this.restUntilMs, envelope);
    this.#streamRestUntilMs = this.#extendRest(this.#streamRestUntilMs, envelope);
    if (this.#streamRestUntilMs > this.#clock.now()) this.#polledUntilMs = this.#clock.now() + pauseMaxMs;
  }

  #extendRest(untilMs: number, message: unknown): number {
    const startMs = Math.max(untilMs, this.#clock.now() - burstMs / linkShares.actors);
    return startMs + sizeOf(message) / this.bytesPerMs / linkShares.actors;
  }
}
