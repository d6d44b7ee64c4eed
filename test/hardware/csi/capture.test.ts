/** Tests that captures from real devices, and in every documented format variant, are read correctly. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { meanSnrDb } from '../../../actors/radio/window.ts';
import { openCapture, SourceError } from '../../../hardware/index.ts';
import {
  atherosRecord,
  buildPcap,
  buildPcapng,
  captures,
  espCsi6Line,
  espCsiLine,
  expectedCsi,
  feitRecord,
  intelRecord,
  nexmonDatagram,
  packet,
  pcapngBlock,
  picoFrame,
  plusDatagram,
  repeated,
  type Shape,
  toolLine,
} from '../../support/hardware/captures.ts';
import { complex, piecesOf, readAll } from '../../support/hardware/reading.ts';
import { capturePath } from '../../support/hardware/realCaptures.ts';

const nexmonFile = capturePath('nexmon_bcm43455c0_80mhz.pcap');
const intelFile = capturePath('iwl5300_log.all_csi.6.7.6.dat');
const espFile = capturePath('esp32_example_100hz_pitraffic.csv');

describe('captures of real devices', { tags: ['slow', 'captures'] }, () => {
  it('a Raspberry Pi with Nexmon: 566 frames of 80 MHz', async () => {
    const { format, frames, counts } = await readAll(nexmonFile);
    expect(format).toBe('nexmon');
    expect(counts).toEqual({ bytes: 622_696, frames: 566, others: 0, damaged: {} });
    const [first] = frames;
    expect(first).toMatchObject({
      sender: '98ded0489266',
      channel: 42,
      bandwidthMhz: 80,
      receivers: 1,
      transmitters: 1,
    });
    expect(first?.details).toMatchObject({ chip: '43455c0', chanspec: 0xe02a, sequence: 0, core: 0, stream: 0 });
    expect(new Set(frames.map(({ rssiDbm }) => rssiDbm))).toEqual(new Set([-58, -59]));
    expect(complex(first!, 0, 6)).toEqual(['14373+0j', '-14848-32640j', '128+0j', '-12-15j', '-2+8j', '0-8j']);
    expect([...first!.tones.subarray(126, 130)]).toEqual([126, 127, -128, -127]);
  });

  it('an Intel 5300: 29 frames of three antennas, sorted', async () => {
    const { format, frames, counts } = await readAll(intelFile);
    expect(format).toBe('intel5300');
    expect(counts).toEqual({ bytes: 11_455, frames: 29, others: 0, damaged: {} });
    expect([1, 2, 3].map((n) => frames.filter(({ transmitters }) => transmitters === n).length)).toEqual([10, 9, 10]);
    const [first] = frames;
    expect(first).toMatchObject({ timeUs: 4, noiseDbm: undefined, receivers: 3 });
    expect(first?.details).toMatchObject({ count: 72, rssiA: 33, rssiB: 37, rssiC: 41, agc: 38 });
    expect(complex(first!, 0, 4)).toEqual(['11-3j', '3-13j', '-11-8j', '-14+6j']);
    // The first chain in the file is connected to the third antenna.
    expect([30, 60].flatMap((from) => complex(first!, from, 1))).toEqual(['10+6j', '-5+14j']);
  });

  it('an ESP32: 833 of 834 lines, and the damaged one counted', async () => {
    const { format, frames, counts } = await readAll(espFile);
    expect(format).toBe('esp32');
    expect(counts).toEqual({ bytes: 403_835, frames: 833, others: 1, damaged: { 'numbers are missing': 1 } });
    expect(frames[0]).toMatchObject({ timeUs: 7313, rssiDbm: -52, noiseDbm: -98, channel: 8, bandwidthMhz: 20 });
    expect(complex(frames[0]!, 0, 4)).toEqual(['96+38j', '0+2j', '-6+27j', '-6+24j']);
    const gaps = frames.slice(1).map((frame, i) => (frame.timeUs ?? 0) - (frames[i]?.timeUs ?? 0));
    expect(gaps.sort((a, b) => a - b)[416]).toBeCloseTo(15_400, -2);
  });
});

const shape = (receivers: number, transmitters: number, tones: number): Shape => ({ receivers, transmitters, tones });
const nexmon = (chip: number, tones: number, more = {}) => packet(nexmonDatagram({ chip, tones, ...more }));

/** Adds two VLAN tags to an Ethernet frame. */
const tagged = (frame: Uint8Array): Buffer =>
  Buffer.concat([frame.subarray(0, 12), Buffer.from('88a80001810000020800', 'hex'), frame.subarray(14)]);

