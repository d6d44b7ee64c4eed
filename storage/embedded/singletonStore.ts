/**
 * The record of a singleton in a local store. It consists of the entries `actor.<process>/<name>` and
 * `actor.<process>/<name>.*`, which this module converts to and from their portable form without `<process>/`. A
 * singleton's id is `<process>/<name>`.
 */
import { decodeEntry, encodeEntry } from '../entries.ts';
import type { Store, StoreValue, WriteOutcome } from '../store.ts';
import { writeAll } from './storeAccess.ts';

type Entries = Readonly<Record<string, Uint8Array>>;

/** A backup from NATS does not know the name of the process, so it is restored under an empty process name. */
export const unknownProcessName = '';
/** Stands in for a state that cannot be read, so that the actor's `unreadable` policy still applies to it. */
export const damagedState = { damaged: null };

/** @param id `<process>/<name>` */
export const singletonNameOf = (id: string): string => id.slice(id.indexOf('/') + 1);

/** Whether a store key is the singleton's state, or one of the entries that accompany it. */
export const isOwnKey = (id: string, key: string): boolean => key === `actor.${id}` || key.startsWith(`actor.${id}.`);

export const listOwnKeys = (store: Store, id: string): readonly string[] =>
  store.keys(`actor.${id}`).filter((key) => isOwnKey(id, key));

export class LocalSingletonStore {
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

  /** Returns the encoded entries by their portable keys. */
  read(): Entries {
    this.#storedEntries = this.#read(this.#id);
    return this.#storedEntries;
  }

  /** Writes the changed entries and deletes those that are gone, in one transaction. @throws StoreError */
  write(entries: Entries, outcome: WriteOutcome): void {
    const changedEntries: Record<string, StoreValue> = {};
    for (const [key, entry] of Object.entries(entries)) {
      const value = entry === this.#storedEntries[key] ? undefined : decodeEntry(key, entry, () => {});
      if (value !== undefined) changedEntries[this.#localKey(key)] = value;
    }
    const deletedKeys = Object.keys(this.#storedEntries)
      .filter((key) => !(key in entries))
      .map((key) => this.#localKey(key));
    if (Object.keys(changedEntries).length + deletedKeys.length > 0) writeAll(this.#store, changedEntries, deletedKeys);
    outcome.afterCommit(() => {
      this.#storedEntries = entries;
    });
  }

  #read(id: string): Entries {
    const entries: Record<string, Uint8Array> = {};
    for (const key of listOwnKeys(this.#store, id)) {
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
