/**
 * Authenticates the keys and revocations that a client fetches from validators in order to verify admission tokens
 * offline. The chain of trust is: system key (the cluster's root key) → administrator → membership (the signed list of
 * nodes) → validator → reply. A group key is a key that signs the tokens.
 *
 * The verifier holds the membership itself, so it applies the same rule as a validator: once it knows of a revocation,
 * it accepts no reply from the revoked validator, or from one that has missed the revocation.
 */
import { fromHex, toHex, utf8 } from '../bytes.ts';
import { ed25519Verify, equalBytes } from '../crypto.ts';
import { IsochronError } from '../errors.ts';
import { compareSnapshots } from '../membership/successor.ts';
import { exposesValidatorSecrets, trustedKeysOf } from '../membership/trust.ts';
import { Members, type Snapshot } from '../membership/types.ts';
import { verifySnapshot } from '../membership/verify.ts';
import { signedBytes } from '../wire.ts';
import type { VerifierStateReply } from './verifierState.ts';

const withSortedKeys = (_key: string, value: unknown): unknown =>
  typeof value !== 'object' || value === null || Array.isArray(value)
    ? value
    : Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));

/**
 * Returns the bytes that a validator signs: the reply without its signature, as JSON with sorted keys. They include
 * fields that this version does not know, so that later versions can add some.
 */
export const signedStateBytes = (cluster: string, { signature: _, ...reply }: VerifierStateReply): Uint8Array =>
  signedBytes('verifier_state', cluster, utf8(JSON.stringify(reply, withSortedKeys)));

export interface StateTrustOptions {
  readonly cluster: string;
  /** The public system key (`U…`). */
  readonly systemKey: string;
  /** A signed membership that is known from the start. */
  readonly membership?: unknown;
  /** Calls `membership.get` on a validator, and returns the envelope. */
  readonly fetchMembership: (validator: string) => Promise<unknown>;
}

const untrustedReplyError = ({ validator }: VerifierStateReply, reason: string): IsochronError =>
  new IsochronError('REPLY_INVALID', 502, `the token state from ${validator} was ignored, because ${reason}`);

/**
 * Returns the reply if one of these validators has signed it, and has missed no revocation.
 * @throws REPLY_INVALID
 */
export const verifyStateReply = (
  cluster: string,
  members: Members | null | undefined,
  reply: VerifierStateReply,
): VerifierStateReply => {
  const { groupKeys, revocationVersion, signature } = reply;
  const validator = members?.byName(reply.validator);
  if (!members || validator?.role !== 'validator') throw untrustedReplyError(reply, 'it is not a validator');
  if (groupKeys.length > 0 && groupKeys[0] !== toHex(members.groupKey ?? new Uint8Array()))
    throw untrustedReplyError(reply, 'it has an outdated token key');
  if (signature === undefined) throw untrustedReplyError(reply, 'it is not signed');
  if (!ed25519Verify(validator.peerKey, signedStateBytes(cluster, reply), fromHex(signature)))
    throw untrustedReplyError(reply, 'its signature is invalid');
  if (revocationVersion < members.revocationVersion) throw untrustedReplyError(reply, 'it has missed a revocation');
  return reply;
};

export class StateTrust {
  readonly #options: StateTrustOptions;
  #snapshot: Snapshot | undefined;
  #members: Members | undefined;
  /** Identifies the membership that was last fetched from each validator, so that it is fetched only once. */
  readonly #fetchedVersions = new Map<string, string>();
  /** Counts the revocations of group keys that this verifier has learned of. Earlier replies must not be used. */
  keyRevocations = 0;

  /** @throws MembershipError if the initial membership is invalid */
  constructor(options: StateTrustOptions) {
    this.#options = options;
    if (options.membership !== undefined) this.#adopt(options.membership);
  }

  /**
   * Returns the reply if a current validator has signed it.
   * @throws REPLY_INVALID, MembershipError, or the errors of `fetchMembership`
   */
  async authenticate(reply: VerifierStateReply): Promise<VerifierStateReply> {
    return verifyStateReply(this.#options.cluster, await this.#updateMembership(reply), reply);
  }

  /** Fetches the validator's membership if the reply suggests that it differs from the one held here. */
  async #updateMembership(reply: VerifierStateReply): Promise<Members | undefined> {
    const version = reply.membership ?? '';
    const heldVersion = this.#snapshot && toHex(this.#snapshot.hash);
    if (version !== heldVersion && this.#fetchedVersions.get(reply.validator) !== version) {
      this.#adopt(await this.#options.fetchMembership(reply.validator));
      if (this.#members?.byName(reply.validator) !== undefined) this.#fetchedVersions.set(reply.validator, version);
    }
    return this.#members;
  }

  /** Verifies a membership and keeps it if it is newer, noting whether it has revoked the previous group key. */
  #adopt(envelope: unknown): void {
    const { cluster, systemKey } = this.#options;
    const snapshot = verifySnapshot(envelope, { systemKey, clusterId: cluster });
    if (this.#snapshot !== undefined && compareSnapshots(snapshot, this.#snapshot) <= 0) return;
    const members = new Members(snapshot);
    const previous = this.#members;
    if (previous !== undefined) {
      const hasNewKey = !equalBytes(snapshot.groupKey, previous.groupKey ?? new Uint8Array());
      const isRevocation =
        exposesValidatorSecrets(trustedKeysOf(previous), members) ||
        (hasNewKey && members.revocationVersion !== previous.revocationVersion);
      if (isRevocation) this.keyRevocations++;
    }
    this.#snapshot = snapshot;
    this.#members = members;
  }
}
