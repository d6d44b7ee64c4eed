/**
 * Recognises a radio link with too little bandwidth to derive keys from. Key bits come from the differences between the
 * amplitudes of tones (subcarriers). If the band is too narrow to resolve the room's echoes, all tones fade together,
 * and only noise and the radios' own filters distinguish them.
 */

/** At this bandwidth, one sample lasts about as long as the echoes of a room (50 ns), so bandwidth is not the limit. */
const roomBandwidthMhz = 20;
/**
 * Below this variance of its normalised amplitudes, a frame is flat. With a delay spread of 50 ns, the median is about
 * 0.01 at 2 MHz and above 0.1 at 20 MHz.
 */
const flatVarianceMax = 0.03;
/** The verdict follows roughly this many of the latest frames. */
const memoryFrames = 1_000;

export const tooLittleBandwidthMessage =
  'the channel is almost flat, because the bandwidth is too small to resolve its echoes; raise the sample rate, indoors to about 20 million samples per second';

/** Whether a radio's band is narrow enough that it may be the reason for a flat channel. */
export const isNarrowBand = (bandwidthMhz: number | undefined): boolean =>
  bandwidthMhz !== undefined && bandwidthMhz < roomBandwidthMhz;

/** Returns the variance of amplitudes relative to their mean square. Zeros are unmeasured tones, and are skipped. */
const relativeVariance = (amplitudes: Float64Array): number => {
  let count = 0;
  let sum = 0;
  let sumOfSquares = 0;
  for (const amplitude of amplitudes) {
    if (amplitude === 0) continue;
    count++;
    sum += amplitude;
    sumOfSquares += amplitude * amplitude;
  }
  return count === 0 ? 0 : 1 - (sum * sum) / (count * sumOfSquares);
};

interface MeasuredAmplitudes {
  /** The amplitudes of each frame. */
  readonly frames: readonly Float64Array[];
  readonly snrDb: number | undefined;
  readonly bandwidthMhz?: number | undefined;
}

/** Tracks whether most frames of a link are flat. A mean would be dominated by the rare deep fades. */
export class BandwidthCheck {
  #frames = 0;
  #flatFraction = 0;

  add({ bandwidthMhz, frames, snrDb = Number.POSITIVE_INFINITY }: MeasuredAmplitudes): void {
    // Half of the noise power changes the amplitudes, and the other half the phases.
    const noiseVariance = 10 ** (-snrDb / 10) / 2;
    for (const amplitudes of frames) {
      const isFlat = isNarrowBand(bandwidthMhz) && relativeVariance(amplitudes) - noiseVariance < flatVarianceMax;
      this.#frames = Math.min(this.#frames + 1, memoryFrames);
      this.#flatFraction += (Number(isFlat) - this.#flatFraction) / this.#frames;
    }
  }

  get hasTooLittleBandwidth(): boolean {
    return this.#flatFraction > 0.5;
  }
}