/** One capture per format variant, with the expected frame shape. */
const variants: readonly (readonly [string, Uint8Array | string, Shape, tones: readonly number[]])[] = [
  ['pcap, big-endian', buildPcap([nexmon(0x65, 256)], { isLittle: false }), shape(1, 1, 256), [0, 1]],
  ['pcap, nanoseconds', buildPcap([nexmon(0x65, 128)], { isNano: true }), shape(1, 1, 128), [0, 1]],
  [
    'pcap, big-endian nanoseconds',
    buildPcap([nexmon(1, 64)], { isLittle: false, isNano: true }),
    shape(1, 1, 64),
    [0, 1],
  ],
  [
    'pcap of the "any" device',
    buildPcap([packet(nexmonDatagram({ chip: 1, tones: 64 }), 113)], { linkType: 113 }),
    shape(1, 1, 64),
    [0],
  ],
  ...[
    ['VLAN tags', buildPcap([tagged(nexmon(1, 64))])],
    ['raw IPv4', buildPcap([packet(nexmonDatagram({ chip: 1, tones: 64 }), 228)], { linkType: 228 })],
    ['loopback of OpenBSD', buildPcap([packet(nexmonDatagram({ chip: 1, tones: 64 }), 108)], { linkType: 108 })],
    ['the header of the "-plus" firmware', buildPcap([packet(plusDatagram(64))])],
  ].map(([name, capture]) => [`Nexmon, ${name}`, capture as Uint8Array, shape(1, 1, 64), [0, 1]] as const),
  ['pcapng', buildPcapng([nexmon(0x65, 256)]), shape(1, 1, 256), [0, 1]],
  ['pcapng, big-endian', buildPcapng([nexmon(0x65, 256)], false), shape(1, 1, 256), [0, 1]],
  ['Nexmon, trailing bytes', buildPcap([nexmon(0x65, 256, { trailing: 4 })]), shape(1, 1, 256), [0, 1]],
  ['Nexmon, older header', buildPcap([nexmon(0x65, 256, { isOld: true })]), shape(1, 1, 256), [0, 1]],
  ['Nexmon, a chip that is not known', buildPcap([nexmon(0x77, 256)]), shape(1, 1, 256), [0, 1]],
  ['Intel, one antenna', intelRecord(shape(1, 1, 30), [0]), shape(1, 1, 30), [-28, -26]],
  ['Intel, 40 MHz', intelRecord(shape(3, 3, 30), [0, 2, 1], 0x900), shape(3, 3, 30), [-58, -54]],
  ['ESP32-CSI-Tool, 20 MHz above', toolLine({ pairs: 64, secondary: 1 }), shape(1, 1, 64), [-64, -63]],
  ['ESP32-CSI-Tool, three fields', toolLine({ pairs: 192 }), shape(1, 1, 192), [0, 1]],
  ['esp-csi, 40 MHz', espCsiLine({ pairs: 192, secondary: 2, isWide: true }), shape(1, 1, 192), [0, 1]],
  ['esp-csi, 802.11ax', espCsi6Line({ pairs: 245 }), shape(1, 1, 245), [-122, -121]],
  ['Atheros, big-endian', atherosRecord(shape(3, 3, 114), false), shape(3, 3, 114), [-58, -57]],
  [
    'Atheros, with a byte order flag',
    Buffer.concat([Buffer.from([0xff]), atherosRecord(shape(2, 1, 56), false)]),
    shape(2, 1, 56),
    [-28],
  ],
  ['Atheros, one pair', atherosRecord(shape(1, 1, 114), true, 0), shape(1, 1, 114), [-58, -57]],
  ['FeitCSI, HE 160 MHz', feitRecord(shape(2, 2, 1992), 0x1c00), shape(2, 2, 1992), [-1012, -1011]],
  ['FeitCSI, VHT 160 MHz', feitRecord(shape(2, 1, 484), 0x1b00), shape(2, 1, 484), [-250, -249]],
  ['PicoScenes, QCA9300', picoFrame(0x9300, shape(3, 1, 56), 2), shape(3, 1, 56), [-28, -27]],
  ['PicoScenes, AX210', picoFrame(0x2100, shape(2, 1, 56)), shape(2, 1, 56), [-28, -27]],
  ['PicoScenes, Intel 5300', picoFrame(0x5300, shape(3, 1, 30), 3), shape(3, 1, 30), [-28, -26]],
  ['PicoScenes, USRP', picoFrame(0x1234, shape(2, 2, 52), 1), shape(2, 2, 52), [-26, -25]],
  ['PicoScenes, another software radio', picoFrame(0x1abc, shape(1, 1, 52)), shape(1, 1, 52), [-26, -25]],
];

