/** Tests whose gossip a validator accepts, and that revocations are durable. */

import { describe, expect, test } from 'vitest';
import { clockFact, membersFact, revocationsStaleFact } from '../../../actors/facts.ts';
import { gossip } from '../../../actors/tokens/gossip.ts';
import { recordIssuedToken } from '../../../actors/tokens/issuedTokens.ts';
import { mat } from '../../../actors/tokens/mat.ts';
import { revocations } from '../../../actors/tokens/revocations.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { getMemberByName, withoutMember } from '../../../protocol/membership/successor.ts';
import { Members } from '../../../protocol/membership/types.ts';
import type { Gossip, Revocation } from '../../../protocol/messages.ts';
import { revocationsHash } from '../../../protocol/tokens/mats.ts';
import { decodeMessage } from '../../../protocol/wire.ts';
import { requestRevocation } from '../../support/cluster/revocation.ts';
import { filled, firstSnapshot, macOf, signAs, startMs, TestNode } from '../../support/cluster/testNode.ts';

const revocation = { matId: filled(16, 1), epoch: 10 };
const gossipOf = (type: 'gossip' | 'gossip_digest', from: string, signer = from): Uint8Array => {
  const fields = {
    from: macOf(from),
    version: 0,
    epoch: 10,
    count: 0,
    setHash: revocationsHash([]),
    revocations: [revocation],
    matCount: 0,
  };
  return signAs(signer, { type, ...fields });
};
const isRevoked = ({ world }: TestNode, matId = revocation.matId): boolean => revocations.of(world).inMemory.has(matId);

describe.each([
  ['gossip.digest', 'gossip_digest', 'digest.received'],
  ['gossip.known', 'gossip_digest', 'digestReply.received'],
  ['gossip.entries', 'gossip', 'revocations.received'],
  ['gossip.revoked', 'gossip', 'revocations.received'],
] as const)('after a valid %s', (topic, type, event) => {
  const valid = gossipOf(type, 'validator-1');
  const prepare = () => {
    const node = new TestNode();
    const { receive } = node.load(gossip);
    expect(receive('validator-1', topic, valid)).toBe(event);
    return { node, receive };
  };

  test('the same message is rejected once its sender is removed', () => {
    const { node, receive } = prepare();
    node.setMembers(withoutMember(firstSnapshot, 'validator-1'));
    expect(receive('validator-1', topic, valid)).toBe('not_a_member');
  });

  test('the same message is rejected while the epoch is unknown', () => {
    const { node, receive } = prepare();
    node.setClock({ head: null });
    expect(receive('validator-1', topic, valid)).toBe('not_synchronized');
  });

  test('forged messages, relayed messages and messages from devices are rejected', () => {
    const { receive } = prepare();
    expect(receive('validator-1', topic, gossipOf(type, 'validator-1', 'device-1'))).toBe('bad_signature');
    expect(receive('validator-3', topic, valid)).toBe('wrong_sender');
    expect(receive('device-1', topic, gossipOf(type, 'device-1'))).toBe('not_a_validator');
  });
});

test('a received revocation changes the digest and survives a restart', () => {
  const node = new TestNode();
  const { effects, eventFor } = node.load(gossip);
  const emptyDigest = gossipOf('gossip_digest', 'validator-1');
  expect(eventFor('validator-1', 'gossip.digest', emptyDigest)).toMatchObject({ isMatch: true });
  effects.mergeRevocations({ revocations: [revocation] });
  expect(eventFor('validator-1', 'gossip.digest', emptyDigest)).toMatchObject({ isMatch: false });
  expect(isRevoked(node.restart())).toBe(true);
});

test('a validator signs a new digest when its revocations or the epoch change', async () => {
  const node = new TestNode();
  const { effects } = node.load(gossip);
  const digests: unknown[] = [];
  node
    .connect('validator-1')
    .receive('gossip.known', ({ payload }) => void digests.push(decodeMessage(payload as Uint8Array)));
  effects.sendDigestReply({ to: 'validator-1' });
  effects.mergeRevocations({ revocations: [revocation] });
  effects.sendDigestReply({ to: 'validator-1' });
  node.setClock({ epoch: 11 });
  effects.sendDigestReply({ to: 'validator-1' });
  await node.clock.settle();
  expect(digests).toMatchObject([
    { count: 0, epoch: 10 },
    { count: 1, epoch: 10 },
    { count: 1, epoch: 11 },
  ]);
});

test.each([
  [7, false],
  [8, true],
  [12, true],
  [13, false],
])('in epoch 10, a revocation for epoch %i is merged: %s', (tokenEpoch, isMerged) => {
  const node = new TestNode();
  node.load(gossip).effects.mergeRevocations({ revocations: [{ ...revocation, epoch: tokenEpoch }] });
  expect(isRevoked(node)).toBe(isMerged);
});

test('revocations that span several records survive repeated restarts', () => {
  let node = new TestNode();
  for (const batch of [1, 2, 3]) {
    const entries = Array.from({ length: 200 }, (_, i) => ({ matId: filled(16, batch).with(0, i), epoch: 10 }));
    node.load(gossip).effects.mergeRevocations({ revocations: entries });
    node = node.restart();
    expect(revocations.of(node.world).inMemory.size).toBe(200 * batch);
  }
});

