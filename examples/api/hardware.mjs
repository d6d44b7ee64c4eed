/** Examples for each function of `isochron/hardware`, using a simulated radio. They are included in docs/api/. */
import assert from 'node:assert/strict';
import { createClock } from 'isochron';
import {
  amplitudesOf,
  iqCsi,
  isOwnPilot,
  measuredTones,
  openCapture,
  openSamples,
  pilotFile,
  pilotSamples,
} from 'isochron/hardware';

// ── openSamples, iqCsi
const trainingPattern = new Uint8Array(8).fill(0b10110001);
const source = openSamples('sim:?seed=7&snr=20&frames=3', { clock: createClock(), trainingPattern });
const radio = iqCsi(source, { trainingPattern });
const frames = [];
for await (const frame of radio.frames(new AbortController().signal)) frames.push(frame);
await radio.close();
assert.equal(frames.length, 3);

// ── isOwnPilot
assert.equal(isOwnPilot(frames[0]), true);

// ── measuredTones, amplitudesOf
assert.equal(measuredTones(frames[0]).length, 52);
assert.equal(amplitudesOf(frames[0]).values.length, 52);

// ── pilotSamples
assert.ok(pilotSamples(trainingPattern).length > 320); // interleaved I and Q values

// ── pilotFile
const plan = { frameDurationMs: 10, slotsPerFrame: 10, pilotSlots: [0], trainingPattern };
const file = pilotFile({ plan, rateHz: 20e6, datatype: 'ci16_le' });
assert.equal(file.starts.length, 1);

// ── openCapture
const lines = async function* () {
  yield new TextEncoder().encode('no frame here\n');
};
await assert.rejects(openCapture(lines()), { code: /^CAPTURE_/ });
