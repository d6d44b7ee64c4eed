/**
 * The in-memory store's list of changed keys. A mark is a checksum of the initial entries and of all changes up to its
 * position. It tells two stores apart without a random number, which tests with the same seed would repeat.
 */
import { crc32 } from 'node:zlib';
import type { ChangeList, ChangePosition } from '../store.ts';

const retainedChanges = 100_000;

const markAfter = (mark: number, key: string, entry: Uint8Array | undefined): number =>
  crc32(entry ?? '', crc32(key, mark));

export class MemoryChangeList implements ChangeList {
  readonly #prefix: string;
  /** The first item has no key. It gives an empty list a position. */
  readonly #items: { readonly key: string; readonly mark: number }[];
  #firstSeq = 0;

  constructor(prefix: string, entries: ReadonlyMap<string, Uint8Array>) {
    this.#prefix = prefix;
    let mark = 0;
    for (const [key, entry] of entries) if (key.startsWith(prefix)) mark = markAfter(mark, key, entry);
    this.#items = [{ key: '', mark }];
  }

  /** @param entry is undefined for a deletion */
  add(key: string, entry: Uint8Array | undefined): void {
    if (!key.startsWith(this.#prefix)) return;
    this.#items.push({ key: key.slice(this.#prefix.length), mark: markAfter(this.end()[1], key, entry) });
    if (this.#items.length > 2 * retainedChanges) this.#firstSeq += this.#items.splice(0, retainedChanges).length;
  }

  end(): ChangePosition {
    return [this.#firstSeq + this.#items.length - 1, this.#items.at(-1)?.mark ?? 0];
  }

  markAt(seq: number): number | undefined {
    return this.#items[seq - this.#firstSeq]?.mark;
  }

  keysBetween(afterSeq: number, lastSeq: number): readonly string[] {
    return this.#items.slice(afterSeq + 1 - this.#firstSeq, lastSeq + 1 - this.#firstSeq).map(({ key }) => key);
  }
}
