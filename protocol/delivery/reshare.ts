/**
 * Verifiable secret redistribution: creates new shares for other holders without reconstructing the secret anywhere
 * (docs/wire.md).
 *
 * The server stores the encrypted secret, and every share contains a Shamir share (a "value") of the encryption key,
 * modulo the secp256k1 order. Each holder splits its value into sub-shares ("parts"), and the weighted sums of the
 * parts are new shares of the same key. Every value and part is verified against Feldman commitments ("points": the
 * coefficients times G), which reveal nothing about the key.
 *
 * Trade-off: backups created before resharing existed cannot be reshared, and anyone with the server's data and enough
 * old shares can still recover the secret.
 */
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { decode, encode } from 'cbor-x';
import { z } from 'zod';
import { concatBytes, toHex, utf8 } from '../bytes.ts';
import { aesGcmOpen, aesGcmSeal, equalBytes, sha256 } from '../crypto.ts';
import type { RandomBytes } from '../identity/identity.ts';
import { openCurve } from './curve.ts';
import { clientNameSchema } from './fields.ts';
import type { Share } from './limits.ts';
import { keyBytes, publicKeyBytes, ShareError } from './limits.ts';
import { openShare, type ShareContext, sealShare } from './seal.ts';

const { Point } = secp256k1;
const { Fn } = Point;

/** One Shamir share of the key for each holder, and the commitments that verify them. */
export interface FeldmanShares {
  /**
   * The Feldman commitments: one 33-byte curve point per polynomial coefficient. The first commits to the key itself.
   */
  readonly points: Uint8Array;
  /** The 32-byte Shamir shares, in order of share index. */
  readonly values: readonly Uint8Array[];
}

const randomScalar = (random: RandomBytes): Uint8Array => Fn.toBytes(Fn.create(BigInt(`0x${toHex(random(keyBytes))}`)));

/** Splits a key, or a share of a key, with Feldman's scheme. */
export const feldmanSplit = (key: Uint8Array, total: number, threshold: number, random: RandomBytes): FeldmanShares => {
  const coefficients = [key, ...Array.from({ length: threshold - 1 }, () => randomScalar(random))].map((item) =>
    Fn.fromBytes(item),
  );
  const valueAt = (shareIndex: number): bigint =>
    coefficients.reduceRight((sum, coefficient) => Fn.add(Fn.mul(sum, BigInt(shareIndex)), coefficient), Fn.ZERO);
  return {
    points: concatBytes(...coefficients.map((coefficient) => openCurve().publicKey(Fn.toBytes(coefficient)))),
    values: Array.from({ length: total }, (_, position) => Fn.toBytes(valueAt(position + 1))),
  };
};

const decodePoints = (points: Uint8Array) =>
  Array.from({ length: points.length / publicKeyBytes }, (_, position) =>
    Point.fromBytes(points.subarray(position * publicKeyBytes, (position + 1) * publicKeyBytes)),
  );

/** Checks that `points` holds `count` valid points and that the first one commits to the value being split. */
export const areValidCommitments = (points: Uint8Array, count: number, expectedFirstPoint: Uint8Array): boolean => {
  try {
    return decodePoints(points).length === count && equalBytes(points.subarray(0, publicKeyBytes), expectedFirstPoint);
  } catch {
    return false;
  }
};

/** Verifies the value at an index against the commitments. Returns false if the points are malformed. */
export const verifyShareValue = (points: Uint8Array, shareIndex: number, value: Uint8Array): boolean => {
  try {
    return equalBytes(openCurve().publicKey(value), commitmentAt(points, shareIndex));
  } catch {
    return false;
  }
};

/**
 * Computes the commitment to the value at an index (the value times G).
 * @throws if the points are malformed
 */
export const commitmentAt = (points: Uint8Array, shareIndex: number): Uint8Array =>
  decodePoints(points)
    .reduceRight((sum, point) => sum.multiplyUnsafe(BigInt(shareIndex)).add(point), Point.ZERO)
    .toBytes();

/** Computes the Lagrange coefficients for interpolation at zero. */
const lagrangeWeights = (indexes: readonly number[]): readonly bigint[] =>
  indexes.map((shareIndex) => {
    const otherIndexes = indexes.filter((otherIndex) => otherIndex !== shareIndex);
    const product = (factors: readonly number[]): bigint =>
      factors.reduce((sum, factor) => Fn.mul(sum, Fn.create(BigInt(factor))), Fn.ONE);
    return Fn.div(product(otherIndexes), product(otherIndexes.map((otherIndex) => otherIndex - shareIndex)));
  });

