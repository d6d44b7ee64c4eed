/** Helpers that write binary records from byte fields and bit fields. */

const sizes: Readonly<Record<string, number>> = { B: 1, H: 2, I: 4, Q: 8, d: 8 };

/**
 * Packs fields using the format characters of Python's `struct`: integers of one (B), two (H), four (I) and eight bytes
 * (Q), doubles (d) and raw bytes (s). A leading `>` selects big-endian. Negative numbers use two's complement.
 */
export const pack = (format: string, ...fields: readonly (number | Uint8Array)[]): Buffer => {
  const isLittle = !format.startsWith('>');
  const letters = format.replace('>', '');
  return Buffer.concat(
    fields.map((field, index) => {
      if (typeof field !== 'number') return field;
      const letter = letters[index] ?? '';
      const view = new DataView(new ArrayBuffer(sizes[letter] ?? 0));
      if (letter === 'd') view.setFloat64(0, field, isLittle);
      else if (letter === 'Q') view.setBigUint64(0, BigInt(field), isLittle);
      else if (letter === 'I') view.setUint32(0, field, isLittle);
      else if (letter === 'H') view.setUint16(0, field, isLittle);
      else view.setUint8(0, field);
      return new Uint8Array(view.buffer);
    }),
  );
};

/** Packs fields of any bit width, least significant bit first. */
export const packBits = (fields: readonly (readonly [value: number, bits: number])[]): Buffer => {
  const bits = fields.flatMap(([value, width]) => Array.from({ length: width }, (_, i) => (value >> i) & 1));
  const bytes = Buffer.alloc(Math.ceil(bits.length / 8));
  for (const [i, bit] of bits.entries()) bytes[i >> 3] = (bytes[i >> 3] ?? 0) | (bit << (i & 7));
  return bytes;
};
