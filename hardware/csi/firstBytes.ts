/** Finds from the first bytes of a file how its text is encoded, or why it is not a readable capture. */

import { utf16Of } from '../../protocol/text.ts';
import { otherText } from './otherText.ts';

// ── Text: PowerShell and Notepad write UTF-16, some terminals end lines with CR alone; readers get UTF-8 with LF

/** Converts the pieces of a text one after another. */
export type ConvertText = (piece: Uint8Array) => Uint8Array;

/** Raw samples may begin with the bytes of a UTF-16 byte order mark by chance, so text must follow it. */
const encodingOf = (head: Uint8Array): ReturnType<typeof utf16Of> => {
  const [first, second] = head;
  const hasMark = (first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff);
  return utf16Of(hasMark ? head.subarray(2) : head);
};

const [lf, cr, space, tab] = [0x0a, 0x0d, 0x20, 0x09];

/**
 * Whether lines end with CR alone. A CR at the end of the piece does not count, because its LF may be in the next one.
 */
const hasNoLineFeeds = (head: Uint8Array): boolean =>
  !head.includes(lf) &&
  head.some((byte, at) => byte === cr && (head[at + 1] ?? 0) >= space) &&
  head.every((byte) => byte >= tab);

const withLineFeeds: ConvertText = (piece) => piece.map((byte) => (byte === cr ? lf : byte));

/**
 * Returns `undefined` if the text needs no conversion.
 * @param head the first piece, with at least `encodingBytes` bytes unless the file is shorter
 */
export const textConversion = (head: Uint8Array): ConvertText | undefined => {
  const encoding = encodingOf(head);
  if (encoding === undefined) return hasNoLineFeeds(head) ? withLineFeeds : undefined;
  const decoder = new TextDecoder(encoding);
  return (piece) => Buffer.from(decoder.decode(piece, { stream: true }));
};

// ── No capture ───────────────────────────────────────────────────────────────

const packed = (tool: string): string => `it is packed: ${tool} it first`;
const saved = (by: string): string => `it was saved by ${by}: give the capture itself`;
/** Only for a stream or a file name with options; given by its name alone, such a file is read (hardware/saved). */
const byName = 'it was saved by NumPy or MATLAB: give the name of the file alone';
const hdf5 =
  "it is HDF5, as MATLAB 7.3 and h5py save it. Save it again: in MATLAB with save('walk.mat', '-v7'), in Python with numpy.savez('walk.npz', csi=h5py.File('walk.mat')['csi'][()])";
const workbook = 'it is a workbook of a spreadsheet: save the sheet as CSV';

/** Magic numbers in hex, and the reason to refuse a file that begins with one. */
const beginnings: readonly (readonly [hex: RegExp, reason: string])[] = [
  [/^1f8b08/, packed('gunzip')],
  [/^504b0(304|506)/, packed('unzip')],
  [/^425a683\d(314159|177245)/, packed('bunzip2')],
  [/^fd377a585a00|^5d0000[8-f]000/, packed('unxz')],
  [/^28b52ffd/, packed('unzstd')],
  [/^04224d18/, packed('unlz4')],
  [/^377abcaf271c/, 'it is packed: unpack it with 7z x first'],
  [/^526172211a07/, 'it is packed: unpack it with unrar x first'],
  [/^4d41544c414220372e33|^894844460d0a/, hdf5],
  [/^4d41544c4142/, byName],
  [/^934e554d5059/, byName],
  // Pickle protocols 2 to 5: an object, a list or a class follows.
  [/^800[23](5d|7d|28|63|58)|^800[45]95.{10}0000/, saved('Python, as a pickle')],
  [/^50415231|^4152524f5731|^53514c697465/, saved('a database, as Parquet, Arrow or SQLite')],
  [/^d0cf11e0a1b11ae1/, workbook],
  [/^255044462d/, 'it is a PDF'],
  [/^89504e470d0a|^ffd8ffe[01]/, 'it is a picture'],
];
const beginningBytes = 12;

/** POSIX.1-2017, pax */
export const isTar = (head: Buffer): boolean => head.toString('latin1', 257, 262) === 'ustar';

/** Formats that are ZIP files inside, recognised by the names of their members. */
const archives: readonly (readonly [name: string, reason: string])[] = [
  ['xl/', workbook],
  ['opendocument.spreadsheet', workbook],
  ['.npy', byName],
];

/** The reason to refuse an archive or another known binary format, even if it contains lines of a capture. */
export const packedOrSaved = (head: Buffer): string | undefined => {
  if (isTar(head)) return 'it is an archive: unpack it with tar xf first';
  const hex = head.toString('hex', 0, beginningBytes);
  const archive = hex.startsWith('504b') ? archives.find(([name]) => head.includes(name)) : undefined;
  return archive?.[1] ?? beginnings.find(([beginning]) => beginning.test(hex))?.[1];
};

/** Control characters and invalid UTF-8, except terminal colour codes. A noisy serial line may add a few to a text. */
const strange = /(?!\s)\p{Cc}(?!\[)|\uFFFD/gu;
const strangeShare = 0.01;
/** Fewer bytes are too few to tell text from binary data. */
const textBytesMin = 16;

const isText = (text: string): boolean =>
  text.length >= textBytesMin && (text.match(strange)?.length ?? 0) <= strangeShare * text.length;

/** Why a file with these first bytes is neither a capture nor samples; `undefined` if nothing about it is known. */
export const whyNoCapture = (head: Buffer): string | undefined => {
  const reason = packedOrSaved(head);
  if (reason !== undefined) return reason;
  const text = Buffer.from(textConversion(head)?.(head) ?? head).toString('utf8');
  return isText(text) ? otherText(text) : undefined;
};
