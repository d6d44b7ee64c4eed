/** Votes, certificates and proofs survive their encoding, with more validators than fit in one byte of the bitmap. */
import { beforeEach, expect, test, vi } from 'vitest';
import { blockHash, certify, encodeProven, TestChain, ValidatorSet, votedBytes } from '../../../ledger.ts';
import { concatBytes, fromUtf8 } from '../../../protocol/bytes.ts';
import { createSigner } from '../../../protocol/crypto.ts';
import { encodeHeader } from '../../../protocol/ledger/block.ts';
import {
  decodeProven,
  decodeSetChanges,
  encodeCertificate,
  encodeSetChanges,
  findCertificateFault,
  findProofFault,
  isVoteValid,
  type RecoveryLookup,
  readCertificate,
} from '../../../protocol/ledger/certificate.ts';
import { WireReader } from '../../../protocol/tlv.ts';

const signers = Array.from({ length: 10 }, (_, index) => createSigner(new Uint8Array(32).fill(index)));
const validators = signers.map(({ publicKey }) => ({ key: publicKey, power: 1 }));
let set: ValidatorSet;
beforeEach(() => {
  set = new ValidatorSet(0, validators);
});
const ballot = { phase: 'prepare', set: 0, view: 2, height: 3, block: new Uint8Array(32) } as const;
const voteOf = (voter: number) => ({ ballot, voter, signature: signers[voter]!.sign(votedBytes('test', ballot)) });
const manyValidators = (length: number) =>
  Array.from({ length }, (_, index) => ({ key: Uint8Array.of(index >> 8, index, ...new Uint8Array(30)), power: 1 }));

const createChain = () => new TestChain({ hasState: false, validators: 1 }).extend(2);
const invalidField = (field: string, text: string) =>
  expect.objectContaining({
    code: 'WIRE_FIELD',
    details: expect.objectContaining({ field }),
    message: expect.stringContaining(text),
  });

test('votes in any order form a certificate, and a repeated vote counts once', () => {
  const certificateOf = (voters: number[]) =>
    readCertificate(new WireReader(encodeCertificate(certify(ballot, voters.map(voteOf), set))));
  const certificate = certificateOf([9, 0, 8, 1, 7, 3, 2, 9]);
  expect(certificate.signers).toEqual(Uint8Array.of(0b1000_1111, 0b11));
  expect(findCertificateFault('test', certificate, () => set)).toBeUndefined();
  expect(findCertificateFault('test', certificateOf([9, 0, 8, 1, 7, 3, 9]), () => set)).toBe('no_quorum');
});

test('the voters of a recovery replace a known set, if the authorisation is valid', () => {
  const voters = new ValidatorSet(0, validators.slice(0, 1));
  const recovery = Uint8Array.of(7, 8);
  const bytes = encodeCertificate({ ...certify(ballot, [voteOf(0)], voters), recovery });
  const faultOf = (known: ValidatorSet | undefined, lookUpRecovery?: RecoveryLookup) =>
    findCertificateFault('test', readCertificate(new WireReader(bytes)), () => known, lookUpRecovery);
  const authorise = vi.fn(() => voters);
  expect([faultOf(set, authorise), faultOf(undefined, authorise)]).toEqual([undefined, 'unknown_set']);
  expect(authorise.mock.calls).toEqual([[recovery, set, ballot.height]]);
  expect([faultOf(set), faultOf(set, () => undefined)]).toEqual(['unknown_set', 'unknown_set']);
});

test("a vote is valid only with its own voter's signature", () => {
  expect([4, 5, 10].map((voter) => isVoteValid('test', { ...voteOf(4), voter }, set))).toEqual([true, false, false]);
  expect(fromUtf8(votedBytes('test', ballot))).toContain('ledger_vote');
});

test('a key belongs to a set only if every byte matches', () => {
  const { publicKey } = signers[3]!;
  expect([publicKey, publicKey.with(31, publicKey[31]! ^ 1)].map((key) => set.indexOf(key))).toEqual([3, -1]);
});

