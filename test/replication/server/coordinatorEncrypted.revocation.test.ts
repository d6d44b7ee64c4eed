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

test.each([
  ['has no rotation', false],
  ['has an earlier rotation', true],
])('a removal survives a server that was restored from a backup that %s', async (_, hasEarlierRotation) => {
  const random = createSeededRandom(1);
  const saved = new Map<string, { keys: readonly string[]; rotation: string }>();
  const start = async (server: ReturnType<typeof createMemoryServer>, region: string) => {
    const keyring = new ShareKeyring({
      share: 'files',
      region,
      key: toHex(seedOf(region)),
      keys: ['01'.repeat(32)],
      ...saved.get(region),
      random,
      onKeys: (keys, rotation) => saved.set(region, { keys, rotation }),
    });
    const link = server.link(() => true);
    const coordinator = encryptedCoordinator(link, keyring, 'files');
    await coordinator.open();
    return coordinator;
  };
  const [original, restored] = [createMemoryServer(), createMemoryServer()];
  for (const server of [original, restored]) await (await start(server, 'eu')).setEntry('region.eu', publicKeyOf('eu'));
  const remover = await start(original, 'eu');
  if (hasEarlierRotation) {
    await remover.rotateKey?.(membersOf('eu', 'us', 'asia'));
    const entry = await original.link(() => true).getEntry('keys');
    await restored.link(() => true).setEntry('keys', entry?.text ?? '');
  }
  // The removal's sequence number is beyond the end of the backup.
  await remover.publish('eu', 'lost', utf8('lost'));
  await remover.rotateKey?.(membersOf('eu', 'us'));

  // `us` was offline during the removal, and lacks the new key.
  const [asia, us, eu] = [await start(restored, 'asia'), await start(restored, 'us'), await start(restored, 'eu')];
  await asia.publish('asia', 'first', utf8('removed'));
  await us.publish('us', 'second', utf8('old key'));
  expect((await eu.read(1, 2)).map(({ data }) => fromUtf8(data))).toEqual(['', 'old key']);
  await eu.publish('eu', 'third', utf8('new key'));
  expect((await us.read(1, 3)).map(({ data }) => fromUtf8(data))).toEqual(['', 'old key', 'new key']);
  await expect(asia.open()).rejects.toMatchObject({ code: 'KEY_DIFFERS' });
});

test('a concurrent key rotation cannot readmit a removed replica', async () => {
  const { us } = await setUp();
  expect(await us.rotateKey?.(membersOf('us', 'asia'))).toBe(false);
  expect(await us.members?.()).toEqual(membersOf('eu', 'us'));
});
