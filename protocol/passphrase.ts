/**
 * Passphrase encryption for holders' key files and cluster directory backups. The format is a version byte, log2 of the
 * scrypt cost, a 16-byte salt, and AES-256-GCM ciphertext whose key and nonce are derived with scrypt.
 */
import { concatBytes, utf8 } from './bytes.ts';
import { aesGcmOpen, aesGcmSeal, scrypt } from './crypto.ts';
import { DecryptionError } from './cryptoTypes.ts';
import { IsochronError } from './errors.ts';

const version = 1;
const saltBytes = 16;
const headerBytes = 2 + saltBytes;
const keyBytes = 32;
const nonceBytes = 12;
/** The default scrypt cost (log2). Each guess then takes 128 MiB and a third of a second. */
const log2CostDefault = 17;
/** The maximum scrypt cost (log2). A higher cost would let a forged file exhaust memory. */
const log2CostMax = 20;

/** The passphrase is wrong or the data was modified. The two cases cannot be distinguished. */
export class PassphraseError extends IsochronError {
  constructor() {
    super('PASSPHRASE_WRONG', 403, 'the passphrase is wrong, or the file was changed');
  }
}

/** Derives the key and nonce. The passphrase is normalised because systems may encode it with different code points. */
const deriveKeyAndNonce = (passphrase: string, header: Uint8Array) => {
  const bytes = scrypt(
    utf8(passphrase.normalize('NFKC')),
    header.subarray(2),
    2 ** (header[1] ?? 0),
    keyBytes + nonceBytes,
  );
  return { key: bytes.subarray(0, keyBytes), nonce: bytes.subarray(keyBytes) };
};

/**
 * Encrypts bytes with a passphrase.
 * @param random returns the given number of random bytes
 */
export const encryptWithPassphrase = (
  passphrase: string,
  bytes: Uint8Array,
  random: (length: number) => Uint8Array,
  log2Cost: number = log2CostDefault,
): Uint8Array => {
  const header = concatBytes(Uint8Array.of(version, log2Cost), random(saltBytes));
  const { key, nonce } = deriveKeyAndNonce(passphrase, header);
  return concatBytes(header, aesGcmSeal(key, nonce, bytes, header));
};

/** @throws PassphraseError */
export const decryptWithPassphrase = (passphrase: string, encrypted: Uint8Array): Uint8Array => {
  const [formatVersion, log2Cost = 0] = encrypted;
  if (formatVersion !== version || log2Cost < 1 || log2Cost > log2CostMax || encrypted.length < headerBytes)
    throw new PassphraseError();
  const header = encrypted.subarray(0, headerBytes);
  const { key, nonce } = deriveKeyAndNonce(passphrase, header);
  try {
    return aesGcmOpen(key, nonce, encrypted.subarray(headerBytes), header);
  } catch (error) {
    if (error instanceof DecryptionError) throw new PassphraseError();
    throw error;
  }
};
