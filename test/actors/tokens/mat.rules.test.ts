/** Tests each condition for issuing, co-signing and accepting a token alone. */

import { describe, expect, test } from 'vitest';
import { clockFact, membersFact, revocationsStaleFact } from '../../../actors/facts.ts';
import { keyring } from '../../../actors/identity/keyring.ts';
import { assertChannelAllowed } from '../../../actors/identity/keyUse.ts';
import { collectCommitments, runSigningRound } from '../../../actors/tokens/coordinator.ts';
import { createSignatureShares } from '../../../actors/tokens/coSigning.ts';
import { gossip } from '../../../actors/tokens/gossip.ts';
import { updateGroupKeys } from '../../../actors/tokens/groupKeys.ts';
import { countIndexedTokens } from '../../../actors/tokens/issuedTokens.ts';
import { mat } from '../../../actors/tokens/mat.ts';
import { revocations } from '../../../actors/tokens/revocations.ts';
import { type SignerResult, signer } from '../../../actors/tokens/signer.ts';
import { settleSignerOperation } from '../../../actors/tokens/signerOperations.ts';
import { commitmentToJson, newToken, pendingTokens, validateSignRequest } from '../../../actors/tokens/signing.ts';
import { readVerifierState } from '../../../actors/tokens/verifierState.ts';
import { verifyToken } from '../../../actors/tokens/verify.ts';
import type { SignerOperation } from '../../../machines/signer.ts';
import { fromBase64, toBase64, toHex, utf8 } from '../../../protocol/bytes.ts';
import { createSigner } from '../../../protocol/crypto.ts';
import { withoutMember } from '../../../protocol/membership/successor.ts';
import type { MatFields } from '../../../protocol/messages.ts';
import { dealGroupKey } from '../../../protocol/tokens/groupKey.ts';
import type { MatReason } from '../../../protocol/tokens/mats.ts';
import type { Commitment } from '../../../protocol/tokens/thresholdSigner.ts';
import { signMessage } from '../../../protocol/wire.ts';
import { FactBoard } from '../../../runtime/core/messaging/facts.ts';
import { toBoundedPlainData } from '../../../runtime/observability/plain.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { requestRevocation } from '../../support/cluster/revocation.ts';
import { filled, firstSnapshot, macOf, startMs, TestNode } from '../../support/cluster/testNode.ts';
import { claimOf, keysOf } from '../../support/cluster/tokens.ts';

const random = createSeededRandom(1);
const thresholdKey = await dealGroupKey({ validators: 3, threshold: 2, random: (length) => random.bytes(length) });
const groupSigner = createSigner(filled(32, 1));
const nextGroupKey = createSigner(filled(32, 2)).publicKey;
const keys = keysOf(10);
const claim = claimOf(keys);
const fields = newToken(new TestNode().world, claim, [macOf('validator-1'), macOf('validator-2')]);
const tokenOf = (change: Partial<MatFields> = {}) => signMessage({ ...fields, ...change }, 'lab', groupSigner.sign);

const createValidator = (groupShare?: Uint8Array): TestNode => {
  const node = new TestNode('validator-2', { groupShare });
  node.setMembers({ groupKey: groupSigner.publicKey });
  keyring.of(node.world).put(keys);
  return node;
};

