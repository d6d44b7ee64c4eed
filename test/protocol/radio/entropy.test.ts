/** Tests that the entropy estimate is low whenever an attacker could predict the bits (docs/hardware.md). */
import { describe, expect, it } from 'vitest';
import { createChannel, type SimulatedChannel } from '../../../hardware/channel.ts';
import {
  estimateEntropy,
  entropyBitsMin,
  mostCommonValueEntropy,
  summariseEntropy,
} from '../../../protocol/radio/entropy.ts';
import { LinkHistory, type MeasuredWindow } from '../../../protocol/radio/history.ts';
import { codeOf, config, measure } from '../../support/servers/link.ts';

const usable = new Uint8Array(104).fill(1);

/** Builds a validator's history with the given number of windows, one second apart. */
const historyOf = (channel: SimulatedChannel, windows: number, timeOf = (window: number) => window * 1_000) => {
  const history = new LinkHistory('validator');
  for (let window = 0; window < windows; window++) history.add(measure(channel.validator, timeOf(window), window), 6);
  return history;
};

describe('the most common value estimate', () => {
  it('matches SP 800-90B, including its 99% bound', () => {
    // This is the worked example in §6.3.1: 20 samples, of which the most common occurs eight times.
    expect(mostCommonValueEntropy(8, 20)).toBeCloseTo(0.5363, 4);
    expect(mostCommonValueEntropy(10, 10)).toBe(0);
    expect(mostCommonValueEntropy(1, 1)).toBe(0);
  });
});

describe('a channel', () => {
  it('with movement has a few bits per window, and more with a longer history', { tags: 'slow' }, () => {
    const channel = createChannel({ seed: 1 });
    const [few, many] = [historyOf(channel, 8), historyOf(channel, 128)].map((one) => one.estimate(config, usable));
    expect(few?.freshBits).toBeGreaterThan(entropyBitsMin);
    expect(many?.freshBits).toBeGreaterThan(3);
    expect(many?.freshBits).toBeLessThan(Math.log2(128 / 3.5));
    expect(many?.nearBits, 'for a nearby attacker').toBeLessThan(0.2);
  });

  it('without movement has no entropy, whatever noise is added', { tags: 'slow' }, () => {
    for (const snrDb of [5, 10, 20, 30]) {
      const history = historyOf(createChannel({ seed: 2, dopplerHz: 0, snrDb }), 100);
      expect(history.estimate(config, usable).freshBits, `${snrDb} dB`).toBeLessThan(0.2);
      expect(codeOf(() => history.requireMinEntropy(config, new Uint8Array(13).fill(255)))).toBe('STATIC_CHANNEL');
    }
  });

  it('is not declared static until enough windows have been measured', () => {
    const fresh = (windows: number) => () =>
      historyOf(createChannel({ seed: 1 }), windows).requireMinEntropy(config, new Uint8Array(13).fill(255));
    expect([0, 1, 6, 7].map((windows) => codeOf(fresh(windows)))).toEqual([
      'TOO_FEW_WINDOWS',
      'TOO_FEW_WINDOWS',
      'TOO_FEW_WINDOWS',
      undefined,
    ]);
  });

  it('that cycles through a few states has little entropy', () => {
    const channel = createChannel({ seed: 3 });
    const history = historyOf(channel, 100, (window) => (window % 3) * 10_000);
    expect(history.estimate(config, usable).freshBits).toBeLessThan(entropyBitsMin);
  });

  it('yields no secret bits on its own once the leak is subtracted', () => {
    const estimate = historyOf(createChannel({ seed: 1 }), 128).estimate(config, usable);
    const worth = summariseEntropy(estimate, 4, 100);
    expect(worth).toMatchObject({ windows: 128, usedWindows: 4, usedBits: 100, leakBits: 7, secretBits: 0 });
  });

  it('without measurements has an estimate of zero', () => {
    expect(estimateEntropy([], 0.8)).toEqual({ windows: 0, plainBits: 0, freshBits: 0, nearBits: 0 });
    expect(estimateEntropy([[1, 1, 1]], 0.8).freshBits).toBe(0);
  });
});

describe('a window', () => {
  const channel = createChannel({ seed: 8 });
  const at = (epoch: number, window: number): MeasuredWindow => ({
    ...measure(channel.validator, epoch * 5_000 + window * 1_000, window),
    epoch,
  });
  const ids = (history: LinkHistory, epoch: number) =>
    history.unusedWindows(epoch).map((window) => `${window.epoch}.${window.window}`);

  it('can be used once, in its own epoch or the next', () => {
    const history = new LinkHistory('validator');
    for (const window of [at(1, 0), at(1, 4), at(2, 0), at(2, 1), at(2, 1)]) history.add(window, 6);
    expect(ids(history, 2)).toEqual(['2.1', '2.0', '1.4', '1.0']);
    history.markUsed([{ epoch: 2, window: 0 }]);
    expect(ids(history, 2)).toEqual(['2.1', '1.4', '1.0']);
    expect(ids(history, 3)).toEqual(['2.1']);
    expect(codeOf(() => history.unusedWindows(4))).toBe('NO_WINDOW');
    history.add(at(2, 0), 6);
    expect(ids(history, 2), 'after adding it again').toEqual(['2.1', '1.4', '1.0']);
  });

  it('reveals its mask for only one set of places, and only together with two other windows', () => {
    const history = new LinkHistory('validator');
    const windows = [at(2, 0), at(2, 1), at(2, 2), at(2, 3)];
    for (const window of windows) history.add(window, 6);
    const [some, others] = [new Uint8Array(13).fill(255), new Uint8Array(13).fill(254)];
    expect(codeOf(() => history.recordMaskDisclosure(windows.slice(0, 2), some))).toBe('TOO_FEW_WINDOWS');
    history.recordMaskDisclosure(windows.slice(0, 3), some);
    history.recordMaskDisclosure(windows, some);
    expect(codeOf(() => history.recordMaskDisclosure(windows.slice(1), others))).toBe('WINDOW_UNKNOWN');
  });

  it('is discarded if it repeats another window or consists of duplicate frames', () => {
    const history = new LinkHistory('validator');
    const first = at(1, 0);
    history.add(first, 6);
    history.markUsed([first]);
    history.add({ ...first, window: 1 }, 6);
    expect(codeOf(() => history.unusedWindows(1))).toBe('WINDOW_REPEATED');
    const [frame = new Float64Array()] = first.frames;
    history.add({ ...at(1, 2), frames: first.frames.map(() => frame.slice()) }, 6);
    expect(codeOf(() => history.unusedWindows(1))).toBe('TOO_FEW_FRAMES');
  });
});
