/** Tests encrypted shares: what a malicious server can do, and how invitations work. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { concatBytes, toHex, utf8 } from '../../../protocol/bytes.ts';
import { equalBytes } from '../../../protocol/crypto.ts';
import { hashOf, partBytes, pieceBytes } from '../../../replication/messages/content.ts';
import { Sealer } from '../../../replication/messages/seal.ts';
import { withEncryption } from '../../../replication/process/credentials.ts';
import {
  createInvitation,
  encodeInvitation,
  type Invitation,
  parseInvitation,
} from '../../../replication/process/invitation.ts';
import { prepareJoin } from '../../../replication/process/joining.ts';
import { ensureReplicaConfig } from '../../../replication/process/regionFile.ts';
import { collectGarbage } from '../../../replication/replica/transfer/garbageCollection.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import {
  clock,
  createMember,
  createMemoryServer,
  createPair,
  exchange,
  type Member,
} from '../../support/replication/members.ts';
import type { MemoryServer } from '../../support/replication/memoryServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { treeOf } from '../../support/trees.ts';

const random = createSeededRandom(1);
const [shareKey, otherKey] = ['07'.repeat(32), '08'.repeat(32)];
const reachable = () => true;
const eu = { region: 'eu', share: 'files', key: '01'.repeat(32) };

/** Returns the replica with an encrypting coordinator, if a key is given. */
const withShareKey = (key: string | undefined, { site, world }: Member): Member => ({
  site: {
    ...site,
    coordinator: withEncryption(site.coordinator, { ...eu, region: site.replica.region, shareKey: key }, random),
  },
  world,
});
const encryptedPair = () => {
  const pair = createPair();
  return { ...pair, eu: withShareKey(shareKey, pair.eu), us: withShareKey(shareKey, pair.us) };
};

const coordinatorOf = (meeting: MemoryServer, key?: string) =>
  withEncryption(meeting.link(reachable), { ...eu, shareKey: key }, random);

describe('sealed data', () => {
  const sealer = new Sealer(new Uint8Array(32).fill(7), 'files', (length) => new Uint8Array(length).fill(9));
  const hash = 'ed7002b439e9ac845f22357d822bac1444730fbdb6016d3ec9432297b9ec9f73';
  const name =
    'd6c9a9ea2882a146dc27bbd90dbf28dcfc4bf5b9e9a5be2e0f821a728ee1dc17ff205ea67f36656934db76a8a964783a1b0cb5946c19ba28082f9fb9';

  it('uses AES-256-GCM with a subkey for each purpose', () => {
    expect(toHex(sealer.seal('entry state.eu', utf8('text')))).toBe(
      '0909090909090909090909094087c514a6a3f0e3720d6d8a5a37af84556206f4',
    );
    expect(sealer.encryptName(hash)).toBe(name);
    expect(sealer.decryptName(name)).toBe(hash);
    expect(toHex(sealer.sealContent(hash, utf8('content')))).toBe(
      '45c57edf23e64320dbd4aec79ac253ed5ea10b3ef935ac59d0a3686e7b01862eec6840c5dc4f50e924866372c706db9fcdfd7c28768add168dda4637c4d9f54f6902fa',
    );
  });

  it.each([
    ['for another purpose', (sealed: Uint8Array) => sealer.open('entry state.us', sealed)],
    [
      'with another key',
      (sealed: Uint8Array) => new Sealer(utf8('other'), 'files', utf8 as never).open('entry', sealed),
    ],
    [
      'in another share',
      (sealed: Uint8Array) => new Sealer(new Uint8Array(32).fill(7), 'photos', utf8 as never).open('entry', sealed),
    ],
    ['after a byte has changed', (sealed: Uint8Array) => sealer.open('entry', sealed.with(13, 0))],
    ['when it is truncated', (sealed: Uint8Array) => sealer.open('entry', sealed.subarray(0, 5))],
  ])('cannot be decrypted %s', (_where, open) => {
    expect(() => open(sealer.seal('entry', utf8('text')))).toThrow(
      expect.objectContaining({ code: 'DECRYPTION_FAILED' }),
    );
  });

  it('keeps identical parts identical, and rejects modified content', () => {
    const content = createSeededRandom(2).bytes(2 * partBytes + 1_000);
    const changed = content.with(partBytes + 5, 0);
    const [before, after] = [content, changed].map((one) => sealer.sealContent(hashOf(one), one)) as [
      Uint8Array,
      Uint8Array,
    ];
    const isEqual = (at: number) =>
      equalBytes(...([before, after].map((one) => one.subarray(at, at + 1_000)) as [Uint8Array, Uint8Array]));
    expect([0, partBytes, 2 * partBytes].map(isEqual)).toEqual([true, false, true]);
    expect(equalBytes(sealer.openContent(hashOf(content), before), content)).toBe(true);
    const forged = [after, before.subarray(1), before.subarray(0, 9), before.with(3, (before[3] ?? 0) ^ 1)];
    // Splice in parts from another blob.
    forged.push(concatBytes(after.subarray(0, 2 * partBytes), before.subarray(2 * partBytes)));
    for (const one of forged) expect(() => sealer.openContent(hashOf(content), one)).toThrow('cannot decrypt');
  });

  it('rejects a blob name that no replica created', () => {
    for (const other of [hash, name.replace('d', 'e'), 'photo', '']) expect(sealer.decryptName(other)).toBeUndefined();
  });
});