describe('verification', () => {
  test.each<[string, Partial<MatFields>, MatReason]>([
    ['in its last millisecond', { issuedAtMs: startMs - 5_000 }, 'ok'],
    ['one millisecond after its expiry', { issuedAtMs: startMs - 5_001 }, 'expired'],
    ['with the maximum clock skew', { issuedAtMs: startMs + 5_000 }, 'ok'],
    ['beyond the clock skew', { issuedAtMs: startMs + 5_001 }, 'expired'],
    ['two epochs behind', { epoch: 8 }, 'epoch'],
    ['one epoch behind', { epoch: 9 }, 'ok'],
    ['one epoch ahead', { epoch: 11 }, 'ok'],
    ['two epochs ahead', { epoch: 12 }, 'epoch'],
    ['for another region', { region: 'other' }, 'region'],
    ['with fewer issuers than the threshold', { issuers: [macOf('validator-1')] }, 'too_few_issuers'],
  ])('checks a token %s', (_, change, reason) => {
    expect(verifyToken(createValidator(thresholdKey.shares[1]).world, tokenOf(change))).toBe(reason);
  });

  test.each<[string, (node: TestNode) => unknown, MatReason]>([
    ['the token is revoked', ({ world }) => revocations.of(world).merge([fields], 10), 'revoked'],
    [
      'one issuer is removed',
      (node) => node.setMembers({ ...withoutMember(firstSnapshot, 'validator-1'), groupKey: groupSigner.publicKey }),
      'unknown_issuer',
    ],
    ['the gossip actor exits', ({ facts }) => facts.orphan(revocationsStaleFact), 'stale_view'],
    ['the membership is lost', ({ facts }) => facts.state(membersFact, null), 'stale_view'],
    ['the epoch is unknown', (node) => node.setClock({ head: null }), 'stale_view'],
    ['cluster time passes the expiry', (node) => node.setClock({ baseMs: startMs + 5_001 }), 'expired'],
  ])('fails once %s, whatever other validators say', async (_, change, reason) => {
    const node = createValidator();
    node.connect('validator-3').answer('mat.verify', () => ({ valid: true, reason: 'ok' }));
    updateGroupKeys(node.world);
    change(node);
    expect(await node.load(mat).request('device-1', 'mat.verify', { token: toBase64(tokenOf()) })).toEqual({
      valid: false,
      reason,
    });
  });

  test('fails before the gossip actor has started', () => {
    const node = createValidator();
    const facts = new FactBoard();
    facts.state(membersFact, node.facts.get(membersFact)!);
    facts.state(clockFact, node.facts.get(clockFact)!);
    expect(verifyToken({ ...node.world, facts }, tokenOf())).toBe('stale_view');
  });

  test.each([
    [12, 'ok'],
    [13, 'bad_signature'],
  ])('in epoch %i, a key replaced in epoch 10 gives %s, even after a restart', (now, reason) => {
    const node = createValidator();
    updateGroupKeys(node.world);
    node.setMembers({ groupKey: nextGroupKey });
    updateGroupKeys(node.world);
    // The overlap must count from the replacement, not from the restart.
    for (const one of [node.restart(), node]) {
      one.setMembers({ groupKey: nextGroupKey });
      one.setClock({ epoch: now });
      updateGroupKeys(one.world);
      expect(verifyToken(one.world, tokenOf({ epoch: now }))).toBe(reason);
    }
  });

  test.each([
    { now: 12, from: 'device-1', peerAccepts: true, valid: true },
    { now: 13, from: 'device-1', peerAccepts: true, valid: false },
    { now: 12, from: 'device-1', peerAccepts: false, valid: false },
    { now: 12, from: 'validator-1', peerAccepts: true, valid: false },
  ])(
    'a new validator briefly relies on its peers for an unknown key: %o',
    async ({ now, from, peerAccepts, valid }) => {
      const node = new TestNode();
      node
        .connect('validator-3')
        .answer('mat.verify', () => ({ valid: peerAccepts, reason: peerAccepts ? 'ok' : 'bad_signature' }));
      updateGroupKeys(node.world);
      node.setClock({ epoch: now });
      updateGroupKeys(node.world);
      expect(
        await node.load(mat).request(from, 'mat.verify', { token: toBase64(tokenOf({ epoch: now })) }),
      ).toMatchObject({ valid });
    },
  );

  test('a new validator applies its own revocations to a token that its peers accept', async () => {
    const node = new TestNode();
    node.connect('validator-3').answer('mat.verify', () => ({ valid: true, reason: 'ok' }));
    updateGroupKeys(node.world);
    await requestRevocation(node, { matId: toHex(fields.matId) });
    expect(await node.load(mat).request('device-1', 'mat.verify', { token: toBase64(tokenOf()) })).toEqual({
      valid: false,
      reason: 'revoked',
    });
  });
});

