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
