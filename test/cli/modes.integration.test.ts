/**
 * Combines every option in the manifest with the modes in which another process does the work, or none does: a service,
 * a detached run and a dry run. test/long/commandOptions.test.ts covers all other pairs of options.
 */
// @module-tag slow
import childProcess from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { beforeAll, describe, expect, test, vi } from 'vitest';
import { toCamelCase, type UntypedArguments } from '../../cli/arguments.ts';
import { parseCommandLine } from '../../cli/commandLine.ts';
import { globalOptions } from '../../cli/manifest/globalOptions.ts';
import type { OptionSpec } from '../../cli/manifest/spec.ts';
import { selectedSubfolders } from '../../replication/disk/selectiveSync.ts';
import { readHostFile } from '../../replication/host/hostFile.ts';
import { readReplicaConfig } from '../../replication/process/regionFile.ts';
import { linesOf } from '../support/cli.ts';
import { initCluster } from '../support/commandContext.ts';
import { type CommandForm, commandForms, optionWords } from '../support/commandForms.ts';
import { replicatedFolders } from '../support/replication/replicatedFolders.ts';
import { standInSystemd } from '../support/systemd.ts';
import { treeOf } from '../support/trees.ts';

const { cli: sharedCli, server, folderOf } = await replicatedFolders();
const { root } = sharedCli;

const texts = {
  address: 'sync.example.com',
  at: '1h',
  creds: join(root, 'lab/keys/viewer.nk'),
  deletion: '0123abcd',
  dir: join(root, 'lab'),
  'inbox-prefix': 'inbox',
  'js-domain': 'hub',
  nats: server.url,
  only: 'docs',
  region: 'laptop',
  share: 'files',
  strategy: 'fork',
  tlsca: join(root, 'tls.pem'),
  tlscert: `${join(root, 'tls.pem')} --tlskey ${join(root, 'tls.pem')}`,
  tlskey: `${join(root, 'tls.pem')} --tlscert ${join(root, 'tls.pem')}`,
  to: 'copy',
};

const formsWith = (option: string) =>
  commandForms.filter(({ acceptedOptions }) => acceptedOptions.some(({ name }) => name === option));

/** Returns the value of an option on a command line. */
const optionValue = ({ name }: OptionSpec, argv: readonly string[]): unknown => {
  const { globals, request } = parseCommandLine(argv);
  const values: UntypedArguments = { ...globals, ...('args' in request && request.args) };
  return values[toCamelCase(name)];
};

let invitation = '';
beforeAll(async () => {
  await initCluster(texts.dir);
  writeFileSync(texts.tlsca, '-----BEGIN CERTIFICATE-----');
  writeFileSync(join(folderOf('office'), 'plan'), 'plan');
  await sharedCli.call(
    'replicate',
    'office',
    '--region',
    'office',
    '--nats',
    server.url,
    '--strategy',
    'fork',
    '--once',
  );
  invitation = (await sharedCli.call('replicate', 'invite', 'office')).stdout.trim();
});

let homeCount = 0;
/** Returns a CLI in an empty home directory, and the command line of a form for the directory `work` in it. */
const createHome = (form: CommandForm) => {
  const home = folderOf(`home-${++homeCount}`);
  const systemd = standInSystemd(home);
  const syncWords = ['--region', 'laptop', '--strategy', 'fork'];
  const operands = {
    replicate: [...syncWords, '--nats', server.url],
    'replicate join': [invitation, ...syncWords],
    'replicate remove': ['--region', 'office'],
    'replicate restore': ['--at', '1h'],
  }[form.name];
  const cli = sharedCli.with({ cwd: home, env: { ...systemd.env, HOME: home } });
  return { cli, home, systemd, work: join(home, 'work'), line: [...form.name.split(' '), 'work', ...(operands ?? [])] };
};

