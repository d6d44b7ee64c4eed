/**
 * Encrypts data for the owner of an Ed25519 key by converting the key to Montgomery form (RFC 7748 §4.1) and using
 * HPKE. It is safe to use one key for both signing and decryption (https://eprint.iacr.org/2021/509).
 */
import { ed25519 } from '@noble/curves/ed25519.js';
import { createKeyAgreement } from '../crypto.ts';
import type { RandomBytes } from './identity.ts';
import { openSealed, type SealContext, sealFor } from './seal.ts';

/** @param publicKey a 32-byte Ed25519 key */
export const encryptToSigningKey = (
  publicKey: Uint8Array,
  plaintext: Uint8Array,
  context: SealContext,
  random: RandomBytes,
): Uint8Array => sealFor(ed25519.utils.toMontgomery(publicKey), plaintext, context, random);

/** @throws DecryptionError if the key or context is wrong, or if the data was modified */
export const decryptWithSigningKey = (seed: Uint8Array, sealed: Uint8Array, context: SealContext): Uint8Array =>
  openSealed(sealed, createKeyAgreement(ed25519.utils.toMontgomerySecret(seed)), context);
