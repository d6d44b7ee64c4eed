/** Tests share membership, key rotation, and the folder server's limits and configuration. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { toHex, utf8 } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import { generateKexKey, nkeyOf } from '../../../protocol/identity/identity.ts';
import { NodeDisk } from '../../../replication/disk/nodeDisk.ts';
import { needsNewLimit, summarizeFreeSpace } from '../../../replication/host/capacity.ts';
import { hostConfig } from '../../../replication/host/hostConfig.ts';
import { createHostDirectory, readHostFile } from '../../../replication/host/hostFile.ts';
import type { HostRequest } from '../../../replication/messages/hosting.ts';
import { withEncryption } from '../../../replication/process/credentials.ts';
import { createInvitation, parseInvitation } from '../../../replication/process/invitation.ts';
import { prepareJoin } from '../../../replication/process/joining.ts';
import { fetchMembers, removeRegion } from '../../../replication/process/members.ts';
import { checkFolder } from '../../../replication/process/region.ts';
import { type ReplicaConfig, resolveHostedServers } from '../../../replication/process/regionFile.ts';
import { pushQueued } from '../../../replication/replica/transfer/sending.ts';
import { listConflicts } from '../../../replication/replica/versionQueries.ts';
import type { Coordinator } from '../../../replication/server/coordinator.ts';
import { createIdentity } from '../../../runtime/world/identity.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import {
  clock,
  createMember,
  createMemoryServer,
  exchange,
  type Member,
  write,
} from '../../support/replication/members.ts';
import type { MemoryServer } from '../../support/replication/memoryServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { treeOf } from '../../support/trees.ts';

const random = createSeededRandom(1);
const bytes = (length: number): Uint8Array => random.bytes(length);
const pieces = 'film '.repeat(4_000);

interface Person extends Member {
  readonly about: ReplicaConfig;
  readonly folder: string;
}

/** Creates a replica that signs with the key in its region file, as `startReplica` does. */
const personOf = (
  meeting: MemoryServer,
  region: string,
  keys: Partial<ReplicaConfig> = { shareKey: '07'.repeat(32) },
): Person => {
  const folder = temporaryDirectory();
  const seed = sha256(utf8(region));
  const about = { region, share: 'files', key: toHex(seed), ...keys };
  const { site, world } = createMember(region, meeting, folder);
  const identity = createIdentity({
    name: region,
    cluster: 'files',
    memberSeed: nkeyOf(seed).seed,
    kexSecret: generateKexKey(bytes).secret,
  });
  const coordinator = withEncryption(site.coordinator, about, random);
  return {
    about,
    folder,
    site: { ...site, coordinator },
    world: { ...world, identity: { ...world.identity, ...identity } },
  };
};

it('a member removed from an encrypted share cannot read new data, and its messages are rejected', async () => {
  const meeting = createMemoryServer();
  const [anna, ben, eve] = ['anna', 'ben', 'eve'].map((name) => personOf(meeting, name)) as [Person, Person, Person];
  writeFileSync(join(eve.folder, 'plan'), 'by eve');
  writeFileSync(join(anna.folder, 'old film'), pieces);
  await exchange(anna, ben, eve, anna, ben, eve);

  const removed = await removeRegion(anna.site.coordinator, anna.about, 'eve', clock);
  expect(removed).toMatchObject({
    ended: ['key'],
    notes: [expect.stringContaining('keeps'), expect.stringContaining('log in')],
  });
  const { people } = await fetchMembers(anna.site.coordinator, anna.about, clock);
  expect(people.map(({ region }) => region)).toEqual(['anna', 'ben']);

  writeFileSync(join(anna.folder, 'secret'), 'not for eve');
  writeFileSync(join(ben.folder, 'new film'), `new ${pieces}`);
  await exchange(anna, ben, anna);
  await expect(exchange(eve)).rejects.toMatchObject({
    code: 'KEY_DIFFERS',
    message: expect.stringContaining('anna has removed'),
  });
  // Eve uses her own client with the old key.
  const { coordinator } = personOf(meeting, 'eve').site;
  await coordinator.publish('eve', 'forged', utf8('anything'));
  const refused = (await ben.site.coordinator.read(1, 99)).filter(({ region }) => region === 'eve').at(-1);
  expect(refused?.data).toHaveLength(0);
  await exchange(anna, ben);
  expect(treeOf(ben.folder)).toEqual(treeOf(anna.folder));
  expect(Object.keys(treeOf(ben.folder))).toEqual(['new film', 'old film', 'plan', 'secret']);

  // A new member can read everything, including Eve's earlier files.
  const nats = 'tls://nats.example.com';
  const kept: string[][] = [];
  const again = withEncryption(
    meeting.link(() => true),
    ben.about,
    random,
    (all) => void kept.push([...all]),
  );
  await again.open();
  const [shareKey, ...oldKeys] = kept[0] ?? [];
  expect(oldKeys).toEqual([ben.about.shareKey]);
  const { line } = await createInvitation(again, { ...ben.about, shareKey, oldKeys }, { nats, region: 'carl' }, random);
  const joining = await prepareJoin({
    folder: temporaryDirectory(),
    invitation: parseInvitation(line),
    region: undefined,
    nats: undefined,
    strategy: 'lww',

    clock,
    random,
    coordinator: (about) =>
      withEncryption(
        meeting.link(() => true),
        about,
        random,
      ),
  });
  const carl = personOf(meeting, 'carl', {
    shareKey: joining.replicaConfig.shareKey,
    oldKeys: joining.replicaConfig.oldKeys,
  });
  await exchange(carl, anna, carl);
  expect(treeOf(carl.folder)).toEqual(treeOf(anna.folder));
});

