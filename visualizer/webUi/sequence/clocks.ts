/**
 * Converts the nodes' times to the browser's clock. A busy tab handles messages seconds late, so no single sample is
 * trusted.
 */

/** A clock offset is the smallest delay in this period and the one before it. */
const periodMs = 5_000;
/** Timestamps that go back further than this come from a clock that was set back, or from another clock. */
const stepBackMsMin = 250;

/** Estimates when messages were sent, from the cluster time in their timestamps. */
export class ClusterClock {
  #previousDelayMs = Number.POSITIVE_INFINITY;
  #delayMs = Number.POSITIVE_INFINITY;
  #periodEndMs = 0;
  #lastTimestampMs = 0;

  sentMsOf(timestampMs: number, handledMs: number): number {
    if (timestampMs < this.#lastTimestampMs - stepBackMsMin) {
      this.#previousDelayMs = Number.POSITIVE_INFINITY;
      this.#delayMs = Number.POSITIVE_INFINITY;
    }
    this.#lastTimestampMs = timestampMs;
    if (handledMs >= this.#periodEndMs) {
      this.#previousDelayMs = this.#delayMs;
      this.#delayMs = Number.POSITIVE_INFINITY;
      this.#periodEndMs = handledMs + periodMs;
    }
    this.#delayMs = Math.min(this.#delayMs, handledMs - timestampMs);
    return timestampMs + Math.min(this.#previousDelayMs, this.#delayMs);
  }
}

const samplesMax = 15;
/** A smaller clock offset is within the error of its own estimate, so it is not corrected. */
const offsetMinMs = 100;

/** Estimates how far each node's system clock is ahead, as the median of recent measurements. */
export class NodeClocks {
  readonly #samples = new Map<string, readonly number[]>();

  measure(node: string, aheadMs: number): void {
    this.#samples.set(node, [...(this.#samples.get(node) ?? []), aheadMs].slice(-samplesMax));
  }

  aheadMsOf(node: string): number {
    const samples = (this.#samples.get(node) ?? []).toSorted((a, b) => Math.abs(a) - Math.abs(b));
    const medianMs = samples[(samples.length - 1) >> 1] ?? 0;
    return Math.abs(medianMs) < offsetMinMs ? 0 : medianMs;
  }
}
