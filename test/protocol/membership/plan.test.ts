/** The planner's rules, over generated sequences of changes. */
import { randomBytes } from 'node:crypto';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { createSigner } from '../../../protocol/crypto.ts';
import { planChange, plannedFields, withPlannedRoutes } from '../../../protocol/membership/plan.ts';
import { nextRank, withMember, withoutMember, withRevokedMember } from '../../../protocol/membership/successor.ts';
import { type SnapshotFields, validatorNamesOf } from '../../../protocol/membership/types.ts';
import { dealTokenKey, validatorsOf } from '../../../protocol/tokens/groupKey.ts';
import { filled, firstSnapshot } from '../../support/cluster/testNode.ts';

const configuredNames = Array.from({ length: 20 }, (_, index) => `validator-${index}`);
const facts = { configuredNames, isLocal: false, observedThreshold: 1 };

const intentOf = (current: SnapshotFields, action: string) => {
  const [first, second] = validatorsOf(current.members);
  const rank = nextRank(current);
  if (action === 'rotate') return { members: current.members, rotatesSecrets: true };
  if (action === 'add' || second === undefined)
    return withMember(current, {
      ...first!,
      name: `validator-${rank}`,
      peerId: `U${rank}`,
      peerKey: createSigner(filled(32, 100 + rank)).publicKey,
      rank,
    });
  return (action === 'remove' ? withoutMember : withRevokedMember)(current, first!.name);
};

test('the membership names exactly the former validators that know the route secret, and revokes all others', async () => {
  const actions = fc.array(fc.constantFrom('add', 'remove', 'remove', 'revoke', 'rotate'), { maxLength: 8 });
  const dealt = (await dealTokenKey(firstSnapshot.members, randomBytes, 1)).tokenShares;
  fc.assert(
    fc.property(actions, (story) => {
      let current: SnapshotFields = firstSnapshot;
      const formerPeerIds = new Map<string, string>();
      let holders = validatorNamesOf(current);
      for (const action of story) {
        const intent = intentOf(current, action);
        const { draining, secrets } = planChange(current, intent, facts);
        const names = validatorNamesOf(intent);
        const leaving = validatorNamesOf(current).filter((name) => !names.includes(name));
        const mustRotate = action === 'rotate' || (action === 'revoke' && leaving.length > 0);
        expect([secrets?.keepsRouteSecret, draining]).toEqual([!mustRotate, mustRotate ? [] : leaving]);
        holders = mustRotate ? names : [...new Set([...holders, ...names])];
        for (const { name, peerId } of current.members) if (leaving.includes(name)) formerPeerIds.set(name, peerId);
        const tokenShares = withPlannedRoutes(current, intent, secrets!, dealt, true);
        current = { ...current, ...intent, ...plannedFields(secrets!, { ...current, ...intent }), tokenShares };
        for (const [name, peerId] of formerPeerIds)
          expect(current.revoked?.includes(peerId) ?? false).toBe(!holders.includes(name));
        expect(current.tokenShares?.formerHolders ?? []).toEqual(holders.filter((name) => !names.includes(name)));
      }
    }),
  );
});

test('the threshold comes from the membership before any observation, and is never assumed', async () => {
  const { members } = firstSnapshot;
  const { tokenShares } = await dealTokenKey(members, randomBytes, 3);
  const rotation = { members, rotatesSecrets: true };
  expect(planChange({ ...firstSnapshot, signsAlone: false, tokenShares }, rotation, facts).secrets?.threshold).toBe(3);
  expect(() =>
    planChange({ ...firstSnapshot, signsAlone: false }, rotation, { ...facts, observedThreshold: undefined }),
  ).toThrow('threshold');
});

test('a dealer that cannot read the route secret keeps it during a removal', async () => {
  const removal = withoutMember(firstSnapshot, 'validator-1');
  const { tokenShares } = await dealTokenKey(firstSnapshot.members, randomBytes, 1);
  const dealt = (await dealTokenKey(removal.members, randomBytes, 1)).tokenShares;
  const routesAfter = (current: SnapshotFields) =>
    withPlannedRoutes(current, removal, planChange(current, removal, facts).secrets!, dealt).routes;
  expect(routesAfter(firstSnapshot)).toBeUndefined();
  expect([...routesAfter({ ...firstSnapshot, tokenShares })!]).toEqual([...tokenShares.routes!].slice(1));
});

test('a change of the devices leaves the secrets and the ledger alone', () => {
  const plan = planChange(firstSnapshot, withRevokedMember(firstSnapshot, 'device-1'), facts);
  expect(plan).toEqual({ secrets: undefined, draining: [], needsLedgerRecovery: false });
});
