/**
 * A generative test of the rule that running work is interrupted only if its state is left or its process fails. Each
 * seed runs payments of up to two minutes in keyed actors, a singleton and durable jobs, amid failing events, timers and
 * sibling tasks, slow handlers, joins and kills.
 */

import { defineJob, delay, jobs, keyed, singleton } from '../../../../index.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import { createDeployment, type StorageKind } from '../deployment.ts';
import type { Untyped } from '../randomMachines.ts';
import { type Attempt, defineOrder, failures, sources } from './order.ts';

const stepCount = 30;
const longestMs = 120_000;
const concurrency = 2;
const processesMax = 3;
/** A result needs this long to be committed, and a task to start after the commit that lists it as running. */
const commitMs = 1_000;
/** A start waits at most for one drain, and then for a takeover. */
const heldMaxMs = 75_000;
const targets = ['a', 'b', 'c', 'd', 'desk'] as const;
type Target = (typeof targets)[number];

interface Invocation {
  readonly source: (typeof sources)[number] | 'job';
  readonly target?: Target;
  readonly sentMs: number;
}

class Run {
  readonly attempts: Attempt[] = [];
  readonly invocations = new Map<number, Invocation>();
  readonly violations: string[] = [];
  /** When each process was killed. */
  readonly kills = new Map<string, number>();
  readonly deployment;
  processes: Awaited<ReturnType<Run['launch']>>[] = [];
  hasStopped = false;
  readonly #kind: StorageKind;
  readonly #random;
  readonly #latestWorlds = new Map<string, object>();
  #processCount = 0;
  #stalledUntilMs = 0;

  constructor(kind: StorageKind, seed: number) {
    this.#kind = kind;
    this.#random = createSeededRandom(seed);
    this.deployment = createDeployment(kind);
  }

  get nowMs(): number {
    return this.deployment.clock.now();
  }

  #below(limit: number): number {
    return Math.floor(this.#random.fraction() * limit);
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#below(items.length)] as T;
  }