describe('a service', () => {
  const readStatus = async (work: string) => linesOf(await sharedCli.call('replicate', 'status', work, '--json'))[0];
  /** Checks the options that are saved in the directory. Any other option must be in the unit. */
  const savedInFolder: Record<string, (work: string) => unknown> = {
    encrypt: (work) => expect(readReplicaConfig(work).shareKey).toBeDefined(),
    keep: async (work) => expect(await readStatus(work)).toMatchObject({ versions: { keptMs: 77_000 } }),
    nats: (work) => expect(JSON.stringify(readReplicaConfig(work))).toContain(server.url),
    only: (work) => expect(selectedSubfolders(work)).toEqual(['docs']),
    region: (work) => expect(readReplicaConfig(work).region).toBe('laptop'),
    share: (work) => expect(readReplicaConfig(work).share).toBe('files'),
  };
  const savedInServer: typeof savedInFolder = {
    address: (work) => expect(readHostFile(work).addresses).toEqual([texts.address]),
    encrypt: (work) => expect(readHostFile(work).shares.files?.isEncrypted).toBe(true),
    room: (work) => expect(readHostFile(work).roomMb).toBe(1_024),
  };
  const situations = formsWith('systemd')
    .filter(({ options }) => options.some(({ name }) => name === 'systemd'))
    .flatMap((form) => {
      // A service asks no questions.
      const globals = globalOptions.filter(({ name }) => name !== 'yes');
      const options = [...form.options, ...globals].filter(({ name }) => !['systemd', 'dry-run'].includes(name));
      // `join` would connect with these, which takes other servers. It shares their code with `replicate <folder>`.
      const needsServer = ({ name }: OptionSpec) => form.name === 'replicate join' && /^(dir|creds|tls|js-)/.test(name);
      return options.filter((option) => !needsServer(option)).map((option) => ({ form, option }));
    });

  test.each(situations)('of $form.name receives $option.name', async ({ form, option }) => {
    const { cli, line, systemd, work } = createHome(form);
    // The default sync group already exists without encryption.
    const newGroup = form.name === 'replicate' && option.name === 'encrypt' ? ['--share', 'sealed'] : [];
    const argv = [...line, ...optionWords(form, option, texts), ...newGroup, '--systemd'];
    const { code, stderr } = await cli.call(...argv);
    if (form.name === 'replicate join' && option.name === 'encrypt') {
      expect([code, stderr, systemd.units()]).toEqual([2, expect.stringContaining('--encrypt'), []]);
      return;
    }
    // A server connects to nothing.
    if (form.name === 'replicate serve' && !form.options.includes(option) && !/json|quiet/.test(option.name)) {
      expect([code, stderr]).toEqual([2, expect.stringContaining(`--${option.name}`)]);
      return;
    }
    expect(code, stderr).toBe(0);
    const checkSaved = (form.name === 'replicate serve' ? savedInServer : savedInFolder)[option.name];
    if (checkSaved !== undefined) await checkSaved(work);
    else expect(systemd.units().map(({ words }) => optionValue(option, words))).toEqual([optionValue(option, argv)]);
  });

  test('is not installed if its sync group would refuse it', async () => {
    const { cli, systemd } = createHome({ name: 'replicate', options: [], acceptedOptions: [] });
    const install = (folder: string, ...words: readonly string[]) =>
      cli.call('replicate', folder, '--nats', server.url, '--systemd', ...words);
    expect(await install('a', '--region', 'laptop')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('--strategy fork'),
    });
    expect(await install('b', '--region', 'office', '--strategy', 'fork')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("named 'office'"),
    });
    expect(systemd.units()).toEqual([]);
    for (const words of [
      ['a', '--region', 'laptop', '--strategy', 'fork'],
      [folderOf('office'), '--strategy', 'fork'],
      ['c', '--region', 'laptop', '--share', 'unused'],
    ] as const)
      expect(await install(words[0], ...words.slice(1))).toMatchObject({
        code: 0,
        stderr: expect.not.stringContaining('could not be checked'),
      });
  });

  test('of an encrypted server accepts the invitation that --systemd has printed', async () => {
    const { cli, systemd, work } = createHome({ name: 'replicate serve', options: [], acceptedOptions: [] });
    await cli.call('replicate', 'serve', work, '--encrypt', '--systemd');
    const invitations = readHostFile(work).shares.files?.invitations;
    const [{ words = [], env = {} } = {}] = systemd.units();
    const service = cli.start(words, env);
    await new Promise((resolve) => service.child.stderr?.once('data', resolve));
    service.signal('SIGTERM');
    await service.ended;
    expect(invitations).toHaveLength(1);
    expect(readHostFile(work).shares.files?.invitations).toEqual(invitations);
  });
});

describe('a detached run', () => {
  const parentOptions = ['detach', 'wait', 'timeout'];
  const situations = formsWith('detach').flatMap((form) =>
    form.options.filter(({ name }) => !parentOptions.includes(name)).map((option) => ({ form, option })),
  );

  test.each(situations)('of $form.name receives $option.name', async ({ form, option }) => {
    const argv = [form.name, ...optionWords(form, option, texts), '--detach'];
    let childArgv: readonly string[] = [];
    const spawn = vi.spyOn(childProcess, 'spawn').mockImplementation((_program, [, ...words]: readonly string[]) => {
      childArgv = words;
      throw new Error('the cluster itself is not needed');
    });
    syncBuiltinESMExports();
    await sharedCli.call(...argv);
    spawn.mockRestore();
    syncBuiltinESMExports();
    expect(optionValue(option, childArgv)).toEqual(optionValue(option, argv));
  });
});

