/** Runs a scenario for lanes in virtual time, on SQLite or the simulated broker, and checks its history. */
import { isDeepStrictEqual } from 'node:util';
import type { ActorSystem } from '../../../../index.ts';
import { tokenOf } from '../../../../runtime/durable/record.ts';
import { hashSlotOf } from '../../../../storage/distributed/layout.ts';
import type { StorageKind } from '../deployment.ts';
import { shrink } from '../lives/scenario.ts';
import { type HookPool, handleOf, inputOf, run, submit } from './application.ts';
import { type Command, History, type Job, lateEffectMs, latenessMs, never } from './history.ts';
import { type Process, Processes } from './processes.ts';
import { findViolations } from './rules.ts';
import { type LaneName, laneNames, type Scenario, type Step, type Submission, scenarioOf } from './scenario.ts';

const recoveryMs = 120_000;
/** `run` reports the failure, the cancellation or the deletion of its job. */
const jobErrorPattern = /planned|AbortError|deleted or lost/;

interface Caller extends Process {
  readonly system: ActorSystem;
  readonly pool: HookPool;
}

class Driver {
  readonly history: History;
  readonly processes: Processes;
  readonly violations: string[] = [];
  readonly #openCalls = new Set<{ readonly caller: Process; readonly name: string }>();
  /** The number of results for which each actor waits. */
  readonly #resultCounts = new Map<string, number>();
  readonly #replacedJobs = new Set<Job>();

  constructor(kind: StorageKind, scenario: Scenario) {
    this.history = new History(scenario);
    this.processes = new Processes(kind, this.history);
  }

