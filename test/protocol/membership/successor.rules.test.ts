/** Tests each rule for changing and ordering memberships alone. */

import { expect, test } from 'vitest';
import {
  isSuccessor,
  mayBeNewer,
  nextRank,
  nextSnapshot,
  snapshotSummaryOf,
  withoutMember,
  withReplacedKeysRevoked,
  withRevokedMember,
  withUpdatedMember,
} from '../../../protocol/membership/successor.ts';
import { MembershipError, type Snapshot, type SnapshotFields } from '../../../protocol/membership/types.ts';
import { holder, laterProof, successor } from '../../support/cluster/heldMembership.ts';
import { envelopeOf, memberOf, members, nowMs, ns, refusal, verify } from '../../support/cluster/membership.ts';

const banned = memberOf('device-2', 'device', 4);
const otherKey = memberOf('device-3', 'device', 5).peerId;
const revoked = [banned.peerId, banned.natsKey];
const envelope = successor(verify(envelopeOf()), { revoked });
const current = verify(envelope);
const device = members[2]!;

test.each<[string, Partial<SnapshotFields>, string]>([
  ['replaces the first revoked key', { revoked: revoked.with(0, otherKey) }, 'MEMBERSHIP_KEY_REVOKED'],
  ['replaces the last revoked key', { revoked: revoked.with(1, otherKey) }, 'MEMBERSHIP_KEY_REVOKED'],
  ['repeats a revoked key in place of another', { revoked: [banned.peerId, banned.peerId] }, 'MEMBERSHIP_KEY_REVOKED'],
  ['reuses the sequence number', { seq: current.seq }, 'MEMBERSHIP_FORKED'],
  ['has no validator', { members: [device] }, 'MEMBERSHIP_NO_VALIDATOR'],
  ['changes the epoch duration', { deltaTMs: 1 }, 'MEMBERSHIP_WRONG_CLUSTER'],
])('a pushed membership that %s is rejected, even after a restart', (_, change, code) => {
  const node = holder();
  node.take(envelope, 'admin');
  for (const { take } of [node, holder(envelopeOf(), node.store)])
    expect(refusal(() => take(successor(current, change), 'admin')).code).toBe(code);
});

test('a new generation of administrators may undo revocations', () => {
  const rescue = successor(current, { revoked: [] }, { adminProof: laterProof() });
  expect(holder(envelope).take(rescue, 'admin')?.seq).toBe(3);
});

test('revoking or rekeying a member bans both of its keys and retains earlier revocations', () => {
  const expected = [...revoked, device.peerId, device.natsKey];
  expect(withRevokedMember(current, device.name)).toMatchObject({ members: members.slice(0, 2), revoked: expected });
  const rekeyed = withUpdatedMember(current, {
    ...device,
    peerId: otherKey,
    natsKey: memberOf('other', 'device', 9).natsKey,
  });
  expect(rekeyed.revoked).toEqual(expected);
  // A removal and an addition under the same name, as the web UI can sign them together.
  expect(withReplacedKeysRevoked(current, { ...current, members: rekeyed.members }).revoked).toEqual(expected);
  expect(withUpdatedMember(current, device).revoked).toBeUndefined();
});

test('a rank is never reused, and the last validator cannot be removed', () => {
  const reduced = { ...current, ...withoutMember(current, 'validator-2') };
  expect(nextRank(reduced)).toBe(3);
  expect(nextRank({ ...current, rankMax: 254 })).toBe(255);
  expect(refusal(() => nextRank({ ...current, rankMax: 255 })).code).toBe('MEMBERSHIP_RANKS_USED');
  expect(refusal(() => withoutMember(reduced, 'validator-1')).code).toBe('MEMBERSHIP_NO_VALIDATOR');
});

test('the next snapshot is later than the current one and has the same lifetime', () => {
  const expiring = { ...current, issuedAtNs: ns(nowMs), expiresAtNs: ns(nowMs) + 100n };
  expect(nextSnapshot(expiring, nowMs, {})).toMatchObject({
    issuedAtNs: ns(nowMs) + 1n,
    expiresAtNs: ns(nowMs) + 101n,
  });
});

/** The criteria that order snapshots, most significant first. */
const advantages: [string, Partial<Snapshot>][] = [
  ['a later generation', { adminProof: { ...current.adminProof, generation: 1 } }],
  ['more revocations', { revoked: [...revoked, otherKey] }],
  ['a later issue time', { issuedAtNs: current.issuedAtNs + 1n }],
  ['a countersignature', { weight: 2 }],
  ['fewer members', { members: members.slice(1) }],
  ['a lower hash', { hash: new Uint8Array(32) }],
];

test.each(advantages)('a snapshot with %s wins over all lesser advantages', (name, advantage) => {
  const lesser = advantages.slice(advantages.findIndex(([other]) => other === name) + 1);
  const winner = { ...current, ...advantage };
  const loser: Snapshot = Object.assign({ ...current }, ...lesser.map(([, change]) => change));
  expect(isSuccessor(winner, loser)).toBe(true);
  expect(() => isSuccessor(loser, winner)).toThrow(MembershipError);
  expect(mayBeNewer(snapshotSummaryOf(winner), loser)).toBe(true);
});

test.each(advantages.slice(0, 3))('a node whose snapshot has %s does not fetch the other one', (_, advantage) => {
  const own = { ...current, ...advantage, hash: new Uint8Array(32) };
  expect(mayBeNewer(snapshotSummaryOf(current), own)).toBe(false);
  expect(mayBeNewer(snapshotSummaryOf(own), own)).toBe(false);
});

test('a countersignature makes the same payload a successor', () => {
  expect(isSuccessor({ ...current, weight: 2 }, current)).toBe(true);
});
