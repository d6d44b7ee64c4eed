/** Tests the simulated channel as measured by both ends and by an eavesdropper. */
import { describe, expect, it } from 'vitest';
import { type ChannelEnd, createChannel } from '../../hardware/channel.ts';
import { fftSize } from '../../hardware/iq/preamble.ts';

const powerOf = (response: Float64Array): number => response.reduce((sum, x) => sum + x * x, 0) / fftSize;

/** Returns the correlation between the complex gains of two ends over many instants. */
const correlationOf = (a: ChannelEnd, b: ChannelEnd): number => {
  let [product, left, right] = [0, 0, 0];
  for (let second = 0; second < 2_000; second++) {
    const [x, y] = [a.responseAt(second * 1_000), b.responseAt(second * 1_000)];
    for (let i = 0; i < x.length; i++) product += (x[i] ?? 0) * (y[i] ?? 0);
    left += powerOf(x) * fftSize;
    right += powerOf(y) * fftSize;
  }
  return product / Math.sqrt(left * right);
};

describe('a simulated channel', () => {
  it('is reciprocal for every antenna pair', () => {
    const { device, validator } = createChannel({ seed: 1, deviceAntennas: 2, validatorAntennas: 3 });
    expect([device.receivers, device.transmitters, validator.receivers, validator.transmitters]).toEqual([2, 3, 3, 2]);
    expect(device.responseAt(123, 1, 2)).toEqual(validator.responseAt(123, 2, 1));
    expect(device.responseAt(123, 1, 2)).not.toEqual(validator.responseAt(123, 1, 1));
  });

  it('is reproducible from its seed, including the noise', () => {
    const [a, b, c] = [4, 4, 5].map((seed) => createChannel({ seed }).validator.frameAt(70).csi);
    expect(a).toEqual(b);
    expect(a).not.toEqual(c);
  });

  it('has mean power 1, and is static without a Doppler shift', { tags: 'slow' }, () => {
    const { device } = createChannel({ seed: 2, dopplerHz: 8 });
    let power = 0;
    for (let second = 0; second < 4_000; second++) power += powerOf(device.responseAt(second * 1_000)) / 4_000;
    expect(power).toBeGreaterThan(0.8);
    expect(power).toBeLessThan(1.25);
    const still = createChannel({ seed: 2, dopplerHz: 0 }).device;
    expect(still.responseAt(0)).toEqual(still.responseAt(90_000));
  });

  it('produces frames with the requested SNR', () => {
    const { validator } = createChannel({ seed: 3, snrDb: 20, dopplerHz: 0 });
    const clean = validator.responseAt(0);
    let noise = 0;
    for (let i = 0; i < 500; i++) {
      const { csi, tones } = validator.frameAt(0);
      for (const [at, tone] of tones.entries()) {
        const place = 2 * ((tone + fftSize) % fftSize);
        noise +=
          ((csi[2 * at] ?? 0) - (clean[place] ?? 0)) ** 2 + ((csi[2 * at + 1] ?? 0) - (clean[place + 1] ?? 0)) ** 2;
      }
    }
    expect(-10 * Math.log10(noise / 500 / 52)).toBeCloseTo(20, 0);
  });

  it('gives an eavesdropper the requested correlation, and non-reciprocal ends none', { tags: 'slow' }, () => {
    const channel = createChannel({ seed: 6 });
    for (const correlation of [0, 0.5, 0.95])
      expect(correlationOf(channel.validator, channel.eavesdropper(correlation))).toBeCloseTo(correlation, 1);
    const apart = createChannel({ seed: 6, isReciprocal: false });
    expect(Math.abs(correlationOf(apart.validator, apart.device))).toBeLessThan(0.1);
  });
});
