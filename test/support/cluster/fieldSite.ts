/**
 * A real field site. Each node runs in its own network namespace, on its own ext4 file system, and carries the
 * application in `fieldActors.mjs`. A power cut shuts the file system down without flushing its journal or its page
 * cache, as the kernel's own crash tests do, so only synced writes survive.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { mainFile } from '../cli.ts';
import { temporaryDirectory } from '../temporary.ts';
import { until } from '../until.ts';
import { type Host, makeHost } from './hosts.ts';

export const fieldActors = fileURLToPath(new URL('fieldActors.mjs', import.meta.url));

/** Shuts down an ext4 file system without flushing its journal. Node has no interface for this ioctl. */
const shutdownScript =
  'open(my $dir, "<", $ARGV[0]) or die $!; ioctl($dir, 0x8004587d, my $flags = pack("L", 2)) or die $!';

/** Makes the system clock of a Node process start in 1970. */
const clockWithoutBattery = `const RealDate = Date;
const offsetMs = 30_000 - RealDate.now();
globalThis.Date = class extends RealDate {
  constructor(...values) { super(...(values.length > 0 ? values : [RealDate.now() + offsetMs])); }
  static now() { return RealDate.now() + offsetMs; }
};`;

type LogLine = Readonly<Record<string, unknown>>;

export class Machine {
  readonly name: string;
  readonly address: string;
  readonly host: Host;
  /** The log lines of all boots. */
  readonly lines: LogLine[] = [];
  readonly #root: string;
  #process: ChildProcess | undefined;

  constructor(name: string, address: string, host: Host, root: string) {
    this.name = name;
    this.address = address;
    this.host = host;
    this.#root = root;
  }

  get #image(): string {
    return join(this.#root, `${this.name}.img`);
  }

  get #mountPoint(): string {
    return join(this.#root, this.name);
  }