describe('every variant', () => {
  it.each([...captures.map((one) => [one.name, repeated(one, 1), one.shape, []] as const), ...variants])(
    '%s yields the values that were written',
    async (_, capture, expected, tones) => {
      const { frames, counts } = await readAll(piecesOf(Buffer.from(capture)));
      expect(counts).toEqual({ bytes: capture.length, frames: 1, others: 0, damaged: {} });
      const [frame] = frames;
      expect(frame).toMatchObject({ receivers: expected.receivers, transmitters: expected.transmitters });
      expect(frame?.tones.length).toBe(expected.tones);
      expect([...frame!.tones.subarray(0, tones.length)]).toEqual(tones);
      expect([...frame!.csi]).toEqual(expectedCsi(expected));
    },
  );

  /** All values share one exponent, and the largest is scaled to ten bits. */
  it.each([
    ['4358', 0xdead, 9, 5],
    ['4366c0', 0x6a, 12, 6],
  ])('Nexmon on a %s: signed mantissas with a common exponent', async (chip, id, mantissaBits, exponentBits) => {
    const part = (value: number): number => (value < 0 ? 2 ** (mantissaBits - 1) - value : value);
    const word = (index: number): number =>
      part(index - 128) * 2 ** (mantissaBits + exponentBits) + part(128 - index) * 2 ** exponentBits + 3;
    const { frames } = await readAll(piecesOf(buildPcap([nexmon(id, 256, { word, isOld: true })])));
    expect(frames[0]?.details.chip).toBe(chip);
    expect(complex(frames[0]!, 0, 2)).toEqual(['-1024+1024j', '-1016+1016j']);
    expect(complex(frames[0]!, 255, 1)).toEqual(['1016-1016j']);
  });

  it.each([
    [0x6a, 12, 6, 64, 28],
    [0x6a, 12, 6, 256, 0],
    [0x03, 9, 5, 64, 28],
    [0x03, 9, 5, 128, 0],
  ])('receiver state words do not affect the scaling of chip %i (%i + %i bits, %i tones)', async (...given) => {
    const [chip, mantissaBits, exponentBits, tones, state] = given;
    const isState = (index: number): boolean => index >= state && index < state + 3;
    const value = 2 ** (mantissaBits - 2);
    /** A state word with the largest possible exponent. */
    const loud = 2 ** (exponentBits - 1) - 1 + 2 ** exponentBits;
    const word = (index: number): number => (isState(index) ? loud : value * 2 ** (mantissaBits + exponentBits));
    const { frames } = await readAll(piecesOf(buildPcap([nexmon(chip, tones, { word })])));
    expect(complex(frames[0]!, 0, tones)).toEqual(
      Array.from({ length: tones }, (_, index) => (isState(index) ? '0+0j' : '1024+0j')),
    );
  });

  /**
   * These chips print no secondary channel. Their tones are in ascending order unless the pattern of zeros shows
   * otherwise.
   */
  it.each([
    ['ESP32-C5', 57, [0], [-28, -27]],
    ['ESP32-C5, two fields', 114, [], [-28, -27]],
    ['ESP32-C6, firmware that begins with the carrier', 64, [0, 27, 28, 29, 30, 31, 32, 33, 34, 35, 36], [0, 1]],
    ['ESP32-C6, weak around the carrier', 64, [0, 1, 2, 3, 29, 30, 31, 32, 33, 34, 35, 61, 62, 63], [-32, -31]],
    ['ESP32-C6, 40 MHz', 128, [0, 1, 2, 3, 4, 5, 63, 64, 65, 123, 124, 125, 126, 127], [-64, -63]],
    ['ESP32-C6, two fields', 128, [0, 1, 2, 3, 32, 61, 62, 63, 64, 65, 66, 67, 96, 125, 126, 127], [-32, -31]],
  ])('%s', async (_, pairs, nulls, tones) => {
    const { frames } = await readAll(piecesOf(Buffer.from(espCsi6Line({ pairs, nulls }))));
    expect([...frames[0]!.tones.subarray(0, 2)]).toEqual(tones);
  });

  it('invalid tones in the middle of a 160 MHz frame are dropped', async () => {
    const { frames } = await readAll(piecesOf(feitRecord(shape(1, 1, 498), 0x1b00)));
    const all = expectedCsi(shape(1, 1, 498));
    expect([...frames[0]!.csi]).toEqual([...all.slice(0, 2 * 242), ...all.slice(2 * 256)]);
  });
});

