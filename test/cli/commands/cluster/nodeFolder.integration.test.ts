/** A validator's folder syncs again after each kind of loss, or `status` says why it cannot. */
// @module-tag slow
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { isNodeRunning } from '../../../../cluster/status/localNode.ts';
import { createCli } from '../../../support/cli.ts';
import { initCluster } from '../../../support/commandContext.ts';
import { until } from '../../../support/until.ts';

test('a folder on a new disk receives the old files and sends its own, however often that disk is replaced', async () => {
  const cli = createCli();
  const dir = join(cli.root, 'lab');
  const run = (...args: string[]) => cli.call('--dir', dir, '--yes', ...args);
  await initCluster(dir);
  await run('membership', 'renew');
  for (const name of ['validator-1', 'validator-2']) {
    const file = join(dir, 'nodes', name, 'isochron.json');
    const path = join(cli.root, name);
    mkdirSync(path);
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), folder: { path } }));
  }
  const [replaced, other] = [join(cli.root, 'validator-1'), join(cli.root, 'validator-2')];
  const arrival = (...path: string[]) => until(`${path} to be synced`, () => existsSync(join(...path)) || undefined);
  const restartWithout = async (path: string, prepare: () => void) => {
    await until('the node to stop', async () => (await run('stop', 'validator-1')).code === 0 || undefined);
    await until('its process to exit', () => !isNodeRunning(join(dir, 'nodes/validator-1')) || undefined);
    rmSync(join(replaced, path), { recursive: true, force: true });
    prepare();
    await until('the node to start', async () => (await run('start', 'validator-1')).code === 0 || undefined);
  };
  writeFileSync(join(replaced, 'original'), 'text');
  await cli.start(['up', dir, '--json']).line('ready');
  await arrival(other, 'original');

  for (const [index, lostPath] of ['.', 'nothing', '.isochron'].entries()) {
    await restartWithout(lostPath, () => mkdirSync(replaced, { recursive: true }));
    writeFileSync(join(replaced, `new-${index}`), 'text');
    await Promise.all([arrival(other, `new-${index}`), arrival(replaced, 'original')]);
  }
  expect(readFileSync(join(replaced, '.isochron/region.json'), 'utf8')).toContain('validator-1-3');

  await restartWithout('.', () => {});
  await expect.poll(async () => (await run('status')).stdout).toContain('validator-1: its folder is not synced');
});