  /** The running node's directory, which is mounted only in its own namespace. */
  get #directory(): string {
    return `/proc/${this.#process?.pid}/root${this.#mountPoint}`;
  }

  /** Gives the machine a new disk with only the node's initial files. */
  install(): void {
    const source = join(this.#root, 'site/nodes', this.name);
    const configFile = join(source, 'isochron.json');
    writeFileSync(configFile, JSON.stringify({ ...JSON.parse(readFileSync(configFile, 'utf8')), actors: fieldActors }));
    mkdirSync(this.#mountPoint, { recursive: true });
    rmSync(this.#image, { force: true });
    execFileSync('mkfs.ext4', ['-q', '-m', '0', '-d', source, this.#image, '128M']);
  }

  boot({ hasClock = true, env = {} } = {}): void {
    this.host.run(`ip link set ${this.name} up`);
    const clock = hasClock ? [] : ['--import', `data:text/javascript,${encodeURIComponent(clockWithoutBattery)}`];
    const script = 'mount -o loop "$0" "$1" && shift && exec "$@"';
    const node = [process.execPath, ...clock, mainFile, 'node', this.#mountPoint];
    const variables = Object.entries({ HOME: this.#root, ...env }).map(([name, value]) => `${name}=${value}`);
    const child = this.host.start('env', [
      ...variables,
      'unshare',
      '--mount',
      'sh',
      '-c',
      script,
      this.#image,
      this.#mountPoint,
      ...node,
    ]);
    this.#process = child;
    if (child.stdout !== null)
      createInterface({ input: child.stdout }).on('line', (line) => {
        if (line.startsWith('{') && line.endsWith('}')) this.lines.push(JSON.parse(line));
      });
  }

  /** Stops all communication and all writes at once, as a power cut does, without any goodbye to the peers. */
  losePower(): void {
    this.host.run(`ip link set ${this.name} down`);
    execFileSync('perl', ['-e', shutdownScript, this.#directory]);
  }

  /** Ends the processes, and waits until the kernel has released the disk. */
  async halt(): Promise<void> {
    const child = this.#process;
    this.#process = undefined;
    if (child?.exitCode === null && child.kill('SIGKILL')) await once(child, 'close');
    const isAttached = (): boolean => execFileSync('losetup', ['--associated', this.#image]).length > 0;
    await until(`the disk of ${this.name} to be released`, () => (isAttached() ? undefined : true));
  }

  /** Fills the disk, and returns a function that frees it. */
  fillDisk(): () => void {
    const file = join(this.#directory, 'filler');
    // The command fails when the disk is full, which is its purpose.
    spawnSync('dd', ['if=/dev/zero', `of=${file}`, 'bs=64k', 'conv=fsync']);
    return () => rmSync(file);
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

export class FieldSite {
  readonly root = temporaryDirectory();
  readonly machines: Machine[] = [];
  readonly #adminHost: Host;

  private constructor(adminHost: Host) {
    this.#adminHost = adminHost;
  }

  /** Starts validators and one device, joined by a bridge on the admin workstation. */
  static async start(validatorCount: number): Promise<FieldSite> {
    const adminHost = await makeHost();
    const site = new FieldSite(adminHost);
    onTestFinished(() => site.#close());
    adminHost.run('ip link add lan type bridge; ip address add 10.9.0.254/24 dev lan; ip link set lan up');
    const names = [...Array.from({ length: validatorCount }, (_, index) => `validator-${index + 1}`), 'device-1'];
    for (const [index, name] of names.entries()) {
      const machine = new Machine(name, `10.9.0.${index + 1}`, await makeHost(), site.root);
      site.machines.push(machine);
      machine.host.connect(adminHost, name, `${machine.address}/24`);
      adminHost.run(`ip link set ${name} master lan`);
    }
    const urls = site.validators.map(({ address }) => `tls://${address}:4222`).join();
    const { code, text } = await site.admin(
      'init',
      'site',
      '--validators',
      `${validatorCount}`,
      '--devices',
      '1',
      '--nats',
      urls,
    );
    if (code !== 0) throw new Error(text);
    for (const machine of site.machines) machine.install();
    for (const machine of site.machines) machine.boot();
    await site.works();
    return site;
  }

  get validators(): readonly Machine[] {
    return this.machines.slice(0, -1);
  }

  get device(): Machine {
    return this.machines.at(-1) as Machine;
  }

  /** Runs a command on the admin workstation. */
  async admin(...args: readonly string[]): Promise<{ readonly code: number; readonly text: string }> {
    const command = ['--target', `${this.#adminHost.pid}`, '--net', process.execPath, mainFile, ...args];
    const env = { ...process.env, HOME: this.root, XDG_STATE_HOME: join(this.root, 'state') };
    const child = spawn('nsenter', command, { cwd: this.root, env, stdio: ['ignore', 'pipe', 'pipe'] });
    let text = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (text += chunk));
    const [code] = await once(child, 'close');
    return { code, text };
  }

  async cutPower(machines: readonly Machine[]): Promise<void> {
    for (const machine of machines) machine.losePower();
    await Promise.all(machines.map((machine) => machine.halt()));
  }

  /** Drops all packets between two machines, and returns a function that repairs the link. */
  breakLink(a: Machine, b: Machine): () => void {
    const change = (verb: string): void => {
      a.host.run(`ip route ${verb} blackhole ${b.address}`);
      b.host.run(`ip route ${verb} blackhole ${a.address}`);
    };
    change('add');
    return () => change('delete');
  }

  /** Waits until the device gets a valid token for the given epoch or a later one. */
  isServed(epochMin = 0): Promise<LogLine> {
    return this.device.next('badge_renewed', ({ verdict, epoch }) => verdict === 'ok' && Number(epoch) >= epochMin);
  }

  /** Waits until the device is served, and every validator has counted another event. */
  async works(): Promise<void> {
    await Promise.all([this.isServed(), ...this.validators.map((machine) => machine.next('meter_counted'))]);
  }

  /** Lists the evidence of lost events. A counter that returns a number twice has lost the first increment. */
  losses(): readonly string[] {
    return this.validators.flatMap((machine) => {
      const counts = machine.logged('meter_counted').map(({ count }) => Number(count));
      return [
        ...counts.flatMap((count, index) =>
          count > (counts[index - 1] ?? 0) ? [] : `${machine.name} counted ${counts[index - 1]}, then ${count}`,
        ),
        ...machine.logged('storage_lost').map(({ error }) => `${machine.name}: ${error}`),
      ];
    });
  }

  async #close(): Promise<void> {
    // A failed test's logs are kept where `FIELD_LOGS` says, because the disks disappear with the test.
    const logFolder = process.env.FIELD_LOGS;
    for (const { name, lines } of logFolder === undefined ? [] : this.machines)
      writeFileSync(join(logFolder ?? '', `${name}.ndjson`), lines.map((line) => JSON.stringify(line)).join('\n'));
    await Promise.all(this.machines.map((machine) => machine.halt()));
    await Promise.all([this.#adminHost, ...this.machines.map(({ host }) => host)].map((host) => host.close()));
  }
}
