/** Tests each revocation rule of a snapshot alone, and each time limit at its boundary. */

import { expect, test } from 'vitest';
import { fromBase64 } from '../../../protocol/bytes.ts';
import { type Envelope, signEnvelope } from '../../../protocol/membership/envelope.ts';
import { signAdminProof } from '../../../protocol/membership/sign.ts';
import type { AdminProofFields } from '../../../protocol/membership/types.ts';
import { verifyAdminProof, verifySuccessor } from '../../../protocol/membership/verify.ts';
import {
  adminId,
  envelopeOf,
  memberOf,
  members,
  nowMs,
  ns,
  proof,
  proofFields,
  refusal,
  stranger,
  system,
  systemKey,
  verify,
} from '../../support/cluster/membership.ts';

const device = members[2]!;
const unused = memberOf('device-2', 'device', 4);

test.each([
  ['issuer_peer_id', adminId],
  ['members.0.peer_id', members[0]!.peerId],
  ['members.2.peer_id', device.peerId],
  ['members.2.nats_key', device.natsKey],
])('a snapshot is rejected if only its %s is revoked', (field, key) => {
  for (const revoked of [[key], [unused.peerId, key]])
    expect(refusal(() => verify(envelopeOf({ revoked })))).toMatchObject({
      code: 'MEMBERSHIP_KEY_REVOKED',
      details: { field },
    });
});

test.each([
  ['a revoked key', unused.peerId],
  ['the peer key of a member', device.peerId],
  ['the NATS key of a member', device.natsKey],
])('an operator or viewer cannot use %s', (_, key) => {
  for (const role of ['operator', 'viewer']) {
    const logins = { operator: unused.natsKey, viewer: unused.natsKey, [role]: key };
    expect(refusal(() => verify(envelopeOf({ logins, revoked: [unused.peerId] })))).toMatchObject({
      code: 'MEMBERSHIP_SHARED_KEY',
      details: { field: `logins.${role}` },
    });
  }
});

const nowNs = ns(nowMs);
const skewNs = ns(60_000);
const withProof = (issuedAtNs: bigint, change: Partial<AdminProofFields>) =>
  envelopeOf({ issuedAtNs }, signAdminProof({ ...proofFields, ...change }, system));

test.each<[string, string, (excessNs: bigint) => Envelope]>([
  ['its expiry', 'MEMBERSHIP_EXPIRED', (excess) => envelopeOf({ expiresAtNs: nowNs + 1n - excess })],
  ['the clock skew', 'MEMBERSHIP_FROM_FUTURE', (excess) => envelopeOf({ issuedAtNs: nowNs + skewNs + excess })],
  ['the proof expiry', 'ADMIN_PROOF_EXPIRED', (excess) => withProof(nowNs - 9n, { validToNs: nowNs - excess })],
  ['the proof expiry, when issued', 'ADMIN_PROOF_EXPIRED', (excess) => withProof(nowNs + excess, { validToNs: nowNs })],
  [
    'the proof start',
    'ADMIN_PROOF_NOT_YET_VALID',
    (excess) => withProof(nowNs + 9n, { validFromNs: nowNs + skewNs + excess }),
  ],
  [
    'the proof start, when issued',
    'ADMIN_PROOF_NOT_YET_VALID',
    (excess) => withProof(nowNs - skewNs - excess, { validFromNs: nowNs }),
  ],
])('a snapshot is rejected one nanosecond beyond %s', (_, code, build) => {
  expect(verify(build(0n)).seq).toBe(1);
  expect(refusal(() => verify(build(1n))).code).toBe(code);
});

test('an admin proof that is verified on its own expires too', () => {
  expect(refusal(() => verifyAdminProof(proof, { systemKey, nowMs: nowMs + 3_600_001 })).code).toBe(
    'ADMIN_PROOF_EXPIRED',
  );
});

test('a successor may be dated in the future only if the current snapshot is', () => {
  const issuedAtNs = nowNs + 2n * skewNs;
  const envelope = envelopeOf({ issuedAtNs });
  const time = { atMs: nowMs, isSynchronized: true };
  const current = verify(envelopeOf({}));
  expect(verifySuccessor(envelope, { systemKey, time }, { ...current, issuedAtNs }).seq).toBe(1);
  expect(refusal(() => verifySuccessor(envelope, { systemKey, time }, current)).code).toBe('MEMBERSHIP_FROM_FUTURE');
});

test.each([
  ['a valid', system, 2],
  ['a forged', stranger, 1],
])('%s countersignature of the system key determines the weight', (_, signer, weight) => {
  const envelope = envelopeOf();
  const { sig } = signEnvelope(envelope.payloadType, fromBase64(envelope.payload), signer).signatures[0]!;
  expect(verify({ ...envelope, signatures: [...envelope.signatures, { keyid: systemKey, sig }] }).weight).toBe(weight);
});
