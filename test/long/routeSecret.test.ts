/** Servers that disagree about the route secret refuse each other's routes. Their nodes must still reunite. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createCli, type RunningCommand } from '../support/cli.ts';
import { until } from '../support/until.ts';

/** Creates a cluster whose nodes run from copies of their directories, as they do on separate machines. */
const createSite = async (validatorCount: number, deviceCount = 0) => {
  const cli = createCli();
  await cli.run('init', 'site', '--validators', `${validatorCount}`, '--devices', `${deviceCount}`);
  cpSync(join(cli.root, 'site/nodes'), join(cli.root, 'machines'), { recursive: true });
  const nodes = new Map<number, RunningCommand>();
  const hasStarted = (number: number) =>
    nodes
      .get(number)!
      .lines()
      .find(({ action }) => action === 'started');
  return {
    cli,
    start: async (...numbers: number[]) => {
      for (const number of numbers) nodes.set(number, cli.start(['node', `machines/validator-${number}`]));
      for (const number of numbers) await until(`validator-${number} to start`, () => hasStarted(number));
    },
    stop: async (...numbers: number[]) => {
      for (const number of numbers) nodes.get(number)!.signal('SIGTERM');
      await Promise.all(numbers.map((number) => nodes.get(number)!.ended));
    },
    change: async (dir: string, ...words: string[]) => {
      const { code, stderr, stdout } = await cli.run(...words, '--dir', dir, '--yes');
      expect(code, stdout + stderr).toBe(0);
    },
    isHealthy: (dir: string) =>
      until('a healthy cluster', async () => {
        const { code, stdout } = await cli.run('status', '--check', '--dir', dir);
        if (code !== 0) throw new Error(stdout);
        return true;
      }),
  };
};

test('two of four validators miss a new route secret, and rejoin by themselves', async () => {
  const { change, isHealthy, start, stop } = await createSite(4);
  await start(1, 2, 3, 4);
  await isHealthy('site');
  await stop(3, 4);
  await change('site', 'mat', 'redeal');
  await start(3, 4);
  await expect(isHealthy('site')).resolves.toBe(true);
});

test('a conflicting change undoes the first new route secret, and status names the repair', async () => {
  const { change, cli, isHealthy, start, stop } = await createSite(3);
  cpSync(join(cli.root, 'site'), join(cli.root, 'other'), { recursive: true });
  await start(1);
  await change('site', 'mat', 'redeal');
  await stop(1);
  await start(2, 3);
  // The longer chain of changes wins.
  await change('other', 'membership', 'renew');
  await change('other', 'membership', 'renew');
  await start(1);
  // The server of validator-1 still has the undone secret, so the nodes gather on either side of the missing routes.
  const serverOption = await until('the advice', async () => {
    const { stdout: firstView } = await cli.run('status', '--dir', 'other');
    const option = /--nats \S+/.exec(firstView)?.[0].split(' ') ?? [];
    const { stdout } = await cli.run('status', '--dir', 'other', ...option);
    if (!stdout.includes('mat redeal') || !stdout.includes('3 of 3 nodes')) throw new Error(firstView + stdout);
    return option;
  });
  await change('other', 'mat', 'redeal', ...serverOption);
  await expect(isHealthy('other')).resolves.toBe(true);
});

test('a device that missed the revocation of its validator leaves that validator', async () => {
  const { change, cli, isHealthy, start } = await createSite(3, 1);
  await change('site', 'membership', 'revoke', 'validator-1');
  for (const name of ['validator-2', 'validator-3'])
    cpSync(join(cli.root, 'site/nodes', name), join(cli.root, 'machines', name), { recursive: true });
  await start(1, 2, 3);
  const device = cli.start(['node', 'machines/device-1']);
  await until('the revocation', () => device.lines().find(({ action }) => action === 'membership_changed'));
  await change('site', 'ledger', 'recover');
  await expect(isHealthy('site')).resolves.toBe(true);
});
