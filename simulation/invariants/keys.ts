/**
 * The invariant that a device and the validators get the same keys for an epoch. In each *round*, it requests a
 * device's keys on that device and on every validator, as applications would. Rounds also run during faults, but their
 * replies are compared only while all nodes can reach one leader, because each side of a partition has its own keys.
 *
 * A pseudonym is the device's identifier for one epoch. It comes with the keys, and can be used to look them up.
 */
import { clockFact } from '../../actors/facts.ts';
import { currentSnapshot } from '../../actors/membership/currentSnapshot.ts';
import { createServiceMethods } from '../../actors/service/methods.ts';
import type { BusCore } from '../../bus/core.ts';
import { toHex } from '../../protocol/bytes.ts';
import { errorText } from '../../protocol/errors.ts';
import type { KeyMaterialReply, KeyRequest } from '../../protocol/identity/verbs.ts';
import { createSeededRandom } from '../../runtime/world/random.ts';
import type { SimulatedCluster } from '../cluster.ts';
import { deriveKeysAs } from '../keyRequests.ts';
import { endOf } from '../scenario.ts';
import { type Invariant, lookEveryMs } from './invariant.ts';

/** Returns the local API of a running node. */
export const localApiOf = (cluster: SimulatedCluster, node: string) => {
  const world = cluster.world(node);
  return createServiceMethods({ ...world, askOwnNode: (...request) => (world.bus as BusCore).askOwnNode(...request) });
};

/**
 * Number of periodic checks between two rounds of key requests. Rounds cost CPU time, so they are rare when no fault is
 * recent.
 */
const checksPerRound = 3;
const checksPerFaultFreeRound = 120;
/**
 * A round is not evaluated if a message takes longer than this, because a node may then fall back to its cached keys.
 */
const messageDelayMsMax = 100;

/** Returns the leader and the term that all nodes follow, or undefined if there is none. */
const commonLeader = (cluster: SimulatedCluster): string | undefined => {
  const leaders = cluster.nodes.map((node) => {
    const clock = cluster.isRunning(node) ? cluster.facts(node).get(clockFact) : undefined;
    if (!clock?.synchronized) return undefined;
    // The nodes must also agree on the revoked keys. Until a node has learned of another node's new keys, the two
    // cannot decrypt each other's replies.
    const revokedKeyCount = currentSnapshot(cluster.world(node))?.snapshot.revoked?.length;
    return `${clock.head} ${clock.term} ${revokedKeyCount}`;
  });
  return new Set(leaders).size === 1 ? leaders[0] : undefined;
};

interface KeyRequestRound {
  readonly cluster: SimulatedCluster;
  readonly roundNumber: number;
  readonly device: string;
  readonly validators: readonly string[];
  /** Whether no fault, slow message or leader change has affected the round so far. */
  readonly isUndisturbed: () => boolean;
}

/**
 * Requests keys as the client library does. Successive rounds send quantised bits, a feature vector or no measurement.
 */
const deriveOverNats = (
  { cluster, device, roundNumber }: KeyRequestRound,
  keyRequest: KeyRequest,
): Promise<KeyMaterialReply> => {
  const featureVector = Array.from({ length: cluster.parameters.subcarrierCount }, (_, index) =>
    Math.sin(index + roundNumber),
  );
  const measurements = [{ features: { count: 8, bits: 'Wg==' } }, { featureVector }, {}];
  const request = { ...keyRequest, ...measurements[roundNumber % measurements.length] };
  return deriveKeysAs(cluster, cluster.member(device), 'any', request, createSeededRandom(roundNumber));
};

/** Returns a description of the first disagreement, if any. */
const runRound = async (round: KeyRequestRound): Promise<string | undefined> => {
  const { cluster, device, isUndisturbed, roundNumber, validators } = round;
  const keyRequest = { deviceMac: toHex(cluster.member(device).mac), epoch: cluster.epochNow(device) };
  const earlierKeys =
    roundNumber % 2 === 0 ? await localApiOf(cluster, device).generate_or_get_key_material(keyRequest) : undefined;
  // Stop if a fault or a delay has affected this round of key requests. A late derivation could replace the keys that
  // the next round is comparing.
  if (earlierKeys !== undefined && !isUndisturbed()) return undefined;
  const derivedKeys = await deriveOverNats(round, keyRequest);
  if (!isUndisturbed()) return undefined;
  const hasSentFeatures = roundNumber % 3 === 0;
  if (earlierKeys !== undefined && !hasSentFeatures && earlierKeys.pseudonym !== derivedKeys.pseudonym)
    return 'a repeated request returned different keys';
  const deviceKeys = await localApiOf(cluster, device).get_key_material(keyRequest);
  if (deviceKeys.pseudonym !== derivedKeys.pseudonym)
    return 'its local API and its client library returned different keys';
  const firstKeys = earlierKeys ?? deviceKeys;
  const compare = async (validator: string): Promise<string | undefined> => {
    const api = localApiOf(cluster, validator);
    if ((await api.get_key_material(keyRequest)).sessionKey !== deviceKeys.sessionKey)
      return `${validator} returned different keys`;
    const keysByPseudonym = await api.get_key_material({ pseudonym: firstKeys.pseudonym });
    return keysByPseudonym.sessionKey === firstKeys.sessionKey
      ? undefined
      : `${validator} returned different keys for its pseudonym`;
  };
  return (await Promise.all(validators.map(compare))).find((problem) => problem !== undefined);
};

/** Checks that a device and all validators derive the same keys while they follow one leader. */
export const keysAgree: Invariant = {
  promise: 'under one leader, the applications on a device and on every validator get the same keys',
  watch: ({ cluster, nowMs, operator, settleMs, traitors }, reportViolation) => {
    let checkCount = 0;
    let roundCount = 0;
    let lastFaultMs = 0;
    let lastSlowMessageAtMs = -1;
    const startRound = async (): Promise<void> => {
      const roundNumber = roundCount++;
      const { devices, validators } = operator;
      const device = devices[roundNumber % devices.length];
      if (device === undefined || !cluster.isRunning(device)) return;
      const startMs = nowMs();
      const leader = commonLeader(cluster);
      const lastEpoch = cluster.epochNow(device) + cluster.parameters.epochTolerance;
      const isUndisturbed = (): boolean => {
        const isFaultFree =
          lastFaultMs + lookEveryMs <= startMs && lastSlowMessageAtMs < startMs && traitors.size === 0;
        if (!isFaultFree || leader === undefined || commonLeader(cluster) !== leader) return false;
        return cluster.nodes.every((node) => cluster.epochNow(node) <= lastEpoch);
      };
      const problem = await runRound({ cluster, roundNumber, device, validators, isUndisturbed }).catch(errorText);
      if (problem !== undefined && isUndisturbed()) reportViolation(problem, device);
    };
    return {
      entry: (entry) => {
        if (entry.type === 'started') lastFaultMs = Math.max(lastFaultMs, nowMs());
        if (entry.type === 'fault') lastFaultMs = Math.max(lastFaultMs, nowMs(), endOf(entry.value));
      },
      heard: ({ subject }, delaysMs) => {
        if (delaysMs.some((delayMs) => delayMs <= messageDelayMsMax)) return;
        if (subject.startsWith('_INBOX.') || subject.includes('.keys.')) lastSlowMessageAtMs = nowMs();
      },
      look: () => {
        const period = nowMs() - lastFaultMs > settleMs ? checksPerFaultFreeRound : checksPerRound;
        if (++checkCount % period === 0) void startRound();
      },
    };
  },
};
