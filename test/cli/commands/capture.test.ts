/** Calls `capture` as a function and checks its output on a terminal, in a pipe, as JSON and in files. */
// @module-tag slow

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Decoder } from 'cbor-x';
import { describe, expect, it } from 'vitest';
import type { Arguments } from '../../../cli/arguments.ts';
import { plotLines } from '../../../cli/capture/textPlot.ts';
import { run } from '../../../cli/commands/capture.ts';
import { type CsiFrame, pilotSamples } from '../../../hardware/index.ts';
import { argumentsOf, type CommandOptions, commandContext } from '../../support/commandContext.ts';
import { buildPcap, nexmonDatagram, packet } from '../../support/hardware/captures.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { until } from '../../support/until.ts';

const header =
  'type,role,mac,rssi,rate,sig_mode,mcs,bandwidth,smoothing,not_sounding,aggregation,stbc,fec_coding,sgi,noise_floor,ampdu_cnt,channel,secondary_channel,local_timestamp,ant,sig_len,rx_state,real_time_set,real_timestamp,len,CSI_DATA';

/** Creates an ESP32 log line with 64 tones of rising amplitude, which varies slightly between frames. */
const line = (number: number, values = 128): string => {
  const csi = Array.from({ length: values }, (_, i) => (i % 2 === 0 ? 0 : 10 + (i >> 1) + (number % 3)));
  return `CSI_DATA,AP,02:00:00:00:00:0${1 + (number % 2)},-40,11,0,0,0,0,0,0,0,0,0,-90,0,6,0,${10_000 * number},0,100,0,0,0,128,[${csi.join(' ')} ]`;
};
const damagedAt = 7;

/** Creates 16-bit samples of a preamble received over three paths. */
const echoed = (): Buffer => {
  const sent = new Float32Array(4_000);
  sent.set(pilotSamples(Uint8Array.of(0xa5, 0x3c, 0x99)).slice(0, 2_000), 600);
  const heard = sent.map((_, i) => {
    const turned = i % 2 === 0 ? -(sent[i - 7] ?? 0) : (sent[i - 9] ?? 0);
    return (sent[i] ?? 0) + 0.95 * turned + 0.5 * (sent[i - 18] ?? 0);
  });
  const most = heard.reduce((max, one) => Math.max(max, Math.abs(one)), 0);
  return Buffer.from(Int16Array.from(heard, (one, i) => (20_000 * one) / most + (i % 7) - 3).buffer);
};

const capture = (frames = 40): string => {
  const file = join(temporaryDirectory(), 'esp32.csv');
  const lines = Array.from({ length: frames }, (_, i) => line(i, i === damagedAt ? 127 : 128));
  writeFileSync(file, `${[header, ...lines].join('\n')}\n`);
  return file;
};

const runCapture = async (values: Partial<Arguments<'capture'>>, options: CommandOptions = {}) => {
  const command = commandContext({ isTerminal: false, ...options });
  const code = await run(command.context, argumentsOf('capture', values)).finally(() => command.release());
  return { code, text: command.terminal.text(), frames: command.terminal.frames, messages: command.messages };
};

/** Parses the raw writes, because the terminal would wrap long lines. */
const jsonLines = ({ frames }: { readonly frames: readonly string[] }) => frames.map((one) => JSON.parse(one));

const itemsOf = (out: string): readonly unknown[] => {
  const items: unknown[] = [];
  new Decoder({ mapsAsObjects: true }).decodeMultiple(readFileSync(out), (item) => void items.push(item));
  return items;
};

