import { expect, test } from 'vitest';
import { revocationsStaleFact } from '../../actors/facts.ts';
import { adoptSnapshot, loadSnapshot } from '../../actors/membership/currentSnapshot.ts';
import { recordMatch } from '../../actors/tokens/confirmations.ts';
import { updateGroupKeys } from '../../actors/tokens/groupKeys.ts';
import { revocations } from '../../actors/tokens/revocations.ts';
import { newToken } from '../../actors/tokens/signing.ts';
import { readVerifierState } from '../../actors/tokens/verifierState.ts';
import { verifyToken } from '../../actors/tokens/verify.ts';
import type { TokenVerifier } from '../../client/index.ts';
import { openTokenVerifier } from '../../client/tokenVerifier.ts';
import { fromHex, toBase64, toHex } from '../../protocol/bytes.ts';
import { createSigner } from '../../protocol/crypto.ts';
import { signSnapshot } from '../../protocol/membership/sign.ts';
import { nextSnapshot, withRevokedGroupKey } from '../../protocol/membership/successor.ts';
import type { SnapshotFields } from '../../protocol/membership/types.ts';
import type { MatFields } from '../../protocol/messages.ts';
import { nkeySigner } from '../../protocol/nkeys.ts';
import { cutoffId } from '../../protocol/tokens/mats.ts';
import {
  revocationsPerReplyMax,
  type VerifierStateReply,
  type VerifierStateRequest,
} from '../../protocol/tokens/verifierState.ts';
import { signMessage } from '../../protocol/wire.ts';
import { createSeededRandom } from '../../runtime/world/random.ts';
import { every } from '../../timing/waiting.ts';
import { filled, firstSnapshot, macOf, material, startMs, TestNode } from '../support/cluster/testNode.ts';
import { grant, settled, startSimulatedCluster } from '../support/cluster/tokens.ts';

const groupSigner = createSigner(filled(32, 1));
const nextSigner = createSigner(filled(32, 2));

const seededRandom = createSeededRandom(4);
const random = (length: number) => seededRandom.bytes(length);

/** Stands in for gossip, which confirms the revocations of a validator that can reach the others. */
const confirmAlways = ({ clock, world }: TestNode): void => {
  recordMatch(world, 'validator-3');
  every(clock, 50, () => recordMatch(world, 'validator-3'), new AbortController().signal);
};

const setUp = async (maxAgeMs?: number) => {
  const node = new TestNode();
  const { clock, world } = node;
  const published = { envelope: material.membership };
  const publish = (change: Partial<SnapshotFields>, validator = node): void => {
    const { snapshot: base } = loadSnapshot(validator.world);
    published.envelope = signSnapshot(
      nextSnapshot(base, 0, change),
      material.adminProof,
      nkeySigner(material.admin.seed),
    );
    validator.setMembers(adoptSnapshot(validator.world, published.envelope, 'member')!.snapshot);
    updateGroupKeys(validator.world);
  };
  publish({ groupKey: groupSigner.publicKey });
  const bus = node.connect('validator-2');
  const source = { world, requestOverrides: {}, alter: (reply: VerifierStateReply): unknown => reply };
  confirmAlways(node);
  bus.answer('mat.state', ({ payload }) =>
    source.alter(readVerifierState(source.world, { ...(payload as VerifierStateRequest), ...source.requestOverrides })),
  );
  for (const validator of [bus, node.connect('validator-1')]) validator.answer('membership.get', () => published);
  bus.setReady(true);
  const opening = openTokenVerifier(node.connect('device-1'), {
    clock,
    random,
    maxAgeMs,
    systemKey: material.system.publicKey,
  });
  const verifier = await settled<Awaited<typeof opening>>(node, opening);
  const fields = newToken(world, { epoch: 10, devicePseudonym: 'ab'.repeat(12) }, [macOf('validator-2')]);
  const sign = (changes: Partial<MatFields> = {}, signer = groupSigner) =>
    signMessage({ ...fields, ...changes }, 'lab', signer.sign);
  const revoke = (...matIds: Uint8Array[]) =>
    revocations.of(world).merge(
      matIds.map((matId) => ({ matId, epoch: 11 })),
      10,
    );
  return { node, clock, bus, source, publish, verifier, fields, sign, revoke };
};

