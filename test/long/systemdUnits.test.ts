/** systemd accepts the units that `--systemd` writes. Nothing is installed. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createCli } from '../support/cli.ts';
import { reservePort } from '../support/servers/ports.ts';
import { standInSystemd } from '../support/systemd.ts';

test('systemd-analyze finds no fault in the units of folders and servers', { tags: 'systemd' }, async () => {
  const cli = createCli();
  const { env, unitDir, units } = standInSystemd(cli.root);
  const absentServer = `nats://127.0.0.1:${await reservePort()}`;
  const names = ['work', 'my "100%" $HOME;', 'Büro\n\\', '写真', 'x'.repeat(250)];
  for (const name of names) {
    const folder = await cli
      .with({ env })
      .call('replicate', name, '--region', 'laptop', '--nats', absentServer, '--systemd');
    const server = await cli.with({ env }).call('replicate', 'serve', join('servers', name), '--systemd');
    expect([folder.code, server.code], folder.stderr + server.stderr).toEqual([0, 0]);
  }
  const files = units().map(({ name }) => join(unitDir, name));
  expect(files).toHaveLength(2 * names.length);
  const options = {
    encoding: 'utf8',
    env: { PATH: process.env.PATH, HOME: cli.root, XDG_RUNTIME_DIR: cli.root },
  } as const;
  expect(spawnSync('systemd-analyze', ['--user', 'verify', ...files], options)).toMatchObject({
    status: 0,
    stderr: '',
  });
});
