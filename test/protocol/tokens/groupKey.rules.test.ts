/** Tests the signing threshold, and that a membership reveals each key share only to its validator. */

import { expect, test } from 'vitest';
import { toHex } from '../../../protocol/bytes.ts';
import { DecryptionError } from '../../../protocol/cryptoTypes.ts';
import { getMemberByName } from '../../../protocol/membership/successor.ts';
import {
  adjustThreshold,
  dealTokenKey,
  defaultThreshold,
  type GroupShare,
  openRouteSecret,
  openTokenShare,
  parseGroupShare,
} from '../../../protocol/tokens/groupKey.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { filled, firstSnapshot, identityOf } from '../../support/cluster/testNode.ts';

const random = createSeededRandom(1);

test.each([
  [1, 1],
  [2, 1],
  [3, 2],
  [4, 3],
  [5, 3],
  [6, 4],
])('%i validators have a default threshold of %i', (validators, threshold) => {
  expect(defaultThreshold(validators)).toBe(threshold);
});

test.each([
  [1, 1, 2, 1],
  [1, 2, 3, 2],
  [1, 2, 1, 1],
  [1, 3, 4, 1],
  [2, 5, 7, 2],
  [2, 5, 1, 1],
  [2, 3, 4, 3],
  [3, 4, 3, 2],
  [3, 3, 2, 2],
  [4, 4, 5, 4],
  [3, 3, 7, 4],
])('a threshold of %i out of %i becomes, for %i validators, %i', (before, validatorsBefore, validators, after) => {
  expect(adjustThreshold(before, validatorsBefore, validators)).toBe(after);
});

test('dealt secrets are absent from the public template, and open only for their validator', async () => {
  const routeSecret = filled(32, 9);
  const { shares, tokenShares } = await dealTokenKey(
    firstSnapshot.members,
    (length) => random.bytes(length),
    1,
    routeSecret,
  );
  const openerOf = (name: string) => ({
    publicKey: getMemberByName(firstSnapshot, name).kexKey,
    agree: identityOf(name).agree,
  });
  const share = shares.get('validator-1')!;
  const { seed } = (await parseGroupShare(share)) as Extract<GroupShare, { scheme: 'ed25519' }>;
  expect(toHex(tokenShares.template)).not.toContain(toHex(seed));
  for (const [open, secret] of [
    [openTokenShare, share],
    [openRouteSecret, routeSecret],
  ] as const) {
    expect(open(tokenShares, 'validator-1', openerOf('validator-1'))).toEqual(secret);
    expect(open(tokenShares, 'device-1', openerOf('device-1'))).toBeUndefined();
    expect(() => open(tokenShares, 'validator-1', openerOf('validator-2'))).toThrow(DecryptionError);
  }
  const tampered = { ...tokenShares, template: tokenShares.template.with(0, 0) };
  expect(() => openTokenShare(tampered, 'validator-1', openerOf('validator-1'))).toThrow(DecryptionError);
});
