/** A removed replica knows the old key, and on a user's own NATS server it may still be able to overwrite any entry. */
import { assert, expect, test } from 'vitest';
import { fromUtf8, toHex, utf8 } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import { nkeyOf } from '../../../protocol/identity/identity.ts';
import { encryptedCoordinator } from '../../../replication/server/coordinatorEncrypted.ts';
import { type KeyRotation, parseRotation, signRotation } from '../../../replication/server/keyRotation.ts';
import { ShareKeyring } from '../../../replication/server/keyring.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { createMemoryServer } from '../../support/replication/members.ts';

const seedOf = (region: string) => sha256(utf8(region));
const publicKeyOf = (region: string) => nkeyOf(seedOf(region)).publicKey;
const membersOf = (...regions: string[]) => new Map(regions.map((region) => [region, publicKeyOf(region)]));
const streamStart = { stream: 'one', sequence: 0 };

/** `eu` removes `asia`, and `us` has not noticed yet. */
const setUp = async () => {
  const firstServer = createMemoryServer();
  const random = createSeededRandom(1);
  const saved = new Map();
  /** Starts or restarts a replica. With another `signer`, that replica impersonates `region`. */
  const start = async (region: string, { signer = region, server = firstServer, state = saved.get(signer) } = {}) => {
    const keyring = new ShareKeyring({
      share: 'files',
      region,
      key: toHex(seedOf(signer)),
      keys: ['01'.repeat(32)],
      ...state,
      random,
      onKeys: (keys, rotation) => saved.set(signer, { keys, rotation }),
    });
    const link = server.link(() => true);
    const coordinator = encryptedCoordinator(link, keyring, 'files');
    const register = () => coordinator.setEntry(`region.${region}`, publicKeyOf(signer));
    const read = async () => (await coordinator.read(1, 99)).map(({ data }) => fromUtf8(data));
    const members = async () => (await coordinator.members?.()) ?? new Map();
    return { keyring, link, coordinator, register, read, members };
  };
  const join = async (...args: Parameters<typeof start>) => {
    const replica = await start(...args);
    await replica.register();
    return replica;
  };
  const invite = async (region: string) => {
    const replica = await join(region, { state: { keys: saved.get('eu').keys } });
    await replica.coordinator.open();
    return replica;
  };
  const [eu, us, asia] = [await join('eu'), await join('us'), await join('asia')];
  expect(await eu.coordinator.rotateKey?.(membersOf('eu', 'us'))).toBe(true);
  const removal = parseRotation(saved.get('eu').rotation);
  assert(removal !== undefined);
  return { eu, us, asia, start, join, invite, removal };
};

test.each(['asia', 'us'])('a member ignores a rotation that the removed replica signs as %s', async (author) => {
  const { asia, start, join } = await setUp();
  const impostor = await join(author, { signer: 'asia' });
  await asia.link.setEntry(
    'keys',
    impostor.keyring.createRotation(membersOf('eu', 'us', 'asia'), new Map(), streamStart),
  );
  await asia.coordinator.open();
  expect(asia.keyring.sealers).toHaveLength(2);

  const eu = await start('eu');
  await eu.coordinator.open();
  await eu.coordinator.publish('eu', 'first', utf8('secret'));
  await asia.coordinator.publish('asia', 'second', utf8('change'));
  expect([await eu.read(), await asia.read()]).toEqual([
    ['secret', ''],
    ['', 'change'],
  ]);
});

test.each([
  ['garbage', () => 'garbage'],
  [
    'a copy that lists it as a member',
    (rotation: KeyRotation) =>
      signRotation({ ...rotation, by: 'asia', sealed: { ...rotation.sealed, asia: '' } }, 'files', seedOf('asia')),
  ],
])('a removed replica stays removed after it replaces the rotation with %s', async (_, forge) => {
  const { us, asia, start, removal } = await setUp();
  await asia.link.setEntry('keys', forge(removal));
  await asia.coordinator.publish('asia', 'first', utf8('change'));
  const eu = await start('eu');
  expect(await eu.members()).toEqual(membersOf('eu', 'us'));

  await eu.coordinator.publish('eu', 'second', utf8('new key'));
  expect(await us.read()).toEqual(['', 'new key']);
});

test("a removed replica that overwrites a member's public key can neither sign for it nor get the next key", async () => {
  const { eu, us, join } = await setUp();
  const impostor = await join('us', { signer: 'asia' });
  expect((await eu.coordinator.getEntry('region.us'))?.text).toBe(publicKeyOf('us'));

  await eu.coordinator.rotateKey?.(await eu.members());
  await eu.coordinator.publish('eu', 'first', utf8('secret'));
  await expect(impostor.read()).rejects.toMatchObject({ code: 'KEY_DIFFERS' });
  expect(await us.read()).toEqual(['secret']);
});

test.each([
  ['is up to date', 'eu'],
  ['missed the key under which the author joined', 'us'],
])('a rotation by a newly invited member reaches a member that %s', async (_, region) => {
  const { start, invite } = await setUp();
  const africa = await invite('africa');
  await africa.coordinator.rotateKey?.(membersOf(region, 'africa'));
  await africa.coordinator.publish('africa', 'first', utf8('change'));
  expect(await (await start(region)).read()).toEqual(['change']);
});

test('a member that missed a removal can repeat it on a restored server', async () => {
  const { join } = await setUp();
  const server = createMemoryServer();
  const [eu, us] = [await join('eu', { server }), await join('us', { server })];
  await us.coordinator.rotateKey?.(membersOf('eu', 'us'));
  await us.coordinator.publish('us', 'first', utf8('change'));
  expect(await eu.read()).toEqual(['change']);
});

test('a replica that was removed while offline does not overwrite a rotation that it cannot verify', async () => {
  const { eu, us, invite } = await setUp();
  await us.coordinator.open();
  await eu.coordinator.rotateKey?.(membersOf('eu'));
  const africa = await invite('africa');
  await africa.coordinator.rotateKey?.(membersOf('eu', 'africa'));
  await africa.coordinator.publish('africa', 'first', utf8('change'));
  await us.coordinator.open();
  await us.coordinator.publish('us', 'second', utf8('removed'));
  expect(await eu.read()).toEqual(['change', '']);
});

test('a rotation from version 0.6, which lists no public keys, stays in effect and can be followed by another', async () => {
  const { eu, us, asia, removal } = await setUp();
  const { by, mark, sealed, sequence } = removal;
  await eu.link.setEntry('keys', signRotation({ by, sequence, mark, sealed }, 'files', seedOf('eu')));
  await asia.coordinator.publish('asia', 'first', utf8('removed'));
  await us.coordinator.rotateKey?.(await us.members());
  await us.coordinator.publish('us', 'second', utf8('change'));
  expect(await eu.read()).toEqual(['', 'change']);
});

test('a later removal keeps exactly the messages that each sender wrote while it was a member', async () => {
  const { eu, us, asia, join, invite } = await setUp();
  const alias = await join('alias', { signer: 'asia' });
  await asia.coordinator.publish('asia', 'first', utf8('after its removal'));
  await alias.coordinator.publish('alias', 'second', utf8('under another name'));
  await us.coordinator.publish('us', 'third', utf8('before its removal'));
  await eu.coordinator.rotateKey?.(membersOf('eu'));
  await us.coordinator.publish('us', 'fourth', utf8('after its removal'));
  await eu.coordinator.rotateKey?.(membersOf('eu'));
  expect(await (await invite('africa')).read()).toEqual(['', '', 'before its removal', '']);
});
