/** Crashes every actor of a node in every state. The tests are generated from the states that the situations reach. */
import { describe, expect, test } from 'vitest';
import type { AnyStateNode } from 'xstate';
import { allMachines } from '../../cli/allMachines.ts';
import { isTransient } from '../machines/models/parts.ts';
import { type CrashPoint, crashAt, findCrashPoints, pointText } from '../support/cluster/crashes/crashes.ts';
import { situations } from '../support/cluster/crashes/situations.ts';

/** The statecharts that are not actors in the tree of `actors/nodeChildren.ts`. */
const otherMachines = ['supervisor', 'revocation', 'delivery', 'conflictResolver', 'folder', 'replication'];

const leavesOf = (node: AnyStateNode): readonly AnyStateNode[] => {
  const children = Object.values(node.states);
  return children.length === 0 ? [node] : children.flatMap(leavesOf);
};

const allStates = Object.entries(allMachines)
  .filter(([actor]) => !otherMachines.includes(actor))
  .flatMap(([actor, { root }]) => leavesOf(root).map((node) => ({ name: `${actor} ${node.path.join('.')}`, node })));

const crashedStates = new Set<string>();
const crashedByRole = new Set<string>();

/** Each state is crashed once on a validator and once on a device, because their effects differ. */
const isFirstVisit = ({ node, actor, state }: CrashPoint): boolean => {
  const key = `${node.split('-')[0]} ${actor} ${state}`;
  const isFirst = !crashedByRole.has(key);
  crashedByRole.add(key);
  crashedStates.add(`${actor} ${state}`);
  return isFirst;
};

for (const situation of situations) {
  const [baseline] = await Promise.allSettled([findCrashPoints(situation)]);
  const reached = baseline.status === 'fulfilled' ? baseline.value : [];
  const points = reached.filter((point) => isFirstVisit(point) || situation.repeatsOn?.includes(point.node));
  describe(`with ${situation.name}`, () => {
    test('the cluster recovers if no actor crashes', () => {
      if (baseline.status === 'rejected') throw baseline.reason;
      expect(reached).not.toEqual([]);
    });
    for (const point of points) test(`${pointText(point)} recovers from a crash`, () => crashAt(situation, point));
  });
}

test(`${crashedStates.size} of ${allStates.length} states are crashed, and the others are transient`, () => {
  const missed = allStates.filter(({ name, node }) => !crashedStates.has(name) && !isTransient(node));
  expect(missed.map(({ name }) => name)).toEqual([]);
});
