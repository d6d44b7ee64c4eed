/** A cache that is bounded by the total size of its values. The oldest entries are evicted first. */
export class ByteCache<K, V> {
  readonly #bytesMax: number;
  readonly #sizeOf: (value: V) => number;
  readonly #values = new Map<K, V>();
  #bytes = 0;

  constructor(bytesMax: number, sizeOf: (value: V) => number) {
    this.#bytesMax = bytesMax;
    this.#sizeOf = sizeOf;
  }

  has(key: K): boolean {
    return this.#values.has(key);
  }

  get(key: K): V | undefined {
    return this.#values.get(key);
  }

  set(key: K, value: V): void {
    this.delete(key);
    this.#values.set(key, value);
    this.#bytes += this.#sizeOf(value);
    for (const oldestKey of this.#values.keys()) {
      if (this.#bytes <= this.#bytesMax) break;
      this.delete(oldestKey);
    }
  }

  delete(key: K): void {
    const value = this.#values.get(key);
    if (value === undefined) return;
    this.#values.delete(key);
    this.#bytes -= this.#sizeOf(value);
  }

  clear(): void {
    this.#values.clear();
    this.#bytes = 0;
  }
}
