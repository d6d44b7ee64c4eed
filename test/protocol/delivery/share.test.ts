/** Several shares in one text file. */
// @module-tag slow
import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { utf8 } from '../../../protocol/bytes.ts';
import { sharesFromText, shareToText, shareToWords, splitSecret } from '../../../protocol/delivery/share.ts';

test.each(['\n', '\r\n', '\r'])('a list of shares is read with the line end %j', async (lineEnd) => {
  const shares = await splitSecret(utf8('secret'), 3, 2, (length) => randomBytes(length));
  const words = shares.map((share) => shareToWords(share) ?? []);
  const lists = [
    shares.map(shareToText).join('\n'),
    words.map((share) => share.join(' ')).join('\n'),
    words.map((share) => share.join('\n')).join('\n\n'),
  ];
  for (const list of lists)
    expect(sharesFromText(list.replaceAll('\n', lineEnd))).toMatchObject(shares.map(({ index }) => ({ index })));
});

test('a saved email is named as such, and only a share outside an encoded email is called changed', async () => {
  const [share] = await splitSecret(utf8('secret'), 3, 2, (length) => randomBytes(length));
  const text = shareToText(share!);
  const read = (encoding: string, body: string) =>
    sharesFromText(`To: carol@example.com\r\nContent-Transfer-Encoding: ${encoding}\r\n\r\n${body}\r\n`);
  const wrapped = (body: string) => body.replace(/.{70}/g, '$&=\r\n');
  for (const parsed of [
    read('quoted-printable', wrapped(text)),
    read('Quoted-Printable', wrapped(shareToWords(share!)!.join(' '))),
    read('base64', Buffer.from(text).toString('base64')),
  ])
    expect(parsed).toMatchObject([{ message: expect.stringContaining('this is a saved email') }]);
  expect(read('7bit', text.slice(0, -20))).toMatchObject([{ message: expect.stringContaining('was changed') }]);
  expect(read('quoted-printable', text)).toEqual([share]);
});
