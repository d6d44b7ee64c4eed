/** Tests share files in the forms in which holders really store and send them. */

import { execFileSync, spawn } from 'node:child_process';
import { existsSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import fc from 'fast-check';
import decodeQR from 'qr/decode.js';
import { expect, test } from 'vitest';
import type { Arguments } from '../../../cli/arguments.ts';
import { run } from '../../../cli/commands/delivery.ts';
import { utf8 } from '../../../protocol/bytes.ts';
import type { Share } from '../../../protocol/delivery/limits.ts';
import {
  readShare,
  shareFromText,
  shareSummary,
  shareToText,
  shareToWords,
  splitSecret,
} from '../../../protocol/delivery/share.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { argumentsOf, commandContext } from '../../support/commandContext.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const random = createRandom();

const holders = async (secret = utf8('the secret')) => {
  const dir = temporaryDirectory();
  const shares = await splitSecret(secret, 3, 2, (length) => random.bytes(length));
  const names = shares.map((share, at) => {
    const name = join(dir, `${at + 1}.share`);
    writeFileSync(name, `${shareToText(share)}\n`);
    return name;
  });
  const act = async (
    action: Arguments<'delivery'>['action'],
    operands: readonly string[],
    more = {},
  ): Promise<string> => {
    const { context, terminal } = commandContext({ cwd: dir });
    await run(context, argumentsOf('delivery', { action, operands: [...operands], ...more }));
    return terminal.text();
  };
  const combine = (operands: readonly string[], output: string): Promise<string> =>
    act('combine', operands, { output });
  const save = (name: string, text: string): string => {
    writeFileSync(join(dir, name), text);
    return name;
  };
  return { act, combine, dir, names, save, shares };
};

test('a share saved by PowerShell or an editor is read unchanged', async () => {
  const { dir, names, combine } = await holders();
  const [first = '', second = '', third = ''] = names;
  writeFileSync(first, `\uFEFF${readFileSync(first, 'utf8').trim()}\r\n`, 'utf16le');
  writeFileSync(second, `\uFEFF${readFileSync(second, 'utf8').trim()}`);
  writeFileSync(third, Buffer.from(`\uFEFF${readFileSync(third, 'utf8')}`, 'utf16le').swap16());
  await combine([third, first, second], 'secret');
  expect(readFileSync(join(dir, 'secret'), 'utf8')).toBe('the secret');
});

test('a secret is written to a pipe without other output, and a failure leaves no file', async () => {
  const { dir, names, combine } = await holders();
  const pipe = join(dir, 'pipe');
  execFileSync('mkfifo', [pipe]);
  const reader = spawn('cat', [pipe]);
  const [read, said] = await Promise.all([text(reader.stdout), combine(names, pipe)]);
  expect([read, said]).toEqual(['the secret', '']);
  await expect(combine(names, '-')).rejects.toThrow('/dev/stdout');
  await expect(combine(names.slice(2), 'secret')).rejects.toThrow('expected 2 shares');
  expect(existsSync(join(dir, 'secret'))).toBe(false);
});

test('a share survives line wrapping, quoting and a signature in an email', { tags: 'slow' }, async () => {
  const { act, save, shares } = await holders();
  const line = shareToText(shares[0]!);
  const folded = line.replace(/.{60}/g, '$&\r\n');
  for (const text of [
    folded,
    `${line}\n\n${shareSummary(shares[0]!)}`.replace(/.{40}/g, '$&\n> '),
    `Dear all,\n\n${folded.replace(/^/gm, '> > ')}\n\nBest regards\nAlice`,
    `${folded}\nAlice\nHead of Keys`,
    line.replace('isochron-share-', 'Isochron-share-\n').replace(/(.{40})/g, '$1\u200b '),
  ])
    expect(await act('check', [save('mail', text)])).toContain(`share 1 of 3 for backup ${shares[0]!.backupId}`);
  await expect(act('check', [save('half', folded.slice(0, 200))])).rejects.toThrow('half: the share was changed');
  await expect(act('check', [save('long', 'a '.repeat(1_000_000))])).rejects.toThrow('expected at most');
});

test('a printed share can be recovered from its QR code and from its words', { tags: 'slow' }, async () => {
  const secret = random.bytes(32);
  const { act, combine, dir, names, save, shares } = await holders(secret);
  await act('print', [names[0]!], { output: 'page.html' });
  const page = readFileSync(join(dir, 'page.html'), 'utf8');
  const code = save('code', textOfCode(page));
  const words = [...page.matchAll(/<li>(\w+)/g)].map(([, word]) => word!);
  expect(words).toHaveLength(45);
  const typed = save('words', words.map((word, at) => `${at + 1}. ${word.slice(0, 4).toUpperCase()}`).join('\n'));
  const about = `share 1 of 3 for backup ${shares[0]!.backupId}; any 2 of them recover the secret`;
  expect((await act('check', [code, typed])).split('\n').map((line) => line.trim())).toEqual([
    `code: ${about}`,
    `words: ${about}`,
  ]);
  await combine([typed, names[1]!], 'secret');
  expect(new Uint8Array(readFileSync(join(dir, 'secret')))).toEqual(secret);
  const wrong = (at: number, word: string) => act('check', [save('wrong', words.with(at, word).join(' '))]);
  const other = words[6] === 'zebra' ? 'abacus' : 'zebra';
  await expect(wrong(6, other)).rejects.toThrow(`word 7, '${other}', should be '${words[6]}'`);
  await expect(wrong(6, 'xylophone')).rejects.toThrow(`word 7, 'xylophone', should be '${words[6]}'`);
  await expect(act('check', [save('short', words.slice(1).join(' '))])).rejects.toThrow('a word is wrong or missing');
});

test('a long share is printed without its words, and a very long one is rejected', { tags: 'slow' }, async () => {
  const page = async (length: number): Promise<string> => {
    const { act, dir, names } = await holders(random.bytes(length));
    await act('print', [names[0]!], { output: 'page.html' });
    return readFileSync(join(dir, 'page.html'), 'utf8');
  };
  expect(await page(1_000)).not.toContain('<li>');
  await expect(page(3_000)).rejects.toThrow('too long to print');
});

test('every damaged share is reported', async () => {
  const { dir, names, save } = await holders();
  const { context, messages, terminal } = commandContext({ cwd: dir });
  const operands = [save('one', 'isochron-share-1:AAAA'), names[2]!, save('two', 'nothing')];
  await expect(run(context, argumentsOf('delivery', { action: 'check', operands }))).rejects.toThrow(
    'two: expected a line',
  );
  expect(messages.join('')).toContain('one: the share was changed, or a part of it is missing');
  expect(terminal.text()).toContain('share 3 of 3');
});

test('a share copied together with its backup id must match that id', async () => {
  const { act, save, shares } = await holders();
  const bytes = shares[0]!.bytes.slice();
  bytes[80]! ^= 1;
  const other = shareToText(readShare(bytes));
  await expect(act('check', [save('changed', `${other}\n\n${shareSummary(shares[0]!)}\n`)])).rejects.toThrow(
    'was changed',
  );
});

/** Decodes the page's QR code as a camera would. */
const textOfCode = (page: string): string => {
  const [, size = '', path = ''] = /viewBox="0 0 (\d+) [^>]*><path d="([^"]*)/.exec(page) ?? [];
  const [dots, scale] = [Number(size), 4];
  const width = dots * scale;
  const data = new Uint8Array(width * width * 4).fill(255);
  let [x, y] = [0, 0];
  for (const [, kind, right, down] of path.matchAll(/([Mm])(-?\d+) (-?\d+)h1v1/g)) {
    [x, y] = kind === 'M' ? [Number(right), Number(down)] : [x + Number(right), y + Number(down)];
    for (let row = y * scale; row < (y + 1) * scale; row++)
      for (let column = x * scale; column < (x + 1) * scale; column++)
        data.fill(0, (row * width + column) * 4, (row * width + column) * 4 + 3);
  }
  return decodeQR({ width, height: width, data });
};

test('combine skips damaged, duplicate and unrelated shares while enough good ones remain', async () => {
  const { combine, dir, names, save, shares } = await holders();
  const damaged = save('damaged', shareToText(shares[2]!).slice(0, -20));
  const unrelated = (await holders()).names[0]!;
  const { context, messages } = commandContext({ cwd: dir });
  const operands = [damaged, unrelated, names[0]!, names[0]!, names[1]!];
  await run(context, argumentsOf('delivery', { action: 'combine', operands, output: 'secret' }));
  expect(readFileSync(join(dir, 'secret'), 'utf8')).toBe('the secret');
  expect(messages.join('')).toMatch(/skipped .*damaged: .*\n.*belongs to backup.*\n.*duplicate/);
  await expect(combine([names[0]!, damaged], 'none')).rejects.toThrow('damaged');
  const other = await holders();
  await expect(combine([...names, ...other.names], 'none')).rejects.toThrow('belongs to backup');
});

test('numbered words are read in any order, and a wrong number or word is named', { tags: 'slow' }, async () => {
  const { shares } = await holders(random.bytes(32));
  const words = shareToWords(shares[0]!)!;
  const numbered = words.map((word, at) => ({ word, number: at + 1 }));
  const forms = fc.constantFrom('N. W', 'N)W', 'N\tW', '0N,W', 'W N');
  const shuffled = fc.shuffledSubarray(numbered, { minLength: words.length });
  fc.assert(
    fc.property(shuffled, forms, fc.constantFrom(' ', '\r\n'), (order, form, gap) => {
      const typed = order.map(({ word, number }) => form.replace('N', `${number}`).replace('W', word));
      expect(shareFromText(typed.join(gap)).value).toEqual(shares[0]!.value);
    }),
  );
  const reversed = numbered.map(({ word, number }) => `${number}. ${word}`).toReversed();
  const read = (lines: readonly string[]) => () => shareFromText(lines.join('\n'));
  expect(read(reversed.toSpliced(5, 1))).toThrow('word number 40 is missing');
  expect(read(reversed.with(5, `4. ${words[39]}`))).toThrow('word number 4 appears twice');
  expect(read(reversed.with(5, '40. xylophone'))).toThrow(`word 40, 'xylophone', should be '${words[39]}'`);
  const byLine = words.map((word, at) => (at % 5 === 0 ? `\n${at / 5 + 1}: ${word}` : word));
  expect(shareFromText(byLine.join(' ')).value).toEqual(shares[0]!.value);
});

const asWords = (share: Share): string => (shareToWords(share) ?? []).join(' ');
const asNumberedWords = (share: Share): string =>
  (shareToWords(share) ?? []).map((word, at) => `${at + 1}. ${word}`).join('\n');

test.each<[string, (first: Share, second: Share) => string]>([
  ['lines', (first, second) => `${shareToText(first)}\n${shareToText(second)}\n`],
  ['one line with names', (first, second) => `Ann: ${shareToText(first)}, Bob: ${shareToText(second)}`],
  ['lines of words', (first, second) => `${asWords(first)}\n${asWords(second)}`],
  ['paragraphs of words', (first, second) => `${asNumberedWords(first)}\r\n\r\n${asNumberedWords(second)}`],
  ['words and a line', (first, second) => `${asWords(first)}\n${shareToText(second)}`],
])('two shares in one file are combined: %s', { tags: 'slow' }, async (_, format) => {
  const { combine, dir, save, shares } = await holders();
  await combine([save('note', format(shares[0]!, shares[1]!))], 'secret');
  expect(readFileSync(join(dir, 'secret'), 'utf8')).toBe('the secret');
});

test('check reports a damaged second share, but not a mangled copy of an intact one', async () => {
  const { act, save, shares } = await holders();
  const [first = '', second = ''] = shares.map(shareToText);
  await expect(act('check', [save('both', `${first}\n\n${second.slice(0, -9)}`)])).rejects.toThrow(
    /entry 2 of 2.*the share was changed/,
  );
  expect(await act('check', [save('reply', `${first}\n\n> ${first.slice(0, -9)}`)])).toContain('share 1 of 3');
});

test('a command that takes one share warns about the others', async () => {
  const { dir, save, shares } = await holders();
  const { context, messages } = commandContext({ cwd: dir });
  const operands = [save('all', shares.map(shareToText).join('\n'))];
  await run(context, argumentsOf('delivery', { action: 'print', operands, output: 'page.html' }));
  expect(messages.join()).toContain('contains 3 shares, and only the first is used');
});

test('a huge secret and an output that is not a file are rejected with the real cause', async () => {
  const { act, dir, save } = await holders();
  truncateSync(join(dir, save('huge', '')), 5_000_000);
  await expect(act('create', ['huge'], { to: 'a,b', threshold: 2 })).rejects.toThrow('1 to 65536 bytes, got 5000000');
  await expect(act('request', ['0'.repeat(32)], { output: '/dev/null' })).rejects.toThrow('a new regular file');
});
