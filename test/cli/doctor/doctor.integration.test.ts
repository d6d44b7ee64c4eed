/** Tests the findings and exit codes of `isochron doctor`, and runs `init`, `keys` and `completion` as commands. */
// @module-tag slow
import { spawnSync } from 'node:child_process';
import { chmodSync, closeSync, cpSync, existsSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { shellQuote } from '../../../cluster/commandText.ts';
import { openStore } from '../../../storage/sqlite/store.ts';
import { type Cli, createCli, mainFile } from '../../support/cli.ts';
import { writeCertificate } from '../../support/cluster/certificate.ts';
import { initCluster } from '../../support/commandContext.ts';
import { startClosingServer } from '../../support/servers/closingServer.ts';
import { startConfigured, startJetStream } from '../../support/servers/jetStreamServer.ts';
import { requireNatsServer } from '../../support/servers/natsServer.ts';

let cli: Cli;
beforeEach(() => {
  requireNatsServer();
  cli = createCli();
});

interface Report {
  readonly ok: boolean;
  readonly checks: readonly { readonly name: string; readonly status: string; readonly detail: string }[];
}

const runDoctor = async (...args: readonly string[]): Promise<Report & { readonly code: number | null }> => {
  const { code, stdout } = await cli.call('doctor', '--json', ...args);
  return { code, ...(JSON.parse(stdout) as Report) };
};
const statusOf = ({ checks }: Report): Readonly<Record<string, string>> =>
  Object.fromEntries(checks.map(({ name, status }) => [name, status]));

/** Each entry names the check that must fail after the damage. */
const damages: readonly (readonly [check: string, damage: (dir: string) => void])[] = [
  ['isochron.json', (dir) => writeFileSync(join(dir, 'isochron.json'), '{')],
  ['keys', (dir) => chmodSync(join(dir, 'keys', 'operator.nk'), 0o640)],
  ['keys', (dir) => writeFileSync(join(dir, 'keys', 'viewer.nk'), 'SU')],
  ['membership', (dir) => writeFileSync(join(dir, 'membership.json'), '{}')],
  ['device-1 store', (dir) => writeFileSync(join(dir, 'nodes/device-1/data.sqlite'), 'no database'.repeat(1_000))],
  ['device-1 store', (dir) => writeFileSync(join(dir, 'nodes/device-1/data.sqlite'), '')],
  ['validator-1 deliveries', (dir) => writeFileSync(join(dir, 'nodes/validator-1/delivery.sqlite'), '')],
  ['device-1', (dir) => rmSync(join(dir, 'nodes/device-1/kex.key'))],
  ['validator-1', (dir) => cpSync(join(dir, 'nodes/validator-2'), join(dir, 'nodes/validator-1'), { recursive: true })],
];

describe('doctor', () => {
  it('finds nothing wrong with a fresh machine and a fresh cluster', async () => {
    const { code, stdout } = await cli.call('doctor');
    expect([code, stdout]).toEqual([
      0,
      expect.stringMatching(/^CHECK +RESULT +DETAIL\n[\s\S]*, 0 warnings, 0 failed\n$/),
    ]);
    await initCluster(join(cli.root, 'lab'));
    const report = await runDoctor('--dir', 'lab');
    expect(report).toMatchObject({ code: 0, ok: true });
    expect(report.checks.filter(({ status }) => status !== 'ok')).toEqual([
      { name: 'cluster', status: 'warn', detail: expect.stringMatching(/^lab is not running.*isochron up /) },
    ]);
  });

  it('detects damaged files', async () => {
    const [lab, copy] = [join(cli.root, 'lab'), join(cli.root, 'copy')];
    await initCluster(lab);
    for (const [check, damage] of damages) {
      rmSync(copy, { recursive: true, force: true });
      cpSync(lab, copy, { recursive: true });
      damage(copy);
      const report = await runDoctor('--dir', 'copy');
      expect(report, `${damage}`).toMatchObject({ code: 1, ok: false });
      expect(statusOf(report)[check], `${damage}`).toBe('fail');
    }
  });

  it('accepts both an idle store and a store in use, and creates no missing store', async () => {
    await initCluster(join(cli.root, 'lab'));
    const file = join(cli.root, 'lab', 'nodes', 'device-1', 'data.sqlite');
    const store = openStore(file);
    expect(statusOf(await runDoctor('--dir', 'lab'))['device-1 store']).toBe('ok');
    store.close();
    const report = await runDoctor('--dir', 'lab');
    expect(report).toMatchObject({ code: 0, ok: true });
    expect(statusOf(report)['device-1 store']).toBe('ok');
    expect(existsSync(join(cli.root, 'lab', 'nodes', 'validator-1', 'data.sqlite'))).toBe(false);
  });

  it('rejects the system key on an admin workstation, and warns when a field node runs next to its keys', async () => {
    const addresses = await Promise.all([1, 2, 3].map(startClosingServer));
    const urls = addresses.map((address) => `tls://${address}`).join();
    await cli.call('init', 'site', '--preset', 'field', '--validators', '3', '--nats', urls);
    const safe = await cli.with({ env: { NATS_SERVER_BIN: '/nowhere' } }).call('doctor', '--json', '--dir', 'site');
    const { checks } = JSON.parse(safe.stdout) as Report;
    expect(checks.filter(({ status }) => status !== 'ok')).toEqual([
      { name: 'system key', status: 'fail', detail: expect.stringContaining('keys/system.nk') },
      { name: 'cluster', status: 'fail', detail: expect.stringContaining('cannot be reached') },
    ]);
    const store = openStore(join(cli.root, 'site', 'nodes', 'validator-1', 'data.sqlite'));
    const beside = await runDoctor('--dir', 'site');
    store.close();
    expect(beside.checks).toContainEqual({
      name: 'admin keys',
      status: 'warn',
      detail: expect.stringContaining('but validator-1 is running on this machine'),
    });
  });

  it('detects a missing nats-server', async () => {
    const report = await cli.with({ env: { NATS_SERVER_BIN: '/nowhere' } }).call('doctor', '--json');
    expect(report.code).toBe(1);
    expect(statusOf(JSON.parse(report.stdout) as Report)['nats-server']).toBe('fail');
  });

  it('reports a running cluster as healthy, and does not flag the ports of its server', async () => {
    const up = cli.start(['up', '--json', '--validators', '1', '--devices', '0']);
    await up.line('ready');
    const report = await runDoctor();
    expect(report).toMatchObject({ code: 0, ok: true });
    expect(statusOf(report)).toMatchObject({ NATS: 'ok', nodes: 'ok', permissions: 'ok', logins: 'ok' });
    expect(Object.keys(statusOf(report)).filter((name) => name.startsWith('port'))).toEqual([]);
  });

  it('warns about a server that enforces no permissions, and finds no nodes on it', async () => {
    await initCluster(join(cli.root, 'lab'));
    const server = await startJetStream(join(cli.root, 'open'));
    try {
      const report = await runDoctor('--dir', 'lab', '--nats', server.url);
      expect(statusOf(report)).toMatchObject({ permissions: 'warn', logins: 'warn', nodes: 'fail' });
    } finally {
      await server.down();
    }
  });

  it('warns about a server that requires TLS but no key', async () => {
    const { caFile, certFile, keyFile } = writeCertificate(cli.root);
    await initCluster(join(cli.root, 'lab'));
    const configFile = join(cli.root, 'lab', 'isochron.json');
    const config = JSON.parse(readFileSync(configFile, 'utf8'));
    writeFileSync(configFile, JSON.stringify({ ...config, nats: { ...config.nats, tls: { caFile } } }));
    const tlsBlock = `tls { cert_file: "${certFile}", key_file: "${keyFile}" }`;
    const server = await startConfigured(join(cli.root, 'open'), tlsBlock);
    onTestFinished(() => server.down());
    const { checks } = await runDoctor('--dir', 'lab', '--nats', `tls://localhost:${new URL(server.url).port}`);
    expect(checks.find(({ name }) => name === 'logins')?.detail).toContain('accepts connections without a key');
  });
});

describe('on a full disk', { tags: 'dev-full' }, () => {
  it.each<[string, string[]]>([
    ['a result', ['config', '--preset', 'lab']],
    ['a script', ['completion', 'bash']],
  ])('failing to write %s gives one line and exit 6', (_, args) => {
    const full = openSync('/dev/full', 'w');
    const { status, stderr } = spawnSync(process.execPath, [mainFile, ...args], {
      stdio: ['ignore', full, 'pipe'],
      encoding: 'utf8',
    });
    closeSync(full);
    expect(status).toBe(6);
    expect(stderr).toMatch(/^[^\n]*stdout: cannot be written: the disk is full[^\n]*\n$/);
  });
});

describe('init', () => {
  it('reports what it wrote, and refuses to overwrite it', async () => {
    const first = await cli.call('init', 'lab', '--json', '--validators', '3', '--devices', '2');
    expect(first).toMatchObject({ code: 0, stderr: '' });
    expect(JSON.parse(first.stdout)).toMatchObject({
      dir: join(cli.root, 'lab'),
      cluster: 'lab',
      preset: 'lab',
      nodes: ['validator-1', 'validator-2', 'validator-3', 'device-1', 'device-2'],
    });
    const second = await cli.call('init', 'lab');
    expect(second).toMatchObject({ code: 1, stdout: '' });
    expect(second.stderr).toMatch(/lab is not empty; nothing was written\n$/);
  });

  it('prints nothing with --quiet', async () => {
    expect(await cli.call('init', 'lab', '--quiet')).toMatchObject({ code: 0, stdout: '', stderr: '' });
    expect(existsSync(join(cli.root, 'lab', 'isochron.json'))).toBe(true);
  });

  it('configures the server given with --nats', async () => {
    const { code, stdout } = await cli.call('init', 'lab', '--nats', 'nats://127.0.0.1:4333', '--json');
    expect(code).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({ nats: 'nats://127.0.0.1:4333' });
    for (const url of ['http://x', 'nats://127.0.0.1:99999', 'nats://a:b:c', 'nats://example.com:4222']) {
      const { code: refused, stderr } = await cli.call('init', 'other', '--nats', url);
      expect([refused, stderr]).toEqual([2, expect.stringMatching(/^isochron: --nats: expected (nats|tls):.*\n$/)]);
      expect(existsSync(join(cli.root, 'other'))).toBe(false);
    }
  });

  it('exits 2 for an unwritable path and 6 for a broken environment, with one line each', async () => {
    const file = join(cli.root, 'file');
    writeFileSync(file, '');
    for (const path of ['file', 'file/x', ...(existsSync('/proc/self') ? ['/proc/isochron'] : [])]) {
      const { code, stderr } = await cli.call('init', path);
      expect([code, stderr]).toEqual([2, expect.stringMatching(/^isochron: \S+: expected a directory, .*\n$/)]);
    }
    const { code, stderr } = await cli.with({ env: { TMPDIR: '/nowhere' } }).run('up');
    expect([code, stderr]).toEqual([
      6,
      expect.stringMatching(/^isochron: \/nowhere: expected a writable folder .*\n$/),
    ]);
  });
});

describe('keys', () => {
  it('prints public keys and modes, and fails if other users can read a key', async () => {
    await initCluster(join(cli.root, 'lab'));
    const good = await cli.call('keys', '--dir', 'lab', '--json');
    expect(good).toMatchObject({ code: 0, stderr: '' });
    expect(good.stdout).not.toMatch(/"S[UOA][A-Z2-7]{56}"/);
    chmodSync(join(cli.root, 'lab', 'keys', 'system.nk'), 0o644);
    const bad = await cli.call('keys', '--dir', 'lab');
    expect(bad.code).toBe(1);
    expect(bad.stderr).toContain('keys/system.nk: mode 0644, expected 0600');
  });

  it('works in the directory of a single node', async () => {
    await initCluster(join(cli.root, 'lab'));
    const { code, stdout } = await cli
      .with({ cwd: join(cli.root, 'lab', 'nodes', 'validator-1') })
      .call('keys', '--json');
    expect(code).toBe(0);
    expect((JSON.parse(stdout) as { keys: unknown[] }).keys).toHaveLength(5);
  });
});

describe('completion', () => {
  it('prints a script for each shell, and the bash script can be sourced twice', async () => {
    for (const shell of ['zsh', 'fish'])
      expect((await cli.run('completion', shell)).stdout).toContain(`${shellQuote(mainFile)} complete`);
    const file = join(cli.root, 'completion.bash');
    writeFileSync(file, (await cli.run('completion', 'bash')).stdout);
    const twice = spawnSync('bash', ['-c', `. ${file}; . ${file}; complete -p isochron`], { encoding: 'utf8' });
    expect([twice.stdout.trim(), twice.stderr]).toEqual(['complete -F __isochron_complete isochron', '']);
  });

  it('offers commands, options, choices and nodes', async () => {
    await initCluster(join(cli.root, 'lab'));
    const offered = async (...words: string[]) =>
      (await cli.with({ cwd: join(cli.root, 'lab') }).run('complete', '--', ...words)).stdout;
    expect(await offered('do')).toMatch(/^down\t/m);
    expect(await offered('up', '--f')).toMatch(/^--for\t/m);
    expect(await offered('init', 'x', '--preset', '')).toMatch(/^lab\t\nfield\t$/m);
    expect(await offered('kill', 'val')).toMatch(/^validator-1\t\nvalidator-2\t$/m);
  });
});
