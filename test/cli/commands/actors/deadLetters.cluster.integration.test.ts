/** Lists the dead letters of a real cluster. */
// @module-tag slow
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { updateNodeConfig } from '../../../chaos/runner/machine.ts';
import { createCli } from '../../../support/cli.ts';
import { root } from '../../../support/repository.ts';

test('dead-letters lists the dead letters of all nodes', async () => {
  const cli = createCli();
  const nodes = ['validator-1', 'device-1'];
  await cli.call('init', 'lab', '--validators', '1');
  const actors = join(root, 'test/support/cluster/failingActors.mjs');
  updateNodeConfig(join(cli.root, 'lab'), { actors });
  expect((await cli.run('up', 'lab', '-d', '--wait')).code).toBe(0);
  for (const node of nodes)
    expect((await cli.call('send', `${node}/printer`, 'jam', '--dir', 'lab', '--yes')).stdout).toContain('jam');
  const { code, stdout } = await cli.call('dead-letters', '--dir', 'lab', '--json');
  expect(code).toBe(0);
  expect(JSON.parse(stdout)).toMatchObject({
    cluster: 'lab',
    letters: nodes.map((node) => ({ to: `${node}/printer`, event: { type: 'jam' }, reason: 'crashed' })),
  });
});
