/** What a node accepts before it knows the time, and the one step back that a rebuild allows. */
import { expect, test } from 'vitest';
import { transition } from 'xstate';
import { membersFact } from '../../../actors/facts.ts';
import { adoptSnapshot, loadSnapshot } from '../../../actors/membership/currentSnapshot.ts';
import { describeExpiryFault, recheckExpiry } from '../../../actors/membership/expiredSnapshots.ts';
import { membership } from '../../../actors/membership/membership.ts';
import { epoch } from '../../../actors/time/epoch.ts';
import { epochRecord, storeEpochRecord } from '../../../actors/time/epochRecord.ts';
import { earliestTime } from '../../../actors/time/storedTime.ts';
import { type EpochEvent, epochMachine } from '../../../machines/epoch.ts';
import type { Envelope } from '../../../protocol/membership/envelope.ts';
import { signAdminProof, signSnapshot } from '../../../protocol/membership/sign.ts';
import { nextSnapshot, snapshotSummaryOf } from '../../../protocol/membership/successor.ts';
import type { SnapshotFields } from '../../../protocol/membership/types.ts';
import { verifySnapshot } from '../../../protocol/membership/verify.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { ns, refusal } from '../../support/cluster/membership.ts';
import { firstSnapshot, material, nextMembership, startMs, TestNode } from '../../support/cluster/testNode.ts';

const hourMs = 3_600_000;
/** The format of release 0.9. */
const storedRecord = { epoch: 1_000, term: 515, seq: 70, timeMs: startMs + hourMs, wallMs: startMs };

/** Starts a node whose system clock shows `wallMs`, and that has not received a beacon yet. */
const boot = (wallMs: number, name = 'device-1', record: typeof storedRecord | null = storedRecord): TestNode => {
  const node = new TestNode(name, { clock: createVirtualClock({ startMs: wallMs }) });
  if (record !== null) node.store.put('epoch.record', record);
  node.setClock({ baseMs: wallMs, head: null, synchronized: false });
  loadSnapshot(node.world);
  return node;
};
const adopt = ({ world }: TestNode, envelope: Envelope) => adoptSnapshot(world, envelope, 'member');
const issuedLater = nextMembership({ issuedAtNs: ns(startMs + 9 * hourMs) });
const expiringAt = (atMs: number): Envelope => nextMembership({ expiresAtNs: ns(atMs) });

test.each([
  ['1970', 0],
  ['its build date', startMs - 5_000 * hourMs],
  ['the future', startMs + 400_000 * hourMs],
])('a node that boots in %s checks only expiry, against its stored time', (_, wallMs) => {
  const node = boot(wallMs);
  expect(refusal(() => adopt(node, expiringAt(storedRecord.timeMs))).code).toBe('MEMBERSHIP_EXPIRED');
  expect(adopt(node, expiringAt(storedRecord.timeMs + 1))).toBeDefined();
  expect(adopt(node, issuedLater)).toBeDefined();
  expect(refusal(() => adopt(node, nextMembership({}))).code).toBe('MEMBERSHIP_ROLLED_BACK');
});

test('a future date is accepted in holdover, but not while the node is synchronised', () => {
  const node = boot(startMs);
  node.setClock({});
  expect(refusal(() => adopt(node, issuedLater)).code).toBe('MEMBERSHIP_FROM_FUTURE');
  node.setClock({ synchronized: false });
  expect(adopt(node, issuedLater)).toBeDefined();
});

test("a received membership's date does not become a validator's time", () => {
  const node = boot(0, 'validator-1', null);
  const beforeMs = earliestTime(node.world);
  adopt(node, issuedLater);
  expect(earliestTime(node.world)).toBe(beforeMs);
});

test.each([
  [2 * hourMs - 1, undefined],
  [2 * hourMs, expect.stringContaining('has expired')],
])('expiry is checked again once the node is synchronised, %i ms later', (laterMs, expected) => {
  const node = boot(0);
  adopt(node, expiringAt(startMs + 2 * hourMs));
  recheckExpiry(node.world);
  node.setClock({ baseMs: startMs + laterMs });
  recheckExpiry(node.world);
  expect(describeExpiryFault(node.world)).toEqual(expected);
  adopt(node, nextMembership({ issuedAtNs: ns(startMs + laterMs) }));
  expect(describeExpiryFault(node.world)).toBeUndefined();
});

test('a device that rejects an expired membership says that it is stranded', async () => {
  const node = boot(0);
  const envelope = expiringAt(startMs + 1);
  node.connect('validator-1').answer('membership.get', () => ({ envelope }));
  const summary = snapshotSummaryOf(verifySnapshot(envelope, { systemKey: material.system.publicKey }));
  await node.load(membership).request('validator-1', 'membership.offer', summary);
  await node.clock.advance(100);
  expect(describeExpiryFault(node.world)).toContain('stranded');
});

// ── Rebuilds ──

