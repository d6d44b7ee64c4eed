/** Tests sample recordings from other tools: WAV files, SigMF archives and metadata in file names. */
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parseDatatypeName } from '../../../hardware/iq/datatypes.ts';
import { parseFileName } from '../../../hardware/iq/fileName.ts';
import { openCsi } from '../../../hardware/open.ts';
import { createClock } from '../../../index.ts';
import { pack } from '../../support/hardware/pack.ts';
import { collect, never, pilots } from '../../support/hardware/samples.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const world = { clock: createClock() };
const { iq } = await pilots({ seed: 6, snrDb: 25, frames: 4 });
const int16 = Buffer.from(Int16Array.from(iq, (value) => Math.round(value * 32_767)).buffer);
const floats = Buffer.from(iq.buffer);

const written = (name: string, ...parts: readonly (Uint8Array | string)[]): string => {
  const path = join(temporaryDirectory(), name);
  writeFileSync(path, Buffer.concat(parts.map((part) => Buffer.from(part))));
  return path;
};
const framesOf = async (source: string) => {
  const csi = await openCsi(source, world, never);
  const frames = await collect(csi.frames(never));
  await csi.close();
  return frames;
};

interface Wav {
  readonly code?: number;
  readonly channels?: number;
  readonly bits?: number;
  /** The data length declared in the header. */
  readonly bytes?: number;
  readonly more?: Uint8Array;
}
const wav = (
  data: Uint8Array,
  { code = 1, channels = 2, bits = 16, bytes = data.length, more = Buffer.alloc(0) }: Wav,
) =>
  pack(
    'sIsIHHIIHHssIs',
    Buffer.from('RIFF'),
    0,
    Buffer.from('WAVEfmt '),
    16,
    code,
    channels,
    20_000_000,
    0,
    0,
    bits,
    more,
    Buffer.from('data'),
    bytes,
    data,
  );
/** HDSDR's chunk: times of start and end, then the carrier. */
const auxi = pack('sIsI', Buffer.from('auxi'), 36, Buffer.alloc(32), 868_300_000);
const wrapped = pack('sIsI', Buffer.from('auxi'), 36, Buffer.alloc(32), 5_180_000_000 % 2 ** 32);
const xml = Buffer.from('<SDR-XML-Root><Definition RadioCenterFreq="2412000000"/></SDR-XML-Root>', 'utf16le');
const consoleAuxi = pack('sIs', Buffer.from('auxi'), xml.length, xml);

describe('a WAV file of I and Q', () => {
  it.each([
    ['16 bits, with its carrier', wav(int16, { more: auxi }), 868_300_000],
    ['16 bits, with its carrier in XML', wav(int16, { more: consoleAuxi }), 2_412_000_000],
    ['floats', wav(floats, { code: 3, bits: 32 }), 0],
    ['no length, because the recording was interrupted', wav(int16, { bytes: 0 }), 0],
  ])('is read: %s', async (_, content, centerHz) => {
    const frames = await framesOf(written('walk.wav', content));
    expect(frames).toHaveLength(4);
    expect(frames[0]).toMatchObject({ bandwidthMhz: 20, details: { centerHz } });
  });

  it('takes its carrier frequency from the file name if it overflows 32 bits', async () => {
    const frames = await framesOf(written('HDSDR_20260101_120000Z_5180000kHz_RF.wav', wav(int16, { more: wrapped })));
    expect(frames[0]).toMatchObject({ channel: 36, details: { centerHz: 5_180_000_000 } });
  });

  it.each([
    ['sound', { channels: 1 }, /sound recording with 1 channel/],
    ['24-bit samples', { bits: 24 }, /24-bit.*convert the file/],
  ])('is rejected with advice: %s', async (_, more, message) => {
    await expect(framesOf(written('walk.wav', wav(int16, more)))).rejects.toThrow(message);
  });
});

describe('a SigMF archive', () => {
  const member = (name: string, content: Uint8Array): Buffer => {
    const head = Buffer.alloc(512);
    head.write(name);
    head.write(`${content.length.toString(8).padStart(11, '0')}\0`, 124);
    head.write('0', 156);
    head.write('ustar\u000000', 257);
    return Buffer.concat([head, content, Buffer.alloc((512 - (content.length % 512)) % 512)]);
  };
  const meta = (name: string) =>
    member(
      `${name}.sigmf-meta`,
      Buffer.from(
        JSON.stringify({ global: { 'core:datatype': 'ci16_le', 'core:version': '1.2.5', 'core:sample_rate': 20e6 } }),
      ),
    );
  const data = member('walk/walk.sigmf-data', int16);
  const sized = (size: string, kind = '0'): Buffer => {
    const wrong = member('walk.sigmf-meta', new Uint8Array());
    wrong.write(size.padEnd(12, '\0'), 124);
    wrong.write(kind, 156);
    return wrong;
  };
  const pax = (size: string): Buffer => {
    const head = member('pax', Buffer.from(`20 size=${size}\n`));
    head.write('x', 156);
    return Buffer.concat([head, sized('0')]);
  };

  it('is read in place, regardless of its name', async () => {
    for (const name of ['walk.sigmf', 'download'])
      expect(await framesOf(written(name, data, meta('walk/walk'), Buffer.alloc(1024)))).toHaveLength(4);
  });

  it.each([
    ['several recordings', [meta('one'), meta('two')], /contains 2 recordings \(one\.sigmf-meta, two\.sigmf-meta\)/],
    ['no samples', [meta('walk')], /has no walk\.sigmf-data/],
    ['nothing of SigMF', [data], /contains no SigMF recording/],
    ['a negative size', [data, sized('-1000')], /the archive is damaged at byte 40960/],
    ['a negative size of a long name', [sized('-1000', 'x')], /the archive is damaged at byte 0/],
    ['a negative size in a header of pax', [pax('-1536')], /the archive is damaged at byte 1024/],
    ['a non-numeric size', [pax('many')], /the archive is damaged at byte 1024/],
  ])('with %s is rejected', async (_, members, message) => {
    await expect(framesOf(written('walk.sigmf', ...members))).rejects.toThrow(message);
  });
});

