/**
 * The record of a singleton in a local store. It consists of the entries `actor.<process>/<name>` and
 * `actor.<process>/<name>.*`, which this module converts to and from their process-independent form.
 */
import { decodeEntry, encodeEntry } from '../entries.ts';
import type { Store, StoreValue } from '../store.ts';

type Entries = Readonly<Record<string, Uint8Array>>;

/** A backup from NATS does not know the name of the process, so it is restored under an empty process name. */
const unknownProcessName = '';

/** @param id `<process>/<name>` */
export const singletonNameOf = (id: string): string => id.slice(id.indexOf('/') + 1);

export const isOwnKey = (id: string, key: string): boolean => key === `actor.${id}` || key.startsWith(`actor.${id}.`);

export class LocalSingletonStore {
  /** Whether the last write has failed. */
  isFailing = false;
  readonly #store: Store;
  readonly #id: string;
  readonly #name: string;
  /** The entries as last stored. `write` compares by identity to skip those that have not changed. */
  #storedEntries: Entries = {};

  constructor(store: Store, id: string) {
    this.#store = store;
    this.#id = id;
    this.#name = singletonNameOf(id);
  }

  /** Reads the record, after adopting one that was restored from a backup without a process name. */
  read(): Entries {
    this.#storedEntries = this.#read(this.#id);
    const restoredId = `${unknownProcessName}/${this.#name}`;
    const restoredEntries = this.#id === restoredId ? {} : this.#read(restoredId);
    if (Object.keys(restoredEntries).length === 0) return this.#storedEntries;
    this.write(restoredEntries);
    for (const key of this.#listKeys(restoredId)) this.#store.delete(key);
    return restoredEntries;
  }

  /** Writes the changed entries in one transaction, and then deletes those that are gone. @throws StoreError */
  write(entries: Entries): void {
    const changedEntries: Record<string, StoreValue> = {};
    for (const [key, entry] of Object.entries(entries)) {
      const value = entry === this.#storedEntries[key] ? undefined : decodeEntry(key, entry, () => {});
      if (value !== undefined) changedEntries[this.#localKey(key)] = value;
    }
    this.isFailing = true;
    if (Object.keys(changedEntries).length > 0) this.#store.putAll(changedEntries);
    for (const key of Object.keys(this.#storedEntries)) if (!(key in entries)) this.#store.delete(this.#localKey(key));
    this.isFailing = false;
    this.#storedEntries = entries;
  }

  #listKeys(id: string): readonly string[] {
    return this.#store.keys(`actor.${id}`).filter((key) => isOwnKey(id, key));
  }

  #read(id: string): Entries {
    const entries: Record<string, Uint8Array> = {};
    for (const key of this.#listKeys(id)) {
      const value = this.#store.get(key);
      const portableKey = `actor.${this.#name}${key.slice(`actor.${id}`.length)}`;
      // Keep a damaged entry as invalid bytes instead of dropping it, so that the actor's `unreadable` policy applies.
      entries[portableKey] = value === undefined ? new Uint8Array() : encodeEntry(id, portableKey, value);
    }
    return entries;
  }

  /**
   * Adds the process name to one of the singleton's keys. Other keys, which an actor's effects may have written, stay
   * unchanged.
   */
  #localKey(key: string): string {
    return isOwnKey(this.#name, key) ? `actor.${this.#id}${key.slice(`actor.${this.#name}`.length)}` : key;
  }
}
