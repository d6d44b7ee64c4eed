/** Replaces the CA of running clusters. */
// @module-tag slow
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connectClient } from '../../../../client/index.ts';
import { readClusterFiles } from '../../../../cluster/files/clusterFiles.ts';
import { openAuthority } from '../../../../cluster/files/servers/certificates.ts';
import { readServerFile } from '../../../../cluster/files/servers/serverFile.ts';
import { createCli } from '../../../support/cli.ts';
import { writeCluster } from '../../../support/cluster/clusterFiles.ts';
import { addFolders, commandsFor, configure, syncFile } from '../../../support/cluster/syncedSite.ts';
import { nodeAccepts } from '../../../support/cluster/tlsSite.ts';
import { reservePort } from '../../../support/servers/ports.ts';
import { until } from '../../../support/until.ts';
import { openBrowser } from '../../../support/web/browser.ts';
import { visit } from '../../../support/web/visitor.ts';

const planServer = async () => ({
  url: `tls://127.0.0.1:${await reservePort()}`,
  websocketPort: await reservePort(),
  routePort: await reservePort(),
});

const createSite = async (validators: number) => {
  const cli = createCli();
  const path = (file: string): string => join(cli.root, file);
  const servers = await Promise.all(Array.from({ length: validators }, planServer));
  const parameters = { epochDurationMs: 60_000 };
  await writeCluster(path('site'), { nats: { ...servers[0]!, servers }, parameters, validators });
  const read = (file: string): string => readFileSync(path(file), 'utf8');
  return { cli, isochron: commandsFor(cli, 'site'), path, read };
};

/** Starts an offline verifier whose `ca.pem` is never updated. */
const startVerifier = async ({ path, read }: Awaited<ReturnType<typeof createSite>>) => {
  const { cluster, nats, systemKey } = readClusterFiles(path('site')).config;
  const credentials = { name: 'viewer', role: 'viewer', natsSeed: read('site/keys/viewer.nk').trim() } as const;
  const servers = { nats: nats.url, servers: nats.servers ?? [], tls: { caFile: path('first.pem') } };
  const client = await connectClient({ login: { ...credentials, ...servers, cluster, systemKey } });
  onTestFinished(() => client.close());
  return client.tokenVerifier();
};

test('`up`, folders, verifiers, holders and the web UI continue through three CA changes', async () => {
  const site = await createSite(3);
  const { cli, isochron, path, read } = site;
  const port = await reservePort();
  configure(path('site/nodes/validator-1'), { delivery: { port, certFile: 'cert.pem', keyFile: 'cert.key' } });
  addFolders(cli, 'site');
  cpSync(path('site/ca.pem'), path('first.pem'));
  await cli.start(['up', 'site', '--json']).line('ready');
  await syncFile(cli, 'before');
  await isochron('membership hand-over');
  const verifier = await startVerifier(site);
  const expectService = async (step: string): Promise<void> => {
    await until(`a healthy cluster ${step}`, () => isochron('status --check'));
    await syncFile(cli, step);
    const grant = () => isochron(`mat grant ${'01'.repeat(12)}`);
    await until(`a valid token ${step}`, async () => verifier.verify(await grant()).valid || undefined);
  };
  await expectService('after the hand-over');

  const stolen = [read('site/nodes/validator-2/cert.pem'), read('site/nodes/validator-3/cert.pem')];
  const verdicts = () => stolen.map((chain) => nodeAccepts(read('site/nodes/device-1/ca.pem'), chain));
  await isochron('replace validator-2 --revoke --wait');
  await expectService('after the replacement');
  expect(verdicts()).toEqual([false, true]);

  const browser = await openBrowser();
  onTestFinished(() => browser.close());
  const page = await visit(browser, `${JSON.parse(await isochron('viz --json')).console}&view=members`);
  await page.getByRole('button', { name: 'Change members' }).click();
  await page.getByLabel('Admin bundle').fill(read('site/admin-bundle.txt'));
  await page.getByRole('button', { name: 'Continue' }).click();
  await page.getByRole('button', { name: 'Revoke validator-3' }).click();
  await page.getByRole('button', { name: 'Sign and publish' }).click();
  await page.locator('dialog [value=confirmed]').click();
  await page.getByText('The last change is not complete').getByText('isochron membership apply').waitFor();
  const status = async () => (await cli.call('status', '--dir', 'site')).stdout;
  await until('the due step', async () => /until the CA is replaced.*apply/s.exec(await status()) ?? undefined);
  await isochron('membership apply');
  await expectService('after the revocation');
  expect(verdicts()).toEqual([false, false]);
  await page.reload();
  await page.locator('[data-member="validator-1"]').waitFor();

  for (const name of ['alice', 'bob']) await isochron(`delivery register ${name} -o ${name}.key`);
  const secret = await isochron('delivery create first.pem --threshold 2 --to alice,bob');
  for (const [name, caFile] of Object.entries({ alice: 'first.pem', bob: 'site/ca.pem' }))
    await isochron(
      `delivery request ${secret} --as ${name}.key -o ${name} --server https://127.0.0.1:${port} --ca ${caFile}`,
    );
}, 400_000);

test('a validator that cannot install the new CA withholds the new route secret from its server', async () => {
  const { cli, isochron, path, read } = await createSite(2);
  const names = ['validator-1', 'validator-2'];
  for (const name of names) cpSync(path(`site/nodes/${name}`), path(name), { recursive: true });
  const unlisted = openAuthority({ cert: read('site/ca.pem'), key: read('site/keys/ca.key') }).issue('127.0.0.1');
  writeFileSync(path('validator-2/cert.pem'), unlisted.cert);
  writeFileSync(path('validator-2/cert.key'), unlisted.key);
  for (const dir of [...names, 'site/nodes/device-1']) cli.start(['node', dir]);
  await until('a healthy cluster', () => isochron('status --check'));
  const secretOf = (name: string) => readServerFile(path(name))?.routes.secret;
  const oldSecret = secretOf('validator-1');
  await cli.call('mat', 'redeal', '--revoke', '--dir', 'site', '--yes');
  const status = async () => (await cli.call('status', '--dir', 'validator-2')).stdout;
  await until(
    'the report',
    async () => (await status()).includes("could not install the cluster's new CA") || undefined,
  );
  expect(names.map((name) => secretOf(name) === oldSecret)).toEqual([false, true]);
});
