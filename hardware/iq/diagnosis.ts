/** Collects evidence about a stream of samples, to name the cause if it yields no frames or poor ones. */
import { BandwidthCheck, isNarrowBand, tooLittleBandwidthMessage } from '../../protocol/radio/bandwidth.ts';
import type { SampleBlock } from '../ports.ts';
import type { Preamble } from './estimate.ts';
import { clippedFraction } from './impairments.ts';
import type { RejectReason } from './preambleDetector.ts';

/** Number of samples that are inspected at the start of each block. Inspecting all would cost too much CPU time. */
const inspectedSamples = 128;
/** Evidence is discarded after this many seconds of samples, or at most twice as many, because faults get repaired. */
const evidenceSeconds = 2;
/** Wi-Fi frames are 20 MHz wide. */
const wifiRateHz = 20e6;

const explanationByRejection: Partial<Record<RejectReason, string>> = {
  'without Q': 'the samples have no Q component; record complex (I/Q) samples',
  'I and Q swapped': 'the spectrum is mirrored, because I and Q are swapped; swap them in the program that records',
  weak: 'all frames are too weak; move closer or increase the gain',
};

/** How often each finding has occurred. */
type Evidence = Partial<Record<RejectReason | 'blocks' | 'constant' | 'saturated', number>>;

const isConstant = (iq: Float32Array): boolean => iq.every((value, index) => value === iq[index % 2]);

export class SignalDiagnosis {
  #evidence: Evidence = {};
  #olderEvidence: Evidence = {};
  #evidenceSamples = 0;
  #rateHz = 0;
  #frames = 0;
  #clippedFrames = 0;
  readonly #bandwidth = new BandwidthCheck();

  addBlock({ iq, rateHz }: SampleBlock): void {
    if (this.#evidenceSamples > evidenceSeconds * rateHz) {
      this.#olderEvidence = this.#evidence;
      this.#evidence = {};
      this.#evidenceSamples = 0;
    }
    this.#rateHz = rateHz;
    this.#evidenceSamples += iq.length / 2;
    this.#add('blocks');
    if (isConstant(iq)) this.#add('constant');
    else if (iq.length >= 2 * inspectedSamples && isSaturated(iq)) this.#add('saturated');
  }

  addRejection(reason: RejectReason): void {
    this.#add(reason);
  }

  addPreamble({ clipped, csi, snrDb }: Preamble): void {
    this.#frames++;
    if (clipped > 0) this.#clippedFrames++;
    const bandwidthMhz = this.#rateHz / 1e6;
    if (!isNarrowBand(bandwidthMhz)) return;
    const amplitudes = new Float64Array(csi.length / 2);
    for (let i = 0; i < amplitudes.length; i++)
      amplitudes[i] = Math.sqrt((csi[2 * i] as number) ** 2 + (csi[2 * i + 1] as number) ** 2);
    this.#bandwidth.add({ frames: [amplitudes], snrDb, bandwidthMhz });
  }

  /** Returns warnings about the frames so far. */
  remarks(): readonly string[] {
    const remarks: string[] = [];
    if (this.#clippedFrames > 0)
      remarks.push(
        `${this.#clippedFrames} of ${this.#frames} frames are clipped, which distorts their amplitudes and SNR; reduce the gain`,
      );
    if (this.#bandwidth.hasTooLittleBandwidth)
      remarks.push(`these frames are unsuitable for keys: ${tooLittleBandwidthMessage}`);
    return remarks;
  }

  explainNoFrames(): string {
    const blocks = this.#total('blocks');
    if (blocks === 0) return 'no samples have arrived; check the program that writes them';
    if (this.#total('constant') === blocks) return 'all samples are equal; check the receiver and its gain';
    if (2 * this.#total('saturated') > blocks)
      return 'the samples are clipped even between frames; reduce the gain, and check that the sample type is right';
    const [rejection] = (Object.keys(explanationByRejection) as RejectReason[])
      .filter((reason) => this.#total(reason) > 0)
      .sort((a, b) => this.#total(b) - this.#total(a));
    const explanation = rejection === undefined ? undefined : explanationByRejection[rejection];
    if (explanation !== undefined) return explanation;
    const advice = 'the samples contain no preamble; check the frequency, and that the sample type and rate are right';
    return this.#rateHz < wifiRateHz
      ? `${advice}. Pilots need the rate of their transmitter, and Wi-Fi needs a bandwidth of 20 million samples per second`
      : advice;
  }

  #add(finding: keyof Evidence): void {
    this.#evidence[finding] = (this.#evidence[finding] ?? 0) + 1;
  }

  #total(finding: keyof Evidence): number {
    return (this.#evidence[finding] ?? 0) + (this.#olderEvidence[finding] ?? 0);
  }
}

/** Whether a block begins with values at full scale. A lower limit could be mere noise on a large DC offset. */
const isSaturated = (iq: Float32Array): boolean =>
  clippedFraction(iq, 0, inspectedSamples) > 0 &&
  iq.subarray(0, 2 * inspectedSamples).some((value) => Math.abs(value) > 0.9);
