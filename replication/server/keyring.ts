/**
 * The current and previous keys of an encrypted sync group (`share`). Removing a member rotates the key. New data uses
 * the new key, and old keys still decrypt existing data. Nothing is re-encrypted, because the removed member has
 * already seen it. A `region` is the name of a replica, and a sealer encrypts and decrypts with one key.
 *
 * Storage format: the share's `keys` entry holds a 64-byte signature in base64, a space, and the signed JSON. That JSON
 * names the rotating replica and the last sequence before the rotation, and has all keys, newest first, sealed to each
 * replica's public key. Each replica saves the latest entry, so that a removal survives the loss of the server's data.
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
  /** The latest rotation entry that `onKeys` has persisted. */
  readonly rotation?: string | undefined;
  readonly random: Random;
  /** Called to persist new keys and the entry that distributed them. */
  readonly onKeys?: ((keys: readonly string[], rotation: string) => void) | undefined;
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
  /** The latest rotation entry that this replica has read from the server. */
  #savedEntry: string | undefined;
  #isRotationLost = false;

  constructor(owner: KeyOwner) {
    this.#owner = owner;
    this.#sealers = this.#createSealers(owner.keys);
    this.#savedEntry = owner.rotation;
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

  /** Whether the server lacks the rotation that introduced the current key. */
  get isRotationLost(): boolean {
    return this.#isRotationLost;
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
    const { random, region, share } = this.#owner;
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
    return this.#sign({ by: region, sequence, mark: fingerprint, sealed: Object.fromEntries(sealedKeys) });
  }

  /** Returns an entry that replaces the rotation that the server has lost, or undefined if it has lost none. */
  reissueLostRotation(): string | undefined {
    return this.#isRotationLost && this.#rotation !== undefined
      ? this.#sign({ ...this.#rotation, by: this.#owner.region })
      : undefined;
  }

  #sign(rotation: KeyRotation): string {
    const { key, share } = this.#owner;
    const text = JSON.stringify(rotation);
    return `${toBase64(ed25519Sign(fromHex(key), signedBytes('share keys', share, utf8(text))))} ${text}`;
  }

  /**
   * Loads the keys from the server's rotation entry, which is undefined if the server has none.
   * @throws ReplicationError `KEY_DIFFERS` if this replica has been removed
   */
  async applyRotation(entry: string | undefined, lookUpPublicKey: PublicKeyLookup): Promise<void> {
    const { key, onKeys, region, share } = this.#owner;
    this.#isRotationLost = false;
    if (entry === undefined) return this.#applySavedRotation();
    const rotation = await this.#parseRotation(entry, lookUpPublicKey);
    if (rotation === undefined) return;
    const ciphertext = ownValue(rotation.sealed, region);
    if (ciphertext === undefined && !this.sealers.some((sealer) => keyFingerprint(sealer) === rotation.mark))
      throw new ReplicationError(
        'KEY_DIFFERS',
        `${rotation.by} has removed this folder from '${share}': it receives no more changes, and its local files are kept`,
      );
    this.#rotation = rotation;
    const plaintext =
      ciphertext && toHex(decryptWithSigningKey(fromHex(key), fromBase64(ciphertext), this.#sealContextFor(region)));
    const keys = plaintext?.match(/.{64}/g) ?? [];
    if (keys.some((shareKey) => !this.#sealers.has(shareKey)))
      this.#sealers = this.#createSealers([...keys, ...this.#sealers.keys()]);
    else if (!this.#isForCurrentKey(rotation)) return this.#applySavedRotation();
    else if (entry === this.#savedEntry) return;
    this.#savedEntry = entry;
    onKeys?.([...this.#sealers.keys()], entry);
  }

  /**
   * Keeps the latest removal in effect on a server that has lost it. That server reuses sequence numbers, so no message
   * from a removed member can be shown to predate the removal. The remaining replicas republish that member's files.
   */
  #applySavedRotation(): void {
    if (this.#savedEntry === undefined) return;
    const rotation = rotationSchema.parse(JSON.parse(this.#savedEntry.slice(this.#savedEntry.indexOf(' ') + 1)));
    if (!this.#isForCurrentKey(rotation)) return;
    this.#rotation = { ...rotation, sequence: 0 };
    this.#isRotationLost = true;
  }

  #isForCurrentKey({ mark }: KeyRotation): boolean {
    return mark === keyFingerprint(this.currentSealer);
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
