/**
 * What a share is, sizes and errors of delivery, in a file of their own because nodes that deliver nothing load them too. Each reason
 * has one error code, the same over NATS, REST and gRPC. After a status of 5xx or 429 a client may try again;
 * everything else would fail again.
 */
import { type ErrorDetails, IsochronError } from '../errors.ts';

/** One share, as its holder keeps it. */
export interface Share {
  /** Id of its backup: 32 hex digits. */
  readonly backupId: string;
  /** Shares that are needed for the secret. */
  readonly threshold: number;
  /** Shares that there are. */
  readonly total: number;
  /** Place of this one, from 1. */
  readonly index: number;
  /** The share itself, without its commitments. */
  readonly value: Uint8Array;
  /** The whole share as it is sealed and stored. Empty for one that was read from words. */
  readonly bytes: Uint8Array;
  /** Holders of older shares have made it. */
  readonly isReshared?: true;
}

/** A secret key of secp256k1. */
export const keyBytes = 32;
/** Compressed: 02 or 03, then x. */
export const publicKeyBytes = 33;
export const curveSignatureBytes = 64;
/** Largest secret that is shared, in bytes: longer data is better encrypted, and its key shared. */
export const secretBytesMax = 65_536;
export const sharesMin = 2;
export const sharesMax = 255;
/** A part of a new share, sealed for its holder. */
export const resharePartBytes = 114;
/** Longest reason for a failure, in characters. */
export const reasonCharsMax = 200;
/** Backups in one request. */
export const batchMax = 50;
/** The only way in which shares are sealed today (docs/wire.md); others will have other names. */
export const sealAlgorithm = 'ecies-secp256k1-aes256gcm-1';

// ── Errors ──────────────────────────────────────────────────────────────────

/** A secret cannot be shared this way, or a share cannot be used. `details.field` names what is wrong. */
export class ShareError extends IsochronError {
  constructor(field: string, message: string) {
    super('SHARE_INVALID', 400, message, { details: { field } });
  }
}

const refusals = {
  CLIENT_UNKNOWN: 404,
  CLIENT_EXISTS: 409,
  BACKUP_UNKNOWN: 404,
  DELIVERY_UNKNOWN: 404,
  APPROVAL_NEEDED: 403,
  KEY_MISMATCH: 403,
  SIGNATURE_INVALID: 401,
  REQUEST_EXPIRED: 401,
  REQUEST_REPEATED: 409,
  PROOF_INVALID: 403,
  WRONG_STATE: 409,
  RATE_LIMITED: 429,
  BATCH_FULL: 413,
  DELIVERY_AWAY: 503,
} as const;

export type DeliveryRefusal = keyof typeof refusals;

/** The server refuses a request; `code` says why. */
export class DeliveryError extends IsochronError {
  constructor(code: DeliveryRefusal, message: string, details: ErrorDetails = {}, cause?: unknown) {
    super(code, refusals[code], message, { details, cause });
  }
}
