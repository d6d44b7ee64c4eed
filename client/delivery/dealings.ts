/**
 * Stores the shares of secrets that too few holders have confirmed so far. Validators never see these files.
 *
 * Each secret is stored as `keys/dealings/<backup>.json` in the cluster directory, encrypted with the dealer's key. The
 * format, added after 0.1, is `{about, backup_id, threshold, made_at, shares: [{client_id, delivery_id, public_key,
 * locked}]}`, where `locked` is a 12-byte nonce followed by the share in AES-256-GCM.
 */
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { readValidatedJson } from '../../cluster/files/read.ts';
import { jsonText, makeDirectory, secretFile, writeFileAtomic } from '../../cluster/files/write.ts';
import { concatBytes, fromBase64, toBase64, utf8 } from '../../protocol/bytes.ts';
import { aesGcmOpen, aesGcmSeal, hkdfSha256 } from '../../protocol/crypto.ts';
import { base64, hex } from '../../protocol/declaration.ts';
import type { DealtSecret } from '../../protocol/delivery/dealing.ts';
import { DeliveryError } from '../../protocol/delivery/limits.ts';
import type { Random } from '../../runtime/world/world.ts';

const nonceBytes = 12;

const dealingFileSchema = z.object({
  about: z.string(),
  backup_id: hex(16),
  threshold: z.int(),
  made_at: z.int(),
  shares: z.array(z.object({ client_id: z.string(), delivery_id: hex(16), public_key: base64, locked: base64 })),
});

interface StoredShare {
  readonly clientId: string;
  readonly deliveryId: string;
  /** The holder's public key, with which the share stored on the validators is encrypted. */
  readonly publicKey: Uint8Array;
  /** The nonce and the share, encrypted with the dealer's key. */
  readonly locked: Uint8Array;
}

/** The locally stored shares from one split of a secret. */
export interface KeptDealing {
  /** The ID of the backup that the shares belong to. */
  readonly backupId: string;
  /** The number of shares needed to recover the secret. */
  readonly threshold: number;
  /** When the secret was split, in Unix milliseconds. */
  readonly madeAt: number;
  /** The shares, encrypted with the dealer's key. `Dealings.shareOf` decrypts one. */
  readonly shares: readonly StoredShare[];
}

/** The dealer's local store of shares, with one file per secret. */
export class Dealings {
  readonly #dir: string;
  readonly #key: Uint8Array;
  readonly #random: Random;

  /** @param seed the seed of the dealer's key */
  constructor(dir: string, seed: Uint8Array, random: Random) {
    this.#dir = join(dir, 'keys', 'dealings');
    this.#key = hkdfSha256(seed, new Uint8Array(), utf8('isochron/dealing/v1'), 32);
    this.#random = random;
  }

  /** Returns the stored shares of every secret. */
  all(): readonly KeptDealing[] {
    return this.#listFiles().map((name) => {
      const { backup_id, made_at, shares, threshold } = readValidatedJson(join(this.#dir, name), dealingFileSchema);
      return {
        backupId: backup_id,
        threshold,
        madeAt: made_at,
        shares: shares.map((share) => ({
          clientId: share.client_id,
          deliveryId: share.delivery_id,
          publicKey: fromBase64(share.public_key),
          locked: fromBase64(share.locked),
        })),
      };
    });
  }

  #listFiles(): readonly string[] {
    try {
      return readdirSync(this.#dir).filter((name) => /^[0-9a-f]{32}\.json$/.test(name));
    } catch (error) {
      // The directory does not exist until the first secret is shared.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    }
  }

  /** Encrypts and stores the shares of a secret that was just split. */
  put({ backupId, deliveries, shares, threshold }: DealtSecret): void {
    makeDirectory(this.#dir, 0o700);
    const encryptedShares = deliveries.map(({ clientId, deliveryId, publicKey, sealedAt }, index) => {
      const nonce = this.#random.bytes(nonceBytes);
      const ciphertext = aesGcmSeal(this.#key, nonce, shares[index]?.bytes ?? new Uint8Array(), utf8(deliveryId));
      return { clientId, deliveryId, publicKey, locked: concatBytes(nonce, ciphertext), sealedAt };
    });
    this.#write({ backupId, threshold, madeAt: encryptedShares[0]?.sealedAt ?? 0, shares: encryptedShares });
  }

  /** @throws DeliveryError if the share was encrypted with another key */
  shareOf({ shares }: KeptDealing, deliveryId: string): Uint8Array {
    const encryptedShare = shares.find((share) => share.deliveryId === deliveryId)?.locked ?? new Uint8Array();
    try {
      return aesGcmOpen(
        this.#key,
        encryptedShare.subarray(0, nonceBytes),
        encryptedShare.subarray(nonceBytes),
        utf8(deliveryId),
      );
    } catch (cause) {
      const reason = `the shares in ${this.#dir} are encrypted with another key, which has since been replaced`;
      throw new DeliveryError('KEY_MISMATCH', `${reason}: have the holders reshare the secret`, {}, cause);
    }
  }

  /** Records the new public key of a delivery's holder. */
  setKey(dealing: KeptDealing, deliveryId: string, publicKey: Uint8Array): void {
    const shares = this.#reload(dealing).shares.map((share) =>
      share.deliveryId === deliveryId ? { ...share, publicKey } : share,
    );
    this.#write({ ...dealing, shares });
  }

  #reload(dealing: KeptDealing): KeptDealing {
    return this.all().find(({ backupId }) => backupId === dealing.backupId) ?? dealing;
  }

  /** Deletes the stored shares of a backup, if there are any. */
  remove(backupId: string): void {
    rmSync(this.#filePath(backupId), { force: true });
  }

  #filePath(backupId: string): string {
    return join(this.#dir, `${backupId}.json`);
  }

  #write({ backupId, madeAt, shares, threshold }: KeptDealing): void {
    const file: z.input<typeof dealingFileSchema> = {
      about: 'shares of a secret; isochron deletes this file once enough holders have confirmed theirs',
      backup_id: backupId,
      threshold,
      made_at: madeAt,
      shares: shares.map((share) => ({
        client_id: share.clientId,
        delivery_id: share.deliveryId,
        public_key: toBase64(share.publicKey),
        locked: toBase64(share.locked),
      })),
    };
    writeFileAtomic(secretFile(this.#filePath(backupId), jsonText(file)));
  }
}
