/**
 * Reads and writes `.mat` files of MATLAB 5 to 7.2, SciPy and Octave. The layout follows MathWorks, MAT-File Format
 * (R2019b), level 5.
 */
import { inflateSync } from 'node:zlib';
import { SourceError } from '../ports.ts';
import {
  type ArrayToWrite,
  arrayBytesMax,
  isArray,
  longestLineLength,
  product,
  rowsPerBatch,
  type SavedRecords,
  type SavedVariable,
} from './arrays.ts';

const headerBytes = 128;
/** Data type codes. */
const miInt8 = 1;
const miInt16 = 3;
const miUint16 = 4;
const miInt32 = 5;
const miUint32 = 6;
const miSingle = 7;
const miDouble = 9;
const miMatrix = 14;
const miCompressed = 15;
/** Array class codes. */
const cellClass = 1;
const structClass = 2;
const charClass = 4;
const doubleClass = 6;
const singleClass = 7;
const int16Class = 10;
const complexFlag = 0x800;

const damagedFileError = (message: string): SourceError => new SourceError('ARRAYS_UNREADABLE', message);

// ── Read ────────────────────────────────────────────────────────────────────

const numberTypes: Readonly<Record<number, { size: number; read: (bytes: Buffer, offset: number) => number }>> = {
  1: { size: 1, read: (bytes, offset) => bytes.readInt8(offset) },
  2: { size: 1, read: (bytes, offset) => bytes.readUInt8(offset) },
  3: { size: 2, read: (bytes, offset) => bytes.readInt16LE(offset) },
  4: { size: 2, read: (bytes, offset) => bytes.readUInt16LE(offset) },
  5: { size: 4, read: (bytes, offset) => bytes.readInt32LE(offset) },
  6: { size: 4, read: (bytes, offset) => bytes.readUInt32LE(offset) },
  7: { size: 4, read: (bytes, offset) => bytes.readFloatLE(offset) },
  9: { size: 8, read: (bytes, offset) => bytes.readDoubleLE(offset) },
  12: { size: 8, read: (bytes, offset) => Number(bytes.readBigInt64LE(offset)) },
  13: { size: 8, read: (bytes, offset) => Number(bytes.readBigUInt64LE(offset)) },
  16: { size: 1, read: (bytes, offset) => bytes.readUInt8(offset) },
};

interface DataElement {
  readonly type: number;
  readonly content: Buffer;
}

/** Yields the data elements. Content of up to four bytes is stored in the tag itself. */
function* parseElements(bytes: Buffer): Generator<DataElement> {
  for (let offset = 0; offset + 8 <= bytes.length; ) {
    const type = bytes.readUInt32LE(offset);
    const isInlineElement = type > 0xffff;
    const length = isInlineElement ? type >>> 16 : bytes.readUInt32LE(offset + 4);
    const from = offset + (isInlineElement ? 4 : 8);
    if (from + length > bytes.length) throw damagedFileError('the file ends in the middle of an array: copy it again');
    yield { type: type & 0xffff, content: bytes.subarray(from, from + length) };
    // Compressed elements are not padded to a multiple of eight bytes.
    const storedBytes = type === miCompressed ? length : 8 * Math.ceil(length / 8);
    offset = isInlineElement ? offset + 8 : from + storedBytes;
  }
}

const decodeNumbers = ({ type, content }: DataElement): Float64Array => {
  const numberType = numberTypes[type];
  if (numberType === undefined) throw damagedFileError(`it contains an unknown numeric type (${type})`);
  const { size, read } = numberType;
  return Float64Array.from({ length: Math.floor(content.length / size) }, (_, i) => read(content, size * i));
};

const emptyElement: DataElement = { type: miInt8, content: Buffer.alloc(0) };

/** Decodes a character matrix into lines. It is stored in column-major order. */
const decodeLines = (characters: DataElement, [rows = 0]: readonly number[]): readonly string[] => {
  const codes = decodeNumbers(characters);
  return Array.from({ length: rows }, (_, row) =>
    Array.from({ length: codes.length / rows }, (_, column) => String.fromCharCode(codes[column * rows + row] ?? 32))
      .join('')
      .trimEnd(),
  );
};

