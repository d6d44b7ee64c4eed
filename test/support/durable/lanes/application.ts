/** The application of one process: a pool with lanes, and a keyed actor that submits jobs in each way that actors can. */
import { assign, setup } from 'xstate';
import * as isochron from '../../../../index.ts';
import { type Job, retries, retryDelaysMs } from './history.ts';
import type { Outcome, Scenario } from './scenario.ts';

/** An attempt uses its worker for this long after its signal has aborted. */
const cleanUpMs = 80;
/** The longest jobs do not fit into a drain. */
const shutdown = 500;

export type JobInput = Pick<Job, 'number' | 'lane' | 'id' | 'priority' | 'delayMs' | 'workMs'>;
export type HookPool = isochron.Pool<JobInput, number>;

type ClerkEvent = { readonly type: 'action' | 'fromJob' | 'task'; readonly inputs: readonly JobInput[] };

export interface ApplicationHooks {
  /** Returns a function that ends the attempt, and returns its outcome unless it was aborted. */
  readonly onStart: (number: number, signal: AbortSignal) => () => Outcome | undefined;
  readonly onStored: (number: number) => void;
}

export const inputOf = ({ number, lane, id, priority, delayMs, workMs }: Job): JobInput => ({
  number,
  lane,
  id,
  priority,
  delayMs,
  workMs,
});
export const handleOf = (pool: HookPool, { lane }: JobInput) => (lane === null ? pool : pool.lane(lane));
const optionsOf = ({ id = '', priority }: JobInput) => ({ id, ...(priority > 0 && { priority }) });
export const submit = (pool: HookPool, input: JobInput) =>
  handleOf(pool, input).submit(input, { ...optionsOf(input), delayMs: input.delayMs });
export const run = (pool: HookPool, input: JobInput) => handleOf(pool, input).run(input, optionsOf(input));

const counts = { actions: 'countResult' } as const;
const invocation = <Source extends string>(src: Source, index: number) => ({
  src,
  input: ({ event }: { event: ClerkEvent }) => event.inputs[index] as JobInput,
  onDone: counts,
  onError: counts,
});

export const createApplication = (
  { lanes, workers }: Scenario,
  runsHere: boolean,
  { onStart, onStored }: ApplicationHooks,
) => {
  const hook = isochron.defineJob({
    name: 'hook',
    retries,
    run: async ({ number, workMs }: JobInput, signal, { clock }) => {
      const end = onStart(number, signal);
      await isochron.delay(clock, workMs, signal).catch(() => isochron.delay(clock, cleanUpMs));
      const outcome = end();
      signal.throwIfAborted();
      if (outcome === 'error') throw new Error('planned');
      if (outcome === 'nonRetryable') throw new isochron.NonRetryableError('planned');
      if (outcome === 'retryAfter')
        throw new isochron.RetryAfterError('planned', { delayMs: retryDelaysMs.retryAfter });
      return number;
    },
  });
  const deliver = isochron.fromJob(hook, { lane: ({ lane }) => lane ?? '', priority: ({ priority }) => priority });
  const clerk = isochron.defineActor({
    name: 'clerk',
    durable: { version: 1 },
    restore: { idempotent: ['wait'] },
    machine: setup({
      types: { context: {} as { resultCount: number }, events: {} as ClerkEvent },
      actors: { deliver, wait: isochron.task<number, JobInput>() },
      actions: {
        submitAll: isochron.action<readonly JobInput[]>(),
        countResult: assign({ resultCount: ({ context }) => context.resultCount + 1 }),
      },
    }).createMachine({
      context: { resultCount: 0 },
      initial: 'new',
      states: {
        new: { on: { action: 'submitted', fromJob: 'invoking', task: 'waiting' } },
        submitted: { entry: { type: 'submitAll', params: ({ event }) => event.inputs } },
        invoking: { invoke: [invocation('deliver', 0), invocation('deliver', 1)] },
        waiting: { invoke: invocation('wait', 0) },
      },
    }),
    effects: (world) => ({
      submitAll: (inputs) => {
        // A refused submission leaves a dead letter, and its job is then missed.
        for (const input of inputs) submit(world.pool(hook), input).then(() => onStored(input.number), String);
      },
      wait: (input) => run(world.pool(hook), input),
    }),
  });
  const backoff = { minMs: retryDelaysMs.error, maxMs: retryDelaysMs.error, jitter: 0 };
  const children = [
    isochron.jobs(hook, { isolation: 'inline', keepMs: 86_400_000, workers, lanes, backoff, shutdown, runsHere }),
    isochron.keyed(clerk, { shutdown, hungAfterMs: Number.POSITIVE_INFINITY }),
  ];
  return { hook, clerk, children, runsHere };
};
