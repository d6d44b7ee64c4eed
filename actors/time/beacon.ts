/**
 * Effects of `machines/beacon.ts`: broadcasts the leader's signed beacons, numbered from 1 in each term, and maintains
 * the feature configuration that they carry.
 */
import { beaconMachine } from '../../machines/beacon.ts';
import { epochAt, epochStart } from '../../machines/epoch.ts';
import { compareBytes } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { type Beacon, type FeatureConfig, signatureBytes } from '../../protocol/messages.ts';
import { configVersionAt, isFeatureConfigIntact, makeFeatureConfig } from '../../protocol/time/featureConfig.ts';
import { decodeFeatureConfig, encodeFeatureConfig, signMessage } from '../../protocol/wire.ts';
import { hears } from '../../runtime/core/define.ts';
import { memo } from '../../runtime/world/memory.ts';
import { every } from '../../timing/waiting.ts';
import { clockFact, clusterNow, epochAnchorOf, leaderFact, ownBeaconFact } from '../facts.ts';
import { tryStore } from '../tryStore.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';

export const beacon = defineNodeActor({
  name: 'beacon',
  machine: beaconMachine,

  effects: (world) => ({
    broadcastBeacons: ({ term }, signal, send) => {
      let beaconSeq = lastSeq(world, term);
      const broadcast = () => {
        beaconSeq += 1;
        const timestampMs = Math.floor(clusterNow(world));
        const clockEpoch = world.facts.get(clockFact)?.epoch ?? 0;
        const epoch = Math.max(epochAt(timestampMs, epochAnchorOf(world)), clockEpoch);
        const featureConfig = getOrCreateConfig(world, epoch, (version) => {
          world.log.info('config_rotated', { version, epoch });
          send({ type: 'config.rotated', version });
        });
        const next = makeBeacon(world, { term, beaconSeq, timestampMs, epoch, featureConfig });
        world.bus.say('beacon.beacon', next.bytes);
        send({ type: 'beacon.sent', beacon: next });
      };
      broadcast();
      every(world.clock, world.config.parameters.beaconIntervalMs, broadcast, signal);
    },
  }),

  hears: () => [
    hears(leaderFact, (leader) =>
      leader?.self ? { type: 'leadership.won', term: leader.term } : { type: 'leadership.lost' },
    ),
  ],
  // Returning undefined keeps the previous incarnation's fact, so that the sequence numbers continue from there.
  states: (state) => [state(ownBeaconFact, ({ context }) => context.last ?? undefined)],
});

/** Returns the sequence number of this term's last beacon. It comes from the fact, which survives an actor restart. */
const lastSeq = ({ facts }: NodeActorWorld, term: number): number => {
  const last = facts.get(ownBeaconFact);
  return last?.term === term ? last.beaconSeq : 0;
};

type BeaconContent = Pick<Beacon, 'term' | 'beaconSeq' | 'timestampMs' | 'epoch' | 'featureConfig'>;

const makeBeacon = (world: NodeActorWorld, content: BeaconContent): Beacon => {
  const { config, identity } = world;
  const fields = {
    type: 'beacon',
    ...content,
    deltaTMs: config.parameters.epochDurationMs,
    clusterHead: identity.mac,
    epochStartMs: epochStart(content.epoch, epochAnchorOf(world)),
  } as const;
  const bytes = signMessage(fields, identity.cluster, identity.sign);
  return { ...fields, signature: bytes.subarray(-signatureBytes), bytes };
};

// ── Feature configuration ──

const configIdBytes = 16;
const seedBytes = 8;
/** The pattern is long enough to detect in noise, and short enough for a beacon to fit in one datagram. */
const trainingPatternBytes = 32;
const configKey = 'config.current';

/**
 * Returns the configuration for an epoch. It reuses the highest known configuration, or creates a new one if the epoch
 * calls for another version.
 */
const getOrCreateConfig = (world: NodeActorWorld, epoch: number, onNew: (version: number) => void): FeatureConfig => {
  const last = highestConfig.of(world);
  const { random, config } = world;
  const version = configVersionAt(epoch, config.parameters);
  if (last?.version === version) return last;
  // A new configuration has a new ID and new subcarriers, but keeps the training pattern.
  const next = makeFeatureConfig(config.parameters, {
    version,
    configId: random.bytes(configIdBytes),
    seed: random.bytes(seedBytes),
    trainingPattern: last?.pilotPlan.trainingPattern ?? random.bytes(trainingPatternBytes),
  });
  recordConfig(world, next, epoch);
  onNew(version);
  return next;
};

/** Reads the stored configuration. A corrupt one is logged and ignored. */
const loadConfig = ({ store, log }: Pick<NodeActorWorld, 'store' | 'log'>): FeatureConfig | undefined => {
  const stored = store.get(configKey);
  if (!(stored instanceof Uint8Array)) return undefined;
  try {
    const config = decodeFeatureConfig(stored);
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
const highestConfig = memo('config.highest', loadConfig);

const isHigher = (one: FeatureConfig, other: FeatureConfig): boolean =>
  (one.version - other.version || compareBytes(one.configId, other.configId)) > 0;

/** Checks whether rotation can have reached the configuration's version by the given epoch. */
const isVersionReachable = (
  { config }: Pick<NodeActorWorld, 'config'>,
  { version }: FeatureConfig,
  epoch: number,
): boolean => version <= configVersionAt(epoch, config.parameters);

/**
 * Records a configuration if it is higher than the previous one. It also replaces a previous configuration whose
 * version is too high for this epoch, which happens after `configRotationEpochs` is increased.
 */
export const recordConfig = (world: NodeActorWorld, config: FeatureConfig, epoch: number): void => {
  const last = highestConfig.of(world);
  if (last !== undefined && isVersionReachable(world, last, epoch) && !isHigher(config, last)) return;
  highestConfig.set(world, config);
  tryStore(world, () => world.store.put(configKey, encodeFeatureConfig(config)));
};

/**
 * Checks whether a configuration may be used in an epoch. Its digest must match, and rotation must have been able to
 * reach its version. Otherwise one leader with an inflated version could stop all rotation.
 */
export const isValidConfig = (world: NodeActorWorld, config: FeatureConfig, epoch: number): boolean =>
  isVersionReachable(world, config, epoch) && isFeatureConfigIntact(config);
