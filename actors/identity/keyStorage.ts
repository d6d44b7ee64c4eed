/**
 * Stores a validator's device keys, encrypted under the secret of their epoch (`epochSecrets.ts`). A secret is on disk
 * before the first entry that depends on it. If the secret is lost, those entries count as missing.
 *
 * Stored format: the entry `epochKeys.<epoch>.<index>` holds a shard of records (`epochKeys.ts`), and
 * `epochKeys.<epoch>.seed` the epoch's seed (`seededKeys.ts`). Each is a random 12-byte nonce, followed by the
 * AES-256-GCM ciphertext, whose associated data is the entry's name.
 */
import { concatBytes, utf8 } from '../../protocol/bytes.ts';
import { aesGcmOpen, aesGcmSeal } from '../../protocol/crypto.ts';
import { DecryptionError } from '../../protocol/cryptoTypes.ts';
import type { Random } from '../../runtime/world/world.ts';
import { deleteAll, writeAll } from '../../storage/embedded/storeAccess.ts';
import { StoreError } from '../../storage/errors.ts';
import type { Store, StoreValue } from '../../storage/store.ts';
import { clearEntryNames, purgedMarker, readClearKeys } from './clearKeys.ts';
import { epochOfShard, type StoredKeys } from './epochKeys.ts';
import { type EpochSecret, EpochSecrets } from './epochSecrets.ts';
import { decodeSeed, encodeSeed } from './seededKeys.ts';

export const keyEntryPrefix = 'epochKeys.';
const nonceBytes = 12;

const entryName = (stored: StoredKeys): string =>
  `${keyEntryPrefix}${stored.epoch}.${'seed' in stored ? 'seed' : stored.index}`;
const epochOfEntry = (name: string): number => Number(name.split('.')[1]);

/** Returns the epochs for which a store holds keys. */
export const storedEpochs = (store: Store): readonly number[] => {
  const clearEpochs = readClearKeys(store).keys.map(({ epoch }) => epoch);
  return [...new Set([...store.keys(keyEntryPrefix).map(epochOfEntry), ...clearEpochs])].sort((a, b) => a - b);
};

/** Returns an entry's plaintext, or undefined if the entry is damaged or was encrypted under another secret. */
export const decryptKeyEntry = (name: string, value: StoreValue | undefined, { key }: EpochSecret) => {
  if (!(value instanceof Uint8Array) || value.length < nonceBytes) return undefined;
  try {
    return aesGcmOpen(key, value.subarray(0, nonceBytes), value.subarray(nonceBytes), utf8(name));
  } catch (error) {
    if (error instanceof DecryptionError) return undefined;
    throw error;
  }
};

const parseEntry = (name: string, plaintext: Uint8Array): StoredKeys | undefined => {
  const epoch = epochOfEntry(name);
  const part = name.split('.')[2];
  if (part === 'seed') return { epoch, seed: decodeSeed(epoch, plaintext) };
  return epochOfShard(plaintext) === epoch ? { epoch, index: Number(part), shard: plaintext } : undefined;
};

export interface LoadedKeys {
  readonly keys: readonly StoredKeys[];
  /** The epochs whose keys are stored in the clear, and must be passed to `write`. */
  readonly clearEpochs: ReadonlySet<number>;
  /** The entries that cannot be read. The next `write` deletes them. */
  readonly damagedEntries: readonly string[];
}

export class KeyStorage {
  readonly #store: Store;
  readonly #random: Pick<Random, 'bytes'>;
  readonly #secrets: EpochSecrets;
  /** The secret under which each epoch's entries are written. */
  readonly #currentSecrets = new Map<number, EpochSecret>();
  /** The entries that are on disk and still needed. */
  readonly #entries = new Set<string>();
  readonly #obsoleteEntries = new Set<string>();
  /** The entries of an earlier version. They are deleted in the transaction that stores their encrypted form. */
  #clearEntries: readonly string[] = [];

  /** @throws StoreError */
  constructor(store: Store, random: Pick<Random, 'bytes'>) {
    this.#store = store;
    this.#random = random;
    this.#secrets = new EpochSecrets(store, random);
  }

