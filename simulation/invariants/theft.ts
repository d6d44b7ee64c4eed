/**
 * The invariant that revoking a stolen node ends everything that its thief can do: its keys are no longer recognised,
 * and its admission tokens are rejected. actors/membership/enforcement.ts is the code under test.
 *
 * A pseudonym is a device's identifier for one epoch. Validators ban the pseudonyms of a revoked device, and spread
 * those bans by gossip.
 */
import { decodeToken } from '../../protocol/tokens/mats.ts';
import type { SimulatedCluster } from '../cluster.ts';
import { endOf } from '../scenario.ts';
import { losesKeys, type StolenKeys, Thief } from '../thief.ts';
import type { Invariant } from './invariant.ts';
import { runningValidators } from './testTokens.ts';

/** Number of gossip rounds after which every validator must know the pseudonyms that the others have banned. */
const gossipRoundsMax = 5;
/** Maximum packet loss at which the spreading of bans is checked. */
const packetLossMax = 0.05;
/** Number of recent tokens that are checked per thief. Each check costs a signature verification. */
const trackedTokensMax = 8;

interface ObtainedToken {
  readonly bytes: Uint8Array;
  /** The validator that derived the keys behind the token, and therefore knows whose pseudonym it has. */
  readonly deriver: string;
}

/** Lets one thief act, and reports whatever a validator grants it although that validator knows of the revocation. */
class TheftCheck {
  readonly thief: Thief;
  readonly #cluster: SimulatedCluster;
  readonly #report: (description: string, node: string) => void;
  #tokens: readonly ObtainedToken[] = [];
  #turn = 0;
  /** When every validator began to know of the revocation and to run undisturbed. */
  settledAtMs = Number.POSITIVE_INFINITY;

  constructor(cluster: SimulatedCluster, node: string, report: (description: string, node: string) => void) {
    this.thief = new Thief(cluster, node);
    this.#cluster = cluster;
    this.#report = (description, validator) => report(`${description} of the revoked ${node}`, validator);
  }

  /** Lets the thief fetch keys from each running validator, and try to use one stolen set of keys there. */
  act(): void {
    for (const validator of runningValidators(this.#cluster)) {
      void this.thief.fetchKeys(validator);
      const usableKeys = this.thief.usableKeys(validator);
      const keys = usableKeys[this.#turn++ % usableKeys.length];
      if (keys !== undefined) void this.#present(validator, keys);
    }
  }

  async #present(validator: string, keys: StolenKeys): Promise<void> {
    const { thief } = this;
    const wasKnown = thief.isKnownTo(validator);
    const [isRecognised, bytes] = await Promise.all([
      thief.isRecognised(validator, keys),
      thief.requestToken(validator, keys),
    ]);
    if (wasKnown && isRecognised) this.#report('returned the keys', validator);
    if (bytes === undefined) return;
    if (wasKnown) this.#report('issued a token for the keys', validator);
    this.#tokens = [...this.#tokens, { bytes, deriver: keys.validator }].slice(-trackedTokensMax);
  }

  /**
   * A device's tokens name only a pseudonym. The validator that derived its keys must reject them at once, and the
   * others once gossip has had time. A revoked validator's tokens must be rejected at once everywhere.
   * @param hasKeptKeys checks whether a validator still had its disk and keys when it learned of the revocation
   */
  checkTokens(hasSpread: boolean, hasKeptKeys: (validator: string) => boolean): void {
    const { thief } = this;
    for (const validator of runningValidators(this.#cluster).filter((name) => thief.isKnownTo(name))) {
      const mustReject = ({ bytes, deriver }: ObtainedToken): boolean =>
        (decodeToken(bytes)?.epoch ?? 0) >=
          this.#cluster.epochNow(validator) - this.#cluster.parameters.epochTolerance &&
        (thief.node.role === 'validator' || (hasKeptKeys(deriver) && (hasSpread || deriver === validator)));
      const tokens = [thief.forgeToken(validator), ...this.#tokens.filter(mustReject).map(({ bytes }) => bytes)];
      if (tokens.some((token) => token !== undefined && this.#cluster.judge(validator, token) === 'ok'))
        this.#report('accepted a token', validator);
    }
  }
}

/** Checks that stolen keys, and the tokens obtained with them, are rejected once their owner is revoked. */
export const revocationEndsTheft: Invariant = {
  promise: "a validator that knows that a member is revoked accepts nothing that derives from that member's keys",
  watch: ({ cluster, nowMs, operator, traitors }, reportViolation) => {
    const propagationMs = gossipRoundsMax * cluster.parameters.gossipIntervalMs;
    const checks: TheftCheck[] = [];
    const nodesThatLostKeys = new Set<string>();
    let lastFaultMs = 0;
    const isSettled = ({ thief }: TheftCheck): boolean =>
      nowMs() > lastFaultMs &&
      cluster.network.loss <= packetLossMax &&
      traitors.size === 0 &&
      operator.validators.every(
        (node) => cluster.isRunning(node) && cluster.isSynchronized(node) && thief.isKnownTo(node),
      );
    return {
      entry: (entry) => {
        if (entry.type !== 'fault' || entry.phase !== 'begins') return;
        const fault = entry.value;
        lastFaultMs = Math.max(lastFaultMs, nowMs(), endOf(fault));
        for (const check of checks) check.settledAtMs = Number.POSITIVE_INFINITY;
        if (fault.type === 'diskLoss' || losesKeys(fault)) nodesThatLostKeys.add(fault.node);
        if (fault.type === 'rebuild') for (const node of operator.validators) nodesThatLostKeys.add(node);
        if (fault.type !== 'theft') return;
        const check = new TheftCheck(cluster, fault.node, reportViolation);
        checks.push(check);
        // Act at once, so that the thief also has tokens if the revocation follows within seconds.
        cluster.clock.after(0, () => check.act());
      },
      look: () => {
        for (const check of checks) {
          check.settledAtMs = isSettled(check) ? Math.min(check.settledAtMs, nowMs()) : Number.POSITIVE_INFINITY;
          check.checkTokens(nowMs() - check.settledAtMs >= propagationMs, (node) => !nodesThatLostKeys.has(node));
          check.act();
        }
      },
    };
  },
};
