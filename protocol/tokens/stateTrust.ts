/**
 * Authenticates the keys and revocations that a client fetches from validators in order to verify admission tokens
 * offline. The chain of trust is: system key (the cluster's root key) → administrator → membership (the signed list of
 * nodes) → validator → reply. A group key is a key that signs the tokens.
 *
 * The verifier holds the membership itself, so it applies the same rule as a validator: once it knows of a revocation,
 * it accepts no reply from the revoked validator, or from one that has missed the revocation. Validators up to version
 * 0.6 do not sign. Their replies are accepted, but only with the group key that the membership names.
 */
import { fromBase64, fromHex, fromUtf8, toHex, utf8 } from '../bytes.ts';
import { ed25519Verify, equalBytes } from '../crypto.ts';
import { IsochronError } from '../errors.ts';
import { envelopeSchema } from '../membership/envelope.ts';
import { compareSnapshots } from '../membership/successor.ts';
import { exposesValidatorSecrets, trustedKeysOf } from '../membership/trust.ts';
import { Members, MembershipError, type Snapshot, snapshotSchema } from '../membership/types.ts';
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
  /** The public system key (`U…`). Default: the key behind the first membership that is received. */
  readonly systemKey?: string | undefined;
  /** A signed membership that is known from the start. */
  readonly membership?: unknown;
  /** Calls `membership.get` on a validator, and returns the envelope. */
  readonly fetchMembership: (validator: string) => Promise<unknown>;
}

/** Returns the key that a membership names as its system key, without verifying anything. @throws MembershipError */
const readClaimedSystemKey = (envelope: unknown): string => {
  try {
    const payload: unknown = JSON.parse(fromUtf8(fromBase64(envelopeSchema.parse(envelope).payload)));
    return snapshotSchema.parse(payload).admin_proof.signatures[0]?.keyid ?? '';
  } catch (cause) {
    throw new MembershipError('MEMBERSHIP_ENVELOPE_INVALID', 'envelope', 'expected a signed membership', {}, cause);
  }
};

const untrustedReplyError = ({ validator }: VerifierStateReply, reason: string): IsochronError =>
  new IsochronError('REPLY_INVALID', 502, `the token state from ${validator} was ignored, because ${reason}`);

export class StateTrust {
  readonly #options: StateTrustOptions;
  #systemKey: string | undefined;
  #snapshot: Snapshot | undefined;
  #members: Members | undefined;
  /** Identifies the membership that was last fetched from each validator, so that it is fetched only once. */
  readonly #fetchedVersions = new Map<string, string>();
  /** The validators that have signed a reply. An unsigned reply in their name is forged. */
  readonly #signers = new Set<string>();
  /** Counts the revocations of group keys that this verifier has learned of. Earlier replies must not be used. */
  keyRevocations = 0;

  /** @throws MembershipError if the initial membership is invalid */
  constructor(options: StateTrustOptions) {
    this.#options = options;
    this.#systemKey = options.systemKey;
    if (options.membership !== undefined) this.#adopt(options.membership);
  }

  /**
   * Returns the reply with only the group keys that may be accepted.
   * @throws REPLY_INVALID, MembershipError, or the errors of `fetchMembership`
   */
  async authenticate(reply: VerifierStateReply): Promise<VerifierStateReply> {
    const members = await this.#updateMembership(reply);
    const { groupKeys, revocationVersion = 0, signature, validator: name } = reply;
    const validator = members?.byName(name);
    if (members === undefined || validator?.role !== 'validator')
      throw untrustedReplyError(reply, 'it is not a validator');
    if (groupKeys.length > 0 && groupKeys[0] !== toHex(members.groupKey ?? new Uint8Array()))
      throw untrustedReplyError(reply, 'it has an outdated token key');
    if (signature === undefined) {
      if (this.#signers.has(name)) throw untrustedReplyError(reply, 'it is not signed');
      return { ...reply, groupKeys: groupKeys.slice(0, 1) };
    }
    if (!ed25519Verify(validator.peerKey, signedStateBytes(this.#options.cluster, reply), fromHex(signature)))
      throw untrustedReplyError(reply, 'its signature is invalid');
    this.#signers.add(name);
    if (revocationVersion < members.revocationVersion) throw untrustedReplyError(reply, 'it has missed a revocation');
    return reply;
  }

  /** Fetches the validator's membership if the reply suggests that it differs from the one held here. */
  async #updateMembership(reply: VerifierStateReply): Promise<Members | undefined> {
    // Validators up to version 0.6 do not name their membership, but every change of validators replaces the key.
    const version = reply.membership ?? reply.groupKeys[0] ?? '';
    const knownVersions = [this.#snapshot?.hash, this.#snapshot?.groupKey].map((bytes) => bytes && toHex(bytes));
    if (!knownVersions.includes(version) && this.#fetchedVersions.get(reply.validator) !== version) {
      this.#adopt(await this.#options.fetchMembership(reply.validator));
      if (this.#members?.byName(reply.validator) !== undefined) this.#fetchedVersions.set(reply.validator, version);
    }
    return this.#members;
  }

  /** Verifies a membership and keeps it if it is newer, noting whether it has revoked the previous group key. */
  #adopt(envelope: unknown): void {
    const systemKey = this.#systemKey ?? readClaimedSystemKey(envelope);
    const snapshot = verifySnapshot(envelope, { systemKey, clusterId: this.#options.cluster });
    this.#systemKey = systemKey;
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
