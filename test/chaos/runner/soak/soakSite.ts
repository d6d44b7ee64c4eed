/** The site of the soak test, and the ordinary things that its users do. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { readNodeConfig, validatorStoreLogin } from '../../../../cluster/storeLogin.ts';
import { until } from '../../../support/until.ts';
import { checkoutDir, healthPort } from '../alerts.ts';
import type { LogLine, Machine } from '../machine.ts';
import { Site } from '../site.ts';

/** These nodes are never restarted, because a restart would hide a leak and postpone the hourly tasks. */
const steadyNames = ['validator-1', 'device-1'];
const holders = ['alice', 'bob'];
const secret = 'the secret of the soak test';
const fileBytes = 20_000;

const isValidator = ({ name }: Machine): boolean => name.startsWith('validator');
const folderOf = ({ dir }: Machine): string => `${dir}.folder`;

export class SoakSite extends Site {
  /** The process of the change feed's consumer, which ends with the machine of validator-1. */
  consumerPid = Number.NaN;
  readonly consumerLines: LogLine[] = [];

  get steadyMachines(): readonly Machine[] {
    return steadyNames.map((name) => this.machine(name));
  }

  get lines(): readonly LogLine[] {
    return [...this.machines.flatMap(({ lines }) => lines), ...this.consumerLines];
  }

  async start(): Promise<void> {
    await this.open(3, '--preset', 'field');
    await this.addMachine('device-2');
    await this.#command('membership add device-2 --role device');
    const actors = join(checkoutDir, 'test/support/cluster/soakActors.mjs');
    for (const machine of this.machines) {
      const folder = isValidator(machine) ? { path: folderOf(machine) } : undefined;
      if (folder === undefined) this.limitRate(machine, 32_000);
      else mkdirSync(folder.path);
      machine.copyDirectory({ actors, folder, health: { host: '0.0.0.0', port: healthPort } });
      machine.start();
    }
    await this.#awaitHealth();
    await this.#startConsumer(this.machine('validator-1'));
  }

  async #startConsumer(machine: Machine): Promise<void> {
    const { dir, host } = machine;
    await machine.next('order_placed');
    const login = JSON.stringify(validatorStoreLogin(dir, readNodeConfig(dir)));
    const consumer = host.start(process.execPath, [join(checkoutDir, 'test/support/cluster/soakConsumer.mjs'), login]);
    this.consumerPid = consumer.pid ?? Number.NaN;
    if (consumer.stdout !== null)
      createInterface({ input: consumer.stdout }).on('line', (line) => this.consumerLines.push(JSON.parse(line)));
    await until('the first batch of the change feed', () => this.consumerLines.find(({ rows }) => rows !== undefined));
  }

  /** Restarts the nodes gracefully, one at a time. */
  async deploy(): Promise<void> {
    for (const machine of this.machines.filter(({ name }) => !steadyNames.includes(name))) {
      await machine.halt('SIGTERM');
      machine.start();
      await machine.next(isValidator(machine) ? 'order_placed' : 'keys_rotated');
      await this.#awaitHealth();
    }
  }

  /** Overwrites a file on one validator, and waits until all have it. */
  async editFile(writerName: string): Promise<void> {
    const fileOn = (machine: Machine): string => join(folderOf(machine), 'readings.bin');
    const content = randomBytes(fileBytes);
    writeFileSync(fileOn(this.machine(writerName)), content);
    for (const machine of this.machines.filter(isValidator))
      await until(`the file on ${machine.name}`, () => readFileSync(fileOn(machine)).equals(content) || undefined);
  }

  /** Waits until the schedule fires again, on any validator. */
  async awaitReport(): Promise<void> {
    const countReports = (): number => this.machines.flatMap((machine) => machine.logged('report_written')).length;
    const previousCount = countReports();
    await until('the next report', () => countReports() > previousCount || undefined);
  }

  /** Returns the id of the secret's backup. */
  async storeSecret(): Promise<string> {
    writeFileSync(join(this.root, 'secret'), secret);
    for (const holder of holders) await this.#command(`delivery register ${holder} -o ${holder}.key`);
    return this.#command(`delivery create secret --threshold 2 --to ${holders.join()}`);
  }

  async recoverSecret(backup: string): Promise<void> {
    for (const holder of holders) await this.#command(`delivery request ${backup} --as ${holder}.key -o ${holder}`);
    await this.#command(`delivery combine ${holders.join(' ')} -o recovered`);
    if (readFileSync(join(this.root, 'recovered'), 'utf8') !== secret) throw new Error('the secret has changed');
  }

  async #awaitHealth(): Promise<void> {
    await until('a healthy cluster', () => this.#command('status --check'));
  }

  async #command(line: string): Promise<string> {
    const { code, stdout, text } = await this.admin(...line.split(' '), '--dir', 'site', '--yes');
    if (code !== 0) throw new Error(`isochron ${line} failed: ${text}`);
    return stdout.trim();
  }
}
