import { expect, it } from 'vitest';
import type { CustomStrategy } from '../../../replication/replica/context.ts';
import { simulate } from '../../support/replication/simulatedRegions.ts';
import { scaled } from '../scale.ts';

/** The cost grows with the product of files and hours, so both are capped, and only the number of seeds keeps growing. */
const files = Math.min(scaled(60), 1_000);
const hours = Math.min(scaled(1), 6);
const seeds = Array.from({ length: Math.ceil(scaled(1) / 10) }, (_, index) => index + 1);

it.each(seeds.flatMap((seed) => (['lww', 'fork'] as const).map((strategy) => ({ seed, strategy }))))(
  `five replicas with ${files} files converge after ${hours} h: $strategy, seed $seed`,
  async (chosen) => {
    const { trees, lostPhotos } = await simulate({ ...chosen, regions: 5, files, hours });
    expect(lostPhotos).toEqual([]);
    const [first = {}, ...others] = trees;
    expect(Object.keys(first).length).toBeGreaterThan(files / 3);
    for (const other of others) expect(other).toEqual(first);
  },
);

it.each<[string, CustomStrategy['choose']]>([
  ['the largest version', (_path, versions) => versions.toSorted((a, b) => b.size - a.size)[0]],
  ['the first region', (_path, versions) => versions.toSorted((a, b) => (a.region < b.region ? -1 : 1))[0]],
])('replicas converge with a custom strategy that chooses %s', async (name, choose) => {
  const { trees } = await simulate({
    seed: 3,
    regions: 4,
    files: 60,
    hours: Math.min(hours, 3),
    strategy: { name, choose },
  });
  const [first, ...others] = trees;
  for (const other of others) expect(other).toEqual(first);
});
