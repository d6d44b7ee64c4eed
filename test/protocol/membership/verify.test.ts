/** Tests that each kind of invalid snapshot has its own error code and identifies the invalid field. */
import { expect, it } from 'vitest';
import { fromBase64, fromUtf8, toBase64, utf8 } from '../../../protocol/bytes.ts';
import { signEnvelope } from '../../../protocol/membership/envelope.ts';
import { signAdminProof } from '../../../protocol/membership/sign.ts';
import {
  adminProofPayloadType,
  type MembershipErrorCode,
  membershipPayloadType,
} from '../../../protocol/membership/types.ts';
import { issuerClockSkewMs, type SnapshotExpectations, verifySuccessor } from '../../../protocol/membership/verify.ts';
import {
  admin,
  adminId,
  envelopeOf,
  firstMember,
  issued,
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
  withMembers,
} from '../../support/cluster/membership.ts';

const envelope = envelopeOf();
const [signature] = envelope.signatures;
const payload = fromBase64(envelope.payload);
/** Signs arbitrary bytes as the administrator. */
const signed = (bytes: Uint8Array) => signEnvelope(membershipPayloadType, bytes, admin);
/** Signs a snapshot in which one field of the first member is replaced. */
const member = (field: string, value: string) => issued((json) => (firstMember(json)[field] = value));
const provedBy = (change: object, signer = system) =>
  envelopeOf({}, signAdminProof({ ...proofFields, ...change }, signer));
const viewerProof = utf8(fromUtf8(fromBase64(proof.payload)).replace('"admin"', '"viewer"'));
const renamed = toBase64(utf8(fromUtf8(payload).replace('device-1', 'device-2')));
const late = ns(nowMs + issuerClockSkewMs) + 10n ** 9n;
const { kexKey, mac, natsKey, peerId } = members[0]!;

