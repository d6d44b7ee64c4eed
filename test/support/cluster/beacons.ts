/** Forges beacons and other messages in the name of a simulated cluster member. */
import { lastSentBeaconFact } from '../../../actors/facts.ts';
import { createSigner } from '../../../protocol/crypto.ts';
import type { Beacon, FeatureConfig, UnsignedMessage } from '../../../protocol/messages.ts';
import { decodeNkeySeed } from '../../../protocol/nkeys.ts';
import { signMessage } from '../../../protocol/wire.ts';
import type { SimulatedCluster } from '../../../simulation/index.ts';

/** Signs an arbitrary message with a node's key. */
export const signedBy = (cluster: SimulatedCluster, name: string, message: UnsignedMessage, id = 'sim'): Uint8Array => {
  const node = cluster.material.nodes.find((member) => member.name === name);
  if (node === undefined) throw new Error(`no node '${name}'`);
  return signMessage(message, id, createSigner(decodeNkeySeed(node.member.seed)).sign);
};

/** Builds a leader's next beacon with a different feature configuration. */
export const beaconWith = (cluster: SimulatedCluster, leader: string, featureConfig: FeatureConfig): Uint8Array => {
  const { signature, bytes, ...last } = cluster.facts(leader).get(lastSentBeaconFact) as Beacon;
  const timestampMs = Math.floor(cluster.clock.now());
  return signedBy(cluster, leader, { ...last, timestampMs, beaconSeq: last.beaconSeq + 1, featureConfig });
};

/** Returns the configuration with a wrong digest. */
export const damaged = (config: FeatureConfig): FeatureConfig => ({ ...config, digest: new Uint8Array(32) });
