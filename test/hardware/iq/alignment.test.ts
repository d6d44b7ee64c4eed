/** Tests that a byte stream recovers from the loss of part of a sample, and is otherwise left alone. */
// @module-tag slow
import { expect, test } from 'vitest';
import { iqCsi, isOwnPilot } from '../../../hardware/index.ts';
import { toHex } from '../../../protocol/bytes.ts';
import {
  encode,
  pipeOf,
  type SampleType,
  signature,
  signedPilot,
  swapIq,
  trainingPattern,
} from '../../support/hardware/byteStream.ts';
import { amplitudeErrorDb, receive } from '../../support/hardware/reception.ts';
import { collect, never } from '../../support/hardware/samples.ts';

/** A low rate makes seconds cheap. Each second has ten pilots. */
const rateHz = 22_011;
const second = receive({ pilot: signedPilot, pilots: 10, level: 0.2 });
const repeat = (bytes: Buffer, seconds: number): Buffer[] => Array(seconds).fill(bytes);

const read = async (parts: readonly Buffer[], type: SampleType) => {
  const source = iqCsi(pipeOf(Buffer.concat(parts), type, rateHz), { trainingPattern });
  return { frames: await collect(source.frames(never)), gaps: source.counts.damaged.gap ?? 0 };
};

test.each<readonly [SampleType, readonly number[], number]>([
  ['ci8', [1], 3],
  ['cu8', [1], 3],
  ['ci16_le', [1, 2, 3], 4],
  ['ci16_be', [1, 2, 3], 4],
  ['cf32_le', [1, 4, 7], 6],
  ['cf64_le', [8], 7],
])('%s samples recover from %j stray bytes within %i seconds', async (type, strayByteCounts, seconds) => {
  const bytes = encode(second, type);
  for (const strayBytes of strayByteCounts) {
    const { frames, gaps } = await read([bytes, Buffer.alloc(strayBytes), ...repeat(bytes, seconds + 1)], type);
    const lastFrames = frames.filter(({ timeUs }) => timeUs! > (seconds + 1) * 1e6);
    expect(lastFrames.map(({ details }) => details.signature)).toEqual(Array(10).fill(toHex(signature)));
    expect(Math.max(...lastFrames.map(amplitudeErrorDb))).toBeLessThan(-25);
    expect(gaps).toBe(1);
  }
});

test('a weak signal recovers too', async () => {
  const bytes = encode(receive({ pilot: signedPilot, pilots: 10, snrDb: 5 }), 'ci8');
  const { frames } = await read([Buffer.alloc(1), ...repeat(bytes, 4)], 'ci8');
  expect(frames.filter((frame) => frame.timeUs! > 3e6 && isOwnPilot(frame))).toHaveLength(10);
});

test('no pilot is lost when a silent peer begins to transmit', async () => {
  const silence = encode(receive({ pilots: 10, pilot: new Float64Array() }), 'ci16_le');
  for (const seconds of [2, 3, 4]) {
    const { frames, gaps } = await read([...repeat(silence, seconds), encode(second, 'ci16_le')], 'ci16_le');
    expect([frames.length, gaps]).toEqual([10, 0]);
  }
});

test('swapped I and Q are not mistaken for a lost byte, although skipping one would yield damaged pilots', async () => {
  // This channel favours the tones near the carrier, which suffer least if I and Q are one sample apart.
  const echoes = [0, 1].map((delay) => ({ delay, re: 0.7, im: 0 }));
  const bytes = encode(swapIq(receive({ pilot: signedPilot, pilots: 10, echoes })), 'ci8');
  expect((await read([bytes.subarray(1)], 'ci8')).frames.some(isOwnPilot)).toBe(true);
  const { frames, gaps } = await read(repeat(bytes, 6), 'ci8');
  expect([frames.some(isOwnPilot), gaps]).toEqual([false, 0]);
});
