/**
 * Simulates a working day on three replicas, with sleeping computers, killed processes, and server and network
 * failures. A git repository must be consistent at every check, and after each round all folders must converge on what
 * their users left.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createClock } from '../../../index.ts';
import { originalPathOf } from '../../../replication/messages/versions.ts';
import { createSeededRandom, integerBelow, type SeededRandom } from '../../../runtime/world/random.ts';
import { delay } from '../../../timing/waiting.ts';
import { type Cli, createCli, type RunningCommand } from '../../support/cli.ts';
import { forMs } from '../../support/faults/lift.ts';
import { freeze } from '../../support/faults/processes.ts';
import { type Relay, relayTo } from '../../support/faults/relay.ts';
import { notes, run, sharedNote, works } from '../../support/replication/ordinaryDay.ts';
import { type PlainServer, startJetStream } from '../../support/servers/jetStreamServer.ts';
import { treeOf } from '../../support/trees.ts';
import { scaled } from '../scale.ts';

const minutes = Number(process.env.ISOCHRON_DAY_MINUTES ?? scaled(1));
const seed = Number(process.env.ISOCHRON_SEED ?? 1);
const strategy = seed % 2 === 0 ? 'fork' : 'lww';
const clock = createClock();

/** Syncing is considered stalled after this long without progress, even on a busy machine. */
const stallTimeoutMs = 240_000;
const confirmAfterMs = 10_000;
const stillMs = 1_500;
const restMaxMs = 600;
const checkEveryMs = 100;
const disturbedEveryMs = 6_000;
const outageMaxMs = 8_000;

const faultsMax = 20;

/** A folder, the process that syncs it, and whether its computer is awake. */
class Computer {
  readonly name: string;
  readonly folder: string;
  readonly #cli: Cli;
  readonly #url: string;
  #process: RunningCommand;
  #awake: Promise<unknown> = Promise.resolve();
  /** Whether the repository has ever been complete here. */
  hasCode = false;

  constructor(name: string, cli: Cli, url: string) {
    this.name = name;
    this.folder = join(cli.root, name);
    this.#cli = cli;
    this.#url = url;
    mkdirSync(this.folder);
    this.#process = this.#launch();
  }

  #launch(): RunningCommand {
    const names = ['--region', this.name, '--nats', this.#url, '--strategy', strategy];
    return this.#cli.start(['replicate', this.folder, ...names, '--quiet']);
  }

  async kill(): Promise<void> {
    this.#process.signal('SIGKILL');
    await this.#process.ended;
    this.#process = this.#launch();
  }

  async sleep(ms: number): Promise<void> {
    this.#awake = forMs(ms, freeze(this.#process.child.pid));
    await this.#awake;
  }

  async rest(ms: number): Promise<void> {
    await delay(clock, ms);
    await this.#awake;
  }

  /** Confirms a mass deletion if the status asks for it. */
  async answer(): Promise<void> {
    const { stdout } = await this.#cli.run('replicate', 'status', this.folder);
    if (stdout.includes('allow-deletions')) await this.#cli.run('replicate', 'allow-deletions', this.folder);
  }

  /** Whether it has nothing to send and nothing to write. */
  async isQuiet(): Promise<boolean> {
    const { stdout } = await this.#cli.call('replicate', 'status', this.folder, '--json');
    const { due, queued } = JSON.parse(stdout) as { readonly due: number; readonly queued: number };
    return due + queued === 0;
  }

  /** Returns unexpected conflicts, or the error output if the process has exited. */
  async faults(): Promise<readonly string[]> {
    if (this.#process.child.exitCode !== null) return [`${this.name} has ended: ${(await this.#process.ended).stderr}`];
    const { stdout } = await this.#cli.run('conflicts', 'list', this.folder, '--json');
    const paths = stdout.split('\n').flatMap((line) => (line === '' ? [] : [String(JSON.parse(line).path)]));
    return paths.filter((path) => !isShared(path)).map((path) => `${this.name} has a conflict of ${path}`);
  }
}

/** Whether the path is the shared note or one of its conflict copies. */
const isShared = (path: string): boolean => originalPathOf(path).endsWith(sharedNote);

class Day {
  readonly #computers: readonly Computer[];
  readonly #server: PlainServer;
  /** The relay between the replicas and the server. */
  readonly #relay: Relay;
  /** The current and previous names of the main directory. */
  #names = ['work', 'work'];
  /** The expected contents of each workload's directory. */
  readonly #expected = new Map<string, Readonly<Record<string, string>>>();
  readonly #lines = new Set<string>();
  readonly #faults: string[] = [];

