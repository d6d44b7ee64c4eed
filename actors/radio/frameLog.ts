/**
 * Buffers the last few seconds of radio frames, with the times at which the radio received them, so that the frames of
 * a measurement window can be picked out afterwards.
 *
 * Radios deliver frames late and in bursts, so two ends that went by arrival time would average different moments. The
 * source's own clock is therefore mapped to this node's monotonic clock by the smallest recent delay, as in NTP's clock
 * filter. A frame's time is computed when its window is evaluated, because later frames improve the mapping.
 */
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

/** Maps one run of a source's clock, from its start to a wraparound or restart. */
class ClockMapping {
  /** The smallest difference between arrival time and source time in each second, oldest first. */
  #minima: { readonly second: number; offsetMs: number }[] = [];
  latestSourceMs = Number.NEGATIVE_INFINITY;

  observe(sourceMs: number, arrivalMs: number): void {
    this.latestSourceMs = Math.max(this.latestSourceMs, sourceMs);
    const second = Math.floor(arrivalMs / 1_000);
    const offsetMs = arrivalMs - sourceMs;
    const last = this.#minima.at(-1);
    if (last?.second === second) last.offsetMs = Math.min(last.offsetMs, offsetMs);
    else
      this.#minima = [...this.#minima.filter((entry) => entry.second >= second - mappingSeconds), { second, offsetMs }];
  }

  /** What must be added to a source time, or undefined if the clock has stalled or is far too slow. */
  get offsetMs(): number | undefined {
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

/** All times are those of the node's monotonic clock. */
export class FrameLog {
  #entries: Entry[] = [];
  #mapping: ClockMapping | undefined;
  #lastArrivalMs = Number.NEGATIVE_INFINITY;
  /** The arrival time of the newest frame that has been discarded for lack of space. */
  #overflowMs = Number.NEGATIVE_INFINITY;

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
    if (this.#mapping === undefined || sourceMs < this.#mapping.latestSourceMs - reorderingMaxMs)
      this.#mapping = new ClockMapping();
    this.#mapping.observe(sourceMs, arrivalMs);
    this.#lastArrivalMs = arrivalMs;
    return this.#mapping;
  }
}
