/**
 * The in-memory store, for simulations and tests. It behaves like the SQLite store, uses the same entry format, and can
 * simulate a crash that keeps, loses or tears the last write. A torn entry counts as missing.
 */

import { type CorruptionHandler, checkKey, decodeEntry, encodeEntry } from '../entries.ts';
import { StoreError } from '../errors.ts';
import type { ChangeList, Store, StoreValue } from '../store.ts';
import { MemoryChangeList } from './changeList.ts';

/** The contents of a store: encoded entries by key. */
export type StoreImage = ReadonlyMap<string, Uint8Array>;

/** What a crash does to the last write. */
export type CrashEffect = 'keep' | 'lose' | 'tear';

export interface MemoryStoreOptions {
  /** The initial contents, for example those left by a crashed store. */
  readonly image?: StoreImage;
  /** The store's name in error messages. */
  readonly name?: string;
  /** Called for a corrupt entry, which then counts as missing. */
  readonly onDamage?: CorruptionHandler;
  /** The capacity for keys and entries together. A write beyond it fails with `STORE_FULL`. Default: unlimited. */
  readonly bytesMax?: number;
  /** Maximum size of an encoded value. Default: the same as for the SQLite store. */
  readonly valueBytesMax?: number | undefined;
  /** Called during every write, after its bytes are written. A crash at that moment may lose or tear the write. */
  readonly onWrite?: (keys: readonly string[]) => void;
  /** @internal Called before `onWrite` with the encoded entries. A deleted entry is undefined. */
  readonly onEntries?: (changes: ReadonlyMap<string, Uint8Array | undefined>) => void;
}

export interface MemoryStore extends Store {
  /** Returns a copy of the current contents. */
  image(): StoreImage;
  /** Closes the store as a crash would, and returns the contents that remain on disk. */
  crash(effect: CrashEffect): StoreImage;
  /** Changes the capacity without changing the contents. */
  resize(bytesMax: number): void;
}

class MapStore implements MemoryStore {
  readonly #name: string;
  readonly #onCorruption: CorruptionHandler;
  readonly #onWrite: (keys: readonly string[]) => void;
  readonly #onEntries: MemoryStoreOptions['onEntries'];
  readonly #valueBytesMax: number | undefined;
  readonly #entries: Map<string, Uint8Array>;
  readonly #changeLists = new Map<string, MemoryChangeList>();
  /** The entries that the last write replaced, by key. The value is undefined for a new key. */
  #lastReplacedEntries: ReadonlyMap<string, Uint8Array | undefined> = new Map();
  #bytesMax: number;
  #bytes = 0;
  #isOpen = true;
  /** The error of the last write, until a later write changes something. */
  failure: StoreError | undefined;

  constructor(options: MemoryStoreOptions) {
    this.#name = options.name ?? ':memory:';
    this.#onCorruption = options.onDamage ?? (() => {});
    this.#bytesMax = options.bytesMax ?? Number.POSITIVE_INFINITY;
    this.#onWrite = options.onWrite ?? (() => {});
    this.#onEntries = options.onEntries;
    this.#valueBytesMax = options.valueBytesMax;
    this.#entries = new Map(options.image);
    for (const [key, entry] of this.#entries) this.#bytes += key.length + entry.length;
  }

  get(key: string): StoreValue | undefined {
    this.#checkOpen();
    checkKey(this.#name, key);
    const entry = this.#entries.get(key);
    return entry && decodeEntry(key, entry, this.#onCorruption);
  }

  getOr(key: string, ifDamaged: StoreValue): StoreValue | undefined {
    const value = this.get(key);
    return value === undefined && this.#entries.has(key) ? ifDamaged : value;
  }

  put(key: string, value: StoreValue): void {
    this.putAll({ [key]: value });
  }

  putAll(entries: Readonly<Record<string, StoreValue>>): void {
    this.writeAll(entries, []);
  }

  writeAll(entries: Readonly<Record<string, StoreValue>>, deletedKeys: readonly string[]): void {
    this.#checkOpen();
    const changes = new Map<string, Uint8Array | undefined>();
    for (const key of deletedKeys) {
      checkKey(this.#name, key);
      changes.set(key, undefined);
    }
    for (const [key, value] of Object.entries(entries))
      changes.set(key, encodeEntry(this.#name, key, value, this.#valueBytesMax));
    this.#write(changes);
  }

  delete(key: string): void {
    this.writeAll({}, [key]);
  }

  keys(prefix: string): readonly string[] {
    this.#checkOpen();
    return [...this.#entries.keys()].filter((key) => key.startsWith(prefix)).sort();
  }

  changeList(prefix: string): ChangeList {
    const list = this.#changeLists.get(prefix) ?? new MemoryChangeList(prefix, this.#entries);
    this.#changeLists.set(prefix, list);
    return list;
  }

  close(): void {
    this.#isOpen = false;
  }

  image(): StoreImage {
    return new Map(this.#entries);
  }

  crash(effect: CrashEffect): StoreImage {
    this.close();
    const image = new Map(this.#entries);
    for (const [key, previousEntry] of this.#lastReplacedEntries) {
      const newEntry = image.get(key);
      if (effect === 'tear' && newEntry) image.set(key, newEntry.subarray(0, newEntry.length >> 1));
      if (effect === 'lose') setOrDelete(image, key, previousEntry);
    }
    return image;
  }

  resize(bytesMax: number): void {
    this.#bytesMax = bytesMax;
  }

  /** Applies the changes atomically. A key whose entry is undefined is deleted. */
  #write(changes: ReadonlyMap<string, Uint8Array | undefined>): void {
    const previousEntries = new Map([...changes.keys()].map((key) => [key, this.#entries.get(key)]));
    const bytes = this.#bytes + totalBytes(changes) - totalBytes(previousEntries);
    if (bytes > this.#bytesMax && bytes > this.#bytes) {
      this.failure = new StoreError('STORE_FULL', this.#name, 'the disk is full; nothing was written');
      throw this.failure;
    }
    if ([...changes].some(([key, entry]) => entry !== undefined || previousEntries.get(key) !== undefined))
      this.failure = undefined;
    for (const [key, entry] of changes) setOrDelete(this.#entries, key, entry);
    for (const list of this.#changeLists.values()) for (const [key, entry] of changes) list.add(key, entry);
    this.#bytes = bytes;
    this.#lastReplacedEntries = previousEntries;
    this.#onEntries?.(changes);
    this.#onWrite([...changes.keys()]);
  }

  #checkOpen(): void {
    if (!this.#isOpen) throw new StoreError('STORE_CLOSED', this.#name, 'the store is closed');
  }
}

const setOrDelete = (map: Map<string, Uint8Array>, key: string, entry: Uint8Array | undefined): void => {
  if (entry) map.set(key, entry);
  else map.delete(key);
};

const totalBytes = (changes: ReadonlyMap<string, Uint8Array | undefined>): number => {
  let bytes = 0;
  for (const [key, entry] of changes) if (entry) bytes += key.length + entry.length;
  return bytes;
};

/** Creates an in-memory store. */
export const createMemoryStore = (options: MemoryStoreOptions = {}): MemoryStore => new MapStore(options);
