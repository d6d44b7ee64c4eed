/**
 * One random secret per retained epoch, under which a validator encrypts the keys that it stores for that epoch.
 * Overwriting the secret makes every copy of those keys unreadable, wherever the database or a backup has left one
 * (cryptographic erasure).
 *
 * Stored format: a record is the epoch as a u32, the 32-byte secret, and the first 8 bytes of the SHA-256 of both. A
 * free record is all zeros.
 */
import { concatBytes, u32Bytes } from '../../protocol/bytes.ts';
import { equalBytes, sha256 } from '../../protocol/crypto.ts';
import type { Random } from '../../runtime/world/world.ts';
import type { SecretRecords, Store } from '../../storage/store.ts';

const secretBytes = 32;
const checkedBytes = 4 + secretBytes;
const recordBytes = checkedBytes + 8;
/** Records are added in groups of this size, so that a disk that fills up later still has space for new secrets. */
const recordsPerAllocation = 8;

export interface EpochSecret {
  readonly epoch: number;
  readonly key: Uint8Array;
}

/** The prefix of the entries that hold the records in a store without a separate file, such as one in memory. */
export const secretEntryPrefix = 'keySecrets.';

const recordsOf = (store: Store): SecretRecords =>
  store.secrets ?? {
    read: (index) => {
      const name = secretEntryPrefix + index;
      // A damaged entry must not hide the records that follow it.
      const record = store.getOr === undefined ? store.get(name) : store.getOr(name, new Uint8Array());
      return record instanceof Uint8Array ? record : undefined;
    },
    write: (firstIndex, records) =>
      store.putAll(Object.fromEntries(records.map((record, i) => [secretEntryPrefix + (firstIndex + i), record]))),
  };

const encodeRecord = (secret: EpochSecret | undefined): Uint8Array => {
  if (secret === undefined) return new Uint8Array(recordBytes);
  const content = concatBytes(u32Bytes(secret.epoch), secret.key);
  return concatBytes(content, sha256(content)).subarray(0, recordBytes);
};

/** Returns undefined for a free or damaged record. */
const decodeRecord = (record: Uint8Array): EpochSecret | undefined => {
  if (record.length < recordBytes) return undefined;
  const epoch = new DataView(record.buffer, record.byteOffset).getUint32(0);
  const secret = { epoch, key: Uint8Array.from(record.subarray(4, checkedBytes)) };
  return equalBytes(encodeRecord(secret), record.subarray(0, recordBytes)) ? secret : undefined;
};

const readRecords = (records: SecretRecords): readonly Uint8Array[] => {
  const found: Uint8Array[] = [];
  for (let record = records.read(0); record !== undefined; record = records.read(found.length)) found.push(record);
  return found;
};

/** Returns the secrets that are on a store's disk. */
export const readEpochSecrets = (store: Store): readonly EpochSecret[] =>
  readRecords(recordsOf(store)).flatMap((record) => decodeRecord(record) ?? []);

export class EpochSecrets {
  readonly #records: SecretRecords;
  readonly #random: Pick<Random, 'bytes'>;
  /** The secret of each record, or undefined if the record is free. */
  readonly #secrets: (EpochSecret | undefined)[];
  /** The indexes of the free records whose old content is still on disk. */
  readonly #unerased = new Set<number>();

  /** @throws StoreError */
  constructor(store: Store, random: Pick<Random, 'bytes'>) {
    this.#records = recordsOf(store);
    this.#random = random;
    const records = readRecords(this.#records);
    this.#secrets = records.map(decodeRecord);
    // A torn write may have left most of an old secret.
    for (const [index, record] of records.entries())
      if (this.#secrets[index] === undefined && record.some((byte) => byte !== 0)) this.#unerased.add(index);
  }

  /** Returns the secrets of an epoch. There are two while one replaces the other. */
  forEpoch(epoch: number): readonly EpochSecret[] {
    return this.#secrets.filter((secret): secret is EpochSecret => secret?.epoch === epoch);
  }

  /**
   * Creates a secret, which is on disk when this returns.
   * @throws StoreError
   */
  create(epoch: number): EpochSecret {
    const secret = { epoch, key: this.#random.bytes(secretBytes) };
    const freeIndex = this.#secrets.indexOf(undefined);
    const index = freeIndex < 0 ? this.#secrets.length : freeIndex;
    const spares = Array.from({ length: freeIndex < 0 ? recordsPerAllocation - 1 : 0 }, () => undefined);
    this.#records.write(index, [secret, ...spares].map(encodeRecord));
    this.#secrets.splice(index, 1, secret, ...spares);
    this.#unerased.delete(index);
    return secret;
  }

  /** Removes the secrets that match. The next `erase` overwrites them on disk. */
  discard(isObsolete: (secret: EpochSecret) => boolean): void {
    for (const [index, secret] of this.#secrets.entries()) {
      if (secret === undefined || !isObsolete(secret)) continue;
      secret.key.fill(0);
      this.#secrets[index] = undefined;
      this.#unerased.add(index);
    }
  }

  /** Whether `erase` has anything to write. */
  get needsErasure(): boolean {
    return this.#unerased.size > 0;
  }

  /** @throws StoreError */
  erase(): void {
    for (const index of this.#unerased) {
      this.#records.write(index, [encodeRecord(undefined)]);
      this.#unerased.delete(index);
    }
  }
}
