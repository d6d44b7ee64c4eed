/** The key rotation that removes a replica from an encrypted sync group. */
import { expect, test } from 'vitest';
import { toHex, utf8 } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import { nkeyOf } from '../../../protocol/identity/identity.ts';
import { ShareKeyring } from '../../../replication/server/keyring.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { verdictOf } from '../../support/verdict.ts';

const seedOf = (region: string) => sha256(utf8(region));
const publicKeyOf = (region: string) => nkeyOf(seedOf(region)).publicKey;
const members = new Map(['eu', 'us'].map((region) => [region, publicKeyOf(region)]));

const open = (
  region: string,
  { keys = ['01'.repeat(32)] as readonly string[], share = 'files', signer = region } = {},
) => {
  const saved = { keys };
  const keyring = new ShareKeyring({
    share,
    region,
    key: toHex(seedOf(signer)),
    keys,
    random: createSeededRandom(1),
    onKeys: (next) => {
      saved.keys = next;
    },
  });
  return { keyring, saved, apply: (entry: string) => keyring.applyRotation(entry, async (name) => members.get(name)) };
};
const rotation = open('eu').keyring.createRotation(members, 10);

test('members switch to a key that the removed replica lacks, and can still read old data', async () => {
  const [member, removed] = [open('us'), open('asia')];
  await member.apply(rotation);
  expect(await verdictOf(() => removed.apply(rotation))).toBe('KEY_DIFFERS');
  for (const { keyring } of [member, open('us', member.saved)]) {
    expect(removed.keyring.open('message', keyring.currentSealer.seal('message', utf8('new')))).toBeUndefined();
    expect(keyring.open('message', removed.keyring.currentSealer.seal('message', utf8('old')))).toMatchObject({
      usesCurrentKey: false,
    });
  }
});

test.each([
  ['a removed replica before its removal', true, 'asia', false, 10],
  ['a removed replica after its removal', false, 'asia', false, 11],
  ['a removed replica without a sequence number', false, 'asia', false, undefined],
  ['a member that still uses the old key', true, 'eu', false, 11],
  ['a replica that was invited with the new key', true, 'africa', true, 11],
])(
  'data from %s is accepted, before and after a restart: %s',
  async (_, isAccepted, region, usesCurrentKey, sequence) => {
    const first = open('us');
    await first.apply(rotation);
    const restarted = open('us', first.saved);
    await restarted.apply(rotation);
    for (const { keyring } of [first, restarted])
      expect(keyring.isMember(region, usesCurrentKey, sequence)).toBe(isAccepted);
  },
);

test.each([
  ['was changed', rotation.replace('"sequence":10', '"sequence":11')],
  ['was signed with another key', open('eu', { signer: 'asia' }).keyring.createRotation(members, 10)],
  ['has an unknown author', open('asia').keyring.createRotation(members, 10)],
  ['is for another sync group', open('eu', { share: 'other' }).keyring.createRotation(members, 10)],
])('a rotation that %s is ignored', async (_, entry) => {
  const { keyring, apply } = open('us');
  await apply(entry);
  expect([keyring.sealers.length, keyring.isMember('asia', false)]).toEqual([1, true]);
});