describe('a file name', () => {
  it.each([
    ['gqrx_20260101_120000_97100000_1800000_fc.raw', 'cf32_le', 1.8e6, 97.1e6],
    ['g001_433.92M_250k.cu8', 'cu8', 250e3, 433.92e6],
    ['walk_20msps_ci16le.dat', 'ci16_le', 20e6, undefined],
    ['SDRSharp_20260101_120000Z_97100000Hz_IQ.wav', undefined, undefined, 97.1e6],
    ['HackRF-20181209_162233-433_92MHz-2MSps-2MHz.complex16s', 'ci8', 2e6, 433.92e6],
    ['ch001_2412mhz_20msps_1s_rx2_sc16.dat', 'ci16_le', 20e6, 2412e6],
    ['walk_20MHz_2412MHz.cf32', 'cf32', 20e6, 2412e6],
    ['fc_5180e6_fs_20e6.fc32', 'cf32_le', 20e6, 5180e6],
    ['capture.cfile', 'cf32_le', undefined, undefined],
    ['BBD_0001.C16', 'ci16_le', undefined, undefined],
    ['a.complex16u', 'cu8', undefined, undefined],
    ['my walk 2026-01-02.raw', undefined, undefined, undefined],
  ])('%s gives the datatype, rate and frequency', (name, type, rateHz, centerHz) => {
    const named = parseFileName(name);
    expect([named.datatype?.name, named.rateHz, named.centerHz]).toEqual([type, rateHz, centerHz]);
  });

  it('gives the start time, as does SigMF metadata', async () => {
    const [named] = await framesOf(written('HDSDR_20260101_120000Z_2412000kHz_RF.wav', wav(int16, {})));
    expect(named).toMatchObject({ details: { pcTime: expect.stringMatching(/^2026-01-01T12:00:00\.\d{6}Z$/) } });
    const path = written('samples.bin', int16);
    const description = join(dirname(path), 'about.json');
    const global = {
      'core:datatype': 'ci16_le',
      'core:sample_rate': 20e6,
      'core:dataset': 'samples.bin',
      'core:frequency': 2.437e9,
    };
    writeFileSync(description, JSON.stringify({ global, captures: [{ 'core:datetime': '2026-03-01T07:30:00Z' }] }));
    const [described] = await framesOf(description);
    expect(described).toMatchObject({ channel: 6, details: { pcTime: expect.stringMatching(/^2026-03-01T07:30:00/) } });
  });

  it('is not needed to recognise SigMF metadata', async () => {
    const path = written('samples.bin', int16);
    const global = { 'core:datatype': 'ci16_le', 'core:sample_rate': 20e6, 'core:dataset': 'samples.bin' };
    const description = join(dirname(path), 'about.json');
    writeFileSync(description, JSON.stringify({ global, captures: [] }));
    expect(await framesOf(description)).toHaveLength(4);
  });

  it.each([
    ['walk_20msps_ci16.pcap.gz', '\u001f\u008b\u0008\u0000', /it is compressed: gunzip it first/],
    ['walk.pcap', '10:00:00.1 IP 10.10.10.10.5500 > 255.255.255.255.5500: UDP, length 1042\n', /record with -w/],
    ['walk.csv', 'PK\u0003\u0004 xl/workbook.xml', /save the sheet as CSV/],
    ['walk.pcap', '<!DOCTYPE html><html>', /web page/],
  ])('is overridden by the content: %s', async (name, content, message) => {
    await expect(framesOf(written(name, Buffer.from(content, 'latin1')))).rejects.toThrow(message);
  });
});

it.each([
  ['ci8', (byte: number) => ((byte << 24) >> 24) / 128],
  ['cu8', (byte: number) => (byte - 127.5) / 128],
])('every %s sample is decoded exactly, at any offset and length', (name, expected) => {
  const everySample = Buffer.from(Uint16Array.from({ length: 2 ** 16 }, (_, i) => i).buffer);
  for (const input of [everySample, everySample.subarray(1, 7)]) {
    const iq = parseDatatypeName(name)!.decode(input);
    expect([iq.length, iq.every((value, i) => value === expected(input[i]!))]).toEqual([input.length, true]);
  }
});
