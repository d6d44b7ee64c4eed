/** Tests the token threshold when validators are added or removed. */
// @module-tag slow
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { adjustThreshold } from '../../../protocol/tokens/groupKey.ts';
import { createCli } from '../../support/cli.ts';
import { initCluster } from '../../support/commandContext.ts';
import { until } from '../../support/until.ts';

it.each([
  [2, 3, 4, 3],
  [3, 4, 5, 3],
  [3, 5, 6, 4],
  [2, 2, 3, 2],
  [3, 4, 3, 2],
  [4, 4, 5, 4],
  [4, 4, 3, 3],
  [1, 1, 2, 1],
  [1, 2, 3, 2],
  [2, 5, 6, 2],
])(
  'a threshold of %i with %i validators changes, for %i validators, to %i',
  (before, validatorsBefore, validators, expected) => {
    expect(adjustThreshold(before, validatorsBefore, validators)).toBe(expected);
  },
);

const grown = async (validators: number) => {
  const cli = createCli();
  await initCluster(join(cli.root, 'lab'), { validators, devices: 0 });
  const run = async (...words: readonly string[]) => (await cli.call(...words, '--dir', 'lab', '--yes')).stdout;
  return { run, added: await run('membership', 'add', `validator-${validators + 1}`, '--role', 'validator') };
};

it('a majority still signs after a fourth validator is added', async () => {
  const { added, run } = await grown(3);
  expect(added).toContain('signed by 3 of 4 validators');
  expect(added + (await run('doctor'))).not.toContain('token threshold');
});

it('a majority signs after a third validator is added', async () => {
  const { added, run } = await grown(2);
  expect(added).toContain('signed by 2 of 3 validators');
  expect(added + (await run('doctor'))).not.toContain('token threshold');
});

it('a running cluster that grows checks the routes of the new server, and raises the threshold without a restart', async () => {
  const cli = createCli();
  await initCluster(join(cli.root, 'lab'), { validators: 2, devices: 0 });
  await cli.start(['up', 'lab', '--json']).line('ready');
  const run = async (...words: readonly string[]) => {
    const { code, stderr } = await cli.call(...words, '--dir', 'lab', '--yes');
    expect(code, stderr).toBe(0);
  };
  const shows = (text: string) =>
    until(text, async () => {
      const { stderr, stdout } = await cli.call('status', '--dir', 'lab');
      if (!stdout.includes(text)) throw new Error(stdout + stderr);
      return true;
    });
  await run('membership', 'add', 'validator-3', '--role', 'validator');
  await shows('ok: full mesh of 3 nats-servers');
  await shows('synchronized  3 of 3 nodes');
  await shows('ok: signed by 2 of 3 validators');
  const grant = () => until('a token', () => run('mat', 'grant', '9f3c51d07a2be84466d1c0aa').then(() => true));
  await grant();
  // The signers that were added while the nodes ran must load each later share too.
  await run('mat', 'redeal');
  await grant();
});
