/** Estimates the entropy of real channel captures, if third-party recordings are available (docs/hardware.md). */
import { expect, test } from 'vitest';
import { amplitudesOf, type CsiFrame } from '../../../hardware/index.ts';
import { LinkHistory } from '../../../protocol/radio/history.ts';
import { readAll } from '../../support/hardware/reading.ts';
import { capturePath } from '../../support/hardware/realCaptures.ts';
import { config } from '../../support/servers/link.ts';

const framesPerWindow = 6;
const captures = [
  'nexmon_bcm43455c0_80mhz.pcap',
  'iwl5300_log.all_csi.6.7.6.dat',
  'esp32_example_100hz_pitraffic.csv',
].map((name) => ({ name, path: capturePath(name) }));

/** Returns the frames with the most common shape, because only frames of one shape can be averaged. */
const mostCommonShape = (frames: readonly CsiFrame[]): readonly CsiFrame[] => {
  const shapes = new Map<string, CsiFrame[]>();
  for (const frame of frames) {
    const shape = `${frame.receivers} ${frame.transmitters} ${frame.tones.length}`;
    shapes.set(shape, [...(shapes.get(shape) ?? []), frame]);
  }
  return [...shapes.values()].sort((a, b) => b.length - a.length)[0] ?? [];
};

const estimateOf = (frames: readonly CsiFrame[]) => {
  const history = new LinkHistory('validator');
  const amplitudes = frames.map(amplitudesOf);
  const [{ receivers, transmitters } = { receivers: 1, transmitters: 1 }] = frames;
  const usable = new Uint8Array(amplitudes[0]?.usable.length ?? 0).fill(1);
  for (const one of amplitudes) for (const at of usable.keys()) usable[at] = (usable[at] ?? 0) & (one.usable[at] ?? 0);
  for (let window = 0; (window + 1) * framesPerWindow <= frames.length; window++) {
    const own = amplitudes.slice(window * framesPerWindow, (window + 1) * framesPerWindow).map(({ values }) => values);
    history.add({ epoch: 0, window, receivers, transmitters, usable, frames: own, snrDb: undefined }, framesPerWindow);
  }
  const places = usable.reduce((sum, bit) => sum + bit, 0);
  const drawn = { ...config, subcarrierCount: Math.min(config.subcarrierCount, places) };
  return { places: drawn.subcarrierCount, ...history.estimate(drawn, usable) };
};

test('real captures have at most a few bits of entropy per window', { tags: ['slow', 'captures'] }, async () => {
  for (const { name, path } of captures) {
    const { frames } = await readAll(path);
    const { places, windows, plainBits, freshBits, nearBits } = estimateOf(mostCommonShape(frames));
    process.stdout.write(
      `${name}: ${windows} windows of ${framesPerWindow} frames, ${places} places: ${plainBits.toFixed(2)} bits per window by most common value, ${freshBits.toFixed(2)} given earlier windows, ${nearBits.toFixed(2)} for a nearby attacker\n`,
    );
    expect(freshBits).toBeLessThan(6);
    expect(nearBits).toBeLessThanOrEqual(freshBits);
  }
});