describe('issuing', () => {
  test('succeeds with a valid proof', async () => {
    const node = createValidator();
    node.setMembers({ groupKey: firstSnapshot.groupKey });
    const reply = await node.start(mat).request('device-1', 'mat.issue', claim);
    expect(reply.mat).toMatchObject({
      epoch: 10,
      ttlMs: 5_000,
      issuedAtMs: startMs,
      devicePseudonym: claim.devicePseudonym,
    });
    expect(verifyToken(new TestNode().world, fromBase64(reply.token))).toBe('ok');
  });

  test.each([
    ['BAD_PROOF', { ...claim, proof: '00'.repeat(32) }],
    ['UNKNOWN_PSEUDONYM', claimOf(keysOf(10, 8))],
    ['UNKNOWN_PSEUDONYM', { ...claim, epoch: 11 }],
    ['EPOCH_NOT_TOLERATED', claimOf(keysOf(12))],
  ])('fails with %s', async (code, request) => {
    await expect(createValidator().start(mat).request('device-1', 'mat.issue', request)).rejects.toMatchObject({
      code,
    });
  });
});

describe('the statechart', () => {
  test('counts the tokens that were issued, verified, rejected and revoked', async () => {
    const node = new TestNode();
    const { actor, request } = node.start(mat);
    const reply = await request('operator', 'mat.grant', claim);
    const verify = () => request('device-1', 'mat.verify', { token: reply.token });
    await verify();
    for (let attempt = 0; attempt < 2; attempt++) {
      await node.load(gossip).request('operator', 'mat.revoke', { matId: reply.mat.matId });
      await verify();
      await node.clock.advance(100);
    }
    expect(actor.getSnapshot().context.tokens).toEqual({ issued: 1, verified: 1, rejected: 2, revoked: 1 });
  });

  test.each([
    [5_000, 1],
    [5_001, 0],
  ])('rotates %i ms after issuing a token, and retains %i records', async (ageMs, records) => {
    const node = new TestNode();
    await node.start(mat).request('operator', 'mat.grant', claim);
    node.setClock({ baseMs: startMs + ageMs - node.clock.elapsed() });
    node.start(mat).actor.send({ type: 'epoch.began', epoch: 11 });
    expect(countIndexedTokens(node.world)).toBe(records);
  });

  test('never sees a request ID of an earlier incarnation again', () => {
    const { world } = new TestNode();
    const requestIds = new Set<number>();
    for (const incarnation of [{ ...world }, { ...world }])
      void pendingTokens(incarnation).submit(claim, { timeoutMs: 5_000, start: (id) => requestIds.add(id) });
    expect(requestIds.size).toBe(2);
  });
});

describe('the lifetime of a new token', () => {
  // The node's time is two seconds into epoch 10, and an epoch lasts five seconds.
  test.each([
    { epoch: 10, epochTolerance: 1, matTtlMs: 5_000, ttlMs: 5_000 },
    { epoch: 11, epochTolerance: 1, matTtlMs: 5_000, ttlMs: 5_000 },
    { epoch: 9, epochTolerance: 1, matTtlMs: 5_000, ttlMs: 2_999 },
    { epoch: 10, epochTolerance: 0, matTtlMs: 5_000, ttlMs: 2_999 },
    { epoch: 10, epochTolerance: 1, matTtlMs: 3_600_000, ttlMs: 7_999 },
    { epoch: 8, epochTolerance: 1, matTtlMs: 5_000, ttlMs: 0 },
  ])('is shortened only where its epoch ends first: %o', ({ epoch, ttlMs, ...change }) => {
    const { world } = createValidator();
    const config = { ...world.config, parameters: { ...world.config.parameters, ...change } };
    expect(newToken({ ...world, config }, { ...claim, epoch }, fields.issuers).ttlMs).toBe(ttlMs);
  });

  test('is not shortened in the last millisecond of its epoch, because version 0.10 would not co-sign it', async () => {
    const { clock, world } = createValidator();
    await clock.advance(2_999);
    expect(newToken(world, claim, fields.issuers).ttlMs).toBe(5_000);
  });
});