it('when two members are removed concurrently, neither gets the new key and the others can read everything', async () => {
  const meeting = createMemoryServer();
  const [anna, ben, eve, max] = ['anna', 'ben', 'eve', 'max'].map((name) => personOf(meeting, name)) as [
    Person,
    Person,
    Person,
    Person,
  ];
  await exchange(anna, ben, eve, max, anna, ben, eve, max);
  const { coordinator } = ben.site;
  const rotateKey = coordinator.rotateKey?.bind(coordinator);
  vi.spyOn(coordinator, 'rotateKey').mockImplementationOnce(async (members) => {
    await removeRegion(anna.site.coordinator, anna.about, 'eve', clock);
    return rotateKey?.(members) ?? false;
  });
  await removeRegion(coordinator, ben.about, 'max', clock);
  for (const one of [eve, max]) await expect(exchange(one)).rejects.toMatchObject({ code: 'KEY_DIFFERS' });
  for (const { folder, about } of [anna, ben]) writeFileSync(join(folder, about.region), 'new');
  await exchange(anna, ben, anna);
  expect(treeOf(anna.folder)).toEqual({ anna: 'new', ben: 'new' });
  expect(treeOf(ben.folder)).toEqual(treeOf(anna.folder));
});

it('a new server address keeps the old port by default, and a server directory cannot be shared', () => {
  const own = { authority: '02'.repeat(33), nats: 'tls://10.0.0.1:4223,tls://studio.local:4223' };
  expect(resolveHostedServers('tls://10.0.0.9', own)).toBe('tls://10.0.0.9:4223');
  expect(resolveHostedServers('10.0.0.9:4300, fd00::9', own)).toBe('tls://10.0.0.9:4300,tls://[fd00::9]:4223');
  expect(resolveHostedServers('nats://10.0.0.9', { nats: own.nats })).toBe('nats://10.0.0.9');

  const dir = temporaryDirectory();
  createHostDirectory(dir, { port: 4_222 }, random);
  expect(() => checkFolder(dir)).toThrow('contains the keys of a folder server');
  expect(new NodeDisk(dir).isIgnored('home/isochron-server', true)).toBe(true);
});

it('removal is rejected if it names no other member, or if it would revoke nothing', async () => {
  const meeting = createMemoryServer();
  const [anna, ben, old] = ['anna', 'ben', 'old'].map((name) => personOf(meeting, name)) as [Person, Person, Person];
  await exchange(anna, ben, old);
  const remove = (region: string) => removeRegion(anna.site.coordinator, anna.about, region, clock);
  await expect(remove('bne')).rejects.toThrow('other members: ben, old');
  await expect(remove('anna')).rejects.toThrow('is this folder');
  await exchange(ben);

  const open = createMemoryServer();
  const [one, two] = ['one', 'two'].map((name) => personOf(open, name, {})) as [Person, Person];
  await exchange(one, two);
  await expect(removeRegion(one.site.coordinator, one.about, 'two', clock)).rejects.toThrow(
    'only the owner of that server',
  );
});

