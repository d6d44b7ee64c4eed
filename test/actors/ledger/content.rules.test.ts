/** Tests each check that a validator applies to the content of a proposed block. */

import { expect, test } from 'vitest';
import { draftBlock, validateBlock } from '../../../actors/ledger/content.ts';
import { revocations } from '../../../actors/tokens/revocations.ts';
import { KeyValueMachine } from '../../../ledger.ts';
import { toHex, utf8 } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import { type BlockHeader, noStateRoot, originOf } from '../../../protocol/ledger/block.ts';
import { ValidatorSet } from '../../../protocol/ledger/certificate.ts';
import { ledgerValidatorsOf } from '../../../protocol/ledger/recovery.ts';
import { decodeDelta, encodeDelta } from '../../../protocol/ledger/state.ts';
import { filled, firstSnapshot, startMs, TestNode } from '../../support/cluster/testNode.ts';

const currentSet = new ValidatorSet(0, ledgerValidatorsOf(firstSnapshot));
const revokedId = filled(16, 1);
const other = utf8('1');

/** Validates an honest block with the given changes. An undefined entry is left out, and a null entry is a deletion. */
const validate = (
  entries: Record<string, Uint8Array | null | undefined>,
  change: Partial<BlockHeader> = {},
  set = currentSet,
) => {
  const { world, store } = new TestNode();
  revocations.of(world).merge([{ matId: revokedId, epoch: 10 }], 10);
  const state = new KeyValueMachine(store);
  const draft = draftBlock(world, state, set)!;
  const delta = new Map(decodeDelta(draft.payload));
  for (const [key, value] of Object.entries(entries)) {
    if (value === undefined) delta.delete(key);
    else delta.set(key, value);
  }
  const payload = encodeDelta(delta);
  const header = {
    height: 1,
    view: 1,
    set: 0,
    proposer: 0,
    parent: originOf('lab'),
    payloadBytes: payload.length,
    payloadRoot: sha256(payload),
    timeMs: draft.timeMs,
    stateRoot: state.rootAfter(payload),
    nextSet: draft.nextSet.hash,
    ...change,
  };
  return validateBlock(world, state, set, { header, payload });
};

test.each<[string | undefined, Partial<BlockHeader>]>([
  [undefined, { timeMs: startMs + 60_000 }],
  ['wrong_time', { timeMs: startMs + 60_001 }],
  ['wrong_time', { timeMs: startMs - 60_001 }],
  ['wrong_state', { stateRoot: noStateRoot }],
  ['wrong_validators', { nextSet: noStateRoot }],
])('a header has the fault %s (%#)', (fault, change) => {
  expect(validate({}, change)).toBe(fault);
});

test.each([
  ['changes the membership', 'membership', other, 'other_membership'],
  ['changes the validators', 'validators', other, 'other_validators'],
  ['deletes the configuration', 'config', null, 'other_config'],
  ['adds an unknown entry', 'entry', other, 'other_entry'],
  ['deletes a current revocation', `revoked.${toHex(revokedId)}`, null, 'other_revocations'],
  ['invents a revocation', `revoked.${'02'.repeat(16)}`, other, 'other_revocations'],
])('a block that %s gets no vote', (_, key, value, fault) => {
  expect(validate({ [key]: value })).toBe(fault);
});

test('a block that changes the validator set must list the new validators', () => {
  const previousSet = new ValidatorSet(0, currentSet.validators.slice(1));
  expect(validate({}, {}, previousSet)).toBeUndefined();
  expect(validate({ validators: undefined }, {}, previousSet)).toBe('wrong_validators');
});

test('only validators have a vote', () => {
  expect(currentSet.validators.map(({ power }) => power)).toEqual([1, 1, 1]);
});
