/**
 * A deterministic simulation of the change feed. In each round, clients send events and forget actors while faults
 * strike, and an operator may then deploy a release, restore a backup or reshard. A seed determines the whole run.
 *
 * 1. A current table covers all earlier commits. With no commit in flight, it equals `peek` for every key.
 * 2. Every delivered state was committed.
 * 3. The sweep never deletes an actor that existed throughout the pass.
 * 4. Without a cause, no pass starts, and no unchanged actor is delivered again.
 * 5. A paused consumer delays no commit, and the feed does not collect the commits for it.
 *
 * Liveness: within `recoveryMs` of the last fault, the running call makes the table current. A new call yields a current
 * batch even without changes, and an aborted call ends.
 */
import { type ActorSystem, defineSupervisor, keyed } from '../../../../index.ts';
import { tokenOf } from '../../../../runtime/durable/record.ts';
import type { StoredItem } from '../../../../storage/actorStorage.ts';
// The runtime loads these lazily, which takes real time.
import '../../../../runtime/durable/admin/pendingSenders.ts';
import '../deployment.ts';
import { memoryNetwork } from '../memoryBroker.ts';
import { tinyBudgetOf } from '../simulation/budgets.ts';
import { type Incarnation, Service, type Surroundings } from '../simulation/service.ts';
import { type Edit, edits, keepMs, keys, neighbour, type Order, releaseAfter } from './application.ts';
import { createBrokerStorage } from './brokerStorage.ts';
import { Commits, describeView } from './commits.ts';
import { Consumer, type OrderProgram, steady } from './consumer.ts';
import { chance, pick } from './draws.ts';
import { createLocalStorage } from './localStorage.ts';
import type { Operation, Storage } from './storage.ts';
import { describeChange, Table } from './table.ts';

export const feedStores = ['SQLite', 'memory', 'a broker'] as const;
export type FeedStore = (typeof feedStores)[number];

/** No jump takes a clock back before 1970. */
const startMs = Date.UTC(2030, 0);
const roundCount = 4;
const roundMs = 2_000;
const actionsPerRound = 10;
const faultMaxMs = 4_000;
const recoveryMs = 60_000;
const pollMs = 100;
/** With batches of one change: the batch that is held, the next one, and a record that is being read. */
const readAheadMax = 3;
/** After this downtime, the remnants of deleted actors are removed, which is what starts their erasure. */
const longDowntimeMs = 600_000;
/** Some runs have more actors than a store returns at once. */
const crowd = { everySeeds: 250, size: 520 };

class Simulation {
  readonly violations: string[] = [];
  readonly table: Table;
  readonly #surroundings: Surroundings;
  readonly #commits = new Commits();
  readonly #storage: Storage;
  readonly #consumer: Consumer;
  readonly #keys: readonly string[];
  readonly #hasNeighbour: boolean;
  readonly #idleMs: number;
  readonly #edits: Edit[] = [];
  #release = releaseAfter([]);
  #services: readonly Service<OrderProgram>[] = [];
  #backup: readonly StoredItem[] = [];
  #actionCount = 0;

