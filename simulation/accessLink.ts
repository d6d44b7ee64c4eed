/** One direction of the link between a simulated node and its server: a byte counter and a drop-tail queue. */

/** The typical size of a message's subject, its NATS, TLS, TCP and IP headers, and its acknowledgement. */
export const messageOverheadBytes = 190;
/** The size of a modem's buffer. A message that finds it full is lost. */
const queueBytesMax = 32_000;
const bitsPerByte = 8;

export class AccessLink {
  bytes = 0;
  #idleAtMs = 0;

  /** Returns the time at which the message has crossed the link, or undefined if the queue is full. */
  carry(payloadBytes: number, arrivalMs: number, kbit: number): number | undefined {
    const size = payloadBytes + messageOverheadBytes;
    if (kbit === Number.POSITIVE_INFINITY) {
      this.bytes += size;
      return arrivalMs;
    }
    const bytesPerMs = kbit / bitsPerByte;
    if ((this.#idleAtMs - arrivalMs) * bytesPerMs > queueBytesMax) return undefined;
    this.bytes += size;
    this.#idleAtMs = Math.max(this.#idleAtMs, arrivalMs) + size / bytesPerMs;
    return this.#idleAtMs;
  }
}
