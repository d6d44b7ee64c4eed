/**
 * Tests a rolling upgrade from the previous release, and a rollback, without any failed client call. The membership is
 * then changed. The old version is built from this repository's history.
 */
import { execFileSync, spawn } from 'node:child_process';
import { copyFileSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import Database from 'libsql';
import { beforeEach, expect, test } from 'vitest';
import { connectClient } from '../../client/index.ts';
import { findFreeServerPort } from '../../cluster/host/servers/ports.ts';
import { version as packageVersion } from '../../runtime/version.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { type Cli, createCli, mainFile } from '../support/cli.ts';
import {
  createNodeProcesses,
  startTokenClient,
  waitForTokens,
  waitUntilSynchronized,
} from '../support/cluster/rollingUpgrade.ts';
import { buildRelease, previousRelease } from '../support/release.ts';
import { requireNatsServer } from '../support/servers/natsServer.ts';
import { until } from '../support/until.ts';

const names = ['device-1', 'validator-1', 'validator-2', 'validator-3'];
const validators = names.filter((name) => name !== 'device-1');

let cli: Cli;
let dir: string;
beforeEach(() => {
  cli = createCli();
  dir = join(cli.root, 'site');
});

const nodes = () => createNodeProcesses(cli, join(dir, 'nodes'));

const isochron = async (...args: readonly string[]): Promise<string> => {
  const { code, stdout, stderr } = await cli.run(...args, '--dir', dir, '--yes');
  expect(code, `${args.join(' ')}: ${stdout}${stderr}`).toBe(0);
  return stdout;
};

const synchronized = (which: readonly string[]) => waitUntilSynchronized(dir, which);
const signs = (which: readonly string[]) => waitForTokens(join(dir, 'nodes', 'device-1'), which);

test.each(['one server for all', 'a server for each validator'])(
  'the previous release with %s survives a rolling upgrade, a rollback and a second upgrade',
  { timeout: 1_800_000 },
  async (layout) => {
    const old = buildRelease(previousRelease.commit);
    const url = `nats://127.0.0.1:${await findFreeServerPort(createRandom())}`;
    const isSingle = layout === 'one server for all';
    const size = ['--validators', '3', '--devices', '1', ...(isSingle ? ['--nats', url] : [])];
    execFileSync(process.execPath, [old, 'init', dir, ...size], { cwd: cli.root, stdio: 'pipe' });
    const startServer = () =>
      spawn(requireNatsServer(), ['-c', join(dir, 'nats.conf')], { cwd: cli.root, stdio: 'ignore' });
    const server = isSingle ? startServer() : undefined;
    const { start, stop, stopAll } = nodes();
    try {
      for (const name of names) start(old, name);
      await synchronized(names);
      await signs(validators);
      const program = await startTokenClient(join(dir, 'nodes', 'device-1'));
      for (const version of [mainFile, old, mainFile])
        for (const name of names) {
          await stop(name);
          start(version, name);
          await synchronized(names);
          await signs(validators);
        }
      const { tokenCount, failures } = await program.end();
      expect(failures).toEqual([]);
      expect(tokenCount).toBeGreaterThan(names.length);

      expect(await isochron('upgrade')).toContain('is up to date');
      await isochron('membership', 'add', 'device-2', '--role', 'device');
      start(mainFile, 'device-2');
      await synchronized([...names, 'device-2']);
      await isochron('membership', 'revoke', 'device-1');
      await expect(connectClient({ login: join(dir, 'nodes', 'device-1') })).rejects.toThrow(
        'does not accept this key',
      );
      await isochron('membership', 'remove', 'validator-3');
      await isochron('membership', 'add', 'validator-4', '--role', 'validator');
      await stop('validator-3');
      start(mainFile, 'validator-4');
      await synchronized(['validator-1', 'validator-2', 'validator-4', 'device-2']);
    } finally {
      await stopAll();
      server?.kill('SIGTERM');
    }
  },
);

test('nodes of this version apply parameters without waiting for those of 0.11, which status names', {
  timeout: 600_000,
}, async () => {
  const old = buildRelease('348aadbe0');
  execFileSync(process.execPath, [old, 'init', dir, '--validators', '3', '--devices', '1'], { cwd: cli.root });
  const oldNames = ['validator-1', 'device-1'];
  const status = async () => JSON.parse((await cli.run('status', '--json', '--dir', dir)).stdout);
  const { start, stop, stopAll } = nodes();
  try {
    for (const name of names) start(oldNames.includes(name) ? old : mainFile, name);
    await synchronized(names);
    const file = join(dir, 'isochron.json');
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), parameters: { gossipFanout: 2 } }));
    await isochron('membership', 'renew');
    await expect.poll(status, { timeout: 120_000 }).toMatchObject({
      problems: ['validator-1, device-1: still running with older values of the parameters gossipFanout'],
      versions: { '0.11 or earlier': oldNames, [packageVersion]: ['validator-2', 'validator-3'] },
    });
    for (const name of oldNames) {
      await stop(name);
      start(old, name);
      await synchronized(names);
    }
    await expect.poll(status).toMatchObject({ problems: [], versions: { '0.11 or earlier': oldNames } });
    await signs(validators);
  } finally {
    await stopAll();
  }
});

