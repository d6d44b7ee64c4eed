/**
 * Runs the temporary nats-servers that a process starts next to its own. A stand-in only votes (`jetStreamQuorum.ts`).
 * The others run until they have handed over their replicas: the spares that releases up to 0.7 created, and under `up`
 * the servers of removed validators.
 *
 * A cluster that has shrunk to one server also needs a route partner, because nats-server starts Raft only once it has
 * a route. The partner neither votes nor stores data.
 */
import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { noPlacementTag, type ServerConfig, serverName } from '../../../bus/nats/serverConfig.ts';
import type { Log } from '../../../runtime/world/world.ts';
import type { Clock } from '../../../timing/clock.ts';
import { hostAndPort } from '../../files/servers/addresses.ts';
import { isJetStreamPeer } from './jetStreamStore.ts';
import { type ManagedServer, startNatsServer } from './natsServer.ts';
import { findEphemeralPort } from './ports.ts';
import { findLatestSuffix, type Members, withRank } from './serverIdentity.ts';

/** A validator's own server, which this process runs. */
export interface OwnedServer {
  /** The directory that contains `nats.conf`. */
  readonly directory: string;
  readonly url: string;
  readonly config: ServerConfig;
}

/**
 * Returns the configuration of a spare server. The spare opens all routes itself, because other machines may be unable
 * to reach its ports.
 */
const spareConfig = (
  { config: { websocketPort: _, routes, ...sharedConfig }, url }: OwnedServer,
  server: string,
  port: number,
  storeDirectory: string,
): ServerConfig | undefined => {
  if (routes === undefined) return undefined;
  const { host } = hostAndPort(url);
  const hostRoute = `${host}:${routes.port}`;
  return {
    ...sharedConfig,
    users: [],
    tags: [noPlacementTag],
    port: -1,
    storeDirectory,
    isJetStreamDisabled: false,
    routes: {
      server,
      secret: routes.secret,
      port,
      advertise: `${host}:${port}`,
      others: [...new Set([hostRoute, ...routes.others])],
    },
  };
};

/** A stand-in only votes. With the JetStream account, it would serve the lost server's streams as empty ones. */
const asStandIn = (config: ServerConfig): ServerConfig => ({
  ...config,
  isVoterOnly: true,
  accounts: [{ name: '$SYS', users: [{ name: 'system', natsKey: config.systemKey ?? '' }] }],
});

const configByKind = {
  spare: (config: ServerConfig): ServerConfig => config,
  standIn: asStandIn,
  routePartner: ({ storeDirectory: _, ...config }: ServerConfig): ServerConfig => config,
};
type Kind = keyof typeof configByKind;

const standInDirectory = 'stand-in';
const routePartnerDirectory = 'route-partner';

/** Lists the spares in a node directory that still consider themselves peers. */
const listSpares = (nodeDirectory: string) => {
  const directory = join(nodeDirectory, 'spare');
  return (existsSync(directory) ? readdirSync(directory) : [])
    .map((name) => ({ name, store: join(directory, name, 'jetstream') }))
    .filter(({ store }) => isJetStreamPeer(store));
};

interface ExtraServer extends ManagedServer {
  readonly kind: Kind;
  readonly buildConfig: () => ServerConfig | undefined;
}

interface ExtraServersOptions {
  /** Returns the validators' servers that this process currently runs. */
  readonly ownServers: () => readonly OwnedServer[];
  readonly clock: Clock;
  readonly log: Log;
}

export class ExtraServers {
  readonly #options: ExtraServersOptions;
  /** The running servers, by name without the cluster prefix. */
  readonly #servers = new Map<string, ExtraServer>();
  #isClosed = false;

  constructor(options: ExtraServersOptions) {
    this.#options = options;
  }

