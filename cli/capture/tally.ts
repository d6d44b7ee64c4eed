/**
 * Accumulates the statistics of a capture for each sender. A frame's shape is its set of antennas and tones (OFDM
 * subcarriers). Consecutive frames of one shape are averaged into a window, and the entropy is estimated from the
 * windows of the sender's dominant (most frequent) shape.
 */

import {
  amplitudesOf,
  averageAmplitudes,
  ChannelHistory,
  type ChannelWindow,
  frameShapeKey,
} from '../../hardware/csi/amplitudes.ts';
import type { CsiFrame } from '../../hardware/ports.ts';

/**
 * Maximum number of senders tracked individually; the rest are counted together. A radio in a crowded area can receive
 * frames from thousands.
 */
const sendersMax = 256;

/** The number of frames averaged into one window, equal to `sampleCount` in the presets. */
const framesPerWindow = 6;

/** The maximum number of shapes tracked per sender. Nexmon has at most 32 core and stream combinations. */
const shapesMax = 32;

/** Frames of one sender with the same antennas and tones, which can be averaged. */
interface ShapeGroup {
  frames: number;
  /** Frames of the current, incomplete window. */
  pendingFrames: CsiFrame[];
}

export interface SenderStats {
  /** The MAC in hex, `-` if the format has none, or `*` for all senders beyond the limit. */
  readonly name: string;
  frames: number;
  /** The mean SNR and RSSI, over the frames that report them. */
  readonly snr: RunningMean;
  readonly rssi: RunningMean;
  last: CsiFrame;
  readonly shapes: Map<string, ShapeGroup>;
  /** The sender's most common frame layout (antennas and tones), which the entropy estimate and the plot use. */
  dominantShape: { readonly shape: ShapeGroup; readonly history: ChannelHistory; last: CsiFrame } | undefined;
}

export class RunningMean {
  #sum = 0;
  #count = 0;

  add(value: number | undefined): void {
    if (value === undefined) return;
    this.#sum += value;
    this.#count++;
  }

  get value(): number | null {
    return this.#count === 0 ? null : this.#sum / this.#count;
  }
}

/**
 * Adds a window to the sender's history if its frame layout (shape) is the dominant one. Changing the dominant layout
 * discards the history, so another layout takes over only once it has twice as many frames.
 */
const recordWindow = (sender: SenderStats, shape: ShapeGroup, last: CsiFrame, window: ChannelWindow): void => {
  const { dominantShape } = sender;
  if (dominantShape === undefined || shape.frames > 2 * dominantShape.shape.frames)
    sender.dominantShape = { shape, history: new ChannelHistory(), last };
  if (sender.dominantShape?.shape !== shape) return;
  sender.dominantShape.last = last;
  sender.dominantShape.history.add(window);
};

export class FrameTally {
  readonly senders = new Map<string, SenderStats>();
  readonly snr = new RunningMean();
  frames = 0;

  /** Adds a frame, and returns the window that it completes, if any. */
  add(frame: CsiFrame): { readonly sender: SenderStats; readonly window: ChannelWindow } | undefined {
    this.frames++;
    this.snr.add(frame.snrDb);
    const sender = this.#ensureSender(frame);
    sender.frames++;
    sender.snr.add(frame.snrDb);
    sender.rssi.add(frame.rssiDbm);
    sender.last = frame;
    const shape = this.#ensureShape(sender, frame);
    shape.frames++;
    shape.pendingFrames.push(frame);
    if (shape.pendingFrames.length < framesPerWindow) return undefined;
    const window = averageAmplitudes(shape.pendingFrames.map(amplitudesOf));
    shape.pendingFrames = [];
    recordWindow(sender, shape, frame, window);
    return { sender, window };
  }

  /** The sender with the most frames. */
  get busiestSender(): SenderStats | undefined {
    return [...this.senders.values()].sort((a, b) => b.frames - a.frames)[0];
  }

  /** Gets or creates the group of frames with this frame's layout. At most `shapesMax` groups are stored. */
  #ensureShape({ shapes }: SenderStats, frame: CsiFrame): ShapeGroup {
    const key = frameShapeKey(frame);
    const existingShape = shapes.get(key);
    if (existingShape !== undefined) return existingShape;
    const shape = { frames: 0, pendingFrames: [] };
    if (shapes.size < shapesMax) shapes.set(key, shape);
    return shape;
  }

  #ensureSender(frame: CsiFrame): SenderStats {
    const address = frame.sender ?? '-';
    const name = this.senders.has(address) || this.senders.size < sendersMax ? address : '*';
    const existingSender = this.senders.get(name);
    if (existingSender !== undefined) return existingSender;
    const sender: SenderStats = {
      name,
      frames: 0,
      snr: new RunningMean(),
      rssi: new RunningMean(),
      last: frame,
      shapes: new Map(),
      dominantShape: undefined,
    };
    this.senders.set(name, sender);
    return sender;
  }
}
