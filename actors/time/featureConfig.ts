/**
 * A node's newest feature configuration: how it is created, validated and stored. The configuration tells all radios
 * which subcarriers to measure for the keys. The leader rotates it periodically and sends it in every beacon.
 */
import type { ConfigRotationParams } from '../../machines/beacon.ts';
import { compareBytes } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { FeatureConfig } from '../../protocol/messages.ts';
import { configVersionAt, isFeatureConfigIntact, makeFeatureConfig } from '../../protocol/time/featureConfig.ts';
import { decodeFeatureConfig, encodeFeatureConfig } from '../../protocol/wire.ts';
import { memo } from '../../runtime/world/memory.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';

/** This node has not accepted a feature configuration yet. */
export class NotConfiguredError extends IsochronError {
  constructor() {
    super('NOT_CONFIGURED', 503, 'no feature configuration has been accepted yet');
  }
}

const configIdBytes = 16;
const seedBytes = 8;
/** Length of the radio training pattern: long enough to detect in noise, and short enough for a one-datagram beacon. */
const trainingPatternBytes = 32;
const configKey = 'config.current';

/** Creates and records a configuration with a new ID and new subcarriers. It keeps the training pattern. */
export const createConfig = (world: NodeActorWorld, { version, epoch }: ConfigRotationParams): void => {
  const { random, config } = world;
  const featureConfig = makeFeatureConfig(config.parameters, {
    version,
    configId: random.bytes(configIdBytes),
    seed: random.bytes(seedBytes),
    trainingPattern: newestConfig.of(world)?.pilotPlan.trainingPattern ?? random.bytes(trainingPatternBytes),
  });
  recordConfig(world, featureConfig, epoch);
};

/** Reads the stored configuration. A corrupt one is logged and ignored. */
const loadConfig = ({ store, log }: Pick<NodeActorWorld, 'store' | 'log'>): FeatureConfig | undefined => {
  const storedBytes = store.get(configKey);
  if (!(storedBytes instanceof Uint8Array)) return undefined;
  try {
    const config = decodeFeatureConfig(storedBytes);
    if (isFeatureConfigIntact(config)) return config;
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
  }
  log.warn('config_damaged', { key: configKey });
  return undefined;
};

/**
 * The highest configuration, by version and then ID, that this node has accepted. It is persisted so that a new leader
 * continues from it, and cached so that a full disk does not bring back an older one.
 */
export const newestConfig = memo('config.highest', loadConfig);

const isNewerConfig = (candidate: FeatureConfig, current: FeatureConfig): boolean =>
  (candidate.version - current.version || compareBytes(candidate.configId, current.configId)) > 0;

/** Checks that the configuration's version is no higher than periodic rotation could have made it by this epoch. */
const isVersionPlausible = (
  { config }: Pick<NodeActorWorld, 'config'>,
  { version }: FeatureConfig,
  epoch: number,
): boolean => version <= configVersionAt(epoch, config.parameters);

/**
 * Records a configuration if it is higher than the previous one. It also replaces a previous configuration whose
 * version is too high for this epoch, which happens after `configRotationEpochs` is increased.
 */
export const recordConfig = (world: NodeActorWorld, config: FeatureConfig, epoch: number): void => {
  const previousConfig = newestConfig.of(world);
  if (
    previousConfig !== undefined &&
    isVersionPlausible(world, previousConfig, epoch) &&
    !isNewerConfig(config, previousConfig)
  )
    return;
  newestConfig.set(world, config);
  tryStore(world, () => world.store.put(configKey, encodeFeatureConfig(config)));
};

/**
 * Checks whether a configuration may be used in an epoch. Its digest must be correct, and its version must not be ahead
 * of the rotation schedule. Otherwise a leader could block all later rotations by inflating the version.
 */
export const isValidConfig = (world: NodeActorWorld, config: FeatureConfig, epoch: number): boolean =>
  isVersionPlausible(world, config, epoch) && isFeatureConfigIntact(config);
