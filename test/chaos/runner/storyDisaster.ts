/** The steps `backup` and `rebuild` of a story, which follow docs/disasters.md. */
import { copyFileSync, cpSync, existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { toServerUrls } from '../../../protocol/membership/multiaddr.ts';
import { validatorsOf } from '../../../protocol/tokens/groupKey.ts';
import { until } from '../../support/until.ts';
import type { Machine } from './machine.ts';
import type { Operator } from './operator.ts';
import { membershipIn } from './storyFiles.ts';
import type { Meters } from './storyMeters.ts';
import type { StoryStep } from './storyPlan.ts';

const listDeliveryBackups = (dir: string): readonly string[] =>
  existsSync(dir) ? readdirSync(dir).filter((name) => /^delivery-\w+\.sqlite$/.test(name)) : [];

export class Disaster {
  readonly #operator: Operator;
  readonly #meters: Meters;
  /** The copy of a validator's `backups/` and `kex.key`. */
  readonly #deliveryDir: string;
  #backedUpCounts: readonly number[] | undefined;

  constructor(operator: Operator, meters: Meters) {
    this.#operator = operator;
    this.#meters = meters;
    this.#deliveryDir = join(operator.site.root, 'deliveries');
  }

  async backUp(): Promise<void> {
    const operator = this.#operator;
    await operator.insist('backup site.backup');
    this.#backedUpCounts = this.#meters.highestCounts();
    await operator.insist('backup actors.backup --from site');
    const hasBackup = ({ dir }: Machine): boolean => listDeliveryBackups(join(dir, 'backups')).length > 0;
    const { dir } = await until('a delivery backup', () => operator.validators.find(hasBackup));
    rmSync(this.#deliveryDir, { recursive: true, force: true });
    cpSync(join(dir, 'backups'), this.#deliveryDir, { recursive: true });
    copyFileSync(join(dir, 'kex.key'), join(this.#deliveryDir, 'kex.key'));
  }

  async rebuild(step: StoryStep): Promise<void> {
    const operator = this.#operator;
    if (this.#backedUpCounts === undefined) throw new Error('a rebuild needs an earlier backup step');
    const device = operator.site.machine('device-1');
    const isDeviceOn = operator.members.has(device.name);
    const { revoked = [] } = membershipIn(operator.dir);
    for (const machine of operator.validators) {
      await operator.destroy(machine);
      operator.members.delete(machine.name);
    }
    rmSync(operator.dir, { recursive: true });
    this.#meters.rewindTo(this.#backedUpCounts);
    const liftLimit = step.flags.has('slow') ? operator.site.limitRate(device, 9_600) : undefined;
    await this.#run('restore site.backup');
    operator.site.machinesAheadMs = 0;
    for (const machine of await this.#replaceValidators(step, device)) {
      machine.clockAheadMs = 0;
      operator.deploy(machine);
    }
    if (isDeviceOn) await operator.redirect(device);
    await this.#restoreActors();
    // Only this device can tell the validators about the revocations that the backup lacks.
    if (!isDeviceOn) await operator.perform({ ...step, action: 'return', name: device.name });
    const listRevokedMembers = () =>
      membershipIn(operator.dir).members.filter(({ peerId }) => revoked.includes(peerId));
    for (const { name, natsKey, role } of listRevokedMembers()) {
      await this.#awaitStatus(`${name} was revoked`);
      const admits = ({ dir }: Machine): boolean => readFileSync(join(dir, 'nats.conf'), 'utf8').includes(natsKey);
      if (role === 'device')
        await until(`the lockout of ${name}`, () => !operator.validators.some(admits) || undefined);
    }
    liftLimit?.();
    if (step.flags.has('hasty')) {
      await operator.deleteNodeKeys();
      await this.#run('membership hand-over');
    }
    await this.#restoreDeliveries();
    await operator.settle();
    if (listRevokedMembers().length > 0) throw new Error('the rebuild has undone a revocation');
  }

  async #run(line: string): Promise<void> {
    const { code, text } = await this.#operator.run(line);
    if (code !== 0) throw new Error(`isochron ${line} failed: ${text}`);
  }

  #awaitStatus(expectedText: string): Promise<string> {
    return this.#operator.insist('status --json', ({ text }) => text.includes(expectedText));
  }

  async #replaceValidators({ flags }: StoryStep, device: Machine): Promise<readonly Machine[]> {
    const { dir, site } = this.#operator;
    const usesDevice = !flags.has('blind') && !flags.has('singly');
    const isInPlace = flags.has('inplace');
    const machines: Machine[] = [];
    for (const { addresses, name } of validatorsOf(membershipIn(usesDevice ? device.dir : dir).members))
      machines.push(isInPlace ? site.reuseMachine(addresses.flatMap(toServerUrls)[0]) : await site.addMachine(name));
    const options = [
      ...(usesDevice ? [`--membership ${device.name}.${device.link}/membership.json`] : []),
      ...(isInPlace ? [] : machines.map(({ name, url }) => `--server ${name}=${url}`)),
    ];
    const lines = flags.has('singly')
      ? machines.map(({ name, url }) => `replace ${name} --accept-loss${isInPlace ? '' : ` --server ${url}`}`)
      : [['rebuild', ...options].join(' ')];
    for (const line of lines) await this.#run(line);
    return machines;
  }

  async #restoreActors(): Promise<void> {
    const operator = this.#operator;
    const hasOpenedStorage = (machine: Machine): boolean => machine.logged('storage_lost').length > 0;
    await until('the loss', () => operator.validators.some(hasOpenedStorage) || this.#meters.hasWrites() || undefined);
    if (!this.#meters.hasWrites()) await this.#awaitStatus('accept-loss');
    for (const { name } of operator.validators) await operator.insist(`stop ${name}/app`);
    if (this.#meters.hasWrites()) throw new Error('the actors have started from nothing');
    await operator.insist('restore actors.backup site');
    for (const { name } of operator.validators) await operator.insist(`start ${name}/app`);
  }

  async #restoreDeliveries(): Promise<void> {
    const operator = this.#operator;
    for (const { dir } of operator.validators) cpSync(this.#deliveryDir, join(dir, 'backups'), { recursive: true });
    await operator.insist(`delivery restore ${listDeliveryBackups(this.#deliveryDir).at(-1)}`);
    await operator.confirmHolders();
  }
}
