/** Tests how often background health checks probe. */
import { expect, test } from 'vitest';
import { checkResultBuilders, runMonitors } from '../../../cluster/checks/monitor.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';

const { ok, problem } = checkResultBuilders('test');

const started = async () => {
  const clock = createVirtualClock();
  const state = { probes: 0, result: ok(), isSuspect: false };
  const monitor = {
    probe: async () => void state.probes++,
    check: () => state.result,
    suspectsFault: () => state.isSuspect,
  };
  const monitors = runMonitors([monitor], clock);
  await clock.advance(1_000);
  const probesIn = async (ms: number): Promise<number> => {
    state.probes = 0;
    await clock.advance(ms);
    return state.probes;
  };
  return { state, monitors, probesIn };
};

test('a healthy monitor probes rarely, at once when it is read, and often for a while afterwards', async () => {
  const { monitors, probesIn } = await started();
  expect(await probesIn(60_000)).toBe(6);
  monitors.checks();
  expect(await probesIn(1)).toBe(1);
  expect(await probesIn(20_000)).toBe(10);
  await probesIn(20_000);
  expect(await probesIn(60_000)).toBe(6);
  await monitors.close();
  monitors.checks();
  expect(await probesIn(60_000)).toBe(0);
});

test.each([{ isSuspect: true }, { result: problem('failed', 'broken', { advice: 'repair it' }) }])(
  'an unwatched monitor probes often while something is wrong: %o',
  async (change) => {
    const { state, probesIn } = await started();
    Object.assign(state, change);
    await probesIn(10_000);
    expect(await probesIn(20_000)).toBe(10);
  },
);
