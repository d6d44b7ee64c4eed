/** Starts the servers and processes of a trial. All of them listen on loopback only, and exit with the trial. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { jetstreamManager } from '@nats-io/jetstream';
import { startNatsServer } from '../../cluster/host/servers/natsServer.ts';
import { findFreePorts } from '../../cluster/host/servers/ports.ts';
import { findNatsServer } from '../../cluster/install/findNatsServer.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { connectJetStream } from '../../storage/jetstream/connection.ts';
import { pollUntil } from '../../timing/waiting.ts';
import { BenchError, findComparisonManifest } from '../report.ts';

const retryTimeoutMs = 60_000;
const requestTimeoutMs = 30_000;
const errorOutputMax = 2_000;
/** Idle connections are closed before the servers close them, so that no request is sent on a closing connection. */
const idleConnectionMs = 3_000;
/** The first nats-server release whose `sync_interval: always` syncs before it acknowledges. */
const fsyncVersionMin = '2.10.23';

/** Provides a temporary directory for the duration of `use`. */
export const withDirectory = async <T>(use: (directory: string) => Promise<T>): Promise<T> => {
  const directory = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  try {
    return await use(directory);
  } finally {
    // The removal is retried, because a killed server may still be writing for a moment.
    rmSync(directory, { recursive: true, force: true, maxRetries: 10 });
  }
};

/** Returns the path of a module in this folder, given without its extension. */
export const modulePath = (name: string): string =>
  fileURLToPath(new URL(`./${name}${extname(import.meta.url)}`, import.meta.url));

export const pickPorts = (count: number): Promise<readonly number[]> => findFreePorts(createRandom(), count);

/** Loads a package that `npm ci --prefix bench` installs. The caller declares the part of its API that it uses. */
export const loadComparisonPackage = <T>(name: string): T => createRequire(findComparisonManifest())(name) as T;

/** Returns the reason why a package cannot be used, or undefined if it is installed. */
export const whyPackageUnavailable = (name: string): string | undefined => {
  try {
    createRequire(findComparisonManifest()).resolve(name);
    return undefined;
  } catch (error) {
    if (!(error instanceof BenchError) && (error as NodeJS.ErrnoException).code !== 'MODULE_NOT_FOUND') throw error;
    return `${name} is not installed; run \`npm ci --prefix bench\``;
  }
};

/** Returns the reason why the nats-server cannot sync every write, or undefined if it can. */
export const whyFsyncUnavailable = (): string | undefined => {
  const { stdout } = spawnSync(findNatsServer(), ['--version'], { encoding: 'utf8' });
  const version = /\d+\.\d+\.\d+/.exec(stdout)?.[0] ?? '0.0.0';
  if (version.localeCompare(fsyncVersionMin, 'en', { numeric: true }) >= 0) return undefined;
  return `nats-server ${version} cannot sync every write; set NATS_SERVER_BIN to version ${fsyncVersionMin} or later`;
};

