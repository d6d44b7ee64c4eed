/**
 * Reads and writes NumPy `.npy` files and `.npz` archives (ZIP files of `.npy`). See github.com/numpy/numpy,
 * doc/neps/nep-0001-npy-format.rst.
 */
import { endianness } from 'node:os';
import { crc32, inflateRawSync } from 'node:zlib';
import { SourceError } from '../ports.ts';
import {
  type ArrayToWrite,
  arrayBytesMax,
  longestLineLength,
  product,
  rowsPerBatch,
  type SavedVariable,
} from './arrays.ts';

const magic = Buffer.from('\x93NUMPY', 'latin1');

// ── Write ───────────────────────────────────────────────────────────────────

const typeNames = { complex64: '<c8', float64: '<f8', int16: '<i2' } as const;

/** @param width length of each string; shorter ones are padded with zeros */
const encodeHeader = ({ sizes, type }: ArrayToWrite, width: number): Buffer => {
  const name = type === 'text' ? `<U${width}` : typeNames[type];
  const shape = `(${sizes.join(', ')}${sizes.length === 1 ? ',' : ''})`;
  const text = `{'descr': '${name}', 'fortran_order': False, 'shape': ${shape}, }`;
  const paddedText = text.padEnd(Math.ceil((magic.length + 5 + text.length) / 64) * 64 - magic.length - 5);
  const length = Buffer.alloc(4);
  length.writeUInt8(1, 0);
  length.writeUInt16LE(paddedText.length + 1, 2);
  return Buffer.concat([magic, length, Buffer.from(`${paddedText}\n`)]);
};

/** Encodes strings as fixed-width UTF-32, which is how NumPy stores text. */
const encodeUtf32 = (lines: readonly string[], width: number): Buffer => {
  const bytes = Buffer.alloc(4 * width * lines.length);
  for (const [row, line] of lines.entries())
    for (const [column, character] of [...line].entries())
      bytes.writeUInt32LE(character.codePointAt(0) ?? 0, 4 * (width * row + column));
  return bytes;
};

const encodePart = (part: ReturnType<ArrayToWrite['part']>, width: number): Buffer => {
  if (!ArrayBuffer.isView(part)) return encodeUtf32(part, width);
  const bytes = Buffer.from(part.buffer, part.byteOffset, part.byteLength);
  if (endianness() === 'LE') return bytes;
  const size = part.BYTES_PER_ELEMENT;
  if (size === 2) return bytes.swap16();
  return size === 4 ? bytes.swap32() : bytes.swap64();
};

function* encodeNpy(array: ArrayToWrite): Generator<Buffer> {
  const width = array.type === 'text' ? longestLineLength(array) : 1;
  yield encodeHeader(array, width);
  const [rows = 0] = array.sizes;
  for (let from = 0; from < rows; from += rowsPerBatch)
    yield encodePart(array.part(from, Math.min(rows, from + rowsPerBatch)), width);
}

/**
 * ZIP flags for UTF-8 names and a trailing data descriptor. The lengths and checksum are not known until the content
 * has been written.
 */
const zipFlags = 0x808;
const zipVersion = 20;
/** A fixed date, 1 January 1980, which makes the output reproducible. */
const zipDate = 0x21;

const packLittleEndian = (...fields: readonly (readonly [value: number, bytes: 2 | 4])[]): Buffer => {
  const bytes = Buffer.alloc(fields.reduce((sum, [, size]) => sum + size, 0));
  let offset = 0;
  for (const [value, size] of fields) offset = bytes.writeUIntLE(value, offset, size);
  return bytes;
};

/** Yields the bytes of an uncompressed `.npz`, which NumPy can read at disk speed. */
export function* encodeNpz(arrays: readonly ArrayToWrite[]): Generator<Buffer> {
  const directory: Buffer[] = [];
  let offset = 0;
  for (const array of arrays) {
    const name = Buffer.from(`${array.name}.npy`);
    const start = offset;
    const commonFields = [
      [zipVersion, 2],
      [zipFlags, 2],
      [0, 2],
      [0, 2],
      [zipDate, 2],
    ] as const;
    const header = Buffer.concat([
      packLittleEndian([0x04034b50, 4], ...commonFields, [0, 4], [0, 4], [0, 4], [name.length, 2], [0, 2]),
      name,
    ]);
    yield header;
    let checksum = 0;
    let length = 0;
    for (const chunk of encodeNpy(array)) {
      checksum = crc32(chunk, checksum);
      length += chunk.length;
      yield chunk;
    }
    const sizes = [
      [checksum, 4],
      [length, 4],
      [length, 4],
    ] as const;
    yield packLittleEndian([0x08074b50, 4], ...sizes);
    offset += header.length + length + 16;
    const directoryFields = [
      [name.length, 2],
      [0, 2],
      [0, 2],
      [0, 2],
      [0, 2],
      [0, 4],
      [start, 4],
    ] as const;
    directory.push(
      packLittleEndian([0x02014b50, 4], [zipVersion, 2], ...commonFields, ...sizes, ...directoryFields),
      name,
    );
  }
  const centralDirectory = Buffer.concat(directory);
  yield centralDirectory;
  const count = arrays.length;
  yield packLittleEndian(
    [0x06054b50, 4],
    [0, 2],
    [0, 2],
    [count, 2],
    [count, 2],
    [centralDirectory.length, 4],
    [offset, 4],
    [0, 2],
  );
}

// ── Read ────────────────────────────────────────────────────────────────────

const damagedFileError = (message: string): SourceError => new SourceError('ARRAYS_UNREADABLE', message);

