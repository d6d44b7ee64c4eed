import { readFileSync } from 'node:fs';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type CsiFrame, isOwnPilot } from '../../../hardware/index.ts';
import { Noise } from '../../../hardware/noise.ts';
import { openCsi } from '../../../hardware/open.ts';
import { createClock } from '../../../index.ts';
import { capturePath } from '../../support/hardware/realCaptures.ts';
import { everySamples, framesIn, pilots, rateHz } from '../../support/hardware/samples.ts';

/** Offset from a pilot's first sample to its long training symbol. */
const longSymbolAt = 192;
const ltfOf = ({ details }: CsiFrame): number => Number(details.sample);
const amplitudes = ({ csi }: CsiFrame): number[] =>
  Array.from({ length: csi.length / 2 }, (_, i) => Math.hypot(csi[2 * i]!, csi[2 * i + 1]!));
const seeds = fc.integer({ min: 0, max: 2 ** 31 });

const noise = (seed: number, samples: number, size = 0.01): Float32Array => {
  const source = new Noise(seed);
  const iq = new Float32Array(2 * samples);
  for (let i = 0; i < iq.length; i++) iq[i] = size * source.gaussian();
  return iq;
};

describe('a legacy preamble', () => {
  it('yields the channel, carrier offset and SNR', { tags: 'slow' }, async () => {
    const runs = fc.asyncProperty(
      seeds,
      fc.integer({ min: 10, max: 45 }),
      fc.integer({ min: -400_000, max: 400_000 }),
      async (seed, snrDb, cfoHz) => {
        const { channel, iq } = await pilots({ seed, snrDb, cfoHz, frames: 3 });
        const { frames } = await framesIn([iq]);
        for (const frame of frames) {
          const pilot = Math.round((ltfOf(frame) - longSymbolAt) / everySamples);
          const late = ltfOf(frame) - longSymbolAt - pilot * everySamples;
          const response = channel.responseAt((1_000 * (pilot * everySamples - 32)) / rateHz);
          const truth = compare(frame, response, late);
          // Two symbols are averaged, and the noise spans 64 tones while the signal spans 52.
          const snr = 2 * (64 / 52) * 10 ** (snrDb / 10) * truth.power;
          expect(Math.abs(late)).toBeLessThanOrEqual(7);
          expect(1 - truth.likeness).toBeLessThan(3 / snr + 1e-6);
          expect(Math.abs(frame.snrDb! - 10 * Math.log10(snr))).toBeLessThan(4);
          // Allow six standard deviations of the phase between two noisy symbols, plus a margin for Doppler.
          const cfoError = (6 / Math.sqrt(32 * snr) / (2 * Math.PI * 64)) * rateHz;
          expect(Math.abs(frame.cfoHz! - cfoHz)).toBeLessThan(cfoError + 30);
        }
        // At a low SNR, a deep fade may hide a pilot.
        expect(frames.length).toBeGreaterThanOrEqual(snrDb > 25 ? 3 : 0);
      },
    );
    await fc.assert(runs, { numRuns: 60 });
  });

  it('is found regardless of block boundaries', { tags: 'slow' }, async () => {
    const { iq } = await pilots({ seed: 4, snrDb: 12, frames: 12 });
    const whole = await framesIn([iq]);
    expect(whole.frames).toHaveLength(12);
    const cuts = fc.array(fc.integer({ min: 0, max: iq.length / 2 }), { maxLength: 12 });
    const runs = fc.asyncProperty(cuts, async (at) => {
      const edges = [0, ...at.sort((a, b) => a - b), iq.length / 2];
      const parts = edges.slice(1).map((to, i) => iq.subarray(2 * edges[i]!, 2 * to));
      expect(await framesIn(parts)).toEqual(whole);
    });
    await fc.assert(runs, { numRuns: 40 });
  });

  it('is never assembled across a gap, and later preambles are still found', async () => {
    const { iq } = await pilots({ seed: 9, snrDb: 30, frames: 4 });
    const runs = fc.asyncProperty(
      fc.integer({ min: 1, max: longSymbolAt + 127 }),
      fc.integer({ min: 1, max: 5_000 }),
      async (into, lost) => {
        const at = 2 * (2 * everySamples + into);
        const before = iq.subarray(0, at);
        const after = iq.subarray(at + 2 * Math.min(lost, 300));
        const { frames, counts } = await framesIn([before, { iq: after, droppedBefore: lost }]);
        const whole = frames.filter((frame) => ltfOf(frame) < at / 2 && ltfOf(frame) + 128 > at / 2);
        expect(whole).toEqual([]);
        expect(frames.length).toBeGreaterThanOrEqual(3);
        expect(frames.length).toBeLessThanOrEqual(4);
        expect(counts.damaged.gap).toBe(1);
      },
    );
    await fc.assert(runs, { numRuns: 60 });
  });

  it('is not detected in noise, a carrier or a signal without Q', { tags: 'slow' }, async () => {
    const slice = 1_000_000;
    for (let seed = 0; seed < 10; seed++) expect((await framesIn([noise(seed, slice)])).frames).toEqual([]);
    const carrier = noise(1, slice / 10).map((value, i) => value + 0.1 * Math.cos(0.01 * (i >> 1) - (i % 2) * 1.5708));
    expect((await framesIn([carrier])).frames).toEqual([]);
    const { iq } = await pilots({ seed: 2, snrDb: 30, frames: 3 });
    const real = await framesIn([iq.map((value, i) => (i % 2 === 0 ? value : 0))]);
    expect(real.frames).toEqual([]);
    expect(real.counts.damaged['without Q']).toBeGreaterThanOrEqual(3);
  });

  it('is found after NaN samples and after samples ten million times as strong', async () => {
    const { iq } = await pilots({ seed: 2, snrDb: 30, frames: 4 });
    const damaged = iq.slice();
    damaged.fill(Number.NaN, 100, 120);
    damaged.fill(1e6, 1_000, 1_200);
    expect((await framesIn([damaged])).frames).toHaveLength(4);
  });

  it('counts as an own pilot only if it has the matching training pattern', { tags: 'slow' }, async () => {
    const bytes = fc.uint8Array({ minLength: 32, maxLength: 64 });
    const runs = fc.asyncProperty(seeds, bytes, bytes, async (seed, ours, other) => {
      fc.pre(ours.some((byte, i) => byte !== other[i]) && new Set(ours).size > 16 && new Set(other).size > 16);
      const { iq } = await pilots({ seed, snrDb: 35, frames: 2, trainingPattern: ours });
      const [mine, theirs] = [await framesIn([iq], ours), await framesIn([iq], other)];
      expect(mine.frames.map(isOwnPilot)).toEqual([true, true]);
      expect(theirs.frames.map(isOwnPilot)).toEqual([false, false]);
    });
    await fc.assert(runs, { numRuns: 30 });
  });
});

