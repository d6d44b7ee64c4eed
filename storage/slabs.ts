/**
 * A slab allocator: small byte arrays are views of one larger buffer (the slab), because allocating an `ArrayBuffer`
 * costs as much as encoding a record.
 */

export class SlabAllocator {
  readonly #slabBytes: number;
  #slab: ArrayBufferLike = new ArrayBuffer(0);
  #freeBytes = 0;

  constructor(slabBytes: number) {
    this.#slabBytes = slabBytes;
  }

  /** Returns an array that may be uninitialised, so the caller must overwrite all of it. */
  allocate(length: number): Uint8Array {
    if (length > this.#slabBytes / 4) return new Uint8Array(Buffer.allocUnsafeSlow(length).buffer, 0, length);
    if (length > this.#freeBytes) {
      this.#slab = new ArrayBuffer(this.#slabBytes);
      this.#freeBytes = this.#slabBytes;
    }
    const offset = this.#slabBytes - this.#freeBytes;
    this.#freeBytes -= length;
    return new Uint8Array(this.#slab, offset, length);
  }
}

/** The allocator for bytes that stay in memory. Its slabs are small, because one live array retains its whole slab. */
export const longLivedSlabs = new SlabAllocator(4_096);

/** The allocator for bytes that are needed only until they have been written. */
export const shortLivedSlabs = new SlabAllocator(32_768);
