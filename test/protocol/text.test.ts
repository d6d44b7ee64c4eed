/** User text stays text in every destination: a terminal, a shell, a systemd unit and a spreadsheet. */
import { execFileSync } from 'node:child_process';
import fc from 'fast-check';
import Papa from 'papaparse';
import { describe, expect, it } from 'vitest';
import { csvCell } from '../../cli/capture/csv.ts';
import { parseCommandLine } from '../../cli/commandLine.ts';
import { Output } from '../../cli/output.ts';
import { tableLines } from '../../cli/render/table.ts';
import { parseUnitFile, renderUnitFile } from '../../cli/systemd/unitFile.ts';
import { inlineScreen } from '../../cli/terminal.ts';
import { shellQuote } from '../../cluster/commandText.ts';
import { natsUrlSchema } from '../../cluster/files/configSchema.ts';
import { parseMultiaddr } from '../../protocol/membership/multiaddr.ts';
import { checkForOctalAddress } from '../../protocol/text.ts';

const special = [...'\u001b\u0007\r\n\t\u007f\u009b\u202e\u2028\ufffe \'"`\\$%;,=+-@!*#~1aé😀'];
const pieces = [
  ...special,
  '\u001b[2J',
  '\u001b[8m',
  '\u001b]0;title\u0007',
  '$(id)',
  '$HOME',
  '%h',
  '\nExecStartPre=x',
];
const hostile = fc.string({ unit: fc.constantFrom(...pieces), maxLength: 12 });
const control = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/u;

describe('a terminal', () => {
  const open = (json = false, isTTY = true) => {
    const written: string[] = [];
    const sink = { isTTY, columns: 10_000, write: (text: string) => written.push(text) };
    return { written, output: new Output({ stdout: sink, stderr: sink, json, quiet: false, env: {} }) };
  };

  it('receives no control character of a result, message or document', () => {
    fc.assert(
      fc.property(hostile, (text) => {
        const { output, written } = open();
        output.result(text, () => text);
        output.message(text);
        output.document(text);
        void output.writeAndFlush(text);
        expect(written.join('').replace(/[\n\t]/g, '')).not.toMatch(control);
      }),
    );
  });

  it('receives an error, a warning and a table row as one line each', () => {
    fc.assert(
      fc.property(hostile, (text) => {
        const { output, written } = open();
        output.warn(text);
        output.error('USAGE', text, {});
        const [, row = ''] = tableLines([{ title: 'name', text: () => text }], [text], output);
        for (const line of [...written, `${row}\n`]) expect(line.slice(0, -1)).not.toMatch(control);
      }),
    );
  });

  it('receives only the control sequences of the screen itself', () => {
    const controlsOf = (text: string): string => {
      const { output, written } = open();
      const screen = inlineScreen(output);
      screen.draw([text]);
      screen.print([text]);
      return [...written.join('')].filter((one) => control.test(one)).join('');
    };
    fc.assert(fc.property(hostile, (text) => controlsOf(text) === controlsOf('name')));
  });

  it('keeps its own colours, the value of JSON, and a document in a pipe', () => {
    fc.assert(
      fc.property(hostile, (text) => {
        const [terminal, json, pipe] = [open(), open(true), open(false, false)];
        terminal.output.result(text, (paint) => paint('red', 'failed'));
        json.output.result({ text }, () => '');
        pipe.output.document(text);
        expect(terminal.written).toEqual(['\u001b[31mfailed\u001b[0m\n']);
        expect(JSON.parse(json.written.join(''))).toEqual({ text });
        expect(pipe.written).toEqual([text]);
      }),
    );
  });
});

describe('a shell', () => {
  const words = fc.sample(hostile, 300);
  const through = (shell: string, given: readonly string[]): string[] =>
    execFileSync(shell, ['-c', `printf '%s\\0' ${given.map(shellQuote).join(' ')}`], { encoding: 'utf8' })
      .split('\0')
      .slice(0, -1);

  it('receives every word unchanged from a command that is safe to print', () => {
    expect(words.map(shellQuote).join(' ')).not.toMatch(control);
    expect(through('bash', words)).toEqual(words);
  });

  it("neither splits nor expands a word if it lacks $'…'", () => {
    const received = through('/bin/sh', words);
    const printable = (_: string, i: number): boolean => !control.test(words[i] ?? '');
    expect(received).toHaveLength(words.length);
    expect(received.filter(printable)).toEqual(words.filter(printable));
  });
});

