/** Converts IQ samples into channel state information (CSI), with one frame for each 802.11 legacy preamble. */

import { toHex } from '../../protocol/bytes.ts';
import { iqCsiOptions } from '../../protocol/libraryOptions.ts';
import { refuseUnknownOptions } from '../../protocol/optionNames.ts';
import { hostTimestampField, wifiChannelNumber } from '../csi/records.ts';
import {
  type CaptureCounts,
  type CsiFrame,
  type CsiSource,
  frameDefaults,
  type SampleBlock,
  type SampleSource,
  type SourceClock,
} from '../ports.ts';
import { SignalDiagnosis } from './diagnosis.ts';
import { isCleanPilot, type Preamble } from './estimate.ts';
import { PipedSource } from './pipedSource.ts';
import { usedTones } from './preamble.ts';
import { PreambleDetector, type RejectReason } from './preambleDetector.ts';
import { RateCheck } from './rateCheck.ts';
import type { GatedSource, SampleGate, SampleSpan } from './sampleGate.ts';

export interface IqCsiOptions {
  /**
   * Training pattern of the pilot plan. If it is set, `details.pattern` reports how well each frame matches it, from 0
   * to 1, and `details.signature` holds the received signature of the sender in hex, if the pilot has one.
   */
  readonly trainingPattern?: Uint8Array;
  /** Minimum correlation, 0…1. Preambles below it are counted as `distorted` and yield no frame. Default: 0. */
  readonly correlationMin?: number;
}

/**
 * Estimates the channel from every legacy frame in the samples. The first call to `frames` opens the source, and
 * `close` closes it.
 *
 * `counts.bytes` counts 8 bytes per sample, and `counts.others` counts periodic signals that are not preambles.
 * `counts.damaged` counts each `gap`, and preambles that were `weak`, `distorted`, `cut` (by a gap or the end of the
 * stream), `without Q` or had `I and Q swapped`. A frame that the receiver has clipped has `details.clipped`, the
 * fraction of its values at the limit.
 */
export const iqCsi = (source: SampleSource, options: IqCsiOptions = {}): CsiSource => {
  refuseUnknownOptions('iqCsi', options, iqCsiOptions);
  return new IqCsiSource(source, options);
};

export class IqCsiSource implements CsiSource {
  readonly format = 'iq';
  readonly counts: CaptureCounts = { bytes: 0, frames: 0, others: 0, damaged: {} };
  readonly #source: GatedSource;
  readonly #detector: PreambleDetector;
  readonly #correlationMin: number;
  readonly #diagnosis = new SignalDiagnosis();
  readonly #rateCheck: RateCheck | undefined;
  readonly #gate: SampleGate | undefined;
  /** The latest block, whether it was decoded or discarded. */
  #latestSpan: SampleSpan | undefined;
  /** The latest block, if it was decoded. */
  #decodedBlock: SampleBlock | undefined;

  /**
   * @param liveClock set for a source that should deliver its samples in real time
   * @param gate selects the blocks that are decoded. The others are only counted.
   */
  constructor(source: GatedSource, options: IqCsiOptions, liveClock?: SourceClock, gate?: SampleGate) {
    const { trainingPattern = new Uint8Array(), correlationMin = 0 } = options;
    this.#rateCheck = liveClock && new RateCheck(liveClock);
    this.#source = source;
    this.#gate = gate;
    this.#correlationMin = correlationMin;
    this.#detector = new PreambleDetector(trainingPattern, (reason) => this.#countRejection(reason));
  }

