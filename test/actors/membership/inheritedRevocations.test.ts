/** A rebuilt cluster keeps the revocations that its backup lacks, and accepts them only with valid evidence. */
import { expect, test } from 'vitest';
import { currentSnapshot, loadSnapshot } from '../../../actors/membership/currentSnapshot.ts';
import { offerEvidence } from '../../../actors/membership/evidenceExchange.ts';
import { inheritedRevocations } from '../../../actors/membership/inheritedRevocations.ts';
import { membership } from '../../../actors/membership/membership.ts';
import { validatorPresenceReport } from '../../../actors/membership/presenceReport.ts';
import type { Bus } from '../../../bus/bus.ts';
import { MemoryHub } from '../../../bus/memory.ts';
import { FleetReport } from '../../../cluster/status/fleetReport.ts';
import type { Envelope } from '../../../protocol/membership/envelope.ts';
import { nextRebuild } from '../../../protocol/membership/rebuild.ts';
import { signAdminProof, signSnapshot } from '../../../protocol/membership/sign.ts';
import { nextSnapshot, snapshotSummaryOf, withRevokedMember } from '../../../protocol/membership/successor.ts';
import type { SnapshotFields } from '../../../protocol/membership/types.ts';
import { verifySnapshot } from '../../../protocol/membership/verify.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { firstSnapshot, material, startMs, TestNode } from '../../support/cluster/testNode.ts';

const signedIn = (generation: number, change: Partial<SnapshotFields>): Envelope => {
  const proof = signAdminProof({ ...firstSnapshot.adminProof, generation }, nkeySigner(material.system.seed));
  return signSnapshot(nextSnapshot(firstSnapshot, startMs, change), proof, nkeySigner(material.admin.seed));
};
const rebuild = { base: 1, generation: 50 };
const rebuilt = signedIn(50, { rebuild });
const revocation = withRevokedMember(firstSnapshot, 'device-2');
const lost = signedIn(1, revocation);
const lostSnapshot = verifySnapshot(lost, { systemKey: material.system.publicKey });

const started = (node: TestNode): TestNode => {
  loadSnapshot(node.world);
  return node;
};
const validatorWith = (file: Envelope): TestNode => started(new TestNode('validator-2', { membership: file }));
const push = (node: TestNode, envelope: Envelope, from = 'device-1') =>
  node.load(membership).request(from, 'membership.push', { envelope });
/** Offers an envelope as the lost membership, and lets the validator download it. */
const offer = async (node: TestNode, envelope: Envelope, snapshot = lostSnapshot) => {
  const device = node.connect('device-1');
  device.answer('membership.get', () => ({ envelope }));
  const reply = await node.load(membership).request('device-1', 'membership.offer', snapshotSummaryOf(snapshot));
  await node.clock.advance(100);
  await Promise.all([device.drain(), node.clock.advance(0)]);
  return reply;
};
const admits = ({ world }: TestNode, member: string): boolean | undefined =>
  currentSnapshot(world)?.snapshot.members.some(({ name }) => name === member);

test.each([
  ["the backup's administrator", rebuilt, lost, true],
  ['a later administrator', rebuilt, signedIn(49, revocation), true],
  ['an administrator whom the backup had dismissed', rebuilt, signedIn(0, revocation), false],
  ['a forger', rebuilt, { ...lost, signatures: rebuilt.signatures }, false],
  ['an administrator before the next hand-over', signedIn(51, { rebuild }), lost, false],
])(
  'a validator validates a revocation by %s, and keeps the result after a restart',
  async (_, file, evidence, isValid) => {
    const node = validatorWith(file);
    await offer(node, evidence);
    expect(node.events).toHaveLength(Number(isValid));
    for (const instance of [node, started(node.restart({ membership: file }))]) {
      expect(admits(instance, 'device-2')).toBe(!isValid);
      expect(currentSnapshot(instance.world)?.envelope).toEqual(file);
    }
  },
);

