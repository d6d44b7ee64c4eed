import { expect, test } from 'vitest';
import { revocationsStaleFact } from '../../actors/facts.ts';
import { updateGroupKeys } from '../../actors/tokens/groupKeys.ts';
import { revocations } from '../../actors/tokens/revocations.ts';
import { newToken } from '../../actors/tokens/signing.ts';
import { readVerifierState } from '../../actors/tokens/verifierState.ts';
import { verifyToken } from '../../actors/tokens/verify.ts';
import { openTokenVerifier } from '../../client/tokenVerifier.ts';
import { fromHex, toBase64 } from '../../protocol/bytes.ts';
import { createSigner } from '../../protocol/crypto.ts';
import type { MatFields } from '../../protocol/messages.ts';
import { cutoffId } from '../../protocol/tokens/mats.ts';
import { revocationsPerReplyMax, type VerifierStateRequest } from '../../protocol/tokens/verifierState.ts';
import { signMessage } from '../../protocol/wire.ts';
import { filled, macOf, startMs, TestNode } from '../support/cluster/testNode.ts';
import { settled } from '../support/cluster/tokens.ts';

const groupSigner = createSigner(filled(32, 1));
const nextSigner = createSigner(filled(32, 2));

const setUp = async (maxAgeMs?: number) => {
  const node = new TestNode();
  const { clock, world } = node;
  node.setMembers({ groupKey: groupSigner.publicKey });
  updateGroupKeys(world);
  const bus = node.connect('validator-2');
  const source = { world };
  bus.answer('mat.state', ({ payload }) => readVerifierState(source.world, payload as VerifierStateRequest));
  bus.setReady(true);
  const opening = openTokenVerifier(node.connect('device-1'), clock, maxAgeMs);
  const verifier = await settled<Awaited<typeof opening>>(node, opening);
  const fields = newToken(world, { epoch: 10, devicePseudonym: 'ab'.repeat(12) }, [macOf('validator-2')]);
  const sign = (changes: Partial<MatFields> = {}, signer = groupSigner) =>
    signMessage({ ...fields, ...changes }, 'lab', signer.sign);
  const revoke = (...matIds: Uint8Array[]) =>
    revocations.of(world).merge(
      matIds.map((matId) => ({ matId, epoch: 11 })),
      10,
    );
  return { node, clock, bus, source, verifier, fields, sign, revoke };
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
    expect(verifier.verify(toBase64(token))).toEqual({ valid: reason === 'ok', reason });
  }
  expect(verifier.verify('not base64!').reason).toBe('malformed');
});

test('a broadcast revocation applies before the next poll, and a lagging validator cannot undo it', async () => {
  const { bus, clock, fields, revoke, sign, source, verifier } = await setUp();
  revoke(fields.matId);
  bus.say('gossip.revoked', filled(1, 0));
  await clock.advance(100);
  expect(verifier.verify(sign()).reason).toBe('revoked');
  source.world = new TestNode('validator-1', { clock }).world;
  await clock.advance(1_000);
  expect(verifier.verify(sign()).reason).toBe('revoked');
});

test('the revocation of a pseudonym applies even if its broadcast is lost', async () => {
  const { clock, fields, revoke, sign, verifier } = await setUp();
  revoke(fromHex(cutoffId(fields.devicePseudonym, fields.issuedAtMs + 1)));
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
  const { clock, node, sign, verifier } = await setUp();
  node.setMembers({ groupKey: nextSigner.publicKey });
  updateGroupKeys(node.world);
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
