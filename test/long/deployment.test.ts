/**
 * Installs the package as the deployment guide and the container image do, and runs a node with an `actors` module from
 * that installation. The commands come from those files, with their absolute paths moved into a temporary root.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { createCli } from '../support/cli.ts';
import { fieldActors } from '../support/cluster/fieldSite.ts';
import { root as repository } from '../support/repository.ts';
import { sharedDirectory } from '../support/temporary.ts';
import { until } from '../support/until.ts';

const packageFolder = sharedDirectory();
let tarball = '';
beforeAll(() => {
  tarball = execFileSync(process.execPath, ['scripts/package.mjs', packageFolder], { cwd: repository })
    .toString()
    .trim();
});

const read = (file: string): string => readFileSync(join(repository, file), 'utf8');
const movedTo = (root: string, text: string): string =>
  text.replace(/(?<=^|[\s="])\/(?=opt\/|var\/lib\/|usr\/local\/bin\/|node_modules|data|root\/)/gm, `${root}/`);

/** Runs a sole validator and its server, and waits until its keyed actor has handled an event. */
const expectApplicationToRun = async (cli: ReturnType<typeof createCli>, command: string, path: string) => {
  const server = spawn(process.env.NATS_SERVER_BIN ?? 'nats-server', ['-c', join(cli.root, 'site/nats.conf')]);
  const node = spawn('/bin/sh', ['-c', `exec ${command}`], {
    cwd: '/',
    env: { PATH: path },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(async () => {
    for (const child of [node, server]) if (child.kill()) await once(child, 'close');
  });
  let log = '';
  node.stdout.on('data', (chunk) => (log += chunk));
  await until('the first event', () => (/meter_counted|application_not_loaded/.test(log) ? true : undefined));
  expect(log).not.toContain('application_not_loaded');
};

const createNode = async (cli: ReturnType<typeof createCli>, dir: string, actors: string): Promise<void> => {
  expect((await cli.run('init', 'site', '--validators', '1', '--devices', '0')).code).toBe(0);
  cpSync(join(cli.root, 'site/nodes/validator-1'), dir, { recursive: true });
  const file = join(dir, 'isochron.json');
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), actors }));
};

test('the systemd unit runs an application that was installed as the guide says', async () => {
  const cli = createCli();
  const guide = read('docs/deploy.md');
  const steps = /## Deploy an application\n.*?```sh elsewhere\n(.*?)```/s.exec(guide)?.[1] ?? '';
  copyFileSync(tarball, join(cli.root, 'isochron-0.tgz'));
  copyFileSync(fieldActors, join(cli.root, 'actors.mjs'));
  execFileSync('sh', ['-ec', movedTo(cli.root, steps.replaceAll('sudo ', ''))], { cwd: cli.root });
  const actors = movedTo(cli.root, /"actors": "(.*?)"/.exec(guide)?.[1] ?? '');
  await createNode(cli, join(cli.root, 'var/lib/isochron/validator-1'), actors);
  const unit = movedTo(cli.root, read('deploy/isochron@.service').replaceAll('%i', 'validator-1'));
  const path = `${/^Environment=PATH=(.*)$/m.exec(unit)?.[1]}:${dirname(process.execPath)}`;
  await expectApplicationToRun(cli, /^ExecStart=(.*)$/m.exec(unit)?.[1] ?? '', path);
});

test("the container image's installation runs a module in the node's directory", async () => {
  const cli = createCli();
  const install = /^RUN (npm install .*?) \\\n +&& mkdir \/data/ms.exec(read('deploy/Containerfile'))?.[1] ?? '';
  for (const folder of ['opt/isochron', 'usr/local/bin']) mkdirSync(join(cli.root, folder), { recursive: true });
  copyFileSync(tarball, join(cli.root, 'opt/isochron/isochron.tgz'));
  execFileSync('sh', ['-ec', movedTo(cli.root, install)], { cwd: cli.root });
  await createNode(cli, join(cli.root, 'data'), 'actors.mjs');
  copyFileSync(fieldActors, join(cli.root, 'data/actors.mjs'));
  const path = `${join(cli.root, 'usr/local/bin')}:${dirname(process.execPath)}`;
  await expectApplicationToRun(cli, `isochron node ${join(cli.root, 'data')}`, path);
});
