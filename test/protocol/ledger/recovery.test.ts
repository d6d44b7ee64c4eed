/** Each condition under which a node accepts a certificate from a ledger recovery. */
import { expect, test } from 'vitest';
import { KnownSets } from '../../../actors/ledger/validatorSets.ts';
import { fromBase64, fromUtf8, toHex, utf8 } from '../../../protocol/bytes.ts';
import type { Signer } from '../../../protocol/cryptoTypes.ts';
import { generateNkey } from '../../../protocol/identity/identity.ts';
import {
  certify,
  encodeCertificate,
  findCertificateFault,
  readCertificate,
  ValidatorSet,
  votedBytes,
} from '../../../protocol/ledger/certificate.ts';
import {
  encodeRecovery,
  ledgerValidatorsOf,
  needsRecovery,
  needsSystemKey,
  type RecoveryFields,
  signRecovery,
  verifyRecovery,
} from '../../../protocol/ledger/recovery.ts';
import { issueAdminProof } from '../../../protocol/material.ts';
import { signEnvelope } from '../../../protocol/membership/envelope.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import { WireReader } from '../../../protocol/tlv.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import { members } from '../../support/cluster/membership.ts';

const random = createSeededRandom(1);
const newKey = () => generateNkey((length) => random.bytes(length));
const newSigner = () => nkeySigner(newKey().seed);
const validatorsOf = (signers: readonly Signer[]) => signers.map(({ publicKey }) => ({ key: publicKey, power: 1 }));

const chain = 'lab';
const systemKey = newKey();
const adminKey = newKey();
const admin = nkeySigner(adminKey.seed);
const lost = newSigner();
const survivor = newSigner();
const newcomers = [newSigner(), newSigner(), newSigner()];
const voters = [...newcomers, survivor];
const set = new ValidatorSet(0, validatorsOf([lost, survivor]));
const appointment = { cluster: chain, admin: adminKey.publicKey, fromNs: 10n ** 18n };
const fields: RecoveryFields = {
  chain,
  set,
  afterHeight: 4,
  voters: validatorsOf(voters),
  issuedAtMs: 1e12,
  adminProof: issueAdminProof(appointment, systemKey),
};
const trusting = new KnownSets(createMemoryStore(), set.validators, 'ledger', {
  chain,
  systemKey: systemKey.publicKey,
});

const authorise = (changes: Partial<RecoveryFields> = {}, signers: [Signer, ...Signer[]] = [admin]) =>
  encodeRecovery(signRecovery({ ...fields, ...changes }, signers));

/** Encodes, decodes and verifies a certificate for block 5. */
const faultOf = (recovery: Uint8Array, signers = voters, sets = trusting) => {
  const ballot = { phase: 'commit', set: 0, view: 9, height: 5, block: new Uint8Array(32) } as const;
  const votes = signers.map(({ sign }, voter) => ({ ballot, voter, signature: sign(votedBytes(chain, ballot)) }));
  const bytes = encodeCertificate({ ...certify(ballot, votes, set), recovery });
  return findCertificateFault(chain, readCertificate(new WireReader(bytes)), sets.lookup, sets.recoveryVoters);
};

const expectRefusal = (recovery: Uint8Array, reason: string): void => {
  expect(faultOf(recovery)).toBe('unknown_set');
  expect(() => verifyRecovery(recovery, set, { chain, systemKey: systemKey.publicKey })).toThrow(
    expect.objectContaining({ code: 'LEDGER_RECOVERY_REFUSED', message: expect.stringContaining(reason) }),
  );
};

test('an authorisation keeps the format in which certificates store it', () => {
  const { payloadType, payload } = signRecovery({ ...fields, issuedAtMs: 1e12 + 0.5 }, [admin]);
  expect(payloadType).toBe('application/vnd.isochron.ledger-recovery+json');
  expect(JSON.parse(fromUtf8(fromBase64(payload)))).toEqual({
    cluster_id: chain,
    set: 0,
    set_hash: toHex(set.hash),
    after_height: 4,
    voters: voters.map(({ publicKey }) => toHex(publicKey)),
    issued_at_ms: 1e12,
    admin_proof: fields.adminProof,
  });
});

test("only a membership's validators have a vote", () => {
  expect(new Set(ledgerValidatorsOf({ members }))).toEqual(
    new Set(members.slice(0, 2).map(({ peerKey }) => ({ key: peerKey, power: 1 }))),
  );
});

test('a recovery certificate needs the vote of every authorised voter', () => {
  expect(faultOf(authorise())).toBeUndefined();
  expect(faultOf(authorise(), newcomers)).toBe('no_quorum');
  expect(faultOf(authorise(), [...newcomers, lost])).toBe('bad_signature');
});

test.each<[string, Partial<RecoveryFields>, string]>([
  ['another cluster', { chain: 'other' }, 'for another cluster'],
  ['another set number', { set: new ValidatorSet(1, set.validators) }, 'for another validator set'],
  ['a set with other keys', { set: new ValidatorSet(0, validatorsOf([survivor])) }, 'for another validator set'],
  ['an expired administrator', { issuedAtMs: 2e12 }, 'is invalid (admin_proof'],
  ['a self-appointed administrator', { adminProof: issueAdminProof(appointment, adminKey) }, 'is invalid (admin_proof'],
  [
    "another cluster's administrator",
    { adminProof: issueAdminProof({ ...appointment, cluster: 'other' }, systemKey) },
    'for another cluster',
  ],
  ['a duplicate voter', { voters: validatorsOf([survivor, survivor]) }, 'the same key appears twice'],
  ['no voters', { voters: [] }, '0, expected 1 to 1000'],
])('an authorisation that names %s is rejected', (_, changes, reason) => {
  expectRefusal(authorise(changes), reason);
});

test('an authorisation covers only later heights', () => {
  expect(faultOf(authorise({ afterHeight: 5 }))).toBe('unknown_set');
});

test('an authorisation is rejected if it is malformed, signed by a validator or signed as another document type', () => {
  const payload = fromBase64(signRecovery(fields, [admin]).payload);
  expectRefusal(utf8('{'), 'the authorisation is invalid (it is malformed)');
  expectRefusal(authorise({}, [survivor]), 'not signed by an administrator');
  expectRefusal(encodeRecovery(signEnvelope('text/plain', payload, admin)), 'not signed by an administrator');
});

test('without a survivor, the system key must sign too', () => {
  const changes = { voters: validatorsOf(newcomers) };
  expectRefusal(authorise(changes), 'the system key must also sign');
  expect(faultOf(authorise(changes, [admin, nkeySigner(systemKey.seed)]), newcomers)).toBeUndefined();
});

test('a chain without a system key accepts no recovery', () => {
  expect(faultOf(authorise(), voters, new KnownSets(createMemoryStore(), set.validators))).toBe('unknown_set');
});

test.each([
  [1, 0, true, true],
  [2, 1, true, false],
  [3, 2, true, false],
  [3, 1, true, false],
  [4, 3, false, false],
  [4, 2, true, false],
  [4, 1, true, true],
])('of %i validators, %i remain: recovery is needed (%s), with the system key (%s)', (size, remaining, ...expected) => {
  const before = new ValidatorSet(0, validatorsOf(voters.slice(0, size)));
  const after = before.validators.slice(0, remaining);
  expect([needsRecovery(before, after), needsSystemKey(before, after)]).toEqual(expected);
});