const signedIn = (generation: number, change: Partial<SnapshotFields>): Envelope => {
  const proof = signAdminProof({ ...firstSnapshot.adminProof, generation }, nkeySigner(material.system.seed));
  return signSnapshot(nextSnapshot(firstSnapshot, startMs, change), proof, nkeySigner(material.admin.seed));
};
const rebuildOf = (generation: number) => ({ rebuild: { base: 0, generation } });

/** Shows this membership to the `epoch` actor, and returns the epoch that is then stored. */
const storedEpochWith = (node: TestNode, envelope: Envelope): unknown => {
  adopt(node, envelope);
  const { effects, eventForFact, snapshot } = node.load(epoch);
  const event = eventForFact(membersFact, null) as EpochEvent | undefined;
  const [{ context }, actions] = event === undefined ? [snapshot, []] : transition(epochMachine, snapshot, event);
  for (const { params, type } of actions)
    if (type === 'storeRecord') effects.storeRecord(params as Parameters<typeof effects.storeRecord>[0]);
  expect(context.record.term).toBe(storedRecord.term);
  return (node.store.get('epoch.record') as typeof storedRecord).epoch;
};

test.each([
  ['a device steps back for a rebuild', 'device-1', signedIn(50, rebuildOf(50)), 0],
  ['a device steps back for a rebuild that a hand-over has followed', 'device-1', signedIn(51, rebuildOf(50)), 0],
  ['a device does not step back for a hand-over', 'device-1', signedIn(50, {}), 1_000],
  ['a device ignores a rebuild that the system key has not authorised', 'device-1', signedIn(0, rebuildOf(50)), 1_000],
  ['a validator never steps back', 'validator-1', signedIn(50, rebuildOf(50)), 1_000],
])('%s', (_, name, envelope, expectedEpoch) => {
  expect(storedEpochWith(boot(startMs, name), envelope)).toBe(expectedEpoch);
});

const recordAfterExpiry = { ...storedRecord, timeMs: Number(firstSnapshot.adminProof.validToNs / 1_000_000n) + hourMs };

test('a device whose stored time is past the expiry of two rebuilds follows both, and never returns to the first', () => {
  const node = boot(0, 'device-1', recordAfterExpiry);
  for (const generation of [50, 60]) {
    expect(storedEpochWith(node, signedIn(generation, rebuildOf(generation)))).toBe(0);
    expect(adopt(node, signedIn(generation + 1, rebuildOf(generation)))).toBeDefined();
    storeEpochRecord(node.world, { ...epochRecord.of(node.world), epoch: 1_000 }, recordAfterExpiry.timeMs);
  }
  expect(refusal(() => adopt(node, signedIn(50, rebuildOf(50)))).code).toBe('ADMIN_PROOF_EXPIRED');
  expect(refusal(() => adopt(node, signedIn(62, rebuildOf(60)))).code).toBe('ADMIN_PROOF_EXPIRED');
});

test("a device follows a rebuild although its own membership is dated after the rebuild's expiry", () => {
  const node = boot(0);
  const issuedAtNs = ns(recordAfterExpiry.timeMs);
  const proof = signAdminProof(
    { ...firstSnapshot.adminProof, validToNs: issuedAtNs },
    nkeySigner(material.system.seed),
  );
  adopt(
    node,
    signSnapshot(nextSnapshot(firstSnapshot, startMs, { issuedAtNs }), proof, nkeySigner(material.admin.seed)),
  );
  expect(storedEpochWith(node, signedIn(50, rebuildOf(50)))).toBe(0);
});

test.each([
  ['a hand-over', signedIn(50, {})],
  ['a rebuild that the system key has not authorised', signedIn(0, rebuildOf(50))],
])('the stored time still applies to %s', (_, envelope) => {
  expect(refusal(() => adopt(boot(0, 'device-1', recordAfterExpiry), envelope)).code).toBe('ADMIN_PROOF_EXPIRED');
});

test('a synchronised node rejects an expired rebuild, and another node reports it once it is synchronised', () => {
  const rebuilt = signedIn(50, rebuildOf(50));
  const node = boot(0, 'device-1', recordAfterExpiry);
  node.setClock({ baseMs: recordAfterExpiry.timeMs });
  expect(refusal(() => adopt(node, rebuilt)).code).toBe('ADMIN_PROOF_EXPIRED');
  node.setClock({ baseMs: recordAfterExpiry.timeMs, synchronized: false });
  adopt(node, rebuilt);
  node.setClock({ baseMs: recordAfterExpiry.timeMs });
  recheckExpiry(node.world);
  expect(describeExpiryFault(node.world)).toContain('has expired');
});

test.each([
  [49, 1_000],
  [50, 1_000],
  [51, 0],
])('after following rebuild 50 and restarting, rebuild %i leaves a device in epoch %i', (generation, expectedEpoch) => {
  const node = boot(startMs);
  storedEpochWith(node, signedIn(50, rebuildOf(50)));
  node.store.put('epoch.record', { ...(node.store.get('epoch.record') as object), epoch: 1_000 });
  const restarted = node.restart();
  loadSnapshot(restarted.world);
  expect(storedEpochWith(restarted, signedIn(60, rebuildOf(generation)))).toBe(expectedEpoch);
});
