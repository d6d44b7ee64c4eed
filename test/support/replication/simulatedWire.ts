/** A connection with a limited rate in virtual time. Like TCP, it delivers the messages of each direction in order. */
import { TimeoutError } from 'nats';
import { AdaptiveLink } from '../../../replication/server/adaptiveLink.ts';
import type { Clock } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';

const headerBytes = 200;
const latencyMs = 50;
const pingIntervalMs = 3_000;
const requestTimeoutMs = 10_000;

export interface WireSettings {
  readonly kbit: number;
  /** The connection breaks each time that it has carried this many bytes. */
  readonly breaksAfterBytes?: number;
  /** The server drops a client that takes longer than this to send one message, because it misses its pings. */
  readonly uploadMsMax?: number;
}

export class SimulatedWire {
  readonly link: AdaptiveLink;
  settings: WireSettings;
  /** The bytes that were put on the wire, including those of lost messages. */
  bytes = 0;
  breaks = 0;
  /** How often the client has mistaken the connection for dead. */
  falseAlarms = 0;
  onBreak: () => void = () => undefined;
  readonly #clock: Clock;
  readonly #pingTimer: Timeout;
  #freeAtMs = { up: 0, down: 0 };
  #bytesSinceBreak = 0;
  #pendingCount = 0;

  constructor(clock: Clock, settings: WireSettings) {
    this.#clock = clock;
    this.settings = settings;
    this.link = new AdaptiveLink(clock);
    this.#pingTimer = new Timeout(clock);
  }

  /** Sends a request, which the server handles when its last byte arrives. */
  async request<T>(bytes: number, handle: () => T, sizeOf: (reply: T) => number = () => 0): Promise<T> {
    const exchange = async (): Promise<T> => {
      await this.#carry('up', bytes + headerBytes);
      const reply = handle();
      await this.#carry('down', sizeOf(reply) + headerBytes);
      return reply;
    };
    this.#pendingCount++;
    if (!this.#pingTimer.isPending) this.#schedulePing();
    try {
      return await this.link.awaitReply(exchange(), requestTimeoutMs, () => this.#ping());
    } finally {
      this.#pendingCount--;
    }
  }

  async #ping(): Promise<void> {
    await this.#carry('up', 0);
    await this.#carry('down', 0);
  }

  #schedulePing(): void {
    this.#pingTimer.start(pingIntervalMs, () => {
      if (this.#pendingCount === 0) return;
      // This value changes whenever data has arrived, which is all that the client looks at.
      if (this.link.isDeadAtPing(Math.min(this.#clock.elapsed(), this.#freeAtMs.down))) {
        this.falseAlarms++;
        this.#break();
      }
      this.#schedulePing();
    });
  }

  #carry(direction: 'up' | 'down', bytes: number): Promise<void> {
    const { breaksAfterBytes = Number.POSITIVE_INFINITY, kbit, uploadMsMax = Number.POSITIVE_INFINITY } = this.settings;
    const nowMs = this.#clock.elapsed();
    const durationMs = (bytes * 8) / kbit;
    const isTooSlow = direction === 'up' && durationMs > uploadMsMax;
    this.#freeAtMs[direction] = Math.max(nowMs, this.#freeAtMs[direction]) + (isTooSlow ? uploadMsMax : durationMs);
    this.bytes += bytes;
    const { breaks } = this;
    return new Promise((resolve, reject) =>
      this.#clock.after(this.#freeAtMs[direction] - nowMs + latencyMs, () => {
        if (this.breaks === breaks) {
          this.#bytesSinceBreak += bytes;
          if (isTooSlow || this.#bytesSinceBreak > breaksAfterBytes) this.#break();
        }
        if (this.breaks === breaks) resolve();
        else reject(new TimeoutError());
      }),
    );
  }

  #break(): void {
    this.breaks++;
    this.#bytesSinceBreak = 0;
    this.#freeAtMs = { up: this.#clock.elapsed(), down: this.#clock.elapsed() };
    this.link.disconnected();
    this.onBreak();
  }
}
