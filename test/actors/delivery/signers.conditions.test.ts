/** Each condition that a holder's request or an administrator's approval must meet. */
import { describe, expect, test } from 'vitest';
import { RequestVerifier, requestsPerWindowMax } from '../../../actors/delivery/signers.ts';
import { toBase64 } from '../../../protocol/bytes.ts';
import { openCurve } from '../../../protocol/delivery/curve.ts';
import { requestSigningInput } from '../../../protocol/delivery/seal.ts';
import { signAdminProof } from '../../../protocol/membership/sign.ts';
import { encodeNkeyPublic } from '../../../protocol/nkeys.ts';
import { nowMs, ns, proofFields, stranger, system } from '../../support/cluster/membership.ts';
import { publicKeyOf, secretKeyOf, startValidator } from '../../support/delivery/memoryValidator.ts';
import { verdictOf } from '../../support/verdict.ts';

describe('requests', () => {
  const curve = openCurve();
  const clients = ['alice', 'bob'].map((clientId) => ({
    clientId,
    publicKey: publicKeyOf(clientId),
    isApproved: true,
  }));
  const sign = ({ client_id = 'alice', signer = 'alice', cluster = 'lab', nonce = 'n', timestamp = 100_000 } = {}) => {
    const fields = { client_id, nonce, timestamp };
    const signature = curve.sign(secretKeyOf(signer), requestSigningInput(cluster, 'status', fields, ['id']));
    return { ...fields, signature: toBase64(signature) };
  };
  const startVerifier = (startMs = 0, usedCurve = curve) => {
    let timeMs = startMs;
    const verifier = new RequestVerifier({
      cluster: 'lab',
      curve: usedCurve,
      clock: { now: () => timeMs, elapsed: () => timeMs },
      findClient: (name) => clients.find(({ clientId }) => clientId === name),
    });
    const check = (request: ReturnType<typeof sign>, atMs = 100_000) => {
      timeMs = atMs;
      return verdictOf(() => verifier.authenticate('status', request, ['id']));
    };
    return { verifier, check };
  };

  test.each([
    ['is 30 s old', 'accepted', sign({ timestamp: 70_000 })],
    ['is more than 30 s old', 'REQUEST_EXPIRED', sign({ timestamp: 69_999 })],
    ['is dated 30 s ahead', 'accepted', sign({ timestamp: 130_000 })],
    ['is dated more than 30 s ahead', 'REQUEST_EXPIRED', sign({ timestamp: 130_001 })],
    ['names an unknown client', 'CLIENT_UNKNOWN', sign({ client_id: 'carol', signer: 'carol' })],
    ['was signed by another client', 'SIGNATURE_INVALID', sign({ signer: 'bob' })],
    ['was signed for another cluster', 'SIGNATURE_INVALID', sign({ cluster: 'other' })],
    ['has a changed nonce', 'SIGNATURE_INVALID', { ...sign(), nonce: 'other' }],
    ['has a changed timestamp', 'SIGNATURE_INVALID', { ...sign(), timestamp: 100_001 }],
    ['has a changed name', 'SIGNATURE_INVALID', { ...sign({ client_id: 'bob' }), client_id: 'alice' }],
  ])('a request that %s: %s', async (_, verdict, request) => {
    expect(await startVerifier().check(request)).toBe(verdict);
  });

  test.each([
    ['method', 'SIGNATURE_INVALID', 'confirm', 'id', 'alice'],
    ['argument', 'SIGNATURE_INVALID', 'status', 'other', 'alice'],
    ['public key', 'KEY_MISMATCH', 'status', 'id', 'bob'],
  ] as const)('a signature that is used with another %s: %s', async (_, verdict, kind, id, keyOwner) => {
    const { verifier } = startVerifier(100_000);
    expect(await verdictOf(() => verifier.authenticate(kind, sign(), [id], publicKeyOf(keyOwner)))).toBe(verdict);
  });

  test('a request that is dated before a restart is rejected, because its nonce is forgotten', async () => {
    expect(await startVerifier(100_000).check(sign(), 100_001)).toBe('accepted');
    expect(await startVerifier(100_001).check(sign(), 100_001)).toBe('REQUEST_EXPIRED');
  });

  test.each([60_000, 119_999])(
    'a nonce that was used at %i ms is remembered until its request expires',
    async (atMs) => {
      const { check } = startVerifier();
      const request = sign({ timestamp: atMs + 30_000 });
      expect(await check(request, atMs)).toBe('accepted');
      for (const laterMs of [0, 1, 60_000]) expect(await check(request, atMs + laterMs)).toBe('REQUEST_REPEATED');
      expect(await check(request, atMs + 60_001)).toBe('REQUEST_EXPIRED');
    },
  );

  test('neither an invalid request nor another client uses up a nonce', async () => {
    const { check } = startVerifier();
    expect(await check(sign({ signer: 'bob' }))).toBe('SIGNATURE_INVALID');
    expect(await check(sign({ client_id: 'bob', signer: 'bob' }))).toBe('accepted');
    expect(await check(sign())).toBe('accepted');
  });

  test('the rate limit applies to each client and minute', async () => {
    // Hundreds of real signatures would be slow, and the tests above cover them.
    const { check } = startVerifier(0, { ...curve, verify: () => true });
    const request = sign();
    for (let count = 0; count < requestsPerWindowMax; count++)
      expect(await check({ ...request, nonce: String(count) })).toBe('accepted');
    expect(await check(request)).toBe('RATE_LIMITED');
    expect(await check({ ...request, client_id: 'bob' })).toBe('accepted');
    expect(await check(request, 120_000)).toBe('accepted');
  });
});