const structToRecords = (
  name: string,
  [nameWidth = emptyElement, names = emptyElement, ...values]: readonly DataElement[],
): SavedRecords => {
  const size = decodeNumbers(nameWidth)[0] ?? 32;
  const fields = Array.from({ length: Math.floor(names.content.length / size) }, (_, i) =>
    names.content.toString('latin1', i * size, (i + 1) * size).replace(/\0.*$/s, ''),
  );
  const count = fields.length === 0 ? 0 : Math.floor(values.length / fields.length);
  const records = Array.from({ length: count }, (_, record) => {
    const fieldEntries = fields.flatMap((field, i) => {
      const value = values[record * fields.length + i];
      const variable = value && parseMatrix(value.content);
      return variable === undefined ? [] : [[field, variable] as const];
    });
    return new Map(fieldEntries);
  });
  return { name, records };
};

/** Converts a cell array to records. Each cell holds a struct, as the Intel 5300 toolbox writes it, or an array. */
const cellArrayToRecords = (name: string, cells: readonly DataElement[]): SavedRecords => ({
  name,
  records: cells.flatMap(({ content }) => {
    const variable = parseMatrix(content);
    if (isArray(variable)) return [new Map([['csi', variable]])];
    return variable !== undefined && 'records' in variable ? variable.records : [];
  }),
});

/** Parses a matrix element. Returns undefined for unsupported content, such as functions and objects. */
const parseMatrix = (matrix: Buffer): SavedVariable | undefined => {
  const [flags = emptyElement, dimensions = emptyElement, nameElement = emptyElement, ...dataElements] =
    parseElements(matrix);
  if (flags.content.length < 8) return undefined;
  const flagsWord = flags.content.readUInt32LE(0);
  const sizes = [...decodeNumbers(dimensions)];
  const name = nameElement.content.toString('latin1');
  const arrayClass = flagsWord & 0xff;
  if (arrayClass === cellClass) return cellArrayToRecords(name, dataElements);
  if (arrayClass === structClass) return structToRecords(name, dataElements);
  const [realPart = emptyElement, imaginaryPart] = dataElements;
  if (arrayClass === charClass) return { name, lines: decodeLines(realPart, sizes) };
  if (arrayClass < doubleClass || arrayClass > 15) return undefined;
  const real = decodeNumbers(realPart);
  if (real.length < product(sizes)) throw damagedFileError(`${name}: the array is truncated; copy the file again`);
  const isComplex = (flagsWord & complexFlag) !== 0 && imaginaryPart !== undefined;
  return { name, sizes, isColumnOrder: true, real, ...(isComplex ? { imaginary: decodeNumbers(imaginaryPart) } : {}) };
};

/** @throws SourceError if the file is damaged */
export const readMatlab = (file: Buffer): readonly SavedVariable[] => {
  if (file.toString('latin1', 126, 128) !== 'IM')
    throw damagedFileError('it was saved on a big-endian computer: save it again with MATLAB on a PC');
  const variables: SavedVariable[] = [];
  for (const { type, content } of parseElements(file.subarray(headerBytes))) {
    const [matrix] =
      type === miCompressed
        ? parseElements(inflateSync(content, { maxOutputLength: arrayBytesMax }))
        : [{ type, content }];
    const variable = matrix?.type === miMatrix ? parseMatrix(matrix.content) : undefined;
    if (variable !== undefined) variables.push(variable);
  }
  return variables;
};

// ── Write ───────────────────────────────────────────────────────────────────

const encodeTag = (type: number, length: number): Buffer => {
  const bytes = Buffer.alloc(8);
  bytes.writeUInt32LE(type, 0);
  bytes.writeUInt32LE(length, 4);
  return bytes;
};

/** Returns the padding that aligns the next element to eight bytes. */
const alignmentPadding = (length: number): Buffer => Buffer.alloc((8 - (length % 8)) % 8);

const encodeElement = (type: number, content: Buffer): Buffer =>
  Buffer.concat([encodeTag(type, content.length), content, alignmentPadding(content.length)]);

const encodeInt32s = (...values: readonly number[]): Buffer => Buffer.from(Int32Array.from(values).buffer);

const outputTypes = {
  complex64: { arrayFlags: singleClass | complexFlag, dataType: miSingle, bytes: 4 },
  float64: { arrayFlags: doubleClass, dataType: miDouble, bytes: 8 },
  int16: { arrayFlags: int16Class, dataType: miInt16, bytes: 2 },
  text: { arrayFlags: charClass, dataType: miUint16, bytes: 2 },
} as const;

