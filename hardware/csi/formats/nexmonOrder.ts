/**
 * Detects whether a Nexmon capture stores the real or the imaginary part first. Firmware from before June 2020 writes
 * the imaginary part first, but some later firmware with the same header writes the real part first (nexmonster:
 * pi-4.19.97, release-pi-buster-5.4.51).
 *
 * The phase slope distinguishes them. A receiver often starts a few samples before a packet and almost never after it,
 * so the phase falls across the tones. If the parts are swapped, it rises. The first frames are therefore buffered
 * until one order leads by five packets.
 */
import type { CsiFrame } from '../../ports.ts';
import { isAlwaysUsedTone } from '../tones.ts';

/**
 * Minimum timing offset, in samples at 20 Msps, at which a packet is used to detect the real/imaginary order. Multipath
 * alone can cause an apparent offset of two samples.
 */
const timingOffsetMin = 2.5;
/**
 * Each packet votes for real-first or imaginary-first, and an order is chosen once it leads by this many votes. In 28
 * public captures, the wrong order never led by two.
 */
const voteMarginMin = 5;
const finalVoteMarginMin = 3;
/** Maximum number of frames buffered until the order is known, a few seconds of a live capture. */
const bufferedFramesMax = 1_024;

/** Number of subcarriers in a 20 MHz channel. */
const subbandTones = 64;

/**
 * Returns how many samples early the receiver started, from the phase slope across tones. The result is negative if the
 * phase rises.
 */
const estimateTimingOffset = ({ csi, tones }: CsiFrame): number => {
  const isWide = tones.length > subbandTones;
  let real = 0;
  let imaginary = 0;
  for (let i = 1; i < tones.length; i++) {
    const tone = tones[i] ?? 0;
    if (!isAlwaysUsedTone(tone, isWide) || !isAlwaysUsedTone(tone - 1, isWide)) continue;
    const [previousRe = 0, previousIm = 0, re = 0, im = 0] = csi.subarray(2 * i - 2, 2 * i + 2);
    real += previousRe * re + previousIm * im;
    imaginary += previousRe * im - previousIm * re;
  }
  return (-Math.atan2(imaginary, real) * subbandTones) / (2 * Math.PI);
};

const swapRealAndImaginary = ({ csi }: CsiFrame): void => {
  for (let i = 0; i < csi.length; i += 2) {
    const real = csi[i] ?? 0;
    csi[i] = csi[i + 1] ?? 0;
    csi[i + 1] = real;
  }
};

/**
 * Whether the order is ambiguous for this frame. That requires the old header, which has no RSSI, and one of the two
 * chips that have been seen with both orders.
 */
const hasAmbiguousOrder = ({ details, rssiDbm, channel }: CsiFrame): boolean =>
  rssiDbm === undefined && channel !== undefined && (details.chip === '43455c0' || details.chip === '4339');

/** The order of the real and imaginary parts. `assumed` means that detection failed, so imaginary-first is used. */
type IqOrder = 'unknown' | 'assumed' | 'imaginaryFirst' | 'realFirst';

export class IqOrderDetector {
  #bufferedFrames: CsiFrame[] = [];
  /** The number of packets that suggest imaginary-first order, minus the number that suggest real-first order. */
  #voteMargin = 0;
  #order: IqOrder = 'unknown';

  /**
   * Returns the frames whose order is known.
   * @param isFinal whether these are the last frames of the capture
   */
  releaseFrames(frames: readonly CsiFrame[], isFinal: boolean): readonly CsiFrame[] {
    if (this.#order === 'unknown') return this.#detectOrder(frames, isFinal);
    if (this.#order === 'realFirst')
      for (const frame of frames) if (hasAmbiguousOrder(frame)) swapRealAndImaginary(frame);
    return frames;
  }

  #detectOrder(frames: readonly CsiFrame[], isFinal: boolean): readonly CsiFrame[] {
    if (this.#bufferedFrames.length === 0 && !frames.some(hasAmbiguousOrder)) return frames;
    for (const frame of frames) {
      const timingOffset =
        hasAmbiguousOrder(frame) && Math.abs(this.#voteMargin) < voteMarginMin ? estimateTimingOffset(frame) : 0;
      if (Math.abs(timingOffset) >= timingOffsetMin) this.#voteMargin += Math.sign(timingOffset);
    }
    const bufferedFrames = [...this.#bufferedFrames, ...frames];
    this.#bufferedFrames = [];
    if (Math.abs(this.#voteMargin) >= (isFinal ? finalVoteMarginMin : voteMarginMin))
      this.#order = this.#voteMargin > 0 ? 'imaginaryFirst' : 'realFirst';
    else if (isFinal || bufferedFrames.length >= bufferedFramesMax) this.#order = 'assumed';
    else this.#bufferedFrames = bufferedFrames;
    return this.#order === 'unknown' ? [] : this.releaseFrames(bufferedFrames, isFinal);
  }

  /** Returns a warning if the order had to be assumed. It is called with the first returned frame. */
  warningFor(frame: CsiFrame): string | undefined {
    return this.#order === 'assumed' && hasAmbiguousOrder(frame)
      ? 'phases may be inverted: this firmware can write either the real or the imaginary part first, and the order cannot be determined from these packets'
      : undefined;
  }
}
