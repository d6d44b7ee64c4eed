/** A cluster of two standalone validators with an application, each on its own host, and its admin workstation. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished } from 'vitest';
import type { HealthReport } from '../../../protocol/health.ts';
import { killProcessesInFolder } from '../alive.ts';
import { mainFile } from '../cli.ts';
import { temporaryDirectory } from '../temporary.ts';
import { until } from '../until.ts';
import { type Host, makeHost } from './hosts.ts';

const addresses = { admin: '10.77.8.10', first: '10.77.8.11', second: '10.77.8.12', third: '10.77.8.13' } as const;
type HostName = keyof typeof addresses;
export type Validator = 'validator-1' | 'validator-2';
type LogLine = Readonly<Record<string, unknown>>;

interface Machine {
  readonly host: HostName;
  readonly dir: string;
  readonly process: ChildProcess;
  readonly log: LogLine[];
}

export class ValidatorPair {
  readonly #root = temporaryDirectory();
  readonly #site = join(this.#root, 'site');
  readonly #hosts = new Map<HostName, Host>();
  readonly #machines = new Map<Validator, Machine>();

  static async start(): Promise<ValidatorPair> {
    const pair = new ValidatorPair();
    await pair.#connectHosts();
    const urls = [addresses.first, addresses.second].map((address) => `tls://${address}:4222`);
    await pair.#run(
      'admin',
      mainFile,
      'init',
      pair.#site,
      '--validators',
      '2',
      '--devices',
      '0',
      '--nats',
      urls.join(),
    );
    pair.install('validator-1', 'first');
    pair.install('validator-2', 'second');
    return pair;
  }

  async #connectHosts(): Promise<void> {
    const bridge = await makeHost();
    onTestFinished(async () => {
      for (const host of [...this.#hosts.values(), bridge]) await host.close();
      await until('the servers to exit', () => (killProcessesInFolder(this.#root) ? undefined : true));
    });
    bridge.run('ip link add lan type bridge; ip link set lan up');
    for (const [name, address] of Object.entries(addresses)) {
      const host = await makeHost();
      this.#hosts.set(name as HostName, host);
      bridge.connect(host, name, undefined, `${address}/24`);
      bridge.run(`ip link set ${name} master lan`);
    }
  }

  /** Copies a node's directory from the admin workstation to an empty machine, and starts the node there. */
  install(name: Validator, host: HostName): void {
    const dir = join(this.#root, host);
    cpSync(join(this.#site, 'nodes', name), dir, { recursive: true });
    const file = join(dir, 'isochron.json');
    const actors = join(import.meta.dirname, 'meterActors.mjs');
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), actors }));
    this.#boot(name, host, dir);
  }

  #boot(name: Validator, host: HostName, dir: string): void {
    const child = this.#start(host, mainFile, 'node', dir);
    const log: LogLine[] = [];
    createInterface({ input: child.stdout! }).on('line', (line) => log.push(JSON.parse(line)));
    this.#machines.set(name, { host, dir, process: child, log });
  }

  machine(name: Validator): Machine {
    return this.#machines.get(name)!;
  }

  async #kill(name: Validator): Promise<Machine> {
    const machine = this.machine(name);
    machine.process.kill('SIGKILL');
    await until(`${name} to exit`, () => (killProcessesInFolder(machine.dir) ? undefined : true));
    return machine;
  }

  /** Kills a validator and its server, and deletes its directory. */
  async destroy(name: Validator): Promise<void> {
    rmSync((await this.#kill(name)).dir, { recursive: true });
  }

  /** Kills and starts a validator, which thereby forgets the watermarks that it held in memory. */
  async restart(name: Validator): Promise<void> {
    const { host, dir } = await this.#kill(name);
    this.#boot(name, host, dir);
  }

  /** Replaces a destroyed validator, on its former host or on one with a new address. */
  async replace(name: Validator, { revoke = false, moves = false } = {}): Promise<void> {
    const options = [...(revoke ? ['--revoke'] : []), ...(moves ? ['--server', addresses.third] : [])];
    await this.isochron('replace', name, ...options);
    this.install(name, moves ? 'third' : this.machine(name).host);
  }

  /** Runs a command on the admin workstation, and expects it to succeed. */
  isochron(...args: readonly string[]): Promise<string> {
    return this.#run('admin', mainFile, ...args, '--dir', this.#site, '--yes');
  }

  async health(): Promise<HealthReport> {
    const child = this.#start('admin', mainFile, 'status', '--dir', this.#site, '--json');
    return JSON.parse(await text(child.stdout!));
  }

  /** Waits until `status` names this command as a fix. */
  async advises(...command: readonly string[]): Promise<void> {
    const listFixes = async () =>
      (await this.health()).components.flatMap(({ findings }) => findings.map(({ fix }) => fix.command));
    await expect.poll(listFixes).toContainEqual(command);
  }

  /** Runs a command of `streamTool.mjs` on a validator's host. */
  async streams<T>(name: Validator, command: 'create' | 'recreate' | 'read' | 'accept'): Promise<T> {
    const { host, dir } = this.machine(name);
    return JSON.parse(await this.#run(host, join(import.meta.dirname, 'streamTool.mjs'), dir, command));
  }

  /** Lists the streams on the disk of a validator. */
  storedStreams(name: Validator): readonly string[] {
    const paths = readdirSync(this.machine(name).dir, { recursive: true, encoding: 'utf8' });
    return paths.flatMap((path) => /^jetstream[^/]*\/jetstream\/STORE\/streams\/([^/]+)$/.exec(path)?.[1] ?? []).sort();
  }

  logged(name: Validator, action: string): readonly LogLine[] {
    return this.machine(name).log.filter((line) => line.action === action);
  }

  /** Returns the counts of all meters in each round that a validator has logged. A failed addition counts as 0. */
  rounds(name: Validator): readonly (readonly number[])[] {
    return this.logged(name, 'meters_counted').map(({ counts }) => String(counts).split(' ').map(Number));
  }

  /** Waits for a new round in which every meter has reached a count, and returns the counts. */
  counting(name: Validator, countMin = 1): Promise<readonly number[]> {
    const { length } = this.rounds(name);
    return until(`the keyed actors to work on ${name}`, () =>
      this.rounds(name).findLast((counts, index) => index >= length && counts.every((count) => count >= countMin)),
    );
  }

  #start(host: HostName, ...args: readonly string[]): ChildProcess {
    const state = `XDG_STATE_HOME=${join(this.#root, 'state', host)}`;
    return this.#hosts.get(host)!.start('env', [state, process.execPath, ...args]);
  }

  async #run(host: HostName, ...args: readonly string[]): Promise<string> {
    const child = this.#start(host, ...args);
    const [output, [code]] = await Promise.all([text(child.stdout!), once(child, 'exit')]);
    expect(code, `${args.join(' ')}: ${output}`).toBe(0);
    return output;
  }
}

