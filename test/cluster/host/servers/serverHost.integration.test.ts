/** The servers of a running cluster follow a membership change with as little disruption as their version allows. */
// @module-tag slow
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { isAtLeast } from '../../../../bus/nats/versions.ts';
import { readNatsServerVersion } from '../../../../cluster/install/findNatsServer.ts';
import { createCli } from '../../../support/cli.ts';
import { initCluster } from '../../../support/commandContext.ts';
import { requireNatsServer } from '../../../support/servers/natsServer.ts';
import { until } from '../../../support/until.ts';

test('removing a device drops routes only before nats-server 2.15', async () => {
  const isCurrent = isAtLeast(readNatsServerVersion(requireNatsServer()) ?? '0', '2.15.0');
  const cli = createCli();
  const dir = join(cli.root, 'lab');
  await initCluster(dir);
  await cli.start(['up', dir, '--json']).line('ready');
  await until(
    'a healthy cluster',
    async () => (await cli.call('--dir', dir, 'status', '--check')).code === 0 || undefined,
  );
  const readLog = (): string => readFileSync(join(dir, 'logs', 'nats-server.ndjson'), 'utf8');
  const startLength = readLog().length;
  // The command returns only after the time that a renewal of the routes takes.
  expect((await cli.call('--dir', dir, '--yes', 'membership', 'remove', 'device-1')).code).toBe(0);
  const newLines = () => readLog().slice(startLength);
  await expect.poll(newLines).toContain('Reloaded server configuration');
  await expect.poll(() => /Router connection closed: (?!Duplicate)/.test(newLines())).toBe(!isCurrent);
});
