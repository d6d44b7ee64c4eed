/**
 * Creates and verifies feature configurations. The leader broadcasts such a configuration to tell all nodes how to
 * measure the radio channel: on which subcarriers, and when to send pilots (known reference signals).
 *
 * The configuration version is derived from the epoch. With a counter instead, leaders on different sides of a network
 * partition would diverge, and a malicious leader could stop all rotation by sending the maximum version.
 *
 * Trade-off: version numbers can have gaps. The two sides of a network partition can have different configurations with
 * the same version, and the leader's configuration wins when they reconnect. A node whose `configRotationEpochs` is
 * higher than the leader's rejects the leader's configurations.
 */
import { fromHex, toHex, u32Bytes, utf8 } from '../bytes.ts';
import { equalBytes, sha256 } from '../crypto.ts';
import { IsochronError } from '../errors.ts';
import type { FeatureConfig, PilotPlan } from '../messages.ts';
import type { Parameters } from '../parameters.ts';
import { encodeDigestInput } from '../wire.ts';
import type { FeatureConfigReply } from './verbs.ts';

/** Maximum number of subcarriers. It exceeds that of any supported radio and bounds the memory for a selection. */
export const subcarriersMax = 65_536;
/**
 * Minimum number of subcarriers needed to describe a channel. Even an Intel 5300 Wi-Fi card with one antenna has 30.
 */
export const subcarriersMin = 24;
/**
 * Maximum number of pilot transmissions per epoch, so that a received pilot plan cannot exhaust memory. The `field`
 * preset has 6,000.
 */
export const pilotTimesMax = 1_000_000;

/** A feature configuration is invalid. `details.field` identifies the invalid value. */
export class FeatureConfigError extends IsochronError {
  constructor(field: string, message: string) {
    super('FEATURE_CONFIG_INVALID', 400, `${field}: ${message}`, { details: { field } });
  }
}

/**
 * Returns the configuration version for an epoch. It increases every `configRotationEpochs` and depends only on the
 * epoch, so all leaders use the same numbers.
 */
export const configVersionAt = (epoch: number, { configRotationEpochs }: Pick<Parameters, 'configRotationEpochs'>) =>
  1 + Math.floor(epoch / configRotationEpochs);

/** A configuration with raw bytes, or in the form of an RPC reply, where bytes are hex. */
export type AnyFeatureConfig = FeatureConfig | FeatureConfigReply;

/**
 * Converts a configuration in either form to the form with raw bytes.
 * @throws BytesTextError naming the malformed field
 */
export const featureConfigOf = (config: AnyFeatureConfig): FeatureConfig =>
  typeof config.configId === 'string' ? featureConfigFromJson(config as FeatureConfigReply) : (config as FeatureConfig);

/**
 * Computes the SHA-256 of the encoded configuration, excluding the digest field.
 * @throws BytesTextError, WireError
 */
export const featureConfigDigest = (config: Omit<FeatureConfig, 'digest'> | FeatureConfigReply): Uint8Array =>
  sha256(encodeDigestInput(featureConfigOf(config as AnyFeatureConfig)));

/**
 * Checks that a configuration's digest matches its values.
 * @throws WireError if a value does not fit in its wire field; BytesTextError
 */
export const isFeatureConfigIntact = (config: AnyFeatureConfig): boolean => {
  const { digest, ...digestedFields } = featureConfigOf(config);
  return digest.length === 32 && equalBytes(digest, featureConfigDigest(digestedFields));
};

/** Values of a configuration that do not come from the cluster's parameters. */
export interface FeatureConfigInputs {
  readonly version: number;
  /** The 16-byte configuration ID. */
  readonly configId: Uint8Array;
  /** The 8-byte seed for selecting subcarriers. */
  readonly seed: Uint8Array;
  /** The training pattern, up to 512 bytes long. */
  readonly trainingPattern: Uint8Array;
}

/**
 * Creates a configuration with its digest.
 * @throws WireError if a value does not fit into its field on the wire.
 */
export const makeFeatureConfig = (
  parameters: Pick<
    Parameters,
    'pilotPlan' | 'measurementWindowMs' | 'sampleCount' | 'subcarrierCount' | 'quantizationAlpha'
  >,
  inputs: FeatureConfigInputs,
): FeatureConfig => {
  const config = {
    version: inputs.version,
    configId: inputs.configId,
    pilotPlan: { ...parameters.pilotPlan, trainingPattern: inputs.trainingPattern },
    measurementWindowMs: parameters.measurementWindowMs,
    sampleCount: parameters.sampleCount,
    subcarrierSeed: inputs.seed,
    subcarrierCount: parameters.subcarrierCount,
    quantizationAlpha: parameters.quantizationAlpha,
  };
  return { ...config, digest: featureConfigDigest(config) };
};

/** Yields big-endian u32 words from SHA-256(seed | "subcarriers" | counter), with counter = 0, 1, … */
function* pseudorandomWords(seed: Uint8Array): Generator<number, never> {
  const label = utf8('subcarriers');
  for (let counter = 0; ; counter++) {
    const digest = sha256(seed, label, u32Bytes(counter));
    const view = new DataView(digest.buffer, digest.byteOffset, digest.length);
    for (let offset = 0; offset < 32; offset += 4) yield view.getUint32(offset);
  }
}

