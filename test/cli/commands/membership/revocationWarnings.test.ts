/** A command that revokes something says which validators will not enforce it. */
import { expect, test } from 'vitest';
import { revocationWarnings } from '../../../../cli/commands/membership/revocationWarnings.ts';
import type { PushResult } from '../../../../cluster/membership/heldMembership.ts';
import { withoutMember, withRevokedGroupKey, withRevokedMember } from '../../../../protocol/membership/successor.ts';
import type { Snapshot } from '../../../../protocol/membership/types.ts';
import { filled, firstSnapshot } from '../../../support/cluster/testNode.ts';

const groupKey = filled(32, 1);
const results: readonly PushResult[] = [
  { node: 'validator-1', taken: false, error: { code: 'ASK_TIMEOUT', message: 'late' } },
  { node: 'validator-2', taken: true, error: null },
  { node: 'validator-3', taken: false, error: { code: 'NO_RESPONDERS', message: 'down' } },
];

test.each<[string, Partial<Snapshot>, readonly RegExp[]]>([
  ['a routine change', { ...withoutMember(firstSnapshot, 'validator-3'), groupKey }, []],
  [
    'a device',
    withRevokedMember(firstSnapshot, 'device-1'),
    [/^validator-1, validator-3: did not confirm.* tokens of device-1/],
  ],
  [
    'a validator',
    { ...withRevokedMember(firstSnapshot, 'validator-3'), groupKey },
    [/^validator-1: .*previous token key and the device keys/],
  ],
  [
    'the token key',
    { ...withRevokedGroupKey(firstSnapshot), groupKey },
    [/^validator-1, validator-3: .*previous token key and the device keys/],
  ],
  [
    'a validator but not its token key',
    withRevokedMember(firstSnapshot, 'validator-3'),
    [/^validator-1/, /mat redeal/],
  ],
])('the warnings for %s', (_, change, patterns) => {
  expect(revocationWarnings(firstSnapshot, { ...firstSnapshot, ...change }, results)).toEqual(
    patterns.map((pattern) => expect.stringMatching(pattern)),
  );
});