describe('remarks about phase conventions', () => {
  it.each([
    ['FeitCSI', feitRecord(shape(2, 1, 242)), [/swap the real and imaginary parts/]],
    ['an older header of Nexmon', buildPcap([nexmon(0x65, 64, { isOld: true })]), [/may be inverted/]],
    ['the current Nexmon header', buildPcap([nexmon(0x65, 64)]), []],
  ])('%s', async (_, capture, remarks) => {
    const source = await openCapture(piecesOf(capture));
    for await (const _frame of source.frames(new AbortController().signal));
    expect(source.remarks).toEqual(remarks.map((remark) => expect.stringMatching(remark)));
  });
});

describe('an unmeasured noise floor', () => {
  it.each([
    [-90, -50, 40],
    [-128, -50, undefined],
    [-127, -50, undefined],
    [0, 0, undefined],
  ])('noise of %i dBm with an RSSI of %i gives an SNR only if the noise was measured', async (noise, rssi, snrDb) => {
    const { frames } = await readAll(piecesOf(picoFrame(0x2000, shape(2, 1, 56), 4, [noise, rssi])));
    expect(frames[0]?.noiseDbm).toBe(snrDb === undefined ? undefined : noise);
    expect(meanSnrDb(frames)).toBe(snrDb);
  });
});

describe('pcapng', () => {
  const words = (...all: readonly number[]) => Buffer.from(Uint32Array.from(all).buffer);
  const [section, ethernet] = [buildPcapng([]).subarray(0, 28), words(1, 0)];
  const one = nexmon(0x65, 64);

  it('reads all three packet block types and skips other blocks', async () => {
    const blocks = [
      pcapngBlock(1, ethernet),
      pcapngBlock(0x0bad, words(1, 2, 3)),
      pcapngBlock(6, Buffer.concat([words(0, 0, 5, one.length, one.length), one])),
      pcapngBlock(2, Buffer.concat([words(0xffff0000, 0, 6, one.length, one.length), one])),
      pcapngBlock(0x40000bad, words(7)),
      pcapngBlock(3, Buffer.concat([words(one.length), one])),
    ];
    const { frames, counts } = await readAll(piecesOf(Buffer.concat([section, ...blocks])));
    expect(counts).toMatchObject({ frames: 3, others: 0, damaged: {} });
    expect(frames.map(({ timeUs }) => timeUs)).toEqual([5, 6, undefined]);
  });

  it('applies the timestamp offset of the interface', async () => {
    const offset = Buffer.from('0e000800e803000000000000', 'hex');
    const blocks = [
      pcapngBlock(1, Buffer.concat([ethernet, offset, words(0)])),
      pcapngBlock(6, Buffer.concat([words(0, 0, 5, one.length, one.length), one])),
    ];
    const { frames } = await readAll(piecesOf(Buffer.concat([section, ...blocks])));
    expect(frames[0]?.timeUs).toBe(1_000_000_005);
  });
});

