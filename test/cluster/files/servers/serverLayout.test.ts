/** Tests upgrading a directory written by version 0.1, and rolling it back. */
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { clusterPaths, readClusterFiles, readClusterMembership } from '../../../../cluster/files/clusterFiles.ts';
import { prepareSingleServerFiles } from '../../../../cluster/files/membershipFiles.ts';
import { nodePaths } from '../../../../cluster/files/nodeFiles.ts';
import { loadCluster } from '../../../../cluster/files/readCluster.ts';
import { countMissingServers, migrateToServerPerValidator } from '../../../../cluster/files/servers/serverLayout.ts';
import { makeDirectory } from '../../../../cluster/files/write.ts';
import { planServers } from '../../../../cluster/host/servers/clusterServers.ts';
import { createRandom } from '../../../../runtime/world/random.ts';
import { createCli } from '../../../support/cli.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const released = fileURLToPath(new URL('../../../vectors/cluster-0.1.0', import.meta.url));
const random = createRandom();

let dir: string;
beforeEach(() => {
  // The administrator's authorisation in the stored directory is valid for one year, until 2027-12-22.
  vi.useFakeTimers({ toFake: ['Date'], now: Date.UTC(2027, 0, 1), shouldAdvanceTime: true });
  onTestFinished(() => void vi.useRealTimers());
  dir = join(temporaryDirectory(), 'lab');
  cpSync(released, dir, { recursive: true });
});

const opened = () => {
  const files = readClusterFiles(dir);
  return { files, snapshot: readClusterMembership(files).snapshot };
};

test('a 0.1 directory opens unchanged with its single server', async () => {
  const whole = await loadCluster(dir);
  expect(whole.nodes.map(({ config }) => config.name)).toEqual(['validator-1', 'validator-2', 'device-1']);
  expect(planServers(whole)).toMatchObject([{ url: 'nats://127.0.0.1:4222' }]);
});

test('a running 0.1 server can reload the current permissions', () => {
  const { files, snapshot } = opened();
  const before = readFileSync(clusterPaths(dir).natsConf, 'utf8');
  const [draft] = prepareSingleServerFiles(files, snapshot);
  const allowed = 'iso.v1.lab.ask.*.operator.membership.push';
  expect(before).not.toContain(allowed);
  expect(draft?.content).toContain(allowed);
  // nats-server rejects a reload that changes any WebSocket setting.
  const websocketOf = (text: unknown) => /^websocket \{[^}]*\}/m.exec(String(text))?.[0];
  expect(websocketOf(draft?.content)).toBe(websocketOf(before));
});

test('each validator gets its own server', async () => {
  expect(countMissingServers(opened().files, opened().snapshot)).toBe(2);
  expect(await migrateToServerPerValidator(opened().files, opened().snapshot, undefined, random)).toHaveLength(3);
  const plans = planServers(await loadCluster(dir));
  expect(plans.map(({ url }) => url)).toEqual(opened().files.config.nats.servers);
  expect(plans[0]?.url).toBe('nats://127.0.0.1:4222');
  expect(plans.map(({ config }) => config.routes?.others.length)).toEqual([1, 1]);
  expect(countMissingServers(opened().files, opened().snapshot)).toBe(0);
});

test('remote servers get certificates for their host names', async () => {
  const urls = ['tls://v1.example.com:4222', 'tls://v2.example.com:4222'];
  await migrateToServerPerValidator(opened().files, opened().snapshot, urls, random);
  const plans = planServers(await loadCluster(dir));
  expect(plans.map(({ url, config }) => [url, config.tls?.certFile])).toEqual(
    urls.map((url, at) => [url, nodePaths(clusterPaths(dir).node(`validator-${at + 1}`)).tls('certFile')]),
  );
  await expect(migrateToServerPerValidator(opened().files, opened().snapshot, urls, random)).rejects.toThrow('already');
});

test('the migration is rejected if the server has JetStream data', async () => {
  makeDirectory(join(dir, 'jetstream/jetstream/STORE/streams/delivery'));
  const config = readFileSync(clusterPaths(dir).config, 'utf8');
  await expect(migrateToServerPerValidator(opened().files, opened().snapshot, undefined, random)).rejects.toThrow(
    'has streams',
  );
  expect(readFileSync(clusterPaths(dir).config, 'utf8')).toBe(config);
});

test('upgrade rewrites the nats.conf of a stopped cluster once', async () => {
  const cli = createCli();
  // Use a port on which nothing listens, whatever else runs on this machine.
  const config = clusterPaths(dir).config;
  writeFileSync(config, readFileSync(config, 'utf8').replace(':4222', ':1'));
  const first = await cli.call('upgrade', '--dir', dir);
  const plan = `Update ${clusterPaths(dir).natsConf}`;
  expect(first).toMatchObject({ code: 0, stderr: expect.stringContaining(plan) });
  const again = await cli.call('upgrade', '--dir', dir);
  expect(again.stderr).not.toContain(plan);
  expect(again.stdout).toContain('Its files are up to date');
});