type Fault = readonly [field: string, envelope: unknown, expected?: Partial<SnapshotExpectations>];
const faults: Partial<Record<MembershipErrorCode, readonly Fault[]>> = {
  MEMBERSHIP_ENVELOPE_INVALID: [
    ['envelope', undefined],
    ['envelope', 'envelope'],
    ['envelope.signatures', { ...envelope, signatures: [] }],
    ['envelope.signatures', { ...envelope, signatures: new Array(9).fill(signature) }],
    ['envelope.signatures.0.keyid', { ...envelope, signatures: [{ ...signature, keyid: 'admin' }] }],
    ['envelope.payload', { ...envelope, payload: `${envelope.payload.slice(0, -4)}@@@@` }],
  ],
  MEMBERSHIP_PAYLOAD_TYPE: [['payloadType', signEnvelope('application/json', payload, admin)]],
  MEMBERSHIP_SIGNATURE_INVALID: [
    ['signatures', { ...signEnvelope(adminProofPayloadType, payload, admin), payloadType: membershipPayloadType }],
    ['signatures', { ...envelope, payload: renamed }],
    ['issuer_peer_id', issued(() => {}, stranger)],
  ],
  MEMBERSHIP_PAYLOAD_INVALID: [
    ['payload', signed(utf8('{'))],
    ['payload', signed(Uint8Array.of(0x22, 0xff, 0x22))],
    ['payload', signed(utf8('null'))],
    ['payload.seq', issued((json) => (json.seq = '1'))],
    ['payload.issued_at', issued((json) => (json.issued_at = 'yesterday'))],
    ['payload.group_key', issued((json) => (json.group_key = 'AB'))],
    ['payload.members.0.peer_id', member('peer_id', `U${'A'.repeat(55)}`)],
    ['payload.members.0.nats_key', member('nats_key', 'none')],
    ['payload.members.0.mac', member('mac', '02:00')],
    ['payload.members.0.name', withMembers({ name: 'a.b' })],
    ['payload.members.0.role', member('role', 'cluster_head')],
    ['payload.members', envelopeOf({ members: [] })],
  ],
  MEMBERSHIP_WRONG_CLUSTER: [['cluster_id', envelope, { clusterId: 'other' }]],
  MEMBERSHIP_EXPIRED: [['expires_at', envelopeOf({ expiresAtNs: ns(nowMs) })]],
  MEMBERSHIP_FROM_FUTURE: [['issued_at', envelopeOf({ issuedAtNs: late })]],
  MEMBERSHIP_NAME_RESERVED: [['members.2.name', withMembers({}, {}, { name: 'host' })]],
  MEMBERSHIP_RANK_MISSING: [['members.0.rank', withMembers({ rank: undefined })]],
  MEMBERSHIP_RANK_NOT_VALIDATOR: [['members.2.rank', withMembers({}, {}, { rank: 3 })]],
  MEMBERSHIP_DUPLICATE_NAME: [['members.1.name', withMembers({}, { name: 'validator-1' })]],
  MEMBERSHIP_DUPLICATE_MAC: [['members.2.mac', withMembers({}, {}, { mac })]],
  MEMBERSHIP_DUPLICATE_RANK: [['members.1.rank', withMembers({}, { rank: 1 })]],
  MEMBERSHIP_DUPLICATE_PEER: [['members.1.peer_id', withMembers({}, { peerId })]],
  MEMBERSHIP_DUPLICATE_NATS_KEY: [['members.1.nats_key', withMembers({}, { natsKey })]],
  MEMBERSHIP_DUPLICATE_KEX_KEY: [['members.1.kex_key', withMembers({}, { kexKey })]],
  MEMBERSHIP_SHARED_KEY: [['members.1.nats_key', withMembers({}, { natsKey: peerId })]],
  ADMIN_PROOF_MISSING: [
    ['admin_proof', signed(utf8('[]'))],
    ['admin_proof', issued((json) => delete json.admin_proof)],
    ['admin_proof', issued((json) => (json.admin_proof = null))],
  ],
  ADMIN_PROOF_INVALID: [
    ['payloadType', envelopeOf({}, signEnvelope(membershipPayloadType, fromBase64(proof.payload), system))],
    ['admin_proof.role', envelopeOf({}, signEnvelope(adminProofPayloadType, viewerProof, system))],
  ],
  ADMIN_PROOF_UNTRUSTED: [
    ['admin_proof', provedBy({}, stranger)],
    ['admin_proof', provedBy({}, admin)],
    ['admin_proof', envelope, { systemKey: adminId }],
  ],
  ADMIN_PROOF_WRONG_CLUSTER: [['admin_proof.cluster_id', provedBy({ clusterId: 'other' })]],
  ADMIN_PROOF_WRONG_PEER: [['admin_proof.peer_id', envelopeOf({}, proof, stranger)]],
  ADMIN_PROOF_NOT_YET_VALID: [['admin_proof.valid_from', provedBy({ validFromNs: late })]],
  ADMIN_PROOF_EXPIRED: [
    ['admin_proof.valid_to', envelope, { nowMs: Number(proofFields.validToNs / 1_000_000n) + 1 }],
    ['admin_proof.valid_to', envelopeOf({ issuedAtNs: proofFields.validToNs + 1n })],
  ],
};

it.each(Object.entries(faults))('a snapshot is rejected with %s and the invalid field', (code, all) => {
  for (const [field, wrong, expected] of all)
    expect(refusal(() => verify(wrong, expected))).toMatchObject({ code, status: 400, details: { field } });
});

it('a machine whose clock is years behind uses the issue time, and still rejects an expired snapshot', () => {
  const atLeast = (atMs: number) => ({ systemKey, time: { atMs, isSynchronized: false } });
  expect(verifySuccessor(envelope, atLeast(0)).members).toHaveLength(members.length);
  const expired = envelopeOf({ expiresAtNs: ns(nowMs) });
  expect(refusal(() => verifySuccessor(expired, atLeast(nowMs)))).toMatchObject({
    code: 'MEMBERSHIP_EXPIRED',
  });
});