describe('a stream', () => {
  it('can be split into chunks anywhere', { tags: 'slow' }, async () => {
    await fc.assert(
      fc.asyncProperty(fc.constantFrom(...captures), fc.integer({ min: 1, max: 3000 }), async (capture, size) => {
        const { frames, counts } = await readAll(piecesOf(repeated(capture, 3), size));
        expect(counts).toMatchObject({ frames: 3, others: 0, damaged: {} });
        for (const { csi } of frames) expect([...csi]).toEqual(expectedCsi(capture.shape));
      }),
      { numRuns: 60 },
    );
  });

  it('yields frames as they arrive, and stops when the signal aborts', async () => {
    const [capture] = captures;
    const controller = new AbortController();
    const source = await openCapture(
      (async function* () {
        yield repeated(capture!, 2);
        await new Promise(() => undefined);
      })(),
    );
    let frames = 0;
    for await (const _ of source.frames(controller.signal)) {
      frames++;
      if (frames === 2) controller.abort();
    }
    await source.close();
    expect(frames).toBe(2);
  });

  it('can be aborted while it is silent', async () => {
    const silent = (async function* () {
      await new Promise(() => undefined);
      yield new Uint8Array();
    })();
    const controller = new AbortController();
    const opened = openCapture(silent, controller.signal);
    controller.abort();
    await expect(opened).rejects.toMatchObject({ name: 'SourceError', code: 'CAPTURE_STOPPED' });
  });

  it('reports a read failure as a SourceError', async () => {
    const broken = (async function* () {
      yield repeated(captures[1]!, 1);
      throw new Error('the cable is out');
    })();
    await expect(readAll(broken)).rejects.toThrow(
      new SourceError('CAPTURE_UNREADABLE', 'the stream: the cable is out'),
    );
  });
});