/** Returns the members of a ZIP file, using its central directory. */
const readZipEntries = (zip: Buffer): ReadonlyMap<string, Buffer> => {
  const end = zip.lastIndexOf(Buffer.from('504b0506', 'hex'));
  if (end < 0 || end + 22 > zip.length) throw damagedFileError('the file is truncated; copy it again');
  const members = new Map<string, Buffer>();
  let offset = zip.readUInt32LE(end + 16);
  for (let remainingEntries = zip.readUInt16LE(end + 10); remainingEntries > 0; remainingEntries--) {
    if (offset + 46 > zip.length || zip.readUInt32LE(offset) !== 0x02014b50)
      throw damagedFileError('its ZIP directory is damaged: copy it again');
    const method = zip.readUInt16LE(offset + 10);
    const compressedBytes = zip.readUInt32LE(offset + 20);
    const start = zip.readUInt32LE(offset + 42);
    const nameEnd = offset + 46 + zip.readUInt16LE(offset + 28);
    if (start + 30 > zip.length) throw damagedFileError('its ZIP directory is damaged: copy it again');
    const from = start + 30 + zip.readUInt16LE(start + 26) + zip.readUInt16LE(start + 28);
    const content = zip.subarray(from, from + compressedBytes);
    members.set(
      zip.toString('utf8', offset + 46, nameEnd),
      method === 8 ? inflateRawSync(content, { maxOutputLength: arrayBytesMax }) : content,
    );
    offset = nameEnd + zip.readUInt16LE(offset + 30) + zip.readUInt16LE(offset + 32);
  }
  return members;
};

const readersByDtype: Readonly<Record<string, (bytes: Buffer, offset: number) => number>> = {
  i1: (bytes, offset) => bytes.readInt8(offset),
  u1: (bytes, offset) => bytes.readUInt8(offset),
  i2: (bytes, offset) => bytes.readInt16LE(offset),
  u2: (bytes, offset) => bytes.readUInt16LE(offset),
  i4: (bytes, offset) => bytes.readInt32LE(offset),
  u4: (bytes, offset) => bytes.readUInt32LE(offset),
  i8: (bytes, offset) => Number(bytes.readBigInt64LE(offset)),
  u8: (bytes, offset) => Number(bytes.readBigUInt64LE(offset)),
  f4: (bytes, offset) => bytes.readFloatLE(offset),
  f8: (bytes, offset) => bytes.readDoubleLE(offset),
};

/** Decodes the numbers of an array. A complex number is stored as a pair of floats. */
const decodeNumbers = (bytes: Buffer, type: string, count: number, name: string) => {
  const [, order = '', kind = '', size = ''] = /^([<>|=])([a-zA-Z])(\d+)$/.exec(type) ?? [];
  const isComplex = kind === 'c';
  const width = Number(size) / (isComplex ? 2 : 1);
  const read = readersByDtype[`${isComplex ? 'f' : kind}${width}`];
  if (read === undefined || order === '>')
    throw damagedFileError(`${name}: values of type ${type} cannot be read; save them as complex64`);
  const numbers = isComplex ? 2 * count : count;
  if (bytes.length < numbers * width) throw damagedFileError(`${name}: the array is truncated; copy the file again`);
  const readStrided = (from: number, step: number): Float64Array =>
    Float64Array.from({ length: count }, (_, i) => read(bytes, width * (step * i + from)));
  return isComplex ? { real: readStrided(0, 2), imaginary: readStrided(1, 2) } : { real: readStrided(0, 1) };
};

const decodeLines = (bytes: Buffer, length: number, count: number): readonly string[] =>
  Array.from({ length: count }, (_, row) =>
    Array.from({ length }, (_, i) => bytes.readUInt32LE(4 * (row * length + i)))
      .filter((code) => code > 0 && code < 0x110000)
      .map((code) => String.fromCodePoint(code))
      .join(''),
  );

const parseNpy = (name: string, npy: Buffer): SavedVariable | undefined => {
  if (!npy.subarray(0, magic.length).equals(magic)) return undefined;
  const hasLongHeader = (npy[6] ?? 1) > 1;
  const from = hasLongHeader ? 12 : 10;
  const start = from + (hasLongHeader ? npy.readUInt32LE(8) : npy.readUInt16LE(8));
  const header = npy.toString('latin1', from, start);
  // h5py represents MATLAB's complex numbers as structured (real, imag) pairs.
  const [, componentBytes = ''] = /'descr': \[\('real', '<f([48])'\), \('imag', '<f\1'\)\]/.exec(header) ?? [];
  const type =
    componentBytes === '' ? (/'descr': '([^']+)'/.exec(header)?.[1] ?? '') : `<c${2 * Number(componentBytes)}`;
  const sizes = (/'shape': \(([^)]*)\)/.exec(header)?.[1] ?? '')
    .split(',')
    .filter((size) => size.trim() !== '')
    .map(Number);
  const count = product(sizes);
  const bytes = npy.subarray(start);
  // Python objects are pickles, which can run code, so they are never read.
  if (type === '' || type.includes('O')) return undefined;
  const [, length] = /^<U(\d+)$/.exec(type) ?? [];
  if (length !== undefined) return { name, lines: decodeLines(bytes, Number(length), count) };
  if (/^.[SMmbV]/.test(type)) return undefined;
  return {
    name,
    sizes,
    isColumnOrder: /'fortran_order': True/.test(header),
    ...decodeNumbers(bytes, type, count, name),
  };
};

/** @throws SourceError if the file is damaged */
export const readNumpy = (file: Buffer): readonly SavedVariable[] => {
  const members = file.subarray(0, magic.length).equals(magic) ? new Map([['csi.npy', file]]) : readZipEntries(file);
  return [...members].flatMap(([name, npy]) => parseNpy(name.replace(/\.npy$/, ''), npy) ?? []);
};
