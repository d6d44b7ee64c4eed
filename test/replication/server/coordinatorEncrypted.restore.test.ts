/** The server is restored to before a removal, and members that missed the removal carry on in any order. */
// @module-tag slow
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { toHex, utf8 } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import { nkeyOf } from '../../../protocol/identity/identity.ts';
import { withEncryption } from '../../../replication/process/credentials.ts';
import {
  createInvitation,
  createInvitationSealer,
  invitationEntryKey,
  parseInvitation,
  unsealKeys,
} from '../../../replication/process/invitation.ts';
import { removeRegion } from '../../../replication/process/members.ts';
import type { ReplicaConfig } from '../../../replication/process/regionFile.ts';
import { rotateGroupKey } from '../../../replication/process/rotation.ts';
import { createIdentity } from '../../../runtime/world/identity.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { clock, createMember, createMemoryServer, exchange, write } from '../../support/replication/members.ts';
import type { MemoryServer } from '../../support/replication/memoryServer.ts';

const random = createSeededRandom(1);

/** Each action starts from the saved keys, as a command does. */
const createComputer = (name: string, server: MemoryServer) => {
  const seed = sha256(utf8(name));
  const member = createMember(name, server);
  const identity = createIdentity({ name, cluster: 'files', memberSeed: nkeyOf(seed).seed, kexSecret: toHex(seed) });
  const config: ReplicaConfig = { share: 'files', region: name, key: toHex(seed), shareKey: '01'.repeat(32) };
  const connect = () =>
    withEncryption(member.site.coordinator, config, random, ([shareKey, ...oldKeys], rotation) => {
      Object.assign(config, { shareKey, oldKeys, rotation });
    });
  const { records } = member.site.replica;
  const sync = async () => {
    const site = { ...member.site, coordinator: connect(), isOnce: true };
    do await exchange({ site, world: Object.assign({}, member.world, { identity }) });
    while (records.queue.size > 0);
  };
  const invite = async (invitee: { config: ReplicaConfig }) => {
    const { line } = await createInvitation(connect(), config, { nats: 'tls://example.com' }, random);
    const sealer = createInvitationSealer(parseInvitation(line).secret ?? seed, 'files', random);
    const entry = await connect().getEntry(invitationEntryKey(sealer));
    Object.assign(invitee.config, unsealKeys(sealer, entry?.text ?? ''));
  };
  return {
    invite,
    name,
    config,
    sync,
    save: (path: string) => write(member, path).then(sync),
    remove: (other: string) => removeRegion(connect(), config, other, clock),
    rotate: () => rotateGroupKey(connect(), config),
    paths: () => records.filesBelow('', '', 99).map(({ versions }) => versions[0].file.path),
    problems: () => records.rejections.list(9),
  };
};

const isRefusal = (error: { code: string }) => expect(['KEY_DIFFERS', 'REGION_UNKNOWN']).toContain(error.code);

const steps = [
  'remover syncs',
  'remover writes',
  'removed writes',
  'unaware syncs',
  'unaware writes',
  'unaware rotates',
  'unaware repeats the removal',
  'unaware removes other',
  'other syncs',
  'unaware invites a guest',
] as const;
type Step = (typeof steps)[number];

const checkStory = async (hasOtherSeenRemoval: boolean, story: Step[]) => {
  const server = createMemoryServer();
  const remover = createComputer('remover', server);
  const removed = createComputer('removed', server);
  const unaware = createComputer('unaware', server);
  const other = createComputer('other', server);
  const guest = createComputer('guest', server);
  const newcomer = createComputer('newcomer', server);
  const members = new Set([remover, unaware, other]);
  for (const computer of [removed, ...members]) await computer.sync();
  const restore = server.backup();
  await remover.remove('removed');
  if (hasOtherSeenRemoval) await other.sync();
  restore();

  const actions: Record<Step, (index: number) => Promise<unknown>> = {
    'remover syncs': remover.sync,
    'remover writes': (index) => remover.save(`secret-${index}`),
    'removed writes': (index) => removed.save(`late-${index}`).catch(isRefusal),
    'unaware syncs': unaware.sync,
    'unaware writes': (index) => unaware.save(`file-${index}`),
    'unaware rotates': unaware.rotate,
    'unaware repeats the removal': () => unaware.remove('removed').catch(isRefusal),
    'unaware removes other': async () => members.delete(other) && unaware.remove('other'),
    'unaware invites a guest': (index) => unaware.invite(guest).then(() => guest.save(`guest-${index}`)),
    'other syncs': async () => members.has(other) && other.sync(),
  };
  for (const [index, step] of story.entries()) await actions[step](index);
  members.add(guest);
  const accepted = new Set([...members].flatMap(({ paths }) => paths()));

  // One sync by a member that knows of the removal puts it back into effect, even if that member has nothing to send.
  await remover.sync();
  await unaware.save('secret-last');
  for (const former of [removed, other].filter((computer) => !members.has(computer))) {
    await expect(former.save('too-late')).rejects.toMatchObject({ code: 'KEY_DIFFERS' });
    expect([former.config.shareKey, former.config.oldKeys].flat()).not.toContain(unaware.config.shareKey);
  }
  expect(removed.paths().filter((path) => path.startsWith('secret'))).toEqual([]);

  // A guest that joined under an outdated key has been locked out.
  for (const invitee of [guest, newcomer]) await remover.invite(invitee);
  for (const member of members) await member.sync();
  for (const member of [...members, newcomer]) {
    await member.sync();
    expect(member.paths(), member.name).toEqual([...accepted, 'secret-last'].sort());
    expect(member.problems(), member.name).toEqual([]);
  }
};

test.each<[string, Step[]]>([
  ['accepted a change from the removed member', ['removed writes', 'unaware syncs']],
  ['gave the removed member a new key', ['unaware rotates', 'remover writes', 'removed writes']],
  ['repeated the removal', ['removed writes', 'unaware repeats the removal']],
  ['invited someone', ['unaware invites a guest']],
  ['invited someone without syncing first', ['remover syncs', 'unaware invites a guest']],
  ['removed someone else', ['unaware removes other']],
])('a removal takes effect again after a member that missed it %s', (_, story) => checkStory(false, story));

test('removals stay in effect, and the members converge on what any of them accepted', () =>
  fc.assert(fc.asyncProperty(fc.boolean(), fc.array(fc.constantFrom(...steps), { maxLength: 7 }), checkStory), {
    numRuns: 30,
  }));