it('replicas exchange small and large files, and identical content is stored once', async () => {
  const { meeting, here, there, eu, us } = encryptedPair();
  for (const name of ['medium', 'copy']) writeFileSync(join(here, name), 'medium '.repeat(1_000));
  writeFileSync(join(here, 'large'), 'large '.repeat(pieceBytes / 4));
  writeFileSync(join(here, 'small'), 'small');
  await exchange(eu, us, eu);
  expect(treeOf(there)).toEqual(treeOf(here));
  expect(us.site.peers.get('eu')).toMatchObject({ files: 4, queued: 0 });
  // One blob for both medium files, two pieces of the large file, and its piece list.
  const hashes = await eu.site.coordinator.listBlobs();
  expect(hashes).toContain(hashOf(utf8('medium '.repeat(1_000))));
  expect(hashes).toHaveLength(4);
  const names = await meeting.link(reachable).listBlobs();
  expect(names.filter((name) => hashes.includes(name))).toEqual([]);
  const [hash = ''] = hashes;
  await eu.site.coordinator.removeBlob(hash, (await eu.site.coordinator.blobRevision(hash)) ?? 0);
  expect(await eu.site.coordinator.touchBlob(hash)).toBe(false);
});

it('data substituted by the server is rejected, and syncing continues', async () => {
  const { meeting, here, there, eu, us } = encryptedPair();
  writeFileSync(join(here, 'a'), 'one');
  await exchange(eu);
  const server = meeting.link(reachable);
  const [{ data } = { data: new Uint8Array() }] = await server.read(1, 1);
  await server.publish('eu', 'changed', concatBytes(data.subarray(0, -1), Uint8Array.of(~(data.at(-1) ?? 0))));
  await server.publish('asia', 'of another region', data);
  await server.publish('eu', 'not sealed', utf8('{}'));
  writeFileSync(join(here, 'b'), 'two');
  await exchange(eu, us);
  expect(treeOf(there)).toEqual({ a: 'one', b: 'two' });
  expect(us.site.replica.records.rejections.list(9).map(({ code }) => code)).toEqual(
    Array(3).fill('SIGNATURE_INVALID'),
  );

  await server.setEntry('encrypted.state.us', (await server.getEntry('encrypted.state.eu'))?.text ?? '');
  expect(await us.site.coordinator.getEntry('state.us')).toBeUndefined();
  expect((await us.site.coordinator.getEntry('state.eu'))?.text).toContain('"region":"eu"');
});

it.each([
  ['a folder without a key', 'an encrypted share', shareKey, undefined, 'does not have its key'],
  ['a folder with another key', 'an encrypted share', shareKey, otherKey, 'uses a different key from this folder'],
  ['a folder with a key', 'an open share', undefined, shareKey, 'is not encrypted'],
])('%s cannot join %s, and gets advice', async (_who, _what, ours, theirs, reason) => {
  const meeting = createMemoryServer();
  const [eu, us] = [createMember('eu', meeting), createMember('us', meeting)];
  await exchange(withShareKey(ours, eu));
  const sent = meeting.sent;
  const refusal = { code: 'KEY_DIFFERS', message: expect.stringContaining(reason) };
  await expect(exchange(withShareKey(theirs, us))).rejects.toMatchObject(refusal);
  expect(meeting.sent).toBe(sent);
  // The failed attempt has not claimed the region name.
  await exchange(withShareKey(ours, createMember('us', meeting)));
});

it('a folder from version 0.1 is opened unchanged', () => {
  const folder = temporaryDirectory();
  const file = join(folder, '.isochron', 'region.json');
  const text = `{"region":"eu","share":"files","key":"${'01'.repeat(32)}"}\n`;
  mkdirSync(join(folder, '.isochron'));
  writeFileSync(file, text);
  const names = { region: undefined, share: undefined, nats: undefined };
  expect(ensureReplicaConfig(folder, names, random)).toEqual(JSON.parse(text));
  expect(() => ensureReplicaConfig(folder, { ...names, isEncrypted: true }, random)).toThrow(
    'was created without encryption',
  );
  expect(readFileSync(file, 'utf8')).toBe(text);
  const nats = 'nats://127.0.0.1';
  expect(ensureReplicaConfig(folder, { ...names, nats }, random)).toEqual({ ...JSON.parse(text), lastNats: nats });
});

