/**
 * Tests what is inferred from a capture: the real/imaginary order, the sender, and which words are not measurements.
 */
import { describe, expect, it } from 'vitest';
import { unixUsOf } from '../../../hardware/csi/frameTime.ts';
import { measuredTones } from '../../../hardware/index.ts';
import { csiFrame } from '../../../hardware/ports.ts';
import {
  atherosRecord,
  buildPcap,
  intelRecord,
  nexmonDatagram,
  packet,
  picoFrame,
  type Shape,
  toolLine,
} from '../../support/hardware/captures.ts';
import { piecesOf, readAll } from '../../support/hardware/reading.ts';

const span = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, i) => from + i);
const shape = (receivers: number, transmitters: number, tones: number): Shape => ({ receivers, transmitters, tones });
const nexmon = (chip: number, tones: number, more = {}) => packet(nexmonDatagram({ chip, tones, ...more }));

describe('a Nexmon header shared by two kinds of firmware', () => {
  /** A packet received three samples early, so its phase falls across the tones. */
  const valueAt = (index: number): readonly [number, number] => {
    const turn = (-2 * Math.PI * 3 * index) / 64;
    return [Math.round(500 * Math.cos(turn)), Math.round(500 * Math.sin(turn))];
  };
  const packed = (low: number, high: number): number => ((low & 0xffff) | (high << 16)) >>> 0;

  it.each([
    ['imaginary part', (index: number) => packed(valueAt(index)[1], valueAt(index)[0])],
    ['real part', (index: number) => packed(valueAt(index)[0], valueAt(index)[1])],
  ])('the phase slope shows that the %s comes first', async (_, word) => {
    const packets = Array.from({ length: 9 }, () => nexmon(0x65, 64, { word, isOld: true }));
    const { frames } = await readAll(piecesOf(buildPcap(packets), 300));
    expect(frames).toHaveLength(9);
    for (const { csi } of frames) expect([...csi.subarray(2, 4)]).toEqual(valueAt(1));
  });
});

describe('the sender of a frame', () => {
  const packetRecord = Buffer.from(`0019c108003000${'02005e100009'}${'02005e100001'}${'00'.repeat(8)}`, 'hex');
  const intel = intelRecord(shape(3, 1, 30), [0, 1, 2]);
  const wsr = Buffer.concat([
    Buffer.from([0, (intel[1] ?? 0) + 18]),
    intel.subarray(2, 23),
    Buffer.from('15d7e969000000000200' + '5e10000107000000', 'hex'),
    intel.subarray(23),
  ]);
  const atheros = atherosRecord(shape(1, 1, 56));
  Buffer.from('02005e100001', 'hex').copy(atheros, atheros.length - 100 + 10);
  it.each([
    ['the preceding Intel 5300 packet record', Buffer.concat([packetRecord, intel])],
    ['the fields of the WSR toolbox', wsr],
    ['the packet in an Atheros record', atheros],
  ])('is taken from %s', async (_, capture) => {
    const { frames } = await readAll(piecesOf(capture));
    expect(frames.map(({ sender }) => sender)).toEqual(['02005e100001']);
  });
});

describe('unmeasured tones', () => {
  const unmeasured = async (capture: Uint8Array): Promise<readonly number[]> => {
    const { frames } = await readAll(piecesOf(capture));
    return [...frames[0]!.tones].filter((_, index) => measuredTones(frames[0]!)[index] === 0).sort((a, b) => a - b);
  };
  it.each([
    ['the state of a Nexmon receiver', buildPcap([nexmon(0x65, 64)]), [-32, -31, -30, -29, 0, 28, 29, 30, 31]],
    [
      'the receiver state and band edges at 80 MHz',
      buildPcap([nexmon(0x65, 256)]),
      [...span(-128, -123), -1, 0, 1, 2, ...span(123, 127)],
    ],
    ['pilots of an AX210', picoFrame(0x2100, shape(2, 1, 56)), [-21, -7, 7, 21]],
    ['none of an Intel 5300', picoFrame(0x5300, shape(3, 1, 30), 3), []],
    ['the first word of an ESP32', Buffer.from(toolLine({ pairs: 64 })), [-32, -31, -30, -29, 0, 1, 29, 30, 31]],
  ])('are detected: %s', async (_, capture, tones) => {
    expect(await unmeasured(capture)).toEqual(tones);
  });
});

it.each(['2026-03-01 07:30:00.123456', '2026-03-01,07:30:00.123456', '2026/3/1 07:30:00,123456'])(
  'parses the PC timestamp %s',
  (pcTime) => {
    const frame = csiFrame({ format: 'esp32', tones: new Int16Array(), csi: new Float64Array(), details: { pcTime } });
    expect(unixUsOf(frame)).toBe(1_000 * Date.parse('2026-03-01 07:30:00') + 123_456);
  },
);