  constructor(computers: readonly Computer[], server: PlainServer, relay: Relay) {
    this.#computers = computers;
    this.#server = server;
    this.#relay = relay;
  }

  /** Runs one round and returns the faults found. */
  async round(number: number): Promise<readonly string[]> {
    const random = createSeededRandom(seed * 1_000 + number);
    const draw = <T>(list: readonly T[]): T => list[integerBelow(random, list.length)] as T;
    // The user who renames the main directory works alone, because others would keep writing to the old one.
    const people = number % 3 === 0 ? [draw(this.#computers)] : this.#computers;
    if (people.length === 1) this.#rename(draw(people), `work ${number}`);
    const plans = people.map((computer) => ({ computer, works: ['notes'] }));
    for (const work of Object.keys(works)) if (random.fraction() < 0.7) draw(plans).works.push(work);
    const [atWork, atAll] = [new AbortController(), new AbortController()];
    const disturbed = this.#disturb(random, atWork.signal);
    const watched = this.#watchCode(atAll.signal);
    await Promise.all(plans.map((plan, i) => this.#work(plan, seed * 1_000_000 + number * 10 + i)));
    atWork.abort();
    await disturbed;
    const tree = await this.#equalTree();
    atAll.abort();
    await watched;
    if (tree !== undefined) await this.#verify(tree);
    return this.#faults.slice(0, faultsMax);
  }

  #rename(computer: Computer, name: string): void {
    const [old = ''] = this.#names;
    renameSync(join(computer.folder, old), join(computer.folder, name));
    this.#names = [name, old];
  }

  async #work({ computer, works: names }: Plan, personSeed: number): Promise<void> {
    const random = createSeededRandom(personSeed);
    const main = join(computer.folder, this.#names[0] ?? '');
    const rest = (): Promise<void> => computer.rest(random.fraction() * restMaxMs);
    const person = { name: computer.name, main, random, rest, wrote: (line: string) => void this.#lines.add(line) };
    for (const name of names)
      try {
        await (works[name] ?? notes)(person);
        if (name in works) this.#expected.set(name, await workIn(join(main, name)));
      } catch (error) {
        this.#faults.push(`${computer.name} cannot continue with ${name}: ${String(error)}`);
      }
  }

  async #disturb(random: SeededRandom, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await delay(clock, random.fraction() * disturbedEveryMs);
      const computer = this.#computers[integerBelow(random, this.#computers.length)];
      const what = random.fraction();
      if (what < 0.4) await computer?.kill();
      else if (what < 0.6) await computer?.sleep(random.fraction() * outageMaxMs);
      else if (what < 0.8) {
        const fault = (['loseAnswers', 'hold', 'cut'] as const)[integerBelow(random, 3)] ?? 'cut';
        await forMs(random.fraction() * outageMaxMs, this.#relay[fault]());
      } else {
        await this.#server.down(what < 0.9 ? 'SIGKILL' : 'SIGTERM');
        await delay(clock, random.fraction() * outageMaxMs);
        await this.#server.up();
      }
    }
  }

  /** Checks that a repository, once complete on a computer, stays complete under its old or new name. */
  async #watchCode(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      for (const computer of this.#computers) {
        const seen = await this.#checkRepository(computer);
        if (seen === undefined) computer.hasCode = true;
        // Check again, because `git gc` may have run between the two git commands.
        else if (computer.hasCode && (await this.#checkRepository(computer)) !== undefined)
          this.#faults.push(`the repository of ${computer.name} is broken: ${seen}`);
      }
      await delay(clock, checkEveryMs);
    }
  }

  /** Returns the problem with the repository, or undefined if it is complete. */
  async #checkRepository({ folder }: Computer): Promise<string | undefined> {
    const seen = await Promise.all(
      this.#names.map(async (name) => {
        const site = join(folder, name, 'code', 'site');
        try {
          const objects = await run(site, 'git', ['rev-list', '--objects', '--no-object-names', 'HEAD']);
          const found = await run(site, 'git', ['cat-file', '--batch-check'], objects);
          return / missing$/m.exec(found) === null
            ? undefined
            : `${found.match(/.* missing$/gm)?.length} objects are missing`;
        } catch (error) {
          return String(error);
        }
      }),
    );
    return seen.includes(undefined) ? undefined : seen.join('; ');
  }

