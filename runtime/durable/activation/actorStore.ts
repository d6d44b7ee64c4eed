/**
 * The `world.store` of a durable actor. It buffers the actor's entries, which are committed together as its record.
 *
 * The machine's state is validated and captured after every event. An unstorable state is therefore blamed on the right
 * event, and later events cannot mutate the captured state.
 *
 * Most commits cover one event, so the first state after a commit is serialised immediately. Further states are only
 * copied, and the commit serialises the last copy.
 */
import { encodePlain } from '../../../storage/cborWriter.ts';
import {
  checkKey,
  decodeEntry,
  encodeEntry,
  encodeEntryIfPlain,
  encodeValidEntry,
  valueBytesMax,
} from '../../../storage/entries.ts';
import { StoreError } from '../../../storage/errors.ts';
import type { StoreValue } from '../../../storage/store.ts';
import { StateTooLargeError } from '../../core/errors.ts';
import type { StateEntry } from '../../core/evolution/matchStored.ts';
import { type TaskKeys, taskKeysSuffix } from '../../core/evolution/taskKeys.ts';
import type { StagingStore } from '../../core/state/durable.ts';
import { finishedKey } from '../../core/state/finished.ts';

/** An encoded entry, or a value that has not been serialised yet with an upper bound of its size. */
type Entry = Uint8Array | { readonly staged: StoreValue; readonly length: number };
type NamedEntry = readonly [name: string, encoded: Uint8Array];

/** The space that the entries share with the other parts of their record. */
export interface RecordSpace {
  readonly key: string;
  readonly bytesMax: number;
  /** Returns the size of the other parts, such as the outbox. */
  readonly otherBytes: () => number;
}

/**
 * Returns the key of an actor's state within its record. It omits the process name with which the id begins, so that
 * any process can read the record.
 */
export const recordKeyOf = (id: string): string => `actor.${id.slice(id.indexOf('/') + 1)}`;

export class ActorStore implements StagingStore {
  /** The key of the machine's state. */
  readonly stateKey: string;
  readonly #id: string;
  /** The form of `stateKey` that is used within the record, without the process name. */
  readonly #recordKey: string;
  #entries: Map<string, Entry>;
  #onWrite: () => void;
  readonly #bytesMax: number;
  #space: RecordSpace | undefined;
  /** It is kept, because a new string would have to be hashed again. */
  #taskKeysName: string | undefined;
  #hasUncommittedState = false;
  /**
   * False once a state has failed the fast path for plain data, for example because it holds a `Date`. Later states
   * would probably fail too, so they skip the fast path.
   */
  #canUseFastEncoding = true;
  #isOpen = true;

  /** @param entries the encoded entries of the record, which this store takes over */
  constructor(
    id: string,
    entries: Map<string, Uint8Array>,
    onWrite: () => void,
    bytesMax = valueBytesMax,
    space?: RecordSpace,
  ) {
    this.stateKey = `actor.${id}`;
    this.#id = id;
    this.#recordKey = recordKeyOf(id);
    this.#entries = entries;
    this.#onWrite = onWrite;
    this.#bytesMax = bytesMax;
    this.#space = space;
  }

  /** Passes this store to a record that has been loaded again. */
  reset(entries: Map<string, Uint8Array>, onWrite: () => void, space: RecordSpace | undefined): this {
    this.#entries = entries;
    this.#onWrite = onWrite;
    this.#space = space;
    return this;
  }

  get encodedState(): Uint8Array | undefined {
    return this.#encodeEntry(this.#recordKey);
  }

  measure(value: StoreValue): number {
    return encodePlain(value).length;
  }

  has(key: string): boolean {
    return this.#entries.has(this.#toRecordKey(key));
  }

  get(key: string): StoreValue | undefined {
    const name = this.#toValidatedRecordKey(key);
    const entry = this.#encodeEntry(name);
    // A damaged entry counts as missing, and the machine reports it when it starts.
    return entry && decodeEntry(name, entry, () => {});
  }

  put(key: string, value: StoreValue): void {
    const name = this.#toValidatedRecordKey(key);
    this.#set(name, encodeEntry(this.#id, name, value, this.#bytesMax));
    this.#onWrite();
  }

