/**
 * Turns the measured amplitudes of a radio channel into key bits (Mathur et al., MobiCom 2008): 1 above mean + α·σ and
 * 0 below mean − α·σ. Each amplitude belongs to one subcarrier of one antenna pair, and a window is one measurement of
 * them all. Amplitudes between the thresholds yield no bit. A mask records which subcarriers have a bit, and only
 * subcarriers in the masks of both ends of the link are used.
 *
 * With α = 0.8, the bits of simulated links were identical in all of 3,000 windows at 20 dB, and differed by at most
 * one bit in 99% of windows at 10 dB. With only one end's mask, 17% of the bits of real capture pairs differ.
 */
import { packBits } from '../bytes.ts';
import { type ErrorDetails, IsochronError } from '../errors.ts';
import type { FeatureBits } from '../identity/featureKeys.ts';
import type { FeatureConfig } from '../messages.ts';
import { selectSubcarriers, subcarriersMin } from '../time/featureConfig.ts';
import { tooLittleBandwidthMessage } from './bandwidth.ts';

/** Each element is one bit, 0 or 1. */
export type Bits = Uint8Array;

export type AgreementErrorCode = keyof typeof agreementErrorMessages;

const agreementErrorMessages = {
  NO_WINDOW: 'there is no unused measurement window for this link and epoch; wait for the next one',
  WINDOW_UNKNOWN: 'this node has not measured the requested window, or has already derived keys from it',
  TOO_FEW_WINDOWS: 'too few windows have been measured so far; wait for more',
  TOO_FEW_FRAMES: 'the window has too few distinct frames',
  WINDOW_REPEATED: 'the window is identical to an earlier one, as in a replayed recording',
  TOO_FEW_PLACES: 'too few channel positions were measured',
  TOO_FEW_BITS: 'the two ends have too few bits in common; they may not be measuring the same channel',
  NOT_RECIPROCAL: 'the bits measured at the two ends have too many mismatches to correct',
  STATIC_CHANNEL: 'the channel hardly changes between windows, so its bits are easy to guess from earlier ones',
  TOO_LITTLE_BANDWIDTH: tooLittleBandwidthMessage,
  HELPER_FORGED: 'the message does not match the link secret and this agreement, or was modified',
  CONFIG_DIFFERS: 'the two ends of the link use different feature configurations',
} as const;

export class AgreementError extends IsochronError {
  constructor(code: AgreementErrorCode, details: ErrorDetails = {}) {
    super(code, 409, agreementErrorMessages[code], { details });
  }
}

/** The fields of a feature configuration that affect the bits. */
export type QuantiserConfig = Pick<FeatureConfig, 'subcarrierSeed' | 'subcarrierCount' | 'quantizationAlpha'>;

/** The result of quantisation, with one element per input amplitude. */
export interface Quantised {
  /** 1 for each amplitude that is far enough from the mean to yield a bit. */
  readonly mask: Bits;
  /** The extracted bits. Positions outside the mask are 0. */
  readonly bits: Bits;
}

/**
 * Selects the configured number of subcarriers from those that both ends have measured, or all of them if there are
 * fewer. Returns their indices in ascending order.
 * @throws AgreementError TOO_FEW_PLACES
 */
export const selectUsableSubcarriers = (config: QuantiserConfig, usable: Uint8Array): readonly number[] => {
  const usableIndices = Array.from(usable.keys()).filter((position) => usable[position] === 1);
  const placesMin = Math.min(config.subcarrierCount, subcarriersMin);
  if (usableIndices.length < placesMin)
    throw new AgreementError('TOO_FEW_PLACES', { places: usableIndices.length, placesMin });
  return selectSubcarriers(config, usableIndices.length).map((index) => usableIndices[index] ?? 0);
};

export const quantise = (values: ArrayLike<number>, alpha: number): Quantised => {
  const { length } = values;
  let sum = 0;
  let sumOfSquares = 0;
  for (let i = 0; i < length; i++) sum += values[i] ?? 0;
  const mean = sum / length;
  for (let i = 0; i < length; i++) sumOfSquares += ((values[i] ?? 0) - mean) ** 2;
  const guardBand = alpha * Math.sqrt(sumOfSquares / length);
  const mask = new Uint8Array(length);
  const bits = new Uint8Array(length);
  for (let i = 0; i < length; i++) {
    const deviation = (values[i] ?? 0) - mean;
    mask[i] = Math.abs(deviation) > guardBand ? 1 : 0;
    bits[i] = deviation > guardBand ? 1 : 0;
  }
  return { mask, bits };
};

/** Returns the bits at the positions where `mask` is 1. */
export const applyMask = (bits: Bits, mask: Bits): Bits => bits.filter((_, position) => mask[position] === 1);

/** A raw feature vector cannot be quantised. */
class FeatureVectorError extends IsochronError {
  constructor(message: string) {
    super('FEATURE_VECTOR_INVALID', 400, `feature vector: ${message}`);
  }
}

/**
 * Quantises a raw feature vector, which has one value per selected subcarrier. The vector may be shorter than
 * configured if the radio has too few subcarriers.
 * @throws FeatureVectorError
 */
export const quantiseVector = (
  vector: ArrayLike<number>,
  { subcarrierCount, quantizationAlpha }: Omit<QuantiserConfig, 'subcarrierSeed'>,
): FeatureBits => {
  const lengthMin = Math.min(subcarrierCount, subcarriersMin);
  if (vector.length < lengthMin || vector.length > subcarrierCount) {
    const expected = lengthMin === subcarrierCount ? lengthMin : `${lengthMin} to ${subcarrierCount}`;
    throw new FeatureVectorError(`expected ${expected} values (subcarrierCount), got ${vector.length}`);
  }
  const invalidIndex = Array.from(vector).findIndex((value) => !Number.isFinite(value));
  if (invalidIndex !== -1)
    throw new FeatureVectorError(`expected a number at index ${invalidIndex}, got ${String(vector[invalidIndex])}`);
  const { mask, bits } = quantise(vector, quantizationAlpha);
  const maskedBits = applyMask(bits, mask);
  if (maskedBits.length === 0)
    throw new FeatureVectorError(`expected values more than ${quantizationAlpha} σ from their mean, found none`);
  return featureBitsOf(maskedBits);
};

export const featureBitsOf = (bits: Bits): FeatureBits => ({ count: bits.length, packed: packBits(bits) });
