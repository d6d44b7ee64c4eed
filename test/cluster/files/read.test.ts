/** Tests reading files and arguments as users really save, type and paste them. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { describe, expect, it, test } from 'vitest';
import { parseCommandLine } from '../../../cli/commandLine.ts';
import { readInput, readJson } from '../../../cluster/files/read.ts';
import { parseMultiaddr } from '../../../protocol/membership/multiaddr.ts';
import { toAsciiDomains } from '../../../protocol/text.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const saved = (content: string | Uint8Array): string => {
  const file = join(temporaryDirectory(), 'isochron.json');
  writeFileSync(file, content);
  return file;
};

describe('JSON', () => {
  const text = '{\r\n  "name": "Mu\u0308ller\u00a0AG"\r\n}\r\n';
  const marked = Buffer.from(`\ufeff${text}`, 'utf16le');

  it.each([
    ['with a byte order mark', `\ufeff${text}`],
    ['in UTF-16', marked],
    ['in big-endian UTF-16', Buffer.from(marked).swap16()],
  ])('is parsed identically %s', (_what, content) =>
    expect(readJson(saved(content))).toEqual({ name: 'Mu\u0308ller\u00a0AG' }),
  );

  it.each([
    [
      'in a legacy encoding',
      Buffer.from('{"name":"M\u00fcller"}', 'latin1'),
      'found another encoding: save it again as UTF-8',
    ],
    ['in UTF-16 without a byte order mark', Buffer.from('{}', 'utf16le'), 'save it again as UTF-8'],
    ['in UTF-16 that ends within a character', marked.subarray(0, -1), 'save it again as UTF-8'],
    ['truncated', '{"a": 1', 'expected JSON ('],
  ])('that is %s is rejected with the cause', (_what, content, reason) =>
    expect(() => readJson(saved(content))).toThrow(reason),
  );

  it('with a duplicate key is rejected', () =>
    expect(() => readJson(saved('{"a": {"b": 1},\n"c": "\\"a\\":",\n "a": {}}'))).toThrow(
      'expected "a" once, found it twice: on line 1 and on line 3',
    ));

  it.each([
    ['a trailing comma in an object', '"b": {"c": 1,},'],
    ['a trailing comma in an array', '"b": [1,],'],
    ['a comment', '// "b": 1,'],
    ['a comment in place of a value', '"b": /* 1 */ 2,'],
    ['a word without quotes', '"b": hunter2,'],
    ['single quotes', `"b": 'c',`],
    ['an unclosed string', '"b": "c,'],
    ['a cut-off keyword', '"b": tru'],
    ['a no-break space', '"b":\u00a01,'],
    ['a missing comma', '"b": 1 "c": 2,'],
  ])('with %s is rejected with its line, and without its content', (_what, line) => {
    for (const lineEnd of ['\n', '\r\n'])
      for (const precedingCount of [0, 1, 2, 7]) {
        const preceding = Array.from({ length: precedingCount }, (_, index) => `"a${index}": [true],`);
        const file = saved(['{', ...preceding, line, '"y": 1,', '"z": 2', '}', ''].join(lineEnd));
        expect(() => readJson(file)).toThrow(new RegExp(`expected JSON \\(line ${precedingCount + 2}: [^"]+\\)$`));
      }
  });

  it('may use the same key in different objects', () =>
    expect(readJson(saved('{"a": {"a": [{"a": 1}, {"a": 2}]}, "b": "{"}'))).toEqual({
      a: { a: [{ a: 1 }, { a: 2 }] },
      b: '{',
    }));
});

test('endless input from a file or a pipe is rejected quickly', async () => {
  const stdin = Readable.from(
    (function* () {
      for (;;) yield Buffer.alloc(65_536);
    })(),
  );
  for (const word of ['/dev/zero', '-'])
    await expect(readInput({ cwd: '/', stdin }, word)).rejects.toThrow(/(zero|stdin): expected at most \d+ bytes/);
});

test('internationalised domain names are converted to ASCII in URLs and multiaddrs', () => {
  expect(toAsciiDomains('tls://B\u00fccher.example:4222,nats://plain.example')).toBe(
    'tls://xn--bcher-kva.example:4222,nats://plain.example',
  );
  expect(parseMultiaddr('/dns4/m\u00fcller.example/tcp/4222')).toMatchObject({
    url: 'tls://xn--mller-kva.example:4222',
  });
});

test.each([
  ['a long dash', ['status', '\u2014dir', 'lab'], "'\u2014dir' begins with a long dash; type --dir"],
  ['invalid UTF-8', ['status', 'k\ufffdche'], "'k\ufffdche' is not valid UTF-8"],
])('a command line with %s gets a specific error', (_what, words, reason) =>
  expect(() => parseCommandLine(words)).toThrow(reason),
);
