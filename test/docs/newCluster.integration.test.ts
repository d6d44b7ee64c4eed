/** Follows "Move to a new cluster" in docs/disasters.md from one real cluster to another. */
// @module-tag nats-2-10
// @module-tag slow
import { readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createCli } from '../support/cli.ts';
import { fieldActors } from '../support/cluster/fieldSite.ts';
import { addFolders, commandsFor, configure, syncFile } from '../support/cluster/syncedSite.ts';
import { until } from '../support/until.ts';

test('actors, a secret and a folder move to a cluster with another system key', async () => {
  const cli = createCli();
  const path = (file: string): string => join(cli.root, file);
  const [old, fresh] = [commandsFor(cli, 'site'), commandsFor(cli, 'new-site')];
  const start = async (dir: string) => {
    await cli.start(['up', dir, '--json']).line('ready');
    await until('a healthy cluster', () => commandsFor(cli, dir)('status --check'));
  };
  /** Shares a file between holders with new keys, who fetch their shares. */
  const share = async (dir: string, file: string): Promise<void> => {
    const isochron = commandsFor(cli, dir);
    const holders = ['alice', 'bob'];
    for (const name of holders) await isochron(`delivery register ${name} -o ${dir}-${name}.key`);
    const id = await isochron(`delivery create ${file} --threshold 2 --to alice,bob`);
    for (const name of holders)
      await isochron(`delivery request ${id} --as ${dir}-${name}.key -o ${dir}-${name}.share`);
  };
  const recover = (dir: string) =>
    cli.call('delivery', 'combine', `${dir}-alice.share`, `${dir}-bob.share`, '-o', `${dir}.secret`);
  const counts = (dir: string): number[] =>
    readFileSync(path(`${dir}/logs/validator-1.ndjson`), 'utf8')
      .split('\n')
      .flatMap((line) => (line.includes('meter_counted') ? JSON.parse(line).count : []));
  for (const dir of ['site', 'new-site']) {
    expect((await cli.call('init', dir, '--devices', '0')).code).toBe(0);
    addFolders(cli, dir);
  }
  configure(path('site'), { actors: fieldActors });
  await start('site');
  writeFileSync(path('secret'), 'the code is 4711');
  await share('site', 'secret');
  await syncFile(cli, 'before');
  await until('some events', () => counts('site')[3]);

  await old('stop validator-1/app validator-2/app');
  await old('backup actors.backup --from site');
  await old('down');
  for (const folder of ['files-1', 'files-2']) renameSync(path(`${folder}/.isochron`), path(`${folder}.state`));

  await start('new-site');
  await fresh('restore actors.backup new-site');
  await fresh('down');
  configure(path('new-site'), { actors: fieldActors });
  await start('new-site');
  expect(await until('an event', () => counts('new-site')[0])).toBeGreaterThanOrEqual(Math.max(...counts('site')));

  await recover('site');
  await share('new-site', 'site.secret');
  await recover('new-site');
  expect(readFileSync(path('new-site.secret'), 'utf8')).toBe('the code is 4711');
  await syncFile(cli, 'after');
  expect(readdirSync(path('files-2')).sort()).toEqual(['.isochron', 'after', 'before']);
});