describe('approvals', () => {
  const key = publicKeyOf('carol');
  const noKey = new Uint8Array();

  test.each([
    ['expires now', 'accepted', { validToNs: ns(nowMs) }],
    ['has expired', 'APPROVAL_NEEDED', { validToNs: ns(nowMs - 1) }],
    ['is for another cluster', 'APPROVAL_NEEDED', { clusterId: 'other' }],
    ['is for another key', 'APPROVAL_NEEDED', { peerId: encodeNkeyPublic(stranger.publicKey) }],
    ['has an earlier generation', 'APPROVAL_NEEDED', { generation: 1 }],
    ['has a later generation', 'accepted', { generation: 3 }],
  ])('an administrator whose authorisation %s: %s', async (_, verdict, change) => {
    const { server, members, approvalOf } = await startValidator();
    members.adminProof.generation = 2;
    const admin_proof = signAdminProof({ ...proofFields, generation: 2, ...change }, system);
    const approval = { ...approvalOf('carol', key), admin_proof };
    expect(await verdictOf(() => server().approvals.verify(approval, 'carol', key, noKey))).toBe(verdict);
  });

  test('an approval needs the system key, covers one exact change, and works once, even after a restart', async () => {
    const { server, approvalOf, restart } = await startValidator();
    const approval = approvalOf('carol', key);
    const check = ({
      name = 'carol',
      newKey = key,
      oldKey = noKey as Uint8Array,
      admin_proof = approval.admin_proof,
    } = {}) => verdictOf(() => server().approvals.verify({ ...approval, admin_proof }, name, newKey, oldKey));
    expect(await check({ admin_proof: signAdminProof(proofFields, stranger) })).toMatch(/^ADMIN_PROOF_/);
    expect(await check({ name: 'dave' })).toBe('APPROVAL_NEEDED');
    expect(await check({ newKey: publicKeyOf('dave') })).toBe('APPROVAL_NEEDED');
    expect(await check({ oldKey: publicKeyOf('dave') })).toBe('APPROVAL_NEEDED');
    expect(await check()).toBe('accepted');
    expect(await check()).toBe('APPROVAL_NEEDED');
    await restart();
    expect(await check()).toBe('APPROVAL_NEEDED');
  });
});

test('a validator that booted in 1970 checks requests against the cluster time', async () => {
  const validator = await startValidator();
  validator.time.isClockLost = true;
  await validator.restart();
  const fields = { client_id: 'alice', nonce: 'n', timestamp: nowMs };
  const signature = toBase64(
    openCurve().sign(secretKeyOf('alice'), requestSigningInput('lab', 'status', fields, ['id'])),
  );
  const { requestVerifier } = validator.server();
  expect(await verdictOf(() => requestVerifier.authenticate('status', { ...fields, signature }, ['id']))).toBe(
    'accepted',
  );
});
