/**
 * Generates the keys of encrypted sync groups.
 *
 * Up to release 0.7, `isochron replicate serve` generated a group's first key and chose the recipients of later ones.
 * Keys from later releases consist of 224 random bits and a checksum, which tells the two kinds apart. The mark is part
 * of the key so that it survives invitations and rotation entries that members on earlier releases pass on.
 */
import { concatBytes, fromHex, toHex, utf8 } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import type { RandomBytes } from '../../protocol/identity/identity.ts';
import { shareKeyBytes } from './seal.ts';

const secretBytes = 28;

const withChecksum = (secret: Uint8Array): string =>
  toHex(concatBytes(secret, sha256(utf8('isochron member key'), secret)).subarray(0, shareKeyBytes));

/** Returns a new key in hex. */
export const generateGroupKey = (random: { readonly bytes: RandomBytes }): string =>
  withChecksum(random.bytes(secretBytes));

/** Whether a key comes from release 0.7 or earlier. */
export const isLegacyKey = (key: string): boolean => withChecksum(fromHex(key).subarray(0, secretBytes)) !== key;
