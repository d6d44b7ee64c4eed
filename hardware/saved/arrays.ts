/**
 * Arrays with names, as NumPy and MATLAB save them in one file.
 *
 * Arrays are read and written by our own code. The formats of NumPy and MATLAB 5 need 200 lines each, and stay as they
 * are. For HDF5 (MATLAB 7.3) there is a small reader, jsfive, but it knows no complex numbers; others bring the whole
 * library as WebAssembly. So such files are refused with the command that saves them again.
 */

export type Numbers =
  | Int8Array
  | Uint8Array
  | Int16Array
  | Uint16Array
  | Int32Array
  | Uint32Array
  | Float32Array
  | Float64Array;

/** An array that was read. In column order the first dimension changes fastest. */
export interface SavedArray {
  readonly name: string;
  readonly sizes: readonly number[];
  readonly isColumnOrder: boolean;
  readonly real: ArrayLike<number>;
  /** Without it the numbers are real. */
  readonly imaginary?: ArrayLike<number>;
}

export interface SavedText {
  readonly name: string;
  readonly lines: readonly string[];
}

/** A list of records with named fields, such as the frames that the toolbox of an Intel 5300 makes. */
export interface SavedRecords {
  readonly name: string;
  readonly records: readonly ReadonlyMap<string, Saved>[];
}

export type Saved = SavedArray | SavedText | SavedRecords;

export const isArray = (saved: Saved | undefined): saved is SavedArray => saved !== undefined && 'real' in saved;

/** An array to be written. `part` returns a range of frames, so that a long recording is never in memory twice. */
export interface ArrayToWrite {
  readonly name: string;
  /** The first size is the number of frames, or of whatever the array lists. */
  readonly sizes: readonly number[];
  readonly type: 'complex64' | 'float64' | 'int16' | 'text';
  /** Row by row, with the last dimension changing fastest. Real and imaginary parts alternate. */
  readonly part: (from: number, to: number) => Float32Array | Float64Array | Int16Array | readonly string[];
}

/** A packed array may be a thousand times as large as its file, so what is unpacked has a limit: 2 GB. */
export const arrayBytesMax = 2 ** 31 - 1;

/** Rows that are written at once: a few MB. */
export const rowsAtOnce = 1_024;

export const product = (sizes: readonly number[]): number => sizes.reduce((all, size) => all * size, 1);

/** Characters of the longest line of a text. */
export const longestLineOf = ({ part, sizes: [rows = 0] }: ArrayToWrite): number => {
  let width = 1;
  for (const line of part(0, rows)) width = Math.max(width, String(line).length);
  return width;
};
