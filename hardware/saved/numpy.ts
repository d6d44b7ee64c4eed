/**
 * Reads and writes NumPy `.npy` files and `.npz` archives (ZIP files of `.npy`). See github.com/numpy/numpy,
 * doc/neps/nep-0001-npy-format.rst.
 */
import { endianness } from 'node:os';
import { crc32 } from 'node:zlib';
import { type UnzipFileInfo, unzipSync, Zip, ZipPassThrough } from 'fflate';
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

/** A fixed date, which makes the output reproducible. ZIP stores a local time in 1980 or later. */
const zipDate = new Date(1980, 0, 1);

/** Yields the bytes of an uncompressed `.npz`, which NumPy can read at disk speed. */
export function* encodeNpz(arrays: readonly ArrayToWrite[]): Generator<Uint8Array> {
  const output: Uint8Array[] = [];
  const zip = new Zip((error, chunk) => {
    if (error !== null) throw error;
    output.push(chunk);
  });
  for (const array of arrays) {
    const member = new ZipPassThrough(`${array.name}.npy`);
    member.mtime = zipDate;
    zip.add(member);
    for (const chunk of encodeNpy(array)) {
      member.push(chunk);
      yield* output.splice(0);
    }
    member.push(new Uint8Array(), /* final */ true);
  }
  zip.end();
  yield* output;
}

// ── Read ────────────────────────────────────────────────────────────────────

const damagedFileError = (message: string): SourceError => new SourceError('ARRAYS_UNREADABLE', message);

/** Rejects a member that would grow beyond the limit. fflate never inflates more than the declared size. */
const checkMemberSize = ({ name, size, originalSize }: UnzipFileInfo): boolean => {
  if (originalSize <= Math.max(size, arrayBytesMax)) return true;
  throw damagedFileError(`${name}: the array is too large (${originalSize} bytes): save it in parts`);
};

/**
 * Reads the CRC-32 of each member from the central directory, because fflate neither checks nor exposes it. The offsets
 * are those of PKWARE's APPNOTE.TXT, sections 4.3.12 to 4.3.16.
 */
const readChecksums = (zip: Buffer): ReadonlyMap<string, number> => {
  const hasSignature = (offset: number, signature: string) => zip.toString('latin1', offset, offset + 4) === signature;
  const end = zip.lastIndexOf('PK\x05\x06', -22, 'latin1');
  const isZip64 = hasSignature(end - 20, 'PK\x06\x07');
  const start = zip.readUInt32LE(isZip64 ? zip.readUInt32LE(end - 12) + 48 : end + 16);
  const checksums = new Map<string, number>();
  for (let offset = start; !hasSignature(offset, isZip64 ? 'PK\x06\x06' : 'PK\x05\x06'); ) {
    if (!hasSignature(offset, 'PK\x01\x02')) throw new RangeError('expected an entry of the central directory');
    const name = zip.subarray(offset + 46, offset + 46 + zip.readUInt16LE(offset + 28));
    const isUtf8 = (zip.readUInt16LE(offset + 8) & 0x800) !== 0;
    // No checksum covers the name, but the member's own header repeats it.
    if (zip.indexOf(name) < start)
      checksums.set(name.toString(isUtf8 ? 'utf8' : 'latin1'), zip.readUInt32LE(offset + 16));
    offset += 46 + name.length + zip.readUInt16LE(offset + 30) + zip.readUInt16LE(offset + 32);
  }
  return checksums;
};

const readZipEntries = (zip: Buffer): readonly (readonly [string, Buffer])[] => {
  try {
    const members = Object.entries(unzipSync(zip, { filter: checkMemberSize }));
    const checksums = readChecksums(zip);
    if (members.length !== checksums.size || members.some(([name, bytes]) => crc32(bytes) !== checksums.get(name)))
      throw damagedFileError('the file is damaged, because its checksums do not match: copy it again');
    return members.map(([name, bytes]) => [name, Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)]);
  } catch (error) {
    throw error instanceof SourceError ? error : damagedFileError('the file is truncated or damaged: copy it again');
  }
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
