/** Tests the `replicate` subcommands that need no server. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { run } from '../../../cli/replication/replicate.ts';
import { ensureReplicaConfig } from '../../../replication/process/regionFile.ts';
import { argumentsOf, commandContext } from '../../support/commandContext.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test('a declined replicate remove exits 1', async () => {
  const cwd = temporaryDirectory();
  const { context, messages, stdin } = commandContext({ cwd });
  ensureReplicaConfig(cwd, { region: 'eu', share: undefined, isEncrypted: false, nats: undefined }, context.random);
  stdin.end('n\n');
  expect(await run(context, argumentsOf('replicate', { folder: 'remove', region: 'us' }))).toBe(1);
  expect(messages).toEqual(['cancelled; nothing was changed\n']);
});

test('a folder named list takes precedence over the subcommand', async () => {
  const cwd = temporaryDirectory();
  const list = () => run(commandContext({ cwd }).context, argumentsOf('replicate', { folder: 'list' }));
  await expect(list()).rejects.toMatchObject({ code: 'FILE_INVALID' });
  mkdirSync(join(cwd, 'list'));
  await expect(list()).rejects.toThrow('list is not part of a sync group yet');
});
