/**
 * The share type, size limits and errors for splitting a secret into shares (Shamir) and delivering them to their
 * holders. A backup is one secret with its shares. Resharing gives new holders their own shares of the same secret.
 *
 * These definitions are in their own file because nodes that deliver no shares also load them. Error codes are the same
 * over NATS, REST and gRPC. Clients may retry after status 429 or 5xx; all other errors are permanent.
 */
import { type ErrorDetails, IsochronError } from '../errors.ts';

/** One share of a secret, as stored by its holder. */
export interface Share {
  /** The backup ID, as 32 hex digits. */
  readonly backupId: string;
  /** Number of shares needed to recover the secret. */
  readonly threshold: number;
  /** Total number of shares. */
  readonly total: number;
  /** Index of this share, starting at 1. */
  readonly index: number;
  /** The Shamir share itself, without the header and the commitments that `bytes` also contains. */
  readonly value: Uint8Array;
  /** The complete encoded share. It is empty if the share was parsed from a mnemonic phrase. */
  readonly bytes: Uint8Array;
  /** Set if the share was created by resharing. */
  readonly isReshared?: true;
}

/** After a holder has retried a delivery this many times, an operator must intervene. */
export const deliveryRetriesMax = 5;

/** Length of a secp256k1 private key. */
export const keyBytes = 32;
/** Length of a compressed public key: 02 or 03, followed by x. */
export const publicKeyBytes = 33;
export const curveSignatureBytes = 64;
/** Maximum size of a secret in bytes. For larger data, encrypt it and share the key. */
export const secretBytesMax = 65_536;
export const sharesMin = 2;
export const sharesMax = 255;
/** Length of one encrypted sub-share, which an old holder sends to a new holder during a resharing. */
export const sealedSubShareBytes = 114;
/** Maximum length of a failure reason, in characters. */
export const reasonCharsMax = 200;
/** Maximum number of backups in one batch request. */
export const batchSizeMax = 50;
/** The only sealing algorithm so far (docs/wire.md). */
export const sealAlgorithm = 'ecies-secp256k1-aes256gcm-1';

// ── Errors ──────────────────────────────────────────────────────────────────

/** A secret cannot be shared as requested, or a share is invalid. `details.field` identifies the invalid input. */
export class ShareError extends IsochronError {
  constructor(field: string, message: string) {
    super('SHARE_INVALID', 400, message, { details: { field } });
  }
}

const statusByErrorCode = {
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

/** The error codes with which the server rejects a delivery request. */
export type DeliveryRefusal = keyof typeof statusByErrorCode;

/** The server rejected a request. `code` gives the reason. */
export class DeliveryError extends IsochronError {
  constructor(code: DeliveryRefusal, message: string, details: ErrorDetails = {}, cause?: unknown) {
    super(code, statusByErrorCode[code], message, { details, cause });
  }
}
