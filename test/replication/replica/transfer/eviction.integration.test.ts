/** Tests with a real server that old versions make way for current files, and what the commands say about it. */
// @module-tag slow
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { createRandom } from '../../../../runtime/world/random.ts';
import { createSharedCli } from '../../../support/cli.ts';
import { foldersIn } from '../../../support/replication/replicatedFolders.ts';
import { startJetStream } from '../../../support/servers/jetStreamServer.ts';
import { until } from '../../../support/until.ts';

const cli = createSharedCli();
const folderOf = foldersIn(cli.root);

test('a full server drops its oldest versions, except for a file that can never fit', {
  timeout: 300_000,
}, async () => {
  const server = await startJetStream(folderOf('nats'), 10);
  onTestFinished(() => server.down());
  const folder = folderOf('eu');
  const report = join(folder, 'report');
  const command = ['replicate', folder, '--region', 'eu', '--nats', server.url];
  const listVersions = async (): Promise<{ content: string; untilMs: number }[]> => {
    const { stdout } = await cli.run('replicate', 'versions', report, '--json');
    return stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
  };
  for (let count = 0; count < 4; count++) {
    writeFileSync(report, createRandom().bytes(3_000_000));
    expect(await cli.run(...command, '--once')).toMatchObject({ code: 0 });
  }
  expect((await cli.run('replicate', 'status', folder)).stdout).toContain('the server ran low on space');
  expect((await listVersions()).map(({ content }) => content)).toEqual(['unchecked', 'unchecked', 'unchecked']);

  writeFileSync(join(folder, 'film'), createRandom().bytes(15_000_000));
  expect((await cli.run(...command, '--once')).stderr).toContain('the server is full');
  rmSync(join(folder, 'film'));

  cli.start(command);
  const versions = await until('the replica to ask the server', async () => {
    const listed = await listVersions();
    return listed.some(({ content }) => content === 'unchecked') ? undefined : listed;
  });
  expect(versions.map(({ content }) => content)).toEqual(['server', 'server', 'notFound']);
  const preview = (index: number) =>
    cli.run('replicate', 'restore', report, '--dry-run', '--at', new Date(versions[index]!.untilMs).toISOString());
  expect(await preview(1)).toMatchObject({ code: 0, stdout: 'would revert  report\n' });
  expect(await preview(2)).toMatchObject({ code: 1, stdout: 'content not found  report\n' });
});

test('a replacement that cannot fit evicts nothing, and frees its space again', { timeout: 300_000 }, async () => {
  const server = await startJetStream(folderOf('second-nats'), 15);
  onTestFinished(() => server.down());
  const folder = folderOf('us');
  const save = (name: string, bytes: number) => {
    writeFileSync(join(folder, name), createRandom().bytes(bytes));
    return cli.run('replicate', folder, '--region', 'us', '--nats', server.url, '--once');
  };
  writeFileSync(join(folder, 'film'), createRandom().bytes(10_000_000));
  for (let count = 0; count < 2; count++) expect(await save('report', 100_000)).toMatchObject({ code: 0 });
  expect((await save('film', 10_000_000)).stderr).toContain('the server is full');
  expect(await save('film', 4_000_000)).toMatchObject({ code: 0 });
  expect((await cli.run('replicate', 'status', folder)).stdout).not.toContain('ran low on space');
  // This file fits only after the deletion, which would normally wait for it.
  rmSync(join(folder, 'film'));
  expect(await save('sequel', 13_000_000)).toMatchObject({ code: 0 });
});
