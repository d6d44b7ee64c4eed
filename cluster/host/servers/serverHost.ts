/**
 * Keeps the nats-servers of a process in line with the membership. `isochron up` uses it for all its servers, and a
 * validator without `up` for its own.
 */
import type { ServerConfig } from '../../../bus/nats/serverConfig.ts';
import type { HealthCheck } from '../../../protocol/health.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import type { Log } from '../../../runtime/world/world.ts';
import type { OpenTables } from '../../../storage/store.ts';
import type { Clock } from '../../../timing/clock.ts';
import { checkResultBuilders } from '../../checks/monitor.ts';
import { messageOf } from '../../errors.ts';
import { reloadCheckName } from '../../membership/reports.ts';
import { JetStreamServers, type JetStreamServersOptions } from './jetStreamServers.ts';
import { type ManagedServer, startNatsServer } from './natsServer.ts';
import { assertMayCreateStore } from './storeGuard.ts';
import { parseLogLine } from './supervisedServer.ts';

const { problem, unknown } = checkResultBuilders(reloadCheckName);

interface HostedServerOptions {
  /** The directory that contains `nats.conf`. */
  readonly directory: string;
  readonly url: string;
  readonly clock: Clock;
  /** Returns the configuration that the current membership requires. */
  readonly buildConfig: () => ServerConfig;
  readonly onLog: (entry: ReturnType<typeof parseLogLine>) => void;
}

/** One nats-server, across its restarts. */
export class HostedServer {
  readonly directory: string;
  readonly #options: HostedServerOptions;
  #process: ManagedServer | undefined;

  constructor(options: HostedServerOptions) {
    this.directory = options.directory;
    this.#options = options;
  }

  get config(): ServerConfig {
    return this.#options.buildConfig();
  }

  /** With TLS, clients must use the name in the server's certificate instead of its listen address. */
  get url(): string {
    const { url } = this.#options;
    return url.startsWith('tls://') ? url : (this.#process?.url ?? url);
  }

  /** @throws the errors of `assertMayCreateStore` and `startNatsServer` */
  async start(): Promise<ManagedServer> {
    const { clock, directory, onLog, url } = this.#options;
    assertMayCreateStore(url, this.config.storeDirectory);
    this.#process = await startNatsServer({
      directory,
      config: this.config,
      clock,
      onLog: (line) => onLog(parseLogLine(line)),
    });
    // The membership may have changed while the server was starting.
    this.reload();
    return this.#process;
  }

  reload(areServersCurrent?: boolean): void {
    this.#process?.reload(this.config, areServersCurrent);
  }

  /** Erases the secret shares of this server's validator, which has been removed and has handed over its data. */
  async eraseShares({ members }: Snapshot, log: Log | undefined, open?: OpenTables): Promise<void> {
    const { eraseHandedOverShares } = await import('../../membership/handedOverShares.ts');
    try {
      eraseHandedOverShares(this.directory, members, this.#options.clock, open);
    } catch (error) {
      log?.error('delivery_upkeep_failed', { error: messageOf(error) });
    }
  }

  /** Reports a configuration that the running server has not applied. */
  checks(): readonly HealthCheck[] {
    const { failure, isPending = false } = this.#process?.reloadStatus() ?? {};
    if (failure === undefined) return isPending ? [unknown('the nats-server is reloading')] : [];
    const reason = `the nats-server at ${this.url} has not loaded its new configuration, so it still accepts removed members: ${failure}`;
    return [
      problem('failed', reason, { advice: 'fix that cause on its machine; the reload is retried automatically' }),
    ];
  }
}

type StorageOptions = Omit<JetStreamServersOptions, 'onRenamed' | 'ownServers'>;

export class ServerHost {
  readonly servers = new Set<HostedServer>();
  #storage: JetStreamServers | undefined;

  find(validator: string): HostedServer | undefined {
    return [...this.servers].find(({ config }) => config.routes?.server === validator);
  }

  /** Starts making storage follow the membership, or continues that with other keys. */
  manageStorage(options: StorageOptions): void {
    void this.#storage?.stop();
    this.#storage = JetStreamServers.start({
      ...options,
      ownServers: () => [...this.servers],
      onRenamed: (validator) => this.find(validator)?.reload(),
    });
  }

  /** Each server compares the configuration that this membership requires with the one that it runs. */
  follow(membership: Snapshot): void {
    for (const server of this.servers) server.reload(this.#storage?.areServersCurrent);
    this.#storage?.updateMembership(membership);
  }

  checks(): readonly HealthCheck[] {
    return [...[...this.servers].flatMap((server) => server.checks()), ...(this.#storage?.checks() ?? [])];
  }

  /** Stops managing storage. The servers are stopped by their supervisor. */
  async stop(): Promise<void> {
    await this.#storage?.stop();
  }
}