describe('damaged input', () => {
  it.each(captures)('$name: a truncated last record is counted', async (capture) => {
    const bytes = repeated(capture, 3);
    const { counts } = await readAll(piecesOf(bytes.subarray(0, bytes.length - capture.record.length / 2)));
    expect(counts.frames).toBe(2);
    expect(Object.values(counts.damaged)).toEqual([1]);
  });

  it.each(captures)('$name: noise between records loses no frames', async (capture) => {
    const noise = Buffer.from(Array.from({ length: 777 }, (_, i) => (i * i * 31 + 7) & 0xff));
    const bytes = Buffer.concat([capture.head, capture.record, capture.record, noise, capture.record, capture.record]);
    const { counts } = await readAll(piecesOf(bytes, 500));
    expect(counts.frames).toBe(4);
    expect(Object.values(counts.damaged).reduce((sum, count) => sum + count, 0) + counts.others).toBeGreaterThan(0);
  });

  it.each(captures.slice(1))(
    '$name: a capture without its beginning is detected from later records',
    async (capture) => {
      const { format, counts } = await readAll(piecesOf(repeated(capture, 4).subarray(33)));
      expect([format, counts.frames]).toEqual([capture.format, 3]);
    },
  );

  it.each(captures)('$name: captures joined with cat lose no frame', async (capture) => {
    const { counts } = await readAll(piecesOf(Buffer.concat([repeated(capture, 3), repeated(capture, 4)]), 500));
    expect(counts).toMatchObject({ frames: 7, damaged: {} });
  });

  it.each([0, 1, 30])('a pcap whose record %i claims 4 GB loses only that frame', async (broken) => {
    const packets = Array.from({ length: 60 }, () => nexmon(0x65, 256));
    const file = Buffer.from(buildPcap(packets));
    const recordBytes = (file.length - 24) / packets.length;
    file.writeUInt32LE(0xffff_ffff, 24 + broken * recordBytes + 8);
    file.writeUInt32LE(0xffff_ffff, 24 + broken * recordBytes + 12);
    expect((await readAll(piecesOf(file))).frames).toHaveLength(59);
  });

  it('a packet with a wrong timestamp does not affect other packets', async () => {
    const whole = buildPcap([nexmon(0x65, 64)]);
    const stray = Buffer.from(buildPcap([packet(Buffer.alloc(100))])).subarray(24);
    stray.writeUInt32LE(0x7fffffff);
    const [head, record] = [whole.subarray(0, 24), whole.subarray(24)];
    const { counts } = await readAll(
      piecesOf(Buffer.concat([head, record, stray, Buffer.alloc(99, 0xff), record, record])),
    );
    expect(counts).toMatchObject({ frames: 3, others: 1, damaged: { 'no packet': 1 } });
  });

  it('Intel 5300 packet records are not frames, and a damaged packet length loses no frame', async () => {
    const record = intelRecord(shape(1, 1, 30), [0]);
    const logged = (length: number) => Buffer.from([0, length, 0xc1, ...Array.from({ length: 40 }, () => 7)]);
    const bytes = Buffer.concat([logged(41), record, logged(41), record, logged(99), record, record]);
    const { counts } = await readAll(piecesOf(bytes));
    expect(counts).toMatchObject({ frames: 4, others: 2, damaged: { 'no record': 1 } });
  });

  it('packets without CSI are counted separately', async () => {
    const packets = [
      packet(Buffer.alloc(100)),
      nexmon(0x65, 64),
      packet(nexmonDatagram({ chip: 1, tones: 64 }), 1, 53),
    ];
    const { counts } = await readAll(piecesOf(buildPcap(packets)));
    expect(counts).toMatchObject({ frames: 1, others: 2, damaged: {} });
  });

  it('a datagram with an unknown header is counted under that reason', async () => {
    const unknown = nexmonDatagram({ chip: 0x77, tones: 64, isOld: true });
    const { counts } = await readAll(piecesOf(buildPcap([packet(unknown)])));
    expect(counts).toMatchObject({ frames: 0, damaged: { 'unknown header of Nexmon': 1 } });
  });

  it('a datagram from modified firmware is not mistaken for CSI', async () => {
    const changed = nexmonDatagram({ chip: 0x65, tones: 256 });
    changed.writeUInt16LE(0xcce1, 14);
    const { counts } = await readAll(piecesOf(buildPcap([packet(changed)])));
    expect(counts).toMatchObject({ frames: 0, damaged: { 'unknown channel width': 1 } });
  });

  it('a line that runs into the next one loses only itself', async () => {
    const line = toolLine({ pairs: 64 });
    const { counts } = await readAll(piecesOf(Buffer.from(`boot: noise\n${line}${line.slice(0, 200)}${line}${line}`)));
    expect(counts).toMatchObject({ frames: 3, others: 1, damaged: { 'numbers are damaged': 1 } });
  });

  it('the last line needs no line break', async () => {
    const { counts } = await readAll(
      piecesOf(Buffer.from(`${toolLine({ pairs: 64 })}${toolLine({ pairs: 64 }).trimEnd()}`)),
    );
    expect(counts).toMatchObject({ frames: 2, damaged: {} });
  });

  it.each([
    ['CAPTURE_EMPTY', Buffer.alloc(0)],
    ['CAPTURE_UNKNOWN_FORMAT', Buffer.from('a letter to a friend\n'.repeat(5000))],
  ])('unusable input fails with %s', async (code, bytes) => {
    await expect(readAll(piecesOf(bytes))).rejects.toMatchObject({ name: 'SourceError', code });
  });

  const tones = Array.from({ length: 52 }, (_, i) => i);
  it.each([
    ['samples', Buffer.alloc(5000, 7), /For raw samples, add the type and rate: '…\?type=ci16_le&rate=20e6'/],
    ['a gzip file', Buffer.from([0x1f, 0x8b, 8, 0, 0, 0, 0, 0]), /it is compressed: gunzip it first/],
    ['a pickle', Buffer.from('\x80\x04\x95\x50\0\0\0\0\0\0\0}\x94\x8c\x08csi_data\x94', 'latin1'), /as a pickle/],
    [
      'bytes that name csi_data',
      Buffer.from(`\0\0\0\x09csi_data\0\x01\x02${'\0\x05'.repeat(99)}`),
      /For raw samples, add/,
    ],
    ['amplitudes', Buffer.from(`${tones.join()}\n${tones.map((i) => i + 0.5).join()}\n`), /a text table of amplitudes/],
    ['JSON', Buffer.from('{"csi_data":[1,-2,3],"rssi":-40}\n'), /JSON text/],
    ['samples as text', Buffer.from('12 -7\n-3 9\n4 5\n0 -1\n'), /samples as text/],
    [
      'prose',
      Buffer.from('The file has CSI_DATA, of an ESP32, in each line.'),
      /it is a text file with no ESP32 lines/,
    ],
  ])('gives advice for %s', async (_, bytes, message) => {
    await expect(readAll(piecesOf(bytes))).rejects.toThrow(message);
  });

  it('a missing file causes a SourceError', async () => {
    await expect(openCapture('no/such/file')).rejects.toMatchObject({
      name: 'SourceError',
      code: 'CAPTURE_UNREADABLE',
    });
  });
});
