/** The operator of a story, who does only what the commands and `status` print. */

import { appendFileSync, copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { compareBytes } from '../../../protocol/bytes.ts';
import type { HealthReport } from '../../../protocol/health.ts';
import { issuerClockSkewMs } from '../../../protocol/membership/verify.ts';
import { ownValue } from '../../../protocol/ownValue.ts';
import { validatorsOf } from '../../../protocol/tokens/groupKey.ts';
import type { Clock } from '../../../timing/clock.ts';
import { delay, pollUntil } from '../../../timing/waiting.ts';
import { until } from '../../support/until.ts';
import { type Machine, updateNodeConfig } from './machine.ts';
import type { CommandResult, Site } from './site.ts';
import { membershipIn, serverUrlsIn } from './storyFiles.ts';
import type { StoryStep } from './storyPlan.ts';
import { assertCertificateRevoked, assertLockedOut } from './storyTheft.ts';

const dayMs = 86_400_000;
const patience = { intervalMs: 2_000, timeoutMs: 150_000 };
/** An old node needs less time than this to restart with its successor's rank. */
const oldNodePolling = { intervalMs: 500, timeoutMs: 20_000 };

/**
 * `membership push` is run earlier, `isochron node` is how every machine starts, backups must get outdated, and `doctor`
 * fails because the system key stays on the workstation.
 */
const printedCommandPattern = /: (?:npx )?isochron (?!membership push|node|backup|doctor)(.+?)(?: --dir \S+)?$/gm;

/** The advice of `status` that completes a change or a rebuild, in the order in which it is followed. */
const dueCommandPatterns = [/^membership apply$/, /^ledger recover$/, /^membership revoke device/];

export const holders = ['alice', 'bob'];

const checkoutOf = (mainFile: string): string => join(mainFile, '../../..');

export class Operator {
  readonly site: Site;
  /** The names of the current members. */
  readonly members = new Set<string>();
  /** The devices that are members, but are switched off. */
  readonly absentDevices = new Set<string>();
  /** The commands that were necessary after the command of the current step. */
  readonly followUps: string[] = [];
  /** What the command of the current step has printed. */
  #printedText = '';
  readonly #clock: Clock;
  /** The CLI of the release under test. */
  readonly #mainFile: string;
  readonly #initialMainFile: string;
  readonly #signal: AbortSignal | undefined;

  constructor(site: Site, clock: Clock, mainFile: string, signal?: AbortSignal) {
    this.#signal = signal;
    this.site = site;
    this.#clock = clock;
    this.#mainFile = mainFile;
    this.#initialMainFile = site.mainFile;
  }

  get validators(): readonly Machine[] {
    return [...this.members].filter((name) => name.startsWith('validator')).map((name) => this.site.machine(name));
  }

  get dir(): string {
    return join(this.site.root, 'site');
  }

  get isUpgraded(): boolean {
    return this.site.mainFile === this.#mainFile;
  }

  async run(line: string, interruption?: AbortSignal): Promise<CommandResult> {
    const { site } = this;
    const command = site.adminCommand([...line.split(' '), '--dir', 'site', '--yes']);
    const result = await site.run(site.workstation, command, interruption ?? this.#signal);
    this.#signal?.throwIfAborted();
    const entry = `${new Date(this.#clock.now()).toISOString()} $ ${line} (exit ${result.code})\n${result.text}`;
    appendFileSync(join(site.root, 'transcript.log'), entry);
    return result;
  }

  /** Repeats a command until it succeeds, and returns its output. */
  async insist(line: string, isSuccess = ({ code }: CommandResult) => code === 0): Promise<string> {
    let result: CommandResult | undefined;
    const succeeds = async (): Promise<boolean> => {
      result = await this.run(line);
      return isSuccess(result);
    };
    await pollUntil(this.#clock, succeeds, patience);
    if (result === undefined || !isSuccess(result)) throw new Error(`isochron ${line} keeps failing: ${result?.text}`);
    return result.stdout.trim();
  }

  /**
   * Waits until `status` reports no problem but absent devices and wrong clocks, and finishes a change if `status`
   * advises that.
   */
  async settle(): Promise<HealthReport> {
    let lastText = '';
    const readHealthyReport = async (): Promise<HealthReport | undefined> => {
      const { code, stdout, text } = await this.run('status --check --json');
      const report: Partial<HealthReport> = stdout === '' ? {} : JSON.parse(stdout);
      lastText = report.problems?.join('; ') || text;
      const fixes = report.components?.flatMap(({ findings }) => findings.map(({ fix }) => fix.command?.join(' ')));
      const fix = dueCommandPatterns.flatMap((pattern) => fixes?.find((line = '') => pattern.test(line)) ?? [])[0];
      if (fix !== undefined) {
        this.followUps.push(fix);
        await this.#provideSystemKey(await this.run(fix));
      }
      const reusedName = fixes?.map((line = '') => /^replace (\S+)$/.exec(line)?.[1]).find(Boolean);
      if (fix === undefined && reusedName !== undefined && lastText.includes('is using the revoked keys')) {
        this.followUps.push(`replace ${reusedName}`);
        await this.#replaceInPlace({ text: '', action: 'replace', name: reusedName, flags: new Map([['stolen', '']]) });
      }
      return (code === 0 || this.#lacksOnlyAbsentDevices(report)) && !report.settling
        ? (report as HealthReport)
        : undefined;
    };
    const adviceCount = new Set(this.followUps).size;
    const report = await pollUntil(this.#clock, readHealthyReport, patience);
    // New advice is progress, and a rebuild can need several changes.
    if (report === undefined && new Set(this.followUps).size > adviceCount) return this.settle();
    if (report === undefined) throw new Error(`the cluster does not become healthy: ${lastText}`);
    return report;
  }

  #lacksOnlyAbsentDevices({ problems = [] }: Partial<HealthReport>): boolean {
    const isExpected = (problem: string): boolean =>
      this.absentDevices.has(problem.split(' ')[0] ?? '') || /'s clock is .* the others$/.test(problem);
    return problems.length > 0 && problems.every(isExpected);
  }

  /** Performs the manual step if a command has failed for lack of it, and returns the result of finishing the change. */
  async #provideSystemKey(result: CommandResult): Promise<CommandResult> {
    if (result.code === 0 || !result.text.includes('ledger recover with the system key')) return result;
    this.followUps.push('ledger recover with the system key');
    await this.insist('ledger recover');
    return this.run('membership apply');
  }

  deploy(machine: Machine): void {
    machine.copyDirectory(this.#applicationSettings());
    machine.start();
    this.members.add(machine.name);
  }

  async cutPower(machine: Machine): Promise<void> {
    machine.unplug();
    await machine.halt();
  }

  async destroy(machine: Machine): Promise<void> {
    await this.cutPower(machine);
    rmSync(machine.dir, { recursive: true, force: true, maxRetries: 5 });
  }

  async perform(step: StoryStep): Promise<void> {
    const { action, flags, name } = step;
    this.#printedText = '';
    if (flags.has('dead')) await this.destroy(this.site.machine(name));
    if (action === 'add') await this.#add(step);
    else if (action === 'away') await this.#sendAway(step);
    else if (action === 'return') await this.#bringBack(step);
    else if (action === 'off') await this.#switchOff(step);
    else if (action === 'hand-over') await this.#handOver(step);
    else if (this.absentDevices.delete(name)) await this.#change(`membership ${action} ${name}`, step);
    else if (action === 'replace' && flags.has('inplace')) await this.#replaceInPlace(step);
    else if (action === 'replace') await this.#replace(step);
    else if (action === 'move') await this.#move(step);
    else if (action === 'reboot') await this.#reboot();
    else if (action === 'upgrade') await this.#upgrade();
    else if (action === 'rollback') await this.#rollBack();
    else await this.#dismiss(step);
    if (this.isUpgraded) await this.#runPrintedCommands();
  }

  /** Deletes the node keys that `doctor` lists. Otherwise a hand-over would ask to replace those nodes. */
  async deleteNodeKeys(): Promise<void> {
    const { stdout } = await this.run('doctor --json');
    const { checks } = JSON.parse(stdout) as { checks: { name: string; detail: string }[] };
    const paths = checks.find(({ name }) => name === 'unneeded keys')?.detail.match(/\bnodes\/[^, ]+/g) ?? [];
    for (const path of paths) rmSync(join(this.dir, path), { recursive: true });
  }

  async #handOver(step: StoryStep): Promise<void> {
    await this.deleteNodeKeys();
    await this.#change('membership hand-over', step);
    await this.confirmHolders();
  }

  async confirmHolders(): Promise<void> {
    for (const holder of holders) await this.insist(`delivery register ${holder}`);
  }

  /** Copies the membership to a device only if it knows no current address. Otherwise it must connect unaided. */
  async redirect(device: Machine): Promise<void> {
    if (serverUrlsIn(device.dir).some((url) => serverUrlsIn(this.dir).includes(url))) return;
    this.followUps.push(`copying membership.json to ${device.name}`);
    await device.halt('SIGTERM');
    copyFileSync(join(this.dir, 'membership.json'), join(device.dir, 'membership.json'));
    device.start();
  }

  async #sendAway(step: StoryStep): Promise<void> {
    const machine = await this.site.addMachine(step.name);
    await this.#change(`membership add ${step.name} --role device`, step);
    machine.copyDirectory({});
    this.absentDevices.add(step.name);
  }

  async #switchOff({ flags, name }: StoryStep): Promise<void> {
    await this.cutPower(this.site.machine(name));
    this.members.delete(name);
    this.absentDevices.add(name);
    if (flags.has('long')) await delay(this.#clock, issuerClockSkewMs);
  }

  /** An earlier leader would give a returning device the time before the device needs the newer membership. */
  async #awaitPreferredLeader(): Promise<void> {
    const [preferred] = validatorsOf(membershipIn(this.dir).members).toSorted((a, b) => compareBytes(b.mac, a.mac));
    await this.insist('status --json', ({ stdout }) => JSON.parse(stdout || '{}').head === preferred?.name);
  }

  async #bringBack({ flags, name }: StoryStep): Promise<void> {
    const machine = this.site.machine(name);
    const bootErrorsMs = { 1970: 30_000 - Math.floor(this.#clock.now()), build: -200 * dayMs, future: 15_000 * dayMs };
    machine.clockAheadMs = ownValue(bootErrorsMs, flags.get('boot') ?? '') ?? this.site.machinesAheadMs;
    if (flags.has('boot')) await this.#awaitPreferredLeader();
    await this.redirect(machine);
    if (machine.pid === undefined) machine.start();
    this.absentDevices.delete(name);
    this.members.add(name);
  }

  async #runPrintedCommands(): Promise<void> {
    for (const [, line = ''] of this.#printedText.matchAll(printedCommandPattern)) {
      // Another threshold is only a suggestion, for a cluster that is running.
      if (line.includes('--threshold')) await this.settle();
      else this.followUps.push(line);
      const { code, text } = await this.#provideSystemKey(await this.run(line));
      if (code !== 0) throw new Error(`the printed command '${line}' failed: ${text}`);
    }
  }

  /** Installs the application next to the site's current release, whose library it must import. */
  #applicationSettings(): object {
    const folder = join(this.site.root, this.isUpgraded ? 'application' : 'earlier-application');
    const actors = join(folder, 'actors.mjs');
    if (existsSync(actors)) return { actors };
    const checkout = checkoutOf(this.site.mainFile);
    mkdirSync(join(folder, 'node_modules'), { recursive: true });
    symlinkSync(checkout, join(folder, 'node_modules/isochron'));
    symlinkSync(join(checkout, 'node_modules/xstate'), join(folder, 'node_modules/xstate'));
    copyFileSync(join(checkoutOf(this.#mainFile), 'test/support/cluster/meterActors.mjs'), actors);
    return { actors };
  }

  /** Runs the command of a step with its mishap, and returns what it has printed. */
  async #change(
    line: string,
    { flags }: StoryStep,
    onDelivered?: (hasExited: () => boolean) => Promise<void>,
  ): Promise<string> {
    const readMembership = (): string => readFileSync(join(this.site.root, 'site/membership.json'), 'utf8');
    const previousMembership = readMembership();
    const victimName = flags.get('off') ?? flags.get('kill');
    const victim = victimName === undefined ? undefined : this.site.machine(victimName);
    if (victim !== undefined && flags.has('off')) await this.cutPower(victim);
    const interruption = new AbortController();
    let hasExited = false;
    const command = this.run(line, interruption.signal).finally(() => {
      hasExited = true;
    });
    await until('the signed change', () => hasExited || readMembership() !== previousMembership || undefined);
    if (flags.has('interrupt')) interruption.abort();
    if (victim !== undefined && flags.has('kill')) {
      await this.cutPower(victim);
      victim.start();
    }
    if (onDelivered !== undefined) {
      const isDelivered = ({ dir, pid }: Machine): boolean =>
        pid !== undefined && readFileSync(join(dir, 'membership.json'), 'utf8') === readMembership();
      await until('the delivered change', () => hasExited || this.validators.some(isDelivered) || undefined);
      await onDelivered(() => hasExited);
    }
    const { code, text } = await this.#provideSystemKey(await command);
    this.#printedText = text;
    if (flags.has('off')) victim?.start();
    const hasMishap = victim !== undefined || flags.has('interrupt');
    if (readMembership() === previousMembership || (code !== 0 && !hasMishap))
      throw new Error(`isochron ${line} failed: ${text}`);
    const advice = code === 0 ? text : text + (await this.run('status')).text;
    if (advice.includes('membership push')) {
      this.followUps.push('membership push');
      await this.insist('membership push site/membership.json');
    }
    // A new validator can start only after the delivery, so the command may end while it is still waiting for that.
    if (advice.includes('has not reached the validators')) {
      this.followUps.push('membership apply');
      await this.run('membership apply');
    }
    return text;
  }

  async #add(step: StoryStep): Promise<void> {
    const machine = await this.site.addMachine(step.name);
    await this.#change(`membership add ${step.name} --role validator --server ${machine.url}`, step);
    this.deploy(machine);
  }

  /** A revoked machine keeps running until the cluster is healthy, as a stolen one would. */
  async #dismiss(step: StoryStep): Promise<void> {
    const machine = this.site.machine(step.name);
    const countRemovals = () => this.site.machines.flatMap((other) => other.logged('jetstream_server_removed')).length;
    const previousRemovals = countRemovals();
    const text = await this.#change(`membership ${step.action} ${step.name}`, step);
    this.members.delete(step.name);
    if (text.includes('jetstream_server_removed'))
      await until('the logged removal', () => countRemovals() > previousRemovals || undefined);
    else if (!text.includes('may be switched off')) await this.settle();
    if (text.includes('still knows the route secret')) await this.insist('mat redeal');
    if (this.isUpgraded && step.action === 'revoke')
      await assertCertificateRevoked(this.site, machine, this.validators);
    await this.cutPower(machine);
    if (this.isUpgraded) {
      await this.settle();
      assertLockedOut(machine, this.validators);
    }
    await this.destroy(machine);
  }

  /** The old node keeps running at the new one's address for a while, and `--wait` must not take it for the new one. */
  async #replaceInPlace(step: StoryStep): Promise<void> {
    const machine = this.site.machine(step.name);
    const isStolen = step.flags.has('stolen');
    const others = this.validators.filter((other) => other !== machine);
    await this.#change(`replace ${step.name} --wait`, step, async (hasExited) => {
      if (await pollUntil(this.#clock, hasExited, oldNodePolling)) throw new Error('replace --wait did not wait');
      if (isStolen) await assertCertificateRevoked(this.site, machine, others);
      await this.destroy(machine);
      this.deploy(machine);
    });
  }

  async #replace(step: StoryStep): Promise<void> {
    const oldMachine = this.site.machine(step.name);
    const machine = await this.site.addMachine(step.name);
    const isStolen = step.flags.has('stolen');
    const line = `replace ${step.name} --server ${machine.url}${isStolen ? ' --revoke' : ''}`;
    const swapMachines = async (): Promise<void> => {
      if (!isStolen || !this.isUpgraded) await this.destroy(oldMachine);
      this.deploy(machine);
    };
    if (this.isUpgraded && !step.flags.has('interrupt')) await this.#change(`${line} --wait`, step, swapMachines);
    else await this.#change(line, step).then(swapMachines);
    if (oldMachine.pid === undefined) return;
    await this.settle();
    await assertCertificateRevoked(this.site, oldMachine, this.validators);
    await this.destroy(oldMachine);
  }

  async #move(step: StoryStep): Promise<void> {
    const oldMachine = this.site.machine(step.name);
    const machine = await this.site.addMachine(step.name);
    await this.#change(`move ${step.name} ${machine.address}`, step);
    const { code, stdout } = await this.run('status --check --json');
    if (this.isUpgraded && (code === 0 || this.#lacksOnlyAbsentDevices(JSON.parse(stdout || '{}'))))
      throw new Error('status ignores an unfinished move');
    await oldMachine.halt('SIGTERM');
    machine.copyDirectory({}, oldMachine.dir);
    for (const file of ['server.json', 'ca.pem', 'cert.pem', 'cert.key'])
      copyFileSync(join(machine.sourceDir, file), join(machine.dir, file));
    await this.destroy(oldMachine);
    machine.start();
  }

  async #reboot(): Promise<void> {
    const machines = [...this.members].map((name) => this.site.machine(name));
    await Promise.all(machines.map((machine) => this.cutPower(machine)));
    for (const machine of machines) machine.start();
  }

  #startOnSiteRelease(machine: Machine): void {
    machine.mainFile = this.site.mainFile;
    updateNodeConfig(machine.dir, this.#applicationSettings());
    machine.start();
  }

  async #rollBack(): Promise<void> {
    this.site.mainFile = this.#initialMainFile;
    const machines = [...this.members].map((name) => this.site.machine(name));
    await Promise.all(machines.map((machine) => machine.halt('SIGTERM')));
    for (const machine of machines) this.#startOnSiteRelease(machine);
  }

  async #restartOneAtATime(names: readonly string[]): Promise<void> {
    for (const name of names) {
      const machine = this.site.machine(name);
      await machine.halt('SIGTERM');
      this.#startOnSiteRelease(machine);
      await this.settle();
    }
  }

  /** Follows the rolling upgrade of docs/upgrade.md. Sorting by name puts the devices before the validators. */
  async #upgrade(): Promise<void> {
    this.site.mainFile = this.#mainFile;
    await this.#restartOneAtATime([...this.members].sort());
    const { text } = await this.run('upgrade');
    await this.#restartOneAtATime(
      Array.from(text.matchAll(/systemctl restart isochron@(\S+)/g), ([, name = '']) => name),
    );
    await this.insist('upgrade');
    await this.insist('upgrade --check');
  }
}
