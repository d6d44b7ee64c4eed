/**
 * Reads complex values stored as int16 pairs. Typed arrays convert them faster than a loop, but require an even offset.
 */
import { endianness } from 'node:os';

/** Aligned scratch buffer for one matrix; it grows when a longer one arrives. */
let scratchWords = new Int16Array(1_024);
let scratchBytes = Buffer.from(scratchWords.buffer);

/** Fills `csi` with alternating real and imaginary parts, starting at `offset`. */
export const readInt16 = (buffer: Uint8Array, offset: number, csi: Float64Array, isImaginaryFirst: boolean): void => {
  const count = csi.length;
  if (count > scratchWords.length) {
    scratchWords = new Int16Array(2 * count);
    scratchBytes = Buffer.from(scratchWords.buffer);
  }
  scratchBytes.set(buffer.subarray(offset, offset + 2 * count));
  if (endianness() === 'BE') scratchBytes.subarray(0, 2 * count).swap16();
  if (!isImaginaryFirst) {
    csi.set(scratchWords.subarray(0, count));
    return;
  }
  const numbers = scratchWords;
  for (let i = 0; i < count; i += 2) {
    csi[i] = numbers[i + 1] as number;
    csi[i + 1] = numbers[i] as number;
  }
};
