/**
 * The `scale` part checks that time per event and memory do not grow with the number of stored keys, or with the number
 * of processes. Every event goes to a passivated actor. Memory is that of the largest process that runs actors, once
 * all of them are passivated.
 */
import { checkThreshold, type PartResult } from '../report.ts';
import { callerConcurrency, KeyRange, runClosedLoop } from './load.ts';
import type { Plan, TrialResults, WorkloadSize } from './plan.ts';
import { createCartClient, openShop, passivatingCart, type Storage, type Usage } from './systems/isochron.ts';
import { retry } from './testbed.ts';
import { runOnStorages } from './trials.ts';

/** The step between key indexes. It is coprime with every key count, so the keys are visited without repeats. */
const stride = 104_729;
const processesMax = 3;
/** Maximum allowed ratio of the large run's cost to the small run's. It allows for about 30 % of noise. */
const growthRatioMax = 1.5;

const formatLabel = (keys: number, processes: number): string =>
  `${keys.toLocaleString('en-US')} keys, ${processes} ${processes === 1 ? 'process' : 'processes'}`;

export const scaleTrial = async (directory: string, storage: Storage, size: WorkloadSize): Promise<TrialResults> => {
  const cartService = await openShop(directory, storage);
  const range = new KeyRange(createCartClient(cartService.system, passivatingCart), 'cart', size.keyCounts[1]);
  const waitUntilPassivated = async (): Promise<readonly Usage[]> => {
    let usage: readonly Usage[] = [];
    const isIdle = async (): Promise<boolean> => {
      usage = await cartService.usage();
      return usage.every(({ activeActors }) => activeActors === 0);
    };
    await retry('all actors to be passivated', isIdle, 500);
    return usage;
  };
  const results: Record<string, TrialResults[string]> = {};
  let storedKeys = 0;
  let step = 0;
  for (const keys of size.keyCounts) {
    const fillSpeed = await runClosedLoop((i) => range.add(storedKeys + i), { callers: callerConcurrency, count: keys - storedKeys });
    results[`filling to ${keys.toLocaleString('en-US')} keys`] = [fillSpeed.perSecond, '/s'];
    storedKeys = keys;
    const sendToPassivatedActors = () =>
      runClosedLoop(() => range.add((step++ * stride) % keys), { callers: callerConcurrency, count: size.scatteredEvents });
    for (let processes = 1; processes <= (storage === 'NATS' ? processesMax : 1); processes++) {
      if (storage === 'NATS') await cartService.resize(processes);
      // The first pass warms up a new process, and gives it time to take over its share of the keys.
      await sendToPassivatedActors();
      await waitUntilPassivated();
      const { perSecond } = await sendToPassivatedActors();
      const usage = await waitUntilPassivated();
      const label = formatLabel(keys, processes);
      results[`${label}, time per event`] = [1e6 / perSecond, 'µs'];
      results[`${label}, heap`] = [Math.max(...usage.map(({ heapMb }) => heapMb)), 'MB'];
      results[`${label}, RSS`] = [Math.max(...usage.map(({ rssMb }) => rssMb)), 'MB'];
    }
    await range.check(keys);
    if (storage === 'NATS') await cartService.resize(1);
  }
  return results;
};

export const scale = async (plan: Plan): Promise<PartResult> => {
  const { storages, ...part } = await runOnStorages('scale', plan);
  const [smallKeyCount, largeKeyCount] = plan.size.keyCounts;
  const bars = storages.flatMap((storage) => {
    const checkGrowth = (measurement: string, largerLabel: string, smallerLabel: string) => {
      const valueAt = (label: string) => part.figures[`${storage}: ${label}, ${measurement}`]!.median;
      return checkThreshold(
        `${storage}: ${measurement}, ${largerLabel} / ${smallerLabel}`,
        valueAt(largerLabel) / valueAt(smallerLabel),
        '×',
        '<=',
        growthRatioMax,
      );
    };
    return [
      checkGrowth('time per event', formatLabel(largeKeyCount, 1), formatLabel(smallKeyCount, 1)),
      checkGrowth('heap', formatLabel(largeKeyCount, 1), formatLabel(smallKeyCount, 1)),
      ...(storage === 'NATS'
        ? [checkGrowth('time per event', formatLabel(largeKeyCount, processesMax), formatLabel(largeKeyCount, 1))]
        : []),
    ];
  });
  return { ...part, bars };
};