it.each([
  ['has free space', { usedBytes: 10, capacityBytes: 105, isDiskLow: false }, false, false],
  ['is nearly full, and the disk has no more', { usedBytes: 95, capacityBytes: 100, isDiskLow: false }, false, true],
  [
    'is nearly full, and the disk has a little more',
    { usedBytes: 95, capacityBytes: 105, isDiskLow: false },
    true,
    true,
  ],
  ['is nearly empty, and the disk has much more', { usedBytes: 1, capacityBytes: 200, isDiskLow: false }, true, false],
  ['has a disk that others have filled', { usedBytes: 10, capacityBytes: 5, isDiskLow: true }, true, true],
  ['is waiting for disk space', { usedBytes: 100, capacityBytes: 5, isDiskLow: true }, false, true],
])(
  'the storage limit and warning are correct for a server that %s',
  (_what, { isDiskLow, capacityBytes, usedBytes }, isWrong, isNearlyFull) => {
    const mega = 1_048_576;
    const room = { usedBytes: usedBytes * mega, capacityBytes: capacityBytes * mega, isDiskLow, isDiskFull: false };
    expect([needsNewLimit(100, room), summarizeFreeSpace(100, room).isNearlyFull]).toEqual([isWrong, isNearlyFull]);
  },
);

it('the original server file format still opens, and only current members get credentials', () => {
  const dir = temporaryDirectory();
  const key = (letter: string): string => `U${letter.repeat(55)}`;
  const text = `{
    "port": 4222, "addresses": ["studio.example.com"], "roomMb": 512000, "login": "${nkeyOf(new Uint8Array(32)).seed}",
    "shares": { "files": {
      "people": {
        "anna": { "key": "${key('A')}", "may": "write", "sinceMs": 1 },
        "rita": { "key": "${key('B')}", "may": "read", "sinceMs": 1 },
        "ben": { "key": "${key('C')}", "may": "write", "sinceMs": 1, "isRemoved": true }
      },
      "invitations": [{ "key": "${key('D')}", "may": "read", "untilMs": 2, "region": "carl", "shareKey": "x", "usedBy": "${key('E')}" }],
      "isEncrypted": true
    } }
  }`;
  writeFileSync(join(dir, 'folders.json'), text);
  const host = readHostFile(dir);
  expect(host).toEqual(JSON.parse(text));
  const logins = (hostConfig(dir, host, { host: '0.0.0.0', storeFileMb: 100 }).accounts ?? []).map(
    ({ name, users }) => [name, ...users.map((one) => one.natsKey)],
  );
  expect(logins.slice(1)).toEqual([
    ['door', key('D')],
    ['share-files', key('A')],
    ['share-files-readers', key('B')],
  ]);
});

/** Creates replicas that have all synced, and a way to invite one with the keys that the first of them has now. */
const createGroup = async <const Names extends readonly [string, ...string[]]>(...names: Names) => {
  const server = createMemoryServer();
  const members = names.map((name) => personOf(server, name)) as { [Index in keyof Names]: Person };
  await exchange(...members, ...members);
  const currentKeys = async (): Promise<Partial<ReplicaConfig>> => {
    let keys: readonly string[] = [];
    const link = server.link(() => true);
    await withEncryption(link, members[0].about, random, (all) => (keys = all)).open();
    return { shareKey: keys[0], oldKeys: keys.slice(1) };
  };
  const invite = async (name: string): Promise<Person> => personOf(server, name, await currentKeys());
  const reinvite = async (member: Person): Promise<Person> => {
    const about = { ...member.about, ...(await currentKeys()) };
    const link = server.link(() => true);
    return { ...member, about, site: { ...member.site, coordinator: withEncryption(link, about, random) } };
  };
  return { server, members, invite, reinvite };
};

