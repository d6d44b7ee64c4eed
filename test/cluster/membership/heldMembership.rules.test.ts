/** Which membership an administrator's command builds on, when it may sign, and when a change counts as refused. */
import { expect, test } from 'vitest';
import { fetchNewestMembership, pushMembership, signingTime } from '../../../cluster/membership/heldMembership.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { signAdminProof } from '../../../protocol/membership/sign.ts';
import {
  envelopeOf,
  members,
  nowMs,
  ns,
  proof,
  proofFields,
  stranger,
  system,
  systemKey,
  verify,
} from '../../support/cluster/membership.ts';
import { TestNode } from '../../support/cluster/testNode.ts';

const versionOf = (seq: number) => ({ seq, issuedAtNs: ns(nowMs + seq) });
const envelope = envelopeOf(versionOf(2));
const known = { envelope, snapshot: verify(envelope) };
const expected = { systemKey, clusterId: 'lab' };

test.each([
  ['is newer', 3, envelopeOf(versionOf(3))],
  ['is older', 2, envelopeOf(versionOf(1))],
  ['has another signer', 2, envelopeOf(versionOf(3), proof, stranger)],
  ['relies on another system key', 2, envelopeOf(versionOf(3), signAdminProof(proofFields, stranger))],
  [
    'is for another cluster',
    2,
    envelopeOf({ ...versionOf(3), clusterId: 'other' }, signAdminProof({ ...proofFields, clusterId: 'other' }, system)),
  ],
])("if one validator's membership %s, a command that knows version 2 builds on version %i", async (_, seq, offered) => {
  const ask = async (node: string) => ({ envelope: node === 'validator-2' ? offered : envelope });
  expect((await fetchNewestMembership({ bus: { ask }, clock: { now: () => 0 } }, known, expected)).snapshot.seq).toBe(
    seq,
  );
});

test.each([
  [60_000, 2],
  [60_001, 1],
])(
  'if the local version 2 is dated %i ms ahead of the cluster, a command builds on version %i',
  async (aheadMs, seq) => {
    const ask = async () => ({ envelope: envelopeOf(versionOf(1)) });
    const time = { fromMs: 0, toMs: nowMs + 2 - aheadMs, localMs: nowMs };
    expect(
      (await fetchNewestMembership({ bus: { ask }, clock: { now: () => 0 } }, known, expected, time)).snapshot.seq,
    ).toBe(seq);
  },
);

test('a change is dated within the current epoch, however far the cluster time is from the local clock', () => {
  const time = { fromMs: 100_000, toMs: 130_000 };
  expect([0, 110_000, Date.UTC(2027, 0)].map((ms) => signingTime(ms, { ...time, localMs: ms }))).toEqual([
    100_000, 110_000, 130_000,
  ]);
});

test.each([
  ['MEMBERSHIP_STALE', 'NO_RESPONDERS', true],
  ['ADMIN_PROOF_EXPIRED', 'NO_RESPONDERS', true],
  ['STORE_FULL', 'NO_RESPONDERS', true],
  ['MEMBERSHIP_STALE', 'taken', false],
  ['NO_RESPONDERS', 'NO_RESPONDERS', false],
])('if one node answers %s and the others %s, the change is refused: %s', async (first, others, isRefused) => {
  const asked = new Set<string>();
  const ask = async (node: string) => {
    asked.add(node);
    const answer = node === 'validator-1' ? first : others;
    if (answer !== 'taken') throw new IsochronError(answer, 409, 'not taken');
    return { taken: true, seq: 3, knows: [] };
  };
  const next = { ...known.snapshot, members: members.slice(0, 2) };
  expect(await pushMembership({ ask }, { envelope, currentSnapshot: known.snapshot, next, by: 'ada' })).toMatchObject({
    isRefused,
  });
  // The removed device must learn of its removal before the servers disconnect it.
  expect([...asked]).toEqual(['device-1', 'validator-1', 'validator-2', ...(isRefused ? [] : ['host'])]);
});

test.each([
  ['succeeds once the command has reconnected', 1_000, 0, undefined],
  ['waits for nodes that lost the same server', 1_000, 3_000, undefined],
  ['fails if no server returns', Infinity, 0, 'BUS_UNAVAILABLE'],
  ['fails if no node returns', 1_000, Infinity, 'BUS_UNAVAILABLE'],
  ['does not wait for absent nodes if the connection was never lost', 0, 1_000, 'NO_RESPONDERS'],
])('a push during an outage %s', async (_, serverOutageMs, nodeOutageMs, errorCode) => {
  const { clock } = new TestNode();
  const startMs = clock.elapsed();
  const ask = async () => {
    const elapsedMs = clock.elapsed() - startMs;
    if (elapsedMs < serverOutageMs) throw new IsochronError('BUS_UNAVAILABLE', 503, 'no server');
    if (elapsedMs < nodeOutageMs) throw new IsochronError('NO_RESPONDERS', 503, 'no node');
    return { taken: true, seq: 3, knows: [] };
  };
  const push = { envelope, currentSnapshot: known.snapshot, next: known.snapshot, by: 'ada' };
  const [{ nodes, hasHost }] = await Promise.all([pushMembership({ ask }, push, clock), clock.advance(11_000)]);
  // The device is addressed only if no validator is connected.
  const nodeCount = errorCode === 'NO_RESPONDERS' ? 3 : 2;
  expect(nodes.map(({ error }) => error?.code)).toEqual(Array(nodeCount).fill(errorCode));
  expect(hasHost).toBe(errorCode === undefined);
});

test('the signing time advances while a command waits for a new machine', () => {
  const time = { fromMs: nowMs, toMs: nowMs + 10_000, localMs: nowMs };
  expect(signingTime(nowMs + 600_000, time)).toBe(nowMs + 600_000);
});

test('the devices receive a change directly if no validator can store it', async () => {
  const ask = async (node: string) => {
    if (node !== 'device-1') throw new IsochronError('STORE_FULL', 507, 'the disk is full');
    return { taken: true, seq: 3, knows: [] };
  };
  const push = { envelope, currentSnapshot: known.snapshot, next: known.snapshot, by: 'ada' };
  const { nodes } = await pushMembership({ ask }, push);
  expect(nodes.filter(({ taken }) => taken)).toMatchObject([{ node: 'device-1' }]);
});
