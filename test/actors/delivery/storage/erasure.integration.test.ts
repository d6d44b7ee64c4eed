/** Shares that the validators have deleted are also erased from JetStream, and deliveries continue afterwards. */
// @module-tag slow
import { cpSync, existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'nats';
import { expect, onTestFinished, test } from 'vitest';
import { deliverySchema } from '../../../../actors/delivery/storage/schema.ts';
import { createClock } from '../../../../index.ts';
import { utf8 } from '../../../../protocol/bytes.ts';
import { copyUntilEof } from '../../../../storage/copyUntilEof.ts';
import { openTables } from '../../../../storage/sqlite/tables.ts';
import { createCli } from '../../../support/cli.ts';
import { openChangeLog } from '../../../support/servers/changeLog.ts';
import { startRouted } from '../../../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { until } from '../../../support/until.ts';

/** A sample of each sealed share and reshare part on a validator. A whole share may span several SQLite pages. */
const waitingShares = (node: string): Buffer[] => {
  const copy = join(temporaryDirectory(), 'copy.sqlite');
  for (const end of ['', '-wal']) copyUntilEof(join(node, `delivery.sqlite${end}`), `${copy}${end}`);
  const tables = openTables(copy, { clock: createClock(), schema: deliverySchema });
  const cells = tables.rows('SELECT encrypted_share, kept_share FROM delivery UNION SELECT sealed, NULL FROM part');
  tables.close();
  return cells
    .flat()
    .flatMap((cell) => (cell instanceof Uint8Array && cell.length > 0 ? [Buffer.from(cell.subarray(8, 40))] : []));
};

const filesContaining = (dir: string, shares: readonly Buffer[]): string[] =>
  readdirSync(dir, { recursive: true, encoding: 'utf8' })
    .filter((name) => !name.includes('backups') && statSync(join(dir, name)).isFile())
    .filter((name) => shares.some((share) => readFileSync(join(dir, name)).includes(share)));

test('only backups contain a share after its confirmation or a reshare', {
  timeout: 300_000,
}, async () => {
  const cli = createCli();
  const dir = join(cli.root, 'lab');
  const nodes = join(dir, 'nodes');
  const delivery = async (...args: readonly string[]) => {
    const { code, stdout, stderr } = await cli.call('--dir', dir, '--json', '--yes', 'delivery', ...args);
    if (code !== 0) throw new Error(stderr);
    return JSON.parse(stdout);
  };
  const stored = (count: number) =>
    until('shares in JetStream', () => {
      const shares = waitingShares(join(nodes, 'validator-1'));
      const isLogged = filesContaining(nodes, shares).some((name) => name.includes('jetstream'));
      return shares.length === count && isLogged ? shares : undefined;
    });
  const erased = (shares: readonly Buffer[]) =>
    until('the erasure', () => filesContaining(nodes, shares).length === 0 || undefined);
  const holders = ['alice', 'bob'];
  const fetchAll = async (backup: string, suffix: string): Promise<void> => {
    for (const name of holders) await delivery('request', backup, '--as', `${name}.key`, '-o', `${name}.${suffix}`);
  };
  await cli.call('init', dir, '--validators', '3', '--devices', '0');
  await cli.start(['up', dir, '--json']).line('ready');
  for (const name of holders)
    await until('a keeper', () => delivery('register', name, '--replace', '-o', `${name}.key`));
  writeFileSync(join(cli.root, 'secret'), 'the secret');

  const { backup_id } = await delivery('create', 'secret', '--threshold', '2', '--to', holders.join());
  const sealed = await stored(2);
  await fetchAll(backup_id, 'old');
  await erased(sealed);

  await delivery('reshare', backup_id, '--threshold', '2', '--to', holders.join());
  await delivery('contribute', 'alice.old', '--as', 'alice.key');
  const parts = await stored(1);
  await delivery('contribute', 'bob.old', '--as', 'bob.key');
  const reshared = await stored(2);
  await fetchAll((await delivery('reshare', backup_id)).next_backup_id, 'new');
  await erased([...parts, ...reshared]);
  await delivery('combine', 'alice.new', 'bob.new', '-o', 'recovered');
  expect(readFileSync(join(cli.root, 'recovered'), 'utf8')).toBe('the secret');
});

test.each(['up', 'node'])(
  'a validator that runs under %s erases its shares after its removal',
  {
    timeout: 200_000,
  },
  async (command) => {
    const cli = createCli();
    const dir = join(cli.root, 'lab');
    const nodeDir = (name: string): string => join(dir, 'nodes', name);
    const isochron = async (line: string) => {
      const { code, stdout, stderr } = await cli.call(...line.split(' '), '--dir', dir, '--json', '--yes');
      if (code !== 0) throw new Error(stdout + stderr);
      return JSON.parse(stdout);
    };
    await cli.call('init', dir, '--validators', '3', '--devices', '0');
    if (command === 'up') await cli.start(['up', dir, '--json']).line('ready');
    else for (const number of [1, 2, 3]) cli.start(['node', nodeDir(`validator-${number}`)]);
    for (const name of ['alice', 'bob'])
      await until('a primary', () => isochron(`delivery register ${name} --replace -o ${name}.key`));
    writeFileSync(join(cli.root, 'secret'), 'the secret');
    const { backup_id } = await isochron('delivery create secret --threshold 2 --to alice,bob');
    const { components } = await until('a healthy cluster', () => isochron('status --check'));
    const primary = /served by ([\w-]+)/.exec(JSON.stringify(components))![1]!;
    const shares = waitingShares(nodeDir(primary));
    expect(shares).toHaveLength(2);
    const backup = join(nodeDir(primary), 'backups', 'delivery-20200101T000000Z.sqlite');
    cpSync(join(nodeDir(primary), 'delivery.sqlite'), backup);

    await isochron(`membership remove ${primary}`);

    await until('the erasure', () => filesContaining(nodeDir(primary), shares).length === 0 || undefined);
    expect(existsSync(backup)).toBe(false);
    await until('a share', () => isochron(`delivery request ${backup_id} --as alice.key -o alice.share`));
  },
);

test('the log is created while one of three servers is down, and gets its third replica later', {
  timeout: 300_000,
}, async () => {
  const servers = await startRouted(temporaryDirectory());
  onTestFinished(async () => void (await Promise.all(servers.map((server) => server.down()))));
  const connection = await connect({ servers: servers[0]!.url });
  onTestFinished(() => connection.close());
  const log = await until('JetStream', () => openChangeLog(connection, 3));
  const replicated = () => until('three replicas', async () => (await log.isReplicated()) || undefined);
  await replicated();
  await log.remove();
  await servers[2]!.down();
  await until('a write', () => log.readState().then(() => log.append(utf8('entry'))));
  await servers[2]!.up();
  await replicated();
  expect((await log.readState()).newest).toBeDefined();
});
