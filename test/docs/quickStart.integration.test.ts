/** Runs the README's quick start, which is the end-to-end check of a cluster failover. */
// @module-tag nats
import { expect, test } from 'vitest';
import { connectAsOperator, createCli, epochOf, unitOf } from '../support/cli.ts';
import { blocksOf } from '../support/pages.ts';
import { until } from '../support/until.ts';

const withoutNumbers = (text = ''): string => text.trim().replace(/\d+/g, '…');

test('the device follows a new leader after the leader is killed, and the killed node is restarted', async () => {
  const cli = createCli();
  const up = cli.start(['up']);
  let printed = '';
  up.child.stdout?.on('data', (part) => {
    printed += part;
  });
  const ready = await until('the cluster to be ready', () => /^Ready: .*\n/.exec(printed)?.[0]);
  const documented = blocksOf('README.md').find(({ code }) => code.startsWith('Ready: '));
  expect(withoutNumbers(ready)).toBe(withoutNumbers(documented?.code));

  const [{ dir, nats }] = JSON.parse((await cli.call('ls', '--json')).stdout).clusters;
  const operator = await connectAsOperator(dir, nats);
  const termOf = (leader: string) =>
    until(`the device to follow ${leader}`, async () => {
      const { clusterHead, term } = await epochOf(operator, 'device-1');
      return clusterHead === leader ? term : undefined;
    });
  const firstTerm = await termOf('validator-2');
  expect(await cli.call('kill', 'validator-2', '--yes')).toMatchObject({ code: 0 });
  expect(await termOf('validator-1')).toBeGreaterThan(firstTerm);
  await expect.poll(() => unitOf(operator, 'validator-2')).toMatchObject({ status: 'running', restarts: 1 });
  await operator.drain();
  up.signal('SIGINT');
  expect(await up.ended).toMatchObject({ code: 0 });
});