test('both kinds of proof are decoded, and a child must be from the very next view', () => {
  const chain = createChain();
  const proven = chain.proven();
  const { header } = proven;
  const proofWithChildIn = (view: number) => {
    const child = { ...header, height: header.height + 1, view, parent: blockHash(header) };
    const childPrepared = chain.certificate(child, 'prepare');
    return { header, proof: { kind: 'consecutive', prepared: proven.proof.prepared, child, childPrepared } } as const;
  };
  const proofs = [proven, proofWithChildIn(header.view + 1), proofWithChildIn(header.view + 2)];
  const decoded = proofs.map((one) => decodeProven(encodeProven(one)));
  expect(decoded).toEqual(proofs);
  const faults = decoded.map((one) => findProofFault('test', one, chain.sets.lookup));
  expect(faults).toEqual([undefined, undefined, 'not_consecutive']);
});

test('an unknown kind of proof, an unknown phase and trailing bytes are rejected', () => {
  const proven = createChain().proven();
  const bytes = encodeProven(proven);
  const kindOffset = encodeHeader(proven.header).length;
  expect(() => decodeProven(bytes.with(kindOffset, 9))).toThrow(invalidField('kind', '9, expected 1 or 2'));
  expect(() => decodeProven(bytes.with(kindOffset + 1, 9))).toThrow(invalidField('phase', '9, expected 1 or 2'));
  expect(() => decodeProven(concatBytes(bytes, new Uint8Array(1)))).toThrow();
});

test('a truncated certificate is rejected with the name of the field that is cut off', () => {
  const bytes = encodeCertificate({ ...certify(ballot, [voteOf(0)], set), recovery: new Uint8Array(2) });
  const fieldAt = (length: number): unknown => {
    try {
      return readCertificate(new WireReader(bytes.subarray(0, length)));
    } catch (error) {
      return (error as { details: { field: string } }).details.field;
    }
  };
  const fields = new Set(Array.from(bytes, (_, length) => fieldAt(length)));
  expect([...fields]).toEqual(['phase', 'recovery', 'set', 'view', 'height', 'block', 'signers', 'signature']);
});

test('changes of the validator set are decoded up to the largest set', () => {
  const proven = createChain().proven();
  const sets = [
    new ValidatorSet(1, manyValidators(1_000)),
    new ValidatorSet(1, [{ ...set.validators[0]!, power: 1_000_000 }]),
  ];
  const bytes = encodeSetChanges(sets.map((next) => ({ proven, set: next })));
  expect(decodeSetChanges(bytes).map((change) => [change.set.number, change.set.hash])).toEqual(
    sets.map(({ hash }) => [1, hash]),
  );
  const countOffset = 4 + encodeProven(proven).length;
  expect(() => decodeSetChanges(bytes.with(countOffset + 1, 1_001 & 0xff))).toThrow(
    invalidField('validators', '1001, more than 1000'),
  );
});

test('a decoded set keeps its keys when the buffer is reused', () => {
  const bytes = encodeSetChanges([{ proven: createChain().proven(), set }]);
  const [change] = decodeSetChanges(bytes);
  bytes.fill(0);
  expect(change?.set.validators).toEqual(validators);
});

test.each([
  ['validators', '1001, expected 1 to 1000', manyValidators(1_001)],
  ['validators.key', 'the same key appears twice', [...manyValidators(1), ...manyValidators(1)]],
  ['validators.key', '31 bytes, expected 32', [{ key: new Uint8Array(31), power: 1 }]],
  ['validators.power', '0, expected 1 to 1000000', [{ key: new Uint8Array(32), power: 0 }]],
])('an invalid set is rejected with the field %s and the reason "%s"', (field, reason, invalid) => {
  expect(() => new ValidatorSet(0, invalid)).toThrow(invalidField(field, reason));
});
