/**
 * Distributes (deals) the shares of a secret to their holders. The dealer's machine splits the secret, encrypts (seals)
 * each share for its holder's key and signs a manifest. Only the holders can decrypt what leaves that machine
 * (docs/wire.md).
 */
import { fromBase64, toBase64, toHex, utf8 } from '../bytes.ts';
import { equalBytes, hmacSha256, sha256 } from '../crypto.ts';
import type { RandomBytes } from '../identity/identity.ts';
import { openCurve } from './curve.ts';
import type { Share } from './limits.ts';
import { sealSecret } from './reshare.ts';
import { confirmationProof, type ShareContext, sealShare } from './seal.ts';
import { splitSecret } from './share.ts';
import type { Manifest } from './signed.ts';

export interface ShareRecipient {
  /** The name under which the holder is registered. */
  readonly clientId: string;
  /** The holder's public key, for which its share is encrypted. */
  readonly publicKey: Uint8Array;
}

/** A share sealed for its holder, with the metadata that validators need. */
export interface SealedShare extends ShareRecipient {
  readonly deliveryId: string;
  readonly sealedAt: number;
  readonly encryptedShare: Uint8Array;
  /** SHA-256 of the holder's confirmation proof. Validators store only the digest, so they cannot forge the proof. */
  readonly digest: Uint8Array;
  /** The HMAC that authenticates the cluster's system key to the holder. */
  readonly origin: Uint8Array;
}

/**
 * Computes an HMAC that proves to a holder which system key (root of trust) belongs to the cluster. The HMAC is keyed
 * with the share, which the server does not know, so the server cannot substitute another system key.
 */
export const computeSystemKeyTag = (share: Uint8Array, deliveryId: string, systemKey: string): Uint8Array =>
  hmacSha256(sha256(share), utf8('isochron/delivery.system/v1'), utf8(deliveryId), utf8(systemKey));

interface SealOptions {
  readonly systemKey: string;
  /** The current time in whole milliseconds. */
  readonly now: number;
  readonly random: RandomBytes;
}

/**
 * Encrypts a share for its holder, and computes the values that let validators verify its delivery.
 * @param deliveryId a new ID for a new delivery, or the existing ID when a stored share is upgraded
 */
export const sealForHolder = (
  share: Pick<Share, 'backupId' | 'bytes' | 'index'>,
  { clientId, publicKey }: ShareRecipient,
  deliveryId: string,
  { now: nowMs, random, systemKey }: SealOptions,
): SealedShare => {
  const context: ShareContext = {
    deliveryId,
    clientId,
    backupId: share.backupId,
    share: share.index,
    timestamp: nowMs,
  };
  return {
    clientId,
    publicKey,
    deliveryId,
    sealedAt: nowMs,
    encryptedShare: sealShare(openCurve(), publicKey, share.bytes, context, random),
    digest: sha256(confirmationProof(share.bytes, deliveryId)),
    origin: computeSystemKeyTag(share.bytes, deliveryId, systemKey),
  };
};

/** Checks a confirmation proof against the digest that the validators stored. */
export const isValidProof = (digest: Uint8Array, proof: Uint8Array): boolean => equalBytes(sha256(proof), digest);

export interface DealtSecret {
  readonly backupId: string;
  readonly threshold: number;
  /** The Feldman commitments, against which resharing verifies each share. */
  readonly points: Uint8Array;
  /** The secret, encrypted with a key that only the holders can reconstruct together. */
  readonly sealed: Uint8Array;
  readonly shares: readonly Share[];
  readonly deliveries: readonly SealedShare[];
}

/** @throws ShareError if the secret or the threshold is out of range */
export const dealSecret = async (
  secret: Uint8Array,
  threshold: number,
  recipients: readonly ShareRecipient[],
  options: SealOptions,
): Promise<DealtSecret> => {
  const { random } = options;
  const { points, sealed, values } = sealSecret(secret, recipients.length, threshold, random);
  const shares = await splitSecret(secret, recipients.length, threshold, random, values);
  const deliveries: SealedShare[] = [];
  for (const [index, share] of shares.entries()) {
    const recipient = recipients[index];
    if (recipient !== undefined) deliveries.push(sealForHolder(share, recipient, toHex(random(16)), options));
  }
  return { backupId: shares[0]?.backupId ?? '', threshold, points, sealed, shares, deliveries };
};

/** Builds the manifest that the dealer signs. */
export const buildManifest = (
  { backupId, deliveries, points, sealed, threshold }: Omit<DealtSecret, 'shares'>,
  cluster: string,
): Manifest => ({
  cluster,
  backup_id: backupId,
  threshold,
  sealed_at: deliveries[0]?.sealedAt ?? 0,
  points: toBase64(points),
  sealed: toBase64(sealed),
  shares: deliveries.map((entry) => ({
    client_id: entry.clientId,
    public_key: toBase64(entry.publicKey),
    delivery_id: entry.deliveryId,
    digest: toBase64(entry.digest),
    origin: toBase64(entry.origin),
    seal: toBase64(sha256(entry.encryptedShare)),
  })),
});

/** Pairs the entries of a manifest with the sealed shares, in order. */
export const pairManifestWithShares = (
  { sealed_at: sealedAt, shares }: Manifest,
  sealed: readonly Uint8Array[],
): readonly SealedShare[] =>
  shares.map((entry, index) => ({
    clientId: entry.client_id,
    deliveryId: entry.delivery_id,
    sealedAt,
    publicKey: fromBase64(entry.public_key),
    digest: fromBase64(entry.digest),
    origin: fromBase64(entry.origin),
    encryptedShare: sealed[index] ?? new Uint8Array(),
  }));
