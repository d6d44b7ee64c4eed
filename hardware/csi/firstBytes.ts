/** Content sniffing: explains from its first bytes why a file is not a readable capture. */

import { splitLines } from '../../protocol/text.ts';
import { createTextDecoder, isUtf16 } from '../../protocol/textFile.ts';
import { hasLittleEndianLength } from './formats/intel5300.ts';
import { explainUnknownText } from './otherText.ts';

/** Converts UTF-16 text to UTF-8, which the readers parse. Any other content is returned unchanged. */
export const withUtf8Text = (firstBytes: Buffer): Buffer => {
  if (!isUtf16(firstBytes)) return firstBytes;
  try {
    const text = createTextDecoder(firstBytes).decode(firstBytes, { stream: true });
    // Raw samples may begin with the bytes of a byte order mark by chance, but they have no words or numbers in ASCII.
    return /[ -~]{4}/.test(text) ? Buffer.from(text) : firstBytes;
  } catch {
    // The content is not UTF-16 after all, so it is treated as binary data.
    return firstBytes;
  }
};

// ── Files that are not captures

const compressedHint = (tool: string): string => `it is compressed: ${tool} it first`;
const exportedFileHint = (tool: string): string => `it was saved by ${tool}: use the original capture instead`;
/**
 * The hint for a NumPy or MATLAB file that is passed as a stream or with options. A plain file name is handled by
 * hardware/saved.
 */
const arrayFileHint = 'it was saved by NumPy or MATLAB: pass only the file name, without options or a pipe';
const hdf5Hint =
  "it is HDF5, as saved by MATLAB 7.3 and h5py. Save it again: in MATLAB with save('walk.mat', '-v7'), in Python with numpy.savez('walk.npz', csi=h5py.File('walk.mat')['csi'][()])";
const workbookHint = 'it is a spreadsheet workbook: save the sheet as CSV';

/** Magic numbers in hex, each with the reason for rejecting such a file. */
const magicNumbers: readonly { readonly pattern: RegExp; readonly reason: string }[] = [
  { pattern: /^1f8b08/, reason: compressedHint('gunzip') },
  { pattern: /^504b0(304|506)/, reason: compressedHint('unzip') },
  { pattern: /^425a683\d(314159|177245)/, reason: compressedHint('bunzip2') },
  { pattern: /^fd377a585a00|^5d0000[8-f]000/, reason: compressedHint('unxz') },
  { pattern: /^28b52ffd/, reason: compressedHint('unzstd') },
  { pattern: /^04224d18/, reason: compressedHint('unlz4') },
  { pattern: /^377abcaf271c/, reason: 'it is compressed: unpack it with 7z x first' },
  { pattern: /^526172211a07/, reason: 'it is compressed: unpack it with unrar x first' },
  { pattern: /^4d41544c414220372e33|^894844460d0a/, reason: hdf5Hint },
  { pattern: /^4d41544c4142/, reason: arrayFileHint },
  { pattern: /^934e554d5059/, reason: arrayFileHint },
  // Python pickle protocols 2 to 5, followed by the opcode of an object, a list or a class.
  { pattern: /^800[23](5d|7d|28|63|58)|^800[45]95.{10}0000/, reason: exportedFileHint('Python, as a pickle') },
  {
    pattern: /^50415231|^4152524f5731|^53514c697465/,
    reason: exportedFileHint('a database, as Parquet, Arrow or SQLite'),
  },
  { pattern: /^d0cf11e0a1b11ae1/, reason: workbookHint },
  { pattern: /^255044462d/, reason: 'it is a PDF' },
  { pattern: /^89504e470d0a|^ffd8ffe[01]/, reason: 'it is an image' },
];
const magicBytes = 12;

/** Checks for the ustar magic of a tar header (POSIX.1-2017, pax). */
export const isTar = (firstBytes: Buffer): boolean => firstBytes.toString('latin1', 257, 262) === 'ustar';

/** ZIP-based formats, recognised by the names of their members. */
const zipBasedFormats: readonly { readonly name: string; readonly reason: string }[] = [
  { name: 'xl/', reason: workbookHint },
  { name: 'opendocument.spreadsheet', reason: workbookHint },
  { name: '.npy', reason: arrayFileHint },
];

/** Returns the reason for rejecting an archive or another known binary format, even if it contains capture lines. */
export const binaryFormatHint = (firstBytes: Buffer): string | undefined => {
  if (isTar(firstBytes)) return 'it is an archive: unpack it with tar xf first';
  const hex = firstBytes.toString('hex', 0, magicBytes);
  const archive = hex.startsWith('504b') ? zipBasedFormats.find(({ name }) => firstBytes.includes(name)) : undefined;
  return archive?.reason ?? magicNumbers.find(({ pattern }) => pattern.test(hex))?.reason;
};

/** Control characters and invalid UTF-8, except terminal colour codes. A noisy serial line may add a few to a text. */
const nonTextPattern = /(?!\s)\p{Cc}(?!\[)|\uFFFD/gu;
const nonTextRatioMax = 0.01;
/** Minimum number of bytes needed to tell text from binary data. */
const textBytesMin = 16;

const isText = (text: string): boolean =>
  text.length >= textBytesMin && (text.match(nonTextPattern)?.length ?? 0) <= nonTextRatioMax * text.length;

/**
 * Explains why a file with these first bytes holds neither a capture nor samples. Returns `undefined` if the content is
 * not recognised.
 */
export const describeUnsupportedFile = (firstBytes: Buffer): string | undefined => {
  if (hasLittleEndianLength(firstBytes))
    return 'it is an Intel 5300 log with little-endian record lengths: write each length in big-endian order, as log_to_file does';
  const reason = binaryFormatHint(firstBytes);
  if (reason !== undefined) return reason;
  const text = splitLines(withUtf8Text(firstBytes).toString('utf8')).join('\n');
  return isText(text) ? explainUnknownText(text) : undefined;
};