const interpolate = (indexes: readonly number[], values: readonly Uint8Array[]): Uint8Array => {
  const weights = lagrangeWeights(indexes);
  const terms = values.map((value, position) => Fn.mul(weights[position] ?? Fn.ZERO, Fn.fromBytes(value)));
  return Fn.toBytes(terms.reduce((sum, term) => Fn.add(sum, term), Fn.ZERO));
};

/**
 * Computes one commitment of the new polynomial. This takes up to a millisecond per part.
 * @throws if colluding holders chose parts that sum to the point at infinity
 */
export const combineCommitments = (
  parts: readonly Pick<SubShare, 'place' | 'points'>[],
  position: number,
): Uint8Array => {
  const weights = lagrangeWeights(parts.map(({ place: shareIndex }) => shareIndex));
  const offset = position * publicKeyBytes;
  const terms = parts.map(({ points }, part) =>
    Point.fromBytes(points.subarray(offset, offset + publicKeyBytes)).multiplyUnsafe(weights[part] ?? Fn.ZERO),
  );
  return terms.reduce((sum, term) => sum.add(term), Point.ZERO).toBytes();
};

// ── Secrets and shares ──────────────────────────────────────────────────────

const zeroNonce = new Uint8Array(12);
const emptyBytes = new Uint8Array();

/** The data that a server stores so that the holders can reshare a secret. */
export interface ResharableSecret {
  readonly points: Uint8Array;
  /** The secret, encrypted with the key that the holders share. */
  readonly sealed: Uint8Array;
}

/** Encrypts a secret with a new key, and splits that key. */
export const sealSecret = (
  secret: Uint8Array,
  total: number,
  threshold: number,
  random: RandomBytes,
): ResharableSecret & FeldmanShares => {
  const key = randomScalar(random);
  const sealed = aesGcmSeal(key, zeroNonce, secret, emptyBytes);
  const dealing = feldmanSplit(key, total, threshold, random);
  key.fill(0);
  return { ...dealing, sealed };
};

/** The version byte of a share that was created by resharing. */
const resharedVersion = 3;
const headerBytes = 4;
const checksumBytes = 32;
const idBytes = 16;

export const resharedBackupId = (threshold: number, total: number, { points, sealed }: ResharableSecret): string =>
  toHex(
    sha256(utf8('isochron/backup/v3'), Uint8Array.of(threshold, total), points, sha256(sealed)).subarray(0, idBytes),
  );

export const isResharedVersion = (version: number | undefined): boolean => version === resharedVersion;

const buildResharedShare = (
  threshold: number,
  total: number,
  index: number,
  value: Uint8Array,
  secret: ResharableSecret,
): Share => {
  const header = Uint8Array.of(resharedVersion, threshold, total, index);
  const body = concatBytes(header, secret.points, value, secret.sealed);
  return readResharedShare(concatBytes(body, sha256(body)));
};

/** @throws ShareError */
export const readResharedShare = (bytes: Uint8Array): Share => {
  const [, threshold = 0, total = 0, index = 0] = bytes;
  const body = bytes.subarray(0, -checksumBytes);
  if (bytes.length <= checksumBytes || !equalBytes(sha256(body), bytes.subarray(-checksumBytes)))
    throw new ShareError('share', 'the share was changed');
  const points = body.subarray(headerBytes, headerBytes + threshold * publicKeyBytes);
  const value = body.subarray(headerBytes + points.length);
  if (value.length <= keyBytes || index < 1 || index > total || threshold > total)
    throw new ShareError('share', 'this is not a backup share');
  const backupId = resharedBackupId(threshold, total, { points, sealed: value.subarray(keyBytes) });
  return { backupId, threshold, total, index, value, bytes, isReshared: true };
};

/**
 * Recovers the secret from enough shares of one backup.
 * @throws ShareError that identifies a forged share; DecryptionError
 */
export const combineResharedShares = (
  shares: readonly Share[],
  describeShare: (position: number) => string,
): Uint8Array => {
  const values = shares.map(extractKeyShare);
  for (const [position, { bytes, index, threshold }] of shares.entries()) {
    const points = bytes.subarray(headerBytes, headerBytes + threshold * publicKeyBytes);
    // A share that was typed in as mnemonic words has no commitments, so it cannot be verified here.
    if (points.length > 0 && !verifyShareValue(points, index, values[position] ?? emptyBytes))
      throw new ShareError('shares', `${describeShare(position)} was forged: it fails verification against its backup`);
  }
  const key = interpolate(
    shares.map(({ index }) => index),
    values,
  );
  return aesGcmOpen(key, zeroNonce, shares[0]?.value.subarray(keyBytes) ?? emptyBytes, emptyBytes);
};

/**
 * Extracts the holder's Shamir share of the encryption key. For a backup created before resharing was supported, the
 * result is only a random salt.
 */
