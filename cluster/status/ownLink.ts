/** Measures the observer's own link, so that its delays are not blamed on the nodes. */
import type { RequestSender } from '../../bus/askVerb.ts';
import { IsochronError } from '../../protocol/errors.ts';

const measurementTimeoutMs = 15_000;
/** A shorter delay cannot explain a timeout. */
const negligibleDelayMs = 100;
const roundTripsPerRequest = 4;

export class OwnLink {
  readonly #bus: RequestSender;
  readonly #clock: { now(): number };
  #queueingMs = 0;
  roundTripMs = 0;

  constructor(bus: RequestSender, clock: { now(): number }) {
    this.#bus = bus;
    this.#clock = clock;
  }

  /** The time that this link adds to every timeout. */
  get allowanceMs(): number {
    return this.#queueingMs + (this.roundTripMs < negligibleDelayMs ? 0 : roundTripsPerRequest * this.roundTripMs);
  }

  async measure(): Promise<void> {
    const firstMs = await this.#timeRoundTrip();
    // One long round trip may only mean that this process was busy.
    this.roundTripMs = firstMs < negligibleDelayMs ? firstMs : Math.min(firstMs, await this.#timeRoundTrip());
  }

  /** Waits for the replies that are still queued. If there were any, it raises the allowance and returns true. */
  async drain(): Promise<boolean> {
    const queuedMs = (await this.#timeRoundTrip()) - this.roundTripMs;
    const wasCongested = queuedMs >= negligibleDelayMs;
    this.#queueingMs = wasCongested ? this.#queueingMs + 2 * queuedMs + this.roundTripMs : 0;
    return wasCongested;
  }

  /** No node may be named `viewer`, so the server itself replies. Returns 0 if it does not. */
  async #timeRoundTrip(): Promise<number> {
    const sentMs = this.#clock.now();
    try {
      await this.#bus.ask('viewer', 'epoch.get', {}, { timeoutMs: measurementTimeoutMs });
    } catch (error) {
      if (!(error instanceof IsochronError)) throw error;
      if (error.code !== 'NO_RESPONDERS') return 0;
    }
    return Math.max(0, Math.round(this.#clock.now() - sentMs));
  }
}
