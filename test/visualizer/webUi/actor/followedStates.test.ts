/** Tests which region of a parallel state the chart view follows. */
import { expect, test } from 'vitest';
import { followStates, noFollowedStates } from '../../../../visualizer/webUi/actor/diagram/followedStates.ts';

const leadsOf = (steps: readonly (readonly [atMs: number, active: string])[]) => {
  let followed = noFollowedStates;
  return steps.map(([atMs, active]) => {
    followed = followStates(followed, active.split(' '), atMs);
    return followed.paths[0];
  });
};

test('the view follows the only moving region, and stays there when it rests', () => {
  expect(
    leadsOf([
      [0, 'a.0 b.0'],
      [100, 'a.0 b.1'],
      [200, 'a.0 b.2'],
      [60_000, 'a.0 b.2'],
    ]),
  ).toEqual(['a.0', 'b.1', 'b.2', 'b.2']);
});

test('of two busy regions, the view stays with one until that one rests', () => {
  expect(
    leadsOf([
      [0, 'a.0 b.0'],
      [1_000, 'a.0 b.1'],
      [2_000, 'a.1 b.1'],
      [3_000, 'a.2 b.2'],
      [7_000, 'a.3 b.2'],
    ]),
  ).toEqual(['a.0', 'b.1', 'b.1', 'b.2', 'a.3']);
});
