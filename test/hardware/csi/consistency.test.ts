/** Tests that inconsistent headers are reported rather than misread, and that errors name the real cause. */
import { describe, expect, it } from 'vitest';
import { SvgPlot } from '../../../cli/capture/picture.ts';
import { extractFrames } from '../../../hardware/saved/savedFrames.ts';
import {
  atherosRecord,
  intelRecord,
  nexmonDatagram,
  packet,
  buildPcap,
  picoFrame,
  segment,
  toolLine,
} from '../../support/hardware/captures.ts';
import { piecesOf, readAll } from '../../support/hardware/reading.ts';

const read = (bytes: Uint8Array | string) => readAll(piecesOf(Buffer.from(bytes)));
const shape = { receivers: 1, transmitters: 1, tones: 56 };

describe('a Nexmon capture', () => {
  /** A word of the 4366c0: two 12-bit mantissas and an exponent. */
  const float12 = (place: number): number => (((1_000 + place) << 18) | ((1_500 - place) << 6) | 0x37) >>> 0;
  const router = (chip: number) => nexmonDatagram({ chip, tones: 64, word: float12 });
  const capture = (datagrams: readonly Buffer[]) => read(buildPcap(datagrams.map((one) => packet(one))));

  it.each([0, 1, 3, 0x64, 0x6a])('with a counter from %i in the chip ID yields no wrong frame', async (first) => {
    const [right] = (await capture([router(0x6a)])).frames;
    const { counts, frames } = await capture(Array.from({ length: 120 }, (_, i) => router(first + i)));
    expect(frames.map(({ csi }) => csi)).toEqual(frames.map(() => right!.csi));
    expect(counts.damaged['the chip ID changes']).toBeGreaterThan(110);
  });

  it('loses only the frame whose chip ID is corrupt, and may be merged from two devices', async () => {
    const pi = nexmonDatagram({ chip: 0x65, tones: 64 });
    const { counts, frames } = await capture([pi, nexmonDatagram({ chip: 0x6a, tones: 64 }), pi, router(0x6a)]);
    expect(frames.map(({ details }) => details.chip)).toEqual(['43455c0', '43455c0', '4366c0']);
    expect(counts.damaged).toEqual({ 'the chip ID changes': 1 });
  });

  it.each([
    ['the RSSI is positive', 2, 15],
    ['unknown core or stream', 12, 7],
  ])('reports that %s', async (reason, offset, value) => {
    const datagram = router(0x6a).fill(value, offset, offset + 1);
    expect((await capture([datagram])).counts).toMatchObject({ frames: 0, damaged: { [reason]: 1 } });
  });
});

it.each([
  ['ESP32', toolLine({ pairs: 64 }).replace(',-52,', ',52,')],
  ['Intel 5300', intelRecord(shape, [0]).fill(120, 13, 14)],
  ['Atheros', atherosRecord(shape).fill(120, 21, 22)],
  ['PicoScenes', picoFrame(0x2000, shape, 4, [-90, 15])],
])('a positive RSSI of %s is reported', async (_, record) => {
  expect((await read(record)).counts).toMatchObject({ frames: 0, damaged: { 'the RSSI is positive': 1 } });
});

it.each([
  ['an ESP32 next to the sender', toolLine({ pairs: 64 }).replace(',-52,', ',3,'), 3],
  ['a software radio', picoFrame(0x1234, shape, 4, [-90, 15]), 15],
  ['an Atheros card that has not measured it', atherosRecord(shape).fill(0x80, 21, 22), undefined],
])('the RSSI of %s is accepted', async (_, record, rssiDbm) => {
  expect((await read(record)).frames).toMatchObject([{ rssiDbm }]);
});

describe('a PicoScenes capture', () => {
  const frame = (basicUs: number, chipUs: number): Buffer => {
    const plain = picoFrame(0x2000, shape);
    plain.writeBigUInt64LE(BigInt(basicUs), plain.indexOf('RxSBasic') + 'RxSBasic'.length + 4);
    const header = Buffer.alloc(2 + 272);
    header.writeUInt32LE(chipUs, 2 + 88);
    const whole = Buffer.concat([plain.subarray(0, 11), segment('MVMExtra', 1, header), plain.subarray(11)]);
    whole.writeUInt32LE(whole.length - 4, 0);
    return whole.fill(3, 10, 11);
  };
  const timesOf = async (...frames: readonly Buffer[]) =>
    (await read(Buffer.concat(frames))).frames.map(({ timeUs }) => timeUs);

  it('takes a missing time from the chip clock, without a jump between the two clocks', async () => {
    expect(await timesOf(frame(1_000, 24_000), frame(0, 24_300), frame(1_500, 24_500))).toEqual([1_000, 1_300, 1_500]);
    expect(await timesOf(frame(0, 24_000), frame(1_300, 24_300), frame(0, 24_500))).toEqual([24_000, 24_300, 24_500]);
    expect(await timesOf(frame(1_000, 2 ** 32 - 100), frame(0, 200))).toEqual([1_000, 1_300]);
  });

  it('accepts another device only if the values fit it', async () => {
    const relabelled = picoFrame(0x2000, shape);
    relabelled.writeUInt16LE(0x9300, relabelled.indexOf('CSI') + 'CSI'.length + 2);
    const { counts } = await read(Buffer.concat([picoFrame(0x2000, shape), relabelled, picoFrame(0x9300, shape)]));
    expect(counts).toMatchObject({ frames: 2, damaged: { 'the device ID changes': 1 } });
  });
});

describe('an ESP32 table', () => {
  const list = `"[${Array.from({ length: 128 }, (_, i) => (i % 17) - 8).join(', ')}]"`;

  it('is read without a MAC column, also below a title', async () => {
    const { frames } = await read(`Living room\n\nrssi,channel,esp_timestamp,csi_data\n-58,6,1000,${list}\n`);
    expect(frames).toMatchObject([{ sender: undefined, rssiDbm: -58, channel: 6, timeUs: 1_000 }]);
  });

  it('without MAC and RSSI columns is rejected with their names', async () => {
    await expect(read(`channel,data\n6,${list}\n`)).rejects.toThrow('neither a mac nor an rssi column');
  });

  it('is rejected when a line never ends', async () => {
    async function* endless(): AsyncIterable<Uint8Array> {
      yield Buffer.from('type,mac,rssi,len,data\n');
      for (;;) yield Buffer.alloc(65_536, '1,');
    }
    await expect(readAll(endless())).rejects.toThrow('no line break');
  });

  it('with several training fields is plotted with a note on which tones are shown', async () => {
    const picture = new SvgPlot();
    for (const frame of (await read(toolLine({ pairs: 192, secondary: 1, isWide: true }))).frames) picture.add(frame);
    expect(picture.svg('walk')).toMatch(/legacy field only: \d+ of \d+ tones/);
  });
});

it('an array of interleaved I/Q values is not called amplitudes', () => {
  const real = Int8Array.from({ length: 3 * 128 }, (_, i) => (i % 17) - 8);
  const saved = { name: 'csi_data', sizes: [3, 128], isColumnOrder: false, real };
  expect(() => extractFrames([saved])).toThrow('interleaved I/Q values');
  expect(() => extractFrames([{ ...saved, real: real.map(Math.abs) }])).toThrow('only amplitudes');
});
