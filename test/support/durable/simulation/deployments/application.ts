/**
 * Generates an application of keyed actors, a singleton and job pools that call each other in both directions. Its
 * outcome does not depend on timing, unless a short task has to wait for slow work (bystanders.ts). Each task and job
 * fits into the shutdown timeout.
 */
import { assign, setup } from 'xstate';
import {
  type ActorWorld,
  action,
  actor,
  defineActor,
  defineJob,
  defineSupervisor,
  delay,
  fromJob,
  type JobDefinition,
  jobs,
  keyed,
  singleton,
  supervisor,
  task,
} from '../../../../../index.ts';
import { connection, definePayment, definePoller, timeoutMs } from './bystanders.ts';

/** Returns a whole number below `limit`. */
export type Choose = (limit: number) => number;

const shutdown = 10_000;
const durable = { version: 1 };
const retries = 2;
const backoff = { minMs: 2_000, maxMs: 8_000 };

/** `invokeJob` runs no code, so its job may take longer than the shutdown timeout. */
const stepKinds = [
  'work',
  'runJob',
  'submitJob',
  'askHelper',
  'tellAuditor',
  'failOnce',
  'pollJob',
  'delegateJob',
  'invokeJob',
  'slowTask',
  'slowJob',
] as const;
const jobCalls = ['none', 'send', 'askHelper', 'tellAuditor', 'submitJob', 'runJob'] as const;

interface JobInput {
  readonly id: string;
  readonly workMs: number;
  readonly failures: number;
  /** The stored size of a bigint cannot be estimated, so it takes another path. */
  readonly amount?: bigint;
  readonly call: (typeof jobCalls)[number] | 'slowJob';
}

interface Step {
  readonly kind: (typeof stepKinds)[number];
  readonly id: string;
  readonly workMs: number;
  /** A timer before the step, or the delay of the job that it submits. */
  readonly delayMs: number;
  readonly job: JobInput;
}

/** These steps fit into the shutdown timeout even while no process has workers. */
const workerlessKinds = ['work', 'invokeJob', 'failOnce', 'askHelper'] as const;

export const generateSteps = (choose: Choose, key: string, mayLackWorkers: boolean): readonly Step[] =>
  Array.from({ length: 1 + choose(4) }, (_, index) => {
    const id = `${key}-${index}`;
    const kinds = mayLackWorkers ? workerlessKinds : stepKinds;
    const kind = kinds[choose(kinds.length)] ?? 'work';
    const isAwaitedByCode = kind === 'runJob' || kind === 'pollJob' || kind === 'delegateJob';
    const job = {
      id,
      workMs: choose(isAwaitedByCode || kind === 'slowJob' ? 1_000 : 3_000),
      failures: isAwaitedByCode || kind === 'slowJob' ? 0 : choose(retries + 3),
      ...(index % 2 === 0 && { amount: 2n }),
      call: kind === 'slowJob' ? kind : (jobCalls[choose(jobCalls.length)] ?? 'none'),
    };
    return { kind, id, job, workMs: choose(kind === 'work' ? 7_500 : 1_000), delayMs: choose(2) * choose(4_000) };
  });

const isInvoked = (step: Step | undefined): boolean => step?.kind === 'invokeJob' || step?.kind === 'slowJob';

