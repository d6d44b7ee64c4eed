/** Who may join a hosted sync group, invite others and remove them. */
import { expect, test } from 'vitest';
import { nkeyOf } from '../../../protocol/identity/identity.ts';
import {
  eraseExpiredSecrets,
  type Host,
  handleInvite,
  handleJoin,
  handleMemberRequest,
} from '../../../replication/host/handlers.ts';
import { hostConfig } from '../../../replication/host/hostConfig.ts';
import { type HostFile, readHostFile, writeHostFile } from '../../../replication/host/hostFile.ts';
import type { AccessLevel } from '../../../replication/messages/hosting.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { verdictOf } from '../../support/verdict.ts';

const keyOf = (name: string): string => `U${name.toUpperCase().padEnd(55, '2')}`;

const startHost = () => {
  const clock = createVirtualClock({ startMs: 0 });
  let file: HostFile = { port: 0, addresses: [], login: nkeyOf(new Uint8Array(32)).seed, shares: {} };
  const host: Host = {
    clock,
    addresses: () => [],
    freeSpace: { freeBytes: 1, isNearlyFull: false, isDiskFull: false },
    get file() {
      return file;
    },
    reconfigure: (next) => {
      file = next;
    },
  };
  const ask = (request: object, may: AccessLevel = 'write') =>
    verdictOf(() => handleMemberRequest(host, 'files', may, request));
  return {
    host,
    clock,
    ask,
    invite: (options = {}, by: AccessLevel = 'write') =>
      ask({ ask: 'invite', invitation: { key: keyOf('invitation'), may: 'write', ...options } }, by),
    join: (name: string, { invitation = 'invitation', region = name } = {}) =>
      verdictOf(() => handleJoin(host, keyOf(invitation), { region, isChosen: true, key: keyOf(name) })),
    restart: () => {
      const dir = temporaryDirectory();
      writeHostFile(dir, file);
      file = readHostFile(dir);
    },
    account: (name: string) =>
      hostConfig('host', file, { host: '127.0.0.1' }).accounts?.find((account) => account.name === name),
  };
};

test.each([
  [86_399_999, 'accepted'],
  [86_400_000, 'INVITATION_OVER'],
])('an invitation that is %i ms old: %s', async (ageMs, verdict) => {
  const { clock, invite, join } = startHost();
  await invite();
  await clock.advance(ageMs);
  expect(await join('eu')).toBe(verdict);
});

test('an invitation admits one key, even after a restart, and that key may retry', async () => {
  const { invite, join, restart } = startHost();
  await invite();
  expect(await join('us', { invitation: 'other' })).toBe('INVITATION_OVER');
  expect(await join('eu')).toBe('accepted');
  restart();
  expect(await join('us')).toBe('INVITATION_OVER');
  expect(await join('eu')).toBe('accepted');
});

test('a reader can neither invite nor remove', async () => {
  const { ask, invite, join } = startHost();
  await invite();
  await join('eu');
  expect(await ask({ ask: 'state' }, 'read')).toBe('accepted');
  expect(await invite({ may: 'read' }, 'read')).toBe('NOT_ALLOWED');
  expect(await ask({ ask: 'remove', region: 'eu' }, 'read')).toBe('NOT_ALLOWED');
});

test("a reader's account can write only that reader's status, and reaches the host as a reader", async () => {
  const { invite, join, account } = startHost();
  await invite({ may: 'read' });
  await join('eu');
  expect(account('share-files')?.users).toEqual([]);
  const { users = [], imports = [] } = account('share-files-readers') ?? {};
  expect(imports.filter((entry) => entry.account === 'host')).toMatchObject([{ subject: 'asked.files.read' }]);
  const readOrReply =
    /^(\$JS\.API\.(INFO$|STREAM\.INFO|STREAM\.MSG\.GET|DIRECT\.GET)|_R_|_INBOX\.lent|isochron\.host$)|\.asked$/;
  expect(users[0]?.publish?.filter((subject) => !readOrReply.test(subject))).toEqual(
    ['state', 'clock', 'encrypted.state', 'encrypted.clock'].map((entry) => `$KV.replication-files.${entry}.eu`),
  );
});

