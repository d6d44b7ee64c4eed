/**
 * The current and previous keys of an encrypted sync group (`share`). Removing a member rotates the key. New data uses
 * the new key, and old keys still decrypt existing data. Nothing is re-encrypted, because the removed member has
 * already seen it. A `region` is the name of a replica, and a sealer encrypts and decrypts with one key.
 *
 * Storage format: the share's `keys` entry holds a 64-byte signature in base64, a space, and the signed JSON. That JSON
 * names the rotating replica and the last sequence before the rotation, and has all keys, newest first, sealed to each
 * replica's public key.
 */

import { z } from 'zod';
import { BytesTextError, fromBase64, fromHex, toBase64, toHex, utf8 } from '../../protocol/bytes.ts';
import { ed25519Sign, ed25519Verify } from '../../protocol/crypto.ts';
import { DecryptionError } from '../../protocol/cryptoTypes.ts';
import type { SealContext } from '../../protocol/identity/seal.ts';
import { decryptWithSigningKey, encryptToSigningKey } from '../../protocol/identity/sealToSigner.ts';
import { decodeNkeyPublic, NkeyError } from '../../protocol/nkeys.ts';
import { ownValue } from '../../protocol/ownValue.ts';
import { signedBytes } from '../../protocol/wire.ts';
import type { Random } from '../../runtime/world/world.ts';
import { ReplicationError } from '../messages/errors.ts';
import { Sealer, shareKeyBytes } from '../messages/seal.ts';

export interface KeyOwner {
  readonly share: string;
  readonly region: string;
  /** Seed of this replica's key, in hex. */
  readonly key: string;
  /** The sync group's keys in hex, current key first. */
  readonly keys: readonly string[];
  readonly random: Random;
  /** Called to persist new keys. */
  readonly onKeys?: ((keys: readonly string[]) => void) | undefined;
}

const rotationSchema = z.object({
  /** The replica that rotated the key. */
  by: z.string(),
  /** The last stream sequence before the rotation. */
  sequence: z.number(),
  /** A fingerprint of the new key. */
  mark: z.string(),
  /** The sync group's keys, encrypted for each member, by replica. */
  sealed: z.record(z.string(), z.string()),
});
type KeyRotation = z.infer<typeof rotationSchema>;
type PublicKeyLookup = (region: string) => Promise<string | undefined>;

const keySealInfo = utf8('isochron/share-keys/v1');

export class ShareKeyring {
  readonly #owner: KeyOwner;
  #sealers: ReadonlyMap<string, Sealer>;
  #rotation: KeyRotation | undefined;

  constructor(owner: KeyOwner) {
    this.#owner = owner;
    this.#sealers = this.#createSealers(owner.keys);
  }

