/**
 * Checks that the nats-servers of this process have a route to every other server. NATS forwards a message over one
 * route at most, so a single missing route splits the nodes on those two servers. Only the process that runs a server
 * can log in to its system account: a validator checks its own server, and `up` checks all that it runs.
 */
import { createConnector, type ServerLogin } from '../../bus/nats/credentials.ts';
import { isServerNamed, serverName } from '../../bus/nats/serverConfig.ts';
import { fetchOwnServerStats } from '../../bus/nats/serverStats.ts';
import type { HealthCheck } from '../../protocol/health.ts';
import { validatorsWithServer } from '../../protocol/membership/servers.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import { backoffMs } from '../../timing/backoff.ts';
import type { Clock } from '../../timing/clock.ts';
import { messageOf } from '../errors.ts';
import { type ClusterFiles, resolveTlsFiles } from '../files/clusterFiles.ts';
import { configuredServerNames, deriveSystemAccountKey } from '../files/servers/serverFile.ts';
import { formatNameList } from '../status/view.ts';
import { checkResultBuilders, DebouncedFault, type Monitor } from './monitor.ts';

/** Grace period for a lost route, which servers redial every second. */
const redialGraceMs = 4_000;
const reconnectMs = 1_000;
/** The backoff after a failed query, which keeps rejected connections from flooding the server's log. */
const queryBackoff = { minMs: reconnectMs, maxMs: 30_000 };

const { ok, problem, unknown } = checkResultBuilders('routes');

export const singleServerCheck = ok('single nats-server; no routes needed');

type Connection = Parameters<typeof fetchOwnServerStats>[0];

interface RoutesOptions {
  readonly files: Pick<ClusterFiles, 'dir'> & { readonly config: Pick<ClusterFiles['config'], 'cluster' | 'nats'> };
  /** The running servers of this process, with the names of their validators. */
  readonly ownServers: () => readonly { readonly name: string; readonly url: string }[];
  readonly membership: () => Pick<Snapshot, 'members'>;
  /** The nkey seed of this process. */
  readonly seed: string;
  readonly clock: Clock;
  /** Whether problem reports identify the affected server. This is needed when the process runs several servers. */
  readonly includesServerName: boolean;
}

export class RoutesMonitor implements Monitor {
  readonly #options: RoutesOptions;
  readonly #configuredNames: readonly string[];
  readonly #connections = new Map<string, Connection>();
  readonly #missingRoutesFault: DebouncedFault;
  #result = unknown('not checked yet');
  #failures = 0;
  #retryAtMs = 0;
  #isClosed = false;

  constructor(options: RoutesOptions) {
    this.#options = options;
    this.#configuredNames = configuredServerNames(options.files);
    this.#missingRoutesFault = new DebouncedFault(options.clock, redialGraceMs);
  }

  check(): HealthCheck {
    return this.#result;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#connections.keys()].map((url) => this.#disconnect(url)));
  }

  async probe(): Promise<void> {
    const { clock, membership, ownServers } = this.#options;
    if (clock.elapsed() < this.#retryAtMs) return;
    const expectedNames = validatorsWithServer(membership(), this.#configuredNames).map(({ name }) => name);
    const servers = ownServers();
    for (const url of this.#connections.keys())
      if (!servers.some((server) => server.url === url)) await this.#disconnect(url);
    // Skips the server of a removed validator, which is being shut down and needs no routes.
    const memberServers = servers.filter(({ name }) => expectedNames.includes(name));
    try {
      const results = await Promise.all(memberServers.map((server) => this.#findMissingRoutes(server, expectedNames)));
      const serversMissingRoutes = results.filter(({ unroutedPeers }) => unroutedPeers.length > 0);
      this.#missingRoutesFault.observe(serversMissingRoutes.length > 0);
      this.#result =
        memberServers.length === 0
          ? unknown('no nats-server is running')
          : this.#toCheckResult(serversMissingRoutes, expectedNames);
      this.#failures = 0;
    } catch (error) {
      this.#retryAtMs = clock.elapsed() + backoffMs(this.#failures++, queryBackoff);
      this.#result = unknown(`cannot query the nats-server: ${messageOf(error)}`);
    }
  }

  #toCheckResult(
    serversMissingRoutes: readonly { readonly name: string; readonly unroutedPeers: readonly string[] }[],
    { length: serverCount }: readonly string[],
  ): HealthCheck {
    if (serversMissingRoutes.length === 0)
      return serverCount === 1 ? singleServerCheck : ok(`full mesh of ${serverCount} nats-servers`);
    if (!this.#missingRoutesFault.isConfirmed) return unknown('the nats-servers are connecting');
    const reasons = serversMissingRoutes.map(({ name, unroutedPeers }) => {
      const reason = `no NATS route to ${formatNameList(unroutedPeers)}`;
      return this.#options.includesServerName ? `${name}: ${reason}` : reason;
    });
    const advice = 'start the missing nats-server, or open the route port (6222 by default) in both directions; see';
    return problem('warning', reasons.join('; '), { advice, command: ['servers'] });
  }

  async #findMissingRoutes(
    { name, url }: { readonly name: string; readonly url: string },
    expectedNames: readonly string[],
  ) {
    const { cluster } = this.#options.files.config;
    try {
      const stats = await fetchOwnServerStats(await this.#getConnection(url));
      if (stats === undefined || !isServerNamed(serverName(cluster, name), stats.name))
        throw new Error(`${url} sent no statistics`);
      const hasRouteTo = (peer: string) =>
        stats.routes.some((route) => isServerNamed(serverName(cluster, peer), route));
      return { name, unroutedPeers: expectedNames.filter((peer) => peer !== name && !hasRouteTo(peer)) };
    } catch (error) {
      await this.#disconnect(url);
      throw error;
    }
  }

  async #getConnection(url: string): Promise<Connection> {
    const openConnection = this.#connections.get(url);
    if (openConnection?.isClosed() === false) return openConnection;
    const { files, seed } = this.#options;
    const tls = resolveTlsFiles(files.dir, files.config.nats.tls);
    const credentials: ServerLogin = { servers: url, seed: deriveSystemAccountKey(seed).seed, ...(tls && { tls }) };
    const connection = await createConnector({ ...credentials, node: 'health', echo: false }, () => reconnectMs)();
    this.#connections.set(url, connection);
    if (this.#isClosed) await this.#disconnect(url);
    return connection;
  }

  async #disconnect(url: string): Promise<void> {
    const connection = this.#connections.get(url);
    this.#connections.delete(url);
    await connection?.close();
  }
}