export const extractKeyShare = ({ bytes, isReshared, value }: Share): Uint8Array =>
  isReshared ? value.subarray(0, keyBytes) : bytes.subarray(headerBytes, headerBytes + keyBytes);

// ── Parts of new shares ──

const bytesSchema = z.custom<Uint8Array>((value) => value instanceof Uint8Array);

/** The new holders in a resharing, each of which receives one sub-share from every contributing old holder. */
interface ReshareRecipients {
  readonly reshare_id: string;
  /** The backup whose shares are reshared. */
  readonly backup_id: string;
  /** Number of new shares needed to recover the secret. */
  readonly threshold: number;
  readonly to: readonly { readonly client_id: string; readonly public_key: Uint8Array }[];
}

const subShareSchema = z.object({
  /** Index of the share that was split. */
  place: z.int(),
  client_id: clientNameSchema,
  points: bytesSchema,
  /** The sub-share, sealed for the new holder. */
  sealed: bytesSchema,
  /** Authenticates the system key (`systemKeyMac`). Clients up to version 0.3 do not send it. */
  mark: bytesSchema.optional(),
});
export type SubShare = z.infer<typeof subShareSchema>;

/** The sub-shares from which a new holder assembles its share. */
const subShareBundleSchema = z.object({
  reshare_id: z.string(),
  backup_id: z.string(),
  total: z.int(),
  index: z.int(),
  sealed: bytesSchema,
  parts: z.array(subShareSchema).min(1),
  /**
   * The signed list of new holders, as JSON. It is absent, like the system key, if version 0.3 or earlier started the
   * resharing.
   */
  circle: z.string().optional(),
  system_key: z.string().optional(),
});
export type SubShareBundle = z.infer<typeof subShareBundleSchema>;

/** The first byte of a delivery that contains sub-shares instead of a complete share. */
const subShareBundleVersion = 4;

export const encodeSubShareBundle = (bundle: SubShareBundle): Uint8Array =>
  concatBytes(Uint8Array.of(subShareBundleVersion), encode(bundle));

export const isSubShareBundle = (bytes: Uint8Array): boolean => bytes[0] === subShareBundleVersion;

const subShareSealContext = (
  { reshare_id, backup_id }: Pick<SubShareBundle, 'reshare_id' | 'backup_id'>,
  clientId: string,
  shareIndex: number,
): ShareContext => ({ deliveryId: reshare_id, clientId, backupId: backup_id, share: shareIndex, timestamp: 0 });

/** Splits a holder's share and seals one part for each new holder. */
export const splitShare = (share: Share, recipients: ReshareRecipients, random: RandomBytes) => {
  const { points, values } = feldmanSplit(extractKeyShare(share), recipients.to.length, recipients.threshold, random);
  const sealed = recipients.to.map(({ client_id, public_key }, position) => {
    const context = subShareSealContext(recipients, client_id, share.index);
    return sealShare(openCurve(), public_key, values[position] ?? emptyBytes, context, random);
  });
  return { points, parts: sealed, values };
};

export const decodeSubShareBundle = (bytes: Uint8Array): SubShareBundle =>
  subShareBundleSchema.parse(decode(bytes.subarray(1)));

export interface AssembledShare {
  readonly share: Share;
  /** The value contributed by each old holder, in the order of `parts`. */
  readonly values: readonly Uint8Array[];
}

/**
 * Decrypts a client's parts with its private key and assembles the new share.
 * @throws ShareError that lists the holders whose parts are invalid
 */
export const assembleShare = (bundle: SubShareBundle, clientId: string, secret: Uint8Array): AssembledShare => {
  const { index, sealed, total } = bundle;
  const values = bundle.parts.map((item) => {
    try {
      const value = openShare(openCurve(), secret, item.sealed, subShareSealContext(bundle, clientId, item.place));
      return verifyShareValue(item.points, index, value) ? value : undefined;
    } catch {
      // The error below names the senders of all parts that cannot be decrypted.
      return undefined;
    }
  });
  const invalidSenders = bundle.parts
    .filter((_, position) => values[position] === undefined)
    .map(({ client_id }) => client_id);
  if (invalidSenders.length > 0)
    throw new ShareError(
      'share',
      `the part from ${invalidSenders.join(', ')} is invalid or was sealed for another key`,
    );
  const threshold = (bundle.parts[0]?.points.length ?? 0) / publicKeyBytes;
  const points = concatBytes(
    ...Array.from({ length: threshold }, (_, position) => combineCommitments(bundle.parts, position)),
  );
  const validValues = values.filter((item) => item !== undefined);
  const indexes = bundle.parts.map(({ place: shareIndex }) => shareIndex);
  const share = buildResharedShare(threshold, total, index, interpolate(indexes, validValues), { points, sealed });
  return { share, values: validValues };
};
