/** Converts the sample formats of SigMF (`core:datatype`, 1.2) to floats with full scale 1. */

import { endianness } from 'node:os';

export interface Datatype {
  readonly name: string;
  /** Whether the samples are real-valued. Q is then set to 0. */
  readonly isReal: boolean;
  readonly bytesPerSample: number;
  /**
   * Converts whole samples, and may swap the byte order of `bytes` in place.
   * @param output a buffer to reuse if its length matches; allocating one takes as long as the conversion
   */
  decode(bytes: Uint8Array, output?: Float32Array): Float32Array;
}

type NumericArray =
  | Uint8Array
  | Int8Array
  | Uint16Array
  | Int16Array
  | Uint32Array
  | Int32Array
  | Float32Array
  | Float64Array;

interface ScalarType {
  readonly bytes: 1 | 2 | 4 | 8;
  view(buffer: ArrayBufferLike, offset: number, length: number): NumericArray;
  /** The raw value that is scaled to 1. */
  readonly fullScale: number;
  /** The raw value that is mapped to 0. For unsigned types it is the middle of the range. */
  readonly zero: number;
}

const scalarTypes: Readonly<Record<string, ScalarType>> = {
  i8: { bytes: 1, view: (...args) => new Int8Array(...args), fullScale: 2 ** 7, zero: 0 },
  u8: { bytes: 1, view: (...args) => new Uint8Array(...args), fullScale: 2 ** 7, zero: 127.5 },
  i16: { bytes: 2, view: (...args) => new Int16Array(...args), fullScale: 2 ** 15, zero: 0 },
  u16: { bytes: 2, view: (...args) => new Uint16Array(...args), fullScale: 2 ** 15, zero: 32_767.5 },
  i32: { bytes: 4, view: (...args) => new Int32Array(...args), fullScale: 2 ** 31, zero: 0 },
  u32: { bytes: 4, view: (...args) => new Uint32Array(...args), fullScale: 2 ** 31, zero: 2 ** 31 },
  f32: { bytes: 4, view: (...args) => new Float32Array(...args), fullScale: 1, zero: 0 },
  f64: { bytes: 8, view: (...args) => new Float64Array(...args), fullScale: 1, zero: 0 },
};

/** Aliases that other tools use for the same formats, mostly as file extensions. */
const aliases: Readonly<Record<string, string>> = {
  c8: 'ci8',
  c16: 'ci16_le',
  cs8: 'ci8',
  cs16: 'ci16_le',
  sc8: 'ci8',
  sc16: 'ci16_le',
  fc32: 'cf32_le',
  fc64: 'cf64_le',
  cs32: 'ci32_le',
  // These names come from GNU Radio, Gqrx and Universal Radio Hacker.
  cfile: 'cf32_le',
  fc: 'cf32_le',
  complex: 'cf32_le',
  complex16s: 'ci8',
  complex16u: 'cu8',
  complex32s: 'ci16_le',
  complex32u: 'cu16_le',
};

const sigmfDatatypePattern = /^(?<shape>[cr])(?<kind>f32|f64|i32|i16|u32|u16|i8|u8)(?:_?(?<order>le|be))?$/;

const swapByteOrder = (bytes: Uint8Array, size: 1 | 2 | 4 | 8): void => {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  if (size === 2) buffer.swap16();
  else if (size === 4) buffer.swap32();
  else if (size === 8) buffer.swap64();
};

/**
 * Copies the bytes if they are misaligned, because a typed array needs an offset that is a multiple of its element
 * size.
 */
const ensureAligned = (bytes: Uint8Array, size: number): Uint8Array =>
  bytes.byteOffset % size === 0 ? bytes : new Uint8Array(bytes);

const realToComplex = (real: Float32Array): Float32Array => {
  const iq = new Float32Array(2 * real.length);
  for (let n = 0; n < real.length; n++) iq[2 * n] = real[n] as number;
  return iq;
};

/**
 * Maps raw values to floats. This loop runs for every sample. The conversions with `+` let V8 keep both constants in
 * registers, and four values per iteration share the loop's checks, which together make it twice as fast.
 */
const scaleValues = (numbers: NumericArray, floats: Float32Array, rawZero: number, rawFactor: number): void => {
  const zero = +rawZero;
  const factor = +rawFactor;
  const { length } = floats;
  let n = 0;
  for (; n + 3 < length; n += 4) {
    floats[n] = ((numbers[n] as number) - zero) * factor;
    floats[n + 1] = ((numbers[n + 1] as number) - zero) * factor;
    floats[n + 2] = ((numbers[n + 2] as number) - zero) * factor;
    floats[n + 3] = ((numbers[n + 3] as number) - zero) * factor;
  }
  for (; n < length; n++) floats[n] = ((numbers[n] as number) - zero) * factor;
};

const createDecoder = ({ bytes: size, view, fullScale, zero }: ScalarType, isReal: boolean, needsByteSwap: boolean) => {
  const factor = 1 / fullScale;
  return (input: Uint8Array, output?: Float32Array): Float32Array => {
    const bytes = ensureAligned(input, size);
    if (needsByteSwap) swapByteOrder(bytes, size);
    const numbers = view(bytes.buffer, bytes.byteOffset, bytes.length / size);
    const floats = output?.length === numbers.length && !isReal ? output : new Float32Array(numbers.length);
    scaleValues(numbers, floats, zero, factor);
    return isReal ? realToComplex(floats) : floats;
  };
};

/**
 * Speeds up a decoder of complex 8-bit samples, the usual type at high rates, by another factor of two. There are only
 * 65,536 such samples, so each is looked up in a table, and its two floats are copied as one 64-bit value.
 */
const withLookupTable = (decode: Datatype['decode']): Datatype['decode'] => {
  let table: Float64Array | undefined;
  return (input, output) => {
    table ??= new Float64Array(decode(new Uint8Array(new Uint16Array(2 ** 16).map((_, i) => i).buffer)).buffer);
    const bytes = ensureAligned(input, 2);
    const floats = output?.length === bytes.length ? output : new Float32Array(bytes.length);
    const samples = new Uint16Array(bytes.buffer, bytes.byteOffset, bytes.length / 2);
    lookUp(table, samples, new Float64Array(floats.buffer, floats.byteOffset, samples.length));
    return floats;
  };
};

const lookUp = (table: Float64Array, samples: Uint16Array, pairs: Float64Array): void => {
  const { length } = samples;
  let n = 0;
  for (; n + 1 < length; n += 2) {
    pairs[n] = table[samples[n] as number] as number;
    pairs[n + 1] = table[samples[n + 1] as number] as number;
  }
  if (n < length) pairs[n] = table[samples[n] as number] as number;
};

/** Parses a datatype name, or returns `undefined` if it is unknown. The default byte order is little-endian. */
export const parseDatatypeName = (text: string): Datatype | undefined => {
  const name = aliases[text.toLowerCase()] ?? text.toLowerCase();
  const { shape, kind = '', order = 'le' } = sigmfDatatypePattern.exec(name)?.groups ?? {};
  const scalarType = scalarTypes[kind];
  if (scalarType === undefined) return undefined;
  const isReal = shape === 'r';
  const needsByteSwap = order !== endianness().toLowerCase();
  const decode = createDecoder(scalarType, isReal, needsByteSwap);
  return {
    name,
    isReal,
    bytesPerSample: (isReal ? 1 : 2) * scalarType.bytes,
    decode: scalarType.bytes === 1 && !isReal ? withLookupTable(decode) : decode,
  };
};
