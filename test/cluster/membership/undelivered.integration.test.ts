/** The monitoring commands report a revocation that the running nodes have missed, until it is pushed. */
// @module-tag slow
import { expect, test } from 'vitest';
import { createSharedCli } from '../../support/cli.ts';
import { startClosingServer } from '../../support/servers/closingServer.ts';

const cli = createSharedCli();

const call = async (...args: readonly string[]) => {
  const { code, stderr, stdout } = await cli.call(...args, '--dir', 'lab', '--yes');
  return { code, isReported: /has not reached the validators/.test((stdout + stderr).replaceAll(/\s+/g, ' ')) };
};

test('a revocation that was made without a connection is reported until it is pushed', async () => {
  await cli.call('init', 'lab', '--validators', '1');
  await cli.start(['up', 'lab', '--json']).line('ready');
  const nats = `tls://${await startClosingServer()}`;
  expect(await cli.call('membership', 'revoke', 'device-1', '--dir', 'lab', '--nats', nats, '--yes')).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('not running'),
  });

  expect(await call('status', '--check')).toEqual({ code: 3, isReported: true });
  expect(await call('membership', 'status')).toEqual({ code: 1, isReported: true });
  expect(await call('doctor')).toMatchObject({ isReported: true });

  expect(await call('membership', 'push', 'lab/membership.json')).toMatchObject({ code: 0 });
  expect(await call('status')).toMatchObject({ isReported: false });
});
