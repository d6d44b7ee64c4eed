/**
 * Named arrays, as NumPy and MATLAB store them in one file.
 *
 * The readers and writers are implemented here because the NumPy and MATLAB 5 formats are stable and need only 200
 * lines each. HDF5 (MATLAB 7.3) is not supported: the small jsfive reader lacks complex numbers, and the alternatives
 * bundle the whole library as WebAssembly. Such files are rejected with the command that converts them.
 */

/**
 * A numeric array read from a file. If `isColumnOrder` is set, it is column-major, so the first dimension changes
 * fastest.
 */
export interface SavedArray {
  readonly name: string;
  readonly sizes: readonly number[];
  readonly isColumnOrder: boolean;
  readonly real: ArrayLike<number>;
  /** Absent for a real-valued array. */
  readonly imaginary?: ArrayLike<number>;
}

export interface SavedText {
  readonly name: string;
  readonly lines: readonly string[];
}

/** A list of structs, such as the frames produced by the Intel 5300 toolbox. */
export interface SavedRecords {
  readonly name: string;
  readonly records: readonly ReadonlyMap<string, SavedVariable>[];
}

export type SavedVariable = SavedArray | SavedText | SavedRecords;

export const isArray = (variable: SavedVariable | undefined): variable is SavedArray =>
  variable !== undefined && 'real' in variable;

/** An array to be written. `part` returns a range of frames, so that a long recording is never in memory twice. */
export interface ArrayToWrite {
  readonly name: string;
  /** The array dimensions. The first is the number of rows, usually one per frame. */
  readonly sizes: readonly number[];
  readonly type: 'complex64' | 'float64' | 'int16' | 'text';
  /**
   * Returns the values of a range of rows in row-major order. Complex values have alternating real and imaginary parts.
   */
  readonly part: (from: number, to: number) => Float32Array | Float64Array | Int16Array | readonly string[];
}

/** Maximum decompressed size (2 GB), because a compressed array can be a thousand times larger than its file. */
export const arrayBytesMax = 2 ** 31 - 1;

/** Number of rows written per batch, a few MB. */
export const rowsPerBatch = 1_024;

export const product = (sizes: readonly number[]): number => sizes.reduce((total, size) => total * size, 1);

/** Returns the length of the longest line in a text array. */
export const longestLineLength = ({ part, sizes: [rows = 0] }: ArrayToWrite): number => {
  let width = 1;
  for (const line of part(0, rows)) width = Math.max(width, String(line).length);
  return width;
};