  /** One sealer per key, current key first. */
  get sealers(): readonly Sealer[] {
    return [...this.#sealers.values()];
  }

  get currentSealer(): Sealer {
    const [sealer] = this.#sealers.values();
    if (sealer === undefined) throw new ReplicationError('KEY_DIFFERS', 'this sync group has no key');
    return sealer;
  }

  /** Decrypts with any of the keys, and reports whether the current key was used. */
  open(
    purpose: string,
    ciphertext: Uint8Array,
  ): { readonly plaintext: Uint8Array; readonly usesCurrentKey: boolean } | undefined {
    for (const sealer of this.sealers)
      try {
        return { plaintext: sealer.open(purpose, ciphertext), usesCurrentKey: sealer === this.currentSealer };
      } catch (error) {
        if (!(error instanceof DecryptionError)) throw error;
      }
    return undefined;
  }

  /**
   * Whether data comes from a legitimate member. A removed member can still encrypt with the old keys, so data under an
   * old key is accepted only if it predates the rotation or its sender is still a member.
   */
  isMember(region: string, usesCurrentKey: boolean, sequence = Number.POSITIVE_INFINITY): boolean {
    const rotation = this.#rotation;
    return (
      rotation === undefined ||
      usesCurrentKey ||
      sequence <= rotation.sequence ||
      Object.hasOwn(rotation.sealed, region)
    );
  }

  /**
   * Generates a new key and returns the signed entry that distributes it.
   * @param members the public keys of the recipients
   * @param sequence the last stream sequence before the rotation
   */
  createRotation(members: ReadonlyMap<string, string>, sequence: number): string {
    const { key, random, region, share } = this.#owner;
    const randomBytes = (length: number): Uint8Array => random.bytes(length);
    const currentKey = toHex(randomBytes(shareKeyBytes));
    const keys = fromHex([currentKey, ...this.#sealers.keys()].join(''));
    const sealedKeys = [...members].map(([name, publicKey]) => {
      const ciphertext = encryptToSigningKey(
        decodeNkeyPublic(publicKey),
        keys,
        this.#sealContextFor(name),
        randomBytes,
      );
      return [name, toBase64(ciphertext)] as const;
    });
    const fingerprint = keyFingerprint(new Sealer(fromHex(currentKey), share, randomBytes));
    const text = JSON.stringify({
      by: region,
      sequence,
      mark: fingerprint,
      sealed: Object.fromEntries(sealedKeys),
    } satisfies KeyRotation);
    return `${toBase64(ed25519Sign(fromHex(key), signedBytes('share keys', share, utf8(text))))} ${text}`;
  }

  /**
   * Loads the keys from a rotation entry.
   * @throws ReplicationError `KEY_DIFFERS` if this replica has been removed
   */
  async applyRotation(entry: string, lookUpPublicKey: PublicKeyLookup): Promise<void> {
    const { key, onKeys, region, share } = this.#owner;
    const rotation = await this.#parseRotation(entry, lookUpPublicKey);
    if (rotation === undefined) return;
    const ciphertext = ownValue(rotation.sealed, region);
    if (ciphertext === undefined && !this.sealers.some((sealer) => keyFingerprint(sealer) === rotation.mark))
      throw new ReplicationError(
        'KEY_DIFFERS',
        `${rotation.by} has removed this folder from '${share}': it receives no more changes, and its local files are kept`,
      );
    this.#rotation = rotation;
    if (ciphertext === undefined) return;
    const keys =
      toHex(decryptWithSigningKey(fromHex(key), fromBase64(ciphertext), this.#sealContextFor(region))).match(
        /.{64}/g,
      ) ?? [];
    if (keys.every((shareKey) => this.#sealers.has(shareKey))) return;
    this.#sealers = this.#createSealers([...keys, ...this.#sealers.keys()]);
    onKeys?.([...this.#sealers.keys()]);
  }

  /** Parses a rotation entry. Returns undefined if it is malformed or not signed by a replica. */
  async #parseRotation(entry: string, lookUpPublicKey: PublicKeyLookup): Promise<KeyRotation | undefined> {
    const separatorIndex = entry.indexOf(' ');
    const text = entry.slice(separatorIndex + 1);
    try {
      const rotation = rotationSchema.parse(JSON.parse(text));
      const authorKey = decodeNkeyPublic((await lookUpPublicKey(rotation.by)) ?? '');
      const signedData = signedBytes('share keys', this.#owner.share, utf8(text));
      return ed25519Verify(authorKey, signedData, fromBase64(entry.slice(0, separatorIndex))) ? rotation : undefined;
    } catch (error) {
      if (isMalformed(error)) return undefined;
      throw error;
    }
  }

  #createSealers(keys: readonly string[]): ReadonlyMap<string, Sealer> {
    const { random, share } = this.#owner;
    return new Map(keys.map((key) => [key, new Sealer(fromHex(key), share, (length) => random.bytes(length))]));
  }

  #sealContextFor(region: string): SealContext {
    return { info: keySealInfo, aad: utf8(`${this.#owner.share} ${region}`) };
  }
}

const fingerprintChars = 32;
const keyFingerprint = (sealer: Sealer): string =>
  toHex(sealer.fingerprint('present key', new Uint8Array())).slice(0, fingerprintChars);

const isMalformed = (error: unknown): boolean =>
  [SyntaxError, z.ZodError, NkeyError, BytesTextError].some((errorClass) => error instanceof errorClass);
