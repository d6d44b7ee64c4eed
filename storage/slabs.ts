/** Small byte arrays share slabs, because allocating an `ArrayBuffer` costs as much as encoding a record. */

export class SlabAllocator {
  readonly #slabBytes: number;
  #slab: ArrayBufferLike = new ArrayBuffer(0);
  #freeBytes = 0;

  constructor(slabBytes: number) {
    this.#slabBytes = slabBytes;
  }

  /** The caller must overwrite all of the result. */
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

/** An array retains its whole slab, so these slabs are smaller than Node's own pool. */
export const longLived = new SlabAllocator(4_096);

/** For bytes that are needed only until they have been written. */
export const shortLived = new SlabAllocator(32_768);
