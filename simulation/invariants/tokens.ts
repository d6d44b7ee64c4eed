/** Invariants of keys and tokens. */
import { clockFact } from '../../actors/facts.ts';
import { keyring, storedEpochs } from '../../actors/identity/keyring.ts';
import { toHex, u32Bytes } from '../../protocol/bytes.ts';
import { createSigner } from '../../protocol/crypto.ts';
import type { Mat } from '../../protocol/messages.ts';
import { epochsKept } from '../../protocol/parameters.ts';
import { parseGroupShare } from '../../protocol/tokens/groupKey.ts';
import { decodeMat } from '../../protocol/tokens/mats.ts';
import { signMessage } from '../../protocol/wire.ts';
import type { SimulatedCluster } from '../cluster.ts';
import { endOf } from '../scenario.ts';
import type { Invariant } from './invariant.ts';

/** Old keys stay valid while their epoch is tolerated, and are then deleted from memory and disk. */
export const keysEnd: Invariant = {
  promise: 'no node has the keys of an epoch that is no longer tolerated',
  watch: ({ cluster }, broken) => {
    const kept = epochsKept(cluster.parameters);
    /** The epoch of each node at the last check: after an epoch begins, a node needs a moment to delete keys. */
    const epochBefore = new Map<string, number>();
    return {
      entry: ({ node, type }) => {
        if (type === 'started' && node !== undefined) epochBefore.delete(node);
      },
      look: () => {
        for (const node of cluster.nodes) {
          if (!cluster.isRunning(node)) continue;
          const world = cluster.world(node);
          const epochs = [...keyring.of(world).epochs(), ...storedEpochs(world.store)];
          const oldest = Math.min(...epochs);
          const now = epochBefore.get(node) ?? 0;
          if (oldest < now - kept) broken(`it has keys of epoch ${oldest} in epoch ${now}`, node);
          epochBefore.set(node, cluster.facts(node).get(clockFact)?.epoch ?? 0);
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

/** Epoch and cluster time of a node, Unix ms; undefined before its first synchronisation. */
const timeOf = (cluster: SimulatedCluster, node: string): { epoch: number; nowMs: number } | undefined => {
  const known = cluster.facts(node).get(clockFact);
  const elapsedMs = cluster.clockOf(node)?.elapsed();
  if (known === undefined || known.head === null || elapsedMs === undefined) return undefined;
  return { epoch: known.epoch, nowMs: elapsedMs + known.baseMs };
};

/** Issues tokens in the name of validators that sign alone, and keeps those that may still be valid. */
class TestTokens {
  readonly #cluster: SimulatedCluster;
  #live: readonly Mat[] = [];
  #sign: ((bytes: Uint8Array) => Uint8Array) | undefined;
  #made = 0;

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
    const share = cluster.material.nodes.find(({ groupShare }) => groupShare !== undefined)?.groupShare;
    void parseGroupShare(share ?? new Uint8Array()).then((parsed) => {
      if (parsed.scheme === 'ed25519') this.#sign = createSigner(parsed.seed).sign;
    });
  }

  get live(): readonly Mat[] {
    return this.#live;
  }

  /** A token as that validator would issue it now; undefined while it could not issue one. */
  make(by: string): Mat | undefined {
    const time = timeOf(this.#cluster, by);
    const issuer = this.#cluster.material.nodes.find(({ name }) => name === by);
    if (time === undefined || issuer === undefined || this.#sign === undefined) return undefined;
    const { epochTolerance, matRegion, matTtlMs } = this.#cluster.parameters;
    const matId = new Uint8Array(idBytes);
    matId.set(u32Bytes(++this.#made));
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
    const mat = decodeMat(signMessage(fields, 'sim', this.#sign));
    // Keeps tokens for two epochs after they expire, to catch a validator that still accepts one.
    const oldest = time.epoch - epochTolerance - 2;
    if (mat !== undefined) this.#live = [...this.#live, mat].filter(({ epoch }) => epoch >= oldest);
    return mat;
  }
}

// ── Tokens expire ────────────────────────────────────────────────────────────

/** Frequent enough that in every preset there are valid tokens of more than one epoch. */
const looksAToken = 3;

/** Why a validator with that time must refuse a token; undefined while it may accept it. */
const whyExpired = (
  { epoch, issuedAtMs, ttlMs }: Mat,
  time: ReturnType<typeof timeOf>,
  epochTolerance: number,
): string | undefined => {
  if (time === undefined) return 'without knowing the time';
  if (Math.abs(time.epoch - epoch) > epochTolerance) return `of epoch ${epoch} in epoch ${time.epoch}`;
  const lateMs = time.nowMs - issuedAtMs - ttlMs;
  return lateMs > 0 ? `${Math.round(lateMs)} ms after its end` : undefined;
};

/** Limits the use of a copied token. */
export const tokensEnd: Invariant = {
  promise: 'no validator accepts a token after its end, or outside the tolerated epochs',
  watch: ({ cluster }, broken) => {
    const tokens = new TestTokens(cluster);
    let looks = 0;
    return {
      look: () => {
        const validators = runningValidators(cluster);
        const by = validators[looks % validators.length];
        if (looks++ % looksAToken === 0 && by !== undefined) tokens.make(by);
        for (const node of validators) {
          const time = timeOf(cluster, node);
          for (const mat of tokens.live) {
            const reason = whyExpired(mat, time, cluster.parameters.epochTolerance);
            if (reason !== undefined && cluster.judge(node, mat.bytes) === 'ok')
              broken(`accepted a token ${reason}`, node);
          }
        }
      },
    };
  },
};

// ── Validators refuse revoked tokens ─────────────────────────────────────────

/** A revocation is broadcast and repeated in each gossip round; after this many, all reachable validators know it. */
const roundsAllowed = 4;
/** With a higher loss, all four rounds may be lost once in many days. */
const lossMax = 0.05;

/** Two minutes between revocations, so that there are also times without any. */
const looksARevocation = 24;

interface Revoked {
  readonly bytes: Uint8Array;
  readonly atMs: number;
}

/** A validator that is cut off may accept a revoked token until the epoch ends, so only quiet times are checked. */
export const revokedStaysRevoked: Invariant = {
  promise: 'no validator accepts a revoked token after four rounds of gossip',
  watch: ({ cluster, nowMs, settleMs, traitors }, broken) => {
    const tokens = new TestTokens(cluster);
    const spreadMs = roundsAllowed * cluster.parameters.gossipIntervalMs;
    let revoked: readonly Revoked[] = [];
    let looks = 0;
    let lastFaultMs = 0;
    const revoke = (by: string): void => {
      const mat = tokens.make(by);
      if (mat === undefined) return;
      const done = cluster.ask(by, 'mat.revoke', { matId: toHex(mat.matId) });
      done.then(
        () => {
          revoked = [...revoked, { bytes: mat.bytes, atMs: nowMs() }].slice(-roundsAllowed);
        },
        // Without a revocation there is nothing to check.
        () => undefined,
      );
    };
    return {
      entry: (entry) => {
        if (entry.type === 'started') lastFaultMs = Math.max(lastFaultMs, nowMs());
        // A partition may last longer than the cluster needs to recover from it.
        if (entry.type === 'fault') lastFaultMs = Math.max(lastFaultMs, nowMs(), endOf(entry.value));
      },
      look: () => {
        const isQuiet = nowMs() - lastFaultMs > settleMs && cluster.network.loss <= lossMax && traitors.size === 0;
        if (!isQuiet) {
          revoked = [];
          return;
        }
        const validators = runningValidators(cluster);
        for (const { bytes, atMs } of revoked) {
          if (nowMs() - atMs < spreadMs) continue;
          for (const node of validators)
            if (cluster.judge(node, bytes) === 'ok') broken('accepted a revoked token', node);
        }
        const by = validators[looks % validators.length];
        if (looks++ % looksARevocation === 0 && by !== undefined) revoke(by);
      },
    };
  },
};
