/** Servers that disagree about the route secret refuse each other's routes, and must still find their way back. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createCli, type RunningCommand } from '../support/cli.ts';
import { until } from '../support/until.ts';

/** Creates a cluster whose nodes run from copies of their directories, as they do on separate machines. */
const createSite = async (validatorCount: number) => {
  const cli = createCli();
  await cli.run('init', 'site', '--validators', `${validatorCount}`, '--devices', '0');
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
  // Validator-1 moves to another server, because its own one still has the undone secret.
  const nats = await until('the address of the other side', async () => {
    const { stdout } = await cli.run('status', '--dir', 'other');
    return /other side has validator-1.*--nats (\S+)/.exec(stdout)?.[1];
  });
  await until('the advice', async () => {
    const { stdout } = await cli.run('status', '--dir', 'other', '--nats', nats);
    if (!stdout.includes('mat redeal')) throw new Error(stdout);
    return true;
  });
  await change('other', 'mat', 'redeal', '--nats', nats);
  await expect(isHealthy('other')).resolves.toBe(true);
});
