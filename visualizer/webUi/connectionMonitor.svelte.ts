/** Detects a lost connection by a heartbeat timeout, so that stale data is never labelled as live. */
const tickMs = 1_000;

export class ConnectionMonitor {
  readonly #silenceMsMax: number;
  /**
   * The time of the last message. It is not reactive state, because it changes with every message and needs no redraw.
   */
  #lastMessageMs = Date.now();
  isLost = $state.raw(false);
  /** The time since the last message. It is updated only while the connection is lost. */
  silentMs = $state.raw(0);

  constructor(silenceMsMax: number) {
    this.#silenceMsMax = silenceMsMax;
    setInterval(() => this.#check(), tickMs);
  }

  markAlive(): void {
    this.#lastMessageMs = Date.now();
    this.isLost = false;
  }

  /** Marks the connection as lost without waiting for the timeout. */
  markLost(): void {
    this.isLost = true;
    this.silentMs = Date.now() - this.#lastMessageMs;
  }

  #check(): void {
    // Browsers throttle timers in background tabs, which would look like a timeout.
    if (document.hidden) return;
    const silentMs = Date.now() - this.#lastMessageMs;
    this.isLost ||= silentMs > this.#silenceMsMax;
    if (this.isLost) this.silentMs = silentMs;
  }
}
