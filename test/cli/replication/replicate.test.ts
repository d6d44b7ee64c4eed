/** Tests the `replicate` subcommands that need no server. */
import { readFileSync, writeFileSync } from 'node:fs';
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

test('restore announces a gap before it changes anything, and can be declined', { tags: 'slow' }, async () => {
  const cwd = temporaryDirectory();
  const file = join(cwd, 'plan');
  const restore = async (answer: string) => {
    const { context, messages, stdin } = commandContext({ cwd });
    ensureReplicaConfig(cwd, { region: 'eu', share: undefined }, context.random);
    stdin.end(answer);
    const code = await run(context, argumentsOf('replicate', { folder: 'restore', paths: ['plan'], at: '1h ago' }));
    return [code, messages[0], readFileSync(file, 'utf8')];
  };
  writeFileSync(file, 'first');
  // There is nothing to restore yet, but the command's scan records the first version.
  await expect(restore('y\n')).rejects.toMatchObject({ code: 'VERSION_UNKNOWN' });
  writeFileSync(file, 'spoiled');
  const warning = expect.stringContaining('the history of plan is incomplete');
  expect(await restore('n\n')).toEqual([1, warning, 'spoiled']);
  expect(await restore('y\n')).toEqual([0, warning, 'first']);
});
