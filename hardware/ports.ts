/**
 * Interfaces for the two kinds of radio source: IQ samples from a tuner, and channel state information (CSI) estimated
 * by a Wi-Fi chip. All other code depends only on these interfaces and their error and clock types.
 *
 * A *tone* is an OFDM subcarrier, and a *chain* is the signal path of one antenna.
 */
import { IsochronError } from '../protocol/errors.ts';

/** Settings of a receiver. */
export interface Tuning {
  /** Centre frequency, or 0 if a recording does not specify it. */
  readonly centerHz: number;
  /** Complex samples per second. */
  readonly rateHz: number;
  /** Receiver gain, or `undefined` for automatic gain. */
  readonly gainDb: number | undefined;
}

/** Consecutive samples without a gap. */
export interface SampleBlock {
  /** The samples as alternating I and Q values, with a full scale of 1. */
  readonly iq: Float32Array;
  /** The centre frequency in Hz. */
  readonly centerHz: number;
  /** The sample rate in Hz. */
  readonly rateHz: number;
  /** Index of the first sample in the stream, including lost ones. */
  readonly firstSample: number;
  /** Samples lost just before this block, if the source can detect that. */
  readonly droppedBefore: number;
  /** Unix time of the first sample, µs, if the recording has it. */
  readonly unixUs?: number | undefined;
}

/** A receiver or a recording. Commands run one after another. */
export interface SampleSource {
  /** Assumptions made because the metadata is incomplete. Available once the source is open. */
  readonly remarks?: readonly string[];
  /**
   * Opens the source and returns its settings. It has no other effect if the source is already open.
   * @throws SourceError if the source is missing or damaged
   */
  open(signal: AbortSignal): Promise<Tuning>;
  /** Applies settings and returns the effective ones, which may differ from those requested. */
  tune(changes: Partial<Tuning>): Promise<Tuning>;
  /**
   * Streams blocks until the recording ends, the signal aborts or a SourceError is thrown.
   * @param isTransient whether the next block may overwrite the samples of the previous one, which is faster
   */
  stream(signal: AbortSignal, isTransient?: boolean): AsyncIterable<SampleBlock>;
  /** Releases the device or file. */
  close(): Promise<void>;
}

export const csiFormats = ['nexmon', 'intel5300', 'esp32', 'atheros', 'feitcsi', 'picoscenes', 'iq', 'array'] as const;

export type CsiFormat = (typeof csiFormats)[number];

/** The channel as measured from one frame. */
export interface CsiFrame {
  /** The format that the frame was read from. */
  readonly format: CsiFormat;
  /** Device clock in microseconds. It may wrap around or stall. */
  readonly timeUs: number | undefined;
  /** MAC of the sender, 12 hex digits, if the format contains it. */
  readonly sender: string | undefined;
  /** Received signal strength in dBm, if the format contains it. */
  readonly rssiDbm: number | undefined;
  /** Noise floor in dBm, if the format contains it. */
  readonly noiseDbm: number | undefined;
  /** Signal-to-noise ratio in dB, if it is known. */
  readonly snrDb: number | undefined;
  /** Carrier frequency offset, only estimated from samples. */
  readonly cfoHz: number | undefined;
  /** Wi-Fi channel number, if the format contains it. */
  readonly channel: number | undefined;
  /** Channel bandwidth in MHz, if it is known. */
  readonly bandwidthMhz: number | undefined;
  /** Number of receiving chains. */
  readonly receivers: number;
  /** Number of transmitting chains. */
  readonly transmitters: number;
  /**
   * Position of each tone in the spectrum (0 is the carrier), in the order of `csi`. An ESP32 measures some tones up to
   * three times. Frames share this array, so never write to it or transfer it to another thread.
   */
  readonly tones: Int16Array;
  /**
   * Alternating real and imaginary parts, in device-specific units. Values are ordered by receiver, then transmitter,
   * then tone.
   */
  readonly csi: Float64Array;
  /** Format-specific fields under their native names (chip, sequence, agc, …), for display. */
  readonly details: Readonly<Record<string, number | string>>;
}

/** Defaults for formats that lack some fields and have one chain at each end. */
export const frameDefaults = {
  timeUs: undefined,
  sender: undefined,
  rssiDbm: undefined,
  noiseDbm: undefined,
  snrDb: undefined,
  cfoHz: undefined,
  channel: undefined,
  bandwidthMhz: undefined,
  receivers: 1,
  transmitters: 1,
  details: {},
} as const;

type PartialCsiFrame = Pick<CsiFrame, 'format' | 'tones' | 'csi'> & Partial<CsiFrame>;

/** Completes a frame with `frameDefaults`. Naming each field is a hundred times faster than spreading. */
export const csiFrame = (fields: PartialCsiFrame): CsiFrame => ({
  format: fields.format,
  timeUs: fields.timeUs,
  sender: fields.sender,
  rssiDbm: fields.rssiDbm,
  noiseDbm: fields.noiseDbm,
  snrDb: fields.snrDb,
  cfoHz: fields.cfoHz,
  channel: fields.channel,
  bandwidthMhz: fields.bandwidthMhz,
  receivers: fields.receivers ?? frameDefaults.receivers,
  transmitters: fields.transmitters ?? frameDefaults.transmitters,
  tones: fields.tones,
  csi: fields.csi,
  details: fields.details ?? frameDefaults.details,
});

/** Counts everything in a capture, including what could not be read. */
export interface CaptureCounts {
  bytes: number;
  frames: number;
  /** Records without CSI (other packets, payloads, header rows). */
  others: number;
  /** Damaged or truncated records, by reason. */
  damaged: Record<string, number>;
}

/** Returns the total number of unusable records. */
export const countDamaged = ({ damaged }: Readonly<CaptureCounts>): number =>
  Object.values(damaged).reduce((sum, count) => sum + count, 0);

/** A source of CSI frames, from a file, a stream or samples. */
export interface CsiSource {
  /** The format of the frames. */
  readonly format: CsiFormat;
  /** Running totals of the input that was read and skipped. */
  readonly counts: Readonly<CaptureCounts>;
  /** Assumptions made because the metadata is incomplete. Available after the first frame. */
  readonly remarks?: readonly string[];
  /** A current fault of the input as a whole, such as a wrong sample type or rate, if the source can tell. */
  readonly problem?: string | undefined;
  /** Yields frames until the input ends or the signal aborts. */
  frames(signal: AbortSignal): AsyncIterable<CsiFrame>;
  /** Explains why the latest input contains no frames, if the source can tell. */
  explainNoFrames?(): string;
  /** Releases the device or file. */
  close(): Promise<void>;
}

/** A device or recording is missing, was lost, or sends malformed data. */
export class SourceError extends IsochronError {
  constructor(code: string, message: string, details: Readonly<Record<string, string | number>> = {}) {
    super(code, 503, message, { details });
  }
}

/** The clock methods that radio sources need. */
export interface SourceClock {
  /** Monotonic time in ms. */
  elapsed(): number;
  after(delayMs: number, run: () => void): object;
  cancel(timer: object): void;
}
