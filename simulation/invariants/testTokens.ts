/**
 * Creates admission tokens (`Mat`) for the simulation's invariants, which test whether validators accept them. They are
 * signed directly with the cluster's token key (the group key), without a request to any node.
 */
import { clockFact } from '../../actors/facts.ts';
import { u32Bytes } from '../../protocol/bytes.ts';
import { createSigner } from '../../protocol/crypto.ts';
import type { Mat } from '../../protocol/messages.ts';
import { parseGroupShare } from '../../protocol/tokens/groupKey.ts';
import { decodeToken } from '../../protocol/tokens/mats.ts';
import { signMessage } from '../../protocol/wire.ts';
import type { SimulatedCluster } from '../cluster.ts';

const idBytes = 16;

export const runningValidators = (cluster: SimulatedCluster): readonly string[] =>
  cluster.material.nodes
    .filter(({ name, role }) => role === 'validator' && cluster.isRunning(name))
    .map(({ name }) => name);

/** Returns a node's epoch and cluster time (Unix ms), or undefined before its first synchronisation. */
export const readClusterTime = (
  cluster: SimulatedCluster,
  node: string,
): { epoch: number; nowMs: number } | undefined => {
  const clusterClock = cluster.facts(node).get(clockFact);
  const elapsedMs = cluster.clockOf(node)?.elapsed();
  if (clusterClock === undefined || clusterClock.head === null || elapsedMs === undefined) return undefined;
  return { epoch: clusterClock.epoch, nowMs: elapsedMs + clusterClock.baseMs };
};

/** Issues tokens on behalf of validators with a signing threshold of 1, and retains those that may still be valid. */
export class TestTokens {
  readonly #cluster: SimulatedCluster;
  #liveTokens: readonly Mat[] = [];
  #sign: ((bytes: Uint8Array) => Uint8Array) | undefined;
  #tokenCount = 0;

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
    const share = cluster.material.nodes.find(({ groupShare }) => groupShare !== undefined)?.groupShare;
    void parseGroupShare(share ?? new Uint8Array()).then((groupKey) => {
      if (groupKey.scheme === 'ed25519') this.#sign = createSigner(groupKey.seed).sign;
    });
  }

  get liveTokens(): readonly Mat[] {
    return this.#liveTokens;
  }

  /** Creates the token that a validator would issue now. Returns undefined if the validator could not issue one. */
  issue(validator: string): Mat | undefined {
    const time = readClusterTime(this.#cluster, validator);
    const issuer = this.#cluster.material.nodes.find(({ name }) => name === validator);
    if (time === undefined || issuer === undefined || this.#sign === undefined) return undefined;
    const { epochTolerance, matRegion, matTtlMs } = this.#cluster.parameters;
    const matId = new Uint8Array(idBytes);
    matId.set(u32Bytes(++this.#tokenCount));
    const fields = {
      type: 'mat',
      issuers: [issuer.mac],
      devicePseudonym: new Uint8Array(12),
      epoch: time.epoch,
      ttlMs: matTtlMs,
      region: matRegion,
      matId,
      issuedAtMs: Math.floor(time.nowMs),
    } as const;
    const token = decodeToken(signMessage(fields, 'sim', this.#sign));
    // Tokens are retained for two epochs after they expire, to catch a validator that still accepts one.
    const oldestEpoch = time.epoch - epochTolerance - 2;
    if (token !== undefined)
      this.#liveTokens = [...this.#liveTokens, token].filter(({ epoch }) => epoch >= oldestEpoch);
    return token;
  }
}
