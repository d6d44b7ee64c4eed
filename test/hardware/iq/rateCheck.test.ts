/** Tests that a wrong sample rate is reported, and that buffering and pauses are not. */
import { expect, test } from 'vitest';
import type { SampleSource } from '../../../hardware/index.ts';
import { IqCsiSource } from '../../../hardware/iq/iqCsi.ts';
import { collect, never } from '../../support/hardware/samples.ts';

/** Delivers 1 million samples per second for 20 seconds, and returns every problem that was reported. */
const problemsOf = async (rateHz: number, arrival = (timeMs: number) => timeMs) => {
  let nowMs = 0;
  const problems = new Set<string | undefined>();
  const tuning = { centerHz: 0, rateHz, gainDb: undefined };
  const samples: SampleSource = {
    open: async () => tuning,
    tune: async () => tuning,
    async *stream() {
      for (let timeMs = 0; timeMs < 20_000; timeMs += 50) {
        nowMs = arrival(timeMs);
        yield { iq: new Float32Array(2), ...tuning, firstSample: 1_000 * timeMs, droppedBefore: 0 };
        problems.add(source.problem);
      }
      nowMs += 3_000;
    },
    close: async () => {},
  };
  const source = new IqCsiSource(samples, {}, { elapsed: () => nowMs, after: () => ({}), cancel: () => {} });
  await collect(source.frames(never));
  expect(source.problem, 'a source that has stopped has no rate').toBeUndefined();
  return [...problems].filter((problem) => problem !== undefined);
};

test.each([20, 2, 0.5])('a source that is configured for %f times its rate is reported', async (factor) => {
  expect(await problemsOf(factor * 1e6)).toEqual([
    expect.stringContaining(`about 1 million samples arrive per second, but the configured rate is ${factor} million`),
  ]);
});

test.each<readonly [string, (timeMs: number) => number]>([
  ['delivers long blocks', (ms) => Math.ceil(ms / 1_900) * 1_900],
  ['pauses and catches up', (ms) => (ms > 5_000 && ms < 13_000 ? 13_000 : ms)],
  ['pauses and drops samples', (ms) => (ms > 5_000 ? ms + 10_000 : ms)],
  ['is slightly slow', (ms) => 1.25 * ms],
])('a source that %s is not reported', async (_, arrival) => {
  expect(await problemsOf(1e6, arrival)).toEqual([]);
});