/** Runs a list of steps, and remembers how each has ended. It also counts `note` events. */
const createMachine = (ship: JobDefinition<JobInput, unknown>) =>
  setup({
    types: {
      context: {} as { steps: readonly Step[]; outcomes: readonly string[]; notes: number },
      events: {} as { type: 'begin'; steps: readonly Step[] } | { type: 'note' },
    },
    actors: { step: task<unknown, Step>(), ship: fromJob(ship) },
    actions: { report: action() },
    delays: { pause: ({ context }) => context.steps[0]?.delayMs ?? 0 },
  }).createMachine({
    context: { steps: [], outcomes: [], notes: 0 },
    on: { note: { actions: assign({ notes: ({ context }) => context.notes + 1 }) } },
    initial: 'new',
    states: {
      new: { on: { begin: { target: 'pausing', actions: assign({ steps: ({ event }) => event.steps }) } } },
      pausing: {
        always: [
          { guard: ({ context }) => context.steps.length === 0, target: 'finished' },
          { guard: ({ context }) => context.steps[0]?.delayMs === 0, target: 'choosing' },
        ],
        after: { pause: 'choosing' },
      },
      choosing: { always: [{ guard: ({ context }) => isInvoked(context.steps[0]), target: 'shipping' }, 'working'] },
      shipping: {
        exit: assign({ steps: ({ context }) => context.steps.slice(1) }),
        invoke: {
          src: 'ship',
          input: ({ context }) => (context.steps[0] as Step).job,
          onDone: {
            target: 'pausing',
            actions: assign({ outcomes: ({ context, event }) => [...context.outcomes, String(event.output)] }),
          },
          onError: {
            target: 'pausing',
            actions: assign({ outcomes: ({ context }) => [...context.outcomes, 'failed'] }),
          },
        },
      },
      working: {
        exit: assign({ steps: ({ context }) => context.steps.slice(1) }),
        invoke: {
          src: 'step',
          input: ({ context }) => context.steps[0] as Step,
          onDone: {
            target: 'pausing',
            actions: assign({ outcomes: ({ context, event }) => [...context.outcomes, String(event.output)] }),
          },
          onError: {
            target: 'pausing',
            actions: assign({ outcomes: ({ context, event }) => [...context.outcomes, String(event.error)] }),
          },
        },
      },
      finished: { entry: 'report' },
    },
  });

export class Application {
  /** How often each side effect has run. */
  readonly effects: Record<string, number> = {};
  readonly order;
  readonly helper;
  readonly auditor;
  readonly ship = this.#defineJob('ship');
  readonly mail = this.#defineJob('mail');
  readonly payment = definePayment((key) => this.#record(`payment ${key}`));
  readonly poller = definePoller(() => this.#pollCount++);
  #pollCount = 0;
  readonly #choose: Choose;
  readonly #trace: (line: string) => void;

  constructor(choose: Choose, trace: (line: string) => void) {
    this.#trace = trace;
    this.#choose = choose;
    this.order = this.#defineActor('order');
    this.helper = this.#defineActor('helper');
    this.auditor = this.#defineActor('auditor');
  }

  /** Returns the children in a random order, some below a supervisor of their own, and some in a restart group. */
  createChildren(choose: Choose, runsHere: boolean) {
    const poolOptions = { isolation: 'inline', keepMs: 3_600_000, workers: 8, shutdown, backoff, shards: 2 } as const;
    const children = [
      keyed(this.order, { shutdown, shards: 2 }),
      keyed(this.helper, { shutdown, shards: 2 }),
      singleton(this.auditor, { shutdown }),
      keyed(this.payment, { shutdown, shards: 2 }),
      singleton(this.poller, { shutdown }),
      jobs(this.ship, { ...poolOptions, runsHere }),
      jobs(this.mail, { ...poolOptions, runsHere }),
    ];
    const shuffled = [7, 6, 5, 4, 3, 2, 1].flatMap((count) => {
      const chosen = children.splice(choose(count), 1);
      return choose(4) > 0
        ? chosen
        : supervisor(defineSupervisor({ name: `group-${count}`, strategy: 'one_for_one', children: chosen }));
    });
    const group = defineSupervisor({
      name: 'connected',
      strategy: choose(2) === 0 ? 'rest_for_one' : 'one_for_all',
      // Without any restarts left, the supervisor gives up.
      intensity: choose(2) * 100,
      children: [actor(connection), ...shuffled.splice(choose(3))],
    });
    return [...shuffled, supervisor(group)];
  }

  #record(name: string): number {
    this.#trace(name);
    this.effects[name] = (this.effects[name] ?? 0) + 1;
    return this.effects[name];
  }

  #defineActor(name: string) {
    const taskOptions =
      this.#choose(2) === 0 ? { idempotent: [] } : ({ idempotent: true, retriesErrors: true, backoff } as const);
    return defineActor({
      name,
      machine: createMachine(this.ship),
      durable,
      restore: { ...taskOptions, delays: { '*': 'deadline' } },
      effects: (world, key) => ({
        step: (step, signal) => this.#startStep(world, step, signal),
        report: () => this.#report(world, `${name}-${key}`),
      }),
    });
  }

