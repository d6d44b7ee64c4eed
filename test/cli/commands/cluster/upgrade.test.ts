/** Tests `isochron upgrade` on a cluster that is not running. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { run } from '../../../../cli/commands/cluster/upgrade.ts';
import { clusterPaths, readClusterFiles, readClusterMembership } from '../../../../cluster/files/clusterFiles.ts';
import { prepareSingleServerFiles } from '../../../../cluster/files/membershipFiles.ts';
import { argumentsOf, commandContext, initCluster } from '../../../support/commandContext.ts';
import { startClosingServer } from '../../../support/servers/closingServer.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

it('--check reports an outdated nats.conf without rewriting it', { tags: 'slow' }, async () => {
  const dir = join(temporaryDirectory(), 'lab');
  const [, port] = (await startClosingServer()).split(':');
  await initCluster(dir, { nats: `nats://127.0.0.1:${port}` });
  const { natsConf } = clusterPaths(dir);
  appendFileSync(natsConf, '# outdated\n');
  const { context, release } = commandContext({ globals: { dir, yes: true } });
  onTestFinished(release);
  const upgrade = (check: boolean) => run(context, argumentsOf('upgrade', { check }));

  expect(await upgrade(true)).toBe(1);
  expect(readFileSync(natsConf, 'utf8')).toContain('# outdated');
  expect(await upgrade(false)).toBe(0);
  expect(await upgrade(true)).toBe(0);
});

it('adds the sync setting to the nats.conf of release 0.6, which a membership change must leave out', {
  tags: 'slow',
}, async () => {
  const dir = join(temporaryDirectory(), 'lab');
  const [, port] = (await startClosingServer()).split(':');
  await initCluster(dir, { nats: `nats://127.0.0.1:${port}` });
  const { natsConf } = clusterPaths(dir);
  const currentText = readFileSync(natsConf, 'utf8');
  const earlierText = currentText.replace(/^.*sync_interval.*\n/gm, '');
  writeFileSync(natsConf, earlierText);
  const files = readClusterFiles(dir);
  expect(prepareSingleServerFiles(files, readClusterMembership(files).snapshot)[0]?.content).toBe(earlierText);

  const { context, release } = commandContext({ globals: { dir, yes: true } });
  onTestFinished(release);
  expect(await run(context, argumentsOf('upgrade', { check: false }))).toBe(0);
  expect(readFileSync(natsConf, 'utf8')).toBe(currentText);
  expect(currentText).toContain('sync_interval: always');
});

it.each(['ownServers', 'certificates'])('--check does not carry out the option %s', async (option) => {
  const { context, release } = commandContext({ globals: { dir: temporaryDirectory() } });
  onTestFinished(release);
  const args = argumentsOf('upgrade', { check: true, [option]: true });
  await expect(run(context, args)).rejects.toThrow('--check changes nothing');
});