test.each([
  ['write', 'share-files'],
  ['read', 'share-files-readers'],
])(
  'removing a member that may %s revokes its key and all invitations, and retires its name',
  async (may, accountName) => {
    const { ask, invite, join, restart, account } = startHost();
    await invite({ may, isForAll: true });
    await join('eu');
    await join('us');
    await ask({ ask: 'remove', region: 'eu' });
    restart();
    expect(account(accountName)?.users).toMatchObject([{ natsKey: keyOf('us') }]);
    expect(await join('eu')).toBe('INVITATION_OVER');
    expect(await invite({ region: 'eu' })).toBe('REGION_TAKEN');
    await invite();
    expect(await join('asia', { region: 'eu' })).toBe('REGION_TAKEN');
  },
);

test.each([
  ['write', 'read', false, 'share-files'],
  ['read', 'read', false, 'share-files-readers'],
  ['read', 'write', false, 'share-files'],
  ['write', 'read', true, 'share-files-readers'],
])('a key that may %s and joins again to %s (removed meanwhile: %s) is in %s', async (before, may, isRemoved, name) => {
  const { ask, invite, join, account } = startHost();
  await invite({ may: before });
  await join('eu');
  if (isRemoved) await ask({ ask: 'remove', region: 'eu' });
  await invite({ may, key: keyOf('second') });
  expect(await join('eu', { invitation: 'second' })).toBe('accepted');
  expect(account(name)?.users).toMatchObject([{ natsKey: keyOf('eu') }]);
});

test("an encrypted group gets its first member's key, even after a restart, and admits no member without a key", async () => {
  const { host, join, restart } = startHost();
  handleInvite(host, 'files', { key: keyOf('invitation'), may: 'write', isForAll: true }, { isEncrypted: true });
  const propose = (region: string) =>
    handleJoin(host, keyOf('invitation'), { region, isChosen: true, key: keyOf(region), firstKey: `from ${region}` });
  expect(await join('old')).toBe('NOT_ALLOWED');
  expect(propose('eu').shareKey).toBe('from eu');
  restart();
  expect(propose('us').shareKey).toBe('from eu');
  expect(await join('old')).toBe('accepted');
});

test('only a writer can revoke the open invitations', async () => {
  const { ask, invite, join } = startHost();
  await invite({ isForAll: true });
  expect(await ask({ ask: 'revokeInvitations' }, 'read')).toBe('NOT_ALLOWED');
  expect(await join('eu')).toBe('accepted');
  await ask({ ask: 'revokeInvitations' });
  expect(await join('us')).toBe('INVITATION_OVER');
});

test('the secret and the sealed group key of an invitation are erased when it expires, and no earlier', async () => {
  const { host, clock, invite, join } = startHost();
  handleInvite(
    host,
    'files',
    { key: keyOf('first'), may: 'write', isForAll: true, shareKey: 'AAAA' },
    { secret: 'abcd' },
  );
  const storedSecrets = () => {
    eraseExpiredSecrets(host);
    return JSON.stringify(host.file.shares).match(/abcd|AAAA|BBBB/g);
  };
  await clock.advance(86_399_999);
  await invite({ shareKey: 'BBBB' });
  expect(storedSecrets()?.sort()).toEqual(['AAAA', 'BBBB', 'abcd']);
  await clock.advance(1);
  expect(storedSecrets()).toEqual(['BBBB']);
  expect([await join('anna', { invitation: 'first' }), await join('ben')]).toEqual(['INVITATION_OVER', 'accepted']);
  await clock.advance(86_400_000);
  expect(storedSecrets()).toBeNull();
});
