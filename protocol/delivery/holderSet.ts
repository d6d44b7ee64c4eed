/**
 * Verifies the holder set (`HolderSet`) for resharing: the names and keys of the new holders, signed by an
 * administrator. Old holders verify it before they contribute. New holders use it to check that their shares belong to
 * the same secret (docs/wire.md).
 *
 * Resharing gives new holders their own shares of a secret without reconstructing it (`reshare.ts`). A share's value is
 * its Shamir share of the secret's encryption key, and a point is the public commitment to such a value.
 */
import { decode, encode } from 'cbor-x';
import { z } from 'zod';
import { concatBytes, fromBase64, utf8 } from '../bytes.ts';
import { equalBytes, hmacSha256, sha256 } from '../crypto.ts';
import { openCurve } from './curve.ts';
import { clientNameSchema } from './fields.ts';
import type { Share } from './limits.ts';
import { DeliveryError, keyBytes, publicKeyBytes, ShareError, sharesMin } from './limits.ts';
import { extractKeyShare, verifyShareValue } from './reshare.ts';
import { fingerprintOf, type SignedHolderSet, verifyDocument } from './signed.ts';

const bytesSchema = z.custom<Uint8Array>((value) => value instanceof Uint8Array);

/** The server's request that a holder take part in a resharing. A holder trusts only its `signed` field. */
const invitationSchema = z.object({
  reshare_id: z.string(),
  backup_id: z.string(),
  threshold: z.int().min(sharesMin),
  /** Index of this holder's share. */
  place: z.int(),
  to: z.array(z.object({ client_id: clientNameSchema, public_key: bytesSchema })).min(sharesMin),
  /** The signed holder set, as JSON. */
  signed: z.string().optional(),
});
export type ReshareInvitation = z.infer<typeof invitationSchema>;

/** The resharing that a holder is asked to approve. */
export interface HolderSet {
  /** The ID of this resharing. */
  readonly reshare_id: string;
  /** The backup whose shares are reshared. */
  readonly backup_id: string;
  /** Number of new shares needed to recover the secret. */
  readonly threshold: number;
  /** Index of this holder's share. */
  readonly place: number;
  /** The new holders, each with its name, public key and key fingerprint. */
  readonly to: readonly {
    readonly client_id: string;
    readonly public_key: Uint8Array;
    /**
     * The key's fingerprint. Compare it, for example by phone, with what `isochron delivery key` shows the new holder.
     */
    readonly fingerprint: string;
  }[];
  /** When an administrator signed the holder set, in Unix milliseconds. */
  readonly signed_at: number;
  /** The signing administrator's public key (`U…`). */
  readonly signer: string;
}

const invitationVersion = 5;
const macBytes = 32;

/** Encodes a resharing invitation, authenticated by an HMAC that is keyed with the commitment to the holder's share. */
export const encodeInvitation = (invitation: ReshareInvitation, point: Uint8Array): Uint8Array => {
  const payload = encode(invitation);
  return concatBytes(Uint8Array.of(invitationVersion), hmacSha256(point, payload), payload);
};

export interface TrustAnchor {
  readonly cluster: string;
  /** The cluster's public system key (`U…`). */
  readonly systemKey: string;
  readonly nowMs: number;
}

/** Maximum age of the signature. An older holder set may include people who have since left. */
const signatureAgeMsMax = 30 * 86_400_000;

/**
 * Verifies an invitation to a resharing, and returns the new holders.
 * @throws ShareError if the invitation is not for this share; DeliveryError if no administrator signed it
 */
