/** Tests that a real server's files reveal neither the names nor the contents of an encrypted share. */
// @module-tag slow
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ensureReplicaConfig, isReplicated } from '../../../replication/process/regionFile.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { replicatedFolders } from '../../support/replication/replicatedFolders.ts';
import { treeOf } from '../../support/trees.ts';
import { until } from '../../support/until.ts';

const { cli, server, folderOf } = await replicatedFolders();
const nats = ['--nats', server.url];

/** Whether any of the server's files contains this text. */
const isStored = (text: string): boolean =>
  readdirSync(join(cli.root, 'nats'), { recursive: true, encoding: 'utf8' })
    .map((name) => join(cli.root, 'nats', name))
    .some((file) => file.includes(text) || (statSync(file).isFile() && readFileSync(file).includes(text)));

const fill = (name: string): void => {
  const folder = folderOf(name);
  mkdirSync(join(folder, `${name}-folder`));
  writeFileSync(join(folder, `${name}-folder`, `${name}-name`), `${name} small`);
  writeFileSync(join(folder, 'stored apart'), `${name} large `.repeat(1_000));
};

test('a removal invalidates earlier invitations, and --once fails for a member that cannot verify its removal', async () => {
  const [anna, ben, eve, max] = [folderOf('anna'), folderOf('ben'), folderOf('eve'), folderOf('max')];
  const succeed = async (...args: readonly string[]): Promise<string> => {
    const { code, stderr, stdout } = await cli.call('replicate', ...args);
    expect(code, stderr).toBe(0);
    return stdout;
  };
  const admit = async (folder: string, region: string) =>
    succeed('join', folder, await succeed('invite', anna), '--region', region, '--once');
  await succeed(anna, '--region', 'anna', '--share', 'removals', '--encrypt', '--once', ...nats);
  await admit(eve, 'eve');
  await admit(max, 'max');
  const earlierInvitation = await succeed('invite', anna);
  await succeed('remove', anna, '--region', 'eve', '--yes');

  const late = await cli.call('replicate', 'join', ben, earlierInvitation, '--region', 'ben', '--once');
  expect([late.code, late.stderr]).toEqual([1, expect.stringContaining('a member has since been removed')]);
  await admit(ben, 'ben');

  // Ben registered under a key that Eve never had, so she cannot verify the rotation that he signs.
  await succeed('remove', ben, '--region', 'max', '--yes');
  const removed = await cli.call('replicate', eve, '--once');
  expect([removed.code, removed.stderr]).toEqual([1, expect.stringContaining('seems to have been removed')]);
  await succeed(anna, '--once');
});

test('a folder joins an encrypted share by invitation, and the server stores no plaintext names or content', async () => {
  for (const name of ['hidden', 'join']) fill(name);
  const [hidden, guest] = [folderOf('hidden'), folderOf('guest')];
  expect((await cli.call('replicate', './join', '--region', 'eu', '--share', 'open', '--once', ...nats)).code).toBe(0);
  // An existing folder named `join` is not mistaken for the subcommand.
  expect((await cli.call('replicate', 'join', '--once', ...nats)).stderr).toContain(
    "as replica 'eu' in the sync group 'open'",
  );
  const first = await cli.call('replicate', hidden, '--region', 'eu', '--encrypt', '--once', ...nats);
  expect([first.code, first.stderr]).toEqual([
    0,
    expect.stringContaining("as replica 'eu' in the sync group 'files' (encrypted)"),
  ]);

  const { stdout: line, stderr } = await cli.call('replicate', 'invite', hidden, '--region', 'us');
  expect(stderr).toContain('valid for one folder, until');
  const planned = await cli.call('replicate', 'join', guest, line, '--dry-run');
  expect(planned.stdout).toContain('would write  CREATE    stored apart  (eu)');
  expect(treeOf(guest)).toEqual({});
  const joining = cli.start(['replicate', 'join', guest, line, '--json']);
  await until('the files', () => (JSON.stringify(treeOf(guest)) === JSON.stringify(treeOf(hidden)) ? true : undefined));
  joining.signal('SIGTERM');
  expect((await joining.ended).code).toBe(0);
  // Repeating the command resumes syncing, because the folder now stores the share, key and server.
  writeFileSync(join(guest, 'hidden-answer'), 'hidden answer');
  expect((await cli.call('replicate', 'join', guest, line, '--once')).code).toBe(0);
  expect((await cli.call('replicate', hidden, '--once')).code).toBe(0);
  expect(readFileSync(join(hidden, 'hidden-answer'), 'utf8')).toBe('hidden answer');

  const late = folderOf('late');
  const used = await cli.call('replicate', 'join', late, line, '--region', 'asia');
  expect([used.code, used.stderr]).toEqual([1, expect.stringContaining('it was used')]);
  const keyless = await cli.call('replicate', late, '--region', 'asia', '--once', ...nats);
  expect([keyless.code, keyless.stderr]).toEqual([1, expect.stringContaining('isochron replicate invite')]);
  expect(isReplicated(late)).toBe(false);
  // Earlier releases saved the configuration of a refused folder, which must still be able to join.
  ensureReplicaConfig(late, { region: 'asia', share: undefined, nats: server.url }, createRandom());
  const { stdout: another } = await cli.call('replicate', 'invite', guest);
  expect((await cli.call('replicate', 'join', late, another, '--once')).code).toBe(0);
  expect(treeOf(late)).toEqual(treeOf(hidden));

  await server.down();
  const { shareKey } = JSON.parse(readFileSync(join(guest, '.isochron', 'region.json'), 'utf8'));
  for (const text of ['join-name', 'join small', 'join large']) expect([text, isStored(text)]).toEqual([text, true]);
  for (const text of ['hidden', String(shareKey)]) expect([text, isStored(text)]).toEqual([text, false]);
});
