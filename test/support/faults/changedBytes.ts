/** Damages a file at each position in turn, as a failing medium would. */
import { closeSync, openSync, readFileSync, writeSync } from 'node:fs';

/** Yields each offset while one bit of that byte is flipped in the file. The bit varies with the offset. */
export function* withEachByteChanged(file: string): Generator<number> {
  const bytes = readFileSync(file);
  const fd = openSync(file, 'r+');
  try {
    for (const [offset, byte] of bytes.entries()) {
      writeSync(fd, Uint8Array.of(byte ^ (1 << (offset % 8))), 0, 1, offset);
      yield offset;
      writeSync(fd, Uint8Array.of(byte), 0, 1, offset);
    }
  } finally {
    closeSync(fd);
  }
}