test('a validator issues, co-signs and verifies by the rules of its current membership, if they are binding', () => {
  const node = createValidator();
  const { world } = node;
  const commitments = [1, 2].map((index) => ({ index, hiding: '00'.repeat(32), binding: '00'.repeat(32) }));
  const adopt = (parameters: Record<string, unknown>, hasBindingParameters = true) =>
    node.setMembers({ groupKey: groupSigner.publicKey, settings: { preset: 'lab', parameters, hasBindingParameters } });
  for (const region of ['north', 'south']) {
    adopt({ matRegion: region, matTtlMs: 1_000, onlyMeasuredKeys: true });
    const token = newToken(world, claim, fields.issuers);
    expect(token).toMatchObject({ region, ttlMs: 1_000 });
    expect(validateSignRequest(world, { token: toBase64(tokenOf(token)), commitments }).region).toBe(region);
    expect([verifyToken(world, tokenOf(token)), verifyToken(world, tokenOf())]).toEqual(['ok', 'region']);
    expect(readVerifierState(world, {})).toMatchObject({ region, ttlMs: 1_000 });
    expect(() => assertChannelAllowed(world, { channel: 'test', epoch: 10 })).toThrow('onlyMeasuredKeys');
  }
  adopt({ matRegion: 'north' }, false);
  expect(verifyToken(world, tokenOf())).toBe('ok');
});

describe('co-signing', () => {
  const commitments = [1, 2].map((index) => ({ index, hiding: '00'.repeat(32), binding: '00'.repeat(32) }));
  const requestOf = (change: Partial<MatFields>) => ({ token: toBase64(tokenOf(change)), commitments });

  test.each([-1_000, 1_000])('accepts a token dated %i ms from now', (offsetMs) => {
    expect(validateSignRequest(createValidator().world, requestOf({ issuedAtMs: startMs + offsetMs })).epoch).toBe(10);
  });

  test.each([2_999, 5_000])('accepts %i ms for the previous epoch, which version 0.10 does not shorten', (ttlMs) => {
    expect(validateSignRequest(createValidator().world, requestOf({ epoch: 9, ttlMs })).ttlMs).toBe(ttlMs);
  });

  test.each<[string, Partial<MatFields>, object]>([
    ['a device as issuer', { issuers: ['device-1', 'validator-2'].map(macOf) }, { field: 'issuers' }],
    ['only other issuers', { issuers: ['validator-1', 'validator-3'].map(macOf) }, { field: 'issuers' }],
    ['fewer issuers than signers', { issuers: [macOf('validator-2')] }, { field: 'issuers' }],
    ['more issuers than signers', { issuers: [...fields.issuers, macOf('validator-3')] }, { field: 'issuers' }],
    ['another region', { region: 'other' }, { field: 'region' }],
    ['a longer lifetime', { ttlMs: 5_001 }, { field: 'ttlMs' }],
    ['a past issue time', { issuedAtMs: startMs - 1_001 }, { field: 'issuedAtMs' }],
    ['a future issue time', { issuedAtMs: startMs + 1_001 }, { field: 'issuedAtMs' }],
    ['a future epoch', { epoch: 12 }, { epoch: 12 }],
  ])('refuses a token with %s', async (_, change, details) => {
    await expect(
      createValidator().load(mat).request('validator-1', 'signer.sign', requestOf(change)),
    ).rejects.toMatchObject({ details });
  });

  test('checks the proof itself instead of trusting the coordinator', async () => {
    const request = { ...requestOf({}), proof: '00'.repeat(32) };
    await expect(createValidator().load(mat).request('validator-1', 'signer.sign', request)).rejects.toMatchObject({
      code: 'BAD_PROOF',
    });
  });

  test('hides the token from anyone who inspects the signer', async () => {
    const node = createValidator(thresholdKey.shares[1]);
    // The request fails, because no signer runs in this test.
    await expect(node.load(mat).request('validator-1', 'signer.sign', requestOf({}))).rejects.toThrow();
    const displayedEvents = JSON.stringify(toBoundedPlainData(node.events, 10_000).value);
    expect(displayedEvents).toContain('operation.requested');
    expect(displayedEvents).not.toContain(toHex(fields.matId));
  });

  test('uses a prepared nonce only once', async () => {
    const node = createValidator(thresholdKey.shares[1]);
    const { effects } = node.load(signer);
    await effects.loadKeyShare(undefined, new AbortController().signal);
    const run = (operation: SignerOperation): SignerResult => {
      effects.runOperations({ requests: [{ requestId: 1, replyTo: 'mat', operation }] });
      return (node.events.pop() as { outcome: SignerResult }).outcome;
    };
    const [own] = (run({ type: 'prepare', count: 1 }) as { value: [Commitment] }).value;
    const both = [{ index: 1, hiding: groupSigner.publicKey, binding: nextGroupKey }, own];
    const items = ['first', 'second'].map((text) => ({ commitments: both, unsignedToken: utf8(text) }));
    const refusal = { message: expect.stringContaining('no unused nonces') };
    expect(run({ type: 'sign', items })).toMatchObject({ value: [{ value: expect.any(Uint8Array) }, refusal] });
    expect(run({ type: 'sign', items })).toMatchObject({ value: [refusal, refusal] });
  });

  test('checks each token of a batch, and signs only the acceptable ones', async () => {
    const node = createValidator(thresholdKey.shares[1]);
    const more = [requestOf({}), requestOf({ region: 'other' }), { ...requestOf({}), proof: claim.proof }];
    const request = { ...requestOf({}), proof: '00'.repeat(32), more };
    const reply = createSignatureShares(node.world, 'validator-1', request);
    await node.clock.settle();
    expect(node.events).toMatchObject([{ request: { operation: { items: { length: 2 } } } }]);
    settleSignerOperation(node.world, 1, { value: [{ value: filled(32, 1) }, { value: filled(32, 2) }] });
    expect(await reply).toHaveProperty('parts', [
      { refused: expect.stringContaining('proof') },
      '01'.repeat(32),
      { refused: expect.stringContaining('region') },
      '02'.repeat(32),
    ]);
  });
});

