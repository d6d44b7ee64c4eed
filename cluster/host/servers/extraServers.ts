/**
 * Runs the nats-servers that a validator starts next to its own, to give JetStream enough Raft peers. A spare holds the
 * replicas of a validator that has left. A stand-in is a temporary, empty server that takes the name of a lost one, and
 * only votes in its place.
 */
import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { type ServerConfig, serverName } from '../../../bus/nats/serverConfig.ts';
import type { Log } from '../../../runtime/world/world.ts';
import type { Clock } from '../../../timing/clock.ts';
import { hostAndPort } from '../../files/servers/addresses.ts';
import { spareStoreDir } from './jetStreamPlan.ts';
import { isJetStreamPeer } from './jetStreamStore.ts';
import { type ManagedServer, startNatsServer } from './natsServer.ts';
import { findEphemeralPort } from './ports.ts';

/** A validator's own server, which this process runs. */
export interface OwnedServer {
  /** The directory that contains `nats.conf`. */
  readonly directory: string;
  readonly url: string;
  readonly config: ServerConfig;
  readonly refresh: ManagedServer['refresh'];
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
    port: -1,
    storeDirectory,
    isJetStreamDisabled: false,
    routes: {
      server,
      secret: routes.secret,
      port,
      advertise: `${host}:${port}`,
      others: [hostRoute, ...routes.others],
      later: routes.later ?? [],
    },
  };
};

/** A stand-in only votes. With the JetStream account, it would serve the lost server's streams as empty ones. */
const asStandIn = (config: ServerConfig): ServerConfig => ({
  ...config,
  isVoterOnly: true,
  accounts: [{ name: '$SYS', users: [{ name: 'system', natsKey: config.systemKey ?? '' }] }],
});

const standInDirectory = 'stand-in';

interface ExtraServer extends ManagedServer {
  readonly isStandIn: boolean;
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
    return [...this.#servers].find(([, { isStandIn }]) => isStandIn)?.[0];
  }

  reload(): void {
    for (const { buildConfig, reload } of this.#servers.values()) {
      const config = buildConfig();
      if (config !== undefined) reload(config);
    }
  }

  /**
   * Starts the spare servers that are already JetStream peers. New ones start one at a time and only while there is a
   * quorum, because empty servers could elect each other and overwrite the state of the others.
   */
  async startKnownSpares(): Promise<void> {
    for (const server of this.#options.ownServers()) {
      const directory = join(server.directory, 'spare');
      for (const name of existsSync(directory) ? readdirSync(directory) : [])
        if (isJetStreamPeer(resolve(server.directory, spareStoreDir(name))))
          await this.start(server, name, spareStoreDir(name));
    }
  }

  /**
   * Starts a spare server, or the server of a removed validator.
   * @param store the store directory, relative to the directory of the validator that runs it
   */
  start(host: OwnedServer, name: string, store: string): Promise<void> {
    return this.#start(host, name, { directory: join('spare', name), store, isStandIn: false });
  }

  /** Starts a stand-in with an empty store, because the log of an earlier one could be outdated. */
  startStandIn(host: OwnedServer, name: string): Promise<void> {
    rmSync(join(host.directory, standInDirectory), { recursive: true, force: true });
    const store = join(standInDirectory, 'jetstream');
    return this.#start(host, name, { directory: standInDirectory, store, isStandIn: true });
  }

  async #start(
    { directory: hostDirectory, config: { cluster } }: OwnedServer,
    name: string,
    { store, isStandIn, ...paths }: { readonly directory: string; readonly store: string; readonly isStandIn: boolean },
  ): Promise<void> {
    if (this.#servers.has(name) || this.#isClosed) return;
    const { clock, log, ownServers } = this.#options;
    const directory = join(hostDirectory, paths.directory);
    mkdirSync(directory, { recursive: true });
    const routePort = await findEphemeralPort();
    const buildConfig = (): ServerConfig | undefined => {
      const host = ownServers().find((server) => server.directory === hostDirectory);
      const config = host && spareConfig(host, name, routePort, resolve(hostDirectory, store));
      return config && isStandIn ? asStandIn(config) : config;
    };
    const config = buildConfig();
    if (config === undefined) return;
    const server = await startNatsServer({ directory, clock, config });
    this.#servers.set(name, { ...server, isStandIn, buildConfig });
    void server.exited.then(() => this.#servers.delete(name));
    if (isStandIn) log.warn('jetstream_stand_in_started', { server: serverName(cluster, name) });
    else log.info('jetstream_server_added', { server: serverName(cluster, name) });
  }

  /** Stops these servers, and deletes their directories. */
  async remove(isUnneeded: (name: string) => boolean): Promise<void> {
    for (const [name, server] of this.#servers) {
      if (!isUnneeded(name)) continue;
      await server.stop();
      rmSync(dirname(server.configFile), { recursive: true, force: true });
    }
  }

  removeStandIn(): Promise<void> {
    return this.remove((name) => name === this.standIn);
  }

  /** Prevents further starts. */
  close(): void {
    this.#isClosed = true;
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#servers.values()].map((server) => server.stop()));
  }
}
