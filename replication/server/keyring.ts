/**
 * The current and previous keys of an encrypted sync group (`share`). Removing a member rotates the key. New data uses
 * the new key, and old keys still decrypt existing data. Nothing is re-encrypted, because the removed member has
 * already seen it. A `region` is the name of a replica, and a sealer encrypts and decrypts with one key.
 *
 * Invariant: a removed member knows the old keys and may still be able to write to the server, so an old key proves
 * nothing. After a rotation, a replica is a member only if that rotation lists it or it uses the new key. Each replica
 * saves the latest rotation, so that a removal stays in effect whatever the server returns.
 *
 * If the server has lost a rotation, a member that missed it may create another one. The two then form a *fork*, and
 * each key may be known to someone whom the other rotation removed. A third rotation applies the removals of both.
 */

import { fromBase64, fromHex, fromUtf8, toBase64, toHex, utf8 } from '../../protocol/bytes.ts';
import type { SealContext } from '../../protocol/identity/seal.ts';
import { decryptWithSigningKey, encryptToSigningKey } from '../../protocol/identity/sealToSigner.ts';
import { decodeNkeyPublic } from '../../protocol/nkeys.ts';
import { ownValue } from '../../protocol/ownValue.ts';
import type { Random } from '../../runtime/world/world.ts';
import { ReplicationError } from '../messages/errors.ts';
import { generateGroupKey, isLegacyKey } from '../messages/groupKey.ts';
import { Sealer, tryDecrypt } from '../messages/seal.ts';
import {
  isRotationSignedBy,
  type KeyRotation,
  lastValidSequence,
  type MessagePosition,
  mergeRemovals,
  parseRotation,
  recordRemovals,
  signRotation,
} from './keyRotation.ts';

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

export interface Decrypted {
  readonly plaintext: Uint8Array;
  readonly usesCurrentKey: boolean;
}

/** An entry that a replica has encrypted. The states of releases up to 0.7 do not include a public key. */
export interface KeyClaim extends Pick<Decrypted, 'usesCurrentKey'> {
  readonly publicKey: string | undefined;
}

/** Encrypted data, and the purpose for which it was sealed. */
export interface Sealed {
  readonly purpose: string;
  readonly ciphertext: Uint8Array;
}

/** Reads the encrypted entry in which a replica has registered its public key. */
type ReadRegistration = (region: string) => Promise<Sealed | undefined>;

const keySealInfo = utf8('isochron/share-keys/v1');

export class ShareKeyring {
  readonly #owner: KeyOwner;
  #sealers: ReadonlyMap<string, Sealer>;
  #rotation: KeyRotation | undefined;
  /** The latest rotation entry that this replica has accepted from the server. */
  #savedEntry: string | undefined;
  /** The keys of a fork. They are used only for reading, and are not saved until the fork is merged. */
  #forkSealers: ReadonlyMap<string, Sealer> = new Map();
  #isRotationLost = false;
  #mayBeRemoved = false;

  constructor(owner: KeyOwner) {
    this.#owner = owner;
    this.#sealers = this.#createSealers(owner.keys);
    this.#savedEntry = owner.rotation;
    this.#rotation = this.#savedRotation;
  }

