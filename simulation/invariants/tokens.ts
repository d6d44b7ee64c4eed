/**
 * Invariants for epoch keys and admission tokens (`Mat`): both expire, and revoked tokens are rejected. An epoch is a
 * numbered interval of cluster time, and the tolerated epochs are the current one and its neighbours. An invariant's
 * `look` callback is its periodic check, and `cluster.judge` validates a token as a validator would.
 */
import { clockFact } from '../../actors/facts.ts';
import { keyring } from '../../actors/identity/keyring.ts';
import { storedEpochs } from '../../actors/identity/keyStorage.ts';
import { toHex } from '../../protocol/bytes.ts';
import type { Mat } from '../../protocol/messages.ts';
import { keyRetentionEpochs } from '../../protocol/parameters.ts';
import { endOf } from '../scenario.ts';
import type { Invariant } from './invariant.ts';
import { readClusterTime, runningValidators, TestTokens } from './testTokens.ts';

/** Old keys stay valid while their epoch is tolerated, and are then deleted from memory and disk. */
export const keysExpire: Invariant = {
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
          // A device steps back after a rebuild.
          const previousEpoch = Math.min(previousEpochs.get(node) ?? 0, cluster.epochNow(node));
          if (oldestEpoch < previousEpoch - retainedEpochs)
            reportViolation(`it has keys of epoch ${oldestEpoch} in epoch ${previousEpoch}`, node);
          previousEpochs.set(node, cluster.facts(node).get(clockFact)?.epoch ?? 0);
        }
      },
    };
  },
};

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
export const tokensExpire: Invariant = {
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
