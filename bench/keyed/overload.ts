/**
 * The `overload` part measures the peak throughput over warm keys, and then offers ten times that load in an open
 * loop, in which callers do not wait for replies. Goodput counts the events that are acknowledged during the overload.
 * The `capacity` part does the same with a short queue instead of the default limit.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { BenchError, bar, type Part, quantile } from '../report.ts';
import { callers, drive, KeyRange, steady } from './load.ts';
import type { Plan, Results, Size } from './plan.ts';
import { cart, cartsOf, openShop, type Storage } from './systems/isochron.ts';
import { retry } from './testbed.ts';
import { runOnStorages } from './trials.ts';
import { warmKeys } from './workloads.ts';

const overloadFactor = 10;
const goodputMin = 0.8;
/**
 * The CPU time of each event. Without it, generating ten times the peak load would itself need more CPU time than
 * the actors.
 */
const workMs = 0.5;
/** About a second of work, as docs/retries.md recommends for a service. */
export const serviceCapacity = 2_000;
/** The generator shares its event loop with the caller's runtime. If that loop stalls, this bar shows it. */
const offeredMin = 0.9 * overloadFactor;
/** Only every nth latency is recorded, so that the samples do not inflate the memory figure. */
const sampleEvery = 17;

/** Calls `send` at a fixed rate, and returns the number of calls. */
const offer = async (send: (i: number) => void, perSecond: number, forMs: number): Promise<number> => {
  const perMs = perSecond / 1_000;
  const startMs = performance.now();
  let sent = 0;
  for (let elapsedMs = 0; elapsedMs < forMs; elapsedMs = performance.now() - startMs) {
    while (sent < elapsedMs * perMs) send(sent++);
    await sleep(1);
  }
  return sent;
};

export const overloadTrial = async (
  directory: string,
  storage: Storage,
  size: Size,
  capacity?: number,
): Promise<Results> => {
  const { system, usage } = await openShop(directory, storage, capacity);
  const range = new KeyRange(cartsOf(system), 'cart', warmKeys);
  // Unlike `send`, a request distinguishes a rejected event from one whose outcome is unknown.
  const request = async (i: number) => {
    const { outcome } = await system.actor(cart, range.keyOf(i)).request({ type: 'add', workMs });
    if (outcome === 'handled' || outcome === 'unknown') range.record(i, outcome);
    return outcome === 'handled' || outcome === 'unknown' ? outcome : 'rejected';
  };
  const requestOrFail = async (i: number): Promise<void> => {
    if ((await request(i)) !== 'handled') throw new BenchError('an event failed while the peak was being measured');
  };
  await drive(requestOrFail, { callers, count: warmKeys });
  const { perSecond: peak } = await steady(requestOrFail, callers, size);

  const counts = { handled: 0, rejected: 0, unknown: 0 };
  const latencies = { handled: [] as number[], rejected: [] as number[], unknown: [] as number[] };
  const send = async (i: number): Promise<void> => {
    const sentMs = performance.now();
    const outcome = await request(i);
    counts[outcome]++;
    if (i % sampleEvery === 0) latencies[outcome].push(performance.now() - sentMs);
  };
  const startMs = performance.now();
  const offered = await offer(send, overloadFactor * peak, size.overloadMs);
  const endMs = performance.now();
  const seconds = (endMs - startMs) / 1_000;
  const goodput = counts.handled / seconds;
  const hostRssMb = storage === 'NATS' ? (await usage())[0]?.rssMb : undefined;
  const settled = (): number => counts.handled + counts.rejected + counts.unknown;
  // A full queue takes longer to drain than `retry` waits, so it only has to make progress.
  for (let last = settled(); last < offered; last = settled())
    await retry('more requests to settle', () => settled() > last);
  const drainMs = performance.now() - endMs;
  await range.check();

  const p99s = Object.entries(latencies)
    .filter(([, samples]) => samples.length > 0)
    .map(([outcome, samples]) => [`time until ${outcome} p99`, [quantile(samples, 0.99), 'ms']]);
  return {
    peak: [peak, '/s'],
    'offered load / peak': [offered / seconds / peak, '×'],
    'goodput / peak': [goodput / peak, '×'],
    'rejected events': [(100 * counts.rejected) / offered, '%'],
    'unknown outcomes': [(100 * counts.unknown) / offered, '%'],
    ...Object.fromEntries(p99s),
    'time to drain': [drainMs, 'ms'],
    'peak RSS of the caller': [(process.resourceUsage().maxRSS * 1_024) / 1e6, 'MB'],
    ...(hostRssMb !== undefined && { 'RSS of the host under overload': [hostRssMb, 'MB'] }),
  };
};

export const overload = async (name: 'overload' | 'capacity', plan: Plan): Promise<Part> => {
  const { storages, ...part } = await runOnStorages(name, plan);
  const atLeast = (label: string, limit: number) => bar(label, part.figures[label]!.median, '×', '>=', limit);
  const bars = storages.flatMap((storage) => [
    atLeast(`${storage}: offered load / peak`, offeredMin),
    atLeast(`${storage}: goodput / peak`, goodputMin),
  ]);
  return { ...part, bars };
};
