/** Starts a validator's background health checks: the ledger, secret-share deliveries and its nats-server's routes. */
import { currentSnapshot } from '../../actors/membership/currentSnapshot.ts';
import type { NodeFiles } from '../files/nodeFiles.ts';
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
  if (nats.servers === undefined)
    return [{ probe: async () => undefined, check: () => ({ ...singleServerCheck, sharesServer: true }) }];
  if (server === undefined) return [];
  const { url } = server;
  const membership = () => currentSnapshot(system)?.snapshot ?? files.snapshot;
  // The server is queried only while it is running, because another process may otherwise be listening on its port.
  const ownServers = () => (server.missing === undefined ? [{ name, url }] : []);
  const options = { files, ownServers, membership, seed: files.natsSeed, clock: world.clock };
  return [new RoutesMonitor({ ...options, includesServerName: false })];
};
