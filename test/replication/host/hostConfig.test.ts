/** What crosses the boundaries between the accounts of a folder server. */
import { expect, test } from 'vitest';
import { nkeyOf } from '../../../protocol/identity/identity.ts';
import { hostConfig } from '../../../replication/host/hostConfig.ts';
import type { HostFile } from '../../../replication/host/hostFile.ts';

const file: HostFile = {
  port: 0,
  addresses: [],
  login: nkeyOf(new Uint8Array(32)).seed,
  shares: {
    files: {
      people: {
        writer: { key: 'UWRITER', may: 'write', sinceMs: 0 },
        reader: { key: 'UREADER', may: 'read', sinceMs: 0 },
        removed: { key: 'UREMOVED', may: 'read', sinceMs: 0, isRemoved: true },
      },
      invitations: [{ key: 'UINVITED', may: 'write', untilMs: 1 }],
    },
    photos: { people: { other: { key: 'UOTHER', may: 'write', sinceMs: 0 } }, invitations: [] },
  },
};
const { accounts = [] } = hostConfig('host', file, { host: '127.0.0.1' });
const accountOf = (key: string) => accounts.find(({ users }) => users.some(({ natsKey }) => natsKey === key))!;

test('a writer has JetStream, and reaches only the host and the readers of its own sync group', () => {
  expect(accountOf('UWRITER')).toMatchObject({
    hasJetStream: true,
    users: [{ name: 'writer' }],
    imports: [
      { account: 'host', subject: 'asked.files.write' },
      { account: 'share-files-readers', subject: 'replication.files.reader.asked' },
    ],
  });
});

test("a reader's requests reach the writers' account only to read, or to store the reader's own status", () => {
  const { hasJetStream = false, imports = [] } = accountOf('UREADER');
  const readRequest =
    /^\$JS\.API\.(INFO|(STREAM\.INFO|STREAM\.MSG\.GET|DIRECT\.GET)\.(KV_|OBJ_)?replication-files(\.>)?)$/;
  const services = imports.filter(({ kind, subject }) => kind === 'service' && !readRequest.test(subject));
  expect(hasJetStream).toBe(false);
  expect(services.map(({ subject }) => subject)).toEqual([
    'asked.files.read',
    'replication.files.writer.asked',
    ...['state', 'clock', 'encrypted.state', 'encrypted.clock'].map((entry) => `$KV.replication-files.${entry}.reader`),
  ]);
});

test('an invitation permits only its own join request', () => {
  expect(accountOf('UINVITED')).toMatchObject({
    users: [{ publish: ['isochron.join.UINVITED'] }],
    imports: [{ account: 'host', subject: 'isochron.join.*' }],
  });
});
