/** Invariants for epoch keys and admission tokens (`Mat`): both expire, and revoked tokens are rejected. */
import { clockFact } from '../../actors/facts.ts';
import { keyring, storedEpochs } from '../../actors/identity/keyring.ts';
import { toHex, u32Bytes } from '../../protocol/bytes.ts';
import { createSigner } from '../../protocol/crypto.ts';
import type { Mat } from '../../protocol/messages.ts';
import { keyRetentionEpochs } from '../../protocol/parameters.ts';
import { parseGroupShare } from '../../protocol/tokens/groupKey.ts';
import { decodeToken } from '../../protocol/tokens/mats.ts';
import { signMessage } from '../../protocol/wire.ts';
import type { SimulatedCluster } from '../cluster.ts';
import { endOf } from '../scenario.ts';
import type { Invariant } from './invariant.ts';

/** Old keys stay valid while their epoch is tolerated, and are then deleted from memory and disk. */
export const keysEnd: Invariant = {
  promise: 'no node has the keys of an epoch that is no longer tolerated',
  watch: ({ cluster }, reportViolation) => {
    const retainedEpochs = keyRetentionEpochs(cluster.parameters);
    /**
     * Each node's epoch at the previous check. Keys are compared with this epoch, because a node needs a moment to
     * delete old keys after a new epoch begins.
     */
    const previousEpochs = new Map<string, number>();
    return {
      entry: ({ node, type }) => {
        if (type === 'started' && node !== undefined) previousEpochs.delete(node);
      },
      look: () => {
        for (const node of cluster.nodes) {
          if (!cluster.isRunning(node)) continue;
          const world = cluster.world(node);
          const epochs = [...keyring.of(world).epochs(), ...storedEpochs(world.store)];
          const oldestEpoch = Math.min(...epochs);
          const previousEpoch = previousEpochs.get(node) ?? 0;
          if (oldestEpoch < previousEpoch - retainedEpochs)
            reportViolation(`it has keys of epoch ${oldestEpoch} in epoch ${previousEpoch}`, node);
          previousEpochs.set(node, cluster.facts(node).get(clockFact)?.epoch ?? 0);
        }
      },
    };
  },
};

// ── Test tokens, signed with the group key ───────────────────────────────────

const idBytes = 16;

const runningValidators = (cluster: SimulatedCluster): readonly string[] =>
  cluster.material.nodes
    .filter(({ name, role }) => role === 'validator' && cluster.isRunning(name))
    .map(({ name }) => name);

/** Returns a node's epoch and cluster time (Unix ms), or undefined before its first synchronisation. */
const readClusterTime = (cluster: SimulatedCluster, node: string): { epoch: number; nowMs: number } | undefined => {
  const clusterClock = cluster.facts(node).get(clockFact);
  const elapsedMs = cluster.clockOf(node)?.elapsed();
  if (clusterClock === undefined || clusterClock.head === null || elapsedMs === undefined) return undefined;
  return { epoch: clusterClock.epoch, nowMs: elapsedMs + clusterClock.baseMs };
};

/** Issues tokens on behalf of validators with a signing threshold of 1, and retains those that may still be valid. */
class TestTokens {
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

// ── Tokens expire ────────────────────────────────────────────────────────────

/**
 * Number of periodic checks between new test tokens. With every preset, tokens from several epochs are then valid at
 * once.
 */
const checksPerToken = 3;

/** Returns why a validator with the given time must reject a token, or undefined if it may accept it. */
const expiryReason = (
  { epoch, issuedAtMs, ttlMs }: Mat,
  time: ReturnType<typeof readClusterTime>,
  epochTolerance: number,
): string | undefined => {
  if (time === undefined) return 'without knowing the time';
  if (Math.abs(time.epoch - epoch) > epochTolerance) return `from epoch ${epoch} in epoch ${time.epoch}`;
  const overdueMs = time.nowMs - issuedAtMs - ttlMs;
  return overdueMs > 0 ? `${Math.round(overdueMs)} ms after it expired` : undefined;
};

/** No validator accepts an expired token, which limits how long a stolen token can be used. */
export const tokensEnd: Invariant = {
  promise: 'no validator accepts a token after its end, or outside the tolerated epochs',
  watch: ({ cluster }, reportViolation) => {
    const tokens = new TestTokens(cluster);
    let callCount = 0;
    return {
      look: () => {
        const validators = runningValidators(cluster);
        const validator = validators[callCount % validators.length];
        if (callCount++ % checksPerToken === 0 && validator !== undefined) tokens.issue(validator);
        for (const node of validators) {
          const time = readClusterTime(cluster, node);
          for (const token of tokens.liveTokens) {
            const reason = expiryReason(token, time, cluster.parameters.epochTolerance);
            if (reason !== undefined && cluster.judge(node, token.bytes) === 'ok')
              reportViolation(`accepted a token ${reason}`, node);
          }
        }
      },
    };
  },
};

// ── Validators reject revoked tokens ─────────────────────────────────────────

/** Number of gossip rounds after which every reachable validator must know a revocation. */
const gossipRoundsMax = 4;
/**
 * Maximum packet loss at which revocations are checked. Above it, a long run would occasionally lose all four gossip
 * rounds and report a false violation.
 */
const packetLossMax = 0.05;

/** Number of periodic checks between two test revocations. The two-minute gap leaves periods with no revoked tokens. */
const checksPerRevocation = 24;

interface RevokedToken {
  readonly bytes: Uint8Array;
  readonly atMs: number;
}

/**
 * Validators reject a revoked token. Only fault-free periods are checked, because a partitioned validator may accept
 * the token until the epoch ends.
 */
export const revokedStaysRevoked: Invariant = {
  promise: 'no validator accepts a revoked token after four rounds of gossip',
  watch: ({ cluster, nowMs, settleMs, traitors }, reportViolation) => {
    const tokens = new TestTokens(cluster);
    const propagationMs = gossipRoundsMax * cluster.parameters.gossipIntervalMs;
    let revokedTokens: readonly RevokedToken[] = [];
    let callCount = 0;
    let lastFaultMs = 0;
    const revoke = (validator: string): void => {
      const token = tokens.issue(validator);
      if (token === undefined) return;
      const revocation = cluster.ask(validator, 'mat.revoke', { matId: toHex(token.matId) });
      revocation.then(
        () => {
          revokedTokens = [...revokedTokens, { bytes: token.bytes, atMs: nowMs() }].slice(-gossipRoundsMax);
        },
        // If the revocation failed, there is nothing to check.
        () => undefined,
      );
    };
    return {
      entry: (entry) => {
        if (entry.type === 'started') lastFaultMs = Math.max(lastFaultMs, nowMs());
        // A fault may last longer than `settleMs`, so the wait starts at its end.
        if (entry.type === 'fault') lastFaultMs = Math.max(lastFaultMs, nowMs(), endOf(entry.value));
      },
      look: () => {
        const isFaultFree =
          nowMs() - lastFaultMs > settleMs && cluster.network.loss <= packetLossMax && traitors.size === 0;
        if (!isFaultFree) {
          revokedTokens = [];
          return;
        }
        const validators = runningValidators(cluster);
        for (const { bytes, atMs } of revokedTokens) {
          if (nowMs() - atMs < propagationMs) continue;
          for (const node of validators)
            if (cluster.judge(node, bytes) === 'ok') reportViolation('accepted a revoked token', node);
        }
        const validator = validators[callCount % validators.length];
        if (callCount++ % checksPerRevocation === 0 && validator !== undefined) revoke(validator);
      },
    };
  },
};
