/** Tests the selection of usable tones and the normalisation of their amplitudes. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { amplitudesOf, type CsiFrame } from '../../../hardware/index.ts';
import { type CsiFormat, frameDefaults } from '../../../hardware/ports.ts';
import {
  buildPcap,
  captures,
  expectedCsi,
  nexmonDatagram,
  packet,
  repeated,
  toolLine,
} from '../../support/hardware/captures.ts';
import { piecesOf, readAll } from '../../support/hardware/reading.ts';
import { capturePath } from '../../support/hardware/realCaptures.ts';

const ones = (usable: Uint8Array): number => usable.reduce((sum, one) => sum + one, 0);

/** Builds a single-antenna frame with the given amplitude at each tone. */
const frameOf = (format: CsiFormat, tones: readonly number[], amplitude: (tone: number) => number): CsiFrame => ({
  ...frameDefaults,
  format,
  bandwidthMhz: (tones.length / 64) * 20,
  tones: Int16Array.from(tones),
  csi: Float64Array.from(tones.flatMap((tone) => [0, amplitude(tone)])),
});

/** Returns all tone indices in FFT order. */
const fft = (count: number): number[] => Array.from({ length: count }, (_, i) => (i < count / 2 ? i : i - count));

const usableTones = (frame: CsiFrame): number[] => {
  const { usable } = amplitudesOf(frame);
  return [...frame.tones].filter((_, i) => usable[i] === 1).sort((a, b) => a - b);
};

describe('usable tones', () => {
  it('at 20 MHz are the 52 tones that every packet type uses', () => {
    const tones = usableTones(frameOf('nexmon', fft(64), () => 100));
    expect(tones).toEqual([...fft(64)].filter((k) => k !== 0 && Math.abs(k) <= 26).sort((a, b) => a - b));
  });

  it.each([64, 128, 256])('exclude the receiver state words in a frame of %i words', (count) => {
    const overwritten = count === 64 ? [28, 29, 30] : [0, 1, 2];
    const tones = usableTones(frameOf('nexmon', fft(count), () => 100));
    expect(tones.length).toBe((52 * count) / 64);
    expect(tones.filter((tone) => overwritten.includes(tone))).toEqual([]);
  });

  it('are limited to the sub-bands that carry a signal', () => {
    const tones = usableTones(frameOf('nexmon', fft(256), (tone) => (tone >= -64 && tone < 0 ? 800 : 40)));
    expect(tones.length).toBe(52);
    expect(tones.every((tone) => tone > -64 && tone < 0)).toBe(true);
  });

  it('cover all four sub-bands when the channel is merely fading', () => {
    expect(usableTones(frameOf('nexmon', fft(256), (tone) => 300 + tone)).length).toBe(208);
  });

  it('of an ESP32 come from the first training field, without the first two values', async () => {
    const { frames } = await readAll(piecesOf(Buffer.from(toolLine({ pairs: 192 }))));
    const { usable } = amplitudesOf(frames[0]!);
    expect(ones(usable)).toBe(51);
    expect(ones(usable.subarray(64))).toBe(0);
  });

  it.each([{ secondary: 1 }, { secondary: 2 }])(
    'of an ESP32 at 40 MHz are 52 tones in one half of the band ($secondary)',
    async (half) => {
      const { frames } = await readAll(piecesOf(Buffer.from(toolLine({ pairs: 192, isWide: true, ...half }))));
      const { usable } = amplitudesOf(frames[0]!);
      expect([ones(usable.subarray(0, 64)), ones(usable.subarray(64))]).toEqual([52, 0]);
    },
  );

  it('of an AX200 exclude the pilot tones', async () => {
    const [capture] = captures.filter(({ name }) => name === 'PicoScenes');
    const { frames } = await readAll(piecesOf(repeated(capture!, 1)));
    const tones = usableTones(frames[0]!);
    expect(tones.length).toBe(52);
    expect(tones.filter((tone) => [-21, -7, 7, 21].includes(tone))).toEqual([]);
  });

  it('are empty when an antenna received nothing', () => {
    const { usable, values } = amplitudesOf(frameOf('intel5300', [-1, 1, 3], () => 0));
    expect([ones(usable), ...values]).toEqual([0, 0, 0, 0]);
  });

  it('of a real 80 MHz capture are the two lower sub-bands in every frame', {
    tags: ['slow', 'captures'],
  }, async () => {
    const { frames } = await readAll(capturePath('nexmon_bcm43455c0_80mhz.pcap'));
    for (const frame of frames) {
      const tones = usableTones(frame);
      expect([tones.length, tones[0], tones.at(-1)]).toEqual([104, -122, -6]);
    }
  });
});

describe('amplitudes', () => {
  it('are independent of the receiver gain and have a mean square of 1', { tags: 'slow' }, () => {
    const amplitude = fc.integer({ min: 1, max: 5000 });
    fc.assert(
      fc.property(
        fc.array(amplitude, { minLength: 30, maxLength: 30 }),
        fc.integer({ min: 2, max: 50 }),
        (all, gain) => {
          const tones = all.map((_, i) => i + 1);
          const of = (factor: number) =>
            amplitudesOf(frameOf('intel5300', tones, (tone) => factor * (all[tone - 1] ?? 0)));
          const [quiet, loud] = [of(1), of(gain)];
          for (const [i, value] of quiet.values.entries()) expect(loud.values[i]).toBeCloseTo(value, 9);
          expect(quiet.values.reduce((sum, value) => sum + value ** 2, 0)).toBeCloseTo(30, 6);
        },
      ),
    );
  });

  it('are normalised for each pair of antennas', async () => {
    const [, intel] = captures;
    const { frames } = await readAll(piecesOf(repeated(intel!, 1)));
    expect([...frames[0]!.csi]).toEqual(expectedCsi(intel!.shape));
    const { values } = amplitudesOf(frames[0]!);
    for (let pair = 0; pair < 6; pair++) {
      const power = values.subarray(30 * pair, 30 * pair + 30).reduce((sum, value) => sum + value ** 2, 0);
      expect(power).toBeCloseTo(30, 6);
    }
  });

  it('do not depend on how the capture is chunked', async () => {
    const pcap = buildPcap([packet(nexmonDatagram({ chip: 0x65, tones: 64 }))]);
    const [once, twice] = [await readAll(piecesOf(pcap)), await readAll(piecesOf(pcap, 100))];
    expect(amplitudesOf(once.frames[0]!)).toEqual(amplitudesOf(twice.frames[0]!));
  });
});
