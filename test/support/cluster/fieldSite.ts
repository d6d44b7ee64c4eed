/**
 * A real field site. Each node runs in its own network namespace, on its own ext4 file system, and carries the
 * application in `fieldActors.mjs`. A power cut shuts the file system down without flushing its journal or its page
 * cache, as the kernel's own crash tests do, so only synced writes survive.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { type LogLine, Machine, updateNodeConfig } from '../../chaos/runner/machine.ts';
import { Site } from '../../chaos/runner/site.ts';
import { mainFile } from '../cli.ts';
import { temporaryDirectory } from '../temporary.ts';
import { until } from '../until.ts';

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

export class FieldMachine extends Machine {
  protected override readonly restarts = false;
  readonly #image = `${this.dir}.img`;

  /** The running node's directory, which is mounted only in its own namespace. */
  get #directory(): string {
    return `/proc/${this.pid}/root${this.dir}`;
  }

  /** Gives the machine a new disk with only the node's initial files. */
  install(): void {
    updateNodeConfig(this.sourceDir, { actors: fieldActors });
    mkdirSync(this.dir, { recursive: true });
    rmSync(this.#image, { force: true });
    execFileSync('mkfs.ext4', ['-q', '-m', '0', '-d', this.sourceDir, this.#image, '128M']);
  }

  protected override wrap(command: readonly string[]): readonly string[] {
    const script = 'mount -o loop "$0" "$1" && shift && exec "$@"';
    return ['unshare', '--mount', 'sh', '-c', script, this.#image, this.dir, ...command];
  }

  boot({ hasClock = true, env = {} } = {}): void {
    const nodeArgs = hasClock ? [] : ['--import', `data:text/javascript,${encodeURIComponent(clockWithoutBattery)}`];
    this.start({ env, nodeArgs });
  }

  /** Stops all communication and all writes at once, as a power cut does, without any goodbye to the peers. */
  losePower(): void {
    // An fsync that overlaps the shutdown can succeed although its write is lost, so no process may see its result.
    this.freeze();
    this.unplug();
    // Until the node's namespace has mounted its disk, this path is on the file system of the machine that runs the test.
    if (statSync(this.#directory).dev === statSync(this.dir).dev)
      throw new Error(`the disk of ${this.name} is not mounted yet, so its power cannot be cut`);
    execFileSync('perl', ['-e', shutdownScript, this.#directory]);
  }

  /** Ends the processes, and waits until the kernel has released the disk. */
  override async halt(): Promise<void> {
    await super.halt();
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
}

export class FieldSite extends Site<FieldMachine> {
  /** Starts validators and one device. */
  static async start(validatorCount: number, ...initOptions: readonly string[]): Promise<FieldSite> {
    const site = new FieldSite(temporaryDirectory(), mainFile, FieldMachine);
    onTestFinished(() => site.close());
    await site.open(validatorCount, ...initOptions);
    for (const machine of site.machines) machine.install();
    for (const machine of site.machines) machine.boot();
    await site.works();
    return site;
  }

  get validators(): readonly FieldMachine[] {
    return this.machines.slice(0, -1);
  }

  get device(): FieldMachine {
    return this.machine('device-1');
  }

  async cutPower(machines: readonly FieldMachine[]): Promise<void> {
    for (const machine of machines) machine.losePower();
    await Promise.all(machines.map((machine) => machine.halt()));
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

  override async close(): Promise<void> {
    // A failed test's logs are kept where `FIELD_LOGS` says, because the disks disappear with the test.
    const logFolder = process.env.FIELD_LOGS;
    for (const { name, lines } of logFolder === undefined ? [] : this.machines)
      writeFileSync(join(logFolder ?? '', `${name}.ndjson`), lines.map((line) => JSON.stringify(line)).join('\n'));
    await super.close();
  }
}
