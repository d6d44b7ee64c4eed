/**
 * Finds the pages of a due index that may hold a token, without keeping the tokens in memory. It is a hash table with
 * linear probing, whose slots hold a token's 32-bit hash and a page number. An entry takes 11 to 23 bytes.
 */

const slotCountMin = 64;
const loadFactor = { min: 0.1, max: 0.7 };
const noPages: readonly number[] = [];

/** FNV-1a, with a final mix because the table uses the lowest bits. The value 0 is reserved for an empty slot. */
const hashOf = (token: string): number => {
  let hash = 0x811c9dc5;
  for (let index = 0; index < token.length; index++) hash = Math.imul(hash ^ token.charCodeAt(index), 0x01000193);
  return hash ^ (hash >>> 15) || 1;
};

export class PageLocator {
  #hashes = new Int32Array(slotCountMin);
  #pages = new Int32Array(slotCountMin);
  #count = 0;

  /** Returns every page that holds the token, and rarely also the page of another token with the same hash. */
  find(token: string): readonly number[] {
    const hash = hashOf(token);
    let pages = noPages;
    for (let slot = this.#wrap(hash); this.#hashes[slot] !== 0; slot = this.#wrap(slot + 1))
      if (this.#hashes[slot] === hash) pages = [...pages, this.#pages[slot] ?? 0];
    return pages;
  }

  add(token: string, page: number): void {
    if (++this.#count > loadFactor.max * this.#hashes.length) this.#resize(2 * this.#hashes.length);
    this.#insert(hashOf(token), page);
  }

  remove(token: string, page: number): void {
    const hash = hashOf(token);
    let slot = this.#wrap(hash);
    for (; this.#hashes[slot] !== hash || this.#pages[slot] !== page; slot = this.#wrap(slot + 1))
      if (this.#hashes[slot] === 0) return;
    this.#hashes[slot] = 0;
    // Insert the following entries again, because a search stops at the first empty slot.
    for (slot = this.#wrap(slot + 1); this.#hashes[slot] !== 0; slot = this.#wrap(slot + 1)) {
      const laterHash = this.#hashes[slot] ?? 0;
      this.#hashes[slot] = 0;
      this.#insert(laterHash, this.#pages[slot] ?? 0);
    }
    const slotCount = this.#hashes.length;
    if (--this.#count < loadFactor.min * slotCount && slotCount > slotCountMin) this.#resize(slotCount / 2);
  }

  #wrap(index: number): number {
    return index & (this.#hashes.length - 1);
  }

  #insert(hash: number, page: number): void {
    let slot = this.#wrap(hash);
    while (this.#hashes[slot] !== 0) slot = this.#wrap(slot + 1);
    this.#hashes[slot] = hash;
    this.#pages[slot] = page;
  }

  #resize(slotCount: number): void {
    const hashes = this.#hashes;
    const pages = this.#pages;
    this.#hashes = new Int32Array(slotCount);
    this.#pages = new Int32Array(slotCount);
    for (const [slot, hash] of hashes.entries()) if (hash !== 0) this.#insert(hash, pages[slot] ?? 0);
  }
}
