/** Lists the WebSocket listeners of a cluster's nats-servers, so that `doctor` can check them. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { ClusterFiles } from '../clusterFiles.ts';
import { hostAndPort } from './addresses.ts';
import { readCurrentServers } from './currentServers.ts';
import { readServerFile } from './serverFile.ts';

export interface WebsocketListener {
  readonly host: string;
  readonly port: number;
}

/** Returns the server's listener, if it has one. */
export const websocketListenersOf = (server: {
  readonly url: string;
  readonly websocketPort?: number | undefined;
}): readonly WebsocketListener[] =>
  server.websocketPort === undefined ? [] : [{ host: hostAndPort(server.url).host, port: server.websocketPort }];

/** Covers the cluster's first server, and the current validators' servers whose files are on this machine. */
export const listWebsocketListeners = (files: Pick<ClusterFiles, 'dir' | 'config'>): readonly WebsocketListener[] => {
  const nodes = join(files.dir, 'nodes');
  const serverFiles = existsSync(nodes)
    ? readdirSync(nodes).flatMap((name) => readServerFile(join(nodes, name)) ?? [])
    : [];
  const { url: firstUrl, servers: urls = [firstUrl] } = readCurrentServers(files);
  return urls
    .flatMap((url) => [...serverFiles, files.config.nats].find((server) => server.url === url) ?? [])
    .flatMap(websocketListenersOf);
};
