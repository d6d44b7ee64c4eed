/** The buses that the web UI's server connects its tabs to: a cluster, a plain NATS server or local applications. */
import type { Transport } from '../../bus/bus.ts';
import type { BusOptions } from '../../bus/core.ts';
import { standaloneClusterName } from '../../bus/findProcesses.ts';
import type { MemoryHub } from '../../bus/memory.ts';
import type { ServerLogin } from '../../bus/nats/credentials.ts';
import { checkServers } from '../../bus/nats/servers.ts';
import { keepAliveMinMs } from '../../protocol/intervals.ts';
import { verbs } from '../../protocol/verbs.ts';
import { serversToTry } from '../connect.ts';
import { clusterPaths, readClusterFiles, readNkey, tlsOption } from '../files/clusterFiles.ts';
import type { FoundCluster } from '../findCluster.ts';

export interface Upstream {
  /** The cluster name in the subjects. */
  readonly cluster: string;
  /** Where the applications run. It is undefined for a cluster. */
  readonly server?: string;
  readonly inboxPrefix?: string | undefined;
  /** Opens the connection of one tab. @throws BusUnavailableError, BusDeniedError, FileError */
  open(options: BusOptions & { readonly role: 'viewer' | 'operator' }): Promise<Transport>;
}

const openNats = async (login: ServerLogin, options: BusOptions): Promise<Transport> => {
  // A web UI that nobody opens never needs the NATS client.
  const { openNatsTransport } = await import('../../bus/nats/transport.ts');
  return openNatsTransport({ ...login, ...options, verbs, keepAliveMs: keepAliveMinMs });
};

/** The servers, the key and the CA are read for each connection, because a membership change may replace them. */
export const clusterUpstream = (cluster: string, locate: () => FoundCluster): Upstream => ({
  cluster,
  open: async (options) => {
    const location = locate();
    const { dir } = location;
    const { seed } = readNkey(clusterPaths(dir).key(options.role));
    const tls = tlsOption(dir, readClusterFiles(dir).config.nats.tls);
    return openNats({ servers: serversToTry(location), seed, ...tls }, options);
  },
});

export const serverUpstream = (login: ServerLogin): Upstream => ({
  cluster: standaloneClusterName,
  server: checkServers(login).servers.join(', '),
  inboxPrefix: login.inboxPrefix,
  open: (options) => openNats(login, options),
});

export const localUpstream = (hub: MemoryHub): Upstream => ({
  cluster: standaloneClusterName,
  server: 'this machine',
  open: async ({ node }) => hub.attach(node),
});
