/** Tests the quorum boundary, and each condition of a certificate, commit proof and validator set change alone. */

import { describe, expect, test } from 'vitest';
import { KnownSets } from '../../../actors/ledger/validatorSets.ts';
import { TestChain } from '../../../ledger.ts';
import { blockHash } from '../../../protocol/ledger/block.ts';
import {
  type Ballot,
  type Certificate,
  type CommitProof,
  findCertificateFault,
  findProofFault,
  type ProofFault,
  type SetChange,
  ValidatorSet,
} from '../../../protocol/ledger/certificate.ts';
import { WireError } from '../../../protocol/tlv.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';

const validatorsWith = (powers: readonly number[]) =>
  powers.map((power, i) => ({ key: new Uint8Array(32).fill(i), power }));
const chain = new TestChain({ hasState: false }).extend(2).changeValidators(4);
const header = chain.blocks.headerAt(2)!;
const prepared = chain.certificate(header, 'prepare');
const committed = chain.certificate(header, 'commit');
const zeros = new Uint8Array(32);
const faultOf = (proof: CommitProof) => findProofFault('test', { header, proof }, chain.sets.lookup);

test.each([
  [1, 1],
  [2, 2],
  [3, 3],
  [4, 3],
  [5, 4],
  [6, 5],
  [7, 5],
  [9, 7],
  [100, 67],
])('%i validators need %i votes for a quorum', (count, quorum) => {
  const set = new ValidatorSet(0, validatorsWith(new Array(count).fill(1)));
  expect([set.isQuorum(quorum - 1), set.isQuorum(quorum)]).toEqual([false, true]);
});

test.each([
  [[0, 1], undefined],
  [[0], 'no_quorum'],
  [[1, 2, 3], 'no_quorum'],
])('with voting powers 6, 1, 1 and 1, the votes of %j have the fault %s', (voters, fault) => {
  const set = new ValidatorSet(
    0,
    chain.validators.map(({ key }, i) => ({ key, power: i === 0 ? 6 : 1 })),
  );
  expect(findCertificateFault('test', chain.certificate(header, 'prepare', voters), () => set)).toBe(fault);
});

test.each([
  ['no validators', []],
  ['a duplicate key', [...validatorsWith([1]), ...validatorsWith([1])]],
  ['a short key', [{ key: new Uint8Array(31), power: 1 }]],
  ['no power', validatorsWith([0])],
  ['fractional power', validatorsWith([1.5])],
  ['excessive power', validatorsWith([1_000_001])],
])('a validator set with %s is rejected', (_, validators) => {
  expect(() => new ValidatorSet(0, validators)).toThrow(WireError);
});

test.each<Partial<Ballot>>([{ phase: 'commit' }, { set: 1 }, { view: 9 }, { height: 9 }, { block: zeros }])(
  'a signature covers every field of the ballot (%#)',
  (change) => {
    expect(findCertificateFault('test', { ...prepared, ...change }, () => chain.sets.lookup(0))).toBe('bad_signature');
  },
);

const child = { ...header, height: 3, view: 3, parent: blockHash(header) };
const childPrepared = chain.certificate(child, 'prepare');

describe.each<[string, Certificate, (certificate: Certificate) => CommitProof]>([
  ['prepare', prepared, (changed) => ({ kind: 'double', prepared: changed, committed })],
  ['commit', committed, (changed) => ({ kind: 'double', prepared, committed: changed })],
  ['child', childPrepared, (changed) => ({ kind: 'consecutive', prepared, child, childPrepared: changed })],
])('the %s certificate of a proof', (_, valid, proofWith) => {
  test.each<[ProofFault | undefined, Partial<Certificate>]>([
    [undefined, {}],
    ['wrong_phase', { phase: valid.phase === 'commit' ? 'prepare' : 'commit' }],
    ['wrong_height', { height: 9 }],
    ['wrong_view', { view: 9 }],
    ['unknown_set', { set: 1 }],
    ['wrong_block', { block: zeros }],
    ['no_quorum', { signers: Uint8Array.of(0b11) }],
    ['bad_signer', { signers: Uint8Array.of(0b11111) }],
    ['bad_signature', { signatures: valid.signatures.with(0, valid.signatures[1]!) }],
    ['bad_signature', { signatures: valid.signatures.slice(0, 3) }],
  ])('has the fault %s (%#)', (fault, change) => {
    expect(faultOf(proofWith({ ...valid, ...change }))).toBe(fault);
  });
});

test('a proof cannot predate its block', () => {
  expect(faultOf({ kind: 'double', prepared: { ...prepared, view: 1 }, committed: { ...committed, view: 1 } })).toBe(
    'wrong_view',
  );
});

test.each([
  ['height', { height: 4 }],
  ['parent', { parent: zeros }],
])('a certified child with a wrong %s proves nothing', (_, change) => {
  const other = { ...child, ...change };
  expect(
    faultOf({ kind: 'consecutive', prepared, child: other, childPrepared: chain.certificate(other, 'prepare') }),
  ).toBe('not_the_child');
});

test.each<[string, Partial<SetChange>, ProofFault | undefined]>([
  ['a valid proof', {}, undefined],
  ['other validators', { set: new ValidatorSet(1, validatorsWith([1])) }, 'unknown_set'],
  ['a skipped number', { set: new ValidatorSet(2, chain.sets.newest.validators) }, 'unknown_set'],
  ['the proof of another block', { proven: { ...chain.proven(header), header: chain.blocks.last! } }, 'wrong_height'],
])('a validator set change with %s is stored only if it is valid', (_, change, fault) => {
  const store = createMemoryStore();
  const sets = new KnownSets(store, chain.validators);
  expect(sets.learn('test', { proven: chain.proven(), set: chain.sets.newest, ...change })).toBe(fault);
  for (const known of [sets, new KnownSets(store, chain.validators)])
    expect(known.following(chain.blocks.last)?.number).toBe(fault === undefined ? 1 : undefined);
});