  /** One sealer per key, current key first. */
  get sealers(): readonly Sealer[] {
    return [...this.#sealers.values(), ...this.#forkSealers.values()];
  }

  /** The keys in hex, current key first. */
  get keys(): readonly string[] {
    return [...this.#sealers.keys()];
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

  /** Identifies the latest rotation, if it rejects even the messages that former members sent before their removal. */
  get retroactiveRemovalId(): string | undefined {
    const rotation = this.#rotation;
    return rotation?.sequence === 0 || rotation?.firstSequence === 0 ? rotation.mark : undefined;
  }

  /** The replicas to which the latest rotation gave the current key. */
  get recipients(): readonly string[] {
    return Object.keys(this.#rotation?.sealed ?? {});
  }

  /**
   * Whether the server holds a rotation that excludes this replica, but whose author it cannot verify. Either the author
   * registered under a key that was introduced after this replica's removal, or the entry is forged.
   */
  get mayBeRemoved(): boolean {
    return this.#mayBeRemoved;
  }

  /** Decrypts with any of the keys, and reports whether the current key was used. */
  open(purpose: string, ciphertext: Uint8Array): Decrypted | undefined {
    for (const sealer of this.sealers) {
      const plaintext = tryDecrypt(() => sealer.open(purpose, ciphertext));
      if (plaintext !== undefined) return { plaintext, usesCurrentKey: sealer === this.currentSealer };
    }
    return undefined;
  }

  // ── Membership

  /** Whether data that names this sender can come from a member. The caller must still verify its signature. */
  isMember(region: string, usesCurrentKey: boolean): boolean {
    return this.#rotation === undefined || usesCurrentKey || Object.hasOwn(this.#rotation.sealed, region);
  }

  /** Whether a message was stored before its sender was removed. */
  predatesRemoval(region: string, { sequence, stream }: MessagePosition): boolean {
    return this.#rotation === undefined || sequence <= lastValidSequence(this.#rotation, stream, region);
  }

  /**
   * Returns the public key of a current or former member. A removed member can overwrite a registration using an old
   * key, so the key that the saved rotation lists takes precedence over such a registration.
   */
  publicKeyOf(region: string, registration: Decrypted): string {
    return (
      (registration.usesCurrentKey ? undefined : this.#listedPublicKey(region)) ?? fromUtf8(registration.plaintext)
    );
  }

  /**
   * Returns the public key for which a new group key may be sealed, or undefined if the replica is not a proven member.
   * @param claims what the replica has stored about itself, authenticated by one of the group's keys
   */
  provenPublicKeyOf(region: string, claims: readonly KeyClaim[]): string | undefined {
    const currentClaims = claims.filter(({ usesCurrentKey }) => usesCurrentKey);
    const claimedKey = currentClaims.find(({ publicKey }) => publicKey !== undefined)?.publicKey;
    if (claimedKey !== undefined) return claimedKey;
    if (!Object.hasOwn(this.#savedRotation?.sealed ?? {}, region)) return undefined;
    // Rotations by releases up to 0.6 list no public keys.
    const listedKey = this.#listedPublicKey(region) ?? claims[0]?.publicKey;
    const [currentKey = ''] = this.#sealers.keys();
    if (!isLegacyKey(currentKey)) return listedKey;
    // The server chose the recipients of a legacy key, so the replica itself must confirm the entry.
    return currentClaims.length > 0 || claims.some(({ publicKey }) => publicKey === listedKey) ? listedKey : undefined;
  }

  #listedPublicKey(region: string): string | undefined {
    return ownValue(this.#savedRotation?.publicKeys ?? {}, region);
  }

  // ── Creating a rotation

  /**
   * Generates a new key and returns the signed entry that distributes it.
   * @param members the public keys of the recipients
   * @param previousMembers the public keys of the members before the rotation
   * @param lastMessage the end of the stream before the rotation
   */
  createRotation(
    members: ReadonlyMap<string, string>,
    previousMembers: ReadonlyMap<string, string>,
    lastMessage: MessagePosition,
  ): string {
    const { random, region, share } = this.#owner;
    const randomBytes = (length: number): Uint8Array => random.bytes(length);
    const currentKey = generateGroupKey(random);
    const keys = fromHex([currentKey, ...this.#sealers.keys(), ...this.#forkSealers.keys()].join(''));
    const sealedKeys = [...members].map(([name, publicKey]) => {
      const ciphertext = encryptToSigningKey(
        decodeNkeyPublic(publicKey),
        keys,
        this.#sealContextFor(name),
        randomBytes,
      );
      return [name, toBase64(ciphertext)] as const;
    });
    const removedMembers = [...previousMembers.keys()].filter((name) => !members.has(name));
    return this.#sign({
      by: region,
      ...recordRemovals(this.#rotation, removedMembers, lastMessage),
      mark: keyFingerprint(new Sealer(fromHex(currentKey), share, randomBytes)),
      sealed: Object.fromEntries(sealedKeys),
      publicKeys: { ...this.#rotation?.publicKeys, ...Object.fromEntries([...previousMembers, ...members]) },
    });
  }

  /**
   * Returns an entry that replaces the rotation that the server has lost, or undefined if it has lost none.
   * @param members the public keys of the current members, who receive a new key if there is a fork
   */
  reissueLostRotation(members: ReadonlyMap<string, string>, lastMessage: MessagePosition): string | undefined {
    if (!this.#isRotationLost || this.#rotation === undefined) return undefined;
    return this.#forkSealers.size === 0
      ? this.#sign({ ...this.#rotation, by: this.#owner.region })
      : this.createRotation(members, members, lastMessage);
  }

  #sign(rotation: KeyRotation): string {
    return signRotation(rotation, this.#owner.share, fromHex(this.#owner.key));
  }

  // ── Applying a rotation

  /**
   * Loads the keys from the server's rotation entry, which is undefined if the server has none.
   * @throws ReplicationError `KEY_DIFFERS` if this replica has been removed
   */
  async applyRotation(entry: string | undefined, readRegistration: ReadRegistration): Promise<void> {
    const { onKeys, region, share } = this.#owner;
    const rotation = entry === undefined ? undefined : parseRotation(entry);
    const registration = rotation === undefined ? undefined : await readRegistration(rotation.by);
    this.#mayBeRemoved = false;
    this.#forkSealers = new Map();
    if (entry === undefined || rotation === undefined) return this.#noteLostRotation();
    const keys = this.#unsealKeys(rotation);
    const isKeyKnown = this.sealers.some((sealer) => keyFingerprint(sealer) === rotation.mark);
    this.#isRotationLost = false;
    if (entry !== this.#savedEntry) {
      const authorKey = this.#authorPublicKey(rotation.by, registration, keys);
      if (authorKey === undefined || !isRotationSignedBy(entry, share, authorKey)) {
        // An entry for an unknown key is not replaced, because it may be a later rotation that removes this replica.
        if (isKeyKnown) this.#noteLostRotation();
        else this.#mayBeRemoved = keys.length === 0;
        return;
      }
    }
    if (!isKeyKnown && keys.length === 0)
      throw new ReplicationError(
        'KEY_DIFFERS',
        Object.hasOwn(rotation.sealed, region)
          ? `${rotation.by} has given the key of '${share}' to another folder named '${region}': join again under a new name`
          : `${rotation.by} has removed this folder from '${share}': it receives no more changes, and its local files are kept. If it missed a new key by mistake, invite it again`,
      );
    const savedRotation = this.#savedRotation;
    const followsCurrentKey = keys.some((shareKey) => this.#sealers.get(shareKey) === this.currentSealer);
    if (savedRotation !== undefined && !isKeyKnown && !followsCurrentKey)
      return this.#noteFork(mergeRemovals(savedRotation, rotation, region), keys);
    this.#rotation = rotation;
    if (keys.some((shareKey) => !this.#sealers.has(shareKey)))
      this.#sealers = this.#createSealers([...keys, ...this.#sealers.keys()]);
    else if (!this.#isForCurrentKey(rotation)) return this.#noteLostRotation();
    else if (entry === this.#savedEntry) return;
    this.#savedEntry = entry;
    onKeys?.([...this.#sealers.keys()], entry);
  }

  /** Returns the keys that a rotation gives to this replica, newest first. */
  #unsealKeys({ sealed }: KeyRotation): readonly string[] {
    const { key, region } = this.#owner;
    const ciphertext = ownValue(sealed, region);
    if (ciphertext === undefined) return [];
    const keys = tryDecrypt(() =>
      decryptWithSigningKey(fromHex(key), fromBase64(ciphertext), this.#sealContextFor(region)),
    );
    return (keys && toHex(keys).match(/.{64}/g)) ?? [];
  }

  /**
   * Returns the public key of a rotation's author, if the author is a member. The author may have joined under a key
   * that this replica missed while it was offline. Such a key is trusted if the rotation lists it as newer than the
   * current key, because only a member knows the current key.
   */
  #authorPublicKey(author: string, registration: Sealed | undefined, keys: readonly string[]): string | undefined {
    const decryptRegistration = (sealers: Iterable<Sealer>): string | undefined =>
      [...sealers]
        .map(
          (sealer) =>
            registration && tryDecrypt(() => fromUtf8(sealer.open(registration.purpose, registration.ciphertext))),
        )
        .find((publicKey) => publicKey !== undefined);
    const currentKeyIndex = keys.findIndex((shareKey) => this.#sealers.get(shareKey) === this.currentSealer);
    const missedSealers = this.#createSealers(keys.slice(0, Math.max(0, currentKeyIndex))).values();
    const trustedKey = decryptRegistration([...missedSealers, this.currentSealer]);
    if (trustedKey !== undefined) return trustedKey;
    const rotation = this.#savedRotation;
    if (rotation !== undefined && !Object.hasOwn(rotation.sealed, author)) return undefined;
    return this.#listedPublicKey(author) ?? decryptRegistration(this.sealers);
  }

  /**
   * Keeps the latest removal in effect on a server that has lost it. That server reuses sequence numbers, so no message
   * from a removed member can be shown to predate the removal. The remaining replicas republish that member's files.
   */
  #noteLostRotation(): void {
    const rotation = this.#savedRotation;
    this.#isRotationLost = rotation !== undefined;
    if (rotation !== undefined) this.#rotation = { ...rotation, sequence: 0 };
  }

  #noteFork(mergedRotation: KeyRotation, keys: readonly string[]): void {
    this.#isRotationLost = true;
    this.#rotation = mergedRotation;
    this.#forkSealers = this.#createSealers(keys.filter((shareKey) => !this.#sealers.has(shareKey)));
  }

  /** The saved rotation, if it introduced the current key. A replica that has just been invited has none. */
  get #savedRotation(): KeyRotation | undefined {
    const rotation = this.#savedEntry === undefined ? undefined : parseRotation(this.#savedEntry);
    return rotation && this.#isForCurrentKey(rotation) ? rotation : undefined;
  }

  #isForCurrentKey({ mark }: KeyRotation): boolean {
    return mark === keyFingerprint(this.currentSealer);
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
