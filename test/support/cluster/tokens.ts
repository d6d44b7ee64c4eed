/**
 * Helpers for token tests in simulated clusters. They install keys as `keyRotation` would, and advance virtual time for
 * requests.
 */
import { type KeyMaterial, keyring } from '../../../actors/identity/keyring.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { computeTokenRequestProof, pseudonymOf } from '../../../protocol/identity/featureKeys.ts';
import type { MatReason } from '../../../protocol/tokens/mats.ts';
import type { TokenReply } from '../../../protocol/tokens/verbs.ts';
import type { Verb } from '../../../protocol/verbs.ts';
import { SimulatedCluster, type SimulationOptions } from '../../../simulation/index.ts';
import { watchThreadPool } from '../threadPool.ts';

/** Starts a cluster and runs it, by default until it has a leader and all nodes are synchronised. */
export const startSimulatedCluster = async (
  options: Partial<SimulationOptions> = {},
  forMs = 20_000,
): Promise<SimulatedCluster> => {
  const cluster = await SimulatedCluster.create({ seed: 1, preset: 'lab', ...options });
  cluster.startAll();
  await cluster.clock.advance(forMs);
  return cluster;
};

/** Virtual time allowed for a request and its effects. */
const withinMs = 8_000;
const stepMs = 10;

/**
 * Advances virtual time until `work` settles, and returns its result. Virtual time waits for disk access and
 * asynchronous cryptography, so that a busy machine cannot cause a timeout.
 * @throws the error of `work`, or an error if it does not settle in time
 */
export const settled = async <T>(
  { clock }: Pick<SimulatedCluster, 'clock'>,
  work: Promise<T> | Promise<unknown>,
): Promise<T> => {
  let isSettled = false;
  const markSettled = (): void => {
    isSettled = true;
  };
  work.then(markSettled, markSettled);
  const threadPool = watchThreadPool();
  try {
    for (let waitedMs = 0; !isSettled && waitedMs < withinMs; waitedMs += stepMs) {
      await clock.advance(stepMs);
      await threadPool.idle();
    }
  } finally {
    threadPool.stop();
  }
  if (!isSettled) throw new Error(`the work did not settle within ${withinMs} ms of virtual time`);
  return work as Promise<T>;
};

export const ask = <T>(cluster: SimulatedCluster, node: string, verb: Verb, payload: object): Promise<T> =>
  settled<T>(cluster, cluster.ask(node, verb, payload));

export const grant = (cluster: SimulatedCluster, node: string, epoch = cluster.epochNow(node)): Promise<TokenReply> =>
  ask(cluster, node, 'mat.grant', { devicePseudonym: 'ab'.repeat(12), epoch });

export const verdict = async (cluster: SimulatedCluster, node: string, token: string): Promise<MatReason> =>
  (await ask<{ readonly reason: MatReason }>(cluster, node, 'mat.verify', { token })).reason;

/** Builds a device's keys for an epoch. */
export const keysOf = (epoch: number, fill = 7): KeyMaterial => {
  const featureKey = new Uint8Array(32).fill(fill);
  return {
    featureKey,
    sessionKey: new Uint8Array(32),
    digest: new Uint8Array(32),
    epoch,
    deviceMac: new Uint8Array(6),
    validatorMac: new Uint8Array(6),
    nonce: new Uint8Array(16),
    counter: 0,
    channel: 'test',
    planDigest: new Uint8Array(32),
    pseudonym: pseudonymOf(featureKey, epoch, 0),
  };
};

/** Installs keys in the keyrings of nodes. */
export const installKeys = (keys: KeyMaterial, ...worlds: readonly ReturnType<SimulatedCluster['world']>[]): void => {
  for (const world of worlds) keyring.of(world).put(keys);
};

/** Builds a device's token request. */
export const claimOf = ({ epoch, featureKey, pseudonym }: KeyMaterial) => ({
  devicePseudonym: toHex(pseudonym),
  epoch,
  proof: toHex(computeTokenRequestProof(featureKey, epoch, pseudonym)),
});