it('a new member gets the files of a member who was removed, reinvited and removed again', {
  tags: 'slow',
}, async () => {
  const { members, invite, reinvite } = await createGroup('anna', 'eve');
  const [anna, eve] = members;
  await removeRegion(anna.site.coordinator, anna.about, 'eve', clock);
  writeFileSync(join(eve.folder, 'plan'), 'after the second invitation');
  await exchange(await reinvite(eve));
  await removeRegion(anna.site.coordinator, anna.about, 'eve', clock);
  const carl = await invite('carl');
  await exchange(anna, carl);
  for (const { folder } of [anna, carl]) expect(Object.keys(treeOf(folder))).toEqual(['plan']);
});

it('a removal by a reinvited member takes effect on the other members', { tags: 'slow' }, async () => {
  const { members, reinvite } = await createGroup('anna', 'ben', 'eve');
  const [anna, ben] = members;
  await removeRegion(anna.site.coordinator, anna.about, 'eve', clock);
  const eve = await reinvite(members[2]);
  await exchange(eve, ben);
  await removeRegion(eve.site.coordinator, eve.about, 'ben', clock);
  writeFileSync(join(eve.folder, 'plan'), 'not for ben');
  await exchange(eve, anna);
  expect(Object.keys(treeOf(anna.folder))).toEqual(['plan']);
  await expect(exchange(ben)).rejects.toMatchObject({ code: 'KEY_DIFFERS' });
});

it('a change that a member sends while it is being removed reaches every replica, and a later one reaches none', {
  tags: 'slow',
}, async () => {
  const { server, members, invite } = await createGroup('anna', 'ben', 'eve');
  const [anna, ben, eve] = members;
  const link = server.link(() => true);
  const setEntry: typeof link.setEntry = async (...args) => {
    // The rotation already names the end of the stream, but it has not been stored yet.
    writeFileSync(join(eve.folder, 'last words'), pieces);
    await exchange(eve, ben);
    await link.setEntry(...args);
  };
  await removeRegion(withEncryption({ ...link, setEntry }, anna.about, random), anna.about, 'eve', clock);
  await write(eve, 'too late');
  await pushQueued(eve.world, eve.site, 1_000, new AbortController().signal);
  expect(eve.site.replica.records.queue.size).toBe(0);

  const carl = await invite('carl');
  await exchange(anna, ben, carl, anna, ben);
  for (const { folder, site } of [anna, ben, carl]) {
    expect(treeOf(folder)).toEqual(treeOf(eve.folder));
    expect(site.replica.records.file('too late')).toBeUndefined();
    expect(listConflicts(site.replica)).toEqual([]);
  }
});

it('on a folder server, a removal during another removal leaves neither member with the current key', {
  tags: 'slow',
}, async () => {
  const { server, members } = await createGroup('anna', 'ben', 'eve', 'max');
  const [anna, ben, eve, max] = members;
  const people = new Map(members.map(({ about, world }) => [about.region, world.identity.peerId]));
  const remove = ({ about }: Person, region: string, beforeRevoking?: () => Promise<unknown>) => {
    const askHost = async (request: HostRequest) => {
      if (request.ask === 'remove') {
        await beforeRevoking?.();
        people.delete(request.region);
      }
      return { may: 'write', people: [...people].map(([name, key]) => ({ region: name, key, may: 'write' })) };
    };
    const link = { ...server.link(() => true), askHost } as Coordinator;
    return removeRegion(withEncryption(link, about, random), about, region, clock);
  };
  // Ben's removal runs after Anna has rotated the key, while the server still lists Eve.
  await remove(anna, 'eve', () => remove(ben, 'max'));
  for (const one of [eve, max]) await expect(exchange(one)).rejects.toMatchObject({ code: 'KEY_DIFFERS' });
  writeFileSync(join(ben.folder, 'plan'), 'new');
  await exchange(ben, anna);
  expect(treeOf(anna.folder)).toEqual({ plan: 'new' });
});

it('a reinvited member is told of data loss only if the server is later restored to the time of its removal', async () => {
  const { server, members, reinvite } = await createGroup('anna', 'eve');
  const [anna] = members;
  await removeRegion(anna.site.coordinator, anna.about, 'eve', clock);
  const restoreBackup = server.backup();
  const eve = await reinvite(members[1]);
  const onDataLost = vi.fn();
  Object.assign(eve.site, { onDataLost });
  await exchange(eve, eve);
  expect(onDataLost).not.toHaveBeenCalled();
  restoreBackup();
  await exchange(eve);
  expect(onDataLost).toHaveBeenCalledOnce();
});
