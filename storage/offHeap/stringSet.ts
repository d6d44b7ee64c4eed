/**
 * A set of strings outside the JavaScript heap, for the keys of millions of actors. It is a hash table with linear
 * probing. Each string has a row number, under which columns can hold further values (`column.ts`).
 */
import { ByteColumn, encodeText } from './byteColumn.ts';
import { Column } from './column.ts';

const slotCountMin = 16;
/** The table doubles above the first fraction of used slots, and halves below the second. */
const loadMax = 3 / 4;
const loadMin = 1 / 8;

export class StringSet {
  /** The strings by row. Only this class changes them. */
  readonly texts = new ByteColumn();
  readonly #hashes = new Column(Uint32Array);
  /** Each slot holds a row number plus one, or 0 if it is free. The length is a power of two. */
  #slots = new Uint32Array(slotCountMin);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  at(row: number): string {
    return this.texts.getText(row);
  }

  rowOf(text: string): number | undefined {
    const bytes = encodeText(text);
    return this.#rowIn(this.#findSlot(bytes, hashOf(bytes)));
  }

  has(text: string): boolean {
    return this.rowOf(text) !== undefined;
  }

  /** Returns the string's row. A new string gets the last one. */
  add(text: string): number {
    const bytes = encodeText(text);
    const hash = hashOf(bytes);
    const slot = this.#findSlot(bytes, hash);
    const existingRow = this.#rowIn(slot);
    if (existingRow !== undefined) return existingRow;
    const row = this.#size++;
    this.texts.set(row, bytes);
    this.#hashes.set(row, hash);
    this.#slots[slot] = row + 1;
    if (this.#size > this.#slots.length * loadMax) this.#rehash(this.#slots.length * 2);
    return row;
  }

  delete(text: string): void {
    const row = this.rowOf(text);
    if (row !== undefined) this.deleteRow(row);
  }

  /** Deletes a string, and moves the last one to its row. */
  deleteRow(row: number): void {
    const lastRow = --this.#size;
    this.#freeSlot(this.#slotOf(row));
    if (row !== lastRow) this.#slots[this.#slotOf(lastRow)] = row + 1;
    this.texts.swapRemove(row, lastRow);
    this.#hashes.swapRemove(row, lastRow);
    const slotCount = this.#slots.length;
    if (slotCount > slotCountMin && this.#size < slotCount * loadMin) this.#rehash(slotCount / 2);
  }

  #rowIn(slot: number): number | undefined {
    const content = this.#slots[slot] ?? 0;
    return content === 0 ? undefined : content - 1;
  }

  /** Returns the slot that holds this string, or else the free slot where it belongs. */
  #findSlot(bytes: Uint8Array, hash: number): number {
    const mask = this.#slots.length - 1;
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const row = this.#rowIn(slot);
      if (row === undefined || (this.#hashes.get(row) === hash && this.texts.equals(row, bytes))) return slot;
    }
  }

  #slotOf(row: number): number {
    const mask = this.#slots.length - 1;
    let slot = this.#hashes.get(row) & mask;
    while (this.#slots[slot] !== row + 1) slot = (slot + 1) & mask;
    return slot;
  }

  /** Moves later entries back, because a search ends at the first free slot (backward-shift deletion). */
  #freeSlot(firstSlot: number): void {
    const mask = this.#slots.length - 1;
    let freeSlot = firstSlot;
    for (let slot = (freeSlot + 1) & mask; ; slot = (slot + 1) & mask) {
      const row = this.#rowIn(slot);
      if (row === undefined) break;
      const probeLength = (slot - this.#hashes.get(row)) & mask;
      if (probeLength < ((slot - freeSlot) & mask)) continue;
      this.#slots[freeSlot] = row + 1;
      freeSlot = slot;
    }
    this.#slots[freeSlot] = 0;
  }

  #rehash(slotCount: number): void {
    const slots = new Uint32Array(slotCount);
    const mask = slotCount - 1;
    for (let row = 0; row < this.#size; row++) {
      let slot = this.#hashes.get(row) & mask;
      while (slots[slot] !== 0) slot = (slot + 1) & mask;
      slots[slot] = row + 1;
    }
    this.#slots = slots;
  }
}

const fnvOffsetBasis = 0x811c9dc5;
const fnvPrime = 0x01000193;

/** FNV-1a. Its high bits are folded into the low ones, which select the slot and would otherwise vary too little. */
const hashOf = (bytes: Uint8Array): number => {
  let hash = fnvOffsetBasis;
  for (let index = 0; index < bytes.length; index++) hash = Math.imul(hash ^ (bytes[index] ?? 0), fnvPrime);
  return (hash ^ (hash >>> 15)) >>> 0;
};
