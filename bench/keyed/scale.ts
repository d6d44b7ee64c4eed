/**
 * The `scale` part checks that time per event and memory do not grow with the number of stored keys, or with the number
 * of processes. Every event goes to a passivated actor. Memory is that of the largest process that runs actors, once
 * all of them are passivated.
 */
import { bar, type Part } from '../report.ts';
import { callers, drive, KeyRange } from './load.ts';
import type { Plan, Results, Size } from './plan.ts';
import { cartsOf, openShop, type Storage, sleepyCart, type Usage } from './systems/isochron.ts';
import { retry } from './testbed.ts';
import { runOnStorages } from './trials.ts';

/** This prime divides no key count, so stepping by it visits different keys all over the store. */
const stride = 104_729;
const processesMax = 3;
/** The growth that still counts as flat, because single runs vary by about a third. */
const growthMax = 1.5;

const labelOf = (keys: number, processes: number): string =>
  `${keys.toLocaleString('en-US')} keys, ${processes} ${processes === 1 ? 'process' : 'processes'}`;

export const scaleTrial = async (directory: string, storage: Storage, size: Size): Promise<Results> => {
  const shop = await openShop(directory, storage);
  const range = new KeyRange(cartsOf(shop.system, sleepyCart), 'cart', size.keyCounts[1]);
  const waitUntilPassivated = async (): Promise<readonly Usage[]> => {
    let usage: readonly Usage[] = [];
    const isIdle = async (): Promise<boolean> => {
      usage = await shop.usage();
      return usage.every(({ activeActors }) => activeActors === 0);
    };
    await retry('all actors to be passivated', isIdle, 500);
    return usage;
  };
  const results: Record<string, Results[string]> = {};
  let storedKeys = 0;
  let step = 0;
  for (const keys of size.keyCounts) {
    const fillSpeed = await drive((i) => range.add(storedKeys + i), { callers, count: keys - storedKeys });
    results[`filling to ${keys.toLocaleString('en-US')} keys`] = [fillSpeed.perSecond, '/s'];
    storedKeys = keys;
    const scatter = () => drive(() => range.add((step++ * stride) % keys), { callers, count: size.scatteredEvents });
    for (let processes = 1; processes <= (storage === 'NATS' ? processesMax : 1); processes++) {
      if (storage === 'NATS') await shop.resize(processes);
      // The first pass warms up a new process, and gives it time to take over its share of the keys.
      await scatter();
      await waitUntilPassivated();
      const { perSecond } = await scatter();
      const usage = await waitUntilPassivated();
      const label = labelOf(keys, processes);
      results[`${label}, time per event`] = [1e6 / perSecond, 'µs'];
      results[`${label}, heap`] = [Math.max(...usage.map(({ heapMb }) => heapMb)), 'MB'];
      results[`${label}, RSS`] = [Math.max(...usage.map(({ rssMb }) => rssMb)), 'MB'];
    }
    await range.check(keys);
    if (storage === 'NATS') await shop.resize(1);
  }
  return results;
};

export const scale = async (plan: Plan): Promise<Part> => {
  const { storages, ...part } = await runOnStorages('scale', plan);
  const [few, many] = plan.size.keyCounts;
  const bars = storages.flatMap((storage) => {
    const growth = (measurement: string, larger: string, smaller: string) => {
      const valueAt = (label: string) => part.figures[`${storage}: ${label}, ${measurement}`]!.median;
      return bar(
        `${storage}: ${measurement}, ${larger} / ${smaller}`,
        valueAt(larger) / valueAt(smaller),
        '×',
        '<=',
        growthMax,
      );
    };
    return [
      growth('time per event', labelOf(many, 1), labelOf(few, 1)),
      growth('heap', labelOf(many, 1), labelOf(few, 1)),
      ...(storage === 'NATS' ? [growth('time per event', labelOf(many, processesMax), labelOf(many, 1))] : []),
    ];
  });
  return { ...part, bars };
};