test('the verifier rejects a token for the same reasons as a validator', async () => {
  const { node, sign, verifier } = await setUp();
  const tokens = {
    ok: sign(),
    malformed: filled(9, 1),
    wrong_cluster: sign({ matId: filled(16, 1) }, nextSigner),
    unknown_issuer: sign({ issuers: [macOf('device-1')] }),
    bad_signature: sign({}, nextSigner),
    expired: sign({ issuedAtMs: startMs - 5_001 }),
    epoch: sign({ epoch: 8 }),
    region: sign({ region: 'north' }),
  };
  for (const [reason, token] of Object.entries(tokens)) {
    expect(verifyToken(node.world, token)).toBe(reason);
    expect(verifier.verify(toBase64(token))).toMatchObject({ valid: reason === 'ok', reason });
  }
  expect(verifier.verify('not base64!').reason).toBe('malformed');
});

test('a broadcast revocation applies before the next poll, and a lagging validator cannot undo it', async () => {
  const { bus, clock, fields, publish, revoke, sign, source, verifier } = await setUp();
  revoke(fields.matId);
  bus.say('gossip.revoked', filled(1, 0));
  await clock.advance(100);
  expect(verifier.verify(sign()).reason).toBe('revoked');
  const lagging = new TestNode('validator-1', { clock });
  publish({ groupKey: groupSigner.publicKey }, lagging);
  source.world = lagging.world;
  await clock.advance(1_000);
  expect(verifier.status().error).toBeUndefined();
  expect(verifier.verify(sign()).reason).toBe('revoked');
});

test('the revocation of a pseudonym applies even if its broadcast is lost', async () => {
  const { clock, fields, revoke, sign, verifier } = await setUp();
  revoke(fromHex(cutoffId(fields.devicePseudonym, fields.issuedAtMs + 1)));
  await clock.advance(1_000);
  expect(verifier.verify(sign()).reason).toBe('revoked');
});

test.each(['after', 'revocationsHash'] as const)('a reply for another `%s` hides no revocation', async (field) => {
  const { clock, fields, revoke, sign, source, verifier } = await setUp();
  revoke(fields.matId);
  const { revocationsHash } = readVerifierState(source.world, {});
  const otherRequest = { after: toHex(fields.matId), revocationsHash };
  source.requestOverrides = { [field]: otherRequest[field] };
  await clock.advance(3_000);
  expect(verifier.verify(sign()).reason).toBe('stale_view');
  source.requestOverrides = {};
  await clock.advance(1_000);
  expect(verifier.verify(sign()).reason).toBe('revoked');
});

test('a long revocation list is fetched completely', { tags: 'slow' }, async () => {
  const { clock, fields, revoke, sign, verifier } = await setUp();
  const lowerIds = Array.from({ length: revocationsPerReplyMax }, (_, index) =>
    fromHex(String(index).padStart(32, '0')),
  );
  revoke(...lowerIds, fields.matId);
  await clock.advance(1_000);
  expect(verifier.verify(sign()).reason).toBe('revoked');
});

test('the verifier accepts a new group key, and the previous one for as long as the validator does', async () => {
  const { clock, node, publish, sign, verifier } = await setUp();
  publish({ groupKey: nextSigner.publicKey });
  await clock.advance(1_000);
  expect(verifier.verify(sign({}, nextSigner)).reason).toBe('ok');
  expect(verifier.verify(sign()).reason).toBe('ok');
  node.setClock({ epoch: 20 });
  updateGroupKeys(node.world);
  await clock.advance(1_000);
  expect(verifier.verify(sign()).reason).toBe('bad_signature');
});

test('without validators, tokens stay valid for half of their lifetime, and again after the outage', async () => {
  const { bus, clock, sign, verifier } = await setUp();
  bus.setReady(false);
  await clock.advance(2_300);
  expect(verifier.verify(sign()).reason).toBe('ok');
  await clock.advance(300);
  expect(verifier.verify(sign()).reason).toBe('stale_view');
  expect(verifier.status()).toMatchObject({ stale: true, error: expect.stringContaining('no validator is ready') });
  bus.setReady(true);
  await clock.advance(1_000);
  expect(verifier.verify(sign()).reason).toBe('ok');
});

test('a validator that may have missed revocations does not keep the verifier fresh', async () => {
  const { clock, node, sign, verifier } = await setUp(1_000);
  node.facts.state(revocationsStaleFact, true);
  await clock.advance(1_100);
  expect(verifier.verify(sign()).reason).toBe('stale_view');
});

test('tokens expire while the verifier is offline', async () => {
  const { clock, sign, verifier } = await setUp(60_000);
  verifier.close();
  await clock.advance(5_100);
  expect(verifier.verify(sign()).reason).toBe('expired');
});

test('only a valid token has claims', async () => {
  const { fields, sign, verifier } = await setUp();
  expect(verifier.verify(sign()).claims).toEqual({
    matId: toHex(fields.matId),
    devicePseudonym: 'ab'.repeat(12),
    epoch: 10,
    region: fields.region,
    issuedAtMs: fields.issuedAtMs,
    expiresAtMs: fields.issuedAtMs + 5_000,
  });
  expect(verifier.verify(sign({}, nextSigner))).toEqual({ valid: false, reason: 'bad_signature' });
});

