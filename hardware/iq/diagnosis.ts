/** Collects evidence about a stream of samples, to name the cause if it yields no frames or poor ones. */
import { BandwidthCheck, isNarrowBand, tooLittleBandwidthMessage } from '../../protocol/radio/bandwidth.ts';
import type { SampleBlock } from '../ports.ts';
import { isCleanPilot, type Preamble } from './estimate.ts';
import { clippedFraction } from './impairments.ts';
import type { RejectReason } from './preambleDetector.ts';

/** Number of samples that are inspected at the start of each block. Inspecting all would cost too much CPU time. */
const inspectedSamples = 128;
/** Evidence is discarded after this many seconds of samples, or at most twice as many, because faults get repaired. */
const evidenceSeconds = 2;
/** For this many seconds of samples after a clean pilot, there is too little evidence of any fault. */
const cleanPilotSeconds = 0.5;
/** Discarded samples count towards that time but give no evidence, so this many seconds must have been decoded too. */
const decodedSecondsMin = 0.1;
/**
 * Rejections prove a fault if they exceed this fraction of the other preambles. Depending on the channel, many mirrored
 * preambles pass for ordinary ones, but the reverse is very rare.
 */
const rejectionRatioMin = 0.25;
/** Wi-Fi frames are 20 MHz wide. */
const wifiRateHz = 20e6;

/** Rejections that are caused by the receiver rather than by one transmitter. */
const problemByRejection = {
  'without Q': 'the samples have no Q component; record complex (I/Q) samples',
  'I and Q swapped': 'the spectrum is mirrored, because I and Q are swapped; swap them in the program that records',
} as const;

/** How often each finding has occurred. */
type Evidence = Partial<Record<RejectReason | 'blocks' | 'frames' | 'constant' | 'saturated' | 'wrong sign', number>>;

const isConstant = (iq: Float32Array): boolean => iq.every((value, index) => value === iq[index % 2]);

export class SignalDiagnosis {
  #evidence: Evidence = {};
  #olderEvidence: Evidence = {};
  #evidenceSamples = 0;
  #samplesSinceCleanPilot = Number.POSITIVE_INFINITY;
  #decodedSinceCleanPilot = Number.POSITIVE_INFINITY;
  #rateHz = 0;
  #frames = 0;
  #clippedFrames = 0;
  readonly #bandwidth = new BandwidthCheck();

  /** Ages the evidence. It is replaced only by newer evidence, so a fault stays visible while samples are discarded. */
  addDiscarded(sampleCount: number): void {
    this.#evidenceSamples += sampleCount;
    this.#samplesSinceCleanPilot += sampleCount;
  }

  addBlock({ iq, rateHz }: SampleBlock): void {
    if (this.#evidenceSamples > evidenceSeconds * rateHz) {
      this.#olderEvidence = this.#evidence;
      this.#evidence = {};
      this.#evidenceSamples = 0;
    }
    this.#rateHz = rateHz;
    this.#evidenceSamples += iq.length / 2;
    this.#samplesSinceCleanPilot += iq.length / 2;
    this.#decodedSinceCleanPilot += iq.length / 2;
    this.#add('blocks');
    if (isConstant(iq)) this.#add('constant');
    else if (iq.length >= 2 * inspectedSamples) {
      if (hasWrongSign(iq)) this.#add('wrong sign');
      else if (isSaturated(iq)) this.#add('saturated');
    }
  }

  addRejection(reason: RejectReason): void {
    this.#add(reason);
  }

  addPreamble(preamble: Preamble): void {
    const { clipped, csi, snrDb } = preamble;
    if (isCleanPilot(preamble)) {
      // The receiver works, so earlier findings say nothing about a later fault.
      this.#olderEvidence = {};
      this.#evidence = {};
      this.#samplesSinceCleanPilot = 0;
      this.#decodedSinceCleanPilot = 0;
    }
    this.#add('frames');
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
    const { problem } = this;
    // Without frames, `explainNoFrames` reports the problem.
    const remarks = problem !== undefined && this.#frames > 0 ? [problem] : [];
    if (this.#clippedFrames > 0)
      remarks.push(
        `${this.#clippedFrames} of ${this.#frames} frames are clipped, which distorts their amplitudes and SNR; reduce the gain`,
      );
    if (this.#bandwidth.hasTooLittleBandwidth)
      remarks.push(`these frames are unsuitable for keys: ${tooLittleBandwidthMessage}`);
    return remarks;
  }

  /** Describes a fault that damages the frames of every sender. Such damage can make pilots look like other frames. */
  get problem(): string | undefined {
    if (this.#hasRecentCleanPilot) return undefined;
    const blocks = this.#total('blocks');
    if (2 * this.#total('wrong sign') > blocks)
      return 'unsigned samples are being read as signed, or the reverse; check the sample type, such as cu8 or ci8';
    if (2 * (this.#total('saturated') + this.#total('wrong sign')) > blocks)
      return 'the samples are clipped even between frames; reduce the gain, and check that the sample type is right';
    const otherPreambles = this.#total('frames') + this.#total('weak');
    for (const reason of ['without Q', 'I and Q swapped'] as const)
      if (this.#total(reason) > rejectionRatioMin * otherPreambles) return problemByRejection[reason];
    return undefined;
  }

  explainNoFrames(): string {
    if (this.#hasRecentCleanPilot)
      return 'the latest samples contain pilots, so samples are late or were dropped; check the program that writes them, and the CPU load';
    const blocks = this.#total('blocks');
    if (blocks === 0) return 'no samples have arrived; check the program that writes them';
    if (this.#total('constant') === blocks) return 'all samples are equal; check the receiver and its gain';
    const { problem } = this;
    if (problem !== undefined) return problem;
    if (this.#total('weak') > this.#total('frames')) return 'all frames are too weak; move closer or increase the gain';
    const advice = 'the samples contain no preamble; check the frequency, and that the sample type and rate are right';
    return this.#rateHz < wifiRateHz
      ? `${advice}. Pilots need the rate of their transmitter, and Wi-Fi needs a bandwidth of 20 million samples per second`
      : advice;
  }

  get #hasRecentCleanPilot(): boolean {
    return (
      this.#samplesSinceCleanPilot < cleanPilotSeconds * this.#rateHz ||
      this.#decodedSinceCleanPilot < decodedSecondsMin * this.#rateHz
    );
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

/** Whether a block begins with values that all avoid zero. With the wrong signedness, silence lies near full scale. */
const hasWrongSign = (iq: Float32Array): boolean =>
  iq.subarray(0, 2 * inspectedSamples).every((value) => Math.abs(value) > 0.5 && Math.abs(value) <= 1);
