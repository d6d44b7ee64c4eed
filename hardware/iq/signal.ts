/** Basic operations on complex samples, which are stored as alternating I and Q values. */

export interface Complex {
  readonly re: number;
  readonly im: number;
}

/** The samples of one receiver, and the constant offset (DC) that it has added to each of them. */
export interface ReceivedSamples {
  readonly iq: Float32Array;
  readonly dc: Complex;
}

/**
 * Copies samples from `from` on into `output` without their DC offset, and undoes a phase shift of `radiansPerSample`
 * per sample. The offset must be removed first, because the rotation would move it onto a measured tone.
 */
export const derotate = (
  { iq, dc }: ReceivedSamples,
  from: number,
  output: Float64Array,
  samples: number,
  radiansPerSample: number,
): void => {
  const stepRe = Math.cos(radiansPerSample);
  const stepIm = -Math.sin(radiansPerSample);
  let re = 1;
  let im = 0;
  for (let n = 0; n < samples; n++) {
    const i = (iq[2 * (from + n)] ?? 0) - dc.re;
    const q = (iq[2 * (from + n) + 1] ?? 0) - dc.im;
    output[2 * n] = i * re - q * im;
    output[2 * n + 1] = i * im + q * re;
    const nextRe = re * stepRe - im * stepIm;
    im = re * stepIm + im * stepRe;
    re = nextRe;
  }
};

/** Returns the complex autocorrelation Σ conj(s[n]) · s[n + lag], and the energy Σ |s[n]|². */
export const autocorrelation = (iq: Float64Array, from: number, samples: number, lag: number) => {
  let re = 0;
  let im = 0;
  let energy = 0;
  for (let index = 2 * from; index < 2 * (from + samples); index += 2) {
    const earlyRe = iq[index] ?? 0;
    const earlyIm = iq[index + 1] ?? 0;
    const lateRe = iq[index + 2 * lag] ?? 0;
    const lateIm = iq[index + 2 * lag + 1] ?? 0;
    re += earlyRe * lateRe + earlyIm * lateIm;
    im += earlyRe * lateIm - earlyIm * lateRe;
    energy += earlyRe * earlyRe + earlyIm * earlyIm;
  }
  return { re, im, energy };
};