test('with startOffline, a verifier starts without validators and works once they return', async () => {
  const { bus, clock, node, sign } = await setUp();
  bus.setReady(false);
  const open = (startOffline: boolean) =>
    settled<TokenVerifier>(
      node,
      openTokenVerifier(node.connect('device-2'), {
        clock,
        random,
        systemKey: material.system.publicKey,
        startOffline,
      }),
    );
  await expect(open(false)).rejects.toMatchObject({ code: 'NO_RESPONDERS' });
  const verifier = await open(true);
  expect(verifier.verify(sign()).reason).toBe('stale_view');
  bus.setReady(true);
  await clock.advance(1_100);
  expect(verifier.verify(sign()).reason).toBe('ok');
});

const unsigned = ({ signature: _, ...reply }: VerifierStateReply): object => reply;

test.each<[string, (reply: VerifierStateReply) => object, string]>([
  [
    'an added key',
    (reply) => ({ ...reply, groupKeys: [...reply.groupKeys, toHex(nextSigner.publicKey)] }),
    'signature is invalid',
  ],
  ['an added field', (reply) => ({ ...reply, future: 1 }), 'signature is invalid'],
  ["another validator's name", (reply) => ({ ...reply, validator: 'validator-1' }), 'signature is invalid'],
  ["a device's name", (reply) => ({ ...reply, validator: 'device-2' }), 'not a validator'],
  ['no signature', unsigned, 'not signed'],
])('a reply with %s is ignored', async (_, alter, error) => {
  const { clock, sign, source, verifier } = await setUp();
  source.alter = alter;
  await clock.advance(2_600);
  expect(verifier.status().error).toContain(error);
  expect(verifier.verify(sign()).reason).toBe('stale_view');
});

test('a recorded reply cannot be replayed', async () => {
  const { clock, source, verifier } = await setUp();
  source.requestOverrides = { nonce: '00'.repeat(16) };
  await clock.advance(2_600);
  expect(verifier.status()).toMatchObject({ stale: true, error: expect.stringContaining('different') });
});

test('a verifier does not start from unsigned state', async () => {
  const { clock, node, source } = await setUp();
  source.alter = unsigned;
  const opened = openTokenVerifier(node.connect('device-2'), { clock, random, systemKey: material.system.publicKey });
  await expect(settled(node, opened)).rejects.toThrow('not signed');
});

test('a validator that has missed the revocation of a key cannot bring the key back', async () => {
  const { clock, publish, sign, source, verifier } = await setUp();
  const lagging = new TestNode('validator-1', { clock });
  publish({ groupKey: groupSigner.publicKey }, lagging);
  const upToDate = source.world;
  source.world = lagging.world;
  await clock.advance(700);
  source.world = upToDate;
  publish({
    ...withRevokedGroupKey({ ...firstSnapshot, groupKey: groupSigner.publicKey }),
    groupKey: nextSigner.publicKey,
  });
  await clock.advance(700);
  expect(verifier.verify(sign()).reason).toBe('bad_signature');
  source.world = lagging.world;
  await clock.advance(700);
  expect(verifier.verify(sign()).reason).toBe('bad_signature');
  expect(verifier.status().error).toContain('outdated token key');
});

test.each([
  { validators: 3, maxAgeMs: undefined, down: 1, stale: false },
  { validators: 3, maxAgeMs: undefined, down: 2, stale: true },
  { validators: 2, maxAgeMs: 400, down: 0, stale: false },
  { validators: 2, maxAgeMs: 2_500, down: 1, stale: true },
  { validators: 2, maxAgeMs: undefined, down: 1, stale: false },
])('the age includes the time for which the validator was isolated: %o', { tags: 'slow' }, async (row) => {
  const { down, maxAgeMs, stale, validators } = row;
  const cluster = await startSimulatedCluster({ validators, threshold: 1, devices: 0 }, 6_000);
  const opening = openTokenVerifier(cluster.connect('viewer', 'viewer'), {
    clock: cluster.clock,
    random,
    maxAgeMs,
    systemKey: cluster.material.system.publicKey,
  });
  const verifier = await settled<TokenVerifier>(cluster, opening);
  for (const node of cluster.nodes.slice(0, down)) cluster.crash(node);
  await cluster.clock.advance(12_000);
  const { token } = await grant(cluster, `validator-${validators}`);
  expect(verifier.verify(token).reason).toBe(stale ? 'stale_view' : 'ok');
  expect(verifier.status().ageMs >= 12_000).toBe(validators - down === 1);
});