  #callerOf(via: number): Caller | undefined {
    const candidates = this.processes.all.filter(({ phase }) => phase === 'running' || phase === 'stopping');
    const process = candidates[via % candidates.length];
    if (process?.system === undefined) return undefined;
    return Object.assign(process, { system: process.system, pool: process.system.pool(process.hook) });
  }

  /** Resolves with whether the call has succeeded. */
  async #call(caller: Caller, name: string, call: () => Promise<unknown>): Promise<boolean> {
    const { processes, history } = this;
    const [open, startMs] = [{ caller, name }, processes.stamp()];
    this.#openCalls.add(open);
    try {
      const result = await call();
      processes.tell(`${caller.name}: ${name} resolves ${JSON.stringify(result) ?? ''}`);
      return true;
    } catch (error) {
      processes.tell(`${caller.name}: ${name} rejects with ${error}`);
      history.rejections.push({ text: `${name} rejects with ${error}`, startMs, endMs: processes.stamp() });
      return false;
    } finally {
      this.#openCalls.delete(open);
    }
  }

  async #command(
    caller: Caller,
    name: string,
    effect: Pick<Command, 'type' | 'lane' | 'job' | 'value'>,
    call: () => Promise<unknown>,
  ) {
    const command = {
      ...effect,
      startMs: this.processes.stamp(),
      endMs: never,
      isConfirmed: false,
      process: caller.name,
    };
    this.history.commands.push(command);
    command.isConfirmed = await this.#call(caller, name, call);
    command.endMs = this.processes.stamp() + (command.isConfirmed ? 0 : lateEffectMs);
    return command;
  }

  #addJob({ type, lane, count, ...plan }: Submission, index: number, sender: string, reusedId?: string): Job {
    const { jobs } = this.history;
    const id = reusedId ?? `job~${jobs.filter((job) => job.lane === lane).length}`;
    const job: Job = {
      ...plan,
      ...(index > 0 && { priority: 0, delayMs: 0, outcomes: [] }),
      number: jobs.length,
      lane,
      id: type === 'fromJob' ? undefined : id,
      sender,
      isAwaited: type === 'task' || type === 'fromJob',
      calledMs: this.processes.stamp(),
      storedMs: never,
      isConfirmed: false,
      attempts: [],
    };
    jobs.push(job);
    return job;
  }

  #submit(caller: Caller, submission: Submission, reusedId?: string): void {
    const { type, count } = submission;
    const isDirect = type === 'submit' || type === 'run';
    const sender = isDirect ? caller.name : `clerk ${this.history.jobs.length}`;
    const lane = type === 'fromJob' ? (submission.lane ?? 'a') : submission.lane;
    const jobs = Array.from({ length: count }, (_, index) =>
      this.#addJob({ ...submission, lane }, index, sender, reusedId),
    );
    if (!isDirect)
      void this.#call(caller, `the ${type} of the jobs ${jobs.map(({ number }) => number)}`, async () => {
        const event = { type, inputs: jobs.map(inputOf) };
        if (!(await caller.system.actor(caller.clerk, sender).send(event))) throw new Error('no confirmation');
        // A task gives up if its pool stops during a call.
        for (const job of jobs) job.isConfirmed = type !== 'task';
        if (type !== 'action') this.#resultCounts.set(sender, count);
      });
    for (const job of isDirect ? jobs : [])
      void this.#call(caller, `${type} of job ${job.number}`, async () => {
        if (type === 'submit') await submit(caller.pool, inputOf(job));
        else await this.#run(caller, job);
        Object.assign(job, { isConfirmed: true, storedMs: Math.min(job.storedMs, this.processes.stamp()) });
      });
  }

  async #run({ pool }: Caller, job: Job): Promise<void> {
    const result = await run(pool, inputOf(job)).catch((error: unknown) => {
      if (!jobErrorPattern.test(String(error))) throw error;
      return job.number;
    });
    if (result !== job.number || !this.history.mayHaveEnded(job, never))
      this.violations.push(`the run of job ${job.number} has ended too early, or with the result of job ${result}`);
  }

  async #remove(caller: Caller, type: 'cancel' | 'forget' | 'replace', age: number): Promise<void> {
    const { history } = this;
    const job = history.jobs.filter((one) => !this.#replacedJobs.has(one)).at(-1 - age);
    const id = job?.id;
    if (job === undefined || id === undefined) return;
    // An actor repeats its submission after a restart, and so may create a job again that has been forgotten.
    const isDirect = history.launchesMs.has(job.sender);
    const method = type !== 'cancel' && isDirect && job.isConfirmed ? 'forget' : 'cancel';
    const effect = { type: 'remove', lane: job.lane, job } as const;
    const removal = await this.#command(caller, `${method} of job ${job.number}`, effect, () =>
      handleOf(caller.pool, job)[method](id),
    );
    const isIdFree = method === 'forget' && history.removalsOf(job).every((one) => one.isConfirmed || one.job !== job);
    if (type !== 'replace' || !removal.isConfirmed || !isIdFree || this.#replacedJobs.has(job)) return;
    this.#replacedJobs.add(job);
    this.#submit(caller, { ...job, type: 'submit', count: 1, outcomes: [] }, id);
  }

  async #cancelAll(caller: Caller, lane: LaneName): Promise<void> {
    const { history, processes } = this;
    let isRefused = false;
    const command = await this.#command(caller, `cancelAll of ${lane}`, { type: 'remove', lane }, () =>
      caller.pool
        .lane(lane)
        .cancelAll()
        .catch((error: { code?: string }) => {
          isRefused = error.code === 'LANE_NOT_PAUSED';
          if (!isRefused) throw error;
          return error.code;
        }),
    );
    if (!command.isConfirmed) return;
    const pauses = history.valuesOf(lane, 'setPaused', false, command.startMs, processes.stamp());
    if (!pauses.includes(!isRefused)) this.violations.push(`cancelAll of ${lane} has misjudged the pause`);
    // A lane that is resumed meanwhile may have lost some of its jobs before the refusal.
    if (isRefused) command.isConfirmed = false;
    if (isRefused && !pauses.includes(true)) history.commands.splice(history.commands.indexOf(command), 1);
  }

  #readStatus(caller: Caller, lane: LaneName): Promise<boolean> {
    const startMs = this.processes.stamp();
    return this.#call(caller, `status of ${lane}`, async () => {
      const status = await caller.pool.lane(lane).status();
      this.history.statuses.push({ lane, status, startMs, endMs: this.processes.stamp() });
      return status;
    });
  }

  #setPaused(caller: Caller, lane: LaneName, type: 'pause' | 'resume') {
    const effect = { type: 'setPaused', lane, value: type === 'pause' } as const;
    return this.#command(caller, `${type} of ${lane}`, effect, () => caller.pool.lane(lane)[type]());
  }

  async #resend(caller: Caller, lane: LaneName): Promise<void> {
    const command = await this.#command(caller, `resendAll of ${lane}`, { type: 'resend', lane }, () =>
      caller.system.deadLettersOf(caller.hook).resendAll({ lane }),
    );
    // `resendAll` also resolves after a resend whose outcome is unknown.
    if (this.history.isDisturbed(command.startMs, command.endMs)) command.endMs += lateEffectMs;
  }

  #act(caller: Caller, step: Step): unknown {
    switch (step.type) {
      case 'cancel':
      case 'forget':
      case 'replace':
        return this.#remove(caller, step.type, step.age);
      case 'pause':
      case 'resume':
        return this.#setPaused(caller, step.lane, step.type);
      case 'setLimits': {
        const { type, lane, limits } = step;
        const call = () => caller.pool.lane(lane).setLimits(limits);
        return this.#command(caller, `setLimits of ${lane}`, { type, lane, value: limits }, call);
      }
      case 'cancelAll':
        return this.#cancelAll(caller, step.lane);
      case 'resendAll':
        return this.#resend(caller, step.lane);
      case 'status':
        return this.#readStatus(caller, step.lane);
      case 'slow':
      case 'failing':
      case 'lostReplies':
        return this.processes.disturbStorage(caller, step.type, step.forMs);
      case 'kill':
      case 'stop':
        return this.processes.restart(caller, step.type, step.downMs);
      default:
        return this.#submit(caller, step as Submission);
    }
  }

  async runSteps(): Promise<void> {
    const { processes, history } = this;
    const { clock } = processes.deployment;
    await processes.startAll();
    for (const step of history.scenario.steps) {
      await clock.runUntil(() => this.#callerOf(step.via) !== undefined, recoveryMs, 'the start of a process');
      const { via, thenMs, awaitsAttempt, ...action } = step;
      const caller = this.#callerOf(via) as Caller;
      processes.tell(`${caller.name}: ${JSON.stringify(action)}`);
      if (step.type === 'restore' || step.type === 'reshard') await processes.migrate(step.type, step.shards);
      else if (step.type === 'vacate') await processes.vacate(step.downMs);
      else void this.#act(caller, step);
      const countEvents = () => history.attempts.reduce((sum, { endMs }) => sum + (endMs === never ? 1 : 2), 0);
      const count = countEvents();
      if (awaitsAttempt) await this.#wait(200, () => countEvents() > count);
      if (thenMs > 0) await clock.advance(thenMs);
    }
  }

  /** Advances the time until the condition holds or the time is up, and returns whether it holds. */
  async #wait(withinMs: number, isDone: () => boolean): Promise<boolean> {
    const { clock } = this.processes.deployment;
    let isLate = false;
    const timer = clock.after(withinMs, () => (isLate = true));
    await clock.runUntil(() => isLate || isDone(), withinMs + 1);
    clock.cancel(timer);
    return isDone();
  }

  /** Repeats `find` until it reports no obstacle. @throws if the time is up first */
  async #waitWhile(find: (caller: Caller) => Promise<string | undefined>): Promise<void> {
    const { clock } = this.processes.deployment;
    const endMs = clock.elapsed() + recoveryMs;
    for (let waitMs = latenessMs; ; waitMs = Math.min(2 * waitMs, 2_000)) {
      let result: { readonly obstacle: string | undefined } | undefined;
      void find(this.#callerOf(0) as Caller)
        .catch(String)
        .then((obstacle) => (result = { obstacle }));
      if (!(await this.#wait(recoveryMs, () => result !== undefined))) throw new Error('a final call never ends');
      if (result?.obstacle === undefined) return;
      if (clock.elapsed() > endMs) throw new Error(`the lanes do not recover: ${result.obstacle}`);
      await clock.advance(waitMs);
    }
  }

  /** Resumes all lanes, and checks that every confirmed job ends and nothing is left. */
  async finish(): Promise<void> {
    const { history, processes } = this;
    const findOpenCall = () => [...this.#openCalls].find(({ caller }) => caller.phase !== 'dead');
    const findOpenJob = () => history.jobs.find((job) => job.isConfirmed && !history.mayHaveEnded(job, never));
    await processes.deployment.clock.runUntil(() => processes.areRunning, recoveryMs, 'the start of all processes');
    // These reads show what has survived the restarts.
    await this.#waitWhile(async (caller) => {
      const results = await Promise.all(laneNames.map((lane) => this.#readStatus(caller, lane)));
      return results.includes(false) ? 'status rejects' : undefined;
    });
    await this.#waitWhile(async (caller) => {
      const mayBePaused = (lane: LaneName) => history.valuesOf(lane, 'setPaused', false, never).includes(true);
      await Promise.all(laneNames.filter(mayBePaused).map((lane) => this.#setPaused(caller, lane, 'resume')));
      return laneNames.some(mayBePaused) ? 'a lane cannot be resumed' : undefined;
    });
    // No call is made during this wait, because it could hide a missed wake-up.
    await this.#wait(recoveryMs, () => (findOpenCall() ?? findOpenJob()) === undefined);
    if (findOpenJob() !== undefined) throw new Error(`job ${findOpenJob()?.number} never ends`);
    if (findOpenCall() !== undefined) throw new Error(`${findOpenCall()?.name} never ends`);
    await this.#waitWhile((caller) => this.#findLeftover(caller));
  }

  async #findLeftover({ system, pool, hook, clerk }: Caller): Promise<string | undefined> {
    const { history, processes } = this;
    for (const { name, system: own } of processes.all) {
      const { waiting, running } = own?.pool(hook).status() ?? {};
      if (waiting !== 0 || running !== 0)
        return `the pool of ${name} has ${waiting} waiting and ${running} running jobs`;
    }
    for (const [key, count] of this.#resultCounts)
      if ((await system.actor(clerk, key).snapshot()).context.resultCount !== count) return `${key} lacks a result`;
    for (const lane of laneNames) {
      const { waiting, running } = await pool.lane(lane).status();
      if (waiting !== 0 || running !== 0) return `${lane} has ${waiting} waiting and ${running} running jobs`;
    }
    const { actors } = await system.keys(hook, { limit: 1_000 });
    const unfinished = actors.find(({ value }) => !['done', 'failed', 'cancelled'].includes(value as string));
    if (unfinished !== undefined) return `${unfinished.key} is listed as ${unfinished.value}`;
    for (const job of history.jobs) {
      const { lane, id, number, attempts } = job;
      if (lane === null || id === undefined) continue;
      const key = pool.lane(lane).keyOf(id);
      // A shard consists of whole hash slots at every shard count.
      const [slot, laneSlot] = [key, pool.lane(lane).keyOf('x')].map((one) => hashSlotOf(tokenOf('hook', one)));
      if (slot !== laneSlot) return `the key ${key} is not in the hash slot of its lane`;
      if (attempts.length === 0 || history.mayBeRemoved(job, never)) continue;
      const state = actors.find((actor) => actor.key === key)?.value;
      if (!isDeepStrictEqual(state, attempts.at(-1)?.outcome === 'ok' ? 'done' : 'failed'))
        return `job ${number} is ${state}`;
    }
    return undefined;
  }
}

/** Returns each violated rule. With a violation, `story` tells what has happened. */
export const runScenario = async (kind: StorageKind, scenario: Scenario) => {
  const driver = new Driver(kind, scenario);
  const { history, processes, violations } = driver;
  await driver
    .runSteps()
    .then(() => driver.finish())
    .catch((error: unknown) => violations.push(String(error)));
  await processes.close();
  return { violations: [...findViolations(history), ...violations], story: processes.story };
};

/** Returns an empty text if the seed's run keeps all rules, and otherwise a short scenario with its story. */
export const checkSeed = async (kind: StorageKind, seed: number): Promise<string> => {
  const [first] = (await runScenario(kind, scenarioOf(seed))).violations;
  if (first === undefined) return '';
  const ruleOf = (violation: string) => violation.replace(/\{.*\}|[\d,]/g, '');
  const fails = async (scenario: Scenario) =>
    (await runScenario(kind, scenario)).violations.map(ruleOf).includes(ruleOf(first));
  const { steps, ...settings } = await shrink(scenarioOf(seed), fails);
  const { violations, story } = await runScenario(kind, { ...settings, steps });
  const lines = steps.map((step) => `  ${JSON.stringify(step)},\n`).join('');
  const call = `runScenario('${kind}', { ...${JSON.stringify(settings)}, steps: [\n${lines}] })`;
  return [`seed ${seed}:`, ...violations, ...story, call].join('\n');
};
