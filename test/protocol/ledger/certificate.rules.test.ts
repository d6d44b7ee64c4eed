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
const zeros = new Uint8Array(32);

const createFixture = () => {
  const chain = new TestChain({ hasState: false }).extend(2).changeValidators(4);
  const header = chain.blocks.headerAt(2)!;
  const child = { ...header, height: 3, view: 3, parent: blockHash(header) };
  return {
    chain,
    header,
    child,
    prepared: chain.certificate(header, 'prepare'),
    committed: chain.certificate(header, 'commit'),
    childPrepared: chain.certificate(child, 'prepare'),
    faultOf: (proof: CommitProof) => findProofFault('test', { header, proof }, chain.sets.lookup),
  };
};
let sharedFixture: ReturnType<typeof createFixture> | undefined;
/** The first test signs the chain, because mutation testing misses a failure while this file loads. */
const fixture = () => {
  sharedFixture ??= createFixture();
  return sharedFixture;
};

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
  const { chain, header } = fixture();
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
    const { chain, prepared } = fixture();
    expect(findCertificateFault('test', { ...prepared, ...change }, () => chain.sets.lookup(0))).toBe('bad_signature');
  },
);

describe.each(['prepared', 'committed', 'childPrepared'] as const)('the certificate `%s` of a proof', (name) => {
  test.each<[ProofFault | undefined, (valid: Certificate) => Partial<Certificate>]>([
    [undefined, () => ({})],
    ['wrong_phase', ({ phase }) => ({ phase: phase === 'commit' ? 'prepare' : 'commit' })],
    ['wrong_height', () => ({ height: 9 })],
    ['wrong_view', () => ({ view: 9 })],
    ['unknown_set', () => ({ set: 1 })],
    ['wrong_block', () => ({ block: zeros })],
    ['no_quorum', () => ({ signers: Uint8Array.of(0b11) })],
    ['bad_signer', () => ({ signers: Uint8Array.of(0b11111) })],
    ['bad_signature', ({ signatures }) => ({ signatures: signatures.with(0, signatures[1]!) })],
    ['bad_signature', ({ signatures }) => ({ signatures: signatures.slice(0, 3) })],
  ])('has the fault %s (%#)', (fault, change) => {
    const valid = fixture()[name];
    const changed = { ...fixture(), [name]: { ...valid, ...change(valid) } };
    const { prepared, committed, child, childPrepared, faultOf } = changed;
    const proof: CommitProof =
      name === 'childPrepared'
        ? { kind: 'consecutive', prepared, child, childPrepared }
        : { kind: 'double', prepared, committed };
    expect(faultOf(proof)).toBe(fault);
  });
});

test('a proof cannot predate its block', () => {
  const { prepared, committed, faultOf } = fixture();
  expect(faultOf({ kind: 'double', prepared: { ...prepared, view: 1 }, committed: { ...committed, view: 1 } })).toBe(
    'wrong_view',
  );
});

test.each([
  ['height', { height: 4 }],
  ['parent', { parent: zeros }],
])('a certified child with a wrong %s proves nothing', (_, change) => {
  const { chain, child, prepared, faultOf } = fixture();
  const other = { ...child, ...change };
  expect(
    faultOf({ kind: 'consecutive', prepared, child: other, childPrepared: chain.certificate(other, 'prepare') }),
  ).toBe('not_the_child');
});

test.each<[string, (chain: TestChain) => Partial<SetChange>, ProofFault | undefined]>([
  ['a valid proof', () => ({}), undefined],
  ['other validators', () => ({ set: new ValidatorSet(1, validatorsWith([1])) }), 'unknown_set'],
  ['a skipped number', ({ sets }) => ({ set: new ValidatorSet(2, sets.newest.validators) }), 'unknown_set'],
  [
    'the proof of another block',
    (chain) => ({ proven: { ...chain.proven(chain.blocks.headerAt(2)), header: chain.blocks.last! } }),
    'wrong_height',
  ],
])('a validator set change with %s is stored only if it is valid', (_, change, fault) => {
  const { chain } = fixture();
  const store = createMemoryStore();
  const sets = new KnownSets(store, chain.validators);
  expect(sets.learn('test', { proven: chain.proven(), set: chain.sets.newest, ...change(chain) })).toBe(fault);
  for (const known of [sets, new KnownSets(store, chain.validators)])
    expect(known.following(chain.blocks.last)?.number).toBe(fault === undefined ? 1 : undefined);
});
