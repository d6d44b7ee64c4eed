/** A removed replica may still reach the server, so the members must ignore what it sends with the old key. */
import { expect, test } from 'vitest';
import { fromUtf8, toHex, utf8 } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import { nkeyOf } from '../../../protocol/identity/identity.ts';
import { encryptedCoordinator } from '../../../replication/server/coordinatorEncrypted.ts';
import { ShareKeyring } from '../../../replication/server/keyring.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { createMemoryServer } from '../../support/replication/members.ts';

const seedOf = (region: string) => sha256(utf8(region));
const publicKeyOf = (region: string) => nkeyOf(seedOf(region)).publicKey;
const membersOf = (...regions: string[]) => new Map(regions.map((region) => [region, publicKeyOf(region)]));

/** `eu` removes `asia`, and `us` has not noticed yet. */
const setUp = async () => {
  const server = createMemoryServer();
  const random = createSeededRandom(1);
  const join = async (region: string) => {
    const key = toHex(seedOf(region));
    const keyring = new ShareKeyring({
      share: 'files',
      region,
      key,
      keys: ['01'.repeat(32)],
      random,
      onKeys: () => {},
    });
    const link = server.link(() => true);
    const coordinator = encryptedCoordinator(link, keyring, 'files');
    await coordinator.setEntry(`region.${region}`, publicKeyOf(region));
    return coordinator;
  };
  const eu = await join('eu');
  const us = await join('us');
  const asia = await join('asia');
  await asia.publish('asia', 'first', utf8('before'));
  expect(await eu.rotateKey?.(membersOf('eu', 'us'))).toBe(true);
  return { eu, us, asia };
};

test('announcements are accepted from a member with the old key, but not from a removed replica', async () => {
  const { eu, us, asia } = await setUp();
  const senders: string[] = [];
  eu.watch(
    () => {},
    ({ region }) => senders.push(region),
  );
  await asia.announce?.('asia', utf8('news'));
  await us.announce?.('us', utf8('news'));
  expect(senders).toEqual(['us']);
});

test("a removed replica's changes count only up to its removal", async () => {
  const { eu, us, asia } = await setUp();
  await asia.publish('asia', 'second', utf8('after'));
  await eu.publish('eu', 'third', utf8('new key'));
  expect((await us.read(1, 3)).map(({ data }) => fromUtf8(data))).toEqual(['before', '', 'new key']);
});

test('a concurrent key rotation cannot readmit a removed replica', async () => {
  const { us } = await setUp();
  expect(await us.rotateKey?.(membersOf('us', 'asia'))).toBe(false);
  expect(await us.members?.()).toEqual(membersOf('eu', 'us'));
});
