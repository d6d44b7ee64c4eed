/** Creates a node's cryptographic identity. The secret keys never leave the closure that `createIdentity` creates. */

import { fromHex } from '../../protocol/bytes.ts';
import { createKeyAgreement, createSigner } from '../../protocol/crypto.ts';
import { nkeyOf } from '../../protocol/identity/identity.ts';
import { inverseSecret } from '../../protocol/identity/inverseSecret.ts';
import { decodeNkeySeed } from '../../protocol/nkeys.ts';
import type { Identity } from './world.ts';

export interface IdentityKeys extends Pick<Identity, 'name' | 'cluster'> {
  /** The node's Ed25519 signing key, as a NATS nkey seed (`SU…`). */
  readonly memberSeed: string;
  /** The X25519 secret key for key exchange (kex), in hex. */
  readonly kexSecret: string;
}

/** @throws NkeyError when the seed is malformed */
export const createIdentity = ({ name, cluster, memberSeed, kexSecret }: IdentityKeys): Identity => {
  const seed = decodeNkeySeed(memberSeed);
  const signer = createSigner(seed);
  const keyAgreement = createKeyAgreement(fromHex(kexSecret));
  const inverseKeyAgreement = createKeyAgreement(inverseSecret(fromHex(kexSecret)));
  return {
    name,
    cluster,
    peerId: nkeyOf(seed).publicKey,
    sign: (bytes) => signer.sign(bytes),
    agree: (publicKey) => keyAgreement.agree(publicKey),
    peerKey: (secret) => inverseKeyAgreement.agree(secret),
  };
};
