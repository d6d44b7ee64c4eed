/** Tests the channel estimate and the diagnosis with the faults of cheap radios. */
// @module-tag slow
import { describe, expect, test } from 'vitest';
import { pilotSamples } from '../../../hardware/index.ts';
import { amplitudeErrorDb, analyse, pilotSpacing, type Reception, receive } from '../../support/hardware/reception.ts';

const expectTrueChannel = async (reception: Reception) => {
  const { frames, source } = await analyse(receive(reception), reception.rateHz);
  expect(frames).toHaveLength(8);
  expect(Math.max(...frames.map(amplitudeErrorDb))).toBeLessThan(-30);
  expect(source.remarks).toEqual([]);
  return frames;
};

describe('a carrier offset', () => {
  test.each([250e3, 1e6, 2e6, 2.4e6, 5e6, 20e6])('of up to 60 ppm is corrected at %i samples/s', async (rateHz) => {
    // At 2 Msps, the steps include the offsets at which the short field's measurement wraps around.
    for (let offsetHz = -150_000; offsetHz <= 150_000; offsetHz += 12_500)
      for (const { cfoHz } of await expectTrueChannel({ rateHz, offsetHz })) {
        // Samples cannot distinguish offsets that differ by the sample rate.
        const error = (cfoHz! - offsetHz) / rateHz;
        expect(Math.abs(error - Math.round(error))).toBeLessThan(1e-3);
      }
  });

  test('costs no sensitivity', async () => {
    const found = async (offsetHz: number) => (await analyse(receive({ offsetHz, snrDb: 4, pilots: 100 }))).frames;
    expect((await found(140e3)).length).toBeGreaterThanOrEqual((await found(0)).length - 3);
  });
});

describe('a DC offset', () => {
  test.each([
    ['a Wi-Fi preamble', pilotSamples()],
    ['a pilot', pilotSamples(Uint8Array.of(1, 2, 3, 200, 77))],
  ])('is removed from %s, even if it is stronger than the signal', async (_, pilot) => {
    for (const size of [0.4, 4])
      for (const offsetHz of [0, 24e3, 31_250, 125e3]) await expectTrueChannel({ pilot, offsetHz, dc: () => size });
  });

  test('is removed when it changes with the gain', () =>
    expectTrueChannel({ offsetHz: 24e3, dc: (sample) => (Math.floor(sample / pilotSpacing) % 3) - 1 }));

  test('is removed from a recording that starts with a preamble', async () => {
    const { frames } = await analyse(receive({ rateHz: 20e6, offsetHz: 90e3, dc: () => 2 }).subarray(2 * 700), 20e6);
    expect(frames).toHaveLength(8);
    expect(amplitudeErrorDb(frames[0]!)).toBeLessThan(-30);
  });
});

describe('clipping', () => {
  test.each([
    ['full scale', { level: 1 }],
    ['the limit of 12 bits in 16-bit samples', { level: 0.08, limit: 2_047 / 32_768 }],
  ])('at %s is reported', async (_, reception) => {
    const { frames, source } = await analyse(receive(reception));
    expect(frames.map(({ details }) => Number(details.clipped) > 0.1)).toEqual(Array(8).fill(true));
    expect(source.remarks).toEqual([expect.stringMatching(/^8 of 8 frames are clipped.*reduce the gain/)]);
  });

  test('is not reported for strong floats, or for 8-bit samples at any level', async () => {
    await expectTrueChannel({ level: 500, limit: Number.POSITIVE_INFINITY });
    for (const level of [0.01, 0.02, 0.04, 0.08, 0.3])
      for (const size of [0, 1]) {
        const iq = receive({ level, dc: () => size, pilots: 30 }).map((value) => Math.round(128 * value) / 128);
        expect((await analyse(iq)).source.remarks, `${level} ${size}`).toEqual([]);
      }
  });
});

test('a flat channel is blamed on the bandwidth only if the band is narrow', async () => {
  const echoes = [
    { delay: 0, re: 1, im: 0 },
    { delay: 1, re: 0.05, im: 0.05 },
  ];
  for (const snrDb of [8, 30]) {
    const iq = receive({ echoes, snrDb });
    expect((await analyse(iq, 2e6)).source.remarks).toEqual([expect.stringContaining('bandwidth is too small')]);
    expect((await analyse(iq, 20e6)).source.remarks).toEqual([]);
  }
});

test.each<readonly [string, Float32Array, RegExp]>([
  ['swapped I and Q', receive({ offsetHz: 90e3 }).map((_, i, iq) => iq[i ^ 1]!), /I and Q are swapped/],
  ['no Q', receive({}).map((value, i) => (i % 2 === 0 ? value : 0)), /no Q component/],
  ['constant samples', new Float32Array(8_000).fill(0.3), /all samples are equal/],
  ['noise at full scale', receive({ pilots: 0, level: 2, snrDb: 0 }), /clipped even between frames/],
  ['only noise', receive({ pilots: 0 }), /no preamble; check the frequency/],
])('samples with %s yield no frames, and the cause is named', async (_, iq, cause) => {
  const { frames, source } = await analyse(iq);
  expect(frames.length).toBe(0);
  expect(source.explainNoFrames?.()).toMatch(cause);
});