test('upgrade signs the parameters of 0.10 and deletes its shares, and a validator that was down erases its backup', {
  timeout: 900_000,
}, async () => {
  const old = buildRelease('8c5221d4d');
  const runOld = (line: string): string =>
    execFileSync(process.execPath, [old, ...line.split(' ')], { cwd: cli.root, stdio: 'pipe' })
      .toString()
      .trim();
  const run = (line: string) => cli.run(...line.split(' '), '--dir', dir, '--yes');
  const statusSays = (pattern: RegExp, expectedCode: number) =>
    until(`status to say ${pattern}`, async () => {
      const { code, stdout, stderr } = await run('status --check');
      return (code === expectedCode && pattern.test(stdout + stderr)) || undefined;
    });
  const backupsOf = (name: string): readonly string[] => {
    const folder = join(dir, 'nodes', name, 'backups');
    return (existsSync(folder) ? readdirSync(folder) : []).map((file) => join(folder, file));
  };
  runOld('init site --validators 3 --devices 1');
  for (const name of validators) {
    const file = join(dir, 'nodes', name, 'isochron.json');
    // `status` does not query a healthy device, so it can find only a difference between validators.
    const values = `"matRegion": "north",${name === 'validator-1' ? ' "gossipFanout": 2,' : ''}`;
    writeFileSync(file, readFileSync(file, 'utf8').replace('"parameters": {', `$& ${values}`));
  }
  const { start, stop, stopAll } = nodes();
  const restart = async (main: string, name: string): Promise<void> => {
    await stop(name);
    start(main, name);
    await synchronized(names);
  };
  try {
    for (const name of names) start(old, name);
    await synchronized(names);
    for (const name of ['alice', 'bob'])
      await until('a primary', () => runOld(`delivery register ${name} -o ${name}.key --dir site`));
    writeFileSync(join(cli.root, 'secret'), 'the secret');
    const id = runOld('delivery create secret --threshold 2 --to alice,bob --dir site');
    for (const name of names) await restart(mainFile, name);
    await signs(validators);
    await statusSays(/different values of the parameters gossipFanout/, 3);
    const plan = new RegExp(`backup ${id}[^]*"north" instead of "default".*device-1`);
    expect(await run('upgrade --check')).toMatchObject({ code: 1, stdout: expect.stringMatching(plan) });
    expect(await run('upgrade')).toMatchObject({ code: 0 });
    expect(existsSync(join(dir, 'keys/dealings'))).toBe(false);
    await statusSays(/healthy/, 0);
    expect(await isochron('upgrade', '--check')).toContain('is up to date');

    const owner = await until('a backup', () => validators.find((name) => backupsOf(name).length > 0));
    await stop(owner);
    copyFileSync(backupsOf(owner)[0]!, join(cli.root, 'copy.sqlite'));
    const database = new Database(join(cli.root, 'copy.sqlite'));
    const rows = database.prepare('SELECT hex(encrypted_share) FROM delivery').raw().all() as [string][];
    database.close();
    const hasShares = (file: string) => rows.some(([hex]) => readFileSync(file).includes(Buffer.from(hex, 'hex')));
    expect(backupsOf(owner).some(hasShares)).toBe(true);
    for (const name of ['alice', 'bob']) await isochron('delivery', 'request', id, '--as', `${name}.key`, '-o', name);
    start(mainFile, owner);
    await until('the erasure', () => !validators.flatMap(backupsOf).some(hasShares) || undefined);

    await restart(old, owner);
    await signs(validators);
  } finally {
    await stopAll();
  }
});

test('upgrade keeps the holders of 0.3 usable, whose signatures were never stored', { timeout: 600_000 }, async () => {
  const old = buildRelease('d92f3cd');
  const runOld = (line: string) =>
    execFileSync(process.execPath, [old, ...line.split(' ')], { cwd: cli.root, stdio: 'pipe' });
  const pair = validators.slice(0, 2);
  runOld('init site --validators 2 --devices 0');
  const { start, stop, stopAll } = nodes();
  try {
    for (const name of pair) start(old, name);
    for (const name of ['alice', 'bob'])
      await until('a primary', () => runOld(`delivery register ${name} -o ${name}.key --dir site`));
    for (const name of pair) await stop(name);
    for (const name of pair) start(mainFile, name);
    await synchronized(pair);
    await until('the holders', () => isochron('delivery', 'holders'));
    await isochron('upgrade');
    expect(JSON.parse(readFileSync(join(dir, 'isochron.json'), 'utf8')).parameters.onlySealedSecrets).toBe(false);
    writeFileSync(join(cli.root, 'secret'), 'the secret');
    await isochron('delivery', 'create', 'secret', '--threshold', '2', '--to', 'alice,bob');
  } finally {
    await stopAll();
  }
});
