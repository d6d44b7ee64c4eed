/** The warnings about tokens and keys that `isochron status` shows. */
import { expect, test } from 'vitest';
import { presenceFact } from '../../../actors/facts.ts';
import { loadSnapshot } from '../../../actors/membership/currentSnapshot.ts';
import { enforceRevocations } from '../../../actors/membership/enforcement.ts';
import { registerAuthorisationMetric } from '../../../actors/metricsTable.ts';
import { runNodeChecks } from '../../../cluster/host/nodeHealth.ts';
import { withoutMember, withRevokedGroupKey, withRevokedMember } from '../../../protocol/membership/successor.ts';
import type { SnapshotFields } from '../../../protocol/membership/types.ts';
import { encodeNkeyPublic } from '../../../protocol/nkeys.ts';
import { treeOf } from '../../support/cluster/clusterViews.ts';
import { filled, firstSnapshot, TestNode } from '../../support/cluster/testNode.ts';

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

test.each([
  [31, undefined],
  [29, expect.stringContaining('authorisation expires on')],
  [-1, expect.stringContaining('authorisation expired on')],
])('a renewal is asked for from a month before the expiry (%i days left)', (daysLeft, reason) => {
  const node = new TestNode();
  const { facts, world } = node;
  const expiresAtMs = Number(loadSnapshot(world).snapshot.adminProof.validToNs / 1_000_000n);
  node.setClock({ baseMs: expiresAtMs - daysLeft * 86_400_000 });
  const system = { facts, memory: world.memory, tree: () => treeOf('validator-2') };
  const checks = runNodeChecks({ ...world, bus: node.connect('validator-2') }, system, {});
  expect(checks.find(({ fix }) => fix?.command?.includes('renew'))?.reason).toEqual(reason);
  registerAuthorisationMetric(world);
  const gauge = world.metrics.read().find(({ name }) => name === 'admin_authorisation_expiry_timestamp_seconds');
  expect(gauge?.value).toBeCloseTo(expiresAtMs / 1_000);
});

const keyOf = (byte: number): string => encodeNkeyPublic(filled(32, byte));
const loginsOf = (byte: number) => ({ operator: keyOf(byte), viewer: keyOf(byte + 1) });
const newLogins = (byte: number, replaced: number) => ({
  logins: loginsOf(byte),
  revoked: Object.values(loginsOf(replaced)),
});
const revokedRedeal = (byte: number) => ({ ...withRevokedGroupKey(firstSnapshot), groupKey: filled(32, byte) });

test.each<[string, Partial<SnapshotFields>, Partial<SnapshotFields>, Partial<SnapshotFields>]>([
  ['mat redeal --revoke', {}, revokedRedeal(40), revokedRedeal(41)],
  ['membership new-logins', {}, newLogins(42, 40), newLogins(44, 40)],
  ['membership new-logins', { logins: loginsOf(40) }, newLogins(42, 40), newLogins(44, 40)],
])('%s is asked for if a conflicting membership undoes it, until it is repeated', (command, base, lost, repeated) => {
  const fixesAfter = (...changes: readonly Partial<SnapshotFields>[]) =>
    checksAfter(base, ...changes).flatMap(({ fix, name }) => (name === 'revocations' ? [fix?.command?.join(' ')] : []));
  const winner = { ...base, ...withRevokedMember(firstSnapshot, 'device-1') };
  const afterWinner = { ...winner, ...repeated, revoked: [...(winner.revoked ?? []), ...(repeated.revoked ?? [])] };
  expect(fixesAfter(lost)).toEqual([]);
  expect(fixesAfter(winner)).toEqual([]);
  expect(fixesAfter(lost, winner)).toEqual([command]);
  expect(fixesAfter(lost, winner, afterWinner)).toEqual([]);
});
