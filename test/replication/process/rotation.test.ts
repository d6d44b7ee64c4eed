/** The server can shorten the list of a new key's recipients, but can neither extend nor change it. */

import { expect, it } from 'vitest';
import { fromHex, toHex, utf8 } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import { nkeyOf } from '../../../protocol/identity/identity.ts';
import { Sealer } from '../../../replication/messages/seal.ts';
import { withEncryption } from '../../../replication/process/credentials.ts';
import { needsKeyRotation, type ReplicaConfig } from '../../../replication/process/regionFile.ts';
import { distributeNewKey } from '../../../replication/process/rotation.ts';
import type { Coordinator } from '../../../replication/server/coordinator.ts';
import { parseRotation, signRotation } from '../../../replication/server/keyRotation.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { createMemoryServer } from '../../support/replication/members.ts';

const random = createSeededRandom(1);
const keyOf = (name: string): string => nkeyOf(sha256(utf8(name))).publicKey;
const counts = { atMs: 0, files: 0, queued: 0, due: 0, conflicts: 0, refused: 0, lagSeconds: 0 };

/** Anna and Ben have registered. Each rotation starts from Anna's saved file, as after a restart. */
const setUp = async () => {
  const link = createMemoryServer().link(() => true);
  const anna: ReplicaConfig = {
    region: 'anna',
    share: 'files',
    key: toHex(sha256(utf8('anna'))),
    shareKey: '07'.repeat(32),
    authority: '02',
  };
  const withFirstKey = withEncryption(link, anna, random);
  for (const name of ['anna', 'ben']) await withFirstKey.setEntry(`region.${name}`, keyOf(name));
  const addReader = (region: string, publicKey?: string) =>
    withFirstKey.setEntry(`state.${region}`, JSON.stringify({ ...counts, region, publicKey }));
  /** The server lists these names, and claims that each has the server's own key. */
  const rotate = (names: readonly string[], removed?: string) => {
    const askHost = async () => ({ people: names.map((region) => ({ region, key: keyOf('server') })) });
    const coordinator = withEncryption(
      { ...link, askHost } as Coordinator,
      anna,
      random,
      ([shareKey, ...oldKeys], rotation) => Object.assign(anna, { shareKey, oldKeys, rotation }),
    );
    return distributeNewKey(coordinator, anna, removed);
  };
  return { link, anna, withFirstKey, addReader, rotate };
};

it('only proven keys receive the new key, and the user is told about the other names', async () => {
  const { link, anna, addReader, rotate } = await setUp();
  await addReader('rita', keyOf('rita'));
  await link.setEntry('encrypted.region.backup', (await link.getEntry('encrypted.region.ben'))!.text);
  expect(needsKeyRotation(anna)).toBe(true);
  for (let count = 0; count < 2; count++) {
    const recipients = ['anna', 'ben', 'rita'];
    expect(await rotate([...recipients, 'backup'])).toEqual({
      recipients,
      notes: [expect.stringContaining("'backup'")],
    });
    expect(parseRotation(anna.rotation!)?.publicKeys).toEqual({
      anna: keyOf('anna'),
      ben: keyOf('ben'),
      rita: keyOf('rita'),
    });
  }
  expect(needsKeyRotation(anna)).toBe(false);
});

it('a removed member that the server lists again gets no key, even if the server hides the removal', async () => {
  const { link, anna, rotate } = await setUp();
  await rotate(['anna', 'ben'], 'ben');
  expect((await rotate(['anna', 'ben'])).recipients).toEqual(['anna']);
  await link.removeEntry('keys', (await link.getEntry('keys'))!.revision);
  delete anna.rotation;
  expect((await rotate(['anna', 'ben'])).recipients).toEqual(['anna']);
});

it("an old key can neither add a recipient nor replace a member's public key", async () => {
  const { anna, withFirstKey, rotate } = await setUp();
  await rotate(['anna', 'ben']);
  for (const name of ['ben', 'backup']) await withFirstKey.setEntry(`region.${name}`, keyOf('server'));
  expect((await rotate(['anna', 'ben', 'backup'])).recipients).toEqual(['anna', 'ben']);
  expect(parseRotation(anna.rotation!)?.publicKeys?.ben).toBe(keyOf('ben'));
});

it('a recipient that the server added to a rotation of release 0.7 is not carried forward', async () => {
  const { link, anna, rotate } = await setUp();
  const shareKey = '08'.repeat(32);
  const sealer = new Sealer(fromHex(shareKey), 'files', (length) => random.bytes(length));
  const mark = toHex(sealer.fingerprint('present key', new Uint8Array())).slice(0, 32);
  const publicKeys = { anna: keyOf('anna'), ben: keyOf('ben'), backup: keyOf('server') };
  const sealed = { anna: '', ben: '', backup: '' };
  const rotation = signRotation({ by: 'anna', sequence: 0, mark, publicKeys, sealed }, 'files', fromHex(anna.key));
  await link.setEntry('keys', rotation);
  Object.assign(anna, { shareKey, oldKeys: [anna.shareKey], rotation });
  expect((await rotate(['anna', 'ben', 'backup'])).recipients).toEqual(['anna', 'ben']);
});
