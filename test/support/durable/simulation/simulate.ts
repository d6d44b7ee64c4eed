/**
 * A deterministic simulation of durable actors, in the style of FoundationDB's. Several processes run the real runtime
 * on the in-memory broker, while clients use the bank and faults are injected. A seed determines the whole run.
 *
 * - Safety: every acknowledged event is applied exactly once, each sender's events stay in order, money is conserved,
 *   a job has one result, a deleted account stays deleted, and all of this also holds for a restored backup.
 * - The five invariants of `docs/guarantees.md`: one call has one effect even if its actor is deleted meanwhile, a
 *   failed outbox event leaves a dead letter, a deadline beats later events, an interrupted restore blocks starts and
 *   then returns to the backup, and a process runs a handler once.
 * - Liveness: within `recoveryMs` of the last fault, every retried request has completed, every timer has fired, every
 *   outbox has drained, and every read in every process is current.
 */
import { isDeepStrictEqual } from 'node:util';
import { type ActorSystem, delay, type PersistedState } from '../../../../index.ts';
import { decodeState } from '../../../../runtime/core/state/values.ts';
import { reshard } from '../../../../storage/commitLog/resharding.ts';
import { hashSlotCount } from '../../../../storage/distributed/layout.ts';
import { decodeEntry } from '../../../../storage/entries.ts';
import { retry } from '../../../../storage/retry.ts';
import { shardCounts } from '../../../../storage/shardCounts.ts';
// The runtime loads this lazily, which takes real time.
import '../../../../runtime/durable/admin/pendingSenders.ts';
import { registerAsRelease05 } from '../layouts.ts';
import { memoryNetwork } from '../memoryBroker.ts';
import { type Backup, checkRestore, takeBackup } from './backups.ts';
import { account, auditor, statement, watchedKey } from './bank.ts';
import { tinyBudgetOf } from './budgets.ts';
import { Clients, entriesByKey } from './clients.ts';
import { busyKeys, doomedKeys, findRevived, openDoomed } from './deletions.ts';
import { faults } from './faults.ts';
import { auditorRecordOn, findPendingWork, findRemnant, readAccounts, readFinalState } from './inspection.ts';
import { checkpointViolations, dueIndexViolations, finalStateViolations } from './invariants.ts';
import { BankProcess, type Environment } from './process.ts';

/** The longest wait is that of a starting process whose request to create a stream was lost, which takes 30 s. */
const recoveryMs = 60_000;
/**
 * Under `streamBytesMax`, nearly every commit waits for a checkpoint, which allows only a few commits per second on a
 * slow network. The clients' retries of many deletions use most of those, so their backlog shrinks slowly.
 */
const congestedRecoveryMs = 180_000;
const workloadMs = 15_000;
const operationCount = 50;
const faultsMax = 8;
const faultMs = { short: 6_000, long: 22_000 };
const pollMs = 500;
/**
 * The fraction of runs that use all 32 shards. The others use two to four, which is several times faster because few
 * empty shards are claimed, and makes actors share commits and checkpoints.
 */
const allShardsShare = 1 / 20;
/**
 * The fraction of runs whose streams have a size limit. It shortens the commit logs, so checkpoints follow most
 * commits.
 */
const sizeLimitShare = 1 / 3;
const streamBytesMax = 256_000;
const fileBytes = 32_000;
const shortIdleMs = 1_000;
const reshardingLostAckRate = 0.01;
const unknownKeys = { share: 1 / 4, count: 70 };
const backupShare = 1 / 3;
/**
 * Some runs end with an outage that outlasts the server's deduplication, while many senders await an acknowledgement.
 */
const outage = { everySeeds: 23, senders: 100, phaseMs: 2_000, forMs: 125_000 };

/** Some runs continue until the remnants of deleted actors must be gone. */
const remnants = { everySeeds: 19, withinMs: 300_000 };

/** Some runs delete accounts whose commits a full store has refused, around the time at which space is freed. */
const busyDeletions = { everySeeds: 6, remainder: 2, fullMaxMs: 3_000, spreadMs: 2_000 };

export interface SimulationResult {
  readonly violations: readonly string[];
  readonly acknowledged: number;
  readonly quarantined: number;
  /** The time from the end of the last fault until all liveness conditions held. */
  readonly recoveredMs: number;
}

class Simulation {
  readonly #violations: string[] = [];
  readonly #jobRuns = new Map<string, number>();
  readonly #environment: Environment;
  readonly #processes: readonly BankProcess[];
  readonly #clients: Clients;
  readonly #endsWithOutage: boolean;
  /** The shard counts to which the run changes at its end. A second change returns to the original count. */
  readonly #laterShardCounts: readonly number[];
  readonly #outlivesRemnants: boolean;
  readonly #busyKeys: readonly string[];
  #backup: Backup | undefined;

