/** Copies a file that another process may truncate, such as a SQLite write-ahead log or a file in a synced folder. */
import { closeSync, fstatSync, openSync, readSync, writeFileSync } from 'node:fs';

const chunkBytes = 1024 * 1024;

/**
 * Copies up to the source's initial size, or up to its end if it shrinks. `copyFileSync` and `cpSync` must not be used
 * for such a file, because they loop forever while they wait for the missing bytes.
 */
export const copyUntilEof = (from: string, to: string): void => {
  const source = openSync(from, 'r');
  try {
    const { mode, size } = fstatSync(source);
    const target = openSync(to, 'w', mode);
    try {
      const chunk = Buffer.allocUnsafe(Math.min(size, chunkBytes));
      for (let offset = 0; offset < size; ) {
        const bytesRead = readSync(source, chunk, 0, Math.min(chunk.length, size - offset), offset);
        if (bytesRead === 0) return;
        writeFileSync(target, chunk.subarray(0, bytesRead));
        offset += bytesRead;
      }
    } finally {
      closeSync(target);
    }
  } finally {
    closeSync(source);
  }
};