describe('coordinating', () => {
  const commitmentAt = (index: number): Commitment => ({ index, hiding: filled(32, 1), binding: filled(32, 2) });

  test.each([
    ['the same group key', thresholdKey.groupKey, 3, ['validator-3']],
    ['another group key', nextGroupKey, 3, []],
    ["the coordinator's own index", thresholdKey.groupKey, 2, []],
    ['an index beyond the last share', thresholdKey.groupKey, 4, []],
  ])('checks commitments with %s', async (_, groupKey, index, accepted) => {
    const node = createValidator(thresholdKey.shares[1]);
    node.connect('validator-3').answer('signer.prepare', () => ({
      groupKey: toHex(groupKey),
      commitments: [commitmentToJson(commitmentAt(index))],
    }));
    const pool = collectCommitments(node.world, new AbortController().signal);
    await node.clock.advance(5_000);
    expect(Object.keys(await pool)).toEqual(accepted);
  });

  test('forwards the proof to the signers, and blames only the signer of an invalid share', async () => {
    const node = createValidator(thresholdKey.shares[1]);
    const requests: unknown[] = [];
    const signers = [1, 3].map((index) => ({ name: `validator-${index}`, commitments: [commitmentAt(index)] }));
    for (const { name } of signers) {
      node.connect(name).answer('signer.sign', ({ payload }) => {
        requests.push(payload);
        return { part: '00'.repeat(32) };
      });
    }
    void pendingTokens(node.world).submit(claim, { timeoutMs: 5_000, start: () => {} });
    const round = runSigningRound(node.world, { requestIds: [1], signers });
    settleSignerOperation(node.world, 2, { value: [commitmentAt(2)] });
    await node.clock.settle();
    expect(requests).toMatchObject([{ proof: claim.proof }, { proof: claim.proof }]);
    settleSignerOperation(node.world, 3, { value: [{ message: 'invalid share', signers: [3] }] });
    expect(await round).toMatchObject({ signed: [], faulty: ['validator-3'], unresponsive: [] });
  });
});