  #report(world: ActorWorld, id: string): void {
    void world.pool(this.mail).submit({ id, workMs: 500, failures: 0, call: 'send' }, { id, delayMs: 1_000 });
  }

  #startStep(world: ActorWorld, step: Step, signal: AbortSignal): Promise<unknown> {
    const attempt = this.#record(`start of the task ${step.id}`);
    if (step.kind === 'failOnce' && attempt === 1) throw new Error('the task has failed');
    return this.#runStep(world, step, signal);
  }

  async #runStep(world: ActorWorld, { kind, id, workMs, delayMs, job }: Step, signal: AbortSignal): Promise<unknown> {
    await delay(world.clock, workMs, signal);
    const result = await this.#call(world, kind, { pool: 'ship', job, delayMs, signal });
    this.#record(`end of the task ${id}`);
    return result;
  }

  #defineJob(name: string) {
    const run = (input: JobInput, signal: AbortSignal, world: ActorWorld) => this.#runJob(world, input, signal);
    return defineJob({ name, retries, retriesErrors: true, run });
  }

  async #runJob(world: ActorWorld, { id, workMs, failures, call }: JobInput, signal: AbortSignal): Promise<unknown> {
    const attempt = this.#record(`start of the job ${id}`);
    await delay(world.clock, workMs, signal);
    if (attempt <= failures) throw new Error(`attempt ${attempt} has failed`);
    const job = { id: `${id}-next`, workMs: workMs / 4, failures: 0, call: 'send' } as const;
    const result = await this.#call(world, call, { pool: 'mail', job, delayMs: workMs, signal });
    this.#record(`end of the job ${id} with ${result}`);
    return result;
  }

  /** Starts payments while it works, and reports whether the singleton was running too. */
  async #workSlowly(world: ActorWorld, id: string, signal: AbortSignal): Promise<string> {
    const { clock } = world;
    const pollCount = this.#pollCount;
    const sends = [];
    for (const part of ['a', 'b', 'c']) {
      sends.push(world.actor(this.payment, `${id}-${part}`).send({ type: 'pay' }));
      await delay(clock, 1_000, signal);
    }
    await delay(clock, timeoutMs - 1_000, signal);
    return `${await Promise.all(sends)} with ${this.#pollCount > pollCount ? 'polls' : 'a silent singleton'}`;
  }

  async #call(
    world: ActorWorld,
    kind: Step['kind'] | JobInput['call'],
    { pool, job, delayMs, signal }: { pool: 'ship' | 'mail'; job: JobInput; delayMs: number; signal: AbortSignal },
  ): Promise<unknown> {
    const { id } = job;
    switch (kind) {
      case 'runJob':
        return world.pool(this[pool]).run(job, { id, signal });
      case 'pollJob':
        await world.pool(this[pool]).submit(job, { id });
        while ((await world.pool(this[pool]).statusOf(id)).state !== 'done') await delay(world.clock, 300, signal);
        return kind;
      case 'delegateJob': {
        const steps = [{ kind: 'invokeJob', id: `${id}-delegated`, workMs: 0, delayMs: 0, job }] as const;
        return (
          await world.actor(this.helper, `${id}-delegate`).request({ type: 'begin', steps }, { until: 'finished' })
        ).outcome;
      }
      case 'slowTask':
      case 'slowJob':
        return this.#workSlowly(world, id, signal);
      case 'submitJob':
        return void (await world.pool(this[pool]).submit(job, { id, delayMs }));
      case 'send':
        return world.actor(this.order, 'order-0').send({ type: 'note' });
      case 'tellAuditor':
        return world.actor(this.auditor).send({ type: 'note' });
      case 'askHelper': {
        const steps = ['a', 'b'].map(
          (part) => ({ kind: 'work', id: `${id}-${part}`, workMs: 300, delayMs: 0, job }) as const,
        );
        return (await world.actor(this.helper, id).request({ type: 'begin', steps }, { until: 'finished' })).outcome;
      }
      default:
        return kind;
    }
  }
}