  constructor(seed: number, onTrace: ((line: string) => void) | undefined) {
    const network = memoryNetwork(seed);
    const { clock, random } = network;
    if (random.fraction() < sizeLimitShare) network.server.faults.streamBytesMax = streamBytesMax;
    const text = (word: unknown): string => (typeof word === 'string' ? word : JSON.stringify(word));
    this.#environment = {
      ...network,
      baseline: { ...Object.assign(network.server.faults, { latencyMs: 1 + 60 * random.fraction() ** 2 }) },
      // With a short idle time, timers and outboxes must survive passivation.
      idleMs: random.fraction() < 0.5 ? shortIdleMs : 30_000,
      residentBytesMax: tinyBudgetOf(seed),
      damagedStreams: new Set(),
      onTakeover: [],
      onJobRun: (id) => `${id} run ${this.#jobRuns.set(id, (this.#jobRuns.get(id) ?? 0) + 1).get(id)}`,
      trace: (...words) => onTrace?.(`${clock.elapsed().toFixed(0)} ${words.map(text).join(' ')}`),
      violated: (message) => this.#violations.push(`at ${clock.elapsed().toFixed(0)} ms: ${message}`),
    };
    this.#endsWithOutage = seed % outage.everySeeds === 0;
    this.#outlivesRemnants = seed % remnants.everySeeds === 0;
    this.#busyKeys = seed % busyDeletions.everySeeds === busyDeletions.remainder ? busyKeys : [];
    network.server.fileBytes = fileBytes;
    // Every fifth seed runs on servers that cannot prove a read.
    network.server.provesReads = seed % 5 !== 0;
    // Every seventh seed starts from the commit log of release 0.5.
    if (seed % 7 === 0) registerAsRelease05(network.server, [account.name, statement.name]);
    network.server.shardCount =
      random.fraction() < allShardsShare ? hashSlotCount : 2 + Math.floor(3 * random.fraction());
    const { shardCount } = network.server;
    const changes = [shardCount === 2 ? 4 : 2, ...(seed % 8 === 5 ? [shardCount] : [])];
    this.#laterShardCounts = seed % 4 === 1 && shardCounts.includes(shardCount) ? changes : [];
    const names = random.fraction() < 0.5 ? ['a', 'b'] : ['a', 'b', 'c'];
    this.#processes = names.map((name) => new BankProcess(name, this.#environment));
    this.#clients = new Clients(this.#environment, this.#processes);
  }

  get #systems(): readonly ActorSystem[] {
    return this.#processes.flatMap(({ current }) => current.system ?? []);
  }

  /** Starts the processes and ends them again, however much virtual time passes while they load their modules. */
  async loadModules(): Promise<void> {
    const { clock } = this.#environment;
    while (this.#systems.length < this.#processes.length) await clock.advance(pollMs);
    await this.#shutDown();
  }

  async #shutDown(): Promise<void> {
    for (const process of this.#processes) process.shutDown();
    await this.#environment.clock.advance(10);
  }

  async run(): Promise<SimulationResult> {
    const { clock, settled, violated } = this.#environment;
    await clock.runUntil(() => this.#systems.length === this.#processes.length, recoveryMs, 'the first start');
    await settled(openDoomed(this.#clients.pick(this.#systems), [...doomedKeys, ...this.#busyKeys]));
    if (this.#busyKeys.length > 0) this.#scheduleBusyDeletions();
    await clock.advance(this.#schedule());
    if (this.#endsWithOutage) await this.#longOutage();
    for (const shardCount of this.#laterShardCounts) await this.#reshard(shardCount);
    const healedMs = clock.elapsed();
    const isCongested = this.#busyKeys.length > 0 && this.#environment.baseline.streamBytesMax === streamBytesMax;
    const limitMs = isCongested ? congestedRecoveryMs : recoveryMs;
    const obstacle = await settled(this.#recover(healedMs + limitMs), 2 * limitMs);
    const recoveredMs = clock.elapsed() - healedMs;
    if (obstacle !== undefined) violated(`no recovery within ${limitMs} ms: ${obstacle}`);
    const quarantined = obstacle === undefined ? await settled(this.#checkFinalState()) : 0;
    if (this.#outlivesRemnants) await this.#checkRemnantsExpire();
    await this.#shutDown();
    if (this.#backup !== undefined) await checkRestore(this.#backup, this.#environment, this.#clients);
    const acknowledged = [...this.#clients.sent.values()].filter((sent) => sent.acknowledgedMs !== undefined).length;
    return { violations: this.#violations, acknowledged, quarantined, recoveredMs };
  }

  async #checkRemnantsExpire(): Promise<void> {
    const { clock, server, violated } = this.#environment;
    const endMs = clock.elapsed() + remnants.withinMs;
    while (findRemnant(server) !== undefined && clock.elapsed() < endMs) await clock.advance(10 * pollMs);
    if (findRemnant(server) !== undefined) violated(`the remnant of ${findRemnant(server)} was never deleted`);
  }

  /** The processes keep running, as if the command had overlooked them, and some of its replies are lost. */
  async #reshard(shardCount: number): Promise<void> {
    const { clock, server, random, connect, settled, trace } = this.#environment;
    const options = { broker: connect(), address: { cluster: 'local', name: account.name }, clock, random };
    trace('FAULT reshard', shardCount);
    for (let count = 0; count < operationCount / 5; count++)
      clock.after(faultMs.short * random.fraction(), () => this.#clients.act());
    server.faults.lostAckRate = reshardingLostAckRate;
    await settled(
      Promise.all([retry(() => reshard(options, shardCount), { clock }), delay(clock, faultMs.short)]),
      10 * recoveryMs,
    );
    server.faults.lostAckRate = 0;
    for (const process of this.#processes) process.kill(pollMs);
    await clock.advance(pollMs);
  }

  async #longOutage(): Promise<void> {
    const { clock, server, trace } = this.#environment;
    const inbox = 'isochron-local-actor-auditor';
    // The notices gather in the outboxes, and then reach the inbox while their senders cannot commit.
    server.leaderless.add(inbox);
    for (let number = 0; number < outage.senders; number++) void this.#clients.notify(number);
    await clock.advance(outage.phaseMs);
    for (const name of server.streams.keys()) server.leaderless.add(name);
    for (const name of [inbox, 'KV_isochron-local-actors']) server.leaderless.delete(name);
    await clock.advance(outage.phaseMs);
    server.leaderless.clear();
    trace('FAULT outage');
    for (const process of this.#processes) process.kill(outage.forMs);
    await clock.advance(outage.forMs);
  }

  /** Everything that this schedules has begun within `workloadMs`. */
  #scheduleBusyDeletions(): void {
    const { clock, random, trace } = this.#environment;
    const { fullMaxMs, spreadMs } = busyDeletions;
    const clients = this.#clients;
    const name = clients.pick(['fullStore', 'accountLimit', 'serverLimit']);
    const forMs = fullMaxMs * random.fraction();
    clock.after((workloadMs - fullMaxMs - spreadMs) * random.fraction(), () => {
      trace('FAULT', name, Math.round(forMs));
      faults[name]?.(clients.pick(this.#processes), forMs, this.#environment);
      for (const key of this.#busyKeys) {
        void clients.depositUnconfirmed(key);
        clock.after(
          Math.max(0, forMs + spreadMs * (random.fraction() - 1 / 4)),
          () => void clients.delete(key, 'forget'),
        );
      }
    });
  }

  /** Schedules the operations and the faults, and returns the time until the last of them has ended. */
  #schedule(): number {
    const { clock, random, trace, baseline, idleMs } = this.#environment;
    const clients = this.#clients;
    const operationTimes = Array.from({ length: operationCount }, () => workloadMs * random.fraction());
    for (const atMs of operationTimes) clock.after(atMs, () => clients.act());
    // Reads of unknown keys make the owners build their token filters.
    if (random.fraction() < unknownKeys.share)
      clock.after(clients.pick(operationTimes), () => {
        const [system] = this.#systems;
        void Promise.allSettled(
          Array.from({ length: unknownKeys.count }, async (_, number) =>
            system?.actor(account, `unknown-${number}`).snapshot(),
          ),
        );
      });
    // A final state expires only after its actor has been passivated.
    const deletion = () => (idleMs === shortIdleMs && random.fraction() < 0.7 ? 'expire' : 'forget');
    for (const key of doomedKeys) clock.after(clients.pick(operationTimes), () => void clients.delete(key, deletion()));
    if (random.fraction() < backupShare)
      clock.after(clients.pick(operationTimes), async () => {
        this.#backup = await takeBackup(this.#environment, clients);
      });
    // Each run draws from a few kinds of fault (swarm testing), so that some runs repeat one kind many times.
    const kinds = Array.from({ length: 2 + 4 * random.fraction() }, () => clients.pick(Object.entries(faults)));
    let endMs = workloadMs;
    for (let count = 1 + faultsMax * random.fraction(); count > 0; count--) {
      const [name, inject] = clients.pick(kinds);
      const target = clients.pick(this.#processes);
      // A fault begins within a few round trips of an operation, so that it often hits a write in flight.
      const atMs = clients.pick(operationTimes) + 4 * baseline.latencyMs * random.fraction();
      const forMs = random.fraction() * (random.fraction() < 0.2 ? faultMs.long : faultMs.short);
      endMs = Math.max(endMs, atMs + forMs);
      clock.after(atMs, () => {
        trace('FAULT', name, target.current.name, Math.round(forMs));
        inject(target, forMs, this.#environment);
      });
    }
    return endMs;
  }

  /** Returns what still prevents recovery at the deadline, if anything does. */
  async #recover(deadlineMs: number): Promise<string | undefined> {
    const { clock } = this.#environment;
    for (;;) {
      const obstacle = this.#unfinishedWork() ?? (await this.#staleRead().catch(String)) ?? this.#unfinishedWork();
      if (obstacle === undefined || clock.elapsed() >= deadlineMs) return obstacle;
      await delay(clock, pollMs);
    }
  }

  #unfinishedWork(): string | undefined {
    if (this.#systems.length < this.#processes.length) return 'a process is not running';
    if (this.#clients.pending > 0) return 'a request or a job has not completed';
    return this.#clients.unanswered > 0 ? 'a send has no outcome' : findPendingWork(this.#environment.server);
  }

  async #staleRead(): Promise<string | undefined> {
    const { server } = this.#environment;
    const { entries: auditorEntries = {} } = auditorRecordOn(server) ?? {};
    const accounts = await readAccounts(this.#clients.pick(this.#systems));
    for (const { current } of this.#processes)
      if (
        current.program.watched !== undefined &&
        !isDeepStrictEqual(current.program.watched, accounts.get(watchedKey))
      )
        return `the subscription in ${current.name} is stale`;
    const stateKey = `actor.${auditor.name}`;
    const audited =
      auditorEntries[stateKey] &&
      (decodeEntry(stateKey, auditorEntries[stateKey], () => {}) as unknown as { readonly state: PersistedState });
    const auditorContext = audited === undefined ? { journal: [] } : decodeState(audited.state).context;
    for (const system of this.#systems) {
      const entries = await entriesByKey(system);
      for (const [key, stored] of accounts) {
        const { context } = await system.actor(account, key).snapshot();
        if (!isDeepStrictEqual(context, stored)) return `the snapshot of ${key} differs from its record`;
        if ((entries[key] ?? 0) !== stored.entries) return `the index entry of ${key} is stale`;
      }
      if (!isDeepStrictEqual((await system.actor(auditor).snapshot()).context, auditorContext))
        return "the auditor's snapshot is stale";
    }
    return undefined;
  }

  /** Returns the number of quarantined events. */
  async #checkFinalState(): Promise<number> {
    const { server, violated } = this.#environment;
    for (const log of server.streams.values()) for (const message of checkpointViolations(log)) violated(message);
    for (const message of dueIndexViolations(server)) violated(message);
    const { sent, jobResults } = this.#clients;
    const system = this.#clients.pick(this.#systems);
    server.crash();
    for (const message of await findRevived(system, [...doomedKeys, ...this.#busyKeys])) violated(message);
    const { accounts, audited, letters, quarantined } = await readFinalState(system);
    const failedJobs = (await system.deadLettersOf(statement).list()).letters;
    for (const { key, error } of failedJobs)
      if (!error?.includes('died in each of 3 attempts')) violated(`the job ${key} failed: ${error}`);
    const isSettledJob = (id: string): boolean => this.#jobRuns.has(id) || failedJobs.some(({ key }) => key === id);
    for (const { key, reason, event } of letters)
      if (reason !== 'deadly' && event.type !== 'reject') violated(`${key} has a dead letter (${reason})`);
    for (const key of this.#clients.lateConfirmations)
      if (!quarantined.has(`${key} timer`)) violated(`${key} handled an event before its overdue timer`);
    for (const message of finalStateViolations({ accounts, audited, sent, quarantined })) violated(message);
    for (const [key, { journal, timersStarted, timersFired }] of accounts) {
      if (timersFired !== timersStarted && !quarantined.has(`${key} timer`))
        violated(`${key} started ${timersStarted} timers, and ${timersFired} fired`);
      for (const id of journal)
        if (sent.get(id)?.event.type === 'report' && !isSettledJob(id)) violated(`the job ${id} never ran`);
    }
    for (const [id, { to, replies = [] }] of sent)
      for (const reply of replies)
        if (accounts.get(to)?.journal[reply - 1] !== id) violated(`${id} received the reply to another event`);
    for (const [id, results] of jobResults) {
      results.add(await system.pool(statement).run(id, { id }));
      if (results.size > 1) violated(`the job ${id} has several results: ${[...results]}`);
    }
    return letters.length;
  }
}

/** The runtime imports the broker protocols on first use, which takes real time and must not affect a seed. */
let modulesLoaded: Promise<void> | undefined;

/** @param onTrace receives the faults, the client operations and the log of every process, in order */
export const simulate = async (seed: number, onTrace?: (line: string) => void): Promise<SimulationResult> => {
  modulesLoaded ??= new Simulation(seed, undefined).loadModules();
  await modulesLoaded;
  return new Simulation(seed, onTrace).run();
};
