/** A node whose listening socket belongs to its service manager, as with deploy/isochron@.socket. */
// @module-tag slow
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { prepareChange } from '../../../../cli/commands/membership/signing.ts';
import { openMembership } from '../../../../cluster/membership/members.ts';
import { createCli, mainFile } from '../../../support/cli.ts';
import { commandContext, initCluster } from '../../../support/commandContext.ts';

/** Passes a socket as sd_listen_fds(3) describes. Node.js has no public way to get a server's descriptor. */
const activate = `
import os, socket, sys
listener = socket.create_server(('127.0.0.1', 0))
os.dup2(listener.fileno(), 3)
os.set_inheritable(3, True)
os.execve(sys.argv[1], sys.argv[1:], {**os.environ, 'LISTEN_FDS': '1', 'LISTEN_PID': str(os.getpid())})`;

test('a new identity ends the process, which could not listen on the socket again', { tags: 'python' }, async () => {
  const cli = createCli();
  const dir = join(cli.root, 'lab');
  await initCluster(dir, { validators: 2, devices: 1 });
  for (const name of ['validator-1', 'validator-2']) cli.start(['node', join(dir, 'nodes', name)]);
  const args = ['-c', activate, process.execPath, mainFile, 'node', join(dir, 'nodes/device-1')];
  const device = spawn('python3', args, { cwd: cli.root, stdio: 'ignore' });
  await expect.poll(() => cli.call('status', '--check', '--dir', dir)).toMatchObject({ code: 0 });

  const { context, release } = commandContext({ globals: { dir } });
  const membership = await openMembership(context);
  const edit = { kind: 'change', name: 'device-1', fields: { mac: Uint8Array.of(2, 0, 0x5e, 0x10, 0, 9) } } as const;
  const { envelope } = await prepareChange(context, membership, { type: 'edit', edits: [edit] });
  await release();
  writeFileSync(join(cli.root, 'next.json'), JSON.stringify(envelope));
  await cli.call('membership', 'push', 'next.json', '--dir', dir, '--yes');
  await expect.poll(() => device.exitCode).toBe(6);
});
