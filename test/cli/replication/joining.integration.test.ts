/** `replicate join` creates the missing directories of its folder. */
// @module-tag slow
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { replicatedFolders } from '../../support/replication/replicatedFolders.ts';

const { cli, server, folderOf } = await replicatedFolders();

test('a join creates missing parents, removes them if it fails, and names a file that is in the way', async () => {
  const eu = folderOf('eu');
  writeFileSync(join(eu, 'plan'), 'text');
  await cli.call('replicate', eu, '--region', 'eu', '--nats', server.url, '--once');
  const { stdout: invitation } = await cli.call('replicate', 'invite', eu);
  const joinAs = (region: string, folder: string) =>
    cli.run('replicate', 'join', join(cli.root, folder), invitation.trim(), '--region', region, '--once');
  expect((await joinAs('eu', 'a/b/c')).stderr).toContain("already has a replica named 'eu'");
  expect(existsSync(join(cli.root, 'a'))).toBe(false);
  expect((await joinAs('us', 'eu/plan/b')).stderr).toContain('expected a directory, found a file');
  await joinAs('us', 'a/b/c');
  expect(readFileSync(join(cli.root, 'a/b/c/plan'), 'utf8')).toBe('text');
});
