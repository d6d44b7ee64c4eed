/** What the removal of validators leaves behind in the directory of a stopped cluster. */
// @module-tag slow
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { run as membership } from '../../../../cli/commands/membership/membership.ts';
import { redeal } from '../../../../cli/commands/membership/redeal.ts';
import { readLogin } from '../../../../client/login.ts';
import { readClusterFiles, readClusterMembership } from '../../../../cluster/files/clusterFiles.ts';
import { validatorNamesOf } from '../../../../protocol/membership/types.ts';
import { argumentsOf, commandContext, initCluster } from '../../../support/commandContext.ts';
import { startClosingServer } from '../../../support/servers/closingServer.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

test('the last validator with a server can be removed only after another one has been added', async () => {
  const dir = join(temporaryDirectory(), 'site');
  await initCluster(dir, { nats: 'tls://v1.example.com:4222,tls://v2.example.com:4222' });
  // The commands first try to reach the cluster, and must not look for it at the example addresses.
  const nats = `tls://${await startClosingServer()}`;
  const change = (values: Parameters<typeof argumentsOf<'membership'>>[1]) => {
    const { context, release } = commandContext({ globals: { dir, nats, yes: true } });
    return membership(context, argumentsOf('membership', values)).finally(release);
  };
  const validators = () => validatorNamesOf(readClusterMembership(readClusterFiles(dir)).snapshot).toSorted();
  await change({ action: 'add', operand: 'validator-3', role: 'validator' });
  await change({ action: 'remove', operand: 'validator-1' });

  for (const action of ['remove', 'revoke'] as const)
    await expect(change({ action, operand: 'validator-2' })).rejects.toThrow(
      /last validator that stores JetStream data.*add another validator with --server/,
    );
  expect(validators()).toEqual(['validator-2', 'validator-3']);

  await change({ action: 'add', operand: 'validator-1', role: 'validator' });
  await change({ action: 'remove', operand: 'validator-2' });
  expect(validators()).toEqual(['validator-1', 'validator-3']);

  await change({ action: 'add', operand: 'validator-4', role: 'validator', server: 'tls://v4.example.com:4222' });
  await expect(change({ action: 'remove', operand: 'validator-1' })).rejects.toThrow(/only copy.*--accept-loss/);
  await change({ action: 'remove', operand: 'validator-1', acceptLoss: true });
  expect(validators()).toEqual(['validator-3', 'validator-4']);
});

test('as machines come and go, stolen keys stay out and new devices find the current servers', {
  timeout: 120_000,
}, async () => {
  const dir = join(temporaryDirectory(), 'site');
  const urls = ['tls://v1.example.com:4222', 'tls://v2.example.com:4222'];
  await initCluster(dir, { nats: urls.join() });
  const { context, release } = commandContext({
    globals: { dir, nats: `tls://${await startClosingServer()}`, yes: true },
  });
  const change = (values: Parameters<typeof argumentsOf<'membership'>>[1]) =>
    membership(context, argumentsOf('membership', values));
  const keyOf = (name: string) => readLogin(join(dir, 'nodes', name)).natsSeed;
  const proxyUrl = 'tls://proxy.example.com:4222';
  const steps = fc.sample(fc.record({ index: fc.nat(1), isStolen: fc.boolean() }), 6);
  for (const [number, { index, isStolen }] of steps.entries()) {
    const operand = `validator-${index + 1}`;
    const formerKey = keyOf(operand);
    await change({ action: 'remove', operand, acceptLoss: true });
    if (isStolen) await redeal(context, argumentsOf('mat', { action: 'redeal', revoke: true }));
    urls[index] = `tls://new${number}.example.com:4222`;
    await change({ action: 'add', operand, role: 'validator', server: urls[index] });
    expect.soft(keyOf(operand)).not.toBe(formerKey);
    await change({ action: 'add', operand: `sensor-${number}`, role: 'device' });
    const deviceDir = join(dir, 'nodes', `sensor-${number}`);
    const configFile = join(deviceDir, 'isochron.json');
    const config = JSON.parse(readFileSync(configFile, 'utf8'));
    config.nats.servers[index] = proxyUrl;
    expect.soft(new Set(readLogin(deviceDir).servers?.slice(0, 2))).toEqual(new Set(urls));
    writeFileSync(configFile, JSON.stringify(config));
    expect.soft(readLogin(deviceDir).servers?.slice(2)).toContain(proxyUrl);
  }
  await release();
});
