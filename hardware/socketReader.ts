/**
 * Reads a pipe or socket into two reused buffers. A Node.js stream allocates a buffer for every read, which can take
 * more CPU time than the read itself. That matters for raw samples, which arrive at 40 MB/s.
 */
import type { OnReadOpts, Socket } from 'node:net';
import { sleepUnlessAborted } from '../timing/waiting.ts';
import type { SourceClock } from './ports.ts';

const bufferBytes = 262_144;
/**
 * Timers and writes get a turn after the consumer has been busy for this long. With a backlog, libuv would read 32 times
 * in a row, and a slow machine would stop transmitting its own pilots while it decodes those of its peers.
 */
const busyMsMax = 10;

export class SocketReader {
  readonly #clock: SourceClock;
  readonly #chunks: Uint8Array[] = [];
  /** The socket reads into one buffer while the consumer has the other. */
  readonly #buffers = [Buffer.allocUnsafeSlow(bufferBytes), Buffer.allocUnsafeSlow(bufferBytes)] as const;
  #bufferIndex: 0 | 1 = 0;
  #isPaused = true;
  /** It is set while the consumer is waiting for a chunk. */
  #wake: (() => void) | undefined;

  /** The socket's `onread` option. Its callback pauses the socket if the consumer still has the previous chunk. */
  readonly onread: OnReadOpts = {
    buffer: () => {
      this.#bufferIndex = this.#bufferIndex === 0 ? 1 : 0;
      return this.#buffers[this.#bufferIndex];
    },
    callback: (length, buffer) => {
      this.#chunks.push(buffer.subarray(0, length));
      this.#isPaused = !this.#wakeConsumer();
      return !this.#isPaused;
    },
  };

  constructor(clock: SourceClock) {
    this.#clock = clock;
  }

  /** Yields the socket's chunks, and then destroys it. A chunk is valid only until the next one is requested. */
  async *read(socket: Socket, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    for (const event of ['end', 'close']) socket.once(event, () => this.#wakeConsumer());
    let busyMs = 0;
    try {
      for (;;) {
        const chunk = this.#chunks.shift();
        if (chunk === undefined) {
          if (socket.errored !== null) throw socket.errored;
          if (socket.readableEnded || socket.destroyed) return;
          await this.#resume(socket);
          continue;
        }
        const startMs = this.#clock.elapsed();
        yield chunk;
        busyMs += this.#clock.elapsed() - startMs;
        if (busyMs < busyMsMax) continue;
        busyMs = 0;
        await sleepUnlessAborted(this.#clock, 0, signal);
      }
    } finally {
      socket.destroy();
    }
  }

  /** Returns whether the consumer was waiting. */
  #wakeConsumer(): boolean {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
    return wake !== undefined;
  }

  /** Resolves when the socket has delivered a chunk, or has ended. */
  #resume(socket: Socket): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
      if (this.#isPaused) socket.resume();
      this.#isPaused = false;
    });
  }
}
