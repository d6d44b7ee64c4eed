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
  const readRegistration = async (name: string) => {
    const publicKey = members.get(name);
    const firstSealer = keyring.sealers.at(-1);
    if (publicKey === undefined || firstSealer === undefined) return undefined;
    return { purpose: name, ciphertext: firstSealer.seal(name, utf8(publicKey)) };
  };
  return { keyring, saved, apply: (entry: string) => keyring.applyRotation(entry, readRegistration) };
};
const lastMessage = { stream: 'first', sequence: 10 };
const rotation = open('eu').keyring.createRotation(members, members, lastMessage);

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
  ['a removed replica before its removal', true, 'asia', false, { sequence: 10 }],
  ['a removed replica after its removal', false, 'asia', false, { sequence: 11 }],
  ['a removed replica in a recreated stream', false, 'asia', false, { sequence: 1, stream: 'second' }],
  ['a member that still uses the old key', true, 'eu', false, { sequence: 11 }],
  ['a replica that was invited with the new key', true, 'africa', true, { sequence: 11 }],
])(
  'data from %s is accepted, before and after a restart: %s',
  async (_, isAccepted, region, usesCurrentKey, position) => {
    const first = open('us');
    await first.apply(rotation);
    const restarted = open('us', first.saved);
    await restarted.apply(rotation);
    for (const { keyring } of [first, restarted])
      expect(
        keyring.isMember(region, usesCurrentKey) || keyring.predatesRemoval(region, { ...lastMessage, ...position }),
      ).toBe(isAccepted);
  },
);

test.each([
  ['was changed', rotation.replace('"sequence":10', '"sequence":11')],
  ['was signed with another key', open('eu', { signer: 'asia' }).keyring.createRotation(members, members, lastMessage)],
  ['has an unknown author', open('asia').keyring.createRotation(members, members, lastMessage)],
  ['is for another sync group', open('eu', { share: 'other' }).keyring.createRotation(members, members, lastMessage)],
])('a rotation that %s is ignored', async (_, entry) => {
  const { keyring, apply } = open('us');
  await apply(entry);
  expect([keyring.sealers.length, keyring.isMember('asia', false)]).toEqual([1, true]);
});
