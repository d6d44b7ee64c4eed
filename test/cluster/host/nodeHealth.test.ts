/** The token warnings that `isochron status` shows. */
import { expect, test } from 'vitest';
import { presenceFact } from '../../../actors/facts.ts';
import { enforceRevocations } from '../../../actors/membership/enforcement.ts';
import { runNodeChecks } from '../../../cluster/host/nodeHealth.ts';
import { withoutMember, withRevokedMember } from '../../../protocol/membership/successor.ts';
import type { SnapshotFields } from '../../../protocol/membership/types.ts';
import { treeOf } from '../../support/cluster/clusterViews.ts';
import { firstSnapshot, TestNode } from '../../support/cluster/testNode.ts';

const checksAfter = (...changes: readonly Partial<SnapshotFields>[]) => {
  const node = new TestNode();
  const { facts, world } = node;
  enforceRevocations({ ...world, facts });
  facts.state(presenceFact, { connected: [] });
  for (const change of changes) node.setMembers(change);
  const system = { facts, memory: world.memory, tree: () => treeOf('validator-2') };
  return runNodeChecks({ ...world, bus: node.connect('validator-2') }, system, {});
};

test('a threshold of 1 is a risk with three validators, but not with two', () => {
  const warningAfter = (change: Partial<SnapshotFields>) =>
    checksAfter(change).find(({ name }) => name === 'signing')?.warning;
  expect(warningAfter({})).toContain('mat redeal --threshold 2');
  expect(warningAfter(withoutMember(firstSnapshot, 'validator-1'))).toBeUndefined();
});

test.each([
  [
    ['membership', 'revoke', 'device-1'],
    [withRevokedMember(firstSnapshot, 'device-1'), withRevokedMember(firstSnapshot, 'device-2')],
  ],
  [['mat', 'redeal'], [withRevokedMember(firstSnapshot, 'validator-1')]],
])('an incomplete revocation asks for %j', (command, changes) => {
  expect(checksAfter(...changes).map(({ fix }) => fix?.command)).toContainEqual(command);
});
