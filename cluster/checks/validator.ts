/** Starts a validator's background health checks: the ledger, secret-share deliveries and its nats-server's routes. */
import { currentSnapshot } from '../../actors/membership/currentSnapshot.ts';
import type { NodeFiles } from '../files/nodeFiles.ts';
import { initialValidatorNames, readServerFile } from '../files/servers/serverFile.ts';
import type { OwnServer } from '../host/servers/ownServer.ts';
import { DeliveriesMonitor } from './deliveries.ts';
import { LedgerMonitor } from './ledger.ts';
import { type Monitor, type MonitoredNode, runMonitors } from './monitor.ts';
import { RoutesMonitor, singleServerCheck } from './routes.ts';
import { serverVersionMonitors } from './serverVersion.ts';

/** The validator's own nats-server, or undefined if it does not run one. */
type Server = Pick<OwnServer, 'missing' | 'url'> | undefined;

export const monitorValidator = (node: MonitoredNode, files: NodeFiles, server: Server) =>
  runMonitors(
    [
      new LedgerMonitor(node),
      new DeliveriesMonitor(node),
      ...createRoutesMonitors(node, files, server),
      ...serverVersionMonitors(server?.url ?? files.config.nats.url, node.world.clock),
    ],
    node.world.clock,
  );

const createRoutesMonitors = (
  { system, world }: MonitoredNode,
  files: NodeFiles,
  server: Server,
): readonly Monitor[] => {
  const { name, nats } = files.config;
  if (nats.servers === undefined) return [{ probe: async () => undefined, check: () => singleServerCheck }];
  if (server === undefined) return [];
  const { url } = server;
  const initialServerCount = countInitialServers(files, url);
  const membership = () => currentSnapshot(system)?.snapshot ?? files.snapshot;
  // The server is queried only while it is running, because another process may otherwise be listening on its port.
  const ownServers = () => (server.missing === undefined ? [{ name, url }] : []);
  const options = { files, initialServerCount, ownServers, membership, seed: files.natsSeed, clock: world.clock };
  return [new RoutesMonitor({ ...options, includesServerName: false })];
};

/**
 * Returns the number of servers that the cluster was created with. On an original validator, this is its number of
 * routes plus one. On a validator that joined later, it is the number of configured servers other than its own.
 */
const countInitialServers = ({ config, dir }: NodeFiles, url: string): number => {
  const count = (readServerFile(dir)?.routes.others.length ?? 0) + 1;
  if (initialValidatorNames(count).includes(config.name)) return count;
  return config.nats.servers?.filter((serverUrl) => serverUrl !== url).length ?? 0;
};
