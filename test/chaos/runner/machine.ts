/** One emulated machine of a site: a network namespace, a copy of a node directory, and a service manager. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, cpSync, readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { sendSignal } from '../../../runtime/isolation/childProcess.ts';
import type { Host } from '../../support/cluster/hosts.ts';
import { wrongClockArgs } from '../../support/faults/clocks.ts';
import { until } from '../../support/until.ts';

export type LogLine = Readonly<Record<string, unknown>>;

export interface MachineOptions {
  readonly name: string;
  readonly address: string;
  readonly host: Host;
  /** The name of the network interface, on this machine and on the switch. */
  readonly link: string;
  /** The site's directory. */
  readonly root: string;
  /** The CLI of the installed release. */
  readonly mainFile: string;
}

interface StartOptions {
  /** Options for Node.js, not for `isochron`. */
  readonly nodeArgs?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

const restartMs = 1_000;

export const updateNodeConfig = (dir: string, settings: object): void => {
  const file = join(dir, 'isochron.json');
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), ...settings }));
};

export class Machine {
  readonly name: string;
  readonly address: string;
  readonly host: Host;
  readonly link: string;
  readonly dir: string;
  /** The node's directory on the admin workstation. */
  readonly sourceDir: string;
  /** The log lines of all starts. */
  readonly lines: LogLine[] = [];
  mainFile: string;
  /** How far the node's system clock is ahead from its next start. OpenSSL and nats-server keep the real time. */
  clockAheadMs = 0;
  /** Whether the node is restarted after it exits, as systemd does. */
  protected readonly restarts: boolean = true;
  readonly #root: string;
  #process: ChildProcess | undefined;

  constructor({ address, host, link, mainFile, name, root }: MachineOptions) {
    this.name = name;
    this.address = address;
    this.host = host;
    this.link = link;
    this.mainFile = mainFile;
    this.#root = root;
    this.dir = join(root, `${name}.${link}`);
    this.sourceDir = join(root, 'site/nodes', name);
  }

  get url(): string {
    return `tls://${this.address}:4222`;
  }

  /** The node's process ID, or undefined while the machine is off. */
  get pid(): number | undefined {
    return this.#process?.pid;
  }

  /** Copies a node directory to this machine, and adds the machine's own settings. */
  copyDirectory(settings: object, source = this.sourceDir): void {
    cpSync(source, this.dir, { recursive: true, filter: (path) => !path.endsWith('.sock') });
    updateNodeConfig(this.dir, settings);
  }

  /** Returns the command that runs the node's command line. */
  protected wrap(command: readonly string[]): readonly string[] {
    return command;
  }

  start(options: StartOptions = {}): void {
    const { env = {}, nodeArgs = [] } = options;
    this.host.run(`ip link set ${this.link} up`);
    const variables = Object.entries({ HOME: this.#root, ...env }).map(([name, value]) => `${name}=${value}`);
    const clockArgs = this.clockAheadMs === 0 ? [] : wrongClockArgs(this.clockAheadMs);
    const command = this.wrap([process.execPath, ...clockArgs, ...nodeArgs, this.mainFile, 'node', this.dir]);
    const child = this.host.start('env', [...variables, ...command]);
    this.#process = child;
    if (child.stdout !== null)
      createInterface({ input: child.stdout }).on('line', (line) => {
        appendFileSync(`${this.dir}.log`, `${line}\n`);
        if (line.startsWith('{') && line.endsWith('}')) this.lines.push(JSON.parse(line));
      });
    const restart = (): void => {
      if (this.restarts && this.#process === child) this.start(options);
    };
    child.once('exit', () => setTimeout(restart, restartMs));
  }

  unplug(): void {
    this.host.run(`ip link set ${this.link} down`);
  }

  protected freeze(): void {
    for (const pid of pidsOn(this.host)) sendSignal(pid, 'SIGSTOP');
  }

  /** Ends every process on the machine. With SIGTERM, the node shuts down gracefully. */
  async halt(signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    const child = this.#process;
    this.#process = undefined;
    const closed = child?.kill(signal) && once(child, 'close');
    if (signal === 'SIGTERM') await closed;
    for (const pid of pidsOn(this.host)) sendSignal(pid, 'SIGKILL');
    await closed;
  }

  logged(action: string): readonly LogLine[] {
    return this.lines.filter((line) => line.action === action);
  }

  /** Waits for a further log line that passes a test. */
  next(action: string, isMatch: (line: LogLine) => boolean = () => true): Promise<LogLine> {
    const count = this.logged(action).length;
    return until(`${action} on ${this.name}`, () => this.logged(action).slice(count).find(isMatch)).catch(
      (error: Error) => {
        const problems = this.lines.filter(({ level }) => level === 'warn' || level === 'error').slice(-15);
        throw new Error(`${error.message}\n${problems.map((line) => JSON.stringify(line)).join('\n')}`);
      },
    );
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
