/**
 * Keeps a radio device open and reads all its input, even outside a capture, because a radio that is not read blocks or
 * drops frames. Live samples are decoded only while they are needed. The others are counted and discarded.
 */

import type { SampleGate, SampleSpan } from '../../hardware/iq/sampleGate.ts';
import { type CaptureCounts, type CsiFrame, type CsiSource, countDamaged, SourceError } from '../../hardware/ports.ts';
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import { FrameLog, type Interval } from './frameLog.ts';
import type { FrameCollection } from './window.ts';

/** Number of frames read before yielding to the event loop. A recording delivers frames without any pause. */
const framesPerYield = 64;
/** The frame rate is averaged over this many seconds, which is enough at ten pilots per second. */
const rateWindowSeconds = 5;

export interface ReceiverOptions {
  readonly open: (signal: AbortSignal, gate: SampleGate) => Promise<CsiSource>;
  /** Whether the device must be reopened, because the options it was opened with are outdated. */
  readonly needsReopen: () => boolean;
  readonly clock: Clock;
  /** Returns how long frames must be retained. */
  readonly retentionMs: () => number;
  /** Whether the frames that the radio received in an interval of the monotonic clock belong to a measurement. */
  readonly isMeasured: (interval: Interval) => boolean;
  /** Returns the sender's MAC in hex, or undefined if the frame does not belong to one of this node's links. */
  readonly identifySender: (frame: CsiFrame) => string | undefined;
}

const zeroCounts: Readonly<CaptureCounts> = { bytes: 0, frames: 0, others: 0, damaged: {} };

export class RadioReceiver {
  readonly #options: ReceiverOptions;
  readonly #collections = new Set<FrameCollection>();
  /** Frame counts per second, newest last. */
  #framesPerSecond: { readonly second: number; frames: number }[] = [];
  #source: CsiSource | undefined;
  #reportedDrops = 0;
  #gapCount = 0;
  #prunedAtSecond = 0;
  /** What has been decoded since the last discarded block. It is undefined while blocks are being discarded. */
  #decoded: { frames: number; seconds: number } | undefined;
  /** The frame rate in the samples that were decoded last, and when a block was last discarded. */
  readonly #gatedRate = { rateHz: 0, discardedAtMs: Number.NEGATIVE_INFINITY };
  /** The recent frames of the open device. */
  log = new FrameLog();
  /** When the device was opened, on the monotonic clock. */
  openedAtMs = 0;
  /** Number of frames from peers since the sampler started. */
  peerFrameCount = 0;
  /**
   * Highest number of receive chains (antennas) seen since the radio was opened. It is updated per measurement window
   * rather than per frame, because a single frame may be corrupt.
   */
  receiveChainCount = 0;

  constructor(options: ReceiverOptions) {
    this.#options = options;
  }

  get counts(): Readonly<CaptureCounts> {
    return this.#source?.counts ?? zeroCounts;
  }

  get format(): string | null {
    return this.#source?.format ?? null;
  }

  /** A number that changes whenever the device delivers anything, even if it is not a frame. */
  get inputCount(): number {
    const { counts } = this;
    return counts.bytes + counts.frames + counts.others + countDamaged(counts);
  }

  get problem(): string | undefined {
    return this.#source?.problem;
  }

  explainNoFrames(): string | undefined {
    return this.#source?.explainNoFrames?.();
  }

  /** Returns the number of corrupt records since the last call. */
  takeDroppedCount(): number {
    const totalDrops = countDamaged(this.counts);
    const newlyDropped = totalDrops - this.#reportedDrops;
    this.#reportedDrops = totalDrops;
    // A negative difference means that the device was reopened and its counter restarted from zero.
    return newlyDropped < 0 ? totalDrops : newlyDropped;
  }

  /** Frames per second, averaged over the last `rateWindowSeconds`, or over the last window if samples are discarded. */
  get rateHz(): number {
    const currentSecond = this.#currentSecond();
    if (this.#gatedRate.discardedAtMs >= 1_000 * (currentSecond - rateWindowSeconds)) return this.#gatedRate.rateHz;
    const frames = this.#framesPerSecond.filter(
      ({ second }) => second < currentSecond && second >= currentSecond - rateWindowSeconds,
    );
    return frames.reduce((sum, bucket) => sum + bucket.frames, 0) / rateWindowSeconds;
  }

