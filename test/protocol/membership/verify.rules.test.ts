/** Tests each revocation rule of a snapshot alone, and each time limit at its boundary. */

import { expect, test } from 'vitest';
import { fromBase64 } from '../../../protocol/bytes.ts';
import { type Envelope, signEnvelope } from '../../../protocol/membership/envelope.ts';
import { signAdminProof } from '../../../protocol/membership/sign.ts';
import type { AdminProofFields, SnapshotFields } from '../../../protocol/membership/types.ts';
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

const yearMs = 365 * 86_400_000;
const ofGeneration = (generation: number, change: Partial<SnapshotFields> = {}) =>
  envelopeOf(change, signAdminProof({ ...proofFields, generation }, system));
const rebuilt = (generation: number) => ofGeneration(generation, { rebuild: { base: 0, generation } });

test.each<[string, Envelope, Envelope, string]>([
  ['an authorisation', envelopeOf(), envelopeOf(), 'ADMIN_PROOF_EXPIRED'],
  ['a membership', envelopeOf(), envelopeOf({ expiresAtNs: nowNs + 1n }), 'MEMBERSHIP_EXPIRED'],
  ['a hand-over', envelopeOf(), ofGeneration(1), 'ADMIN_PROOF_EXPIRED'],
  ['a membership of the rebuild that it follows', rebuilt(7), rebuilt(7), 'ADMIN_PROOF_EXPIRED'],
])('an unsynchronised node refuses %s that has expired by its stored time', (_, current, next, code) => {
  const time = { atMs: nowMs + (code === 'MEMBERSHIP_EXPIRED' ? 1 : yearMs), isSynchronized: false };
  expect(refusal(() => verifySuccessor(next, { systemKey, time }, verify(current))).code).toBe(code);
});

test('only an unsynchronised node ignores its time for a newer rebuild', () => {
  const check = (isSynchronized: boolean) =>
    verifySuccessor(rebuilt(8), { systemKey, time: { atMs: nowMs + yearMs, isSynchronized } }, verify(rebuilt(7)));
  expect(check(false).rebuild?.generation).toBe(8);
  expect(refusal(() => check(true)).code).toBe('ADMIN_PROOF_EXPIRED');
});

test("the current snapshot's future date expires any successor except a newer rebuild", () => {
  const current = { ...verify(envelopeOf()), issuedAtNs: ns(nowMs + 5 * yearMs) };
  const expected = { systemKey, time: { atMs: nowMs, isSynchronized: true } };
  expect(verifySuccessor(rebuilt(7), expected, current).rebuild?.generation).toBe(7);
  expect(refusal(() => verifySuccessor(ofGeneration(1), expected, current)).code).toBe('ADMIN_PROOF_EXPIRED');
});

test.each([
  ['a valid', system, 2],
  ['a forged', stranger, 1],
])('%s countersignature of the system key determines the weight', (_, signer, weight) => {
  const envelope = envelopeOf();
  const { sig } = signEnvelope(envelope.payloadType, fromBase64(envelope.payload), signer).signatures[0]!;
  expect(verify({ ...envelope, signatures: [...envelope.signatures, { keyid: systemKey, sig }] }).weight).toBe(weight);
});
