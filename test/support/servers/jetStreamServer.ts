/** Runs a plain nats-server with JetStream and without authentication. */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { until } from '../until.ts';
import { requireNatsServer } from './natsServer.ts';
import { reservePort, reservePorts } from './ports.ts';

export interface PlainServer {
  readonly url: string;
  /** Starts the server with a storage limit in MB. The default is no limit. */
  up(storeMb?: number): Promise<void>;
  down(signal?: NodeJS.Signals): Promise<void>;
}

const isListening = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1');
    socket.once('connect', () => resolve(true)).once('error', () => resolve(false));
    socket.once('connect', () => socket.destroy());
  });

/**
 * Kills a server that a failed test did not stop. Vitest may kill its workers, so an `exit` listener would not be
 * enough. Instead, a shell waits until the pipe from this process closes.
 */
export const killWithThisProcess = (server: ChildProcess): void => {
  const script = 'read -r _; kill -KILL "$0"';
  const reaper = spawn('sh', ['-c', script, String(server.pid)], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  });
  reaper.unref();
  // The server's process id may be reused after it has exited.
  server.once('exit', () => reaper.kill('SIGKILL'));
};

/** Starts a server that stores its data in `directory`, so that the data survives restarts. */
export const startJetStream = async (directory: string, firstStoreMb?: number): Promise<PlainServer> => {
  const port = await reservePort();
  return start(directory, port, '', firstStoreMb);
};

/** Starts a server with additional configuration, such as accounts. `jetStream` is added to its `jetstream` block. */
export const startConfigured = async (directory: string, config: string, jetStream = ''): Promise<PlainServer> => {
  const port = await reservePort();
  return start(directory, port, config, undefined, jetStream);
};

/** Starts a cluster of routed servers. Its unique name keeps out servers left over from other tests. */
export const startRouted = async (directory: string, count = 3): Promise<readonly PlainServer[]> => {
  const ports = await reservePorts(2 * count);
  const routes = ports.slice(count).map((port) => `"nats://127.0.0.1:${port}"`);
  const cluster = (i: number) =>
    `server_name: s${i}\ncluster { name: c${ports[0]}, host: 127.0.0.1, port: ${ports[count + i]}, routes: [${routes}] }`;
  return Promise.all(ports.slice(0, count).map((port, i) => start(join(directory, `s${i}`), port, cluster(i))));
};

const start = async (
  directory: string,
  port: number,
  extraConfig: string,
  firstStoreMb?: number,
  jetStream = '',
): Promise<PlainServer> => {
  mkdirSync(directory, { recursive: true });
  let child: ChildProcess | undefined;
  const up = async (storeMb?: number): Promise<void> => {
    const file = join(directory, 'server.conf');
    const limit = storeMb === undefined ? '' : `, max_file_store: ${storeMb}MB`;
    writeFileSync(
      file,
      `jetstream { store_dir: ${JSON.stringify(join(directory, 'jetstream'))}${limit}\n${jetStream} }\n${extraConfig}`,
    );
    const args = ['-a', '127.0.0.1', '-p', String(port), '-c', file];
    child = spawn(requireNatsServer(), args, { stdio: 'ignore' });
    killWithThisProcess(child);
    await until('the server to listen', async () => ((await isListening(port)) ? true : undefined));
  };
  const down = async (signal: NodeJS.Signals = 'SIGTERM'): Promise<void> => {
    const ended = new Promise((resolve) => child?.once('exit', resolve));
    if (child?.exitCode !== null || child.signalCode !== null || !child.kill(signal)) return;
    await ended;
  };
  await up(firstStoreMb);
  return { url: `nats://127.0.0.1:${port}`, up, down };
};
