/** A unit belongs to one directory, and depends on neither the shell nor the version of Node.js that installed it. */
// @module-tag slow
import {
  existsSync,
  fstatSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { isService } from '../../../cli/systemd/isService.ts';
import { serviceCommandOf } from '../../../cli/systemd/serviceCommand.ts';
import { readHostFile } from '../../../replication/host/hostFile.ts';
import { type Cli, createCli } from '../../support/cli.ts';
import { reservePort } from '../../support/servers/ports.ts';
import { standInSystemd } from '../../support/systemd.ts';
import { treeOf } from '../../support/trees.ts';

const absentServer = `nats://127.0.0.1:${await reservePort()}`;

let cli: Cli;
let systemd: ReturnType<typeof standInSystemd>;
beforeEach(() => {
  const plainCli = createCli();
  systemd = standInSystemd(plainCli.root);
  cli = plainCli.with({ env: { ...systemd.env, NATS_URL: absentServer } });
});

const install = (folder: string, ...more: readonly string[]) =>
  cli.call('replicate', folder, '--region', 'laptop', '--systemd', ...more);

test('folders with the same names get a unit each, and installing one again updates its unit', async () => {
  for (const folder of ['office/files', 'family/files']) expect((await install(folder)).code).toBe(0);
  const names = systemd.units().map(({ name }) => name);
  expect(names).toEqual(Array(2).fill(expect.stringMatching(/^isochron-folder-files-\w{8}\.service$/)));
  symlinkSync('office', join(cli.root, 'link'));
  await install('link/files', '--strategy', 'fork');
  expect(systemd.units().map(({ name }) => name)).toEqual(names);
  expect(systemd.units().filter(({ words }) => words.includes('fork'))).toHaveLength(1);
});

test('installing a folder again names the options and variables that its service loses', async () => {
  await cli
    .with({ env: { NATS_JS_DOMAIN: 'hub' } })
    .call('replicate', 'work', '--region', 'laptop', '--strategy', 'fork', '--keep', '1d', '--systemd');
  expect((await install('work', '--only', 'docs')).stderr).toContain('no longer runs with --strategy, NATS_JS_DOMAIN;');
  expect((await install('work', '--strategy', 'fork')).stderr).not.toContain('no longer');
});

test.each([
  ['isochron-files-laptop', '"--nats" "nats://127.0.0.1:1" "replicate" "--replica" "laptop" "my 100%% $$work"', []],
  ['isochron-server', '"replicate" "serve" "my 100%% $$work" "--share" "files"', ['serve']],
])('the unit %s of release 0.9 is updated for its own directory only', async (name, words, subcommand) => {
  const file = join(systemd.unitDir, `${name}.service`);
  const text = `[Service]\nWorkingDirectory=${cli.root}\nExecStart="/opt/node/20/node" "/opt/isochron/dist/cli/main.js" ${words}\n`;
  mkdirSync(systemd.unitDir, { recursive: true });
  writeFileSync(file, text);
  const options = subcommand.length === 0 ? ['--region', 'laptop', '--systemd'] : ['--systemd'];
  expect((await cli.call('replicate', ...subcommand, 'other', ...options)).code).toBe(0);
  expect(readFileSync(file, 'utf8')).toBe(text);
  expect((await cli.call('replicate', ...subcommand, 'my 100% $work', ...options)).code).toBe(0);
  expect(systemd.units()).toHaveLength(2);
  expect(readFileSync(file, 'utf8')).not.toMatch(/WorkingDirectory|\/opt\/node/);
  expect(systemd.calls()).toContain(`--user restart ${name}`);
  expect(systemd.calls()).toContain(`--user stop ${name}`);
});

test("somebody else's unit is never overwritten, and the folder's settings stay as they are", async () => {
  await install('work');
  const file = join(systemd.unitDir, systemd.units()[0]?.name ?? '');
  const text = '[Service]\nExecStart=/bin/true\n';
  writeFileSync(file, text);
  expect(await install('work', '--only', 'docs')).toMatchObject({ code: 2, stderr: expect.stringContaining(file) });
  expect(readFileSync(file, 'utf8')).toBe(text);
  expect((await cli.call('replicate', 'status', 'work')).stdout).not.toContain('docs');
  rmSync(file);
  await install('work', '--only', 'docs');
  expect((await cli.call('replicate', 'status', 'work')).stdout).toContain(
    'only these paths are synced: docs (missing)',
  );
});

test('no unit is written for a command that could not start', async () => {
  for (const options of [
    ['--creds', 'missing'],
    ['--strategy', 'missing.mjs'],
    ['--only', '../outside'],
  ])
    expect((await install('work', ...options)).code, options.join(' ')).toBe(2);
  expect(systemd.units()).toEqual([]);
});

test.each([[['--region', 'laptop']], [['serve']]])('a failure to enable lingering is a warning: %j', async (words) => {
  systemd.fail('enable-linger');
  const { code, stderr } = await cli.call('replicate', ...words, 'work', '--systemd');
  expect(code).toBe(0);
  expect(stderr).toMatch(/was started, but it may stop when you log out.*loginctl enable-linger/);
  expect(systemd.units()).toHaveLength(1);
});

test('an invalid selection is quoted as it was typed', async () => {
  expect((await install('work', '--only', 'docs', '--only', '/etc')).stderr).toContain(
    '--only /etc: expected a folder',
  );
});

test('relative paths in options and variables become absolute', async () => {
  writeFileSync(join(cli.root, 'ca.pem'), '-----BEGIN CERTIFICATE-----');
  writeFileSync(join(cli.root, 'newest.mjs'), 'export const choose = () => undefined;');
  cli = cli.with({ env: { NODE_EXTRA_CA_CERTS: 'ca.pem' } });
  await install('work', '--tlsca', 'ca.pem', '--strategy', 'newest.mjs');
  const [work, ca, strategy] = ['work', 'ca.pem', 'newest.mjs'].map((name) => join(cli.root, name));
  expect(systemd.units()).toMatchObject([
    { words: ['replicate', work, '--strategy', strategy, '--tlsca', ca], env: { NODE_EXTRA_CA_CERTS: ca } },
  ]);
});

test('Node.js is found through its link on the PATH, and otherwise in its own directory first', () => {
  const [linked, other] = [join(cli.root, 'linked'), join(cli.root, 'other')];
  for (const directory of [linked, other]) mkdirSync(directory);
  symlinkSync(realpathSync(process.execPath), join(linked, 'node'));
  writeFileSync(join(other, 'node'), '');
  const searchPath = (...directories: readonly string[]) =>
    serviceCommandOf({ cwd: '/', env: { PATH: directories.join(delimiter) } }).env.PATH?.split(delimiter);
  expect(searchPath(linked, 'relative', other)).toEqual([linked, other, dirname(process.execPath)]);
  expect(searchPath(other, linked)).toEqual([dirname(process.execPath), other, linked]);
});

test.each([[['--region', 'laptop']], [['serve']]])(
  'a unit outlives the link that it was installed through: %j',
  async (words) => {
    mkdirSync(join(cli.root, 'real'));
    symlinkSync('real', join(cli.root, 'link'));
    await cli.call('replicate', ...words, 'link', '--systemd');
    expect(systemd.units()[0]?.words).toContain(join(cli.root, 'real'));
    rmSync(join(cli.root, 'link'));
    expect((await cli.call('replicate', ...words, 'real', '--systemd')).code).toBe(0);
    expect(systemd.units()).toHaveLength(1);
  },
);

test('a server that is installed again keeps its sync group, and adds none silently', async () => {
  const serve = (...words: readonly string[]) => cli.call('replicate', 'serve', 'srv', '--systemd', ...words);
  const groups = () => readHostFile(join(cli.root, 'srv')).shares;
  const removeUnit = () => rmSync(systemd.unitDir, { recursive: true });
  await serve('--encrypt', '--share', 'secret');
  removeUnit();
  expect((await serve()).stdout).toContain('secret');
  expect(groups()).toEqual({ secret: expect.objectContaining({ isEncrypted: true }) });
  expect((await cli.call('replicate', 'invite', 'srv')).stderr).toContain("encrypted sync group 'secret'");
  await serve('--share', 'second');
  await serve();
  expect(systemd.units()[0]?.words).toContain('second');
  expect(Object.keys(groups())).toEqual(['secret', 'second']);
  removeUnit();
  expect((await serve()).stderr).toContain("adding the unencrypted sync group 'files'");
});

test('the command says what the service will do', async () => {
  const { stderr } = await install('work', '--once');
  expect(stderr).toContain('the service exits after each sync');
  expect(stderr).not.toContain('now syncing');
  expect(stderr).toContain('could not be checked with the server');
  expect((await install('work', '--allow-deletions')).stderr).toContain('never holds back a mass deletion');
  const result = await install('work', '--only', 'docs,notes', '--json');
  expect(result.stderr).toMatch(/docs,notes matches nothing.*repeat --only/);
  const { unit, ...settings } = JSON.parse(result.stdout);
  expect(systemd.units()).toMatchObject([{ name: `${unit}.service` }]);
  expect(settings).toEqual({ folder: join(cli.root, 'work'), only: ['docs,notes'] });
});

test.each(['daemon-reload', 'enable', 'restart'])('a server is left as it was if %s fails', async (step) => {
  const serve = (dir: string, ...words: readonly string[]) =>
    cli.call('replicate', 'serve', dir, '--systemd', ...words);
  await serve('srv');
  const stateOf = () => [treeOf(join(cli.root, 'srv')), systemd.units()];
  const [before, callCount] = [stateOf(), systemd.calls().length];
  systemd.fail(step);
  expect((await serve('srv', '--room', '5', '--share', 'second')).code).toBe(2);
  const stopsAndStarts = systemd
    .calls()
    .slice(callCount)
    .flatMap((call) => /^--user (stop|start) /.exec(call)?.[1] ?? []);
  expect(stopsAndStarts).toEqual(step === 'restart' ? ['stop', 'start'] : []);
  expect((await serve('new/srv')).code).toBe(2);
  expect([stateOf(), existsSync(join(cli.root, 'new'))]).toEqual([before, false]);
});

test('a server that cannot start in the foreground keeps its settings', async () => {
  await cli.call('replicate', 'serve', 'srv', '--systemd');
  const before = readHostFile(join(cli.root, 'srv'));
  const broken = cli.with({ env: { NATS_SERVER_BIN: join(cli.root, 'missing') } });
  expect((await broken.run('replicate', 'serve', 'srv', '--room', '5')).code).not.toBe(0);
  expect(readHostFile(join(cli.root, 'srv'))).toEqual(before);
});

test('a unit that somebody else wrote is a service only if its output goes to the journal', () => {
  const { dev, ino } = fstatSync(1, { bigint: true });
  expect([ino, ino + 1n].map((inode) => isService({ env: { JOURNAL_STREAM: `${dev}:${inode}` } }))).toEqual([
    true,
    false,
  ]);
});