test('the revocation outlasts other changes, and is reported until an administrator repeats it', async () => {
  const node = validatorWith(rebuilt);
  await offer(node, lost);
  const later = (seq: number) => ({ rebuild, seq, issuedAtNs: lostSnapshot.issuedAtNs + BigInt(seq) });
  await push(node, signedIn(50, later(3)), 'operator');
  expect(admits(node, 'device-2')).toBe(false);
  expect(inheritedRevocations.of(node.world).members).toMatchObject([{ name: 'device-2' }]);
  await push(node, signedIn(50, { ...later(4), ...revocation }), 'operator');
  expect(inheritedRevocations.of(node.world)).toEqual({ members: [], evidence: [] });
});

test('a second piece of evidence adds to the first one, even after a restart', async () => {
  const node = validatorWith(rebuilt);
  await offer(node, lost);
  const other = signedIn(2, withRevokedMember(firstSnapshot, 'device-1'));
  await offer(node, other, verifySnapshot(other, { systemKey: material.system.publicKey }));
  for (const instance of [node, started(node.restart({ membership: rebuilt }))])
    expect(['device-1', 'device-2'].map((name) => admits(instance, name))).toEqual([false, false]);
});

test('a second rebuild keeps a revocation that the first one has inherited', async () => {
  const firstRebuild = verifySnapshot(rebuilt, { systemKey: material.system.publicKey });
  const secondRebuild = nextRebuild(firstRebuild, startMs);
  const node = validatorWith(signedIn(secondRebuild.generation, { rebuild: secondRebuild }));
  await offer(node, lost);
  expect(admits(node, 'device-2')).toBe(false);
});

test('a locked-out device is reported as gone, and not omitted like a healthy one', async () => {
  const node = validatorWith(rebuilt);
  await offer(node, lost);
  const report = new FleetReport('validator-2', validatorPresenceReport(node.world, true));
  expect([report.isHealthy('device-2'), report.isGone('device-2')]).toEqual([false, true]);
});

test('a validator with revoked keys is reported, but stays a member', async () => {
  const node = validatorWith(rebuilt);
  await offer(node, signedIn(1, withRevokedMember(firstSnapshot, 'validator-1')));
  expect(admits(node, 'validator-1')).toBe(true);
  expect(inheritedRevocations.of(node.world).members).toMatchObject([{ name: 'validator-1' }]);
});

test('a validator wants each superseded membership only once', async () => {
  const node = validatorWith(rebuilt);
  expect(await offer(node, lost)).toEqual({ wanted: true });
  expect(await offer(node, lost)).toEqual({ wanted: false });
});

test.each(['a validator', 'a copied file'])(
  'a device that learns of a rebuild from %s uploads its evidence once, in pieces',
  async (source) => {
    const clock = createVirtualClock({ startMs });
    const before = started(new TestNode('device-1', { clock }));
    await push(before, lost, 'operator');
    if (source === 'a validator') await push(before, rebuilt, 'validator-1');
    const options = { clock, hub: new MemoryHub({ clock }), membership: rebuilt };
    const device = started(before.restart(options));
    const validators = ['validator-2', 'validator-3'].map((name) => started(new TestNode(name, options)));
    const uploads: unknown[] = [];
    for (const node of [device, ...validators])
      for (const verb of ['membership.get', 'membership.offer'] as const)
        (node.world.bus as Bus).answer(verb, (request) => {
          if (node === device) uploads.push(request);
          return node.load(membership).handle(request);
        });
    offerEvidence(device.world);
    offerEvidence(device.world);
    await clock.advance(10_000);
    expect(validators.map((node) => admits(node, 'device-2'))).toEqual([false, false]);
    expect(uploads).toMatchObject(
      [0, 1_000].map((offset) => ({ from: 'validator-2', payload: { range: { offset } } })),
    );
  },
);