  async launch() {
    const name = `process-${++this.#processCount}`;
    const { attempts } = this;
    const getClock = () => process.clock;
    const options = { process: name, getClock, attempts, onWorld: this.#onWorld };
    const order = defineOrder({ ...options, concurrency });
    const desk = defineOrder({ ...options, name: 'desk' });
    const job = defineJob({
      name: 'ship',
      run: async ({ id, ms }: { id: number; ms: number }, signal: AbortSignal) => {
        const attempt: Attempt = { id, process: name, startMs: this.nowMs };
        attempts.push(attempt);
        const end = () => Object.assign(attempt, { isAborted: signal.aborted, endMs: this.nowMs });
        await delay(getClock(), ms, signal).finally(end);
      },
    });
    const children = [
      // The watchdog of a killed virtual process would never stop, and would keep the whole run in memory.
      keyed(order, { hungAfterMs: Number.POSITIVE_INFINITY }),
      singleton(desk),
      jobs(job, { keepMs: 86_400_000, isolation: 'inline', workers: 8 }),
    ];
    const process: Untyped = this.deployment.launch(children, { name });
    const system = await this.deployment.settle<Untyped>(process.starting);
    const refOf = (target: Target) => (target === 'desk' ? system.actor(desk) : system.actor(order, target));
    return { name, system, refOf, pool: system.pool(job), ...process };
  }

  /** Each payment leaves a timer behind, which must not fire once its World has been replaced or its system has stopped. */
  readonly #onWorld = (world: Untyped, key: string) => {
    this.#latestWorlds.set(key, world);
    const check = (): void => {
      if (this.#latestWorlds.get(key) !== world || this.hasStopped)
        this.violations.push(`a timer of '${key}' outlived its activation`);
    };
    return () => world.clock.after(100_000, check);
  };

  async #send(target: Target, event: object): Promise<void> {
    // The actor's context tells what became of the event.
    const result = Promise.resolve(this.#pick(this.processes).refOf(target).send(event));
    await this.deployment.settle(result.catch(() => undefined));
  }

  async #startWork(id: number): Promise<void> {
    const ms = 20 + this.#below(this.#pick([500, 5_000, 25_000, longestMs - 20]));
    const source = this.#pick([...sources, 'listed', 'job'] as const);
    const target = this.#pick(targets);
    this.invocations.set(id, { source, sentMs: this.nowMs, ...(source !== 'job' && { target }) });
    if (source !== 'job') await this.#send(target, { type: source, id, ms });
    else await this.deployment.settle(this.#pick(this.processes).pool.submit({ id, ms }, { id: `job-${id}` }));
  }

  /** A virtual process has no watchdog thread, so a peer would rightly take over from one that stalls for long. */
  #stall(): void {
    if (this.nowMs < this.#stalledUntilMs + commitMs) return;
    const forMs = this.processes.length === 1 ? 1_500 + this.#below(5_000) : this.#below(1_000);
    this.#pick(this.processes).clock.stall(forMs);
    this.#stalledUntilMs = this.nowMs + forMs;
  }

  async #join(): Promise<void> {
    if (this.#kind !== 'a broker' || this.processes.length === processesMax) return;
    await this.deployment.clock.advance(Math.max(0, this.#stalledUntilMs + commitMs - this.nowMs));
    this.processes.push(await this.launch());
  }

  async #kill(): Promise<void> {
    // A third death would quarantine the work as a poison message.
    if (this.kills.size === 2) return;
    await this.deployment.clock.advance(Math.max(0, this.#stalledUntilMs + commitMs - this.nowMs));
    const process = this.#pick(this.processes);
    process.kill();
    this.kills.set(process.name, this.nowMs);
    this.processes = this.processes.filter((other) => other !== process);
    if (this.processes.length === 0) this.processes.push(await this.launch());
  }

  async play(): Promise<void> {
    const { clock } = this.deployment;
    this.processes.push(await this.launch());
    for (let id = 1; id <= stepCount; id++) {
      const choice = this.#below(100);
      if (choice < 36) await this.#startWork(id);
      else if (choice < 74) await this.#send(this.#pick(targets), { type: this.#pick(failures), id: -id, ms: 1_000 });
      else if (choice < 79) await this.#send(this.#pick(targets), { type: 'cancel' });
      else if (choice < 88) this.#stall();
      else if (choice < 96) await this.#join();
      else await this.#kill();
      if (this.#below(4) > 0) await clock.advance(this.#below(this.#pick([50, 2_000, 15_000])));
    }
    const isRunning = ({ endMs, process }: Attempt): boolean => endMs === undefined && !this.kills.has(process);
    const endMs = this.nowMs + 10 * longestMs;
    do await clock.advance(10_000);
    while (
      this.attempts.some((attempt) => isRunning(attempt) || (attempt.endMs ?? 0) > this.nowMs - 5_000) &&
      this.nowMs < endMs
    );
  }
}

/** Invariants 1 to 4, for one invocation that its actor has started. */
const checkInvocation = (run: Run, id: number, { source, sentMs }: Invocation, context: Untyped): readonly string[] => {
  // An event that activates an actor also restarts its idempotent task, and its oversized commit rolls that start back.
  const isRolledBack = ({ isAborted, startMs, endMs = 0 }: Attempt): boolean =>
    source === 'listed' && run.kills.size > 0 && isAborted === true && endMs - startMs < 20;
  const attempts = run.attempts.filter((attempt) => attempt.id === id && !isRolledBack(attempt));
  const [first] = attempts;
  const wasHitByKill = ({ process, endMs = Number.POSITIVE_INFINITY }: Attempt): boolean =>
    endMs + commitMs > (run.kills.get(process) ?? Number.POSITIVE_INFINITY) ||
    (run.kills.has(process) && endMs === Number.POSITIVE_INFINITY);
  const killCount = attempts.filter(wasHitByKill).length;
  const isKilled = killCount > 0 || (first === undefined && [...run.kills.values()].some((atMs) => atMs >= sentMs));
  const mayRepeat = source === 'listed' || source === 'job';
  const isCancelled = context.cancelled.includes(id);
  const paidCount = context.paid.filter(([current]: number[]) => current === id).length;
  const last = attempts.at(-1);
  const rules = {
    'ran too often': attempts.length > 1 + (mayRepeat ? killCount : 0),
    'was aborted': !isCancelled && attempts.some(({ isAborted }) => isAborted),
    'did not deliver its result once': !isCancelled && (mayRepeat || !isKilled) && paidCount !== 1,
    'is still running': last !== undefined && last.endMs === undefined && !run.kills.has(last.process),
    'was paid after its cancellation': isCancelled && paidCount > 0,
    'changed its key': new Set(attempts.flatMap(({ key }) => key ?? [])).size > 1,
    'did not report its progress once':
      source === 'promise' && paidCount === 1 && context.progress.filter((sent: number) => sent === id).length !== 1,
    'was held too long': !mayRepeat && first !== undefined && first.startMs - sentMs > heldMaxMs,
  };
  return Object.entries(rules).flatMap(([text, isBroken]) =>
    isBroken ? `the ${source} ${id} ${text}: ${JSON.stringify(attempts)}` : [],
  );
};

const checkAttempts = (run: Run): readonly string[] => {
  const { attempts, invocations } = run;
  const isLimited = ({ id }: Attempt) =>
    invocations.get(id)?.source === 'listed' && invocations.get(id)?.target !== 'desk';
  const overlapOf = ({ process, startMs }: Attempt): number =>
    attempts.filter(
      (other) =>
        isLimited(other) &&
        other.process === process &&
        other.startMs <= startMs &&
        (other.endMs ?? Number.POSITIVE_INFINITY) > startMs,
    ).length;
  return attempts.flatMap((attempt) => {
    const { id, key, isAborted, process } = attempt;
    if (id < 0) return isAborted || run.kills.has(process) ? [] : `the rolled-back invocation ${id} was not aborted`;
    if (key !== undefined && attempts.some((other) => other.key === key && other.id > 0 && other.id !== id))
      return `the invocation ${id} shares its key`;
    return isLimited(attempt) && overlapOf(attempt) > concurrency
      ? `the task ${id} exceeded the concurrency limit`
      : [];
  });
};

/** Invariant 6: once the work has ended, each process owns its share of the shards. */
const checkShards = (run: Run): readonly string[] =>
  run.processes.flatMap(({ name, logged, system }) =>
    ['order', 'ship'].flatMap((child) => {
      const changes = logged('ownership_changed').filter(({ fields }: Untyped) => fields.unit.endsWith(`/${child}`));
      const count = (change: string): number => changes.filter((line: Untyped) => line.fields.change === change).length;
      const owned = count('acquired') - count('released') - count('lost');
      const isPostponed = system.tree().children.some(({ postponedMove }: Untyped) => postponedMove !== undefined);
      const isBalanced = run.processes.length === 1 || owned <= 2;
      return isBalanced && !isPostponed ? [] : `${name} still owns ${owned} shards of ${child}`;
    }),
  );

/** Returns the violations of one seed, one on each line. */
export const checkSeed = async (kind: StorageKind, seed: number): Promise<string> => {
  const run = new Run(kind, seed);
  const { clock, settle } = run.deployment;
  await run.play();
  const { violations, invocations, processes } = run;
  const [{ refOf, pool }] = processes;
  for (const target of targets) {
    const { context } = await settle<Untyped>(refOf(target).snapshot());
    if (context.paid.some(([current, output]: number[]) => current !== output))
      violations.push(`a result reached a later invocation of '${target}'`);
    for (const id of context.started) {
      const invocation = invocations.get(id);
      if (invocation === undefined) violations.push(`the event of the invocation ${id} was not rolled back`);
      else violations.push(...checkInvocation(run, id, invocation, context));
    }
  }
  for (const [id, invocation] of invocations) {
    if (invocation.source !== 'job') continue;
    const { state } = await settle<Untyped>(pool.statusOf(`job-${id}`));
    violations.push(...checkInvocation(run, id, invocation, { cancelled: [], paid: state === 'done' ? [[id]] : [] }));
  }
  violations.push(...checkAttempts(run), ...checkShards(run));
  await settle(Promise.all(processes.map(({ system }) => system.stop())));
  run.hasStopped = true;
  await clock.advance(longestMs);
  return violations.join('\n');
};
