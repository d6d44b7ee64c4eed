/**
 * The growth property. An operation may cost more only if it returns or changes more, so it costs the same beside ten
 * times as many unrelated actors, timers, steps of history and dead letters. Bulk work of ten times the size writes at
 * most proportionally more, and neither does more in one turn of the event loop nor keeps more actors in memory.
 */
// @module-tag slow
import { describe, expect, test } from 'vitest';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { type StorageKind, storageKinds } from '../../support/durable/deployment.ts';
import { bulkWork, exemptOnBroker, fillStore, operations } from '../../support/durable/growth/operations.ts';
import { keysOf, openShop, type Shop } from '../../support/durable/growth/shop.ts';

const growthFactor = 10;
const seeds = (process.env.SEEDS ?? '1').split(',').map(Number);
/** Space for about 60 small actors. */
const residentBytesMax = 1_200_000;

type Measurement = Record<string, number>;

const measure = async (shop: Shop, run: () => Promise<unknown>): Promise<Measurement> => {
  const residentBefore = shop.countResidents();
  shop.meter.reset();
  await run();
  const residents = Math.max(shop.counts.residentMax, shop.countResidents()) - residentBefore;
  return { ...shop.meter.costs, residents };
};

/** Names the costs that have grown by more than a factor and a constant. */
const findGrowth = (
  name: string,
  small: Measurement,
  large: Measurement,
  limits: Record<string, readonly [number, number]>,
) =>
  Object.entries(limits).flatMap(([cost, [factor, slack]]) =>
    (large[cost] ?? 0) > factor * (small[cost] ?? 0) + slack
      ? `${name}: ${cost} grew from ${small[cost]} to ${large[cost]}`
      : [],
  );

/** Runs each operation twice, in an order that the seed decides. */
const measureOperations = async (storage: StorageKind, seed: number, size: number) => {
  const random = createSeededRandom(seed);
  const shop = await openShop(storage, seed, residentBytesMax);
  await fillStore(shop, size, Math.floor(2_000 * random.fraction()));
  await shop.restart();
  const included = Object.keys(operations).filter((name) => storage === 'a local store' || !(name in exemptOnBroker));
  const names = [...included, ...included]
    .map((name) => ({ name, order: random.fraction() }))
    .sort((a, b) => a.order - b.order);
  const costs = new Map<string, Measurement>();
  for (const [index, { name }] of names.entries()) {
    // The first query of a process may scan, and earlier work must have ended.
    await shop.clock.advance(65_000);
    await shop.settle(shop.system.keys(shop.order));
    shop.counts.residentMax = 0;
    costs.set(`${name} (${index})`, await measure(shop, async () => operations[name]?.(shop, `key-${index}`)));
  }
  await shop.close();
  return costs;
};

describe.each(storageKinds.flatMap((storage) => seeds.map((seed) => [storage, seed] as const)))(
  'on %s, with seed %i',
  (storage, seed) => {
    test('no operation costs more in a store that is ten times as large', async () => {
      const size = 40;
      const small = await measureOperations(storage, seed, size);
      const large = await measureOperations(storage, seed, growthFactor * size);
      const growth = [...large].flatMap(([name, costs]) =>
        findGrowth(name, small.get(name) ?? {}, costs, {
          bytesRead: [1.5, 3_000],
          bytesWritten: [1.5, 3_000],
          flushes: [1.5, 2],
          workPerTurn: [1.5, 4],
          residents: [1, 1],
        }),
      );
      expect(growth).toEqual([]);
    });

    test.each(Object.entries(bulkWork))('%s takes turns, and stays within the memory budget', async (name, work) => {
      const measureWork = async (size: number): Promise<Measurement> => {
        const shop = await openShop(storage, seed, residentBytesMax);
        const costs = await measure(shop, () => work(shop, size));
        await shop.close();
        return costs;
      };
      const size = 2 * (60 + Math.floor(10 * createSeededRandom(seed).fraction()));
      const small = await measureWork(size);
      const large = await measureWork(growthFactor * size);
      // On a broker, only the longer run may include a checkpoint, which writes each record again.
      const linear = [(storage === 'a broker' ? 2.5 : 1.5) * growthFactor, 0] as const;
      const limits = { bytesRead: linear, bytesWritten: linear, workPerTurn: [2, 0], residents: [2, 200] } as const;
      expect(findGrowth(name, small, large, limits)).toEqual([]);
    });

    test('large states count for more, and the most recently used actors stay in memory', async () => {
      const shop = await openShop(storage, seed, residentBytesMax);
      const countResidentsAfter = async (prefix: string, note: unknown): Promise<number> => {
        await shop.sendToAll(shop.invoice, keysOf(prefix, 100), { type: 'add', note });
        await shop.clock.advance(10);
        return shop.metric('actors_resident');
      };
      expect(await countResidentsAfter('small', '')).toBeGreaterThan(50);
      expect(await countResidentsAfter('long', 'n'.repeat(100_000))).toBeLessThan(5);
      const manyObjects = Array.from({ length: 5_000 }, () => []);
      expect(await countResidentsAfter('nested', manyObjects)).toBeLessThan(5);
      expect(shop.metric('actors_evicted_total')).toBe(300 - shop.metric('actors_resident'));

      await shop.sendToAll(shop.invoice, ['hot'], { type: 'add' });
      shop.meter.reset();
      for (const key of keysOf('cold', 200)) await shop.sendToAll(shop.invoice, [key, 'hot'], { type: 'add' });
      if (storage === 'a local store') expect(shop.meter.costs.bytesRead).toBe(0);
      expect((await shop.settle(shop.system.peek(shop.invoice, 'hot')))?.context.count).toBe(201);
      await shop.close();
    });
  },
);
