/** Combines each way in which a sync command can be refused with each mode, and checks that no saved setting changes. */
// @module-tag slow
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { createClock } from '../../../index.ts';
import { selectedSubfolders } from '../../../replication/disk/selectiveSync.ts';
import { readRetention } from '../../../replication/process/folderSettings.ts';
import { isReplicated } from '../../../replication/process/regionFile.ts';
import { replicatedFolders } from '../../support/replication/replicatedFolders.ts';
import { reservePort } from '../../support/servers/ports.ts';
import { standInSystemd } from '../../support/systemd.ts';

const { cli: sharedCli, server, folderOf } = await replicatedFolders();
const absentServer = `nats://127.0.0.1:${await reservePort()}`;

let invitation = '';
beforeAll(async () => {
  await sharedCli.call('replicate', folderOf('office'), '--region', 'office', '--nats', server.url, '--once');
  invitation = (await sharedCli.call('replicate', 'invite', 'office')).stdout.trim();
});

let homeCount = 0;
const createHome = () => {
  const region = `home-${++homeCount}`;
  const home = folderOf(region);
  const work = folderOf(`${region}/work`);
  const systemd = standInSystemd(home);
  const cli = sharedCli.with({ cwd: home, env: { ...systemd.env, HOME: home } });
  const run = (command: string, ...words: readonly string[]) =>
    cli.call(
      'replicate',
      ...(command === 'join' ? ['join', work, invitation] : [work]),
      ...(command === 'join' || words.includes('--nats') ? [] : ['--nats', server.url]),
      ...(words.includes('--region') ? [] : ['--region', region]),
      ...words,
    );
  const readSettings = async () => ({
    files: ['region.json', 'selection.json', 'ignore']
      .map((name) => join(work, '.isochron', name))
      .map((file) => existsSync(file) && readFileSync(file, 'utf8')),
    retentionMs: isReplicated(work) ? await readRetention(work, createClock()) : undefined,
    units: systemd.units(),
  });
  return { cli, home, readSettings, run, systemd, work };
};

interface Refusal {
  readonly cause: string;
  readonly modes: readonly string[];
  readonly words?: readonly string[];
  /** The systemctl subcommand that fails. */
  readonly failing?: string;
  readonly message: RegExp;
}

const allModes = ['--once', '--systemd', 'the foreground'];
const refusals: readonly Refusal[] = [
  { cause: 'another strategy', modes: allModes, words: ['--strategy', 'fork'], message: /same strategy/ },
  { cause: 'a name in use', modes: allModes, words: ['--region', 'office'], message: /--region/ },
  { cause: 'missing credentials', modes: allModes, words: ['--creds', 'missing'], message: /missing/ },
  { cause: 'an invalid selection', modes: allModes, words: ['--only', '../outside'], message: /outside/ },
  { cause: 'an absent server', modes: ['--once'], words: ['--nats', absentServer], message: /server|already/ },
  {
    cause: 'a health port in use',
    modes: ['--once', 'the foreground'],
    words: ['--health-port', new URL(server.url).port],
    message: /in use/,
  },
  ...['daemon-reload', 'enable', 'stop', 'restart'].map((failing) => ({
    cause: `a failed ${failing}`,
    modes: ['--systemd'],
    failing,
    message: new RegExp(`${failing} has failed`),
  })),
];

const situations = refusals
  .flatMap(({ modes, ...refusal }) => modes.map((mode) => ({ ...refusal, mode })))
  .flatMap((situation) => ['folder', 'join'].map((command) => ({ ...situation, command })))
  .flatMap((situation) => [true, false].map((isMember) => ({ ...situation, isMember })))
  // A new folder has no service to stop, and a separate test covers a failure after it has used its invitation.
  .filter(
    ({ command, failing, isMember }) =>
      isMember || !(failing === 'stop' || (failing === 'restart' && command === 'join')),
  );

test.each(situations)(
  '$cause changes nothing: $command in $mode, member: $isMember',
  async ({ command, failing, isMember, message, mode, words = [] }) => {
    const { readSettings, run, systemd } = createHome();
    if (isMember) {
      expect((await run(command, '--only', 'docs', '--keep', '9d', '--once')).code).toBe(0);
      if (mode === '--systemd') expect((await run(command, '--systemd')).code).toBe(0);
    }
    const before = await readSettings();
    if (failing !== undefined) systemd.fail(failing);
    const changes = ['--only', 'docs', '--only', 'private', '--keep', '1h', '--allow-deletions'];
    const { code, stderr } = await run(command, ...changes, ...words, ...(mode.startsWith('--') ? [mode] : []));
    expect(code).not.toBe(0);
    expect(stderr).toMatch(message);
    expect(await readSettings()).toEqual(before);
  },
);

test('a service never runs with the selection of a failed command, and is started again', async () => {
  const { home, run, systemd, work } = createHome();
  await run('folder', '--only', 'docs', '--systemd');
  const log = join(home, 'selections');
  writeFileSync(log, '');
  const record = `echo "$2 $(grep -c private '${work}/.isochron/selection.json')" >> '${log}'\n`;
  appendFileSync(join(home, 'stand-ins/systemctl'), record);
  systemd.fail('restart');
  expect((await run('folder', '--only', 'private', '--systemd')).code).toBe(2);
  expect(readFileSync(log, 'utf8')).toMatch(/^(\S+ 0\n)*stop 0\n(\S+ 0\n)*start 0\n$/);
});

test('a replica that runs in the foreground keeps its selection', async () => {
  const { cli, run, work } = createHome();
  await run('folder', '--only', 'docs', '--once');
  const replica = cli.start(['replicate', work, '--health-port', '0', '--json']);
  await replica.line('health');
  expect(await run('folder', '--only', '.', '--systemd')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('already replicating'),
  });
  expect(selectedSubfolders(work)).toEqual(['docs']);
  replica.signal('SIGTERM');
  await replica.ended;
});

test('a folder that has used its invitation stays a member, with its first selection', async () => {
  const { run, systemd, work } = createHome();
  systemd.fail('restart');
  expect(await run('join', '--only', 'docs', '--systemd')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('keeps the credentials'),
  });
  expect([isReplicated(work), selectedSubfolders(work), systemd.units()]).toEqual([true, ['docs'], []]);
});
