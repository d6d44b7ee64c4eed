/**
 * Measures the work that a system defers until after its last acknowledgement, such as checkpoints and expiry. It watches
 * the whole machine, so it treats all systems alike, and includes their servers and the time spent waiting for the disk.
 */
import { cpus } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { BenchError } from '../report.ts';
import type { LoadResult } from './load.ts';

const sampleMs = 200;
/** The machine counts as busy during a sample in which it uses this much of one core. */
const busyCoresMin = 0.25;
/** Gives up after this many quiet periods, because the machine is then doing something else. */
const periodsMax = 10;

const readIdleMs = (): number => cpus().reduce((sum, { times }) => sum + times.idle, 0);

/** Waits until the machine has been quiet for `quietMs`, and returns for how long it was busy until then. */
const measureBusyMs = async (quietMs: number): Promise<number> => {
  const coreCount = cpus().length;
  const startMs = performance.now();
  let busyMs = 0;
  for (let lastBusyAtMs = startMs; performance.now() - lastBusyAtMs < quietMs; ) {
    const sampledAtMs = performance.now();
    const idleMs = readIdleMs();
    if (sampledAtMs - startMs > periodsMax * quietMs)
      throw new BenchError('the system did not become quiet; run the benchmark on an idle machine');
    await sleep(sampleMs);
    const elapsedMs = performance.now() - sampledAtMs;
    const busyCores = coreCount - (readIdleMs() - idleMs) / elapsedMs;
    if (busyCores < busyCoresMin) continue;
    busyMs += elapsedMs * Math.min(1, busyCores);
    lastBusyAtMs = performance.now();
  }
  return busyMs;
};

/**
 * Runs a load on a quiet system. In the result, `perSecond` includes the deferred work, but not the pauses before it.
 */
export const measureUntilQuiet = async (
  run: () => Promise<LoadResult>,
  quietMs: number,
): Promise<LoadResult & { readonly acknowledgedPerSecond: number }> => {
  await measureBusyMs(quietMs);
  const result = await run();
  const seconds = result.count / result.perSecond + (await measureBusyMs(quietMs)) / 1_000;
  return { ...result, perSecond: result.count / seconds, acknowledgedPerSecond: result.perSecond };
};
