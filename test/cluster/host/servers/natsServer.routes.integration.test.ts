/** JetStream stays reachable through every server, in any order of reloads and restarts. */
// @module-tag slow
import { join } from 'node:path';
import { jetstreamManager } from '@nats-io/jetstream';
import fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { startNatsServer } from '../../../../cluster/host/servers/natsServer.ts';
import { createClock } from '../../../../index.ts';
import { connectJetStream } from '../../../../storage/jetstream/connection.ts';
import { clusterLogins, login } from '../../../support/servers/natsServer.ts';
import { reservePorts } from '../../../support/servers/ports.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { until } from '../../../support/until.ts';

const users = clusterLogins();
const systemKey = login('system', 'host').natsKey;

const startServer = async (index: number, routePorts: readonly number[]) => {
  const directory = temporaryDirectory();
  const others = routePorts.filter((_, other) => other !== index).map((port) => `127.0.0.1:${port}`);
  const routes = { server: `validator-${index + 1}`, port: routePorts[index]!, secret: '0'.repeat(64), others };
  const config = { cluster: 'test', users, port: -1, storeDirectory: join(directory, 'jetstream'), routes, systemKey };
  let reloadCount = 0;
  const onLog = (line: string): void => {
    if (line.includes('Reloaded server configuration')) reloadCount++;
  };
  const start = () => startNatsServer({ directory, config, clock: createClock(), onLog });
  let server = await start();
  onTestFinished(() => server.stop());
  return {
    restart: async () => {
      await server.stop();
      server = await start();
    },
    reload: async () => {
      const countBefore = reloadCount;
      process.kill(server.pid, 'SIGHUP');
      await expect.poll(() => reloadCount).toBeGreaterThan(countBefore);
    },
    openStreams: async () => {
      const connection = await connectJetStream({ servers: server.url, node: 'test', seed: users[0]!.storeSeed });
      onTestFinished(() => connection.close());
      return (await jetstreamManager(connection, { checkAPI: false, timeout: 1_000 })).streams;
    },
  };
};

it('every server reaches the streams of the others after reloads and restarts', async () => {
  const routePorts = await reservePorts(3);
  const servers = await Promise.all(routePorts.map((_, index) => startServer(index, routePorts)));
  const admin = await servers[0]!.openStreams();
  const streamByServer = new Map<string | undefined, string>();
  for (let number = 0; streamByServer.size < servers.length; number++) {
    const { cluster, config } = await until('a new stream', () => admin.add({ name: `stream-${number}` }));
    streamByServer.set(cluster?.leader, config.name);
  }

  const step = fc.tuple(fc.constantFrom('reload' as const, 'restart' as const), fc.nat(2));
  for (const [action, index] of fc.sample(step, { numRuns: 12, seed: Number(process.env.FC_SEED ?? 1) })) {
    await servers[index]![action]();
    for (const server of servers) {
      const streams = await server.openStreams();
      for (const name of streamByServer.values()) {
        const info = await until(`${name} after the ${action} of server ${index}`, () => streams.info(name));
        expect(info.config.name).toBe(name);
      }
    }
  }
});
