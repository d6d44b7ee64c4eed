/** Tests that revoking a device covers the tokens that no validator can list. */
import { expect, test } from 'vitest';
import { keyRotation } from '../../../actors/identity/keyRotation.ts';
import { gossip } from '../../../actors/tokens/gossip.ts';
import { mat } from '../../../actors/tokens/mat.ts';
import { verifyToken } from '../../../actors/tokens/verify.ts';
import { fromBase64, toHex } from '../../../protocol/bytes.ts';
import { cutoffId, Revocations } from '../../../protocol/tokens/mats.ts';
import type { TokenReply } from '../../../protocol/tokens/verbs.ts';
import { localApiOf } from '../../../simulation/invariants/keys.ts';
import { requestRevocation } from '../../support/cluster/revocation.ts';
import { filled, macOf, startMs, TestNode } from '../../support/cluster/testNode.ts';
import { ask, settled, startSimulatedCluster, verdict } from '../../support/cluster/tokens.ts';

const peers = ['validator-1', 'validator-3'];
const emptyList = { tokens: [], last: 0, more: false };
const grant = (node: TestNode, devicePseudonym: string) =>
  node.start(mat).request('operator', 'mat.grant', { devicePseudonym, epoch: 10 });
const revoke = (node: TestNode) => requestRevocation(node, { device: 'device-1' });
const verify = (node: TestNode, { token }: TokenReply) => verifyToken(node.world, fromBase64(token));

test('tokens from before a restart are revoked, but later tokens and those of other devices are not', async () => {
  const before = new TestNode();
  const wanted = { deviceMac: toHex(macOf('device-1')), epoch: 10 };
  const { pseudonym } = await before
    .load(keyRotation, { context: { epoch: 10 } })
    .request('device-1', 'keys.derive', wanted);
  const knownToPeers = '01'.repeat(12);
  const tokens = [
    await grant(before, pseudonym),
    await grant(before, knownToPeers),
    await grant(before, '02'.repeat(12)),
  ];
  const node = before.restart();
  node.load(keyRotation);
  for (const name of peers) node.connect(name).answer('mat.list', () => ({ ...emptyList, pseudonyms: [knownToPeers] }));
  expect(await revoke(node)).toMatchObject({ matIds: [], cutoffs: 2 });
  tokens.push(await grant(node, pseudonym));
  for (const verifier of [node, node.restart()])
    expect(tokens.map((token) => verify(verifier, token))).toEqual(['revoked', 'revoked', 'ok', 'ok']);
});

test('a revocation and a listing name the validator that did not reply', async () => {
  const node = new TestNode();
  node.connect('validator-1').answer('mat.list', () => ({ ...emptyList, pseudonyms: [] }));
  await expect(revoke(node)).rejects.toMatchObject({
    code: 'REVOCATION_INCOMPLETE',
    details: { validators: ['validator-3'] },
  });
  expect(await node.load(gossip).request('operator', 'mat.list', { fresh: true })).toMatchObject({
    unreachable: ['validator-3'],
  });
});

test('revoking a pseudonym is complete while a validator is down', async () => {
  const node = new TestNode();
  node.connect('validator-1').answer('mat.list', () => ({ ...emptyList, pseudonyms: [] }));
  expect(await requestRevocation(node, { devicePseudonym: '01'.repeat(12) })).toMatchObject({ cutoffs: 1 });
});

test('the latest cutoff of a pseudonym applies until it expires', () => {
  const devicePseudonym = filled(12, 1);
  const known = new Revocations(1, [
    [cutoffId(devicePseudonym, startMs), 11],
    [cutoffId(devicePseudonym, startMs - 5_000), 10],
  ]);
  const covers = (issuedAtMs: number) => known.covers({ devicePseudonym, issuedAtMs, matId: filled(16, 1) });
  known.forget(14);
  expect([covers(startMs - 1), covers(startMs)]).toEqual([true, false]);
  known.forget(15);
  expect(covers(startMs - 1)).toBe(false);
});

test('a token is revoked while its issuer is down, and the issuer rejects it after its return', {
  tags: 'slow',
}, async () => {
  const cluster = await startSimulatedCluster({}, 10_500);
  const issuer = localApiOf(cluster, 'validator-2');
  const wanted = { deviceMac: toHex(cluster.member('device-1').mac), epoch: 3 };
  const { token } = await issuer.issue_mat_token(await settled(cluster, issuer.generate_or_get_key_material(wanted)));
  cluster.crash('validator-2');
  await cluster.clock.advance(10);
  await expect(ask(cluster, 'validator-1', 'mat.revoke', { device: 'device-1' })).rejects.toMatchObject({
    details: { matIds: [] },
  });
  cluster.start('validator-2');
  await cluster.clock.advance(3_000);
  for (const node of ['validator-1', 'validator-2']) expect(await verdict(cluster, node, token)).toBe('revoked');
});

test('without the mat actor, and without waiting for it, an incomplete revocation is still reported', async () => {
  const node = new TestNode();
  const reply = node.load(gossip).request('operator', 'mat.revoke', { device: 'device-1' });
  await expect(reply).rejects.toMatchObject({ code: 'REVOCATION_INCOMPLETE' });
  expect(node.clock.elapsed()).toBeLessThan(100);
});

test.each(['mat', 'identity'])('an operator who has stopped %s can still revoke', { tags: 'slow' }, async (name) => {
  const cluster = await startSimulatedCluster({}, 10_500);
  const reply = await ask<TokenReply>(cluster, 'validator-1', 'mat.grant', {
    devicePseudonym: '01'.repeat(12),
    epoch: 3,
  });
  await ask(cluster, 'validator-1', 'supervisor.stop', { id: `validator-1/${name}` });
  expect(await ask(cluster, 'validator-1', 'mat.revoke', { matId: reply.mat.matId })).toEqual({ revoked: true });
  expect(await verdict(cluster, 'validator-2', reply.token)).toBe('revoked');
});
