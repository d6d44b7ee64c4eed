/**
 * The steps of a story on a single NATS server (docs/deploy.md). Its certificate comes from the organisation's CA, and
 * unlike a cluster's own certificates, it expires.
 */
import { type ChildProcess, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { findNatsServer } from '../../../cluster/install/findNatsServer.ts';
import { until } from '../../support/until.ts';
import { type Machine, updateNodeConfig } from './machine.ts';
import type { Operator } from './operator.ts';
import { workstationAddress } from './site.ts';
import type { StoryStep } from './storyPlan.ts';

const dayMs = 86_400_000;
const certificateDays = 90;
/** Each wrong date is later than the previous one, so that it moves the cluster time again. */
const wrongDateStepMs = 10 * dayMs;
const newCertificate = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes';

export class CentralServer {
  readonly #operator: Operator;
  readonly #tlsDir: string;
  #server: ChildProcess | undefined;
  #wrongDateAheadMs = certificateDays * dayMs;

  constructor(operator: Operator) {
    this.#operator = operator;
    this.#tlsDir = join(operator.dir, 'tls');
  }

  async open(validatorCount: number): Promise<void> {
    const { dir, site } = this.#operator;
    site.centralServerUrl = `tls://${workstationAddress}:4222`;
    await site.open(validatorCount);
    mkdirSync(this.#tlsDir, { recursive: true });
    this.#openssl('-keyout ca.key -out ca.pem -days 3650 -subj /CN=Example -addext keyUsage=critical,keyCertSign');
    this.#trustCa(dir);
    await this.#renew();
    for (const machine of site.machines) this.#deploy(machine);
  }

  /** @param checkService resolves once every device gets a token */
  async perform({ action, name, text }: StoryStep, checkService: () => Promise<void>): Promise<void> {
    const { members, site } = this.#operator;
    const machines = [...members].filter((member) => member.startsWith(name)).map((member) => site.machine(member));
    if (action === 'renew') await this.#renew();
    else if (action === 'rebuild') await this.#rebuild();
    else if (action === 'reboot') await this.#boot(machines, 0);
    else if (action === 'misdate') {
      this.#wrongDateAheadMs += wrongDateStepMs;
      const isEveryValidator = this.#operator.validators.every((validator) => machines.includes(validator));
      const countSteps = (): number => machines.flatMap((machine) => machine.logged('cluster_time_stepped')).length;
      const stepCount = countSteps();
      await this.#boot(machines, this.#wrongDateAheadMs);
      if (isEveryValidator) await until('the cluster time to step', () => countSteps() > stepCount || undefined);
      await checkService();
      await this.#boot(machines, 0);
    } else if (action !== 'central') throw new Error(`'${text}' is not a step of a story on a single server`);
  }

  async #boot(machines: readonly Machine[], clockAheadMs: number): Promise<void> {
    await Promise.all(machines.map((machine) => machine.halt()));
    for (const machine of machines) {
      machine.clockAheadMs = clockAheadMs;
      machine.start();
    }
  }

  async #rebuild(): Promise<void> {
    const operator = this.#operator;
    const { validators } = operator;
    for (const machine of validators) await operator.destroy(machine);
    await operator.insist('rebuild --accept-loss');
    await this.#restartServer();
    for (const machine of validators) this.#deploy(machine);
  }

  async #renew(): Promise<void> {
    const extensions = `-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:${workstationAddress}`;
    const files = '-keyout key.pem -out cert.pem -CA ca.pem -CAkey ca.key';
    this.#openssl(`${files} -days ${certificateDays} -subj /CN=nats ${extensions}`);
    await this.#restartServer();
  }

  async #restartServer(): Promise<void> {
    const { dir, site } = this.#operator;
    if (this.#server?.kill()) await once(this.#server, 'exit');
    const args = ['-c', join(dir, 'nats.conf'), '--log', join(site.root, 'server.log')];
    this.#server = site.workstation.start(findNatsServer(), args);
  }

  #deploy(machine: Machine): void {
    machine.copyDirectory({});
    this.#trustCa(machine.dir);
    machine.start();
    this.#operator.members.add(machine.name);
  }

  #trustCa(dir: string): void {
    copyFileSync(join(this.#tlsDir, 'ca.pem'), join(dir, 'ca.pem'));
    const { nats } = JSON.parse(readFileSync(join(dir, 'isochron.json'), 'utf8'));
    updateNodeConfig(dir, { nats: { ...nats, tls: { caFile: 'ca.pem' } } });
  }

  #openssl(options: string): void {
    execFileSync('openssl', `${newCertificate} ${options}`.split(' '), { cwd: this.#tlsDir, stdio: 'pipe' });
  }
}