export const readReshareInvitation = (bytes: Uint8Array, share: Share, trust: TrustAnchor): HolderSet => {
  const payload = bytes.subarray(1 + macBytes);
  const expected = hmacSha256(openCurve().publicKey(extractKeyShare(share)), payload);
  if (bytes[0] !== invitationVersion || !equalBytes(expected, bytes.subarray(1, 1 + macBytes)))
    throw new ShareError(
      'share',
      'the server requested a part of this share but could not prove that it knows the share',
    );
  const { place: shareIndex, reshare_id, signed: signedHolderSet } = invitationSchema.parse(decode(payload));
  if (signedHolderSet === undefined) throw unsignedError();
  const { admin, document, signer } = verifyDocument('circle', JSON.parse(signedHolderSet), trust);
  if (admin === undefined) throw unsignedError();
  const { backup_id, signed_at, threshold, to: recipients } = document;
  const invalidHolderSetError = (reason: string): DeliveryError =>
    new DeliveryError('SIGNATURE_INVALID', `the list of new holders cannot be used: ${reason}`);
  if (reshare_id !== document.reshare_id || backup_id !== share.backupId)
    throw invalidHolderSetError('it belongs to a different resharing');
  const signedAt = BigInt(signed_at) * 1_000_000n;
  if (signedAt < admin.validFromNs || signedAt > admin.validToNs)
    throw invalidHolderSetError("the administrator's authorisation was not valid at the time of signing");
  if (Math.abs(trust.nowMs - signed_at) > signatureAgeMsMax) {
    const formatDate = (ms: number): string => new Date(ms).toISOString().slice(0, 10);
    throw invalidHolderSetError(
      `it was signed on ${formatDate(signed_at)} and today is ${formatDate(trust.nowMs)}; ask an administrator to sign it again with 'isochron delivery reshare'`,
    );
  }
  if (!matchesSecret(document, share)) throw invalidHolderSetError('it belongs to a different secret than this share');
  const holders = recipients.map(({ client_id, public_key }) => {
    const key = fromBase64(public_key);
    return { client_id, public_key: key, fingerprint: fingerprintOf(key) };
  });
  if (new Set(holders.map(({ fingerprint }) => fingerprint)).size < recipients.length)
    throw invalidHolderSetError('the same key is listed under two names');
  return { reshare_id, backup_id, threshold, place: shareIndex, to: holders, signed_at, signer };
};

const unsignedError = (): DeliveryError =>
  new DeliveryError(
    'APPROVAL_NEEDED',
    'no administrator has signed the list of new holders; an administrator must run: isochron delivery reshare <backup>',
  );

/** Checks that the signed commitments belong to the same secret as this share. */
const matchesSecret = ({ points, sealed }: SignedHolderSet, share: Share): boolean => {
  const commitments = fromBase64(points);
  if (
    commitments.length !== share.threshold * publicKeyBytes ||
    !verifyShareValue(commitments, share.index, extractKeyShare(share))
  )
    return false;
  return share.isReshared === undefined || equalBytes(fromBase64(sealed), sha256(share.value.subarray(keyBytes)));
};

/**
 * Checks that an assembled share belongs to the secret in the signed holder set.
 * @throws DeliveryError
 */
export const verifyResharedShare = (
  signedHolderSet: unknown,
  share: Share,
  publicKey: Uint8Array,
  trust: Omit<TrustAnchor, 'nowMs'>,
): void => {
  const { admin, document } = verifyDocument('circle', signedHolderSet, trust);
  const ownEntry = document.to[share.index - 1];
  const isValid =
    admin !== undefined &&
    document.threshold === share.threshold &&
    document.to.length === share.total &&
    ownEntry !== undefined &&
    equalBytes(fromBase64(ownEntry.public_key), publicKey) &&
    equalBytes(fromBase64(document.points).subarray(0, publicKeyBytes), readFirstCommitment(share)) &&
    equalBytes(fromBase64(document.sealed), sha256(share.value.subarray(keyBytes)));
  if (!isValid) throw new DeliveryError('SIGNATURE_INVALID', 'this share is not part of the secret being reshared');
};

const headerBytes = 4;

const readFirstCommitment = ({ bytes }: Share): Uint8Array => bytes.subarray(headerBytes, headerBytes + publicKeyBytes);

// ── MACs from old holders to new holders ──

export const systemKeyMacBytes = 16;

/**
 * Computes a MAC that tells a new holder which system key to trust. The MAC is keyed with the sub-share, which no
 * server knows.
 */
export const systemKeyMac = (value: Uint8Array, systemKey: string): Uint8Array =>
  hmacSha256(value, utf8('isochron/delivery.mark/v1'), utf8(systemKey)).subarray(0, systemKeyMacBytes);

// ── Evidence: a holder's proof that it has a valid share ──

const evidenceMessage = (deliveryId: string): Uint8Array => utf8(`isochron/delivery.evidence/v1 ${deliveryId}`);

/** Proves knowledge of the share's value by signing with it. The signature can be verified against the commitments. */
export const signShareEvidence = (share: Share, deliveryId: string): Uint8Array =>
  openCurve().sign(extractKeyShare(share), evidenceMessage(deliveryId));

/**
 * Verifies the result of `signShareEvidence`.
 * @param point the commitment to the share's value (`commitmentAt`)
 */
export const verifyShareEvidence = (point: Uint8Array, deliveryId: string, evidence: Uint8Array): boolean =>
  openCurve().verify(point, evidenceMessage(deliveryId), evidence);