/**
 * Yields the numbers in column-major order, as MATLAB stores them.
 * @param offset 0 for real numbers or the real parts, and 1 for the imaginary parts
 * @param step the input numbers per element: 1 for real elements, and 2 for complex ones
 */
function* encodeColumnMajor(
  { part: readRows, sizes, type }: ArrayToWrite,
  offset: number,
  step: number,
): Generator<Buffer> {
  const [rows = 0, ...trailingDimensions] = sizes;
  const columnCount = product(trailingDimensions);
  const { bytes } = outputTypes[type];
  // The input is row-major, so compute the input index of each column in MATLAB's column-major order.
  const inputIndices = Array.from({ length: columnCount }, (_, index) => rowMajorIndex(index, trailingDimensions));
  for (let from = 0; from < columnCount; from += rowsPerBatch) {
    const columns = inputIndices.slice(from, from + rowsPerBatch);
    const block = Buffer.alloc(bytes * rows * columns.length);
    for (let row = 0; row < rows; row += rowsPerBatch) {
      const end = Math.min(rows, row + rowsPerBatch);
      const numbers = readRows(row, end);
      for (const [column, index] of columns.entries())
        for (let i = row; i < end; i++) {
          const value = Number(numbers[(i - row) * columnCount * step + index * step + offset] ?? 0);
          const byteOffset = bytes * (column * rows + i);
          if (type === 'float64') block.writeDoubleLE(value, byteOffset);
          else if (type === 'int16') block.writeInt16LE(value, byteOffset);
          else block.writeFloatLE(value, byteOffset);
        }
    }
    yield block;
  }
}

/** Converts an index in column order (first dimension fastest) to row order (last dimension fastest). */
const rowMajorIndex = (index: number, sizes: readonly number[]): number => {
  let remainder = index;
  let result = 0;
  let stride = product(sizes);
  for (const size of sizes) {
    stride /= size;
    result += (remainder % size) * stride;
    remainder = Math.floor(remainder / size);
  }
  return result;
};

const encodeTextColumnMajor = (array: ArrayToWrite, width: number): Buffer => {
  const [rows = 0] = array.sizes;
  const lines = [...array.part(0, rows)].map(String);
  const codes = Array.from({ length: width * rows }, (_, i) => {
    const code = (lines[i % rows] ?? '').charCodeAt(Math.floor(i / rows));
    return Number.isNaN(code) ? 32 : code;
  });
  return Buffer.from(Uint16Array.from(codes).buffer);
};

function* encodeMatrix(array: ArrayToWrite): Generator<Buffer> {
  const { name, sizes, type } = array;
  const { arrayFlags, dataType, bytes } = outputTypes[type];
  const width = type === 'text' ? longestLineLength(array) : 1;
  const dimensions = sizes.length === 1 ? [...sizes, width] : sizes;
  const header = Buffer.concat([
    encodeElement(miUint32, encodeInt32s(arrayFlags, 0)),
    encodeElement(miInt32, encodeInt32s(...dimensions)),
    encodeElement(miInt8, Buffer.from(name)),
  ]);
  const length = bytes * product(dimensions);
  const padding = alignmentPadding(length);
  const isComplex = type === 'complex64';
  yield encodeTag(miMatrix, header.length + (isComplex ? 2 : 1) * (8 + length + padding.length));
  yield header;
  for (const offset of isComplex ? [0, 1] : [0]) {
    yield encodeTag(dataType, length);
    if (type === 'text') yield encodeTextColumnMajor(array, width);
    else yield* encodeColumnMajor(array, offset, isComplex ? 2 : 1);
    yield padding;
  }
}

/** Yields the bytes of a `.mat` file. */
export function* encodeMat(arrays: readonly ArrayToWrite[]): Generator<Buffer> {
  const header = Buffer.alloc(headerBytes, ' ');
  header.write('MATLAB 5.0 MAT-file, written by isochron capture');
  header.fill(0, 116, 124);
  header.writeUInt16LE(0x0100, 124);
  header.write('IM', 126);
  yield header;
  for (const array of arrays) yield* encodeMatrix(array);
}
