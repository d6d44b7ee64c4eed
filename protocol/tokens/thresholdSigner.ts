/**
 * The two rounds of a FROST(Ed25519, SHA-512) signature (RFC 9591), with one validator's share of the group key.
 *
 * A signer checks that every commitment of another signer lies in the prime-order subgroup, and does so once. It need
 * not check its own, because it compares them with those that it generated. Secret scalars are handled only by
 * libsodium, in constant time. The tests compare every result with noble's general implementation (`frost.ts`).
 */
import { concatBytes, toHex, utf8 } from '../bytes.ts';
import { createSha512, ed25519Verify, equalBytes } from '../crypto.ts';
import { IsochronError } from '../errors.ts';
import type { RandomBytes } from '../identity/identity.ts';
import type { GroupShare } from './groupKey.ts';
import { loadSodium, type Sodium } from './sodium.ts';

export type ThresholdShare = Extract<GroupShare, { readonly scheme: 'frost' }>;

/** A signer's commitment to two nonces. */
export interface Commitment {
  /** Index of the signer's share, starting at 1. */
  readonly index: number;
  /** The two commitments are 32-byte curve points. */
  readonly hiding: Uint8Array;
  readonly binding: Uint8Array;
}
/** A commitment with its nonces, which must stay secret like the share. Signing erases them. */
export interface PreparedCommitment {
  readonly nonces: { readonly hiding: Uint8Array; readonly binding: Uint8Array };
  readonly commitment: Commitment;
}
export interface SignatureShare {
  readonly index: number;
  /** The signature share, a 32-byte scalar. */
  readonly part: Uint8Array;
}

/**
 * Threshold signing failed. `signers` lists those that sent an invalid commitment or signature share, and is empty if
 * the request was invalid.
 */
export class SigningError extends IsochronError {
  readonly signers: readonly number[];

  constructor(message: string, signers: readonly number[] = [], cause?: unknown) {
    super('SIGNING_FAILED', 502, message, { details: { signers: signers.map(String) }, cause });
    this.signers = signers;
  }
}

const scalarBytes = 32;
const contextString = 'FROST-ED25519-SHA512-v1';
/** The prefixes of the hash functions H1, H3, H4 and H5. H2 has none, which makes the result an Ed25519 signature. */
const labels = {
  bindingFactor: utf8(`${contextString}rho`),
  nonce: utf8(`${contextString}nonce`),
  message: utf8(`${contextString}msg`),
  commitments: utf8(`${contextString}com`),
};

const sha512 = (...parts: readonly Uint8Array[]): Uint8Array => {
  const hasher = createSha512();
  hasher.update(concatBytes(...parts));
  return hasher.digest();
};

/** Encodes a share index, which is at most 255, as a little-endian scalar. */
const indexScalar = (index: number): Uint8Array => new Uint8Array(scalarBytes).fill(index, 0, 1);

/** What a signer has computed for one message. */
interface SigningSession {
  readonly indexes: readonly number[];
  /** Each signer's contribution to the group commitment, in the order of `indexes`. */
  readonly commitmentShares: readonly Uint8Array[];
  readonly groupCommitment: Uint8Array;
  readonly challenge: Uint8Array;
  readonly ownPart: Uint8Array;
}

/** A FROST signer. Signing takes about a millisecond of CPU time for each other signer. */
export class ThresholdSigner {
  readonly #sodium: Sodium;
  readonly #share: ThresholdShare;
  /** The key share times its Lagrange coefficient. All tokens of a batch have the same signers, and so reuse it. */
  #weightedShare: { readonly signers: string; readonly scalar: Uint8Array } | undefined;

  constructor(sodium: Sodium, share: ThresholdShare) {
    this.#sodium = sodium;
    this.#share = share;
  }

  /** Round one: generates nonces and their commitment. */
  prepare(random: RandomBytes): PreparedCommitment {
    const { index, secret } = this.#share;
    const generateNonce = () => this.#hashToScalar(labels.nonce, random(scalarBytes), secret.signingShare);
    const nonces = { hiding: generateNonce(), binding: generateNonce() };
    const commitment = {
      index,
      hiding: this.#multiplyBase(nonces.hiding),
      binding: this.#multiplyBase(nonces.binding),
    };
    return { nonces, commitment };
  }

