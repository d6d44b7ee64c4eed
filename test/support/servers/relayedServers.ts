/** Runs the validators' own nats-servers with their routes through relays, so that one of them can be cut off. */
import { onTestFinished } from 'vitest';
import { readNodeFiles } from '../../../cluster/files/nodeFiles.ts';
import { readServerFile, type ServerJson } from '../../../cluster/files/servers/serverFile.ts';
import { startNatsServer } from '../../../cluster/host/servers/natsServer.ts';
import { validatorServerConfig } from '../../../cluster/host/servers/supervisedServer.ts';
import { createClock } from '../../../index.ts';
import { relayedRoutes } from './partitionedCluster.ts';

export const startRelayedServers = async (nodeDirs: readonly string[]) => {
  const files = nodeDirs.map((dir) => readServerFile(dir) as ServerJson);
  const relays = await relayedRoutes(files.map(({ routes }) => routes.port));
  const start = async (directory: string, index: number) => {
    const node = await readNodeFiles(directory);
    const config = validatorServerConfig(node, files[index] as ServerJson, node.snapshot, node.natsSeed);
    const routes = config.routes && { ...config.routes, others: relays.routesFrom(index), advertise: relays.advertise };
    return startNatsServer({ directory, config: { ...config, ...(routes && { routes }) }, clock: createClock() });
  };
  const servers = await Promise.all(nodeDirs.map(start));
  const stop = () => Promise.all(servers.map((server) => server.stop()));
  onTestFinished(async () => {
    await stop();
    await relays.close();
  });
  const urls = files.map(({ url }) => url);
  return {
    isolate: relays.isolate,
    stop,
    /** Returns all server URLs, with that of the given validator first. */
    urlsFrom: (index: number): string => [...urls.slice(index), ...urls.slice(0, index)].join(),
  };
};
