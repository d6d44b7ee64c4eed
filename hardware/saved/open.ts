/** Opens a NumPy or MATLAB file as a source of frames. The whole file is read into memory. */
import { readFile, stat } from 'node:fs/promises';
import { type CaptureCounts, type CsiFrame, type CsiSource, SourceError } from '../ports.ts';
import { readMatlab } from './matlab.ts';
import { extractFrames, type SavedFrames } from './savedFrames.ts';

/** The largest file that Node.js can read at once. */
const fileBytesMax = 2 ** 31 - 1;

const isMatlab = (firstBytes: Buffer): boolean => /^MATLAB [567]\.[0-2]/.test(firstBytes.toString('latin1', 0, 10));
const isNumpy = (firstBytes: Buffer): boolean =>
  firstBytes.toString('latin1', 0, 6) === '\x93NUMPY' ||
  (firstBytes.toString('latin1', 0, 2) === 'PK' && /^.{28}[^/]*\.npy/s.test(firstBytes.toString('latin1', 0, 128)));

/** @param firstBytes the first bytes of a file */
export const isArrayFile = (firstBytes: Buffer): boolean => isMatlab(firstBytes) || isNumpy(firstBytes);

class ArrayFileSource implements CsiSource {
  readonly format: CsiSource['format'];
  readonly counts: CaptureCounts;
  readonly remarks: readonly string[];
  readonly #frames: SavedFrames;

  constructor(frames: SavedFrames, bytes: number) {
    this.format = frames.format;
    this.counts = { bytes, frames: 0, others: 0, damaged: {} };
    this.remarks = frames.remarks;
    this.#frames = frames;
  }

  async *frames(signal: AbortSignal): AsyncGenerator<CsiFrame, void, undefined> {
    for (let index = 0; index < this.#frames.count && !signal.aborted; index++) {
      this.counts.frames++;
      yield this.#frames.frameAt(index);
    }
  }

  async close(): Promise<void> {}
}

/** @throws SourceError if it has no channel values, is damaged or too large */
export const openArrayFile = async (path: string): Promise<CsiSource> => {
  const { size } = await stat(path);
  if (size > fileBytesMax)
    throw new SourceError(
      'CAPTURE_UNREADABLE',
      `${path}: the file is too large (${size} bytes): save it in parts of up to 2 GB`,
    );
  const file = await readFile(path);
  // The ZIP library is loaded only when it is needed.
  const { readNumpy } = await import('./numpy.ts');
  try {
    return new ArrayFileSource(extractFrames(isMatlab(file) ? readMatlab(file) : readNumpy(file)), size);
  } catch (error) {
    if (error instanceof SourceError) throw new SourceError(error.code, `${path}: ${error.message}`);
    throw error instanceof RangeError || (error instanceof Error && 'errno' in error)
      ? new SourceError('CAPTURE_UNREADABLE', `${path}: the file is damaged: copy it again`, {})
      : error;
  }
};
