/** Tests which membership a node trusts, and when it stops considering itself a member. */

import { expect, test } from 'vitest';
import { loadSnapshot } from '../../../actors/membership/currentSnapshot.ts';
import { membership } from '../../../actors/membership/membership.ts';
import { getMemberByName, withRevokedMember, withUpdatedMember } from '../../../protocol/membership/successor.ts';
import { firstSnapshot, identityOf, material, nextMembership, TestNode } from '../../support/cluster/testNode.ts';
import { verdictOf } from '../../support/verdict.ts';

const { signal } = new AbortController();
const removal = nextMembership(withRevokedMember(firstSnapshot, 'device-1'));

test('a removed node learns of its removal, and does not rejoin after a restart', async () => {
  const node = new TestNode('device-1');
  await node.load(membership).request('operator', 'membership.push', { envelope: removal });
  expect(node.events).toMatchObject([{ type: 'snapshot.accepted', isMember: false }]);
  await expect(node.restart().load(membership).effects.verifySnapshot(undefined, signal)).rejects.toMatchObject({
    code: 'MEMBERSHIP_UNKNOWN_MEMBER',
  });
});

test.each([
  ['its own', identityOf('device-1').peerId, true],
  ['another', material.admin.publicKey, false],
])('a node checks whether it is still a member when its name is listed with %s key', async (_, peerId, isMember) => {
  const node = new TestNode('device-1');
  const envelope = nextMembership(
    withUpdatedMember(firstSnapshot, { ...getMemberByName(firstSnapshot, 'device-1'), peerId }),
  );
  await node.load(membership).request('operator', 'membership.push', { envelope });
  expect(node.events).toMatchObject([{ isMember }]);
  const { effects } = node.restart().load(membership);
  const verdict = await verdictOf(() => effects.verifySnapshot(undefined, signal));
  expect(verdict).toBe(isMember ? 'accepted' : 'MEMBERSHIP_UNKNOWN_MEMBER');
});

test('a push must be based on the current snapshot', async () => {
  const node = new TestNode();
  loadSnapshot(node.world);
  await expect(
    node.load(membership).request('operator', 'membership.push', { envelope: nextMembership({ seq: 1 }) }),
  ).rejects.toMatchObject({ code: 'MEMBERSHIP_FORKED' });
});

const forged = { ...removal, signatures: material.membership.signatures };

test.each([
  ['a newer stored snapshot', removal, material.membership, 2],
  ['a newer membership file', material.membership, removal, 2],
  ['the file if the stored snapshot is forged', forged, material.membership, 1],
  ['the stored snapshot if the file is forged', material.membership, forged, 1],
])('a starting node uses %s', (_, stored, file, seq) => {
  const node = new TestNode('validator-2', { membership: file });
  node.store.put('membership.snapshot', stored);
  expect(loadSnapshot(node.world).snapshot.seq).toBe(seq);
});
