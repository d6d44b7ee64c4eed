// @module-tag slow
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { natsConfig } from '../../bus/nats/serverConfig.ts';
import { connectClient } from '../../client/index.ts';
import { readLogin } from '../../client/login.ts';
import { clusterPaths, readNkey } from '../../cluster/files/clusterFiles.ts';
import { startNatsServer } from '../../cluster/host/servers/natsServer.ts';
import { createClock } from '../../index.ts';
import { createCli } from '../support/cli.ts';

test('a client leaves a server through which no validator can be reached', async () => {
  const cli = createCli();
  await cli.run('init', 'lab', '--validators', '1', '--devices', '0');
  const { nats } = await cli.start(['up', 'lab', '--json']).line('nats');
  const dir = join(cli.root, 'lab');
  const users = [
    { name: 'operator', role: 'operator', natsKey: readNkey(clusterPaths(dir).key('operator')).publicKey },
  ] as const;
  const config = natsConfig({ cluster: 'lab', users, port: -1 });
  const strayServer = await startNatsServer({ directory: join(cli.root, 'stray'), config, clock: createClock() });
  onTestFinished(() => strayServer.stop());
  await cli.run('status', '--check', '--dir', 'lab');

  const client = await connectClient({ login: { ...readLogin(dir), servers: [strayServer.url, String(nats)] } });
  onTestFinished(() => client.close());
  expect(await client.epoch()).toMatchObject({ synchronized: true, clusterHead: 'validator-1' });
});
