/**
 * Emulates a site on one computer. Each machine and the admin workstation is a network namespace on one switch. The
 * outages, the operator stories and the tests with power cuts all use it.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { type Host, makeHost } from '../../support/cluster/hosts.ts';
import { wrongClockArgs } from '../../support/faults/clocks.ts';
import type { EndFault } from '../../support/faults/lift.ts';
import type { Machine, MachineOptions } from './machine.ts';

export interface CommandResult {
  /** The exit code, or null if a signal ended the command. */
  readonly code: number | null;
  readonly stdout: string;
  /** Both stdout and stderr. */
  readonly text: string;
}

const subnet = '10.77.7';
export const workstationAddress = `${subnet}.254`;

export class Site<M extends Machine = Machine> {
  readonly root: string;
  /** Every machine that the site has had, oldest first. */
  readonly machines: M[] = [];
  /** The CLI of the release that is installed on the workstation and on new machines. */
  mainFile: string;
  /** How far the system clock of the workstation is ahead. */
  workstationAheadMs = 0;
  /** The same for the machines that are added from now on. */
  machinesAheadMs = 0;
  /** The server that all nodes share, if the validators run none of their own. */
  centralServerUrl: string | undefined;
  readonly #machineClass: new (
    options: MachineOptions,
  ) => M;
  #workstation: Host | undefined;

  constructor(root: string, mainFile: string, machineClass: new (options: MachineOptions) => M) {
    this.root = root;
    this.mainFile = mainFile;
    this.#machineClass = machineClass;
  }

  /** The admin workstation, whose namespace also contains the switch. */
  get workstation(): Host {
    if (this.#workstation === undefined) throw new Error('the site is not open');
    return this.#workstation;
  }

  /** Connects the machines of the validators and of one device, and creates their cluster in `site/`. */
  async open(validatorCount: number, ...initOptions: readonly string[]): Promise<void> {
    this.#workstation = await makeHost();
    this.workstation.run('for one in near far; do ip link add $one type bridge; ip link set $one up; done');
    // Without a fixed MAC address, a bridge adopts that of a new port, and its neighbours' ARP entries go stale.
    this.workstation.run(
      `ip link set near address 02:00:00:00:00:fe; ip address add ${workstationAddress}/24 dev near`,
    );
    for (let number = 1; number <= validatorCount; number++) await this.addMachine(`validator-${number}`);
    const urls = this.centralServerUrl ?? this.machines.map(({ url }) => url).join();
    await this.addMachine('device-1');
    const options = ['--validators', `${validatorCount}`, '--devices', '1', '--nats', urls, ...initOptions];
    const { code, text } = await this.admin('init', 'site', ...options);
    if (code !== 0) throw new Error(text);
  }

  /** Connects a machine with a new address and an empty disk. */
  async addMachine(name: string): Promise<M> {
    const { mainFile, root } = this;
    const number = this.machines.length + 1;
    const address = `${subnet}.${number}`;
    const machine = new this.#machineClass({
      address,
      host: await makeHost(),
      link: `m${number}`,
      mainFile,
      name,
      root,
    });
    machine.clockAheadMs = this.machinesAheadMs;
    this.machines.push(machine);
    machine.host.connect(this.workstation, machine.link, `${address}/24`);
    this.plug('near', name);
    return machine;
  }

  /** Limits a machine's link in both directions. Returns a function that lifts the limit. */
  limitRate({ host, link }: Pick<Machine, 'host' | 'link'>, bitsPerSecond: number): () => void {
    const ends = [host, this.workstation];
    for (const end of ends) end.run(`tc qdisc add dev ${link} root tbf rate ${bitsPerSecond}bit burst 1600 latency 5s`);
    return () => {
      for (const end of ends) end.run(`tc qdisc del dev ${link} root`);
    };
  }

  /** Makes the machine at this address its node's latest one again. */
  reuseMachine(url: string | undefined): M {
    const machine = this.machines.find((candidate) => candidate.url === url);
    if (machine === undefined) throw new Error(`there is no machine at ${url}`);
    this.machines.push(...this.machines.splice(this.machines.indexOf(machine), 1));
    return machine;
  }

  /** Returns a node's latest machine. */
  machine(name: string): M {
    const machine = this.machines.findLast((candidate) => candidate.name === name);
    if (machine === undefined) throw new Error(`there is no machine for ${name}`);
    return machine;
  }

  /** Connects machines to the near or the far bridge. There is no link between the two bridges. */
  plug(to: 'near' | 'far', ...names: readonly string[]): EndFault {
    for (const name of names) this.workstation.run(`ip link set ${this.machine(name).link} master ${to} up`);
    return () => void this.plug('near', ...names);
  }

  /** Drops all packets between two machines, and returns a function that repairs the link. */
  breakLink(a: M, b: M): EndFault {
    const change = (verb: string): void => {
      a.host.run(`ip route ${verb} blackhole ${b.address}`);
      b.host.run(`ip route ${verb} blackhole ${a.address}`);
    };
    change('add');
    return () => change('delete');
  }

  /** Runs an `isochron` command on the admin workstation. */
  admin(...args: readonly string[]): Promise<CommandResult> {
    return this.run(this.workstation, this.adminCommand(args));
  }

  adminCommand(args: readonly string[]): readonly string[] {
    const clockArgs = this.workstationAheadMs === 0 ? [] : wrongClockArgs(this.workstationAheadMs);
    return [process.execPath, ...clockArgs, this.mainFile, ...args];
  }

  /** @param interruption ends the command as Ctrl-C does */
  async run(host: Host, command: readonly string[], interruption?: AbortSignal): Promise<CommandResult> {
    const env = { ...process.env, HOME: this.root, XDG_STATE_HOME: join(this.root, 'state') };
    const args = ['--target', `${host.pid}`, '--net', ...command];
    const child = spawn('nsenter', args, { cwd: this.root, env, stdio: ['ignore', 'pipe', 'pipe'] });
    const interrupt = (): boolean => child.kill('SIGINT');
    interruption?.addEventListener('abort', interrupt);
    const output = { stdout: '', text: '' };
    child.stdout.on('data', (chunk) => (output.stdout += chunk));
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output.text += chunk));
    const [code] = await once(child, 'close');
    interruption?.removeEventListener('abort', interrupt);
    return { code, ...output };
  }

  async close(): Promise<void> {
    await Promise.all(this.machines.map((machine) => machine.halt()));
    await Promise.all([this.#workstation, ...this.machines.map(({ host }) => host)].map((host) => host?.close()));
  }
}