export interface Replacement {
  /** The validator to destroy. The actors bucket holds the watermarks, so its loss is the hardest to detect. */
  readonly lost: Validator | 'bucketHolder';
  readonly revoke?: boolean;
  readonly moves?: boolean;
  readonly restartsSurvivor?: boolean;
}

/** Destroys and replaces a validator, and checks the data, the report of the loss and the application. */
export const checkReplacement = async (pair: ValidatorPair, replacement: Replacement): Promise<void> => {
  const counts = await pair.counting('validator-1', 10);
  const servers = await pair.streams<Record<string, string>>('validator-1', 'create');
  const bucketHolder = pair.storedStreams('validator-1').includes('KV_isochron-site-actors')
    ? 'validator-1'
    : 'validator-2';
  const lost = replacement.lost === 'bucketHolder' ? bucketHolder : replacement.lost;
  const survivor = lost === 'validator-1' ? 'validator-2' : 'validator-1';
  const keptStreams = pair.storedStreams(survivor);
  const lostStreams = pair.storedStreams(lost).filter((name) => !keptStreams.includes(name));
  await pair.destroy(lost);
  if (replacement.restartsSurvivor) await pair.restart(survivor);
  pair.machine(survivor).log.length = 0;
  await until('the survivor to lead', async () => (await pair.health()).head === survivor || undefined);
  await pair.replace(lost, replacement);
  await until('the stand-in', () => pair.logged(survivor, 'jetstream_stand_in_started')[0]);
  await pair.streams(survivor, 'recreate');

  await until('the removal of the lost server', () => pair.logged(survivor, 'jetstream_server_removed')[0]);
  const reportedStreams = pair.logged(survivor, 'jetstream_stream_lost').map(({ stream }) => stream);
  expect(reportedStreams.sort()).toEqual(lostStreams);
  const keptTestStreams = Object.keys(servers).filter((name) => keptStreams.includes(name));
  expect(await until('the streams', () => pair.streams(lost, 'read'))).toEqual(
    [...keptTestStreams, 'test-replicated'].sort(),
  );
  expect(pair.storedStreams(survivor)).toEqual(expect.arrayContaining([...keptStreams]));

  if (lostStreams.some((name) => /-(log|records|meter)-\d+$/.test(name))) {
    await pair.advises('accept-loss', pair.machine(survivor).dir);
    const rounds = [...pair.rounds(survivor), ...pair.rounds(lost)];
    const rolledBack = rounds.filter((round) => round.some((count, key) => count > 0 && count <= counts[key]!));
    expect(rolledBack).toEqual([]);
    expect(await pair.streams(survivor, 'accept')).toBeGreaterThan(0);
  }
  await pair.counting(survivor);
  await pair.counting(lost);
  if (replacement.revoke) await pair.isochron('ledger', 'recover');
  await expect.poll(async () => (await pair.health()).problems).toEqual([]);
};