  /** The name of the running stand-in, without the cluster prefix. */
  get standIn(): string | undefined {
    return [...this.#servers].find(([, { kind }]) => kind === 'standIn')?.[0];
  }

  reload(): void {
    for (const { buildConfig, reload } of this.#servers.values()) {
      const config = buildConfig();
      if (config !== undefined) reload(config);
    }
  }

  async startKnownSpares(): Promise<void> {
    for (const host of this.#options.ownServers())
      for (const { name, store } of listSpares(host.directory)) await this.#startFromStore(host, name, store);
  }

  /** Starts the needed servers of former members from their node directories. Returns whether there were any. */
  async startRemovedServers(
    host: OwnedServer,
    nodesDirectory: string,
    membership: Members,
    isNeeded: (name: string) => boolean,
  ): Promise<boolean> {
    const namesInUse = new Set([
      ...membership.members.map(({ name }) => name),
      ...this.#options.ownServers().map(({ config }) => config.routes?.server),
    ]);
    const servers = readdirSync(nodesDirectory)
      .filter((validator) => !namesInUse.has(validator))
      .flatMap((validator) => {
        const store = join(nodesDirectory, validator, 'jetstream');
        const suffix = findLatestSuffix(store, membership);
        return [{ name: withRank(validator, suffix), store: withRank(store, suffix) }, ...listSpares(dirname(store))];
      })
      .filter(({ name, store }) => !this.#servers.has(name) && isJetStreamPeer(store) && isNeeded(name));
    for (const { name, store } of servers) await this.#startFromStore(host, name, store);
    return servers.length > 0;
  }

  #startFromStore(host: OwnedServer, name: string, store: string): Promise<void> {
    return this.#start(host, name, { directory: join('spare', name), store, kind: 'spare' });
  }

  /** Starts a stand-in with an empty store, because the log of an earlier one could be outdated. */
  startStandIn(host: OwnedServer, name: string): Promise<void> {
    rmSync(join(host.directory, standInDirectory), { recursive: true, force: true });
    const store = join(standInDirectory, 'jetstream');
    return this.#start(host, name, { directory: standInDirectory, store, kind: 'standIn' });
  }

  /** Runs a route partner next to this server, or none. */
  setRoutePartner(host: OwnedServer | undefined): Promise<void> {
    if (host === undefined) return this.#remove('routePartner');
    const name = `${host.config.routes?.server}-${routePartnerDirectory}`;
    return this.#start(host, name, { directory: routePartnerDirectory, store: '', kind: 'routePartner' });
  }

  async #start(
    { directory: hostDirectory, config: { cluster } }: OwnedServer,
    name: string,
    { store, kind, ...paths }: { readonly directory: string; readonly store: string; readonly kind: Kind },
  ): Promise<void> {
    if (this.#servers.has(name) || this.#isClosed) return;
    const { clock, log, ownServers } = this.#options;
    const directory = join(hostDirectory, paths.directory);
    mkdirSync(directory, { recursive: true });
    const routePort = await findEphemeralPort();
    const buildConfig = (): ServerConfig | undefined => {
      const host = ownServers().find((server) => server.directory === hostDirectory);
      const config = host && spareConfig(host, name, routePort, resolve(hostDirectory, store));
      return config && configByKind[kind](config);
    };
    const config = buildConfig();
    if (config === undefined) return;
    const server = await startNatsServer({ directory, clock, config });
    this.#servers.set(name, { ...server, kind, buildConfig });
    void server.exited.then(() => this.#servers.delete(name));
    if (kind === 'standIn') log.warn('jetstream_stand_in_started', { server: serverName(cluster, name) });
  }

  /** Stops these servers, and deletes their directories. */
  async #remove(kind: Kind, isUnneeded: (name: string) => boolean = () => true): Promise<void> {
    for (const [name, server] of this.#servers) {
      if (server.kind !== kind || !isUnneeded(name)) continue;
      await server.stop();
      rmSync(dirname(server.configFile), { recursive: true, force: true });
    }
  }

  removeStandIn(): Promise<void> {
    return this.#remove('standIn');
  }

  removeSpares(isUnneeded: (name: string) => boolean): Promise<void> {
    return this.#remove('spare', isUnneeded);
  }

  /** Prevents further starts. */
  close(): void {
    this.#isClosed = true;
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#servers.values()].map((server) => server.stop()));
  }
}