  /** The fast path for a state of plain data. Returns false if it does not apply, and the caller must use `stage`. */
  putPlainState(entry: StateEntry, taskKeys?: TaskKeys): boolean {
    // A state that is written together with other entries cannot be staged, so it gains nothing from a copy.
    if ((this.#hasUncommittedState && taskKeys === undefined) || !this.#canUseFastEncoding) return false;
    // Leave a new key or a closed store to the slow path, `stage`, which validates the key and throws the right error.
    const name = this.#recordKey;
    if (!this.#isOpen || !this.#entries.has(name)) return false;
    const encoded = encodeEntryIfPlain(name, entry, this.#bytesMax);
    this.#canUseFastEncoding = encoded !== undefined;
    if (encoded === undefined) return false;
    if (taskKeys === undefined) this.#set(name, encoded);
    else {
      this.#taskKeysName ??= name + taskKeysSuffix;
      this.#setAll([[name, encoded], this.#encode(this.#taskKeysName, taskKeys)]);
    }
    this.#hasUncommittedState = true;
    this.#onWrite();
    return true;
  }

  /** Stores a value that will not change, and defers its encoding. `bytesMax` is an upper bound of its encoded size. */
  stage(key: string, value: StoreValue, bytesMax: number): void {
    const name = this.#toValidatedRecordKey(key);
    // A value that may be too large is serialised at once, so that the error reaches the event that caused it.
    const isSurelyWithinLimit = bytesMax <= this.#bytesMax && this.#excessBytes(bytesMax, name) <= 0;
    this.#set(
      name,
      isSurelyWithinLimit
        ? { staged: value, length: bytesMax }
        : encodeValidEntry(this.#id, name, value, this.#bytesMax),
    );
    this.#onWrite();
  }

  putAll(values: Readonly<Record<string, StoreValue>>): void {
    this.#setAll(Object.entries(values).map(([key, value]) => this.#encode(this.#toValidatedRecordKey(key), value)));
    this.#onWrite();
  }

  #encode(name: string, value: StoreValue): NamedEntry {
    return [name, encodeEntry(this.#id, name, value, this.#bytesMax)];
  }

  #setAll(entries: readonly NamedEntry[]): void {
    this.checkSpace(
      entries.reduce((sum, [name, { length }]) => sum + length - (this.#encodeEntry(name)?.length ?? 0), 0),
    );
    for (const [name, entry] of entries) this.#entries.set(name, entry);
  }

  delete(key: string): void {
    this.#entries.delete(this.#toValidatedRecordKey(key));
    this.#onWrite();
  }

  keys(prefix: string): readonly string[] {
    const start = this.#toRecordKey(prefix);
    const recordKey = this.#recordKey;
    return [...this.#entries.keys()]
      .filter((name) => name.startsWith(start))
      .sort()
      .map((name) => (name.startsWith(recordKey) ? this.stateKey + name.slice(recordKey.length) : name));
  }

  close(): void {
    this.#isOpen = false;
  }

  #set(name: string, entry: Entry): void {
    // An entry may always shrink, so that an actor whose record is full can make space.
    if (this.#excessBytes(entry.length, name) > 0 && entry.length > (this.#encodeEntry(name)?.length ?? 0)) {
      // A singleton's running state gives way to its final state.
      const isFinalState = name === this.#toRecordKey(finishedKey(this.#id));
      this.checkSpace(entry.length, isFinalState ? this.#recordKey : name);
      if (isFinalState) this.#entries.delete(this.#recordKey);
    }
    this.#entries.set(name, entry);
  }

  /**
   * Checks that the record can grow. This fails the event that is to blame, whereas a commit that is too large would
   * undo other events too.
   * @param replacedName the entry that the new bytes replace
   * @throws StateTooLargeError
   */
  checkSpace(bytes: number, replacedName?: string): void {
    if (this.#space === undefined || bytes <= 0 || this.#excessBytes(bytes, replacedName) <= 0) return;
    for (const name of this.#entries.keys()) this.#encodeEntry(name);
    const { key, bytesMax } = this.#space;
    const excessBytes = this.#excessBytes(bytes, replacedName);
    if (excessBytes > 0) throw new StateTooLargeError(key, { bytes: bytesMax + excessBytes, limit: bytesMax });
  }

  /** Whether the record can certainly grow by this many bytes. */
  hasSpace(bytes: number): boolean {
    return this.#excessBytes(bytes, undefined) <= 0;
  }

  /** Returns by how much the record would exceed its size limit. The result is 0 or less if the bytes fit. */
  #excessBytes(addedBytes: number, replacedName: string | undefined): number {
    if (this.#space === undefined) return 0;
    let bytes = addedBytes + this.#space.otherBytes();
    for (const [name, { length }] of this.#entries) if (name !== replacedName) bytes += name.length + length;
    return bytes - this.#space.bytesMax;
  }

  /** Returns the encoded entries by their keys in the record. */
  encodeEntries(): Map<string, Uint8Array> {
    const entries = new Map<string, Uint8Array>();
    for (const name of this.#entries.keys()) entries.set(name, this.#encodeEntry(name) as Uint8Array);
    this.#hasUncommittedState = false;
    return entries;
  }

  #encodeEntry(name: string): Uint8Array | undefined {
    const entry = this.#entries.get(name);
    if (entry === undefined || entry instanceof Uint8Array) return entry;
    const encoded = encodeValidEntry(this.#id, name, entry.staged, this.#bytesMax);
    this.#entries.set(name, encoded);
    return encoded;
  }

  #toRecordKey(key: string): string {
    if (key === this.stateKey) return this.#recordKey;
    return key.startsWith(this.stateKey) ? this.#recordKey + key.slice(this.stateKey.length) : key;
  }

  /** Returns the key in the record. @throws StoreError if the store is closed or the key is invalid */
  #toValidatedRecordKey(key: string): string {
    if (!this.#isOpen) throw new StoreError('STORE_CLOSED', this.#id, 'the store is closed');
    const name = this.#toRecordKey(key);
    if (!this.#entries.has(name)) checkKey(this.#id, name);
    return name;
  }
}