  /**
   * Round two: computes this signer's signature share.
   * @throws SigningError if a commitment is invalid, or if the nonces were already used
   */
  sign(prepared: PreparedCommitment, commitments: readonly Commitment[], message: Uint8Array): SignatureShare {
    return { index: this.#share.index, part: this.#sign(prepared, commitments, message).ownPart };
  }

  /**
   * Round two for the coordinator: adds its own signature share to those of the other signers, and returns the verified
   * 64-byte Ed25519 signature.
   * @throws SigningError as `sign` does, or listing the signers with invalid shares
   */
  aggregate(
    prepared: PreparedCommitment,
    commitments: readonly Commitment[],
    message: Uint8Array,
    otherShares: readonly SignatureShare[],
  ): Uint8Array {
    const session = this.#sign(prepared, commitments, message);
    const sum = otherShares.reduce(
      (total, { part }) => this.#sodium.crypto_core_ed25519_scalar_add(total, part),
      session.ownPart,
    );
    const signature = concatBytes(session.groupCommitment, sum);
    if (ed25519Verify(this.#share.groupKey, message, signature)) return signature;
    const cheaters = otherShares.filter((share) => !this.#isValidShare(session, share)).map(({ index }) => index);
    if (cheaters.length === 0) throw new SigningError('the commitments, the message and the parts do not match');
    throw new SigningError(`invalid signature shares from signers ${cheaters.join(', ')}`, cheaters);
  }

  /** Erases the nonces whatever the outcome, because using them twice would reveal the key share. */
  #sign(prepared: PreparedCommitment, commitments: readonly Commitment[], message: Uint8Array): SigningSession {
    const { hiding, binding } = prepared.nonces;
    if (this.#sodium.is_zero(hiding)) throw new SigningError('these nonces were already used');
    try {
      return this.#computeSession(prepared, this.#sortAndCheck(commitments, prepared.commitment), message);
    } finally {
      hiding.fill(0);
      binding.fill(0);
    }
  }

  #sortAndCheck(commitments: readonly Commitment[], own: Commitment): readonly Commitment[] {
    const { threshold, validators } = this.#share;
    const sorted = commitments.toSorted((a, b) => a.index - b.index);
    const isValidIndex = ({ index }: Commitment, position: number): boolean =>
      Number.isInteger(index) && index > (sorted[position - 1]?.index ?? 0) && index <= validators;
    if (sorted.length < threshold || !sorted.every(isValidIndex))
      throw new SigningError(`expected commitments from at least ${threshold} different signers of ${validators}`);
    const listed = sorted.find(({ index }) => index === own.index);
    if (listed === undefined || !equalBytes(listed.hiding, own.hiding) || !equalBytes(listed.binding, own.binding))
      throw new SigningError("this signer's commitment is missing or was changed");
    return sorted;
  }

  /** Implements sections 4.4 to 4.6 and 5.2 of RFC 9591. */
  #computeSession({ nonces }: PreparedCommitment, sorted: readonly Commitment[], message: Uint8Array): SigningSession {
    const { crypto_core_ed25519_scalar_add: add, crypto_core_ed25519_scalar_mul: multiply } = this.#sodium;
    const { groupKey, index: ownIndex } = this.#share;
    const encoded = sorted.flatMap(({ index, hiding, binding }) => [indexScalar(index), hiding, binding]);
    const prefix = concatBytes(groupKey, sha512(labels.message, message), sha512(labels.commitments, ...encoded));
    const bindingFactor = (index: number) => this.#hashToScalar(labels.bindingFactor, prefix, indexScalar(index));
    const ownNonce = add(nonces.hiding, multiply(nonces.binding, bindingFactor(ownIndex)));
    const commitmentShares = sorted.map((commitment) =>
      commitment.index === ownIndex
        ? this.#multiplyBase(ownNonce)
        : this.#bindCommitment(commitment, bindingFactor(commitment.index)),
    );
    const groupCommitment = commitmentShares.reduce((sum, point) => this.#sodium.crypto_core_ed25519_add(sum, point));
    const challenge = this.#hashToScalar(groupCommitment, groupKey, message);
    const indexes = sorted.map(({ index }) => index);
    const ownPart = add(ownNonce, multiply(this.#weighShare(indexes), challenge));
    return { indexes, commitmentShares, groupCommitment, challenge, ownPart };
  }

  /**
   * Computes another signer's share of the group commitment. libsodium's multiplication applies the same checks to the
   * binding commitment that are applied here to the hiding one: canonical, in the subgroup, and not the identity.
   */
  #bindCommitment({ index, hiding, binding }: Commitment, bindingFactor: Uint8Array): Uint8Array {
    const sodium = this.#sodium;
    try {
      if (!sodium.crypto_core_ed25519_is_valid_point(hiding)) throw new RangeError('invalid hiding commitment');
      return sodium.crypto_core_ed25519_add(hiding, sodium.crypto_scalarmult_ed25519_noclamp(bindingFactor, binding));
    } catch (cause) {
      throw new SigningError(`the commitment of signer ${index} is not in the prime-order subgroup`, [index], cause);
    }
  }

  /** Verifies one signature share (RFC 9591, section 5.4). */
  #isValidShare({ indexes, commitmentShares, challenge }: SigningSession, { index, part }: SignatureShare): boolean {
    const sodium = this.#sodium;
    const commitmentShare = commitmentShares[indexes.indexOf(index)];
    const publicShare = this.#share.public.verifyingShares[toHex(indexScalar(index))];
    if (commitmentShare === undefined || publicShare === undefined) return false;
    // libsodium would ignore the top bit of an unreduced scalar, and refuses to multiply by zero.
    const reducedPart = sodium.crypto_core_ed25519_scalar_reduce(concatBytes(part, new Uint8Array(scalarBytes)));
    if (!equalBytes(reducedPart, part) || sodium.is_zero(part)) return false;
    const weight = sodium.crypto_core_ed25519_scalar_mul(challenge, this.#lagrangeCoefficient(indexes, index));
    const weightedShare = sodium.crypto_scalarmult_ed25519_noclamp(weight, publicShare);
    return equalBytes(this.#multiplyBase(part), sodium.crypto_core_ed25519_add(commitmentShare, weightedShare));
  }

  #weighShare(indexes: readonly number[]): Uint8Array {
    const signers = indexes.join();
    if (this.#weightedShare?.signers !== signers) {
      const { index, secret } = this.#share;
      const coefficient = this.#lagrangeCoefficient(indexes, index);
      const scalar = this.#sodium.crypto_core_ed25519_scalar_mul(coefficient, secret.signingShare);
      this.#weightedShare = { signers, scalar };
    }
    return this.#weightedShare.scalar;
  }

  /** Implements section 4.2 of RFC 9591. */
  #lagrangeCoefficient(indexes: readonly number[], index: number): Uint8Array {
    const { crypto_core_ed25519_scalar_mul: multiply, crypto_core_ed25519_scalar_sub: subtract } = this.#sodium;
    const product = (factors: readonly Uint8Array[]) => factors.reduce((total, factor) => multiply(total, factor));
    const others = indexes.filter((other) => other !== index).map(indexScalar);
    const denominator = product(others.map((other) => subtract(other, indexScalar(index))));
    return multiply(product(others), this.#sodium.crypto_core_ed25519_scalar_invert(denominator));
  }

  #multiplyBase(scalar: Uint8Array): Uint8Array {
    return this.#sodium.crypto_scalarmult_ed25519_base_noclamp(scalar);
  }

  #hashToScalar(...parts: readonly Uint8Array[]): Uint8Array {
    return this.#sodium.crypto_core_ed25519_scalar_reduce(sha512(...parts));
  }
}

/** Creates a signer for one validator's share. */
export const createThresholdSigner = async (share: ThresholdShare): Promise<ThresholdSigner> =>
  new ThresholdSigner(await loadSodium(), share);