/** Draws a uniform random number below `k`, using rejection sampling to avoid modulo bias. */
const randomBelow = (words: Generator<number, never>, k: number): number => {
  const bound = Math.floor(0x1_0000_0000 / k) * k;
  for (;;) {
    const word = words.next().value;
    if (word < bound) return word % k;
  }
};

/**
 * Selects a configuration's subcarriers out of `total`, in ascending order, with a seeded partial Fisher–Yates shuffle.
 * If the radio has fewer than the configuration requires, all are used.
 * @throws FeatureConfigError if `total` is below both `subcarriersMin` and the configured count; BytesTextError
 */
export const selectSubcarriers = (
  config: Pick<AnyFeatureConfig, 'subcarrierSeed' | 'subcarrierCount'>,
  total: number,
): number[] => {
  const { subcarrierCount: requestedCount, subcarrierSeed } = config;
  const seed = typeof subcarrierSeed === 'string' ? fromHex(subcarrierSeed, 8, 'subcarrierSeed') : subcarrierSeed;
  if (!ArrayBuffer.isView(seed)) throw new FeatureConfigError('subcarrierSeed', 'expected 8 bytes, or hex');
  if (!(Number.isInteger(total) && total >= 0 && total <= subcarriersMax)) {
    throw new FeatureConfigError('total', `${total} is not an integer in 0…${subcarriersMax}`);
  }
  const totalMin = Math.min(requestedCount, subcarriersMin);
  if (!(total >= totalMin))
    throw new FeatureConfigError('total', `${total} subcarriers, expected ${totalMin} or more for this configuration`);
  const count = Math.min(requestedCount, total);
  const words = pseudorandomWords(seed);
  const remaining = Uint32Array.from({ length: total }, (_, index) => index);
  const subcarriers: number[] = [];
  for (let k = total; k > total - count; k--) {
    const j = randomBelow(words, k);
    subcarriers.push(remaining[j] ?? 0);
    remaining[j] = remaining[k - 1] ?? 0;
  }
  return subcarriers.sort((a, b) => a - b);
};

/**
 * Returns the times of all pilots in an epoch, in ascending whole milliseconds on the clock of `epochStartMs`. It uses
 * only integers because fractions lose precision at the magnitude of Unix times.
 * @throws FeatureConfigError for a zero-length frame, a non-integer start or more than `pilotTimesMax` pilots
 */
export const pilotTimes = (
  plan: Omit<PilotPlan, 'trainingPattern'>,
  epochStartMs: number,
  deltaTMs: number,
): number[] => {
  const { frameDurationMs, slotsPerFrame, pilotSlots } = plan;
  requireInteger('frameDurationMs', frameDurationMs, 1);
  requireInteger('epochStartMs', epochStartMs, 0);
  requireInteger('deltaTMs', deltaTMs, 0);
  const frames = Math.ceil(deltaTMs / frameDurationMs);
  if (frames * pilotSlots.length > pilotTimesMax) {
    throw new FeatureConfigError(
      'deltaTMs',
      `${frames * pilotSlots.length} pilots per epoch, more than ${pilotTimesMax}`,
    );
  }
  const offsets = pilotSlots.map((slot) => Math.floor((slot * frameDurationMs) / slotsPerFrame));
  const times: number[] = [];
  for (let frame = 0; frame < deltaTMs; frame += frameDurationMs) {
    for (const offset of offsets) {
      if (frame + offset < deltaTMs) times.push(epochStartMs + frame + offset);
    }
  }
  return times;
};

const requireInteger = (field: string, value: number, min: number): void => {
  if (!(Number.isSafeInteger(value) && value >= min))
    throw new FeatureConfigError(field, `${value} is not an integer of at least ${min}`);
};

/** Converts a configuration to the reply format of `config.get`. */
export const featureConfigToJson = ({ pilotPlan, ...config }: FeatureConfig): FeatureConfigReply => ({
  ...config,
  configId: toHex(config.configId),
  pilotPlan: {
    ...pilotPlan,
    pilotSlots: [...pilotPlan.pilotSlots],
    trainingPattern: toHex(pilotPlan.trainingPattern),
  },
  subcarrierSeed: toHex(config.subcarrierSeed),
  digest: toHex(config.digest),
});

/**
 * Parses a `config.get` reply. Use `isFeatureConfigIntact` to check its digest.
 * @throws BytesTextError naming the malformed field
 */
export const featureConfigFromJson = ({ pilotPlan, ...json }: FeatureConfigReply): FeatureConfig => ({
  ...json,
  configId: fromHex(json.configId, 16, 'configId'),
  pilotPlan: {
    ...pilotPlan,
    trainingPattern: fromHex(pilotPlan.trainingPattern, undefined, 'pilotPlan.trainingPattern'),
  },
  subcarrierSeed: fromHex(json.subcarrierSeed, 8, 'subcarrierSeed'),
  digest: fromHex(json.digest, 32, 'digest'),
});