describe('isochron capture', () => {
  it('shows senders, rates, and damaged records with their reasons', async () => {
    const file = capture();
    const { code, text } = await runCapture({ source: file });
    expect(code).toBe(0);
    expect(text).toContain(`${file}  esp32  39 frames`);
    expect(text).toMatch(/^020000000001 +20 /m);
    expect(text).toMatch(/^020000000002 +19 /m);
    expect(text).toContain('1 damaged: 1 × numbers are missing; 1 other record');
  });

  it('prints one JSON line per frame, followed by a summary', async () => {
    const lines = jsonLines(await runCapture({ source: capture(), csi: true }, { json: true }));
    expect(lines).toHaveLength(40);
    const [{ frame }] = lines;
    expect(frame).toMatchObject({ number: 1, format: 'esp32', sender: '020000000001', rssiDbm: -40, channel: 6 });
    expect(frame.tones).toHaveLength(64);
    expect(frame.csi).toHaveLength(128);
    const { summary } = lines.at(-1);
    expect(summary).toMatchObject({ format: 'esp32', frames: 39, others: 1 });
    expect(Object.values(summary.damaged)).toEqual([1]);
    expect(summary.senders.map(({ frames }: { frames: number }) => frames)).toEqual([20, 19]);
    const [bare] = jsonLines(await runCapture({ source: capture() }, { json: true }));
    expect(bare.frame).not.toHaveProperty('csi');
  });

  it('prints one CSV row per frame and one column per tone, with messages on stderr', async () => {
    const { frames, messages } = await runCapture({ source: capture(), csv: true });
    const [titles = '', first = '', ...more] = frames.join('').trim().split('\n');
    expect(more).toHaveLength(38);
    const named = Object.fromEntries(titles.split(',').map((name, at) => [name, first.split(',')[at]]));
    expect(named).toMatchObject({
      sender: '020000000001',
      rssi_dbm: '-40',
      channel: '6',
      // Nothing is transmitted on the carrier, so the first word from this chip is not a measurement.
      rx1_tx1_0: '',
      rx1_tx1_1: '',
      rx1_tx1_2: '12',
    });
    expect(messages.join('')).toContain('39 frames');
    const { frames: complex } = await runCapture({ source: capture(), csv: true, csi: true });
    expect(complex.join('')).toContain('rx1_tx1_0_re,rx1_tx1_0_im');
  });

  it('prints a CSV row for every frame of a file or stream, even when the tones change', async () => {
    const wide = line(1)
      .replace(',128,[', ',256,[')
      .replace(/\[(.*) \]/, '[$1 $1 ]');
    const content = `${[line(0), wide, line(2)].join('\n')}\n`;
    const file = join(temporaryDirectory(), 'changes.csv');
    writeFileSync(file, content);
    const rows = (frames: readonly string[]) => frames.join('').trim().split(/\r?\n/);
    const [titles = '', ...inFile] = rows((await runCapture({ source: file, csv: true })).frames);
    expect(inFile).toHaveLength(3);
    expect(inFile.every((row) => row.split(',').length === titles.split(',').length)).toBe(true);
    expect(titles.split(',').slice(-1)).toEqual(['rx1_tx1_-1_2']);
    expect(inFile[0]).toMatch(/,{64}$/);

    const command = commandContext({ isTerminal: false });
    command.stdin.end(content);
    await run(command.context, argumentsOf('capture', { source: '-', csv: true }));
    await command.release();
    expect(rows(command.terminal.frames).map((row) => row.startsWith('time_us'))).toEqual([
      true,
      false,
      true,
      false,
      false,
    ]);
    expect(command.messages.join('')).toContain('the CSV has 2 header rows');
  });

  it('filters by sender in any MAC notation', async () => {
    const lines = jsonLines(await runCapture({ source: capture(), sender: '02-00-00-00-00-02' }, { json: true }));
    expect(lines.slice(0, -1).every(({ frame }) => frame.sender === '020000000002')).toBe(true);
    expect(lines.at(-1).summary.frames).toBe(19);
    const { code, messages } = await runCapture({ source: capture(), sender: '02:00:00:00:00:09' });
    expect(code).toBe(1);
    expect(messages.join('')).toContain(
      'no frame from 02:00:00:00:00:09; senders found: 02:00:00:00:00:01, 02:00:00:00:00:02',
    );
    await expect(runCapture({ source: capture(), sender: 'device-1' })).rejects.toThrow(
      'expected a unicast MAC address',
    );
  });

  it('stops after --frames frames, and redraws a single table on a terminal', async () => {
    const { text, messages } = await runCapture({ source: capture(), frames: 12, plot: true }, { isTerminal: true });
    expect(text.match(/SENDER/g)).toHaveLength(1);
    expect(text).toContain('12 frames');
    expect(text).toContain('amplitude by tone, RX antenna 1, TX antenna 1');
    expect(messages).toEqual([]);
  });

  it('writes windows as a self-describing CBOR sequence', async () => {
    const out = join(temporaryDirectory(), 'features.cbor');
    const { messages } = await runCapture({ source: capture(), out });
    expect(messages.join('')).toContain('6 windows');
    const items = itemsOf(out);
    const [about, first] = items as [object, { amplitudes: Float32Array; usable: Uint8Array; tones: number[] }];
    expect(about).toMatchObject({ type: 'isochron.features', version: 1, format: 'esp32' });
    expect(items).toHaveLength(7);
    expect(first.amplitudes).toBeInstanceOf(Float32Array);
    expect([first.amplitudes.length, first.usable.length, first.tones.length]).toEqual([64, 64, 64]);
  });

  it('builds separate windows for interleaved streams', async () => {
    const [file, out] = ['streams.pcap', 'features.cbor'].map((name) => join(temporaryDirectory(), name)) as [
      string,
      string,
    ];
    const streams = Array.from({ length: 12 }, (_, i) => {
      const datagram = nexmonDatagram({ chip: 0x65, tones: 64 });
      datagram[12] = (i % 2) << 3;
      return packet(datagram);
    });
    writeFileSync(file, buildPcap(streams));
    const { text } = await runCapture({ source: file, plot: true, out });
    expect(text).toContain('amplitude by tone');
    const windows = itemsOf(out).slice(1) as { core: number; stream: number }[];
    expect(windows.map(({ core, stream }) => [core, stream])).toEqual([
      [0, 0],
      [0, 1],
    ]);
  });

  it('never overwrites an unrelated file or the capture itself', async () => {
    const source = capture();
    const before = readFileSync(source);
    await expect(runCapture({ source, out: source })).rejects.toThrow('expected a new file for --out');
    expect(readFileSync(source).equals(before)).toBe(true);
    const out = join(temporaryDirectory(), 'features.cbor');
    for (const frames of [12, 40]) await runCapture({ source, out, frames });
    expect(itemsOf(out)).toHaveLength(7);
  });

  it('draws the channel over time when --plot is given an image name', async () => {
    const picture = join(temporaryDirectory(), 'walk.svg');
    const { text, messages } = await runCapture({ source: capture(), more: [picture], plot: true });
    expect(text).not.toContain('amplitude by tone');
    expect(messages.join('')).toContain(`${picture}: 39 frames`);
    const svg = readFileSync(picture, 'utf8');
    expect(svg).toMatch(/^<svg [^>]+viewBox/);
    // The image shows the most frequent sender, with one panel for amplitudes and one for phases.
    expect(svg).toContain('20 frames from 02:00:00:00:00:01');
    expect(svg.match(/data:image\/png;base64/g)).toHaveLength(4);
    await expect(runCapture({ source: capture(), more: [picture] })).rejects.toThrow('add --plot');
    const source = capture();
    await expect(runCapture({ source, npz: source })).rejects.toThrow('is the capture itself');
  });

  it('filters frames by time or field, and lists the available fields after a typo', async () => {
    const framesOf = async (only: string) =>
      jsonLines(await runCapture({ source: capture(), only }, { json: true })).at(-1);
    expect((await framesOf('from=100ms,to=200ms')).summary.frames).toBe(10);
    expect((await framesOf('sender=020000000002')).summary.frames).toBe(19);
    expect((await runCapture({ source: capture(), only: 'to=2030-01-01' })).code, 'no frame has a date').toBe(1);
    expect(await runCapture({ source: capture(), only: 'cor=1' })).toMatchObject({
      code: 1,
      messages: [expect.stringMatching(/no frame has 'cor'.*available fields are rate, sig_mode/)],
    });
    await expect(runCapture({ source: capture(), only: 'from=lunch' })).rejects.toThrow('--only from: expected a time');
  });

  it('reads several files in sequence and reports the file of each frame', async () => {
    const [source, other] = [capture(12), capture(12)];
    const lines = jsonLines(await runCapture({ source, more: [other] }, { json: true }));
    expect(lines.at(-1).summary.frames).toBe(22);
    const files = new Set(lines.slice(0, -1).map(({ frame }) => frame.details.file));
    expect([...files]).toEqual([source, other].map((path) => path.split('/').slice(-2).join('/')));
    const { frames } = await runCapture({ source, more: [other], csv: true });
    expect(frames.join('').split('\n', 1)[0]).toContain(',stream,file,rx1_tx1_0,');
  });

  it('removes the phase slope with --phase, and scales values by RSSI with --scaled', async () => {
    const cells = async (options: Partial<Arguments<'capture'>>) => {
      const { frames } = await runCapture({ source: capture(), csv: true, frames: 1, ...options });
      return (frames.join('').trim().split('\n').at(-1) ?? '')
        .split(',')
        .slice(12)
        .filter((cell) => cell !== '')
        .map(Number);
    };
    // All values of this capture have the same phase.
    expect(Math.max(...(await cells({ phase: true })).map(Math.abs))).toBeLessThan(1e-6);
    const powers = (await cells({ scaled: true })).map((one) => one ** 2);
    expect(10 * Math.log10(powers.reduce((sum, one) => sum + one, 0) / powers.length)).toBeCloseTo(-40, 3);
  });

  it('stops after --for even if no data arrives', async () => {
    const command = commandContext({ isTerminal: false });
    expect(await run(command.context, argumentsOf('capture', { source: '-', for: 1 }))).toBe(1);
    expect(command.messages).toEqual(['the stream: stopped before its format was detected\n']);
  });

  it('reports no frame rate for a file without timestamps', async () => {
    const file = join(temporaryDirectory(), 'still.csv');
    writeFileSync(file, `${line(1)}\n${line(1)}\n`);
    expect((await runCapture({ source: file })).text).toMatch(/ {2}2 frames\n/);
  });

  it('reads standard input', async () => {
    const command = commandContext({ isTerminal: false, json: true });
    command.stdin.end(readFileSync(capture()));
    expect(await run(command.context, argumentsOf('capture', { source: '-' }))).toBe(0);
    expect(jsonLines(command.terminal).at(-1).summary).toMatchObject({ source: '-', frames: 39 });
  });

  it('shows the results exactly once when it is interrupted', async () => {
    const command = commandContext({ isTerminal: true });
    const ended = run(command.context, argumentsOf('capture', { source: 'sim:?every=1' }));
    await until('frames on the terminal', () => /[1-9]\d* frames/.test(command.terminal.text()) || undefined);
    command.controller.abort();
    await command.release();
    await ended;
    expect(command.terminal.text().match(/^sim:\?every=1 {2}iq/gm)).toHaveLength(1);
    expect(command.terminal.isCursorShown).toBe(true);
  });

  it.each([
    ['a missing file', { source: 'nothing.pcap' }, /nothing\.pcap: expected a capture, but the file does not exist/],
    ['a directory', { source: '/' }, /expected a capture, found a directory/],
    ['--csi without a format', { source: 'sim:', csi: true }, /--csi requires --json or --csv/],
    ['--out without a file', { source: 'sim:', out: '-' }, /--out: expected a file/],
    ['an option without its question mark', { source: 'sim:seed=7' }, /expected sim: or sim:\?seed=7, got sim:seed=7/],
    ['a wrong option', { source: 'sim:?speeed=1' }, /speeed: unknown option/],
  ])('explains what is wrong with %s', async (_, values, message) => {
    await expect(runCapture(values)).rejects.toThrow(message);
  });

  it('explains how to see frames with strong echoes', async () => {
    const file = join(temporaryDirectory(), 'echo_20msps_ci16le.dat');
    writeFileSync(file, echoed());
    const { code, messages } = await runCapture({ source: file });
    expect(code).toBe(1);
    expect(messages.join('')).toContain(`isochron capture '${file}?correlation=0'`);
    expect((await runCapture({ source: `${file}?correlation=0` })).text).toContain('1 frame');
  });

  it('reports a capture that contains no channel data', async () => {
    const file = join(temporaryDirectory(), 'empty.csv');
    writeFileSync(file, `${header}\n${line(0, 127)}\n`);
    expect(await runCapture({ source: file })).toMatchObject({ code: 1, messages: ['no frame with channel data\n'] });
  });
});

describe('a text plot of the channel', () => {
  const frame = (tones: number, receivers = 1): CsiFrame =>
    ({ receivers, transmitters: 1, tones: Int16Array.from({ length: tones }, (_, i) => i - tones / 2) }) as CsiFrame;

  it.each([52, 64, 256, 996])('of %i tones fits 80 columns', (tones) => {
    const values = Float32Array.from({ length: tones }, (_, i) => 1 + Math.sin(i / 10));
    const lines = plotLines(frame(tones), { usable: new Uint8Array(tones), values }, 80);
    expect(Math.max(...lines.map((one) => one.length))).toBeLessThanOrEqual(80);
    expect(lines.join('')).toContain('█');
  });

  it('is drawn for each antenna pair, and omitted pairs are counted', () => {
    const values = new Float32Array(6 * 52).fill(1);
    const lines = plotLines(frame(52, 6), { usable: new Uint8Array(6 * 52), values }, 80);
    expect(lines.filter((one) => one.startsWith('amplitude'))).toHaveLength(4);
    expect(lines.at(-1)).toBe('2 more antenna pairs are not drawn');
  });
});
