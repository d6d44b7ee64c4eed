/** Commands on the admin workstation reach the current validators, whatever the original ones are doing. */
// @module-tag slow
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type Cli, createCli } from '../../../support/cli.ts';
import { until } from '../../../support/until.ts';

const startNode = (cli: Cli, dir: string, awaitedAction = 'started') => {
  const node = cli.start(['node', dir]);
  return until(`${dir} to start`, () => node.lines().find(({ action }) => action === awaitedAction));
};

const change = (cli: Cli, ...words: string[]) => cli.call('membership', ...words, '--dir', 'lab', '--yes', '--json');

const expectRevocationToReach = async (cli: Cli, node: string) => {
  const { stdout } = await change(cli, 'revoke', 'device-1');
  expect(JSON.parse(stdout).nodes).toContainEqual({ node, taken: true, error: null });
};

test('a revocation reaches an added validator while the original validators are down', async () => {
  const cli = createCli();
  await cli.call('init', 'lab', '--validators', '2');
  await change(cli, 'add', 'validator-3', '--role', 'validator');
  await startNode(cli, 'lab/nodes/validator-3');
  await expectRevocationToReach(cli, 'validator-3');
});

test('a revocation bypasses the server of a revoked validator that is running again', async () => {
  const cli = createCli();
  await cli.call('init', 'lab', '--validators', '3');
  cpSync(join(cli.root, 'lab/nodes/validator-1'), join(cli.root, 'stolen'), { recursive: true });
  await change(cli, 'revoke', 'validator-1');
  // The membership omits loopback addresses, so validator-2 may move to the stolen server until it has a leader.
  await startNode(cli, 'lab/nodes/validator-2', 'epoch_began');
  await startNode(cli, 'stolen');
  await expectRevocationToReach(cli, 'validator-2');
});