/** The arguments with which `unshare` runs a command in a network namespace that has only a loopback interface. */
export const networkIsolationArgs = ['--map-root-user', '--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];

export const canRunOffline = (): boolean => spawnSync('unshare', [...networkIsolationArgs, 'true']).status === 0;

export const startNats = (directory: string, { fsync }: { readonly fsync: boolean }) => {
  const settings = [`store_dir: ${JSON.stringify(directory)}`, ...(fsync ? ['sync_interval: always'] : [])];
  const config = `listen: "127.0.0.1:-1"\njetstream { ${settings.join(', ')} }`;
  return startNatsServer({ directory, config, clock: createClock() });
};

/** Makes the trial fail if a child process exits with an error, and kills the child when the trial exits. */
export const monitorChild = (name: string, child: ChildProcess): ChildProcess => {
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream?.on('data', (chunk) => (output = `${output}${chunk}`.slice(-errorOutputMax)));
  const killChild = () => child.kill('SIGKILL');
  process.once('exit', killChild);
  return child.once('close', (code, signal) => {
    process.off('exit', killChild);
    if (code !== 0 && !child.killed) throw new BenchError(`${name} exited with ${code ?? signal}:\n${output}`);
  });
};

export const startProcess = (directory: string, command: string, args: readonly string[]): ChildProcess =>
  monitorChild(command, spawn(command, args, { cwd: directory, stdio: ['ignore', 'pipe', 'pipe'] }));

/** Starts NATS servers that fsync every write. Waits until JetStream is ready, and returns one server's URL. */
export const startNatsCluster = async (directory: string, size: number, start = startProcess): Promise<string> => {
  const ports = await pickPorts(2 * size);
  const routes = ports.slice(size).map((port) => `nats://127.0.0.1:${port}`);
  for (let index = 0; index < size; index++) {
    const name = `server-${index}`;
    const cluster = `cluster { name: bench, listen: "127.0.0.1:${ports[size + index]}", routes: ${JSON.stringify(routes)} }`;
    const config = `
      server_name: ${name}
      listen: "127.0.0.1:${ports[index]}"
      jetstream { store_dir: ${JSON.stringify(join(directory, name))}, sync_interval: always }
      ${size > 1 ? cluster : ''}`;
    writeFileSync(join(directory, `${name}.conf`), config);
    start(directory, findNatsServer(), ['--config', `${name}.conf`]);
  }
  const url = `nats://127.0.0.1:${ports[0]}`;
  const createProbeStream = async (): Promise<void> => {
    const connection = await connectJetStream({ servers: url, node: 'probe' });
    try {
      const { streams } = await jetstreamManager(connection);
      await streams.add({ name: 'probe', num_replicas: size });
    } finally {
      await connection.close();
    }
  };
  await retry('the NATS cluster to start', createProbeStream, 250);
  return url;
};

/** Kills a process with SIGKILL, and waits until it has exited. */
export const kill = async (child: ChildProcess): Promise<void> => {
  const exited = once(child, 'exit');
  child.kill('SIGKILL');
  await exited;
};

/**
 * Repeats `attempt` until it neither throws nor returns false.
 * @throws BenchError after a minute, with the last error
 */
export const retry = async (description: string, attempt: () => unknown, intervalMs = 20): Promise<void> => {
  let lastError = '';
  const hasSucceeded = async (): Promise<boolean> => {
    try {
      return (await attempt()) !== false;
    } catch (error) {
      lastError = `: ${error}`;
      return false;
    }
  };
  if (await pollUntil(createClock(), hasSucceeded, { intervalMs, timeoutMs: retryTimeoutMs })) return;
  throw new BenchError(`timed out after a minute waiting for ${description}${lastError}`);
};

/** Returns a JSON client for a local port. It avoids `fetch`, whose CPU overhead would penalise HTTP-based systems. */
export const httpClient = (port: number) => {
  const agent = new Agent({ keepAlive: true, timeout: idleConnectionMs });
  return <T>(path: string, body: object = {}): Promise<T> =>
    new Promise((resolve, reject) => {
      const headers = { 'content-type': 'application/json' };
      const options = { agent, host: '127.0.0.1', port, path, method: 'POST', headers, timeout: requestTimeoutMs };
      const httpRequest = request(options, (reply) => {
        const chunks: Buffer[] = [];
        reply.on('data', (chunk: Buffer) => chunks.push(chunk)).once('error', reject);
        reply.once('end', () => {
          const status = reply.statusCode ?? 0;
          const text = Buffer.concat(chunks).toString();
          if (status >= 200 && status < 300) resolve(JSON.parse(text));
          else reject(new BenchError(`POST ${path} returned status ${status}: ${text}`));
        });
      });
      httpRequest.once('timeout', () => httpRequest.destroy(new BenchError(`POST ${path} timed out`)));
      httpRequest.once('error', reject).end(JSON.stringify(body));
    });
};