/**
 * Returns the similarity (0…1) of an estimate to the true channel, ignoring phase and window offset, and the true mean
 * power.
 */
const compare = ({ csi, tones }: CsiFrame, response: Float64Array, late: number) => {
  let [re, im, estimated, power] = [0, 0, 0, 0];
  tones.forEach((tone, i) => {
    const place = 2 * ((tone + 64) % 64);
    const angle = (2 * Math.PI * tone * late) / 64;
    const [a, b] = [response[place]!, response[place + 1]!];
    const [c, d] = [a * Math.cos(angle) - b * Math.sin(angle), a * Math.sin(angle) + b * Math.cos(angle)];
    re += c * csi[2 * i]! + d * csi[2 * i + 1]!;
    im += c * csi[2 * i + 1]! - d * csi[2 * i]!;
    estimated += csi[2 * i]! ** 2 + csi[2 * i + 1]! ** 2;
    power += c * c + d * d;
  });
  return { likeness: (re * re + im * im) / (estimated * power), power: power / tones.length };
};

// ── An over-the-air recording

const recording = capturePath('iq_openofdm_dot11n_6.5mbps_20msps_ci16le.dat');

describe('an over-the-air recording', { tags: ['slow', 'captures'] }, () => {
  it('matches the published frame count, offset, SNR and amplitudes', async () => {
    const bytes = readFileSync(recording);
    const numbers = new Int16Array(bytes.buffer, bytes.byteOffset, bytes.length / 2);
    const { frames, counts } = await framesIn([Float32Array.from(numbers, (value) => value / 2 ** 15)]);
    expect(counts).toMatchObject({ frames: 60, damaged: {} });
    // The reference counts only frames with a flat channel. The rest come from a second station that is 10 dB weaker.
    const flat = frames.filter(({ details }) => Number(details.correlation) > 0.7);
    expect(flat).toHaveLength(47);
    const opened = await openCsi(recording, { clock: createClock() }, new AbortController().signal);
    for await (const _frame of opened.frames(new AbortController().signal));
    expect(opened.counts).toMatchObject({ frames: 47, damaged: { distorted: 13 } });
    const [first] = flat;
    expect(Math.abs(ltfOf(first!) - 231)).toBeLessThanOrEqual(1);
    expect(Math.abs(first!.cfoHz! + 35_100)).toBeLessThan(1_000);
    expect(Math.abs(first!.snrDb! - 38)).toBeLessThan(1.5);
    const expected = { '-26': 4608, '-21': 8361, '-1': 15_067, '1': 14_040, '26': 2610 };
    for (const [tone, amplitude] of Object.entries(expected)) {
      const found = 2 ** 15 * amplitudes(first!)[first!.tones.indexOf(Number(tone))]!;
      expect(Math.abs(found / amplitude - 1)).toBeLessThan(0.03);
    }
    for (const frame of flat) expect(correlated(amplitudes(first!), amplitudes(frame))).toBeGreaterThan(0.995);
  });
});

/** Pearson's correlation. */
const correlated = (a: readonly number[], b: readonly number[]): number => {
  const centred = (values: readonly number[]): number[] => {
    const mean = values.reduce((sum, value) => sum + value, 0) / values.length;
    return values.map((value) => value - mean);
  };
  const [x, y] = [centred(a), centred(b)];
  const dot = (u: readonly number[], v: readonly number[]): number =>
    u.reduce((sum, value, i) => sum + value * v[i]!, 0);
  return dot(x, y) / Math.sqrt(dot(x, x) * dot(y, y));
};
