/** Renders a share as a printable page, with a QR code of its file and a word list for typing it in. */
import encodeQR from 'qr';
import { type Share, ShareError } from '../../protocol/delivery/limits.ts';
import { shareSummary, shareToWords } from '../../protocol/delivery/share.ts';

/** @throws ShareError if the share is too long for both a QR code and words */
export const renderSharePage = (share: Share, text: string): string => {
  const qrCode = renderQrCode(text);
  const words = shareToWords(share);
  if (qrCode === undefined && words === undefined)
    throw new ShareError('share', 'it is too long to print; encrypt the secret and share the encryption key instead');
  const { backupId, index, total } = share;
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>Share ${index} of ${total}, backup ${backupId}</title>
<style>
  body { font: 12pt/1.4 sans-serif; max-width: 18cm; margin: 1cm auto; color: #000; background: #fff }
  svg { display: block; width: 9cm; margin: 0 auto }
  ol { columns: 4; font-family: monospace; padding-left: 2em }
  code { overflow-wrap: anywhere }
</style>
<h1>Share ${index} of ${total}</h1>
<p>This is ${shareSummary(share)}. Store it where no one else can read it.</p>
<p>Holder: ______________________ Date: ______________</p>
${qrCode === undefined ? '' : `${qrCode}\n<p>Scan this code, and save its text in a file.</p>`}
${words === undefined ? '' : `<p>Or type these ${words.length} words into a file. Their first four letters are enough. If you type each word with its number, the order does not matter.</p>\n${renderWordList(words)}`}
<p><code>isochron delivery check FILE</code> verifies the share, and <code>isochron delivery combine FILE … -o SECRET</code> recovers the secret.</p>
</html>
`;
};

const renderWordList = (words: readonly string[]): string =>
  `<ol>\n${words.map((word) => `<li>${word}</li>`).join('\n')}\n</ol>`;

/** A QR code holds 2,331 bytes at error correction level M, which tolerates about 15 % damage. */
const qrCodeBytesMax = 2_331;

const renderQrCode = (text: string): string | undefined =>
  text.length > qrCodeBytesMax ? undefined : encodeQR(text, 'svg', { ecc: 'medium' });