  get remarks(): readonly string[] {
    const rateProblem = this.#rateCheck?.problem;
    const rateRemarks = rateProblem === undefined ? [] : [`if this source is live, its rate is wrong: ${rateProblem}`];
    return [...(this.#source.remarks ?? []), ...rateRemarks, ...this.#diagnosis.remarks()];
  }

  get problem(): string | undefined {
    return this.#diagnosis.problem ?? this.#rateCheck?.problem;
  }

  explainNoFrames(): string {
    return this.#diagnosis.explainNoFrames();
  }

  async *frames(signal: AbortSignal): AsyncGenerator<CsiFrame, void> {
    await this.#source.open(signal);
    this.#latestSpan = undefined;
    this.#decodedBlock = undefined;
    for await (const block of this.#source.stream(signal, true, this.#gate && ((span) => this.#admit(span)))) {
      const span = { ...block, sampleCount: block.iq.length / 2 };
      if (this.#followsGap(span)) yield* this.#finishDecoding();
      if (this.#decodedBlock === undefined) this.#detector.restart(block.firstSample);
      this.#countSpan(span);
      this.#diagnosis.addBlock(block);
      this.#decodedBlock = block;
      yield* this.#toFrames(this.#detector.push(block.iq), block);
    }
    yield* this.#finishDecoding();
  }

  async close(): Promise<void> {
    await this.#source.close();
  }

  /** Consults the gate, and counts a block that it discards. */
  #admit(span: SampleSpan): boolean {
    if (this.#gate?.(span) !== false) return true;
    // The detector is not finished here, because it would count a pilot that the gate has cut as damaged.
    this.#decodedBlock = undefined;
    this.#countSpan(span);
    this.#diagnosis.addDiscarded(span.sampleCount);
    return false;
  }

  #followsGap(span: SampleSpan): boolean {
    return this.#latestSpan !== undefined && !isContiguous(span, this.#latestSpan);
  }

  #countSpan(span: SampleSpan): void {
    if (this.#followsGap(span)) this.#countDamage('gap');
    this.#latestSpan = span;
    this.counts.bytes += bytesPerSample * span.sampleCount;
    this.#rateCheck?.addBlock(span);
  }

  /** Yields the frames at the end of the contiguous samples. */
  *#finishDecoding(): Generator<CsiFrame, void> {
    if (this.#decodedBlock !== undefined) yield* this.#toFrames(this.#detector.finish(), this.#decodedBlock);
    this.#decodedBlock = undefined;
  }

  *#toFrames(preambles: Iterable<Preamble>, block: SampleBlock): Generator<CsiFrame, void> {
    for (const preamble of preambles) {
      if (preamble.correlation < this.#correlationMin) {
        this.#countDamage('distorted');
        continue;
      }
      if (this.#source instanceof PipedSource && isCleanPilot(preamble)) this.#source.confirmAlignment();
      this.counts.frames += 1;
      this.#diagnosis.addPreamble(preamble);
      yield toFrame(preamble, block);
    }
  }

  #countRejection(reason: RejectReason): void {
    this.#diagnosis.addRejection(reason);
    if (reason === 'carrier' || reason === 'other') this.counts.others += 1;
    else this.#countDamage(reason);
  }

  #countDamage(reason: string): void {
    this.counts.damaged[reason] = (this.counts.damaged[reason] ?? 0) + 1;
  }
}

const isContiguous = (span: SampleSpan, previousSpan: SampleSpan): boolean =>
  span.droppedBefore === 0 &&
  span.firstSample === previousSpan.firstSample + previousSpan.sampleCount &&
  span.rateHz === previousSpan.rateHz &&
  span.centerHz === previousSpan.centerHz;

/** Minimum pattern match for the cluster's own pilots. Other frames average 0.12 and reach 0.5 once in a million. */
const patternMatchMin = 0.5;

/** Whether a frame is a pilot with the training pattern of its source, whichever node has sent it. */
export const isOwnPilot = ({ details }: CsiFrame): boolean => Number(details.pattern ?? 0) >= patternMatchMin;

const bytesPerSample = 2 * Float32Array.BYTES_PER_ELEMENT;
const usPerSecond = 1e6;

const powerToDb = (power: number): number => 10 * Math.log10(power);
const roundTo = (value: number, digits: number): number => Number(value.toFixed(digits));

const toFrame = (
  { startSample, rotation, csi, snrDb, power, correlation, pattern, signature, clipped }: Preamble,
  { rateHz, centerHz, firstSample, unixUs }: SampleBlock,
): CsiFrame => ({
  ...frameDefaults,
  format: 'iq',
  timeUs: (startSample * usPerSecond) / rateHz,
  snrDb,
  cfoHz: (rotation * rateHz) / (2 * Math.PI),
  channel: wifiChannelNumber(centerHz / 1e6),
  bandwidthMhz: rateHz / 1e6,
  tones: usedTones,
  csi,
  details: {
    sample: startSample,
    centerHz,
    powerDbfs: roundTo(powerToDb(power), 1),
    correlation: roundTo(correlation, 3),
    ...(pattern === undefined ? {} : { pattern: roundTo(pattern, 3) }),
    ...(signature !== undefined && (pattern ?? 0) >= patternMatchMin ? { signature: toHex(signature) } : {}),
    ...(clipped === 0 ? {} : { clipped: roundTo(clipped, 2) }),
    ...(unixUs === undefined ? {} : hostTimestampField(unixUs + ((startSample - firstSample) * usPerSecond) / rateHz)),
  },
});
