/**
 * Buffers the last few seconds of radio frames, with the times at which the radio received them, so that the frames of
 * a measurement window can be picked out afterwards.
 *
 * Radios deliver frames late and in bursts, so two ends that went by arrival time would average different moments. The
 * source's own clock is therefore mapped to this node's monotonic clock by the smallest recent delay, as in NTP's clock
 * filter. A frame's time is computed when its window is evaluated, because later frames improve the mapping.
 *
 * With live samples, the blocks maintain the mapping instead of the frames, because most blocks are never decoded.
 */
import type { SampleSpan } from '../../hardware/iq/sampleGate.ts';
import type { CsiFrame } from '../../hardware/ports.ts';

/** The longest delay of a frame that is waited for. One block of `rtl_tcp` lasts up to 0.6 seconds. */
export const deliveryDelayMaxMs = 2_000;
/**
 * The smallest delay is taken over this many seconds. A longer span would take longer to notice that a writer has
 * silently dropped samples, which sets its clock back relative to ours.
 */
const mappingSeconds = 4;
/** A clock that steps back further than this has wrapped around or restarted. Smaller steps are reordered frames. */
const reorderingMaxMs = 50;
/** A clock that loses this fraction of the elapsed time is not a real clock, as in a slow replay. */
const slownessMax = 0.25;
/** Maximum number of retained frames. It bounds memory use where a radio delivers thousands per second. */
const framesMax = 16_384;
/** The longest pilot that is waited for at the end of a block. It becomes a frame only with the next block. */
const pilotMsMax = 10;

/** Maps one run of a source's clock, from its start to a wraparound or restart. */
class ClockMapping {
  /** The smallest difference between arrival time and source time in each second, oldest first. */
  #minima: { readonly second: number; offsetMs: number }[] = [];
  /** The source time up to which all frames have been logged. */
  latestSourceMs = Number.NEGATIVE_INFINITY;
  /** What must be added to a source time, or undefined if the clock has stalled or is far too slow. */
  offsetMs: number | undefined;

  advance(sourceMs: number): void {
    this.latestSourceMs = Math.max(this.latestSourceMs, sourceMs);
  }

  observe(sourceMs: number, arrivalMs: number): void {
    const second = Math.floor(arrivalMs / 1_000);
    const offsetMs = arrivalMs - sourceMs;
    const last = this.#minima.at(-1);
    if (last?.second === second && last.offsetMs <= offsetMs) return;
    if (last?.second === second) last.offsetMs = offsetMs;
    else
      this.#minima = [...this.#minima.filter((entry) => entry.second >= second - mappingSeconds), { second, offsetMs }];
    this.offsetMs = this.#findOffset();
  }

  #findOffset(): number | undefined {
    const [first] = this.#minima;
    const recent = this.#minima.slice(-2);
    const seconds = (recent[0]?.second ?? 0) - (first?.second ?? 0);
    const lostMs = Math.min(...recent.map(({ offsetMs }) => offsetMs)) - (first?.offsetMs ?? 0);
    if (seconds >= 2 && lostMs > slownessMax * 1_000 * seconds) return undefined;
    return Math.min(...this.#minima.map(({ offsetMs }) => offsetMs));
  }
}

export interface LoggedFrame {
  /** The peer's MAC in hex. */
  readonly sender: string;
  readonly frame: CsiFrame;
  /** When the radio received the frame, in ms since the start of the window. */
  readonly offsetMs: number;
}

interface Entry {
  readonly arrivalMs: number;
  readonly sourceMs: number;
  /** It is undefined if the frame has no timestamp. */
  readonly mapping: ClockMapping | undefined;
  /** It is undefined for a frame that is retained only because it marks a gap. */
  readonly peerFrame: Omit<LoggedFrame, 'offsetMs'> | undefined;
  readonly followsGap: boolean;
}

export interface Interval {
  readonly startMs: number;
  readonly endMs: number;
}

/** Consecutive blocks of samples, by the source's clock and by their arrival. */
interface SampleRun {
  readonly source: Interval;
  readonly arrival: Interval;
}

/** Returns when the radio received samples. Like frames, they are timed by their arrival if the source's clock is bad. */
const mapRun = ({ arrival, source }: SampleRun, offsetMs: number | undefined): Interval =>
  offsetMs === undefined ? arrival : { startMs: source.startMs + offsetMs, endMs: source.endMs + offsetMs };

const joinRuns = (first: SampleRun, second: SampleRun): SampleRun => ({
  source: { startMs: first.source.startMs, endMs: second.source.endMs },
  arrival: { startMs: first.arrival.startMs, endMs: second.arrival.endMs },
});

/** All times are those of the node's monotonic clock. */
export class FrameLog {
  #entries: Entry[] = [];
  #mapping: ClockMapping | undefined;
  #lastArrivalMs = Number.NEGATIVE_INFINITY;
  /** The arrival time of the newest frame that has been discarded for lack of space. */
  #overflowMs = Number.NEGATIVE_INFINITY;
  /** Whether the source reports its blocks of samples. */
  #hasBlocks = false;
  /** The samples that were not decoded, oldest first. */
  #skippedRuns: SampleRun[] = [];

