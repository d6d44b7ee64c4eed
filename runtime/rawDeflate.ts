/** Raw deflate (RFC 1951), tuned for speed rather than size. */
import { constants, deflateRawSync, inflateRawSync } from 'node:zlib';

/** Raw deflate compression (RFC 1951) at the fastest level, for the `compression` option of `createSyncManager`. */
export const rawDeflate = {
  deflate: (bytes: Uint8Array): Uint8Array => deflateRawSync(bytes, { level: constants.Z_BEST_SPEED }),
  /** @throws Error if the input is not valid deflate data, or inflates to more than `bytesMax` */
  inflate: (bytes: Uint8Array, bytesMax: number): Uint8Array => inflateRawSync(bytes, { maxOutputLength: bytesMax }),
};
