/** Lanes survive backups, restores and resharding, and their records are not counted as jobs. */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { createSystem, defineJob, jobs } from '../../../../index.ts';
import { createSharedCli } from '../../../support/cli.ts';
import { startJetStream } from '../../../support/servers/jetStreamServer.ts';
import { sharedDirectory } from '../../../support/temporary.ts';

const cli = createSharedCli();
const server = await startJetStream(join(sharedDirectory(), 'server'));
afterAll(() => server.down('SIGKILL'));

const starts: string[] = [];
const run = (input: string): void => void starts.push(input);
const hook = defineJob({ name: 'hook', run });
const feed = defineJob({ name: 'feed', run });
const options = { workers: 2, isolation: 'inline', keepMs: 3_600_000 } as const;
const children = [jobs(hook, options), jobs(feed, { ...options, lanes: { ordered: true } })];
const tenants = ['acme', 'Müller & Co', 'initech'];
const limits = { concurrency: 1, rateLimit: { max: 200, perMs: 1_000 } };

const open = async (target: string) => {
  const where = target === server.url ? { nats: { servers: target } } : { store: target };
  const system = await createSystem({ name: 'shop', namespace: '', children, ...where });
  onTestFinished(async () => void (await system.stop()));
  return system;
};

const call = async (...words: readonly string[]): Promise<string> => {
  const { code, stdout, stderr } = await cli.call(...words);
  expect(code, stderr).toBe(0);
  return stdout;
};

/** Checks the pauses and limits, then resumes each lane, and checks the order in which its jobs start. */
const expectIntactLanes = async (target: string): Promise<void> => {
  const system = await open(target);
  expect((await system.keys(hook)).total).toBe(9);
  expect(await system.pool(hook).lane('idle').status()).toMatchObject({ waiting: 0, isPaused: true });
  for (const tenant of tenants) {
    const [prioritized, ordered] = [system.pool(hook).lane(tenant), system.pool(feed).lane(tenant)];
    expect(await prioritized.status()).toEqual({ waiting: 3, running: 0, isPaused: true, limits });
    await ordered.submit('new', { id: 'new' });
    expect(starts).toEqual([]);
    await prioritized.resume();
    await prioritized.resultOf('0');
    await ordered.resume();
    await ordered.resultOf('new');
    expect(starts.splice(0)).toEqual(['9', '4', '0', 'z', 'a', 'm', 'new']);
  }
  await system.stop();
};

test('pauses, limits, order and priorities survive a move to NATS, resharding and a move back', async () => {
  const [first, second] = [join(cli.root, 'first.db'), join(cli.root, 'second.db')];
  const system = await open(first);
  await system.pool(hook).lane('idle').pause();
  for (const tenant of tenants) {
    const [prioritized, ordered] = [system.pool(hook).lane(tenant), system.pool(feed).lane(tenant)];
    await Promise.all([prioritized.pause(), prioritized.setLimits(limits), ordered.pause()]);
    for (const id of ['4', '0', '9']) await prioritized.submit(id, { id, priority: Number(id) });
    for (const id of ['z', 'a', 'm']) await ordered.submit(id, { id });
  }
  expect(await call('backup', 'first.backup', '--from', first)).toContain('18 actors');
  await system.stop();

  expect(await call('restore', 'first.backup', server.url, '--shards', '2')).toContain('18 actors');
  await call('migrate', server.url, '--shards', '16', '--yes');
  expect(await call('backup', 'second.backup', '--from', server.url)).toContain('18 actors');
  await call('restore', 'second.backup', second);
  await expectIntactLanes(server.url);
  await expectIntactLanes(second);
}, 120_000);

test('check does not report a lane record as an unchecked actor', async () => {
  const store = join(cli.root, 'checked.db');
  const system = await open(store);
  await system.pool(hook).lane('acme').pause();
  await system.stop();
  const source = `import { createMachine } from ${JSON.stringify(import.meta.resolve('xstate'))};
    export const order = { name: 'order', durable: { version: 1 }, machine: createMachine({}) };`;
  writeFileSync(join(cli.root, 'order.mjs'), source);
  const { stdout } = await cli.call('check', 'order.mjs', '--against', store, '--json');
  expect(JSON.parse(stdout).notChecked).toEqual([]);
});
