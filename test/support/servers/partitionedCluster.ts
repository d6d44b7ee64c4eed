/**
 * Three JetStream servers whose routes pass through relays, so that one server can be cut off while its clients stay.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { EndFault } from '../faults/lift.ts';
import { relayTo } from '../faults/relay.ts';
import { until } from '../until.ts';
import { killWithThisProcess } from './jetStreamServer.ts';
import { requireNatsServer } from './natsServer.ts';
import { reservePorts } from './ports.ts';

interface StreamStatus {
  readonly name: string;
  readonly cluster?: { readonly leader?: string; readonly replicas?: readonly { readonly current: boolean }[] };
  readonly consumer_detail?: readonly {
    readonly name: string;
    readonly created: string;
    readonly num_waiting: number;
  }[];
}

interface JetStreamStatus {
  readonly meta_cluster?: { readonly leader?: string };
  readonly account_details?: readonly {
    readonly stream_detail?: readonly StreamStatus[];
  }[];
}

export class ClusterServer {
  readonly url: string;
  readonly #name: string;
  readonly #monitor: string;
  readonly #store: string;
  readonly #file: string;
  #child: ChildProcess | undefined;

  constructor(directory: string, name: string, port: number, monitorPort: number, cluster: string, jetStream = '') {
    this.url = `nats://127.0.0.1:${port}`;
    this.#name = name;
    this.#monitor = `127.0.0.1:${monitorPort}`;
    this.#store = join(directory, name);
    this.#file = join(directory, `${name}.conf`);
    const lines = [
      `server_name: ${name}, listen: 127.0.0.1:${port}, http: ${this.#monitor}`,
      'lame_duck_grace_period: 2s, lame_duck_duration: 30s',
      `jetstream { store_dir: ${JSON.stringify(this.#store)}\n${jetStream} }`,
      cluster,
    ];
    writeFileSync(this.#file, lines.join('\n'));
  }

  /** Resolves when the server has caught up with the others. */
  async start(): Promise<void> {
    this.#spawn();
    await until(`${this.#name} to be healthy`, async () => {
      // The server may have crashed, or found its port in use. A service manager would restart it too.
      if (this.#child !== undefined && (this.#child.exitCode ?? this.#child.signalCode) !== null) this.#spawn();
      return (await this.#isHealthy()) || undefined;
    });
  }

  #spawn(): void {
    const child = spawn(requireNatsServer(), ['-c', this.#file], { stdio: ['ignore', 'ignore', 'pipe'] });
    let reason = '';
    child.stderr.on('data', (text) => {
      reason ||= /^(?:panic|fatal error|.*\[FTL\]).*/m.exec(String(text))?.[0] ?? '';
    });
    child.once('exit', (code, signal) => {
      if (this.#child === child) process.stdout.write(`${this.#name} has exited with ${code ?? signal}. ${reason}\n`);
    });
    killWithThisProcess(child);
    this.#child = child;
  }

  /** Whether the server is healthy, and the streams that it leads have no lagging replica. */
  async isSettled(): Promise<boolean> {
    const led = (await this.#streams()).filter(({ cluster }) => cluster?.leader === this.#name);
    return led.every(({ cluster }) => cluster?.replicas?.every(({ current }) => current) ?? true) && this.#isHealthy();
  }

  async #isHealthy(): Promise<boolean> {
    const { status } = await this.#get<{ readonly status: string }>('healthz');
    return status === 'ok' && Boolean((await this.status()).meta_cluster?.leader);
  }

  /** `SIGUSR2` starts lame duck mode. */
  async stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    if (child?.kill(signal)) await once(child, 'exit');
  }

  /** A synchronous removal would block the relays, and with them the routes between the other servers. */
  emptyDisk(): Promise<void> {
    return rm(this.#store, { recursive: true, force: true });
  }

  status(): Promise<JetStreamStatus> {
    return this.#get('jsz?accounts=true&streams=true&consumers=true');
  }

  async ledStreams(): Promise<number> {
    return (await this.#streams()).filter(({ cluster }) => cluster?.leader === this.#name).length;
  }

  /** Describes the consumers on this server. */
  async consumers(): Promise<readonly string[]> {
    return (await this.#streams()).flatMap(({ name: stream, consumer_detail = [] }) =>
      consumer_detail.map(
        ({ name, created, num_waiting }) => `${this.#name} ${stream} ${name} of ${created}, ${num_waiting} pulls`,
      ),
    );
  }

  async #streams(): Promise<readonly StreamStatus[]> {
    return (await this.status()).account_details?.flatMap((account) => account.stream_detail ?? []) ?? [];
  }

  async #get<T>(path: string): Promise<T> {
    return (await (await fetch(`http://${this.#monitor}/${path}`)).json()) as T;
  }
}

/** Creates a relay for each direction between the servers that listen for routes on these ports. */
export const relayedRoutes = async (ports: readonly number[]) => {
  const indexes = [...ports.keys()];
  const portOf = (index: number): number => ports[index] as number;
  const pairs = indexes.flatMap((from) => indexes.filter((to) => to !== from).map((to) => ({ from, to })));
  const links = await Promise.all(pairs.map(async (pair) => ({ ...pair, relay: await relayTo(portOf(pair.to)) })));
  // Servers also dial the addresses that their peers advertise. This one refuses them, so that only the relays connect.
  const deadEnd = await relayTo(portOf(0));
  deadEnd.cut();
  /** Breaks the routes that end at all of these servers. */
  const breakRoutes = (ends: readonly number[], how: 'cut' | 'hold'): EndFault => {
    const broken = links.filter(({ from, to }) => ends.every((end) => end === from || end === to));
    const lifts = broken.map(({ relay }) => relay[how]());
    return () => {
      for (const lift of lifts) lift();
    };
  };
  return {
    advertise: `127.0.0.1:${deadEnd.port}`,
    routesFrom: (index: number) =>
      links.filter(({ from }) => from === index).map(({ relay }) => `127.0.0.1:${relay.port}`),
    /** `cut` resets the server's routes, and `hold` drops their packets silently. */
    isolate: (index: number, how: 'cut' | 'hold'): EndFault => breakRoutes([index], how),
    breakRoutes,
    close: () => Promise.all([deadEnd, ...links.map(({ relay }) => relay)].map((relay) => relay.close())),
  };
};

/** Creates the servers without starting them. `jetStream` is added to their `jetstream` blocks. */
export const partitionedCluster = async (directory: string, config = '', jetStream = '') => {
  const ports = await reservePorts(9);
  const portOf = (kind: number, index: number): number => ports[3 * kind + index] as number;
  const relays = await relayedRoutes(ports.slice(3, 6));
  const servers = [0, 1, 2].map((index) => {
    const routes = relays.routesFrom(index).map((address) => `"nats://${address}"`);
    const addresses = `listen: 127.0.0.1:${portOf(1, index)}, advertise: "${relays.advertise}"`;
    const cluster = `cluster { name: c${ports[0]}, ${addresses}, routes: [${routes}] }`;
    return new ClusterServer(
      directory,
      `s${index}`,
      portOf(0, index),
      portOf(2, index),
      `${cluster}\n${config}`,
      jetStream,
    );
  });
  return {
    servers,
    isolate: (server: ClusterServer, how: 'cut' | 'hold'): EndFault => relays.isolate(servers.indexOf(server), how),
    breakRoutes: relays.breakRoutes,
    close: async (): Promise<void> => {
      await Promise.all(servers.map((server) => server.stop()));
      await relays.close();
    },
  };
};
