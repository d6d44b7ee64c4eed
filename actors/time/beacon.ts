/**
 * The `beacon` actor (effects of `machines/beacon.ts`). On the leader (`clusterHead`), it signs and broadcasts beacons,
 * which carry the cluster time, the epoch and the radio measurement settings (feature configuration).
 */
import { type BeaconEvent, type BeaconParams, beaconMachine } from '../../machines/beacon.ts';
import { type Beacon, signatureBytes } from '../../protocol/messages.ts';
import { epochStart } from '../../protocol/time/epochs.ts';
import { signMessage } from '../../protocol/wire.ts';
import { hears } from '../../runtime/core/definition/define.ts';
import { clockFact, clusterNow, epochTiming, isBeaconActorUpFact, lastSentBeaconFact, leaderFact } from '../facts.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';
import { createConfig, NotConfiguredError, newestConfig } from './featureConfig.ts';

const signBeacon = (world: NodeActorWorld, params: BeaconParams): Beacon => {
  const { config, identity } = world;
  const featureConfig = newestConfig.of(world);
  if (featureConfig === undefined) throw new NotConfiguredError();
  const fields = {
    type: 'beacon',
    ...params,
    featureConfig,
    deltaTMs: config.parameters.epochDurationMs,
    clusterHead: identity.mac,
    epochStartMs: epochStart(params.epoch, epochTiming(world)),
  } as const;
  const bytes = signMessage(fields, identity.cluster, identity.sign);
  return { ...fields, signature: bytes.subarray(-signatureBytes), bytes };
};

export const beacon = defineNodeActor({
  name: 'beacon',
  machine: beaconMachine,
  input: (world) => {
    const { beaconIntervalMs, configRotationEpochs } = world.config.parameters;
    return {
      timing: { ...epochTiming(world), beaconIntervalMs, configRotationEpochs },
      lastBeacon: world.facts.get(lastSentBeaconFact) ?? null,
    };
  },
  effects: (world) => {
    const send = (event: BeaconEvent): void => void world.self.send(event);
    return {
      readClock: () =>
        send({
          type: 'clock.read',
          timestampMs: Math.floor(clusterNow(world)),
          acceptedEpoch: world.facts.get(clockFact)?.epoch ?? 0,
          configVersion: newestConfig.of(world)?.version ?? 0,
        }),
      rotateConfig: ({ version, epoch }) => {
        createConfig(world, { version, epoch });
        world.log.info('config_rotated', { version, epoch });
        send({ type: 'config.rotated', version });
      },
      sendBeacon: (params) => {
        const signedBeacon = signBeacon(world, params);
        world.bus.say('beacon.beacon', signedBeacon.bytes);
        send({ type: 'beacon.sent', beacon: signedBeacon, atMs: world.clock.elapsed() });
      },
    };
  },
  hears: () => [
    hears(leaderFact, (leader) =>
      leader?.self ? { type: 'leadership.won', term: leader.term } : { type: 'leadership.lost' },
    ),
  ],
  states: (state) => [
    state(lastSentBeaconFact, ({ context }) => context.lastBeacon ?? undefined),
    state(isBeaconActorUpFact, () => true),
  ],
});
