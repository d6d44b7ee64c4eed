/**
 * Reads the disk keys from the delivery tables or a backup of them. A rotation takes several writes, and can stop after
 * any of them. Until it has finished, the tables therefore have two keys, and any row may use either.
 */
import { toHex, utf8 } from '../../protocol/bytes.ts';
import { aesGcmOpen, hkdfSha256 } from '../../protocol/crypto.ts';
import type { KeyAgreement } from '../../protocol/cryptoTypes.ts';
import { openSealed } from '../../protocol/identity/seal.ts';
import type { Tables } from '../../storage/store.ts';

export interface DiskKeys {
  readonly current: Uint8Array;
  /** The previous key, while some data may still be encrypted with it. */
  readonly previous: Uint8Array | undefined;
}

export const nonceBytes = 12;
export const diskKeyContext = utf8('isochron/delivery.disk/v1');
export const sealedDiskKeyPrefix = 'disk_key.';
/** The meta entry for the previous disk key, which is encrypted with the current one. */
export const previousDiskKeyEntry = 'former_disk_key';

export const sealedDiskKeyEntry = (kexKey: Uint8Array): string => `${sealedDiskKeyPrefix}${toHex(kexKey)}`;

export const readMeta = (tables: Tables, name: string): Uint8Array | undefined => {
  const value = tables.rows('SELECT value FROM meta WHERE name = ?', name)[0]?.[0];
  return value instanceof Uint8Array ? value : undefined;
};

/** Lists the meta entries in which the disk key is sealed for a validator. If there are none, only its creator has it. */
export const listSealedEntries = (tables: Tables): readonly string[] =>
  tables.rows(`SELECT name FROM meta WHERE name LIKE '${sealedDiskKeyPrefix}%'`).flat().map(String);

/** Returns a text that changes whenever the stored disk keys do. */
export const diskKeysVersion = (tables: Tables): string =>
  String(tables.row("SELECT group_concat(hex(value)) FROM meta WHERE name LIKE '%disk_key%'")?.[0]);

const decrypt = (key: Uint8Array, ciphertext: Uint8Array, location: string): Uint8Array =>
  aesGcmOpen(key, ciphertext.subarray(0, nonceBytes), ciphertext.subarray(nonceBytes), utf8(location));

/** Returns undefined if authentication fails, because the data was encrypted with another key or is corrupt. */
export const tryDecrypt = (key: Uint8Array, ciphertext: Uint8Array, location: string): Uint8Array | undefined => {
  try {
    return decrypt(key, ciphertext, location);
  } catch {
    return undefined;
  }
};

/** @throws DecryptionError if neither key fits */
export const decryptWithKeys = (
  { current, previous }: DiskKeys,
  ciphertext: Uint8Array,
  location: string,
): Uint8Array => (previous && tryDecrypt(previous, ciphertext, location)) ?? decrypt(current, ciphertext, location);

/**
 * Returns the keys of these tables, given candidates for the current key. A candidate is right if it decrypts the
 * previous key or a sample row. Some rows may be corrupt, so one match is enough.
 */
export const findDiskKeys = (
  tables: Tables,
  candidates: readonly (() => Uint8Array | undefined)[],
): DiskKeys | undefined => {
  const samplesSql = `SELECT seed, 'server_key' FROM server_key UNION ALL
    SELECT * FROM (SELECT kept_share, delivery_id FROM delivery WHERE kept_share IS NOT NULL LIMIT 1)`;
  const sampleRows = tables.rows(samplesSql) as unknown as readonly (readonly [Uint8Array, string])[];
  const encryptedPreviousKey = readMeta(tables, previousDiskKeyEntry);
  for (const unseal of candidates) {
    try {
      const current = unseal();
      if (current === undefined) continue;
      if (encryptedPreviousKey !== undefined)
        return { current, previous: decrypt(current, encryptedPreviousKey, previousDiskKeyEntry) };
      const fitsSample = sampleRows.some(([ciphertext, location]) => tryDecrypt(current, ciphertext, location));
      if (sampleRows.length === 0 || fitsSample) return { current, previous: undefined };
    } catch {
      // This candidate belongs to another key, so try the next one.
    }
  }
  return undefined;
};

/**
 * Recovers the disk key of these tables with the given key-exchange key. Returns undefined if the disk key was not
 * shared with it.
 */
export const unsealDiskKey = (tables: Tables, { publicKey, agree }: KeyAgreement): Uint8Array | undefined => {
  const sealedKey = readMeta(tables, sealedDiskKeyEntry(publicKey));
  if (sealedKey !== undefined) return openSealed(sealedKey, { publicKey, agree }, { info: diskKeyContext });
  const ephemeralPublicKey = listSealedEntries(tables).length > 0 ? undefined : readMeta(tables, 'disk_key');
  return ephemeralPublicKey && hkdfSha256(agree(ephemeralPublicKey), ephemeralPublicKey, diskKeyContext, 32);
};