describe('a dry run', () => {
  // `send` previews a transition, which involves no files.
  const situations = formsWith('dry-run')
    .filter(({ name }) => name !== 'send')
    .flatMap((form) => {
      const others = form.options.filter(({ name }) => name !== 'dry-run');
      const hasDryRun = others.length < form.options.length;
      return [undefined, ...(hasDryRun ? others : [])].map((option) => ({ form, option, hasDryRun }));
    });

  test.each(situations)('of $form.name with $option.name changes no file', async ({ form, option, hasDryRun }) => {
    const { cli, home, line, work } = createHome(form);
    if (!['replicate join', 'replicate serve'].includes(form.name)) {
      mkdirSync(work);
      writeFileSync(join(work, 'notes'), 'notes');
      if (form.name !== 'replicate')
        await cli.call(
          'replicate',
          work,
          '--region',
          `r${homeCount}`,
          '--share',
          `s${homeCount}`,
          '--nats',
          server.url,
          '--once',
        );
    }
    const before = treeOf(home);
    const words = option === undefined ? [] : optionWords(form, option, texts);
    const { stderr } = await cli.call(...line, ...words, '--dry-run');
    expect(treeOf(home)).toEqual(before);
    if (!hasDryRun) expect(stderr).toContain('--dry-run');
  });
});

test('the selection of release 0.9 is imported, and outlives the ignore file', async () => {
  const folder = folderOf('partial');
  const ignoreFile = join(folderOf('partial/.isochron'), 'ignore');
  const block = '# --only docs\n/*\n!/.isochronignore\n!/docs\n# end of --only\n';
  writeFileSync(ignoreFile, block);
  for (const name of ['docs', 'secret']) writeFileSync(join(folder, name), name);
  const syncOnce = (name: string, ...words: readonly string[]) =>
    sharedCli.call(
      'replicate',
      folderOf(name),
      '--region',
      name,
      '--share',
      'partial',
      '--nats',
      server.url,
      '--once',
      ...words,
    );
  await syncOnce('partial');
  expect(readFileSync(ignoreFile, 'utf8')).toBe('');
  rmSync(ignoreFile);
  await syncOnce('partial');
  const { stderr } = await syncOnce('other', '--only', 'docs', '--only', 'secret');
  expect(Object.keys(treeOf(folderOf('other')))).toEqual(['docs']);
  expect(stderr.match(/\w+ matches nothing/g)).toEqual(['secret matches nothing']);
  await syncOnce('partial', '--only', '.');
  await syncOnce('other');
  expect(Object.keys(treeOf(folderOf('other')))).toEqual(['docs', 'secret']);
});

test('a dry run creates no sync group on the server', async () => {
  writeFileSync(join(folderOf('draft'), 'plan'), 'plan');
  const words = ['replicate', 'draft', '--region', 'laptop', '--share', 'unborn', '--nats', server.url, '--dry-run'];
  expect(await sharedCli.call(...words)).toMatchObject({ code: 0, stdout: expect.stringMatching(/would send.*plan/) });
  const serverFiles = readdirSync(join(root, 'nats'), { recursive: true }).join();
  expect(serverFiles).toContain('replication-files');
  expect(serverFiles).not.toContain('unborn');
});

test.each([
  'sim --list --seed 3',
  'backup file --from shop.db --for-deputies',
  'replicate remove office --region us --dry-run',
  'replicate office --read-only',
  'replicate office --at 1h',
  'replicate invite office --only docs',
  'upgrade --own-servers --certificates',
])('%s is refused, because it has an option that its mode does not use', async (line) => {
  const { code, stderr } = await sharedCli.call(...line.split(' '));
  expect([code, stderr]).toEqual([2, expect.stringMatching(/--[\w-]+ cannot be used with /)]);
});

test('the arguments of a unit that release 0.9 wrote work only in a service', async () => {
  const words = ['replicate', folderOf('old-unit'), '--replica', 'old', '--share', 'old', '--nats', server.url];
  const service = sharedCli.with({ env: { ISOCHRON_SERVICE: '1' } });
  expect((await sharedCli.call(...words, '--once')).stderr).toContain("unknown option '--replica'");
  expect((await service.call(...words, '--once', '--read-only')).code).toBe(2);
  expect((await service.call(...words, '--once', '--at', '1h')).code).toBe(0);
  expect(readReplicaConfig(folderOf('old-unit')).region).toBe('old');
});
