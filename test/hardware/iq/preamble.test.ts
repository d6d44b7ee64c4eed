/** Tests that generated pilots are recognised by the receiver, in the slots of the pilot plan. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type CsiFrame, iqCsi, isOwnPilot, openSamples, pilotFile } from '../../../hardware/index.ts';
import { pilotDatatypes } from '../../../hardware/iq/pilotFile.ts';
import { longGuardSamples, shortFieldSamples } from '../../../hardware/iq/preamble.ts';
import { createClock } from '../../../index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const trainingPattern = Uint8Array.from({ length: 32 }, (_, i) => 37 * i);
const plan = { frameDurationMs: 10, slotsPerFrame: 10, pilotSlots: [0, 5], trainingPattern };
/** Offset from a pilot's first sample to its first long symbol, which is the sample that a frame reports. */
const beforeLongSymbol = shortFieldSamples + longGuardSamples;

test.each(pilotDatatypes)('a frame written as %s is read back pilot by pilot', async (datatype) => {
  const rateHz = 2_000_000;
  const { data, meta, starts } = pilotFile({ plan, rateHz, datatype });
  const base = join(temporaryDirectory(), 'pilots');
  writeFileSync(`${base}.sigmf-data`, data);
  writeFileSync(`${base}.sigmf-meta`, meta);
  const frames: CsiFrame[] = [];
  const csi = iqCsi(openSamples(`${base}.sigmf-meta`, { clock: createClock() }), { trainingPattern });
  for await (const frame of csi.frames(new AbortController().signal)) frames.push(frame);
  await csi.close();
  expect(frames.map(isOwnPilot)).toEqual([true, true]);
  expect(starts).toEqual([0, 10_000]);
  for (const [i, { details }] of frames.entries())
    expect(Math.abs(Number(details.sample) - (starts[i] ?? 0) - beforeLongSymbol)).toBeLessThanOrEqual(1);
});

test('a rate at which pilots would overlap is rejected', () => {
  expect(() => pilotFile({ plan, rateHz: 100_000, datatype: 'ci8' })).toThrow(
    'rate: pilots of 720 samples would overlap',
  );
});
