/**
 * Decodes the MIME parts of a saved email (`.eml`), whose transfer encoding would otherwise corrupt a secret's share
 * that was sent in it.
 */
import { fromBase64 } from '../bytes.ts';

/** Matches the transfer encoding header of a part or of the whole message (RFC 2045 §6). */
const transferEncodingPattern = /^content-transfer-encoding:[ \t]*(quoted-printable|base64)\b/gim;

/** Returns the decoded parts of an email, or none for other text. Only ASCII characters are decoded correctly. */
export const decodeMailParts = (mail: string): readonly string[] => {
  const text = mail.replace(/\r\n?/g, '\n');
  const boundaries = [...text.matchAll(/boundary="?([^"\n;]+)/gi)].map(([, boundary]) => `\n--${boundary}`);
  return [...text.matchAll(transferEncodingPattern)].map(({ index, 1: encoding = '' }) => {
    const body = text.slice(text.indexOf('\n\n', index) + 1);
    const end = Math.min(
      ...boundaries.map((boundary) => body.indexOf(boundary)).filter((offset) => offset >= 0),
      body.length,
    );
    const decode = encoding.toLowerCase() === 'base64' ? fromBase64Part : fromQuotedPrintable;
    return decode(body.slice(0, end));
  });
};

const fromQuotedPrintable = (text: string): string =>
  text
    .replace(/=[ \t]*\n/g, '')
    .replace(/=([0-9a-f]{2})/gi, (_, code: string) => String.fromCharCode(Number.parseInt(code, 16)));

const fromBase64Part = (text: string): string => {
  try {
    return new TextDecoder('latin1').decode(fromBase64(text.replace(/\s/g, '')));
  } catch {
    // A part with invalid base64 is skipped, so that a share in another part can still be found.
    return '';
  }
};