  /** Reads what an earlier process stored. */
  load(): LoadedKeys {
    const clear = readClearKeys(this.#store);
    const clearEpochs = new Set(clear.keys.map(({ epoch }) => epoch));
    const keys = [...clear.keys];
    const damagedEntries = [...clear.damagedEntries];
    this.#clearEntries = clearEntryNames(this.#store);
    // Both forms exist only after a rollback, during which the encrypted keys were replaced or even revoked.
    const isSuperseded = this.#clearEntries.length > 0;
    for (const name of this.#store.keys(keyEntryPrefix)) {
      const stored = isSuperseded ? undefined : this.#read(name);
      (stored === undefined ? this.#obsoleteEntries : this.#entries).add(name);
      if (stored !== undefined) keys.push(stored);
      else if (!isSuperseded) damagedEntries.push(name);
    }
    // A crash can leave a secret that was being replaced, or one whose first entry was never written.
    this.#secrets.discard((secret) => this.#currentSecrets.get(secret.epoch) !== secret);
    return { keys, clearEpochs, damagedEntries };
  }

  #read(name: string): StoredKeys | undefined {
    const value = this.#store.get(name);
    for (const secret of this.#secrets.forEpoch(epochOfEntry(name))) {
      const plaintext = decryptKeyEntry(name, value, secret);
      if (plaintext === undefined) continue;
      this.#currentSecrets.set(secret.epoch, secret);
      return parseEntry(name, plaintext);
    }
    return undefined;
  }

  /** Deletes the secrets and entries of the epochs before `epoch`. The next `write` removes them from disk. */
  deleteBefore(epoch: number): void {
    this.#secrets.discard((secret) => secret.epoch < epoch);
    for (const secretEpoch of this.#currentSecrets.keys())
      if (secretEpoch < epoch) this.#currentSecrets.delete(secretEpoch);
    for (const name of this.#entries)
      if (epochOfEntry(name) < epoch && this.#entries.delete(name)) this.#obsoleteEntries.add(name);
  }

  /**
   * Makes the next `write` use new secrets and overwrite the current ones, so that earlier versions of the entries
   * become unreadable. That call must include every entry.
   */
  replaceSecrets(): void {
    this.#currentSecrets.clear();
  }

  /** Whether `write` has anything to remove. */
  get isChanged(): boolean {
    return this.#secrets.needsErasure || this.#obsoleteEntries.size > 0 || this.#clearEntries.length > 0;
  }

  /**
   * Stores the changed keys atomically. Erasures and deletions come first, because they succeed even on a full disk.
   * @throws StoreError
   */
  write(changes: readonly StoredKeys[]): void {
    this.#removeObsolete();
    if (changes.length === 0 && this.#clearEntries.length === 0) return;
    const entries = Object.fromEntries(changes.map((stored) => [entryName(stored), this.#encrypt(stored)]));
    writeAll(this.#store, entries, this.#clearEntries.length === 0 ? [] : [...this.#clearEntries, purgedMarker]);
    this.#clearEntries = [];
    for (const name of Object.keys(entries)) this.#entries.add(name);
    this.#secrets.discard((secret) => this.#currentSecrets.get(secret.epoch) !== secret);
    this.#secrets.erase();
  }

  /** Entries go before their secret, or a crash would make them look damaged. The secret is erased in any case. */
  #removeObsolete(): void {
    try {
      deleteAll(this.#store, [...this.#obsoleteEntries]);
    } catch (error) {
      if (error instanceof StoreError) this.#secrets.erase();
      throw error;
    }
    this.#obsoleteEntries.clear();
    this.#secrets.erase();
  }

  #encrypt(stored: StoredKeys): Uint8Array {
    const secret = this.#currentSecrets.get(stored.epoch) ?? this.#secrets.create(stored.epoch);
    this.#currentSecrets.set(stored.epoch, secret);
    const nonce = this.#random.bytes(nonceBytes);
    const plaintext = 'seed' in stored ? encodeSeed(stored.seed) : stored.shard;
    return concatBytes(nonce, aesGcmSeal(secret.key, nonce, plaintext, utf8(entryName(stored))));
  }
}
