/**
 * Emulates a site on one machine: three validators with their servers, a device, and the admin workstation (`safe`)
 * that holds the keys. Each host is a network namespace on one bridge. The methods simulate pulled cables and power
 * cuts.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import {
  cpSync,
  createWriteStream,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { cliMainFile } from '../../../cluster/commandText.ts';
import { sendSignal } from '../../../runtime/isolation/childProcess.ts';
import { type Host, makeHost } from '../../support/cluster/hosts.ts';
import type { EndFault } from '../../support/faults/lift.ts';
import { freeze } from '../../support/faults/processes.ts';

const addresses = {
  'validator-1': '10.77.7.11',
  'validator-2': '10.77.7.12',
  'validator-3': '10.77.7.13',
  'device-1': '10.77.7.14',
  safe: '10.77.7.10',
} as const;
export type HostName = keyof typeof addresses;
export type NodeName = Exclude<HostName, 'safe'>;

const hostNames = Object.keys(addresses) as readonly HostName[];
export const nodeNames = hostNames.filter((name): name is NodeName => name !== 'safe');
export const serverUrl = (name: HostName): string => `tls://${addresses[name]}:4222`;

const healthPort = 9_464;
/** Just enough space for a validator's store, log and server. */
const smallDiskSize = '96m';
const restartMs = 1_000;

export class Site {
  readonly root: string;
  readonly #hosts = new Map<HostName, Host>();
  readonly #running = new Map<NodeName, ChildProcess>();
  #switch: Host | undefined;

  constructor(root: string) {
    this.root = root;
  }

  /** Connects the hosts, creates the cluster, and starts every node on its host. */
  async open(): Promise<void> {
    this.#switch = await makeHost();
    this.#switch.run('for one in near far; do ip link add $one type bridge; ip link set $one up; done');
    for (const name of hostNames) {
      const host = await makeHost();
      this.#hosts.set(name, host);
      this.#switch.connect(host, name, undefined, `${addresses[name]}/24`);
      this.plug('near', name);
    }
    const urls = nodeNames.filter((name) => name.startsWith('validator')).map(serverUrl);
    await this.isochron(`init ${this.dir} --validators 3 --devices 1 --nats ${urls.join()}`);
    for (const name of nodeNames) {
      if (name === 'validator-3') {
        mkdirSync(this.folder(name), { recursive: true });
        execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${smallDiskSize}`, 'tmpfs', this.folder(name)]);
      }
      cpSync(join(this.dir, 'nodes', name), this.folder(name), { recursive: true });
      const file = join(this.folder(name), 'isochron.json');
      const health = { host: '0.0.0.0', port: healthPort };
      writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), health }));
      this.start(name);
    }
  }

  /** The cluster directory on the admin workstation. */
  get dir(): string {
    return join(this.root, 'site');
  }

  folder(name: NodeName): string {
    return join(this.root, 'machines', name);
  }

  host(name: HostName): Host {
    const host = this.#hosts.get(name);
    if (host === undefined) throw new Error(`there is no host ${name}`);
    return host;
  }

  /** Connects hosts to the near or the far bridge. There is no link between the two bridges. */
  plug(to: 'near' | 'far', ...names: readonly HostName[]): EndFault {
    for (const name of names) this.#switch?.run(`ip link set ${name} master ${to} up`);
    return () => void this.plug('near', ...names);
  }

  /**
   * Starts a node and, like systemd, restarts it after every exit until its power is cut.
   * @param nodeArgs options for Node.js, not for `isochron`
   */
  start(name: NodeName, nodeArgs: readonly string[] = []): void {
    const child = this.host(name).start(process.execPath, [...nodeArgs, cliMainFile, 'node', this.folder(name)]);
    child.stdout?.pipe(createWriteStream(join(this.root, `${name}.log`), { flags: 'a' }));
    this.#running.set(name, child);
    child.once('exit', () => {
      setTimeout(() => {
        if (this.#running.get(name) === child) this.start(name, nodeArgs);
      }, restartMs);
    });
  }

  /** Starts a copy of a node's disk on the host `on`, as if a cloned machine were switched on. */
  startCopy(name: NodeName, on: HostName): EndFault {
    const folder = join(this.root, 'machines', 'copy');
    cpSync(this.folder(name), folder, { recursive: true, filter: (path) => !path.endsWith('.sock') });
    const child = this.host(on).start(process.execPath, [cliMainFile, 'node', folder]);
    return () => {
      child.kill('SIGKILL');
      rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
    };
  }

  /** Kills every process on the host with SIGKILL, so that none can shut down gracefully. */
  cutPower(name: NodeName): EndFault {
    this.#running.delete(name);
    for (const pid of pidsOn(this.host(name))) sendSignal(pid, 'SIGKILL');
    return () => this.start(name);
  }

  freeze(name: NodeName): EndFault {
    return freeze(this.#running.get(name)?.pid);
  }

  /**
   * Runs an `isochron` command on the admin workstation.
   * @returns its stdout
   * @throws Error if it writes only to stderr
   */
  async isochron(line: string): Promise<string> {
    const { errors, text } = await this.#run('safe', process.execPath, [cliMainFile, ...line.split(' ')]);
    if (text === '' && errors !== '') throw new Error(errors.trim());
    return text;
  }

  /**
   * Fetches `readyz` from the node's own host, or `metrics` from the admin workstation. Returns '' if there is no
   * response.
   */
  async fetch(path: 'readyz' | 'metrics', name: NodeName): Promise<string> {
    const [from, address] = path === 'readyz' ? ([name, '127.0.0.1'] as const) : (['safe', addresses[name]] as const);
    return (await this.#run(from, 'curl', ['-s', '-m', '3', `http://${address}:${healthPort}/${path}`])).text;
  }

  #run(from: HostName, program: string, args: readonly string[]): Promise<{ text: string; errors: string }> {
    const nsenterArgs = ['--target', String(this.host(from).pid), '--net', program, ...args];
    const env = { ...process.env, XDG_STATE_HOME: join(this.root, 'state') };
    const child = spawn('nsenter', nsenterArgs, { env, stdio: ['ignore', 'pipe', 'pipe'] });
    const output = { text: '', errors: '' };
    child.stdout.on('data', (chunk) => (output.text += chunk));
    child.stderr.on('data', (chunk) => (output.errors += chunk));
    return new Promise((resolve) => child.once('close', () => resolve(output)));
  }

  async close(): Promise<void> {
    for (const name of nodeNames) if (this.#hosts.has(name)) this.cutPower(name);
    for (const host of [...this.#hosts.values(), this.#switch]) await host?.close();
    // The unmount is lazy, because a killed process may still have files open on this disk.
    execFileSync('sh', ['-c', `umount --lazy ${this.folder('validator-3')} 2>/dev/null || true`]);
  }
}

/** Returns all processes in a host's network namespace, except the one that keeps the namespace alive. */
const pidsOn = (host: Host): readonly number[] => {
  const readNamespace = (pid: string | number): string => {
    try {
      return readlinkSync(`/proc/${pid}/ns/net`);
    } catch {
      return '';
    }
  };
  const hostNamespace = readNamespace(host.pid);
  if (hostNamespace === '' || hostNamespace === readNamespace('self')) return [];
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name) && readNamespace(name) === hostNamespace)
    .map(Number)
    .filter((pid) => pid !== host.pid);
};
