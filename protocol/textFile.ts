/**
 * Decodes the text files that users save. A file is UTF-8, unless its byte order mark says UTF-16, which PowerShell and
 * Notepad write. Other encodings are rejected rather than guessed, because a wrong guess would go unnoticed.
 */
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';

/** The length of the longest byte order mark. */
export const byteOrderMarkBytesMax = 3;

export const wrongEncodingMessage = 'expected UTF-8 text, found another encoding: save it again as UTF-8';

/** Returns a decoder for a file that begins with these bytes. It strips the mark, and throws for invalid bytes. */
export const createTextDecoder = (firstBytes: Uint8Array): InstanceType<typeof TextDecoder> =>
  new TextDecoder(getBOMEncoding(firstBytes) ?? 'utf-8', { fatal: true });

export const isUtf16 = (firstBytes: Uint8Array): boolean => createTextDecoder(firstBytes).encoding !== 'utf-8';

/**
 * Decodes a whole file.
 * @throws SyntaxError that says what was expected
 */
export const decodeTextFile = (bytes: Uint8Array): string => {
  let text: string;
  try {
    text = createTextDecoder(bytes).decode(bytes);
  } catch (cause) {
    throw new SyntaxError(wrongEncodingMessage, { cause });
  }
  // UTF-16 without a byte order mark is usually valid UTF-8, with a NUL beside each character.
  if (text.includes('\0'))
    throw new SyntaxError('expected text, found NUL bytes: unless the file is damaged, save it again as UTF-8');
  return text;
};