describe('a systemd unit', () => {
  const settingOf = (unit: string, name: string): string =>
    unit
      .split('\n')
      .find((line) => line.startsWith(`${name}=`))
      ?.slice(name.length + 1) ?? '';
  const expanded = (text: string, sign: string): string =>
    text.replace(new RegExp(`[${sign}].?`, 'gsu'), (found) => (found === sign + sign ? sign : '<expanded>'));
  /** Reads quoted words by the rules of systemd.syntax(7). */
  const wordsOf = (setting: string): string[] =>
    [...setting.matchAll(/"((?:[^"\\]|\\.)*)"/gs)].map(([, word = '']) => {
      const encoded = word.replace(/\\x(..)|\\(.)|(.)/gsu, (_, hex, escaped, other) =>
        hex === undefined ? encodeURIComponent(escaped ?? other) : `%${hex}`,
      );
      return expanded(decodeURIComponent(encoded), '%');
    });

  it('passes arguments and passwords unchanged, and gains no directive', () => {
    const render = (text: string, words: readonly string[]): string =>
      renderUnitFile({ description: text, node: 'node', env: { NATS_URL: `nats://u:${text}@host` }, words });
    const lines = render('a', []).split('\n').length;
    fc.assert(
      fc.property(hostile, fc.array(hostile), (text, words) => {
        const unit = render(text, words);
        expect(unit.split(/(?<!\\)[\r\n]/)).toHaveLength(lines);
        expect(expanded(settingOf(unit, 'Description'), '%')).not.toContain('<expanded>');
        expect(wordsOf(settingOf(unit, 'Environment'))).toEqual([`NATS_URL=nats://u:${text}@host`]);
        const [, , , ...received] = wordsOf(settingOf(unit, 'ExecStart'));
        expect(received.map((word) => expanded(word, '$'))).toEqual(words);
        expect(parseUnitFile(unit)?.words).toEqual(words);
      }),
    );
  });
});

describe('a spreadsheet', () => {
  const cellsOf = (text: string, delimiter: string): string[] =>
    Papa.parse<string[]>(`1,${csvCell(text)},2`, { delimiter, newline: '\n' }).data.flat();

  it('receives one cell that differs from the text only in apostrophes', () => {
    fc.assert(
      fc.property(hostile, (text) => {
        const cells = cellsOf(text, ',').map((cell) => cell.replaceAll("'", ''));
        expect(cells).toEqual(['1', text.replaceAll("'", ''), '2']);
      }),
    );
  });

  it.each([',', ';', '\t'])('finds no formula when it splits at %j', (delimiter) => {
    fc.assert(fc.property(hostile, (text) => cellsOf(text, delimiter).every((cell) => !/^\s*[=+\-@]/.test(cell))));
  });

  it('still receives negative numbers as numbers', () => {
    expect([csvCell(-58), csvCell('=1+1'), csvCell('walk.pcap')]).toEqual(['-58', "'=1+1", 'walk.pcap']);
  });
});

describe('an IPv4 address with leading zeros', () => {
  it.each([
    ['init', 'lab', '--nats', 'nats://127.0.0.010:4222'],
    ['replicate', 'serve', '--address', '192.168.001.015'],
    ['delivery', 'request', 'id', '--server', 'https://010.0.0.1:7410'],
  ])('is rejected by %s %s %s', (...words) => {
    expect(() => parseCommandLine(words)).toThrow(/without leading zeros/);
  });

  it('is accepted on the command line if octal and decimal agree, as in version 0.4', () => {
    expect(() => parseCommandLine(['init', 'lab', '--nats', 'nats://127.0.0.001:4222'])).not.toThrow();
  });

  it('is rejected in stored settings only if octal and decimal differ', () => {
    expect(natsUrlSchema.safeParse('nats://127.0.0.010:4222').error?.message).toMatch(/127.0.0.010 is ambiguous/);
    expect(() => parseMultiaddr('/ip4/10.0.0.010/tcp/4222')).toThrow(/ambiguous/);
    expect(natsUrlSchema.safeParse('nats://127.0.0.001:4222').success).toBe(true);
  });

  it.each(['nats://10.0.0.100:4222', 'tls://010.02.03.04.example.com', 'nats://user:010.02.03.04@host'])(
    'is not found in %s',
    (url) => expect(checkForOctalAddress(url)).toBeUndefined(),
  );
});
