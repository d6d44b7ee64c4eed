/** The processes of a scenario, and the faults that strike them. SQLite has one process, and the broker has two. */
import type { ActorSystem } from '../../../../index.ts';
import { restoreItems } from '../../../../runtime/durable/admin/restoreRecords.ts';
import { readDatabaseItems, readServerItems } from '../../../../runtime/durable/admin/stores.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import type { StoredItem } from '../../../../storage/actorStorage.ts';
import { reshard } from '../../../../storage/commitLog/resharding.ts';
import { openApplicationStore } from '../../../../storage/sqlite/store.ts';
import { createDeployment, type StorageKind } from '../deployment.ts';
import { type FaultyStore, faultyBroker, faultySqlite } from '../lives/stores.ts';
import { createApplication } from './application.ts';
import { type Attempt, type History, type Job, lateEffectMs, never, retries } from './history.ts';

/** A job that has killed three processes fails without an attempt. */
const killsMax = 2;
const limitMs = 120_000;
const shardChanges: Record<string, number> = { acquired: 1, released: -1, lost: -1 };

export interface Process extends ReturnType<typeof createApplication> {
  readonly name: string;
  readonly storage: FaultyStore;
  readonly kill: () => void;
  /** How many shards of each child the process owns. */
  readonly shardCounts: Record<string, number>;
  system?: ActorSystem;
  phase: 'starting' | 'running' | 'stopping' | 'dead';
}

export class Processes {
  readonly story: string[] = [];
  readonly deployment: ReturnType<typeof createDeployment>;
  readonly all: Process[] = [];
  readonly #history: History;
  /** Undefined on the broker. */
  #database: ReturnType<typeof openApplicationStore> | undefined;
  readonly #broker: FaultyStore | undefined;
  readonly #shardCounts = { 'one/hook': 2, 'one/clerk': 2 };
  #lastStamp = 0;
  #killCount = 0;
  #relaunches = true;
  #isVacant = false;

  constructor(kind: StorageKind, history: History) {
    this.#history = history;
    this.deployment = createDeployment(kind);
    const { server } = this.deployment;
    if (kind === 'a broker') this.#broker = faultyBroker(server, this.stamp, history.scenario.latencyMs);
    else this.#database = openApplicationStore(':memory:');
    server.shardCount = 2;
  }

  /** Returns the time, with a fraction that orders what happens in the same millisecond. */
  readonly stamp = (): number => {
    this.#lastStamp = Math.max(this.deployment.clock.elapsed(), this.#lastStamp + 2 ** -16);
    return this.#lastStamp;
  };

  tell(text: string): void {
    this.story.push(`${String(Math.floor(this.stamp())).padStart(6)} ${text}`);
  }

  get areRunning(): boolean {
    return this.all.every(({ phase }) => phase === 'running');
  }

