/** Tests convergence under server, disk, process and clock faults. `test/long` has larger simulations. */
// @module-tag slow

import { expect, it } from 'vitest';
import { simulate } from '../../support/replication/simulatedRegions.ts';
import { simulateSelections } from '../../support/replication/simulatedSelections.ts';
import { simulateUsers } from '../../support/replication/simulatedUsers.ts';
import { simulateWeeks } from '../../support/replication/simulatedWeeks.ts';

/** Each test simulates an hour or more on real folders. */
const timeout = 300_000;

it.each(['lww', 'fork'] as const)('five replicas converge with the %s strategy', { timeout }, async (strategy) => {
  const { trees, crashes, forgotten, lostPhotos, written } = await simulate({
    seed: 4,
    regions: 5,
    // Few enough names that some changes replace others, so that the server has something to delete.
    files: 30,
    hours: 0.6,
    strategy,
  });
  const [first = {}, ...others] = trees;
  expect(lostPhotos).toEqual([]);
  expect(crashes).toBeGreaterThan(0);
  // One of the replicas joined after a garbage collection.
  expect(forgotten).toBeGreaterThan(0);
  expect(written).toBeGreaterThan(20);
  expect(Object.keys(first).length).toBeGreaterThan(10);
  for (const other of others) expect(other).toEqual(first);
});

it('replicas that resolve conflicts at different times create the same copies, even in an encrypted share', {
  timeout,
}, async () => {
  const shareKey = '07'.repeat(32);
  const { trees } = await simulate({ seed: 12, regions: 4, files: 40, hours: 1, strategy: 'fork', shareKey });
  const [first, ...others] = trees;
  for (const other of others) expect(other).toEqual(first);
});

it('nothing is lost, and every restore is exact or announced as incomplete', { timeout }, async () => {
  const totals = { exact: 0, announced: 0, inPlace: 0, reinvited: 0, crashes: 0 };
  // In seed 43, a file replaces a directory that holds a decided conflict. In 215, an outdated file is edited.
  // In 412, two replicas create the same directory.
  // In 6, a user overwrites a small file before it is archived. In 15, two files need the same archived content.
  for (const seed of [1, 2, 3, 4, 5, 6, 15, 43, 215, 412]) {
    const result = await simulateUsers(seed);
    expect(result.violations, `seed ${seed}`).toEqual([]);
    for (const name of Object.keys(totals) as (keyof typeof totals)[]) totals[name] += result[name];
  }
  expect(Object.values(totals)).not.toContain(0);
  // Announcing a gap for every restore would satisfy the invariant too.
  expect(totals.exact).toBeGreaterThan(totals.announced / 2);
});

it('files cross slow links, and old versions last although the computers are never on together', {
  timeout,
}, async () => {
  const totals = { restored: 0, notFound: 0, evicted: 0, breaks: 0, thinned: 0, abandoned: 0 };
  // Every fourth seed has a small server. In 64 and 100, an abandoned upload must be deleted, once over a breaking link.
  for (const seed of [1, 2, 3, 4, 5, 12, 48, 64, 100]) {
    const result = await simulateWeeks(seed);
    expect(result.violations, `seed ${seed}`).toEqual([]);
    for (const name of Object.keys(totals) as (keyof typeof totals)[]) totals[name] += result[name];
  }
  expect(Object.values(totals)).not.toContain(0);
});

it('nothing outside a selection is published, and nothing leaves it silently', { timeout }, async () => {
  const totals = { movedOut: 0, movedIn: 0, restored: 0, deleted: 0, reselected: 0 };
  for (let seed = 1; seed <= 8; seed++) {
    const result = await simulateSelections(seed);
    expect(result.violations, `seed ${seed}`).toEqual([]);
    for (const name of Object.keys(totals) as (keyof typeof totals)[]) totals[name] += result[name];
  }
  expect(Object.values(totals)).not.toContain(0);
});
