/** Tests ESP32 logs that were re-saved by terminals, spreadsheets and scripts. */
import { describe, expect, it } from 'vitest';
import { espCsi6Line, expectedCsi, toolLine } from '../../support/hardware/captures.ts';
import { piecesOf, readAll } from '../../support/hardware/reading.ts';

const header =
  'type,role,mac,rssi,rate,sig_mode,mcs,bandwidth,smoothing,not_sounding,aggregation,stbc,fec_coding,sgi,noise_floor,ampdu_cnt,channel,secondary_channel,local_timestamp,ant,sig_len,rx_state,real_time_set,real_timestamp,len,CSI_DATA';
const line = toolLine({ pairs: 64 }).trimEnd();
const [columns = '', list = ''] = line.split(/,(?=\[)/);
const cells = [...columns.split(','), list];
const names = header.split(',');
const file = (...lines: readonly string[]): string => `${lines.join('\n')}\n`;
const text = file(header, line, line);

const quoted = (all: readonly string[]): string => all.map((cell) => `"${cell}"`).join(',');
const changed = (change: (cell: string, name: string) => string): string =>
  cells.map((cell, at) => change(cell, names[at] ?? '')).join(';');
const isNumber = (cell: string): boolean => /^-?[\d.]+$/.test(cell);
const numbers = list.replace(/[[\]]/g, '').trim().split(' ');
const pairs = Array.from({ length: numbers.length / 2 }, (_, i) => numbers.slice(2 * i, 2 * i + 2));
const order = [
  'len',
  'CSI_DATA',
  'noise_floor',
  'channel',
  'secondary_channel',
  'bandwidth',
  'local_timestamp',
  'rssi',
  'mac',
];
const picked = order.map((name) => cells[names.indexOf(name)] ?? '');

const saved: Readonly<Record<string, string | Buffer>> = {
  'PowerShell, in UTF-16': Buffer.from(`\uFEFF${text.replaceAll('\n', '\r\n')}`, 'utf16le'),
  'UTF-16 in the other byte order': Buffer.from(`\uFEFF${text}`, 'utf16le').swap16(),
  'UTF-16 with lines that end with CR': Buffer.from(`\uFEFF${text.replaceAll('\n', '\r')}`, 'utf16le'),
  'a CRLF after the CR of the board': text.replaceAll('\n', '\r\r\n'),
  'every kind of line end': `${header}\r${line}\r\n${line}\n`,
  'lines that end with CR': text.replaceAll('\n', '\r'),
  semicolons: text.replaceAll(',', ';'),
  tabs: text.replaceAll(',', '\t'),
  'quoted cells': file(quoted(names), quoted(cells), quoted(cells)),
  'decimal commas': file(
    changed((cell) => (isNumber(cell) ? `${cell.replace(/\..*/, '')},0` : cell)).repeat(1),
    changed((cell) => cell),
  ),
  'floats of pandas': file(
    header,
    ...[1, 2].map(
      () =>
        `${columns
          .split(',')
          .map((cell) => (isNumber(cell) ? Number(cell).toFixed(1) : cell))
          .join(',')},"[${numbers.map((one) => `${one}.0`).join(', ')}]"`,
    ),
  ),
  'a list of numpy over several lines': file(
    header,
    ...[1, 2].map(() => `${columns},"[${numbers.map((one, i) => (i % 20 === 19 ? `${one}\n ` : one)).join(' ')}]"`),
  ),
  'thousands with points': file(
    ...[1, 2].map(() => changed((cell, name) => (name === 'local_timestamp' ? '7.313' : cell))),
  ),
  'a typographic minus': text.replace(/,-/g, ',\u2212'),
  'other columns in another order': file(order.join(','), ...[1, 2].map(() => picked.join(','))),
  'a header that comes late': file('our walk', '', line, header, line),
  'a cell for each number': file(...[1, 2].map(() => [columns, ...numbers].join(','))),
  'numbers as Python shows them': file(
    `${columns},"[${numbers.map((one) => `'${one}'`).join(', ')}]"`,
    `${columns},"[${numbers.map((one) => `np.int8(${one})`).join(', ')}]"`,
  ),
  'other brackets, and one for each tone': file(
    `${columns},"(${numbers.join(', ')})"`,
    `${columns},"[${pairs.map(([imaginary, real]) => `[${imaginary}, ${real}]`).join(', ')}]"`,
  ),
  'complex numbers': file(
    ...[1, 2].map(
      () =>
        `${columns},"[${pairs.map(([imaginary = '', real]) => `(${real}${imaginary.startsWith('-') ? '' : '+'}${imaginary}j)`).join(', ')}]"`,
    ),
  ),
  'seconds instead of microseconds': file(
    ...[1, 2].map(() => changed((cell) => (cell === '7313' ? '0.007313' : cell))),
  ),
  'the time of a terminal': file(...[1, 2].map(() => `12:00:01.123 -> ${line}`)),
};

describe('a re-saved ESP32 log', () => {
  it.each(Object.entries(saved))('yields the same frames: %s', async (_, content) => {
    const { frames, counts } = await readAll(piecesOf(Buffer.from(content), 700));
    expect(counts).toMatchObject({ frames: 2, damaged: {}, bytes: Buffer.from(content).length });
    for (const frame of frames) {
      expect(frame).toMatchObject({ timeUs: 7313, sender: '0016ea123456', rssiDbm: -52, noiseDbm: -96, channel: 8 });
      expect([...frame.csi]).toEqual(expectedCsi({ receivers: 1, transmitters: 1, tones: 64 }));
      expect([...frame.tones.subarray(0, 2)]).toEqual([0, 1]);
    }
  });

  it.each([
    ['UTF-16 without a mark', Buffer.from(text, 'utf16le')],
    ['invalid UTF-16', Buffer.from(`\uFEFF${text}\uD800${text}`, 'utf16le')],
  ])('is refused with the advice to save it as UTF-8: %s', async (_, content) => {
    await expect(readAll(piecesOf(content, 700))).rejects.toThrow('as UTF-8');
  });

  it.each([
    ['after the line', `${line},1766000000.123`, '1766000000.123'],
    ["after the board's CR", `${line}\r,1766000000.123`, '1766000000.123'],
    ['in place of the clock', line.replace('7313', '2026-12-01 10:00:00.022'), '2026-12-01 10:00:00.022'],
    ['set in the tool', line.replace('0,7.3,', '1,1766000000.12,'), '1766000000.12'],
    ['before the line', `2026-12-01 10:00:00.022,"${line}"`, '2026-12-01 10:00:00.022'],
  ])('keeps a PC timestamp verbatim: %s', async (_, content, pcTime) => {
    const { frames } = await readAll(piecesOf(Buffer.from(file(content))));
    expect(frames[0]?.details).toMatchObject({ pcTime });
  });

  it.each([
    ['a number that lost its separator', line.replace(' ', ''), 'numbers are damaged'],
    ['a cell that is empty', line.replace('-52', ''), 'columns are damaged'],
    ['amplitudes', `${columns},[${numbers.map((_, i) => i + 0.5).join(' ')}]`, 'amplitudes instead of channel values'],
    [
      'half as many amplitudes as the length says',
      `${columns.replace(/128$/, '256')},[${numbers.map((_, i) => i).join(' ')}]`,
      'amplitudes instead of channel values',
    ],
    [
      'a cell for each amplitude',
      `${columns},${numbers.map((_, i) => i + 0.5).join()}`,
      'amplitudes instead of channel values',
    ],
    ['a list that NumPy has shortened', `${columns},"[0 0 12 ... 4 3]"`, 'the list was shortened'],
    ['a number of tones that no packet has', toolLine({ pairs: 70 }), 'unknown number of tones'],
  ])('counts a line as damaged: %s', async (_, content, reason) => {
    const { counts } = await readAll(piecesOf(Buffer.from(file(header, content))));
    expect(counts).toMatchObject({ frames: 0, damaged: { [reason]: 1 } });
  });

  it('does not mistake seconds with a decimal comma for a PC timestamp', async () => {
    const content = changed((cell) => (cell === '7.3' ? '7,1400000000000001' : cell));
    expect((await readAll(piecesOf(Buffer.from(file(content))))).frames[0]?.details).not.toHaveProperty('pcTime');
  });

  it('does not mistake all-positive channel values for amplitudes', async () => {
    const positive = numbers.map((one, i) => (i < 2 || (i > 53 && i < 76) ? 0 : Math.abs(Number(one))));
    const content = `${columns.replace(/128$/, '256')},[${positive.join(' ')}]`;
    expect((await readAll(piecesOf(Buffer.from(file(header, content))))).counts).toMatchObject({
      frames: 1,
      damaged: {},
    });
  });

  it('restores the sign of an unsigned noise floor', async () => {
    const content = espCsi6Line({ pairs: 57 }).replace(',-96,', ',160,');
    expect((await readAll(piecesOf(Buffer.from(content)))).frames[0]?.noiseDbm).toBe(-96);
  });
});
