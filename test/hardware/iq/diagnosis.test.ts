/** Tests that the real cause is named when a stream of samples is unusable. */
import { expect, test } from 'vitest';
import { explainNoFrames } from '../../../cli/capture/noFrames.ts';
import { iqCsi } from '../../../hardware/index.ts';
import { encode, pipeOf, signedPilot, swapIq, trainingPattern } from '../../support/hardware/byteStream.ts';
import { receive } from '../../support/hardware/reception.ts';
import { collect, joined, never } from '../../support/hardware/samples.ts';

/** At this rate, each result of `receive` lasts one second. */
const rateHz = 18_009;
const healthy = receive({ pilot: signedPilot });

const read = async (...parts: readonly Float32Array[]) => {
  const source = iqCsi(pipeOf(encode(joined(parts), 'cf32_le'), 'cf32_le', rateHz), { trainingPattern });
  await collect(source.frames(never));
  return source;
};

test('swapped I and Q are reported although some pilots pass for other frames, until the fault is repaired', async () => {
  const echoes = [0, 1].map((delay) => ({ delay, re: 0.7, im: 0 }));
  const swapped = [healthy, receive({ pilot: signedPilot, echoes })].map(swapIq);
  const source = await read(healthy, ...swapped);
  expect(source.counts.frames).toBeGreaterThan(8);
  expect(source.problem).toMatch(/I and Q are swapped/);
  expect((await read(...swapped, healthy)).problem).toBeUndefined();
});

test('a few weak frames are not blamed when a strong signal stalls', async () => {
  const source = await read(receive({ pilot: signedPilot, snrDb: -1, pilots: 20 }), healthy);
  expect(source.counts.damaged.weak).toBeGreaterThan(0);
  expect(source.explainNoFrames?.()).toMatch(/samples are late or were dropped/);
});

test.each([
  ['cu8', 'ci8'],
  ['ci8', 'cu8'],
] as const)('capture names the sample type when %s is read as %s', async (written, type) => {
  const bytes = encode(receive({ pilots: 3, level: 0.2 }), written);
  const source = iqCsi(pipeOf(bytes, type, 1e6), { correlationMin: 0.95 });
  await collect(source.frames(never));
  const request = { name: 'rx', source, filter: undefined, sender: undefined, otherSenders: new Set<string>() };
  expect(explainNoFrames(request)).toMatch(/unsigned samples are being read as signed/);
});

test('a wrong sample type is also named if it yields some frames', async () => {
  const source = iqCsi(pipeOf(encode(receive({ pilots: 3, level: 0.2 }), 'cu8'), 'ci8', 1e6));
  expect(await collect(source.frames(never))).not.toEqual([]);
  expect(source.remarks?.[0]).toMatch(/unsigned samples are being read as signed/);
});
