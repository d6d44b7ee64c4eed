/** Renders the text summary of `capture`: a table of senders, the damaged records and the estimated entropy. */
import type { CaptureCounts } from '../../hardware/ports.ts';
import { countDamaged } from '../../hardware/ports.ts';
import { entropyBitsMin } from '../../protocol/radio/entropy.ts';
import type { Paint } from '../output.ts';
import { type TableColumn, tableLines } from '../render/table.ts';
import { formatCount, plain } from '../render/text.ts';
import type { FrameTally, SenderStats } from './tally.ts';
import { plotLines } from './textPlot.ts';

export interface CaptureStats {
  readonly source: string;
  readonly format: string;
  readonly counts: Readonly<CaptureCounts>;
  readonly tally: FrameTally;
  readonly elapsedMs: number;
  /**
   * Whether the source is a file. Files are read at full speed, so `elapsedMs` is then not the duration of the capture.
   */
  readonly isFile: boolean;
}

/** Returns the entropy of a capture, measured for the sender with the most frames. */
export const captureEntropyBits = ({ busiestSender }: FrameTally): number | null =>
  busiestSender?.dominantShape?.history.entropyBits ?? null;

/** The maximum number of table rows. Senders with the most frames come first. */
const senderRowsMax = 10;

const formatDecimal = (value: number | null): string => (value === null ? '-' : value.toFixed(1));

const columns = (formatRate: (frames: number) => string): readonly TableColumn<SenderStats>[] => [
  { title: 'SENDER', text: ({ name }) => plain(name) },
  { title: 'FRAMES', text: ({ frames }) => String(frames), align: 'right' },
  { title: 'FRAMES/S', text: ({ frames }) => formatRate(frames), align: 'right' },
  { title: 'SNR DB', text: ({ snr }) => formatDecimal(snr.value), align: 'right' },
  { title: 'RSSI DBM', text: ({ rssi }) => formatDecimal(rssi.value), align: 'right', dropPriority: 2 },
  { title: 'ANTENNAS', text: ({ last }) => `${last.receivers}×${last.transmitters}`, align: 'right', dropPriority: 3 },
  { title: 'TONES', text: ({ last }) => String(last.tones.length), align: 'right', dropPriority: 1 },
  {
    title: 'ENTROPY BITS',
    text: ({ dominantShape }) => formatDecimal(dominantShape?.history.entropyBits ?? null),
    align: 'right',
  },
];

/** Formats damage counts such as `3 damaged: 2 × truncated, 1 × no packet`. */
const formatDamagedFrameCounts = ({ counts }: CaptureStats): string => {
  const reasons = Object.entries(counts.damaged).map(([reason, occurrences]) => `${occurrences} × ${plain(reason)}`);
  return reasons.length === 0 ? 'none damaged' : `${countDamaged(counts)} damaged: ${reasons.join(', ')}`;
};

/** Captures longer than this are timed with the wall clock, because most device clocks wrap after 2³² µs. */
const deviceClockSpanMsMax = 2 ** 31 / 1_000;

/**
 * Returns the duration from frame timestamps, falling back to the wall clock. It is undefined for a file without
 * timestamps.
 */
export const durationSeconds = (
  { tally, elapsedMs, isFile }: CaptureStats,
  firstFrameUs: number | undefined,
): number | undefined => {
  const lastFrameUs = tally.busiestSender?.last.timeUs;
  const frameSeconds = firstFrameUs === undefined || lastFrameUs === undefined ? 0 : (lastFrameUs - firstFrameUs) / 1e6;
  if (frameSeconds > 0 && elapsedMs < deviceClockSpanMsMax) return frameSeconds;
  return isFile || elapsedMs === 0 ? undefined : elapsedMs / 1_000;
};

export interface CaptureTableOptions {
  readonly paint: Paint;
  /** The terminal width, or undefined without a terminal. */
  readonly width: number | undefined;
  readonly seconds: number | undefined;
}

const staticChannelNote = ': the channel changes too little to derive keys (see docs/hardware.md)';

export const captureSummaryLines = (
  stats: CaptureStats,
  { paint, width, seconds }: CaptureTableOptions,
): readonly string[] => {
  const { source, format, counts, tally } = stats;
  const senders = [...tally.senders.values()].sort((a, b) => b.frames - a.frames);
  const formatRate = (frames: number): string => (seconds === undefined ? '-' : (frames / seconds).toFixed(1));
  const rate = seconds === undefined || tally.frames === 0 ? '' : `, ${formatRate(tally.frames)} per second`;
  const heading = `${paint('bold', plain(source))}  ${format}  ${formatCount(tally.frames, 'frame')}${rate}`;
  const hasDamagedFrames = countDamaged(counts) > 0;
  const damagedFramesLine = `${paint(hasDamagedFrames ? 'yellow' : 'green', formatDamagedFrameCounts(stats))}; ${formatCount(counts.others, 'other record')}`;
  if (tally.frames === 0) return [heading, damagedFramesLine];
  const entropy = captureEntropyBits(tally);
  return [
    heading,
    ...tableLines(columns(formatRate), senders.slice(0, senderRowsMax), { paint, width }),
    ...(senders.length > senderRowsMax ? [`${senders.length - senderRowsMax} more senders`] : []),
    damagedFramesLine,
    entropy === null
      ? 'entropy: not enough frames yet'
      : `entropy: ${entropy.toFixed(1)} bits per window for the most frequent sender${entropy < entropyBitsMin ? staticChannelNote : ''}`,
  ];
};

/** Plots the last window of the sender with the most frames. */
export const plotBusiestSender = ({ tally }: CaptureStats, width: number): readonly string[] => {
  const dominantShape = tally.busiestSender?.dominantShape;
  const window = dominantShape?.history.newest;
  return dominantShape === undefined || window === undefined
    ? ['not enough frames to plot yet']
    : plotLines(dominantShape.last, window, width);
};