  async startAll(): Promise<void> {
    this.#relaunches = true;
    for (const slot of this.#broker === undefined ? [0] : [0, 1]) this.#launch(slot);
    await this.deployment.clock.runUntil(() => this.areRunning, limitMs, 'the start of all processes');
  }

  /** A restart lasts until all processes are running, and have divided all shards between them. */
  #reviewRestart(): void {
    const { disturbances } = this.#history;
    const workerCount = this.all.filter(({ runsHere }) => runsHere).length;
    const isBalanced = ({ runsHere, shardCounts: { 'one/hook': hooks = 0, 'one/clerk': clerks } }: Process) =>
      hooks === (runsHere ? this.#shardCounts['one/hook'] / workerCount : 0) &&
      clerks === this.#shardCounts['one/clerk'] / 2;
    const isOver = this.areRunning && !this.#isVacant && (this.#broker === undefined || this.all.every(isBalanced));
    const restart = disturbances.find(({ endMs }) => endMs === never);
    if (isOver && restart !== undefined) restart.endMs = this.stamp();
    if (!isOver && restart === undefined) disturbances.push({ type: 'restart', startMs: this.stamp(), endMs: never });
  }

  #launch(slot: number): void {
    const { scenario, launchesMs, jobs, attempts, commands } = this.#history;
    const name = `p${launchesMs.size + 1}`;
    launchesMs.set(name, this.stamp());
    const application = createApplication(scenario, !this.#isVacant, {
      onStart: (number, signal) => this.#beginAttempt(jobs[number] as Job, name, signal),
      onStored: (number) =>
        Object.assign(jobs[number] as Job, { storedMs: Math.min(jobs[number]?.storedMs ?? 0, this.stamp()) }),
    });
    // The writes that a process has queued die with it.
    const diskClock = this.deployment.clock.clockOf();
    const storage = this.#broker ?? faultySqlite(diskClock, this.stamp, scenario.latencyMs, this.#database);
    const launched = this.deployment.launch(application.children, {
      store: storage.store,
      residentBytesMax: scenario.evicts ? 1 : undefined,
      onLog: ({ action, fields }) => {
        if (action !== 'ownership_changed' || process.phase === 'dead') return;
        const [unit, step] = [String(fields.unit), shardChanges[String(fields.change)] ?? 0];
        process.shardCounts[unit] = (process.shardCounts[unit] ?? 0) + step;
        this.#reviewRestart();
        if (unit === 'one/hook') this.tell(`${name}: ${fields.change} shard ${fields.partition}`);
      },
    });
    const kill = (): void => {
      process.phase = 'dead';
      launched.kill();
      diskClock.halt();
      for (const command of commands)
        if (command.process === name && command.endMs === never) command.endMs = this.stamp() + lateEffectMs;
      for (const attempt of attempts)
        if (attempt.process === name) attempt.endMs = Math.min(attempt.endMs, this.stamp());
    };
    const process: Process = { ...application, name, storage, kill, shardCounts: {}, phase: 'starting' };
    this.all[slot] = process;
    this.#reviewRestart();
    launched.starting.then(
      (system) => {
        Object.assign(process, { system, phase: 'running' });
        this.#reviewRestart();
        this.tell(`${name} is running`);
      },
      (error: unknown) => {
        const { rejections } = this.#history;
        rejections.push({ text: `${name} failed to start: ${error}`, startMs: this.stamp(), endMs: this.stamp() });
        this.#exit(process, 500);
      },
    );
  }

  #beginAttempt(job: Job, process: string, signal: AbortSignal) {
    const attempt: Attempt = { job, process, startMs: this.stamp(), abortedMs: never, endMs: never };
    signal.addEventListener('abort', () => (attempt.abortedMs = this.stamp()));
    job.attempts.push(attempt);
    job.storedMs = Math.min(job.storedMs, attempt.startMs);
    this.#history.attempts.push(attempt);
    this.tell(`${process}: job ${job.number} of ${job.lane} starts`);
    return () => {
      const endedCount = job.attempts.filter(({ outcome }) => outcome !== undefined).length;
      attempt.endMs = this.stamp();
      if (!signal.aborted) {
        attempt.outcome = job.outcomes[endedCount] ?? 'ok';
        attempt.isLast = attempt.outcome === 'ok' || attempt.outcome === 'nonRetryable' || endedCount >= retries;
      }
      this.tell(`${process}: job ${job.number} ends with ${attempt.outcome ?? 'an abort'}`);
      return attempt.outcome;
    };
  }

  #exit(process: Process, downMs: number): void {
    if (process.phase === 'dead') return;
    process.kill();
    this.#reviewRestart();
    this.tell(`${process.name} has exited`);
    this.deployment.clock.after(downMs, () => {
      if (this.#relaunches && this.all.includes(process)) this.#launch(this.all.indexOf(process));
    });
  }

  restart(process: Process, type: 'kill' | 'stop', downMs: number): void {
    const isKill = type === 'kill' && this.#killCount++ < killsMax;
    if (!isKill && process.phase !== 'running') return;
    process.phase = 'stopping';
    this.#reviewRestart();
    if (isKill) this.#exit(process, downMs);
    else void process.system?.stop().then(() => this.#exit(process, downMs));
  }

  disturbStorage({ storage }: Process, type: 'slow' | 'failing' | 'lostReplies', forMs: number): void {
    const { clock, server } = this.deployment;
    const startMs = this.stamp();
    this.#history.disturbances.push({ type: 'storage', startMs, endMs: startMs + forMs + storage.recoveryMs });
    // On SQLite, the outcome of a commit is unknown only if the process dies during it.
    if (type !== 'lostReplies' || this.#broker === undefined) storage[type === 'failing' ? type : 'slow'](forMs);
    else {
      Object.assign(server.faults, { lostAckRate: 0.5, lostRequestRate: 0.1 });
      clock.after(forMs, () => Object.assign(server.faults, { lostAckRate: 0, lostRequestRate: 0 }));
    }
  }

  async #stopAll(): Promise<void> {
    const { clock, server } = this.deployment;
    const isHealthy = () =>
      !server.faults.isFull &&
      server.faults.lostAckRate === 0 &&
      server.stalledUntilMs <= clock.elapsed() &&
      this.areRunning;
    await clock.runUntil(() => isHealthy() && !this.#isVacant, limitMs, 'the end of the faults');
    this.#relaunches = false;
    for (const process of this.all) this.restart(process, 'stop', 0);
    await clock.runUntil(() => this.all.every(({ phase }) => phase === 'dead'), limitMs, 'the exit of all processes');
    this.all.length = 0;
  }

  /** Replaces all processes with one that only submits jobs. Workers join it after `downMs`. SQLite only restarts. */
  async vacate(downMs: number): Promise<void> {
    const { clock } = this.deployment;
    await this.#stopAll();
    if (this.#broker === undefined) return this.startAll();
    this.#relaunches = this.#isVacant = true;
    this.#launch(0);
    clock.after(downMs, () => {
      this.#isVacant = false;
      this.#launch(1);
    });
  }

  /** Stops all processes, moves their data to new storage or to other shards, and starts them again. */
  async migrate(type: 'restore' | 'reshard', shards: number): Promise<void> {
    const { clock, server, connect } = this.deployment;
    const finish = async (work: Promise<unknown>): Promise<void> => {
      let isDone = false;
      void Promise.allSettled([work]).then(() => (isDone = true));
      await clock.runUntil(() => isDone, limitMs, `the end of the ${type}`);
      await work;
    };
    await this.#stopAll();
    const [random, database] = [createSeededRandom(1), this.#database];
    if (type === 'restore') {
      const items: StoredItem[] = [];
      const source = database ? readDatabaseItems(database) : readServerItems(connect(), 'local', clock);
      await finish(
        (async () => {
          for await (const item of source) items.push(item);
        })(),
      );
      database?.close();
      server.streams.clear();
      this.#database = database && openApplicationStore(':memory:');
      const target = this.#database
        ? { location: 'memory', store: this.#database }
        : { location: 'nats://memory', broker: connect(), shards };
      const readBackup = async function* () {
        yield* items;
      };
      await finish(restoreItems(readBackup, { ...target, replaces: false, clock, random }));
    } else if (database === undefined)
      await finish(reshard({ broker: connect(), address: { cluster: 'local', name: 'hook' }, clock, random }, shards));
    this.#shardCounts['one/hook'] = shards;
    if (type === 'restore') this.#shardCounts['one/clerk'] = shards;
    await this.startAll();
  }

  async close(): Promise<void> {
    this.#relaunches = false;
    for (const process of this.all) process.kill();
    await this.deployment.clock.settle();
    this.#database?.close();
  }
}
