/**
 * Encrypts data for one member with single-shot HPKE in base or PSK mode (RFC 9180), using DHKEM(X25519, HKDF-SHA256),
 * HKDF-SHA256 and AES-256-GCM. Existing libraries need the private key, but an identity only exposes key agreement.
 */
import { concatBytes, utf8 } from '../bytes.ts';
import { aesGcmOpen, aesGcmSeal, createKeyAgreement, hmacSha256 } from '../crypto.ts';
import { DecryptionError } from '../cryptoTypes.ts';
import type { RandomBytes } from './identity.ts';

/** The HPKE parameters, which must be the same for sender and receiver. */
export interface SealContext {
  /** Identifies the kind of data, such as `isochron/keys/v2`. */
  readonly info: Uint8Array;
  readonly aad?: Uint8Array;
  /** A pre-shared key of at least 32 bytes, and its ID. It selects PSK mode (RFC 9180 §5.1.2). */
  readonly psk?: { readonly id: Uint8Array; readonly key: Uint8Array };
  /** The cipher (RFC 9180 §7.3). Default: AES-256-GCM. AES-128-GCM exists only for the test vectors of Appendix A.1. */
  readonly aead?: 'aes-256-gcm' | 'aes-128-gcm';
}

const emptyBytes = new Uint8Array();
const publicKeyBytes = 32;
const nonceBytes = 12;
const modes = { base: 0, psk: 1 } as const;
const kemId = [0x00, 0x20] as const;
const kdfId = [0x00, 0x01] as const;
const cipherSuites = {
  'aes-128-gcm': { id: [0x00, 0x01], keyBytes: 16 },
  'aes-256-gcm': { id: [0x00, 0x02], keyBytes: 32 },
} as const;

/** The labelled extract and expand steps of RFC 9180 §4. No output here is longer than one block. */
const labeledKdf = (suite: Uint8Array) => {
  const labelBytes = (label: string): Uint8Array => concatBytes(utf8('HPKE-v1'), suite, utf8(label));
  return {
    extract: (salt: Uint8Array, label: string, ikm: Uint8Array): Uint8Array => hmacSha256(salt, labelBytes(label), ikm),
    expand: (key: Uint8Array, label: string, info: Uint8Array, length: number): Uint8Array =>
      hmacSha256(key, Uint8Array.of(0, length), labelBytes(label), info, Uint8Array.of(1)).slice(0, length),
  };
};

const kemKdf = labeledKdf(concatBytes(utf8('KEM'), Uint8Array.of(...kemId)));

/** The last step of Encap and Decap (RFC 9180 §4.1). */
const sharedSecret = (dhSecret: Uint8Array, ephemeralKey: Uint8Array, recipient: Uint8Array): Uint8Array => {
  const key = kemKdf.extract(emptyBytes, 'eae_prk', dhSecret);
  return kemKdf.expand(key, 'shared_secret', concatBytes(ephemeralKey, recipient), 32);
};

/** The key schedule (RFC 9180 §5.1). Returns the key and nonce for the first message. */
const keySchedule = (kemSecret: Uint8Array, { info, psk, aead = 'aes-256-gcm' }: SealContext) => {
  const { id, keyBytes } = cipherSuites[aead];
  const { extract, expand } = labeledKdf(concatBytes(utf8('HPKE'), Uint8Array.of(...kemId, ...kdfId, ...id)));
  const context = concatBytes(
    Uint8Array.of(psk === undefined ? modes.base : modes.psk),
    extract(emptyBytes, 'psk_id_hash', psk?.id ?? emptyBytes),
    extract(emptyBytes, 'info_hash', info),
  );
  const secret = extract(kemSecret, 'secret', psk?.key ?? emptyBytes);
  return { key: expand(secret, 'key', context, keyBytes), nonce: expand(secret, 'base_nonce', context, nonceBytes) };
};

/**
 * Seals `plaintext` for the owner of an X25519 key. Returns the ephemeral key (32 bytes), then the ciphertext with its
 * tag.
 * @throws KeyAgreementError, KeyLengthError
 */
export const sealFor = (
  publicKey: Uint8Array,
  plaintext: Uint8Array,
  context: SealContext,
  random: RandomBytes,
): Uint8Array => {
  const { publicKey: ephemeralKey, agree } = createKeyAgreement(random(32));
  const { key, nonce } = keySchedule(sharedSecret(agree(publicKey), ephemeralKey, publicKey), context);
  return concatBytes(ephemeralKey, aesGcmSeal(key, nonce, plaintext, context.aad ?? emptyBytes));
};

/** The recipient. `agree` computes X25519 with the private key that belongs to `publicKey`. */
export interface SealRecipient {
  readonly publicKey: Uint8Array;
  agree(publicKey: Uint8Array): Uint8Array;
}

/**
 * Decrypts sealed data.
 * @throws DecryptionError if the key or context is wrong, or if the data was modified
 */
export const openSealed = (
  sealed: Uint8Array,
  { publicKey, agree }: SealRecipient,
  context: SealContext,
): Uint8Array => {
  if (sealed.length < publicKeyBytes) throw new DecryptionError();
  const ephemeralKey = sealed.slice(0, publicKeyBytes);
  const { key, nonce } = keySchedule(
    sharedSecret(computeDhSecret(agree, ephemeralKey), ephemeralKey, publicKey),
    context,
  );
  return aesGcmOpen(key, nonce, sealed.subarray(publicKeyBytes), context.aad ?? emptyBytes);
};

/** Performs the key agreement. A small-order ephemeral key causes a `DecryptionError`, like any other forgery. */
const computeDhSecret = (agree: SealRecipient['agree'], ephemeralKey: Uint8Array): Uint8Array => {
  try {
    return agree(ephemeralKey);
  } catch (cause) {
    throw new DecryptionError({ cause });
  }
};