  constructor(kind: FeedStore, seed: number, onTrace: ((line: string) => void) | undefined) {
    const network = memoryNetwork(seed);
    const { clock, random, server } = network;
    clock.step(startMs);
    const text = (word: unknown): string => (typeof word === 'string' ? word : JSON.stringify(word));
    const trace: Surroundings['trace'] = (...words) =>
      onTrace?.(`${clock.elapsed().toFixed(0)} #${commits.now} ${words.map(text).join(' ')}`);
    const violated = (message: string): void => {
      trace('VIOLATED', message);
      this.violations.push(`at ${clock.elapsed().toFixed(0)} ms: ${message}`);
    };
    const surroundings = {
      ...network,
      baseline: { ...server.faults },
      residentBytesMax: tinyBudgetOf(seed),
      damagedStreams: new Set<string>(),
      onTakeover: [],
      trace,
      violated,
    };
    const commits = this.#commits;
    this.#surroundings = surroundings;
    this.#storage =
      kind === 'a broker'
        ? createBrokerStorage(surroundings, commits)
        : createLocalStorage(kind, surroundings, commits);
    this.table = new Table({ ...this.#storage, commits, violated });
    this.#consumer = new Consumer(surroundings, this.table, commits, () => this.#hosts);
    const crowdSize = seed % crowd.everySeeds === 0 ? crowd.size : 0;
    this.#keys = [...keys, ...Array.from({ length: crowdSize }, (_, number) => `crowd-${number}`)];
    this.#hasNeighbour = chance(random, 1 / 8);
    this.#idleMs = pick(random, [300, 300, 30_000]);
  }

  get #hosts(): readonly Incarnation<OrderProgram>[] {
    return this.#services.map(({ current }) => current).filter(({ system, hasEnded }) => system && !hasEnded);
  }

  get #system(): ActorSystem {
    return pick(this.#surroundings.random, this.#hosts).system as ActorSystem;
  }

  async run(): Promise<void> {
    const { random, clock, violated } = this.#surroundings;
    try {
      await this.#startAll();
      await this.#addToAll(this.#keys.filter((key) => !keys.includes(key) || chance(random, 0.7)));
      await this.#takeBackup();
      this.#storage.copyFiles();
      for (let round = 1; round <= roundCount && this.violations.length === 0; round++) {
        await this.#runRound();
        if (round < roundCount && chance(random, 0.6)) await this.#operate();
        if (round === roundCount || chance(random, 0.5)) await this.#checkAtRest();
      }
    } catch (error) {
      violated(error instanceof Error ? String(error.stack) : String(error));
    }
    this.#consumer.behave({ ...steady, batches: 0, pause: 'exit' });
    for (const service of this.#services) service.shutDown();
    await clock.advance(10);
    this.#storage.close();
  }

  /** Advances the time until there is no obstacle. @throws the last obstacle after `recoveryMs` */
  async #waitFor(findObstacle: () => string | undefined | false): Promise<void> {
    const { clock } = this.#surroundings;
    const endMs = clock.elapsed() + recoveryMs;
    for (let obstacle = findObstacle(); obstacle; obstacle = findObstacle()) {
      if (clock.elapsed() > endMs) throw new Error(`no recovery within ${recoveryMs} ms: ${obstacle}`);
      await clock.advance(pollMs);
    }
  }

  #waitForProcesses(): Promise<void> {
    return this.#waitFor(() => this.#hosts.length < this.#services.length && 'a process is not running');
  }

  #createProgram(): OrderProgram {
    const { clock } = this.#surroundings;
    const release = this.#release;
    const { onEnd, ...access } = this.#storage.attach();
    const definitions = this.#hasNeighbour ? [release, neighbour] : [release];
    const options = { idleMs: this.#idleMs, keepMs, hungAfterMs: Number.POSITIVE_INFINITY };
    const children = definitions.map((definition) => keyed(definition, options));
    const connect = () => clock.after(0, () => this.#consumer.connect());
    return {
      ...access,
      release,
      tree: defineSupervisor({ name: 'shop', strategy: 'one_for_one', children }),
      onStart: connect,
      onEnd: () => {
        onEnd?.();
        connect();
      },
    };
  }

  #startAll(): Promise<void> {
    const start = (name: string) =>
      new Service(`${name}${this.#actionCount}`, this.#surroundings, () => this.#createProgram());
    this.#services = this.#storage.processNames.map(start);
    return this.#waitForProcesses();
  }

  async #stopAll(how: 'kill' | 'stop'): Promise<void> {
    await this.#waitForProcesses();
    for (const service of this.#services) service.shutDown(how);
    await this.#waitFor(() => this.#services.some(({ current }) => !current.hasEnded) && 'a process does not stop');
    // Writes may still be on their way.
    await this.#surroundings.clock.advance(2 * faultMaxMs);
  }

  /** Resolves when the events have been committed. */
  async #addToAll(chosenKeys: readonly string[]): Promise<void> {
    const system = this.#system;
    const add = (key: string) => system.actor(this.#release, key).send({ type: 'add', amount: ++this.#actionCount });
    await this.#surroundings.settled(Promise.all(chosenKeys.map(add)));
  }

  async #readItems(): Promise<readonly StoredItem[]> {
    const items: StoredItem[] = [];
    const read = async (): Promise<void> => {
      for await (const item of this.#storage.readItems()) items.push(item);
    };
    await this.#surroundings.settled(read());
    return items;
  }

  async #takeBackup(): Promise<void> {
    this.#backup = await this.#readItems();
  }

