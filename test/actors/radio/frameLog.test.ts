/** Tests that frames are timed by their source's clock, however they are delivered. */
import { expect, test } from 'vitest';
import { FrameLog } from '../../../actors/radio/frameLog.ts';
import { csiFrame } from '../../../hardware/ports.ts';

const blocksOf = (blockMs: number) => (timeMs: number) => Math.ceil((timeMs + 1) / blockMs) * blockMs;

/** Logs a frame every 10 ms until `untilMs`. Each frame records when it was really received. */
const logFrames = (
  clockUs: (timeMs: number) => number | undefined,
  arrival: (timeMs: number) => number,
  untilMs: number,
) => {
  const log = new FrameLog();
  for (let timeMs = 5; arrival(timeMs) <= untilMs; timeMs += 10) {
    const fields = { tones: new Int16Array(), csi: new Float64Array(), timeUs: clockUs(timeMs), details: { timeMs } };
    log.add(csiFrame({ format: 'esp32', ...fields }), 'peer', arrival(timeMs), false);
  }
  return log;
};

test.each<readonly [string, (timeMs: number) => number | undefined, (timeMs: number) => number]>([
  ['arrive in blocks', (ms) => 1_000 * ms, blocksOf(131.072)],
  ['arrive in long blocks', (ms) => 1.7e15 + 1_000 * ms, blocksOf(1_024)],
  ['are held up by a busy thread', (ms) => 1_000 * ms, (ms) => (ms > 9_800 && ms < 11_000 ? 11_000 : ms)],
  ['have a clock that is 100 ppm slow', (ms) => 999.9 * ms, blocksOf(131.072)],
  ['have a clock that wraps around', (ms) => (2 ** 32 + 1_000 * (ms - 10_100)) % 2 ** 32, blocksOf(131.072)],
  ['have one damaged timestamp', (ms) => (ms === 9_505 ? 4e9 : 1_000 * ms), blocksOf(131.072)],
  ['follow a silent loss of samples', (ms) => 1_000 * (ms < 5_000 ? ms : ms - 300), blocksOf(131.072)],
  ['have a stalled clock', () => 7, (ms) => ms],
  ['have a clock at half speed', (ms) => 500 * ms, (ms) => ms],
  ['have no clock', () => undefined, (ms) => ms],
])('frames that %s are assigned to the right window', (_, clockUs, arrival) => {
  const { frames } = logFrames(clockUs, arrival, 11_500).between(10_000, 10_200);
  const timesMs = frames.map(({ frame }) => Number(frame.details.timeMs));
  expect(Math.abs(timesMs[0]! - 10_000)).toBeLessThanOrEqual(5);
  expect(Math.abs(timesMs.length - 20)).toBeLessThanOrEqual(1);
});

test('a window stays open until a later frame has arrived, but not for ever', () => {
  const log = logFrames((ms) => 1_000 * ms, blocksOf(500), 10_000);
  expect(log.isAwaitingFrames(9_900, 10_000)).toBe(false);
  expect(log.isAwaitingFrames(10_200, 11_900)).toBe(true);
  expect(log.isAwaitingFrames(10_200, 12_000)).toBe(false);
});
