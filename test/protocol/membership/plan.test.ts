/** The membership planner against its model. `test/long/planner.test.ts` runs many more seeds. */
import { expect, test } from 'vitest';
import { runPlannerModel } from '../../support/cluster/plannerModel.ts';

test.each([4, 5, 279])(
  'no change loses data, leaves a departed key valid or alters another field: seed %i',
  async (seed) => {
    expect(await runPlannerModel(seed)).toContain('edit');
  },
);

test('the rules hold for accepted, lossy, conflicting and refused changes', { tags: 'slow' }, async () => {
  const outcomes: string[] = [];
  for (let seed = 6; seed <= 60; seed++) outcomes.push(...(await runPlannerModel(seed)));
  const expected = ['renew', 'handOver', 'rebuild', 'loss', 'conflict', 'ONLY_COPY', 'MEMBERSHIP_UNCHANGED', 'USAGE'];
  expect(outcomes).toEqual(expect.arrayContaining(expected));
});