  /** Starts one random call. Faults may make it fail, and the commits show what has become of it. */
  #act(): void {
    const { random, trace } = this.#surroundings;
    if (this.#hosts.length === 0) return;
    const { system, program } = pick(random, this.#hosts) as { system: ActorSystem; program: OrderProgram };
    const definition: Order = this.#hasNeighbour && chance(random, 0.2) ? neighbour : program.release;
    const key = pick(random, keys);
    const ref = () => system.actor(definition, key);
    const amount = ++this.#actionCount;
    const actions = {
      add: () => ref().send({ type: 'add', amount }),
      // The results of many requests are stored in pages, which look like records.
      request: () =>
        Promise.all(
          [1, 2, 3].map((number) =>
            ref().request({ type: 'add', amount }, { id: `${amount}.${number}`.padEnd(100, '.') }),
          ),
        ),
      arm: () => ref().send({ type: 'arm' }),
      close: () => ref().send({ type: 'close' }),
      forget: () => system.forget(definition, key),
    };
    const name = pick(random, ['add', 'add', 'add', 'request', 'arm', 'arm', 'close', 'forget', 'forget'] as const);
    trace(name, definition.name, key.slice(0, 8));
    (async () => actions[name]())().catch((error: unknown) => trace(name, 'failed', String(error)));
  }

  async #runRound(): Promise<void> {
    const { clock, random, trace } = this.#surroundings;
    const surroundings = this.#surroundings;
    const times = Array.from({ length: actionsPerRound }, () => roundMs * random.fraction());
    for (const atMs of times) clock.after(atMs, () => this.#act());
    const pause = pick(random, ['exit', 'hold'] as const);
    // A consumer that falls behind, and then applies only a few batches, stores a cursor in the middle of a read.
    const batches = pick(random, [0, 0, 1, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]);
    this.#consumer.behave({ batches, pause, isErratic: true });
    if (batches <= 1 && chance(random, 0.6))
      clock.after(pick(random, [roundMs - 300, pick(random, times)]), () =>
        this.#consumer.behave({ batches: pick(random, [1, 2, 4]), pause, isErratic: true }),
      );
    if (chance(random, 0.7)) clock.after(pick(random, times), () => this.#storage.copyFiles());
    let endMs = roundMs;
    for (let count = pick(random, [0, 1, 2, 3]); count > 0; count--) {
      const [name, inject] = pick(random, Object.entries(this.#storage.faults));
      const target = pick(random, this.#services);
      // A fault begins within a few round trips of a call, so that it often hits a write in flight.
      const atMs = pick(random, times) + 40 * random.fraction();
      const forMs = faultMaxMs * random.fraction();
      endMs = Math.max(endMs, atMs + forMs);
      clock.after(atMs, () => {
        trace('FAULT', name, target.current.name, Math.round(forMs));
        inject(target, forMs, surroundings);
      });
    }
    await clock.advance(endMs + 1);
  }

  async #operate(): Promise<void> {
    const { random } = this.#surroundings;
    if (chance(random, 0.2)) await this.#deploy();
    else await this.#runOffline(...pick(random, Object.entries(this.#storage.operations)));
  }

  /** Replaces one process after the other, so that two releases run side by side. */
  async #deploy(): Promise<void> {
    const { random, clock, trace } = this.#surroundings;
    await this.#waitForProcesses();
    this.#edits.push(pick(random, edits));
    this.#release = releaseAfter(this.#edits);
    trace('DEPLOY', this.#edits);
    for (const service of this.#services) {
      service.stop(0);
      await this.#waitForProcesses();
      for (let count = 0; count < 3; count++) this.#act();
      await clock.advance(1_000 * random.fraction());
    }
  }

  async #runOffline(name: string, { pass, run }: Operation): Promise<void> {
    const { random, clock, trace, settled } = this.#surroundings;
    await this.#stopAll(pass === 'never' && chance(random, 0.3) ? 'kill' : 'stop');
    trace('OPERATION', name);
    await settled(Promise.resolve(run(this.#backup)));
    if (pass !== 'never') {
      this.table.noteOperation(name, pass === 'required');
      const records = (await this.#readItems()).filter(({ kind, actor }) => kind === 'record' && actor === 'order');
      this.#commits.replaceAll(new Map(records.map((item) => [item.name, item.data])));
    }
    if (chance(random, 0.3)) await this.#takeBackup();
    if (pass === 'never' || chance(random, 0.3)) await clock.advance(longDowntimeMs);
    await this.#startAll();
  }

  #findDifference(): string | undefined {
    if (!this.table.isCurrent) return 'the table is not current';
    for (const token of this.#commits.tokens) {
      const [row, stored] = [this.table.stateOf(token), this.#commits.currentState(this.#release, token)];
      if (row !== stored) return `invariant 1: the table has ${row} for ${token}, and the store has ${stored}`;
    }
    return this.#consumer.hasStuckCall ? 'an aborted call has not ended' : undefined;
  }

  async #checkAtRest(): Promise<void> {
    const { random } = this.#surroundings;
    this.#consumer.behave(steady);
    await this.#waitForProcesses();
    await this.#waitFor(() => this.#findDifference());
    if (chance(random, 0.15)) await this.#checkPause();
    if (chance(random, 0.5)) this.#consumer.restart();
    for (let attempt = 0; !(await this.#comparePeeks()); attempt++)
      if (attempt === 100) throw new Error('the commits do not end');
  }

  /** Returns false if a commit, such as that of a timer, has interfered. */
  async #comparePeeks(): Promise<boolean> {
    const { settled, violated } = this.#surroundings;
    await this.#waitFor(() => this.#findDifference());
    const [system, moment, rows] = [this.#system, this.#commits.now, new Map(this.table.rows)];
    const peek = async (key: string) => [key, describeView(key, await system.peek(this.#release, key))] as const;
    const results = await settled(Promise.allSettled(this.#keys.map(peek)));
    const peeks = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
    if (this.#commits.now !== moment || peeks.length < results.length) return false;
    if (this.#storage.mayReadStale()) return true;
    for (const [key, state] of peeks) {
      const token = tokenOf('order', key);
      const row = rows.get(token)?.state ?? describeView(key, undefined);
      if (row !== state) violated(`invariant 1: the table has ${row}, and peek returns ${state}`);
      rows.delete(token);
    }
    for (const token of rows.keys()) violated(`invariant 1: the table has a row for the unknown id ${token}`);
    return true;
  }

  /**
   * Holds the first of many batches while all actors change several times. A delivered state that was replaced before
   * the end of that pause shows that the feed has read ahead.
   */
  async #checkPause(): Promise<void> {
    const { clock, violated } = this.#surroundings;
    const [consumer, commits] = [this.#consumer, this.#commits];
    const changeAll = async (): Promise<number> => {
      await this.#addToAll(keys);
      await clock.advance(300);
      return commits.now;
    };
    consumer.behave({ ...steady, batches: 0, pause: 'exit' });
    await changeAll();
    consumer.behave({ ...steady, batches: 0 });
    consumer.restart(1);
    await this.#waitFor(() => !consumer.isHolding && 'a new call yields no batch');
    await clock.advance(300);
    const firstChangeAt = await changeAll();
    const pausedAt = this.#storage.readsInBulk ? firstChangeAt : 0;
    const resumedAt = await changeAll();
    let collectedCount = 0;
    consumer.onBatch = ({ changes }) => {
      for (const change of changes) {
        const moment = commits.lastMomentOf(this.#release, change.id, describeChange(change));
        if (moment > pausedAt && moment < resumedAt) collectedCount++;
      }
    };
    consumer.behave(steady);
    await this.#waitFor(() => this.#findDifference());
    consumer.onBatch = undefined;
    if (collectedCount > readAheadMax)
      violated(`invariant 5: the feed has collected ${collectedCount} states during a pause`);
  }
}

/**
 * Returns the violations, and the cause of each pass.
 * @param onTrace receives the faults, the calls, the batches and the log of every process, in order
 */
export const simulate = async (kind: FeedStore, seed: number, onTrace?: (line: string) => void) => {
  const simulation = new Simulation(kind, seed, onTrace);
  await simulation.run();
  return { violations: simulation.violations, passes: simulation.table.passes };
};
