/** End-to-end tests with real folders, separate processes and a plain nats-server. */
// @module-tag slow
import { once } from 'node:events';
import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { encodeInvitation } from '../../replication/process/invitation.ts';
import { type CommandResult, linesOf, type RunningCommand } from '../support/cli.ts';
import { disturb } from '../support/replication/disturbedFolders.ts';
import { replicatedFolders } from '../support/replication/replicatedFolders.ts';
import { treeOf } from '../support/trees.ts';
import { until } from '../support/until.ts';

const shared = await replicatedFolders();
const { cli, server, folderOf } = shared;

/** This scenario mostly waits, so it runs concurrently with the other tests. `test/long` has a longer version. */
let disturbed: ReturnType<typeof disturb>;
beforeAll(() => {
  disturbed = disturb(shared, { kills: 2, stepsBetween: 12 });
});

const argsOf = (name: string, args: readonly string[]): readonly string[] => [
  'replicate',
  folderOf(name),
  '--region',
  name.replace(/.*\//, ''),
  '--nats',
  server.url,
  ...args,
];
const start = (name: string, ...args: readonly string[]): RunningCommand => cli.start(argsOf(name, args));
/** Syncs once, in the test's own process. */
const exchange = (name: string, ...args: readonly string[]): Promise<CommandResult> =>
  cli.call(...argsOf(name, ['--once', ...args]));

const equal = (...names: readonly string[]): Promise<Readonly<Record<string, string>>> =>
  until(`${names.join(' and ')} to be equal`, () => {
    const [first = {}, ...others] = names.map((name) => treeOf(folderOf(name)));
    return others.every((other) => JSON.stringify(other) === JSON.stringify(first)) ? first : undefined;
  });

const holds = (name: string, path: string, text: string): Promise<true> =>
  until(`${path} in ${name}`, () => (readFileSync(join(folderOf(name), path), 'utf8') === text ? true : undefined));

test('files, directories, links and permissions are synced across replica and server restarts', async () => {
  const eu = folderOf('basic/eu');
  writeFileSync(join(eu, 'a.txt'), 'one');
  mkdirSync(join(eu, 'empty'));
  mkdirSync(join(eu, 'deep/er'), { recursive: true });
  writeFileSync(join(eu, 'deep/er/big'), Buffer.alloc(5_000_000, 'x'));
  writeFileSync(join(eu, 'run.sh'), '#!/bin/sh');
  chmodSync(join(eu, 'run.sh'), 0o755);
  symlinkSync('a.txt', join(eu, 'link'));
  const first = start('basic/eu', '--share', 'basic');
  start('basic/us', '--share', 'basic');
  await holds('basic/us', 'a.txt', 'one');
  expect(Object.keys(await equal('basic/eu', 'basic/us'))).toEqual([
    'a.txt',
    'deep',
    'deep/er',
    'deep/er/big',
    'empty',
    'link',
    'run.sh',
  ]);

  first.signal('SIGTERM');
  expect((await first.ended).code).toBe(0);
  rmSync(join(eu, 'a.txt'));
  renameSync(join(eu, 'deep'), join(eu, 'deeper'));
  writeFileSync(join(folderOf('basic/us'), 'while-away'), 'x');
  await server.down();
  start('basic/eu', '--share', 'basic');
  await server.up();
  await until('the deletion', () => (existsSync(join(folderOf('basic/us'), 'a.txt')) ? undefined : true));
  await holds('basic/eu', 'while-away', 'x');
  expect(Object.keys(await equal('basic/eu', 'basic/us'))).toContain('deeper/er/big');
  appendFileSync(join(eu, 'run.sh'), '\necho');
  await holds('basic/us', 'run.sh', '#!/bin/sh\necho');
});

test('a conflict is listed and resolved with the CLI, and the metrics have their documented names', async () => {
  const [eu, us] = [folderOf('told/eu'), folderOf('told/us')];
  writeFileSync(join(eu, 'a'), 'of eu');
  writeFileSync(join(us, 'a'), 'of us');
  const names = ['--share', 'told', '--nats', server.url, '--json'];
  const run = async (...args: readonly string[]) => {
    const ended = await cli.call(...args, '--json');
    expect([ended.code, ended.stderr]).toEqual([0, expect.not.stringContaining('error')]);
    return linesOf(ended);
  };
  writeFileSync(join(eu, '.isochronignore'), 'caf\xe9', 'latin1');
  const refused = await cli.run('replicate', eu, '--region', 'eu', ...names, '--dry-run');
  expect([refused.code, refused.stderr]).toEqual([2, expect.stringContaining('UTF-8')]);
  rmSync(join(eu, '.isochronignore'));
  expect(await run('replicate', eu, '--region', 'eu', '--share', 'told', '--nats', server.url, '--dry-run')).toEqual([
    { would: 'send', type: 'CREATE', path: 'a', region: 'eu' },
  ]);
  await run('replicate', eu, '--region', 'eu', '--share', 'told', '--nats', server.url, '--once');
  await run('replicate', us, '--region', 'us', '--share', 'told', '--nats', server.url, '--once');
  const { health } = await cli.start(['replicate', eu, ...names, '--health-port', '0']).line('health');
  const [conflict] = await until('the conflict', async () => {
    const found = await run('conflicts', 'list', '--folder', eu);
    return found.length === 1 ? found : undefined;
  });
  expect(conflict).toMatchObject({ path: 'a', versions: [{ region: 'us', isWinner: true }, { region: 'eu' }] });
  const readMetrics = async () => (await fetch(`${String(health)}/metrics`)).text();
  // A conflict is listed as soon as it is stored, but counted only when the strategy has been applied to it.
  await expect.poll(readMetrics).toContain('\nconflicts_total{region="eu",strategy="lww"} 1');
  expect(await run('conflicts', 'resolve', 'a', '--take', 'eu', '--folder', eu)).toEqual([{ path: 'a', region: 'eu' }]);
  await holds('told/eu', 'a', 'of eu');
  const metrics = await readMetrics();
  for (const line of [
    'conflicts_total{region="eu",strategy="lww"} 1',
    'sync_events_total{region="eu",type="CREATE"}',
    'sync_queue_size{region="eu"}',
    'sync_lag_seconds{region="eu"}',
  ])
    expect(metrics).toContain(`\n${line}`);
  await until('the change to be sent', async () => {
    const [status] = await run('replicate', 'status', eu);
    return status?.queued === 0 ? true : undefined;
  });
  await run('replicate', us, '--nats', server.url, '--once');
  await holds('told/us', 'a', 'of eu');
  expect(await run('conflicts', 'list', '--folder', us)).toEqual([]);
});

test('a wrong path and swapped arguments get an error that names the mistake', async () => {
  const folder = folderOf('mistakes');
  const invitation = encodeInvitation({ share: 'files', nats: server.url });
  writeFileSync(join(folder, 'a.txt'), 'text');
  const errorOf = async (...words: string[]) => (await cli.call('replicate', ...words)).stderr;
  expect(await errorOf('status', join(folder, 'absent'))).toContain('the path does not exist');
  expect(await errorOf('join', invitation, folder)).toContain('the folder must come first');
  expect(await errorOf('join', folder, ' ')).toContain('no invitation was given');
  expect(await errorOf('serve', join(folder, 'a.txt'))).toContain('is a file, but a server needs a directory');
});

test('conflict commands accept shell-completed paths, including names with spaces', async () => {
  const [eu, us] = [folderOf('both ways/eu'), folderOf('both ways/us')];
  writeFileSync(join(eu, 'für alle.txt'), 'first');
  await exchange('both ways/eu', '--share', 'both-ways');
  await exchange('both ways/us', '--share', 'both-ways');
  writeFileSync(join(eu, 'für alle.txt'), 'by eu');
  writeFileSync(join(us, 'für alle.txt'), 'by us');
  await exchange('both ways/eu', '--share', 'both-ways');
  await exchange('both ways/us', '--share', 'both-ways');

  expect((await cli.call('conflicts', 'list', us)).stdout).toContain('für alle.txt');
  const shown = await cli.call('conflicts', 'show', join(us, 'für alle.txt'));
  expect(shown.stderr).toContain(`conflicts resolve '${join(us, 'für alle.txt')}' --take <computer>`);
  expect((await cli.call('conflicts', 'show', 'für alle.txt', '--folder', us)).stdout).toBe(shown.stdout);
  expect((await cli.call('conflicts', 'resolve', join(us, 'für alle.txt'), '--take', 'eu')).code).toBe(0);
  expect((await cli.call('conflicts', 'list', us)).stdout).toBe('');

  start('both ways/us', '--share', 'both-ways');
  await holds('both ways/us', 'für alle.txt', 'by eu');
  const second = await exchange('both ways/us', '--share', 'both-ways');
  expect(second.stderr).toContain('another process is already replicating this folder');
});

test('a replica with --only neither receives nor deletes files in other subfolders', async () => {
  const [eu, us] = [folderOf('part/eu'), folderOf('part/us')];
  const meet = async (name: string, ...args: readonly string[]) => {
    const { code, stderr } = await exchange(name, '--share', 'part', ...args);
    expect(code).toBe(0);
    return stderr;
  };
  for (const path of ['photos/a', 'letters/2026/b', 'letters/2025/c', 'build/d']) {
    mkdirSync(join(eu, path, '..'), { recursive: true });
    writeFileSync(join(eu, path), path);
  }
  writeFileSync(join(eu, 'top'), 'top');
  await meet('part/eu');
  expect(await meet('part/us', '--only', 'photos', '--only', 'letters/2026')).toContain('photos, letters/2026');
  const taken = { letters: 'folder', 'letters/2026': 'folder', 'letters/2026/b': 'letters/2026/b' };
  expect(treeOf(us)).toEqual({ ...taken, photos: 'folder', 'photos/a': 'photos/a' });

  await meet('part/us', '--only', '.');
  expect(treeOf(us)).toEqual(treeOf(eu));
  await meet('part/us', '--only', 'photos');
  writeFileSync(join(eu, '.isochronignore'), 'build/\n');
  await meet('part/eu');
  await meet('part/us');
  for (const folder of ['letters', 'build', 'top']) rmSync(join(us, folder), { recursive: true });
  rmSync(join(us, 'photos/a'));
  await meet('part/us');
  await meet('part/eu');
  const left = ['build', 'build/d', 'letters', 'letters/2025', 'letters/2025/c', 'letters/2026', 'letters/2026/b'];
  expect(Object.keys(treeOf(eu))).toEqual(['.isochronignore', ...left, 'photos', 'top']);
});

test('old versions are listed and restored with the CLI, on a running and a stopped replica', async () => {
  const [eu, us] = [folderOf('versions/eu'), folderOf('versions/us')];
  start('versions/eu', '--share', 'versions');
  const other = start('versions/us', '--share', 'versions', '--keep', '30d');
  writeFileSync(join(eu, 'plan.txt'), 'one');
  await holds('versions/us', 'plan.txt', 'one');
  writeFileSync(join(eu, 'plan.txt'), 'two');
  await holds('versions/us', 'plan.txt', 'two');
  const listed = await cli.call('replicate', 'versions', join(us, 'plan.txt'));
  const [, time = ''] = /^(\S+ \S+) +changed by eu +3 B /m.exec(listed.stdout) ?? [];
  expect((await cli.call('replicate', 'restore', join(us, 'plan.txt'), '--at', time)).stdout).toBe('plan.txt\n');
  await holds('versions/eu', 'plan.txt', 'one');

  other.signal('SIGTERM');
  await other.ended;
  expect((await cli.call('replicate', 'status', us)).stdout).toContain('2 old versions kept for 30d');
  expect((await cli.call('replicate', 'restore', join(us, 'plan.txt'), '--at', '0s')).code).toBe(4);
  const copy = await cli.call('replicate', 'restore', join(us, 'plan.txt'), '--at', time, '--to', join(us, 'old.txt'));
  expect([copy.code, copy.stdout]).toEqual([0, 'old.txt\n']);
  expect(readFileSync(join(us, 'old.txt'), 'utf8')).toBe('one');
});

test('three folders converge without data loss after random edits and process kills', async () => {
  const { lost, written } = await disturbed;
  expect({ lost, isBusy: written > 8 }).toEqual({ lost: [], isBusy: true });
});

test('an interrupted --once does not report success', async () => {
  const silentServer = createServer((socket) => socket.on('error', () => undefined));
  await once(silentServer.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void silentServer.close());
  const url = `nats://127.0.0.1:${(silentServer.address() as AddressInfo).port}`;
  const connected = once(silentServer, 'connection');
  const command = cli.start(['replicate', folderOf('interrupted'), '--region', 'eu', '--nats', url, '--once']);
  await connected;
  command.signal('SIGINT');
  expect((await command.ended).code).toBe(130);
});