  /** Adds new frames to `collection`, and decodes all samples, until the returned function is called. */
  collect(collection: FrameCollection): () => void {
    this.#collections.add(collection);
    return () => this.#collections.delete(collection);
  }

  /**
   * Reads frames until the signal aborts.
   * @throws SourceError if the device cannot be opened, is lost or ends
   */
  async run(signal: AbortSignal, onOpened: () => void): Promise<void> {
    let isOpen = false;
    while (!signal.aborted) {
      await this.#readFrames(signal, () => {
        if (!isOpen) onOpened();
        isOpen = true;
      });
    }
  }

  /** Reads frames until the device must be reopened. */
  async #readFrames(signal: AbortSignal, onOpened: () => void): Promise<void> {
    const source = await this.#options.open(signal, (span) => this.#onBlock(span));
    try {
      this.#source = source;
      this.receiveChainCount = 0;
      this.#gapCount = 0;
      this.#decoded = undefined;
      this.#gatedRate.rateHz = 0;
      this.log = new FrameLog();
      this.openedAtMs = this.#options.clock.elapsed();
      onOpened();
      let count = 0;
      for await (const frame of source.frames(signal)) {
        if (signal.aborted || this.#options.needsReopen()) return;
        this.#onFrame(frame);
        if (++count % framesPerYield === 0) await delay(this.#options.clock, 0, signal);
      }
      if (!signal.aborted) throw new SourceError('SOURCE_ENDED', 'the radio source has ended');
    } finally {
      await source.close();
    }
  }

  #currentSecond(): number {
    return Math.floor(this.#options.clock.elapsed() / 1_000);
  }

  /** Returns whether a block of live samples must be decoded. */
  #onBlock(span: SampleSpan): boolean {
    const nowMs = this.#options.clock.elapsed();
    this.#pruneLog(nowMs);
    if (!this.log.addBlock(span, nowMs, (interval) => this.#isNeeded(interval))) {
      if (this.#decoded !== undefined) this.#gatedRate.rateHz = this.#decoded.frames / this.#decoded.seconds;
      this.#gatedRate.discardedAtMs = nowMs;
      this.#decoded = undefined;
      return false;
    }
    // A gap between discarded samples does not damage the window that follows it.
    if (this.#decoded === undefined) this.#gapCount = this.counts.damaged.gap ?? 0;
    this.#decoded ??= { frames: 0, seconds: 0 };
    this.#decoded.seconds += span.sampleCount / span.rateHz;
    return true;
  }

  #isNeeded(interval: Interval): boolean {
    // The device is reopened at the next frame, which should not wait for the next window.
    return this.#collections.size > 0 || this.#options.needsReopen() || this.#options.isMeasured(interval);
  }

  #pruneLog(nowMs: number): void {
    const second = Math.floor(nowMs / 1_000);
    if (second !== this.#prunedAtSecond) this.log.discardBefore(nowMs - this.#options.retentionMs());
    this.#prunedAtSecond = second;
  }

  #onFrame(frame: CsiFrame): void {
    const nowMs = this.#options.clock.elapsed();
    const second = this.#currentSecond();
    const lastBucket = this.#framesPerSecond.at(-1);
    if (lastBucket?.second === second) lastBucket.frames++;
    else this.#framesPerSecond = [...this.#framesPerSecond.slice(-rateWindowSeconds), { second, frames: 1 }];
    if (this.#decoded !== undefined) this.#decoded.frames++;
    this.#pruneLog(nowMs);
    const sender = this.#options.identifySender(frame);
    const gapCount = this.counts.damaged.gap ?? 0;
    this.log.add(frame, sender, nowMs, gapCount > this.#gapCount);
    this.#gapCount = gapCount;
    if (sender === undefined) return;
    this.peerFrameCount++;
    for (const collection of this.#collections) collection.add(sender, frame);
  }
}