describe('an invitation', () => {
  const about = { region: 'eu', share: 'files', key: '01'.repeat(32), shareKey };
  const nats = 'tls://nats.example.com';
  const invited = async (meeting: MemoryServer, key?: string) => {
    const coordinator = coordinatorOf(meeting, key);
    await coordinator.setEntry('region.eu', 'its public key');
    return createInvitation(coordinator, { ...about, shareKey: key }, { nats, region: 'us' }, random);
  };
  const joining = (meeting: MemoryServer, line: string, region?: string, folder = temporaryDirectory()) =>
    prepareJoin({
      folder,
      invitation: parseInvitation(line),
      region,
      nats: undefined,
      strategy: 'lww',
      clock,
      random,
      coordinator: ({ shareKey }) => coordinatorOf(meeting, shareKey),
    });
  const expired = { code: 'INVITATION_OVER' };

  it('gives the key to only one of several concurrent joiners, and to none later', async () => {
    const meeting = createMemoryServer();
    const { line } = await invited(meeting, shareKey);
    const both = await Promise.all([joining(meeting, line), joining(meeting, line)]);
    expect(both.map(({ replicaConfig: about }) => about)).toMatchObject([{ region: 'us', shareKey }, { nats }]);
    const joined = await Promise.allSettled(both.map(({ join }) => join()));
    expect(joined.map(({ status }) => status)).toEqual(['fulfilled', 'rejected']);
    await expect(joining(meeting, line)).rejects.toMatchObject(expired);
  });

  it('expires after a day and is then deleted from the server', async () => {
    const meeting = createMemoryServer();
    const { line, untilMs } = await invited(meeting, shareKey);
    expect(untilMs).toBe(clock.now() + 86_400_000);
    await clock.advance(86_400_000);
    expect((await joining(meeting, line)).replicaConfig).toMatchObject({ shareKey });
    await clock.advance(1);
    await expect(joining(meeting, line)).rejects.toMatchObject(expired);
    const left = () => coordinatorOf(meeting).listEntryKeys('invitation.');
    await invited(meeting, shareKey);
    expect(await left()).toHaveLength(1);
    await clock.advance(86_400_001);
    // A running replica also deletes expired invitations every hour.
    const asia = withShareKey(shareKey, createMember('asia', meeting));
    await collectGarbage(asia.world, asia.site, new AbortController().signal);
    expect(await left()).toHaveLength(0);
  });

  it('remains valid if the region name is taken, and for the folder that used it', async () => {
    const meeting = createMemoryServer();
    const { line } = await invited(meeting, shareKey);
    await expect(joining(meeting, line, 'eu')).rejects.toMatchObject({ code: 'REGION_TAKEN' });
    const folder = temporaryDirectory();
    await (await joining(meeting, line, 'asia', folder)).join();
    // The process was killed at this point, and the same command is run again.
    expect((await joining(meeting, line, 'asia', folder)).replicaConfig).toMatchObject({ region: 'asia', shareKey });
  });

  it('to an unencrypted share never expires and has no secret', async () => {
    const { line, untilMs } = await invited(createMemoryServer());
    expect([parseInvitation(line), untilMs]).toEqual([
      { nats, share: 'files', region: 'us', secret: undefined },
      undefined,
    ]);
  });
});

describe('an encoded invitation', () => {
  const secret = Uint8Array.from({ length: 16 }, (_, i) => i * 15);
  const invitation: Invitation = {
    share: 'files',
    region: 'us',
    nats: 'tls://a.example.com,tls://b.example.com',
    secret,
  };
  const line = encodeInvitation(invitation);

  it('is one word of letters and digits', () => expect(line).toMatch(/^isochron1[a-z2-7]+1$/));

  it.each([
    ['a mail that quotes it and breaks it', `Hi Bob,\n> ${line.slice(0, 50)}\r\n> ${line.slice(50)}\n\nSee you! 1`],
    ['a chat that adds quotes', `“${line}”`],
    ['a phone that capitalises the first letter', ` ${line[0]?.toUpperCase()}${line.slice(1)}.`],
    ['soft hyphens and zero-width spaces', [...line].join('\u00ad\u200b')],
  ])('survives %s', (_what, text) => expect(parseInvitation(text)).toEqual(invitation));

  it('is rejected when any character is missing, wrong or added', () => {
    const at = fc.nat({ max: line.length - 1 });
    const letter = fc.constantFrom(...'abcdefghijklmnopqrstuvwxyz1234567');
    fc.assert(
      fc.property(at, letter, fc.nat({ max: 1 }), (from, added, removed) => {
        const damaged = line.slice(0, from) + added + line.slice(from + removed);
        // An extra character before or after an intact invitation is allowed.
        if (damaged.endsWith(line) || damaged.startsWith(line)) return;
        expect(() => parseInvitation(damaged)).toThrow(expect.objectContaining({ code: 'USAGE' }));
      }),
    );
    for (let i = 0; i < line.length; i++)
      expect(() => parseInvitation(line.slice(0, i) + line.slice(i + 1))).toThrow(/line|invitation/);
  });

  it.each([
    ['hello', 'this is not an invitation from isochron replicate invite'],
    [line.slice(0, 40), 'the invitation line is truncated'],
    [line.replace('isochron1', 'isochron3'), 'from a newer version'],
    ['isochron11', 'missing or wrong'],
    [encodeInvitation({ ...invitation, nats: '\u001b[2Jtls://a' }), 'this is not an invitation'],
  ])('%s: %s', (text, reason) => expect(() => parseInvitation(text)).toThrow(reason));
});
