/** Tests `isochron up` with a cluster that runs in memory, and what other commands say about that cluster. */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createSharedCli } from '../../../support/cli.ts';

const cli = createSharedCli();
const withoutServer = { NATS_SERVER_BIN: join(cli.root, 'absent') };
const upArguments = ['up', '--json', '--validators', '1', '--devices', '0'];

test('other commands say that the cluster is running in memory, and down stops it', async () => {
  const up = cli.start(upArguments, withoutServer);
  const dir = String((await up.line('ready')).dir);
  const refusal = { code: 6, stderr: expect.stringContaining(`${dir} is running in memory`) };
  for (const command of ['kill validator-1 --yes', 'status', 'logs', 'servers', 'membership add device-9 --yes']) {
    expect(await cli.call(...command.split(' ')), command).toMatchObject(refusal);
    expect(await cli.call(...command.split(' '), '--dir', dir), command).toMatchObject(refusal);
  }
  expect((await cli.call('doctor')).stdout).toMatch(/running\s+in\s+memory/);
  expect((await cli.call('ls')).stdout).toContain('in memory');
  expect(await cli.call('config', '--dir', dir)).toMatchObject({ code: 0 });
  expect(await cli.call('down')).toMatchObject({ code: 0, stdout: expect.stringContaining(dir) });
  expect(await up.ended).toMatchObject({ code: 0 });
  expect((await cli.call('status')).stderr).toContain('no cluster is running');
});

test('an in-memory cluster runs even if it cannot be registered', async () => {
  const up = cli.start([...upArguments, '--for', '1ms'], { ...withoutServer, XDG_STATE_HOME: '/dev/null' });
  expect(await up.ended).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('will not know about this cluster'),
  });
});

test('up reports an error in its startup report, and still stops after --for', async () => {
  const preloadFile = join(cli.root, 'failReadyLine.cjs');
  writeFileSync(
    preloadFile,
    `const write = process.stdout.write.bind(process.stdout);
    process.stdout.write = (text, ...rest) => {
      if (text.includes('"ready"')) throw new Error('cannot print the ready line');
      return write(text, ...rest);
    };`,
  );
  const env = { ...withoutServer, NODE_OPTIONS: `--require ${JSON.stringify(preloadFile)}` };
  const up = cli.start([...upArguments, '--for', '1ms'], env);
  expect(await up.ended).toMatchObject({ code: 0, stderr: expect.stringContaining('cannot print the ready line') });
});
