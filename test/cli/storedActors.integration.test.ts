// @module-tag slow
/** An operator sees, backs up and repairs the application of nodes that run from their own directories. */
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { supportsFsync } from '../../bus/nats/versions.ts';
import { readClusterFiles } from '../../cluster/files/clusterFiles.ts';
import { clusterStoreLogin } from '../../cluster/storeLogin.ts';
import { createClock } from '../../index.ts';
import { JetStreamBroker } from '../../storage/jetstream/broker.ts';
import { connectJetStream } from '../../storage/jetstream/connection.ts';
import { type Cli, createCli } from '../support/cli.ts';
import { fieldActors } from '../support/cluster/fieldSite.ts';
import { until } from '../support/until.ts';

const json = async (cli: Cli, ...args: readonly string[]) => {
  const { code, stdout, stderr } = await cli.run(...args, '--json');
  return { code, stderr, ...(stdout === '' ? {} : JSON.parse(stdout)) };
};

const applicationOf = async (cli: Cli) =>
  (await json(cli, 'status', '--dir', 'site')).components?.find(({ name }: { name: string }) => name === 'application');

const untilApplicationIs = (cli: Cli, status: string) =>
  until(`the application to be ${status}`, async () => {
    const application = await applicationOf(cli);
    return application?.status === status ? application : undefined;
  });

/** Starts two validators from copies of their directories, as on separate machines. */
const startSite = async (cli: Cli, actors: string) => {
  expect((await cli.run('init', 'site', '--validators', '2', '--devices', '0')).code).toBe(0);
  const nodes = ['validator-1', 'validator-2'].map((name) => {
    cpSync(join(cli.root, 'site/nodes', name), join(cli.root, name), { recursive: true });
    const file = join(cli.root, name, 'isochron.json');
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), actors }));
    return cli.start(['node', name]);
  });
  const counts = () => nodes.map((node) => node.lines().filter(({ action }) => action === 'meter_counted').length);
  const isCounting = (cause: string) => {
    const before = counts();
    return until(`events after ${cause}`, () =>
      counts().every((count, index) => count > (before[index] ?? 0)) ? true : undefined,
    );
  };
  return { url: readClusterFiles(join(cli.root, 'site')).config.nats.url, isCounting };
};

test("the commands for stored actors find a cluster's application, and repair it after a loss", {
  tags: 'nats-2-10',
}, async () => {
  const cli = createCli();
  const { url, isCounting } = await startSite(cli, fieldActors);
  await isCounting('the start');
  const creds = ['--creds', 'validator-1/member.nk'];
  for (const from of [['site'], ['validator-1'], [url, '--dir', 'site'], [url, ...creds]])
    expect(await json(cli, 'backup', 'meters.backup', '--from', ...from), from.join()).toMatchObject({
      code: 0,
      actors: 2,
    });
  expect(await json(cli, 'check', fieldActors, '--against', 'site')).toMatchObject({ actors: [{ total: 2 }] });
  expect(await json(cli, 'migrate', 'validator-1')).toMatchObject({ code: 0 });
  expect((await cli.run('ps', '--keyed', 'meter', '--dir', 'site')).stdout).toMatch(/validator-1.*validator-2/s);
  expect((await cli.run('dead-letters', 'meter', '--kept', '--dir', 'site')).code).toBe(0);

  const { storage } = await json(cli, 'status', '--dir', 'validator-1');
  const canSync = supportsFsync(storage.version, true);
  expect(storage.fsync).toBe(canSync);
  expect((await untilApplicationIs(cli, 'ok')).warnings === undefined).toBe(canSync);
  expect(/warn.*cannot sync a write/.test((await cli.run('doctor', '--dir', 'site')).stdout)).toBe(!canSync);

  await cli.run('kill', 'validator-1/app', '--yes', '--dir', 'site');
  await isCounting('the kill');

  const control = (verb: string) => cli.run(verb, 'validator-1/app', 'validator-2/app', '--dir', 'site');
  await control('stop');
  expect((await untilApplicationIs(cli, 'failed')).findings[0].fix.command).toEqual(['start', 'validator-1/app']);
  expect(await json(cli, 'restore', 'meters.backup', 'site', '--replace')).toMatchObject({ code: 0, actors: 2 });
  await control('start');
  await isCounting('the restore');

  const caller = { cwd: cli.root, env: {}, globals: { dir: undefined, nats: undefined, yes: false } };
  const login = await clusterStoreLogin(caller, join(cli.root, 'site'));
  const connection = await connectJetStream({ ...login, node: 'test' });
  const broker = new JetStreamBroker(connection, { replicas: 1 }, createClock());
  for (const name of await broker.streamNames()) if (/-log-\d+$/.test(name)) await broker.deleteStream(name);
  await connection.close();
  await until('the loss to be reported', async () =>
    (await applicationOf(cli))?.findings.find(
      ({ fix }: { fix: { command?: string[] } }) => fix.command?.[0] === 'accept-loss',
    ),
  );
  expect((await json(cli, 'accept-loss', '--dir', 'site', '--yes')).accepted).not.toEqual([]);
  await isCounting('the loss');
  await untilApplicationIs(cli, 'ok');
});

test('nodes with a broken module keep time and report it, and no backup of nothing succeeds', async () => {
  const cli = createCli();
  const actors = join(cli.root, 'actors.mjs');
  writeFileSync(actors, 'export const children = (;');
  await startSite(cli, actors);
  const { findings } = await untilApplicationIs(cli, 'failed');
  expect(findings[0].cause).toContain('actors.mjs cannot be loaded');
  await until('the cluster time', async () =>
    (await json(cli, 'status', '--dir', 'site')).synchronized === 2 ? true : undefined,
  );
  expect((await cli.run('doctor', '--dir', 'validator-1')).code).toBe(1);
  await until('JetStream to report that it has no actors', async () =>
    /no stored actors were found/.test((await cli.run('backup', 'none.backup', '--from', 'site')).stderr)
      ? true
      : undefined,
  );
});
