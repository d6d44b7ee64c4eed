/** The ledger on real disks and in a real cluster. */
// @module-tag slow
import { copyFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { askVerb } from '../../../bus/askVerb.ts';
import type { LedgerStatus } from '../../../protocol/ledger/verbs.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { connectAsOperator, createCli } from '../../support/cli.ts';
import { killRepeatedly } from '../../support/cluster/ledgerKills.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { until } from '../../support/until.ts';

it('a node that is killed while catching up has no gap or wrong block, and finishes the sync', async () => {
  const random = createSeededRandom(1);
  const { finished } = await killRepeatedly(temporaryDirectory(), 4, () => random.fraction());
  expect(finished).toBeGreaterThan(0);
});

it('a validator that was down catches up from the others and votes again', async () => {
  const cli = createCli();
  const dir = join(cli.root, 'lab');
  // Rotate the feature configuration every epoch, so that there is always a block to write.
  const quick = ['--epoch-duration', '2s', '--set', 'configRotationEpochs=1'];
  await cli.call('init', dir, '--validators', '4', '--devices', '0', ...quick);
  const { stdout } = await cli.run('up', dir, '-d', '--wait', '--json');
  const operator = await connectAsOperator(dir, String(JSON.parse(stdout.trim().split('\n').at(-1) ?? '').nats));
  const status = (node: string): Promise<LedgerStatus | undefined> =>
    askVerb(operator, node, 'ledger.status', {}, { timeoutMs: 1_000 }).catch(() => undefined);
  try {
    const has = (node: string, height: number) =>
      until(`${node} to have block ${height}`, async () => {
        const found = await status(node);
        return found?.state === 'inStep' && found.height >= height ? found : undefined;
      });
    const { height } = await has('validator-1', 1);
    await cli.call('stop', 'validator-1');
    await has('validator-2', height + 2);
    await cli.call('start', 'validator-1');
    await has('validator-1', height + 3);
    await until('it to vote again', async () => (await status('validator-1'))?.votes || undefined);
    const { stdout: log } = await cli.call('logs', 'validator-1', '--json', '--lines', '1000');
    const actions = log.split('\n').map((line) => /"action":"([^"]*)"/.exec(line)?.[1]);
    const again = actions.slice(actions.lastIndexOf('starting'));
    expect(again.filter((action) => action?.startsWith('sync_')).slice(0, 2)).toEqual(['sync_began', 'sync_ended']);
    expect((await cli.call('ledger', 'status')).stdout).toMatch(/validator-1 +in sync/);
    expect((await cli.call('ledger', 'show', '1')).stdout).toMatch(/^height +1\n/);
  } finally {
    await operator.drain();
    await cli.call('down', dir);
  }
});

it('after a validator gets new keys, `replace` continues the same chain', async () => {
  const cli = createCli();
  const dir = join(cli.root, 'lab');
  await cli.call('init', dir, '--validators', '2', '--devices', '0');
  await cli.run('up', dir, '-d', '--wait');
  const call = (...words: readonly string[]) => cli.call(...words, '--dir', dir);
  const firstHash = async () => /^hash +(\w+)/m.exec((await call('ledger', 'show', '1')).stdout)?.[1];
  const recover = async (): Promise<unknown> => JSON.parse((await call('ledger', 'recover', '--yes', '--json')).stdout);
  try {
    const hash = await until('the first block', firstHash);
    expect(await recover()).toMatchObject({ recovered: false });
    expect((await call('replace', 'validator-1', '--revoke', '--wait', '--yes')).stderr).toContain(
      'The ledger continues',
    );
    expect((await call('status')).stdout).not.toMatch(/ledger recover|membership apply/);
    expect(await recover()).toMatchObject({ recovered: false });
    expect(await until('the first block', firstHash)).toBe(hash);
  } finally {
    await cli.call('down', dir);
  }
});

it('a sole validator whose store was rolled back or lost stops, and status names the command that continues', async () => {
  const cli = createCli();
  const dir = join(cli.root, 'lab');
  const store = join(dir, 'nodes/validator-1/data.sqlite');
  const quick = ['--epoch-duration', '2s', '--set', 'configRotationEpochs=1'];
  await cli.call('init', dir, '--validators', '1', '--devices', '0', ...quick);
  const call = (...words: readonly string[]) => cli.call(...words, '--dir', dir);
  const status = async (): Promise<LedgerStatus> =>
    JSON.parse((await call('ledger', 'status', '--json')).stdout).nodes[0];
  const grow = async (): Promise<void> => {
    const { height } = await until('the ledger', async () => ((await status()).votes ? status() : undefined));
    await until('two more blocks', async () => (await status()).height >= height + 2 || undefined);
  };
  const restart = async (whileDown: () => void): Promise<void> => {
    await cli.call('down', dir);
    whileDown();
    await cli.run('up', dir, '-d');
  };
  const acceptLoss = async (): Promise<void> => {
    const advice = 'ledger start validator-1 --accept-loss';
    await expect.poll(async () => (await call('status')).stdout).toContain(advice);
    expect(await status()).toMatchObject({ votes: false, reason: 'LEDGER_LOST' });
    expect(await call(...advice.split(' '))).toMatchObject({ code: 0 });
    await grow();
  };
  await cli.run('up', dir, '-d', '--wait');
  try {
    await restart(() => copyFileSync(store, `${dir}.sqlite`));
    await grow();
    await restart(() => copyFileSync(`${dir}.sqlite`, store));
    await acceptLoss();
    await restart(() => rmSync(store));
    await until('the new store', status);
    await restart(() => {});
    await acceptLoss();
  } finally {
    await cli.call('down', dir);
  }
});
