/**
 * Measures what durable actors on a slow disk cost the other routes of their web server. The load is open-loop, so a
 * blocked server cannot slow down the requests that would reveal it. `BENCH_BASELINE` names a built checkout of another
 * release to compare with.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { checkThreshold, median, type PartResult, quantile } from '../report.ts';
import { runClosedLoop } from './load.ts';
import type { Plan, TrialResults, WorkloadSize } from './plan.ts';
import { flushDelayMs, tracedStart, whyStraceUnavailable } from './slowDisk.ts';
import { httpClient, modulePath, pickPorts, retry } from './testbed.ts';
import { runTrials } from './trials.ts';

const keyCount = 1_000;
const eventsPerSecond = 500;
const unrelatedPerSecond = 300;
const measurement = 'p99 latency of an unrelated route';

/** Starts calls at random intervals around a fixed rate, and returns their latencies. */
const runOpenLoop = async (call: (i: number) => Promise<unknown>, perSecond: number, durationMs: number) => {
  const latencies: Promise<number>[] = [];
  const startMs = performance.now();
  for (let dueMs = 0; dueMs < durationMs; dueMs += (2_000 * Math.random()) / perSecond) {
    const waitMs = startMs + dueMs - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    const sentMs = performance.now();
    latencies.push(call(latencies.length).then(() => performance.now() - sentMs));
  }
  return Promise.all(latencies);
};

export const neighbourTrial = async (directory: string, system: string, size: WorkloadSize): Promise<TrialResults> => {
  const ownCheckout = fileURLToPath(new URL('../../..', import.meta.url));
  const checkout = system === 'baseline' ? String(process.env.BENCH_BASELINE) : ownCheckout;
  const [port = 0] = await pickPorts(1);
  tracedStart(flushDelayMs)(directory, process.execPath, [modulePath('systems/webServer'), String(port), checkout]);
  const post = httpClient(port);
  const addToCart = (i: number) => post('/cart', { key: `cart-${i % keyCount}` });
  const callUnrelated = () => post('/unrelated');
  await retry('the web server to start', callUnrelated);
  await runClosedLoop(addToCart, { callers: 32, durationMs: 3 * size.warmUpMs });
  const measure = (durationMs: number) =>
    Promise.all([
      runOpenLoop(callUnrelated, unrelatedPerSecond, durationMs),
      runOpenLoop(addToCart, eventsPerSecond, durationMs),
    ]);
  await measure(size.warmUpMs);
  const [unrelatedMs, eventsMs] = await measure(2 * size.measureMs);
  return {
    [measurement]: [quantile(unrelatedMs, 0.99), 'ms'],
    'median latency of an unrelated route': [median(unrelatedMs), 'ms'],
    'median latency of an event': [median(eventsMs), 'ms'],
  };
};

export const benchmarkNeighbour = async (plan: Plan): Promise<PartResult> => {
  const reason = whyStraceUnavailable();
  if (reason !== undefined) return { figures: {}, bars: [], notMeasured: { [measurement]: reason } };
  const hasBaseline = process.env.BENCH_BASELINE !== undefined;
  const trials = ['SQLite', ...(hasBaseline ? ['baseline'] : [])].map(
    (system) => ({ part: 'neighbour', system }) as const,
  );
  const figures = await runTrials(trials, plan.size.rounds, plan);
  const ratioName = `${measurement} / baseline`;
  if (!hasBaseline) return { figures, bars: [], notMeasured: { [ratioName]: 'BENCH_BASELINE is not set' } };
  const samplesOf = (system: string): readonly number[] => figures[`${system}: ${measurement}`]?.samples ?? [];
  const ratios = samplesOf('SQLite').map((ms, round) => ms / (samplesOf('baseline')[round] ?? Number.NaN));
  return { figures, bars: [checkThreshold(ratioName, median(ratios), '×', '<=', 0.3)] };
};
