/**
 * Creates, stores and rotates the two keys of the server that delivers secret shares.
 *
 * The disk key encrypts stored data. Each validator has a copy that is sealed (encrypted) for its key-exchange key
 * (`kex.key`), and the disk key is replaced when a validator leaves. The signing key signs replies and is rotated
 * monthly. The validator's long-term member key certifies the signing key, so clients need to know only the member key.
 */
import { concatBytes, fromHex, fromUtf8, utf8 } from '../../protocol/bytes.ts';
import { aesGcmSeal, createKeyAgreement, createSigner, equalBytes } from '../../protocol/crypto.ts';
import type { KeyAgreement, KeySigner } from '../../protocol/cryptoTypes.ts';
import { DeliveryError } from '../../protocol/delivery/limits.ts';
import { serverKeySigningInput } from '../../protocol/delivery/seal.ts';
import { sealFor } from '../../protocol/identity/seal.ts';
import type { Member } from '../../protocol/membership/types.ts';
import { StoreError } from '../../storage/errors.ts';
import type { Backups } from '../../storage/sqlite/backups.ts';
import type { Tables } from '../../storage/store.ts';
import { membersFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import {
  type DiskKeys,
  decryptWithKeys,
  diskKeyContext,
  diskKeysVersion,
  findDiskKeys,
  listSealedEntries,
  nonceBytes,
  previousDiskKeyEntry,
  readMeta,
  sealedDiskKeyEntry,
  sealedDiskKeyPrefix,
  tryDecrypt,
  unsealDiskKey,
} from './diskKeys.ts';
import { runCommand } from './storage/commands.ts';
import { DeliveryRecords } from './storage/records.ts';
import { deliveryTablesName } from './storage/schema.ts';

const dayMs = 86_400_000;

export class ServerKeys {
  readonly #world: KeyWorld;
  readonly #tables: Tables;
  /** The key-exchange keys with which this validator can unseal the disk key. */
  readonly #exchangeKeys: readonly KeyAgreement[];
  #cachedDiskKeys: { readonly version: string; readonly keys: DiskKeys } | undefined;
  /** True from the loss of the delivery database until an operator restores a backup or chooses to start empty. */
  readonly hasDataLoss: boolean;
  #signingKey: ServerKey | undefined;
  #signingKeySinceMs = 0;

  private constructor(world: KeyWorld, tables: Tables, exchangeKeys: readonly KeyAgreement[]) {
    this.#world = world;
    this.#tables = tables;
    this.#exchangeKeys = exchangeKeys;
    this.hasDataLoss = readMeta(tables, dataLostEntry) !== undefined;
  }

  /** Loads the keys, or creates them if there are none. */
  static async open(world: KeyWorld, tables: Tables, now: number): Promise<ServerKeys> {
    if (readMeta(tables, 'disk_key') === undefined) await createDiskKey(world, tables);
    const ownKey = ownKeyExchange(world);
    const needsFormerKexKey = findDiskKeys(tables, [() => unsealDiskKey(tables, ownKey)]) === undefined;
    const exchangeKeys = [ownKey, ...(needsFormerKexKey ? await readKeyFiles(world.backups) : [])];
    requireDiskKeys(tables, exchangeKeys);
    if (world.store.get(diskKeyMarkerStoreKey) !== true) world.store.put(diskKeyMarkerStoreKey, true);
    const keys = new ServerKeys(world, tables, exchangeKeys);
    keys.#loadSigningKey(now);
    if (needsFormerKexKey) await keys.rotateDiskKey([ownKey.publicKey]);
    await keys.rotateSigningKeyIfDue(now);
    return keys;
  }

  /**
   * The disk keys always come from the tables. They can change without this object, through a write that timed out but
   * was stored, or through an earlier takeover that is still running.
   */
  get #diskKeys(): DiskKeys {
    const version = diskKeysVersion(this.#tables);
    if (this.#cachedDiskKeys?.version !== version)
      this.#cachedDiskKeys = { version, keys: requireDiskKeys(this.#tables, this.#exchangeKeys) };
    return this.#cachedDiskKeys.keys;
  }

  /**
   * Shares the disk key with these validators, so that each can become the primary. If a validator has left since the
   * last call, the key is rotated instead, because that validator still knows it.
   */
  async shareDiskKey(validators: readonly Pick<Member, 'kexKey'>[]): Promise<void> {
    // A node that has just been removed knows no validators. A key for none of them would make all data unreadable.
    if (validators.length === 0) return;
    const kexKeyByEntry = new Map(validators.map(({ kexKey }) => [sealedDiskKeyEntry(kexKey), kexKey]));
    if (listSealedEntries(this.#tables).some((name) => !kexKeyByEntry.has(name)))
      return this.rotateDiskKey([...kexKeyByEntry.values()]);
    const findMissingKeys = (): readonly Uint8Array[] =>
      [...kexKeyByEntry].flatMap(([name, kexKey]) => (readMeta(this.#tables, name) === undefined ? [kexKey] : []));
    if (findMissingKeys().length === 0) return;
    await this.#tables.write(() => {
      const { current } = this.#diskKeys;
      for (const kexKey of findMissingKeys())
        runCommand(this.#tables, 'meta.add', ...this.#sealDiskKey(kexKey, current));
    });
  }

  /** Returns the `meta` row that holds the disk key for the validator with this key-exchange key. */
  #sealDiskKey(kexKey: Uint8Array, diskKey: Uint8Array): readonly [string, Uint8Array] {
    const random = (length: number): Uint8Array => this.#world.random.bytes(length);
    return [sealedDiskKeyEntry(kexKey), sealFor(kexKey, diskKey, { info: diskKeyContext }, random)];
  }

  /**
   * Generates a new disk key and shares it with the owners of the given public keys. By default, it is shared with the
   * validators that have the current disk key.
   */
  async rotateDiskKey(recipients?: readonly Uint8Array[]): Promise<void> {
    // The tables hold only one previous key, so an unfinished rotation must end first.
    while (!(await this.#tables.write(() => this.#replaceDiskKey(recipients)))) await this.finishDiskKeyRotation();
    await this.finishDiskKeyRotation();
  }

  /** Stores a new disk key within a write. Returns false if an earlier rotation is unfinished. */
  #replaceDiskKey(recipients: readonly Uint8Array[] | undefined): boolean {
    const { current, previous } = this.#diskKeys;
    if (previous !== undefined) return false;
    const names = listSealedEntries(this.#tables);
    const currentRecipients = names.map((name) => fromHex(name.slice(sealedDiskKeyPrefix.length)));
    const kexKeys =
      recipients ?? (currentRecipients.length === 0 ? [ownKeyExchange(this.#world).publicKey] : currentRecipients);
    const newKey = this.#world.random.bytes(32);
    const sealedKeyRows = kexKeys.map((kexKey) => this.#sealDiskKey(kexKey, newKey));
    const encryptedPreviousKey = this.#encryptWithKey(newKey, current, previousDiskKeyEntry);
    for (const name of names) runCommand(this.#tables, 'meta.remove', name);
    for (const row of [...sealedKeyRows, [previousDiskKeyEntry, encryptedPreviousKey] as const])
      runCommand(this.#tables, 'meta.add', ...row);
    return true;
  }

  /**
   * Re-encrypts everything that still uses the previous disk key. A write that began earlier may still use that key, so
   * it is deleted only after a pass finds nothing to re-encrypt.
   */
  async finishDiskKeyRotation(): Promise<void> {
    const { previous } = this.#diskKeys;
    if (previous === undefined) return;
    const records = new DeliveryRecords(this.#tables);
    let reencryptedCount = 0;
    const reencrypt = (ciphertext: Uint8Array, location: string): Uint8Array | undefined => {
      const plaintext = tryDecrypt(previous, ciphertext, location);
      if (plaintext === undefined) return undefined;
      reencryptedCount += 1;
      return this.encrypt(plaintext, location);
    };
    await this.#tables.write(() => {
      for (const [publicKey, seed] of this.#tables.rows('SELECT public_key, seed FROM server_key')) {
        const newCiphertext = reencrypt(seed as Uint8Array, 'server_key');
        if (newCiphertext !== undefined) runCommand(this.#tables, 'serverKey.keep', newCiphertext, publicKey ?? null);
      }
    });
    await records.rewriteStoredShares(({ number: rowId, deliveryId, ciphertext }) => {
      const newCiphertext = reencrypt(ciphertext, deliveryId);
      if (newCiphertext !== undefined) records.updateStoredShare(rowId, newCiphertext);
    });
    if (reencryptedCount > 0) return;
    await this.#tables.write(() => {
      // Another rotation may have begun during the pass, and still needs its own previous key.
      const isSameRotation = equalBytes(this.#diskKeys.previous ?? emptyBytes, previous);
      if (isSameRotation) runCommand(this.#tables, 'meta.remove', previousDiskKeyEntry);
    });
  }

  /** Encrypts data for storage. `location` is authenticated, so that the ciphertext cannot be moved elsewhere. */
  encrypt(plaintext: Uint8Array, location: string): Uint8Array {
    return this.#encryptWithKey(this.#diskKeys.current, plaintext, location);
  }

  #encryptWithKey(key: Uint8Array, plaintext: Uint8Array, location: string): Uint8Array {
    const nonce = this.#world.random.bytes(nonceBytes);
    return concatBytes(nonce, aesGcmSeal(key, nonce, plaintext, utf8(location)));
  }

  /**
   * Decrypts stored data.
   * @throws DecryptionError if it was modified, moved, or encrypted by another node
   */
  decrypt(ciphertext: Uint8Array, location: string): Uint8Array {
    return decryptWithKeys(this.#diskKeys, ciphertext, location);
  }

  /** @throws StoreError if this node's deliveries were lost and no backup has been restored */
  assertNoDataLoss(): void {
    if (this.hasDataLoss)
      throw new StoreError(
        'STORE_UNREADABLE',
        `${deliveryTablesName}.sqlite`,
        'the database is new, but this validator previously stored deliveries. Put the old file back, restore a backup with isochron delivery restore, or continue without them with isochron delivery restore none',
      );
  }

  /** Clears the data-loss marker, so that the service can run without restoring its lost database. */
  async acceptDataLoss(): Promise<void> {
    await this.#tables.write(() => runCommand(this.#tables, 'meta.remove', dataLostEntry));
  }

  /**
   * Returns a function that decrypts the shares in a database backup, or undefined if no key works. It tries the
   * current disk key, and the backup's own disk key, which it unwraps with this node's key or one of `extraKeys`.
   */
  createBackupDecryptor(
    backup: Tables,
    extraKeys: readonly KeyAgreement[],
  ): ((ciphertext: Uint8Array, location: string) => Uint8Array) | undefined {
    const candidates = [ownKeyExchange(this.#world), ...extraKeys].map(
      (exchangeKey) => () => unsealDiskKey(backup, exchangeKey),
    );
    const keys = findDiskKeys(backup, [() => this.#diskKeys.current, ...candidates]);
    return keys && ((ciphertext, location) => decryptWithKeys(keys, ciphertext, location));
  }

  get signingKey(): ServerKey {
    if (this.#signingKey === undefined) throw new Error('the delivery server has no signing key yet');
    return this.#signingKey;
  }

  /** Rotates the signing key if there is none or it has reached the end of its lifetime. Returns whether it did. */
  async rotateSigningKeyIfDue(now: number): Promise<boolean> {
    const isDue = this.#signingKey === undefined || now >= this.#signingKeySinceMs + signingKeyLifetimeMs;
    if (isDue) await this.rotateSigningKey(now);
    return isDue;
  }

  async rotateSigningKey(now: number): Promise<void> {
    const seed = this.#world.random.bytes(32);
    const untilMs = now + signingKeyLifetimeMs + signingKeyOverlapMs;
    const key = this.#createSigningKey(seed, untilMs);
    const ciphertext = this.encrypt(seed, 'server_key');
    await this.#tables.write(() => {
      runCommand(this.#tables, 'serverKey.trim', now);
      runCommand(this.#tables, 'serverKey.add', key.publicKey, ciphertext, now, untilMs);
    });
    this.#signingKey = key;
    this.#signingKeySinceMs = now;
  }

  #loadSigningKey(now: number): void {
    const sql = 'SELECT seed, since, until FROM server_key WHERE until > ? ORDER BY since DESC LIMIT 1';
    const [row] = this.#tables.rows(sql, now);
    if (row === undefined) return;
    const [ciphertext, sinceMs, untilMs] = row as unknown as readonly [Uint8Array, number, number];
    this.#signingKey = this.#createSigningKey(this.decrypt(ciphertext, 'server_key'), untilMs);
    this.#signingKeySinceMs = sinceMs;
  }

  #createSigningKey(seed: Uint8Array, untilMs: number): ServerKey {
    const { identity } = this.#world;
    const { publicKey, signAside } = createSigner(seed);
    return {
      publicKey,
      signAside,
      untilMs,
      proof: identity.sign(serverKeySigningInput(identity.cluster, publicKey, untilMs)),
    };
  }
}

/** The current signing key, with the data that clients need to verify it. */
interface ServerKey extends Pick<KeySigner, 'publicKey' | 'signAside'> {
  readonly untilMs: number;
  /** The member key's signature over the public key and its expiry time. */
  readonly proof: Uint8Array;
}

/** Lifetime of a signing key. */
const signingKeyLifetimeMs: number = 30 * dayMs;

/** Replies signed with a rotated key stay valid for this long, because they may still be in transit. */
const signingKeyOverlapMs: number = dayMs;

const emptyBytes = new Uint8Array();

type KeyWorld = Pick<NodeActorWorld, 'facts' | 'identity' | 'random' | 'store' | 'backups'>;

/** @throws DeliveryError if none of the key-exchange keys unseals the disk key */
const requireDiskKeys = (tables: Tables, exchangeKeys: readonly KeyAgreement[]): DiskKeys => {
  const keys = findDiskKeys(
    tables,
    exchangeKeys.map((exchangeKey) => () => unsealDiskKey(tables, exchangeKey)),
  );
  if (keys !== undefined) return keys;
  if (listSealedEntries(tables).length > 0)
    throw new DeliveryError(
      'DELIVERY_AWAY',
      'this validator has not yet received the delivery encryption key from another validator',
    );
  throw new DeliveryError(
    'KEY_MISMATCH',
    `${deliveryTablesName}.sqlite was encrypted for another kex.key; copy that key file into backups/`,
  );
};

/** Reads the `*.key` files next to the backups, which are keys of other validators or previous keys of this one. */
export const readKeyFiles = async (backups: Backups | undefined): Promise<readonly KeyAgreement[]> => {
  const keys: KeyAgreement[] = [];
  for (const file of backups?.names().filter((name) => name.endsWith('.key')) ?? []) {
    const chunks: Uint8Array[] = [];
    for await (const chunk of backups?.read(file) ?? []) chunks.push(chunk);
    keys.push(createKeyAgreement(fromHex(fromUtf8(concatBytes(...chunks)).trim(), 32, file)));
  }
  return keys;
};

const createDiskKey = async ({ backups, random, store }: KeyWorld, tables: Tables): Promise<void> => {
  // The first disk key is derived from an X25519 exchange between this ephemeral key and the node's `kex.key`. The
  // ephemeral private key is discarded, so only this node can repeat the derivation.
  const { publicKey } = createKeyAgreement(random.bytes(32));
  // The database is new. If the store has the marker or a backup exists, an earlier database must have been lost.
  const wasDatabaseLost =
    store.get(diskKeyMarkerStoreKey) === true ||
    backups?.names().some((name) => name.startsWith(deliveryTablesName)) === true;
  await tables.write(() => {
    runCommand(tables, 'meta.diskKey', publicKey);
    if (wasDatabaseLost) runCommand(tables, 'meta.add', dataLostEntry, emptyBytes);
  });
};

const ownKeyExchange = ({ facts, identity }: KeyWorld): KeyAgreement => ({
  publicKey: facts.get(membersFact)?.byName(identity.name)?.kexKey ?? emptyBytes,
  agree: (key) => identity.agree(key),
});

/** Store key of the flag that is set once this node has created or received a disk key. */
const diskKeyMarkerStoreKey = 'delivery.kept';
/** Name of the `meta` row that marks a database as the empty replacement for a lost database. */
const dataLostEntry = 'lost';
