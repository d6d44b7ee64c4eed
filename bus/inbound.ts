/**
 * The bounded queue between the transport and the handlers. A flood of messages must not delay heartbeat and election
 * timers, so messages are queued while timers are overdue. If the queue is full, new messages are dropped and reported.
 */
import type { Clock } from '../timing/clock.ts';
import { Timeout } from '../timing/timeout.ts';
import type { Frame, FrameHandler } from './bus.ts';

/** How late timers may run before messages are queued. This is far below the shortest interval of any actor. */
export const timerLagMaxMs = 40;
/** The clock is checked once per this many messages. With handlers that take 100 µs, that is about every 6 ms. */
const messagesPerLagCheck = 64;

interface QueuedFrame {
  readonly handler: FrameHandler;
  readonly frame: Frame;
}

interface InboundQueueOptions {
  readonly clock: Clock;
  readonly pendingMax: number;
  /** Called once per overflow, when the queue is full and starts to drop messages. */
  readonly onOverflow: (pending: number) => void;
  readonly onDropped: (frame: Frame) => void;
}

export class InboundQueue {
  readonly #options: InboundQueueOptions;
  /**
   * The queue's mode. `direct`: messages are handled as they arrive. `queueing`: timers are overdue, so messages are
   * queued. `full`: messages have been dropped, and the queue is still more than half full.
   */
  #state: 'direct' | 'queueing' | 'full' = 'direct';
  /**
   * The queued messages, from `#nextIndex` onwards. The array is compacted occasionally, because `shift` would move
   * every item.
   */
  #queue: QueuedFrame[] = [];
  #nextIndex = 0;
  #handledCount = 0;
  /** A zero-delay timer that probes the event loop. While it is overdue, messages are queued. */
  readonly #lagProbe: Timeout;
  #probeStartMs = 0;
  #idleWaiters: (() => void)[] = [];

  constructor(options: InboundQueueOptions) {
    this.#options = options;
    this.#lagProbe = new Timeout(options.clock);
  }

  push(handler: FrameHandler, frame: Frame): void {
    if (this.#state === 'direct') {
      if (++this.#handledCount % messagesPerLagCheck === 0) this.#checkLag();
      handler(frame);
    } else if (this.#pendingCount < this.#options.pendingMax) this.#queue.push({ handler, frame });
    else this.#drop(frame);
  }

  /** Resolves when the queue is empty. */
  whenIdle(): Promise<void> {
    if (this.#pendingCount === 0) return Promise.resolve();
    return new Promise((resolve) => this.#idleWaiters.push(resolve));
  }

  /** Drops all queued messages. */
  close(): void {
    this.#lagProbe.cancel();
    this.#becomeIdle();
  }

  get #pendingCount(): number {
    return this.#queue.length - this.#nextIndex;
  }

  #drop(frame: Frame): void {
    this.#options.onDropped(frame);
    if (this.#state === 'full') return;
    this.#state = 'full';
    this.#options.onOverflow(this.#pendingCount);
  }

  #checkLag(): void {
    if (!this.#lagProbe.isPending) this.#startProbe();
    else if (this.#isOverdue()) this.#state = 'queueing';
  }

  #isOverdue(): boolean {
    return this.#options.clock.elapsed() - this.#probeStartMs > timerLagMaxMs;
  }

  #startProbe(): void {
    const { clock } = this.#options;
    this.#probeStartMs = clock.elapsed();
    this.#lagProbe.start(0, () => {
      if (this.#pendingCount === 0) this.#state = 'direct';
      else this.#processQueue();
    });
  }

  /** Handles queued messages, and yields as soon as `#lagProbe` shows that timers are overdue again. */
  #processQueue(): void {
    this.#startProbe();
    for (let count = 1; this.#nextIndex < this.#queue.length; count++) {
      const next = this.#queue[this.#nextIndex++];
      next?.handler(next.frame);
      if (count % messagesPerLagCheck === 0 && this.#isOverdue()) break;
    }
    if (this.#pendingCount === 0) this.#becomeIdle();
    else if (this.#pendingCount <= this.#options.pendingMax / 2) this.#state = 'queueing';
    if (this.#nextIndex * 2 >= this.#queue.length) {
      this.#queue = this.#queue.slice(this.#nextIndex);
      this.#nextIndex = 0;
    }
  }

  #becomeIdle(): void {
    this.#state = 'direct';
    this.#queue = [];
    this.#nextIndex = 0;
    for (const resolve of this.#idleWaiters.splice(0)) resolve();
  }
}
