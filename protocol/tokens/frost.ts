/**
 * noble's implementation of FROST(Ed25519, SHA-512) (RFC 9591, section 6.1). It deals and validates key shares, and is
 * the reference for the faster signer in `thresholdSigner.ts`.
 */
import type { FROST } from '@noble/curves/abstract/frost.js';

let loadedFrost: FROST | undefined;

/**
 * noble's own `ed25519_FROST` checks the subgroup of every point twice, in `createFROST` and again in a hook. These
 * checks take most of its time, so this instance omits the hook.
 */
const createSuite = async (): Promise<FROST> => {
  const { createFROST } = await import('@noble/curves/abstract/frost.js');
  const { ed25519 } = await import('@noble/curves/ed25519.js');
  const { sha512 } = await import('@noble/hashes/sha2.js');
  // The challenge hash H2 has no prefix, which makes the result a plain Ed25519 signature.
  return createFROST({ name: 'FROST-ED25519-SHA512-v1', Point: ed25519.Point, hash: sha512, H2: '' });
};

/**
 * Loads FROST lazily, because it takes 40 ms and 9 MB. The result is cached because an import takes real time, which
 * would make simulations non-deterministic.
 */
export const loadFrost = async (): Promise<FROST> => {
  loadedFrost ??= await createSuite();
  return loadedFrost;
};
