/**
 * Who gets new shares of a secret: names and keys, signed by an administrator. The holders of the old shares check that
 * before they give anything, and the new ones that they got shares of the same secret (docs/wire.md).
 */
import { decode, encode } from 'cbor-x';
import { z } from 'zod';
import { concatBytes, fromBase64, utf8 } from '../bytes.ts';
import { equalBytes, hmacSha256, sha256 } from '../crypto.ts';
import { openCurve } from './curve.ts';
import { clientName } from './fields.ts';
import type { Share } from './limits.ts';
import { DeliveryError, keyBytes, publicKeyBytes, ShareError, sharesMin } from './limits.ts';
import { isValueAt, keyValueOf } from './reshare.ts';
import { fingerprintOf, openDocument, type SignedCircle } from './signed.ts';

const bytesOf = z.custom<Uint8Array>((value) => value instanceof Uint8Array);

/** What a server tells a holder. Earlier programs believe it; later ones only what is signed in it. */
const invitation = z.object({
  reshare_id: z.string(),
  backup_id: z.string(),
  threshold: z.int().min(sharesMin),
  /** Place of this holder's share. */
  place: z.int(),
  to: z.array(z.object({ client_id: clientName, public_key: bytesOf })).min(sharesMin),
  /** The signed circle as JSON. */
  signed: z.string().optional(),
});
export type ReshareInvitation = z.infer<typeof invitation>;

/** What a holder agrees to. */
export interface Circle {
  readonly reshare_id: string;
  /** Whose shares are split. */
  readonly backup_id: string;
  /** New shares that will give the secret. */
  readonly threshold: number;
  /** Place of this holder's share. */
  readonly place: number;
  readonly to: readonly {
    readonly client_id: string;
    readonly public_key: Uint8Array;
    /** To compare by phone with what `isochron delivery key` shows the new holder. */
    readonly fingerprint: string;
  }[];
  /** When an administrator signed it, Unix ms. */
  readonly signed_at: number;
  /** `U…`: the key of that administrator. */
  readonly signer: string;
}

const invitationVersion = 5;
const macBytes = 32;

/** Only who knows the points of a secret can make the HMAC, and its holder check it. */
export const invitationBytes = (given: ReshareInvitation, point: Uint8Array): Uint8Array => {
  const text = encode(given);
  return concatBytes(Uint8Array.of(invitationVersion), hmacSha256(point, text), text);
};

export interface Trust {
  readonly cluster: string;
  /** `U…` */
  readonly systemKey: string;
  readonly nowMs: number;
}

/** An older list may name somebody who has left since. */
const signedWithinMs = 30 * 86_400_000;

/** @throws ShareError when it is not for the holder of this share; DeliveryError when no administrator has signed it */
export const readReshareInvitation = (bytes: Uint8Array, share: Share, trust: Trust): Circle => {
  const text = bytes.subarray(1 + macBytes);
  const expected = hmacSha256(openCurve().publicKey(keyValueOf(share)), text);
  if (bytes[0] !== invitationVersion || !equalBytes(expected, bytes.subarray(1, 1 + macBytes)))
    throw new ShareError('share', 'the server that asks for a part of this share does not know it');
  const { place, reshare_id, signed } = invitation.parse(decode(text));
  if (signed === undefined) throw unsigned();
  const { admin, document, signer } = openDocument('circle', JSON.parse(signed), trust);
  if (admin === undefined) throw unsigned();
  const { backup_id, signed_at, threshold, to } = document;
  const refuse = (reason: string): DeliveryError =>
    new DeliveryError('SIGNATURE_INVALID', `the list of the new holders cannot be used: ${reason}`);
  if (reshare_id !== document.reshare_id || backup_id !== share.backupId) throw refuse('it is of other new shares');
  const signedAt = BigInt(signed_at) * 1_000_000n;
  if (signedAt < admin.validFromNs || signedAt > admin.validToNs)
    throw refuse('the mandate of its administrator had ended');
  if (Math.abs(trust.nowMs - signed_at) > signedWithinMs) {
    const [then, now] = [signed_at, trust.nowMs].map((ms) => new Date(ms).toISOString().slice(0, 10));
    throw refuse(
      `it was signed on ${then}, and today is ${now}; an administrator signs it again with delivery reshare`,
    );
  }
  if (!isOfSecret(document, share)) throw refuse('it is of another secret than this share');
  const holders = to.map(({ client_id, public_key }) => {
    const key = fromBase64(public_key);
    return { client_id, public_key: key, fingerprint: fingerprintOf(key) };
  });
  if (new Set(holders.map(({ fingerprint }) => fingerprint)).size < to.length)
    throw refuse('one key is there under two names');
  return { reshare_id, backup_id, threshold, place, to: holders, signed_at, signer };
};

const unsigned = (): DeliveryError =>
  new DeliveryError(
    'APPROVAL_NEEDED',
    'no administrator has signed who gets the new shares; one does it with: isochron delivery reshare <backup>',
  );

/** Whether the points that were signed are those of the secret of which this is a share. */
const isOfSecret = ({ points, sealed }: SignedCircle, share: Share): boolean => {
  const all = fromBase64(points);
  if (all.length !== share.threshold * publicKeyBytes || !isValueAt(all, share.index, keyValueOf(share))) return false;
  return share.isReshared === undefined || equalBytes(fromBase64(sealed), sha256(share.value.subarray(keyBytes)));
};

/**
 * Whether a share that its holder has put together belongs to the secret that the circle names.
 * @throws DeliveryError
 */
export const checkReshared = (
  signed: unknown,
  share: Share,
  publicKey: Uint8Array,
  trust: Omit<Trust, 'nowMs'>,
): void => {
  const { admin, document } = openDocument('circle', signed, trust);
  const own = document.to[share.index - 1];
  const isRight =
    admin !== undefined &&
    document.threshold === share.threshold &&
    document.to.length === share.total &&
    own !== undefined &&
    equalBytes(fromBase64(own.public_key), publicKey) &&
    equalBytes(fromBase64(document.points).subarray(0, publicKeyBytes), firstPointOf(share)) &&
    equalBytes(fromBase64(document.sealed), sha256(share.value.subarray(keyBytes)));
  if (!isRight)
    throw new DeliveryError('SIGNATURE_INVALID', 'this is no share of the secret that the old holders have');
};

const headBytes = 4;

const firstPointOf = ({ bytes }: Share): Uint8Array => bytes.subarray(headBytes, headBytes + publicKeyBytes);

// ── What holders tell each other ────────────────────────────────────────────

export const markBytes = 16;

/** With its part an old holder tells a new one which system key to believe. No server knows the value of the part. */
export const markOf = (value: Uint8Array, systemKey: string): Uint8Array =>
  hmacSha256(value, utf8('isochron/delivery.mark/v1'), utf8(systemKey)).subarray(0, markBytes);

// ── Evidence ────────────────────────────────────────────────────────────────

const evidenceText = (deliveryId: string): Uint8Array => utf8(`isochron/delivery.evidence/v1 ${deliveryId}`);

/** Proves that the holder knows the value of its share: a signature with it, which the points can check. */
export const shareEvidenceOf = (share: Share, deliveryId: string): Uint8Array =>
  openCurve().sign(keyValueOf(share), evidenceText(deliveryId));

/** @param point That of the value (`pointAt`). */
export const isEvidence = (point: Uint8Array, deliveryId: string, evidence: Uint8Array): boolean =>
  openCurve().verify(point, evidenceText(deliveryId), evidence);
