/** `status` mentions a process that its service manager keeps restarting. */
// @module-tag slow
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { killProcessesInFolder } from '../../support/alive.ts';
import { createCli } from '../../support/cli.ts';
import { initCluster } from '../../support/commandContext.ts';
import { until } from '../../support/until.ts';

test.each([
  ['node', 'nodes/validator-1', 'validator-1: the process'],
  ['up', '.', 'isochron up'],
])('status counts the kills of isochron %s, but not its graceful restarts', async (command, path, subject) => {
  const cli = createCli();
  const dir = join(cli.root, 'lab');
  // A validator runs its own nats-server only in a cluster of two or more.
  await initCluster(dir, { validators: command === 'node' ? 2 : 1, devices: 0 });
  const status = () => cli.call('status', '--dir', dir);
  const start = async () => {
    const running = cli.start([command, join(dir, path)]);
    await until('a leader', async () => /healthy|degraded/.test((await status()).stdout) || undefined);
    return running;
  };
  for (const signal of ['SIGKILL', 'SIGKILL', 'SIGTERM', 'SIGKILL', 'SIGKILL'] as const) {
    const running = await start();
    expect((await status()).stdout).not.toContain('keeps restarting');
    running.signal(signal);
    await running.ended;
    await until('its children to exit', () => (killProcessesInFolder(cli.root) ? undefined : true));
  }
  await start();
  await expect
    .poll(async () => (await status()).stdout)
    .toContain(`${subject} keeps restarting: it crashed or was killed 4 times`);
});
