/** The commands for stored actors explain why they fail while JetStream has no leader, as it does after a start. */
// @module-tag slow
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, expect, test } from 'vitest';
import { run as acceptLoss } from '../../cli/commands/actors/acceptLoss.ts';
import { backup } from '../../cli/commands/cluster/backup.ts';
import { restore } from '../../cli/commands/cluster/restore.ts';
import { errorText } from '../../protocol/errors.ts';
import { writeActorBackup } from '../../runtime/durable/admin/backup.ts';
import { argumentsOf, commandContext } from '../support/commandContext.ts';
import { startConfigured } from '../support/servers/jetStreamServer.ts';
import { reservePorts } from '../support/servers/ports.ts';
import { sharedDirectory, temporaryDirectory } from '../support/temporary.ts';

const [ownPort, absentPort] = await reservePorts(2);
/** Its only peer never starts, so it has no quorum. */
const server = await startConfigured(
  join(sharedDirectory(), 'server'),
  `server_name: alone\ncluster { name: c${ownPort}, host: 127.0.0.1, port: ${ownPort}, routes: ["nats://127.0.0.1:${absentPort}"] }`,
);
afterAll(() => server.down('SIGKILL'));

test('backup, restore and accept-loss advise repeating the command', async () => {
  const cwd = temporaryDirectory();
  const { context } = commandContext({ cwd });
  const letter = { kind: 'letter', actor: 'order', name: 'a', data: Uint8Array.of(1) };
  await writeActorBackup(join(cwd, 'old.backup'), Readable.from([letter]), 0);
  const commands = [
    backup(context, argumentsOf('backup', { file: 'new.backup', from: server.url })),
    restore(context, argumentsOf('restore', { file: 'old.backup', to: server.url })),
    acceptLoss(context, argumentsOf('accept-loss', { server: server.url })),
  ];
  expect(await Promise.all(commands.map((command) => command.catch(errorText)))).toEqual(
    ['no backup was written', 'the restore has not finished', 'accept-loss has not finished'].map((outcome) =>
      expect.stringMatching(`^${outcome}, because JetStream is not responding .* can need a minute`),
    ),
  );
});