test('a token that was revoked twice retains the later epoch after a restart', () => {
  const node = new TestNode();
  node.load(gossip).effects.mergeRevocations({ revocations: [{ ...revocation, epoch: 9 }, revocation] });
  expect(revocations.of(node.restart().world).inMemory.entries(10)).toEqual([[toHex(revocation.matId), 10]]);
});

test.each([
  [14, true],
  [15, false],
])('in epoch %i, a revocation requested in epoch 10 is still stored: %s', async (now, isStored) => {
  const node = new TestNode();
  const { effects } = node.load(gossip);
  await requestRevocation(node, { matId: toHex(revocation.matId) });
  effects.pruneRevocations({ epoch: now });
  expect([isRevoked(node), isRevoked(node.restart())]).toEqual([isStored, isStored]);
});

test('a revocation is acknowledged and broadcast only once it is stored', async () => {
  const node = new TestNode();
  const broadcasts: unknown[] = [];
  node.connect('validator-1').hear('gossip.revoked', (message) => void broadcasts.push(message));
  const revoke = () => requestRevocation(node, { matId: toHex(revocation.matId) });
  node.store.resize(0);
  await expect(revoke()).rejects.toMatchObject({ code: 'STORE_FULL' });
  expect(broadcasts).toHaveLength(0);
  node.store.resize(Number.POSITIVE_INFINITY);
  await revoke();
  expect(broadcasts).toHaveLength(1);
  expect(isRevoked(node.restart())).toBe(true);
});

test.each([{ device: 'device-1' }, { device: toHex(macOf('device-1')) }, { devicePseudonym: '01'.repeat(12) }])(
  'revoking %o covers exactly its tokens, including those of other validators',
  async (target) => {
    const node = new TestNode();
    const tokenOf = (id: number, device: number, tokenEpoch: number) => ({
      matId: toHex(filled(16, id)),
      device: `device-${device}`,
      devicePseudonym: toHex(filled(12, device)),
      issuers: [],
      epoch: tokenEpoch,
      ttlMs: 5_000,
      region: 'default',
      issuedAtMs: startMs,
      revoked: false,
    });
    recordIssuedToken(node.world, tokenOf(1, 1, 9));
    const listing = { tokens: [tokenOf(2, 1, 11), tokenOf(3, 2, 10)], last: 2, more: false, pseudonyms: [] };
    for (const name of ['validator-1', 'validator-3']) node.connect(name).answer('mat.list', () => listing);
    await requestRevocation(node, target);
    expect([1, 2, 3].map((id) => isRevoked(node, filled(16, id)))).toEqual([true, true, false]);
  },
);

test.each([
  ['reachable', 'unconfirmed', true],
  ['reachable', 'confirmed', false],
  ['isolated', 'unconfirmed', false],
])('the revocations of a validator that is %s and %s are stale: %s', (peers, consistency, isStale) => {
  expect(new TestNode().load(gossip, { value: { peers, consistency } }).published(revocationsStaleFact)).toBe(isStale);
});

test('only a sole validator skips the confirmation of its revocations', () => {
  const { eventForFact } = new TestNode().load(gossip);
  expect(eventForFact(membersFact, new Members(firstSnapshot))).toBeUndefined();
  expect(eventForFact(membersFact, new Members({ members: [getMemberByName(firstSnapshot, 'validator-2')] }))).toEqual({
    type: 'peers.none',
  });
});

test.each([
  [7_500, false],
  [7_501, true],
])('an epoch that lasts %i ms indicates a suspend: %s', (durationMs, wasSuspended) => {
  const node = new TestNode();
  const { eventForFact } = node.load(gossip);
  node.clock.advanceSync(durationMs);
  expect(eventForFact(clockFact, node.facts.get(clockFact)!)).toMatchObject({ wasSuspended });
});

test('the digest depends on the ID and the epoch of a revocation', () => {
  const hashOf = (id: number, tokenEpoch: number) => revocationsHash([[toHex(filled(16, id)), tokenEpoch]]);
  expect(hashOf(1, 10)).not.toEqual(hashOf(2, 10));
  expect(hashOf(1, 10)).not.toEqual(hashOf(1, 11));
});

test('a peer receives all revocations, even if they need several messages', async () => {
  const node = new TestNode();
  const { effects } = node.load(gossip);
  const received: Revocation[] = [];
  node
    .connect('validator-1')
    .receive(
      'gossip.entries',
      ({ payload }) => void received.push(...(decodeMessage(payload as Uint8Array) as Gossip).revocations),
    );
  effects.mergeRevocations({
    revocations: Array.from({ length: 257 }, () => ({ matId: node.world.random.bytes(16), epoch: 10 })),
  });
  effects.sendRevocations({ to: 'validator-1', epoch: 10 });
  await node.clock.settle();
  expect(new Set(received.map(({ matId }) => toHex(matId))).size).toBe(257);
});

test.each([
  [5_000, true],
  [5_001, false],
])('a token that is %i ms old is found when its pseudonym is revoked: %s', async (ageMs, revoked) => {
  const node = new TestNode();
  for (const name of ['validator-1', 'validator-3'])
    node.connect(name).answer('mat.list', () => ({ tokens: [], last: 0, more: false, pseudonyms: [] }));
  const devicePseudonym = '01'.repeat(12);
  await node.start(mat).request('operator', 'mat.grant', { devicePseudonym, epoch: 10 });
  await node.clock.advanceTo(startMs + ageMs);
  expect(await requestRevocation(node, { devicePseudonym })).toMatchObject({ revoked });
});