  /**
   * Logs the arrival of a block of samples, before any of its frames. Returns whether the block must be decoded.
   * @param isNeeded whether the frames that the radio received in an interval are needed
   */
  addBlock(span: SampleSpan, arrivalMs: number, isNeeded: (interval: Interval) => boolean): boolean {
    const { firstSample, rateHz, sampleCount } = span;
    const source = { startMs: (1_000 * firstSample) / rateHz, endMs: (1_000 * (firstSample + sampleCount)) / rateHz };
    const run = { source, arrival: { startMs: arrivalMs, endMs: arrivalMs } };
    this.#hasBlocks = true;
    this.#lastArrivalMs = arrivalMs;
    this.#mapping ??= new ClockMapping();
    this.#mapping.observe(source.endMs, arrivalMs);
    this.#mapping.advance(source.startMs - pilotMsMax);
    if (isNeeded(mapRun(run, this.#mapping.offsetMs))) return true;
    this.#mapping.advance(source.endMs);
    const lastRun = this.#skippedRuns.at(-1);
    if (lastRun?.source.endMs === source.startMs) this.#skippedRuns.splice(-1, 1, joinRuns(lastRun, run));
    else this.#skippedRuns.push(run);
    return false;
  }

  /** Returns how many ms of the samples that the radio received in an interval were not decoded. */
  skippedMs(startMs: number, endMs: number): number {
    const offsetMs = this.#mapping?.offsetMs;
    return this.#skippedRuns
      .map((run) => mapRun(run, offsetMs))
      .reduce((sum, run) => sum + Math.max(0, Math.min(run.endMs, endMs) - Math.max(run.startMs, startMs)), 0);
  }

  /** @param sender undefined if the frame is not from a peer. Its timestamp still improves the mapping. */
  add(frame: CsiFrame, sender: string | undefined, arrivalMs: number, followsGap: boolean): void {
    const sourceMs = (frame.timeUs ?? Number.NaN) / 1_000;
    const mapping = Number.isFinite(sourceMs) ? this.#observe(sourceMs, arrivalMs) : undefined;
    if (sender === undefined && !followsGap) return;
    const peerFrame = sender === undefined ? undefined : { sender, frame };
    this.#entries.push({ arrivalMs, sourceMs, mapping, peerFrame, followsGap });
    if (this.#entries.length > framesMax)
      this.#overflowMs = this.#entries.splice(0, framesMax / 8).at(-1)?.arrivalMs ?? 0;
  }

  /** Discards the frames that arrived before a time. */
  discardBefore(timeMs: number): void {
    this.#entries = this.#entries.filter(({ arrivalMs }) => arrivalMs >= timeMs);
    this.#skippedRuns = this.#skippedRuns.filter(({ arrival }) => arrival.endMs >= timeMs);
  }

  /** Returns the sender of each peer's frame that has arrived since a time, whichever window it belongs to. */
  sendersSince(timeMs: number): readonly string[] {
    return this.#entries.flatMap(({ arrivalMs, peerFrame }) =>
      peerFrame && arrivalMs >= timeMs ? [peerFrame.sender] : [],
    );
  }

  /** Whether frames that the radio received before `endMs` may still be on their way. */
  isAwaitingFrames(endMs: number, nowMs: number): boolean {
    const offsetMs = this.#mapping?.offsetMs;
    if (this.#mapping === undefined || offsetMs === undefined) return false;
    const hasPassedEnd = this.#mapping.latestSourceMs + offsetMs >= endMs;
    return !hasPassedEnd && nowMs < Math.min(endMs, this.#lastArrivalMs) + deliveryDelayMaxMs;
  }

  /** Returns the peers' frames that the radio received in an interval, in the order of their arrival. */
  between(startMs: number, endMs: number) {
    const offsets = new Map(this.#entries.map(({ mapping }) => [mapping, Number.NaN]));
    for (const mapping of offsets.keys()) offsets.set(mapping, mapping?.offsetMs ?? Number.NaN);
    const entries = this.#entries.flatMap(({ arrivalMs, followsGap, mapping, peerFrame, sourceMs }) => {
      const mappedMs = sourceMs + (offsets.get(mapping) ?? Number.NaN);
      const timeMs = Number.isNaN(mappedMs) ? arrivalMs : Math.min(mappedMs, arrivalMs);
      return timeMs >= startMs && timeMs < endMs ? [{ followsGap, peerFrame, offsetMs: timeMs - startMs }] : [];
    });
    return {
      frames: entries.flatMap(({ peerFrame, offsetMs }) => (peerFrame ? [{ ...peerFrame, offsetMs }] : [])),
      hasGap: this.#overflowMs >= startMs || entries.some(({ followsGap }) => followsGap),
      /** Whether the source's clock has timed the frames, so that it does not matter when they were read. */
      isTimedBySource: this.#mapping?.offsetMs !== undefined,
    };
  }

  #observe(sourceMs: number, arrivalMs: number): ClockMapping {
    // A count of samples never wraps around, although a long pilot may be logged after the start of a later block.
    const isRestart = !this.#hasBlocks && sourceMs < (this.#mapping?.latestSourceMs ?? 0) - reorderingMaxMs;
    if (this.#mapping === undefined || isRestart) this.#mapping = new ClockMapping();
    this.#mapping.advance(sourceMs);
    if (!this.#hasBlocks) this.#mapping.observe(sourceMs, arrivalMs);
    this.#lastArrivalMs = arrivalMs;
    return this.#mapping;
  }
}
