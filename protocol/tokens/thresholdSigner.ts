/** The two rounds of a FROST(Ed25519, SHA-512) signature (RFC 9591), with one validator's share of the group key. */
import type { FROST, NonceCommitments, Nonces } from '@noble/curves/abstract/frost.js';
import { IsochronError } from '../errors.ts';
import type { RandomBytes } from '../identity/identity.ts';
import { loadFrost } from './frost.ts';
import type { GroupShare } from './groupKey.ts';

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
  readonly nonces: Nonces;
  readonly commitment: Commitment;
}
export interface SignatureShare {
  readonly index: number;
  /** The signature share, a 32-byte scalar. */
  readonly part: Uint8Array;
}

/**
 * Threshold signing failed. `signers` lists those that sent an invalid signature share, and is empty if the request was
 * invalid.
 */
export class SigningError extends IsochronError {
  readonly signers: readonly number[];

  constructor(signers: readonly number[], cause: unknown) {
    const description =
      signers.length === 0
        ? 'the commitments, the message and the parts do not match'
        : `invalid signature shares from signers ${signers.join(', ')}`;
    super('SIGNING_FAILED', 502, description, { details: { signers: signers.map(String) }, cause });
    this.signers = signers;
  }
}

/** A FROST signer. Each call takes milliseconds of CPU time, so run it in a worker thread. */
export interface ThresholdSigner {
  /** Round one: generates nonces and their commitment. */
  prepare(random: RandomBytes): PreparedCommitment;
  /**
   * Round two: computes this signer's signature share.
   * @throws SigningError if its own commitment is missing or its nonces were already used
   */
  sign(prepared: PreparedCommitment, commitments: readonly Commitment[], message: Uint8Array): SignatureShare;
  /**
   * Aggregates the signature shares into a 64-byte Ed25519 signature.
   * @throws SigningError that lists the signers with invalid parts
   */
  join(commitments: readonly Commitment[], message: Uint8Array, parts: readonly SignatureShare[]): Uint8Array;
}

/** Creates a signer for one validator's share. */
export const createThresholdSigner = async (share: ThresholdShare): Promise<ThresholdSigner> => {
  const frost = await loadFrost();
  const { secret, index: ownIndex } = share;
  const toNonceCommitments = (commitments: readonly Commitment[]): NonceCommitments[] =>
    commitments.map(({ index, hiding, binding }) => ({
      identifier: frost.Identifier.fromNumber(index),
      hiding: Uint8Array.from(hiding),
      binding: Uint8Array.from(binding),
    }));
  return {
    prepare: (random) => {
      const { nonces, commitments } = frost.commit(secret, (length = 32) => Uint8Array.from(random(length)));
      return { nonces, commitment: { index: ownIndex, hiding: commitments.hiding, binding: commitments.binding } };
    },
    sign: ({ nonces }, commitments, message) => {
      try {
        return {
          index: ownIndex,
          part: frost.signShare(secret, share.public, nonces, toNonceCommitments(commitments), message),
        };
      } catch (cause) {
        throw new SigningError([], cause);
      }
    },
    join: (commitments, message, parts) => {
      const partsById = Object.fromEntries(parts.map(({ index, part }) => [frost.Identifier.fromNumber(index), part]));
      try {
        return frost.aggregate(share.public, toNonceCommitments(commitments), message, partsById);
      } catch (cause) {
        throw new SigningError(findInvalidSigners(frost, cause, commitments), cause);
      }
    },
  };
};

/** Maps the identifiers by which noble reports cheaters to share indices. */
const findInvalidSigners = (frost: FROST, error: unknown, commitments: readonly Commitment[]): readonly number[] => {
  const { cheaters = [] } = error as { readonly cheaters?: readonly string[] };
  return commitments.map(({ index }) => index).filter((index) => cheaters.includes(frost.Identifier.fromNumber(index)));
};