  /**
   * Waits until the folders have converged and are idle, and returns their tree. Identical trees are not enough: a
   * replica may not have received a rewrite yet, and editing then would cause a conflict.
   */
  async #equalTree(): Promise<Readonly<Record<string, string>> | undefined> {
    const startMs = clock.elapsed();
    let [movedMs, before] = [startMs, ''];
    for (let last = '', quiet = 0; ; await delay(clock, stillMs)) {
      const trees = this.#computers.map(({ folder }) => tryTree(folder));
      const texts = trees.map((tree) => JSON.stringify(tree));
      const busy = texts.every((text) => text === last) ? await this.#busyComputers() : undefined;
      quiet = busy?.length === 0 ? quiet + 1 : 0;
      if (quiet === 2) return trees[0];
      last = texts[0] ?? '';
      if (texts.join() !== before) movedMs = clock.elapsed();
      before = texts.join();
      if (clock.elapsed() - startMs > confirmAfterMs) for (const computer of this.#computers) await computer.answer();
      if (clock.elapsed() - movedMs < stallTimeoutMs) continue;
      for (const name of await this.#busyComputers())
        this.#faults.push(`${name} still has something to send or to write`);
      const paths = [...new Set(trees.flatMap((tree) => Object.keys(tree)))];
      for (const path of paths) {
        const seen = trees.map((tree) => tree[path]);
        if (new Set(seen).size > 1) this.#faults.push(`${path} differs: ${seen.join(' | ')}`);
      }
      return undefined;
    }
  }

  async #busyComputers(): Promise<readonly string[]> {
    const names = await Promise.all(this.#computers.map(async (one) => ((await one.isQuiet()) ? [] : [one.name])));
    return names.flat();
  }

  async #verify(tree: Readonly<Record<string, string>>): Promise<void> {
    const [main = ''] = this.#names;
    const add = (text: string): void => void this.#faults.push(text);
    for (const path of Object.keys(tree)) {
      if (path.split('/')[0] !== main) add(`${path} is not in the main folder`);
      if (path.includes('.conflict-') && !isShared(path)) add(`${path} is there without a conflict`);
    }
    for (const [name, left] of this.#expected) {
      const now = await workIn(join(this.#computers[0]?.folder ?? '', main, name));
      for (const path of new Set([...Object.keys(left), ...Object.keys(now)]))
        if (left[path] !== now[path]) add(`${name}/${path} was left as ${left[path]}, and is ${now[path]}`);
    }
    const found = new Set(this.#computers.flatMap(({ folder }) => filesIn(folder).flatMap(linesIn)));
    for (const line of this.#lines) if (!found.has(line)) add(`${line} is lost`);
    for (const computer of this.#computers) this.#faults.push(...(await computer.faults()));
  }
}

const branchFile = /\.git\/refs\/heads\//;

/** Snapshots a workload's directory. Branches are compared through git, because replicas unpack packed refs. */
const workIn = async (folder: string): Promise<Readonly<Record<string, string>>> => {
  const files = Object.entries(treeOf(folder)).filter(([path]) => !branchFile.test(path));
  const site = join(folder, 'site');
  const branches = existsSync(join(site, '.git')) ? await run(site, 'git', ['for-each-ref']) : '';
  return { ...Object.fromEntries(files), branches };
};

interface Plan {
  readonly computer: Computer;
  readonly works: readonly string[];
}

/** Returns the tree, or an error entry if files changed while it was being read. */
const tryTree = (folder: string): Readonly<Record<string, string>> => {
  try {
    return treeOf(folder);
  } catch (error) {
    return { '': String(error) };
  }
};

/** Lists the notes and the replica's private files: the archive, and the database with inlined content. */
const filesIn = (folder: string): readonly string[] =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && /notes|\.isochron/.test(entry.parentPath))
    .map((entry) => join(entry.parentPath, entry.name));

const linesIn = (file: string): readonly string[] => readFileSync(file, 'latin1').match(/<\w+ [\d.e-]+>\n/g) ?? [];

it(`${minutes} minutes of simulated work cause no data loss, corruption or spurious conflicts (seed ${seed})`, async () => {
  const cli = createCli();
  const server = await startJetStream(join(cli.root, 'nats'));
  const relay = await relayTo(server.url);
  onTestFinished(async () => {
    await relay.close();
    await server.down();
  });
  const computers = ['eu', 'us', 'asia'].map((name) => new Computer(name, cli, relay.url));
  const day = new Day(computers, server, relay);
  const endMs = clock.elapsed() + minutes * 60_000;
  for (let round = 1; clock.elapsed() < endMs; round++) {
    expect({ round, faults: await day.round(round) }).toEqual({ round, faults: [] });
  }
});
