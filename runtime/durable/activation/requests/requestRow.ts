/**
 * The byte layout of one row in the table with which an actor recognises retried requests. A row holds the hash of the
 * request's id, its outcome, a checksum (fingerprint) of its event, its reply's length and a tag for its caller.
 * Numbers are big-endian.
 */

/** A row begins with the hash of the request's id. */
export const hashBytes = 8;
export const outcomeOffset = hashBytes;
export const fingerprintOffset = outcomeOffset + 1;
export const fingerprintBytes = 3;
export const replyLengthOffset = fingerprintOffset + fingerprintBytes;
export const replyLengthBytes = 2;
/** The tag identifies the caller's scope (requestScopes.ts). It is all zeros if the scope is unknown. */
export const tagOffset = replyLengthOffset + replyLengthBytes;
export const tagBytes = 8;
export const rowBytes = tagOffset + tagBytes;

// For a few bytes, these loops are several times as fast as the native methods of `Buffer`.

export const readNumber = (bytes: Uint8Array, offset: number, length: number): number => {
  let value = 0;
  for (let i = 0; i < length; i++) value = (value << 8) | (bytes[offset + i] ?? 0);
  return value;
};

export const bytesMatch = (a: Uint8Array, aOffset: number, b: Uint8Array, bOffset: number, length: number): boolean => {
  for (let i = 0; i < length; i++) if (a[aOffset + i] !== b[bOffset + i]) return false;
  return true;
};

export const copyBytes = (
  from: Uint8Array,
  fromOffset: number,
  to: Uint8Array,
  toOffset: number,
  length: number,
): void => {
  for (let i = 0; i < length; i++) to[toOffset + i] = from[fromOffset + i] ?? 0;
};
