/**
 * The `workflows` part runs workflows of five steps that do nothing, until the caller has the result. On Isochron, the
 * steps are tasks or durable jobs, and run in the caller's process. On Restate, they are `ctx.run` calls. Every system
 * syncs to disk before it acknowledges.
 */
import { type AnyStateMachine, type AnyStateNodeConfig, assign, createMachine } from 'xstate';
import { defineActor } from '../../runtime/core/definition/define.ts';
import { task } from '../../runtime/core/definition/placeholder.ts';
import { fromJob } from '../../runtime/core/machine/fromJob.ts';
import { keyed } from '../../runtime/durable/keyed/keyed.ts';
import { defineJob } from '../../runtime/jobs/defineJob.ts';
import { jobs } from '../../runtime/jobs/jobs.ts';
import { BenchError, type PartResult } from '../report.ts';
import { type Contestant, compareContestants, type Target } from './comparison.ts';
import { measureSteadyState } from './load.ts';
import type { Plan, TrialResults, WorkloadSize } from './plan.ts';
import { prepareStorage, type Storage, startSystem } from './systems/isochron.ts';
import { openRestate, whyRestateUnavailable } from './systems/restate.ts';
import { whyFsyncUnavailable } from './testbed.ts';
import { jobRetentionMs } from './workloads.ts';

const callers = 64;
const stepCount = 5;

/** Runs a workflow. Each step adds one to the number, so the result shows that every step has run. */
type RunWorkflow = (id: string, start: number) => Promise<number | undefined>;

const measureWorkflows = async (run: RunWorkflow, size: WorkloadSize): Promise<TrialResults> => {
  let startedCount = 0;
  const runNext = async (): Promise<void> => {
    const start = startedCount++;
    const result = await run(`flow-${start}`, start);
    if (result !== start + stepCount) throw new BenchError(`workflow ${start} had the result ${result}`);
  };
  return { workflows: [(await measureSteadyState(runNext, callers, size)).perSecond, '/s'] };
};

const stepTo = (target: string): AnyStateNodeConfig => ({
  invoke: {
    src: 'step',
    input: ({ context }: { readonly context: { readonly count: number } }) => context.count,
    onDone: { target, actions: assign(({ event }) => ({ count: event.output })) },
  },
});

const workflowMachine: AnyStateMachine = createMachine({
  context: { count: 0 },
  initial: 'new',
  states: {
    new: { on: { start: { target: 'first', actions: assign(({ event }) => ({ count: event.count })) } } },
    first: stepTo('second'),
    second: stepTo('third'),
    third: stepTo('fourth'),
    fourth: stepTo('fifth'),
    fifth: stepTo('finished'),
    finished: { type: 'final' },
  },
});

const stepJob = defineJob({ name: 'step', run: (count: number) => count + 1 });

const definitions = {
  tasks: defineActor({
    name: 'flow',
    machine: workflowMachine.provide({ actors: { step: task() } }),
    durable: { version: 1 },
    restore: { idempotent: true },
    // Each step awaits its idempotency key, as a call to another service would.
    effects: (world) => ({ step: (count: unknown) => world.idempotencyKey().then(() => Number(count) + 1) }),
  }),
  jobs: defineActor({
    name: 'flow',
    machine: workflowMachine.provide({ actors: { step: fromJob(stepJob) } }),
    durable: { version: 1 },
  }),
};

const isochronWith = (steps: keyof typeof definitions, storage: Storage): Contestant => ({
  ...(storage === 'NATS' && { whyUnavailable: whyFsyncUnavailable }),
  run: async (directory, size) => {
    const flow = definitions[steps];
    const pool = jobs(stepJob, { isolation: 'inline', workers: callers, keepMs: jobRetentionMs });
    const children = steps === 'jobs' ? [pool, keyed(flow)] : [keyed(flow)];
    const system = await startSystem(await prepareStorage(directory, storage), children);
    return measureWorkflows(async (id, count) => {
      const { view } = await system.actor(flow, id).request({ type: 'start', count }, { id, until: 'finished' });
      return view?.context.count;
    }, size);
  },
});

export const workflowContestants: Readonly<Record<string, Contestant>> = {
  'Isochron SQLite tasks': isochronWith('tasks', 'SQLite'),
  'Isochron NATS tasks': isochronWith('tasks', 'NATS'),
  'Isochron SQLite jobs': isochronWith('jobs', 'SQLite'),
  'Isochron NATS jobs': isochronWith('jobs', 'NATS'),
  Restate: {
    whyUnavailable: whyRestateUnavailable,
    isOffline: true,
    run: async (directory, size) => {
      const { runWorkflow } = await openRestate(directory);
      return measureWorkflows((id, start) => runWorkflow(id, { start, stepCount }), size);
    },
  },
};

const baselines = ['Restate: workflows'];
const targets: readonly Target[] = [
  { name: 'Isochron SQLite tasks: workflows', baselines, op: '>=', limit: 3 },
  { name: 'Isochron NATS tasks: workflows', baselines, op: '>=', limit: 2.5 },
  { name: 'Isochron SQLite jobs: workflows', baselines, op: '>=', limit: 1.5 },
  { name: 'Isochron NATS jobs: workflows', baselines, op: '>=', limit: 1.1 },
];

export const benchmarkWorkflows = (plan: Plan): Promise<PartResult> =>
  compareContestants('workflows', workflowContestants, targets, plan);
