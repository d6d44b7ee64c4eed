/**
 * Reads the lines of a log file forwards or backwards, in chunks, so that memory use is bounded. A file is complete
 * once it has been rotated, because nothing is appended to it afterwards.
 */
import { closeSync, openSync, readSync } from 'node:fs';
import { FileError, systemCodeOf } from '../errors.ts';

export interface LogFile {
  readonly path: string;
  readonly inode: number;
  readonly bytes: number;
}

/**
 * Returns the complete lines starting at `offset`, and the offset after them. For a rotated file it includes an
 * unterminated last line, because the file no longer grows.
 */
export const readLinesFrom = ({ bytes, path }: LogFile, offset: number, options: { readonly isComplete: boolean }) => {
  // A file that has shrunk was truncated, so all of its lines are new.
  let end = offset <= bytes ? offset : 0;
  const lines: string[] = [];
  for (const line of readLinesBetween(path, end, bytes, options)) {
    lines.push(line.text);
    end = line.end;
  }
  return { lines, end };
};

const newlineByte = 0x0a;
const chunkBytes = 1_048_576;

/** A line and the offset after it. */
interface LineWithOffset {
  readonly text: string;
  readonly end: number;
}

/**
 * Yields the lines between two offsets. Text after the last newline counts as a line only if the file is complete.
 * @param end the offset to stop at, since the file may have grown
 */
export function* readLinesBetween(
  path: string,
  start: number,
  end: number,
  { isComplete }: { readonly isComplete: boolean },
): Generator<LineWithOffset> {
  const fd = openIfExists(path);
  if (fd === undefined) return;
  try {
    let partialLine = Buffer.alloc(0);
    let offset = start;
    while (offset < end) {
      const chunk = Buffer.alloc(Math.min(chunkBytes, end - offset));
      const bytesRead = readSync(fd, chunk, 0, chunk.length, offset);
      // The file was truncated in the meantime.
      if (bytesRead === 0) return;
      offset += bytesRead;
      const bytes = Buffer.concat([partialLine, chunk.subarray(0, bytesRead)]);
      let lineStart = 0;
      for (
        let newlineIndex = bytes.indexOf(newlineByte);
        newlineIndex >= 0;
        newlineIndex = bytes.indexOf(newlineByte, lineStart)
      ) {
        const text = bytes.toString('utf8', lineStart, newlineIndex);
        lineStart = newlineIndex + 1;
        if (text !== '') yield { text, end: offset - bytes.length + lineStart };
      }
      partialLine = bytes.subarray(lineStart);
      checkLineLength(path, partialLine.length);
    }
    if (isComplete && partialLine.length > 0) yield { text: partialLine.toString('utf8'), end: offset };
  } finally {
    closeSync(fd);
  }
}

/** Maximum line length. It is far above any real log line, because bus messages are limited to 1 MiB. */
export const lineBytesMax = 16 * 1_048_576;

/** @throws FileError */
const checkLineLength = (path: string, bytes: number): void => {
  if (bytes > lineBytesMax)
    throw new FileError(path, '', `expected lines of at most ${lineBytesMax} bytes: this is not a log file`);
};

/** The chunk size for reading backwards, enough for a few hundred lines. */
const reverseChunkBytes = 65_536;

/** Yields a file's lines in reverse. Text after the last newline counts as a line only if the file is complete. */
export function* readLinesReversed(
  { path, bytes }: LogFile,
  { isComplete }: { readonly isComplete: boolean },
): Generator<LineWithOffset> {
  const fd = openIfExists(path);
  if (fd === undefined) return;
  try {
    let isLineComplete = isComplete;
    let end = bytes;
    /** The chunks read so far for the line that ends at `end`. */
    let lineChunks: Buffer[] = [];
    for (let offset = bytes; offset > 0; ) {
      let chunk = Buffer.alloc(Math.min(reverseChunkBytes, offset));
      offset -= chunk.length;
      // The file was truncated in the meantime.
      if (readSync(fd, chunk, 0, chunk.length, offset) < chunk.length) return;
      for (
        let newlineIndex = chunk.lastIndexOf(newlineByte);
        newlineIndex >= 0;
        newlineIndex = chunk.lastIndexOf(newlineByte)
      ) {
        const text = Buffer.concat([chunk.subarray(newlineIndex + 1), ...lineChunks]).toString('utf8');
        if (isLineComplete && text !== '') yield { text, end };
        isLineComplete = true;
        lineChunks = [];
        end = offset + newlineIndex + 1;
        chunk = chunk.subarray(0, newlineIndex);
      }
      lineChunks.unshift(chunk);
      checkLineLength(path, end - offset);
    }
    const text = Buffer.concat(lineChunks).toString('utf8');
    if (isLineComplete && text !== '') yield { text, end };
  } finally {
    closeSync(fd);
  }
}

/** Returns undefined if rotation has removed the file since it was listed. */
const openIfExists = (path: string): number | undefined => {
  try {
    return openSync(path, 'r');
  } catch (error) {
    if (systemCodeOf(error) === 'ENOENT') return undefined;
    throw error;
  }
};
